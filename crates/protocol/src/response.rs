//! [`Response`]: the fields that a broker reads and sets in the responses of all APIs.

use crate::ErrorCode;

/// The common fields of responses. `cargo xtask codegen` finds them in the schemas.
pub trait Response {
    /// The time for which the client is throttled. `None` if the API has no such field.
    fn throttle_time_ms(&mut self) -> Option<&mut i32> {
        None
    }

    /// Adds the reason to a response that fails the whole request, if the API has a field for it.
    fn set_error_message(&mut self, _message: &str) {}

    /// Visits all error codes, including NONE. Kafka: `AbstractResponse.errorCounts`.
    fn for_each_error_code(&self, visit: &mut dyn FnMut(ErrorCode));
}

/// Implements [`Response`] from the paths to its fields. All parts of a path but the last are
/// lists.
macro_rules! responses {
    ($($response:ident {
        $(throttle: $throttle:ident;)?
        $(message: $($message:ident).+;)?
        codes: $($($code:ident).+),+;
    })+) => {$(
        impl $crate::Response for super::$response {
            $(fn throttle_time_ms(&mut self) -> Option<&mut i32> {
                Some(&mut self.$throttle)
            })?

            $(fn set_error_message(&mut self, message: &str) {
                responses!(@set message, self, $($message)+);
            })?

            fn for_each_error_code(&self, visit: &mut dyn FnMut($crate::ErrorCode)) {
                $(responses!(@visit visit, self, $($code)+);)+
            }
        }
    )+};
    (@set $message:ident, $part:expr, $field:ident) => {
        $part.$field = Some($message.to_owned())
    };
    (@set $message:ident, $part:expr, $list:ident $field:ident) => {
        for part in &mut $part.$list {
            responses!(@set $message, part, $field);
        }
    };
    (@visit $visit:ident, $part:expr, $code:ident) => {
        $visit($part.$code)
    };
    (@visit $visit:ident, $part:expr, $list:ident $($rest:ident)+) => {
        for part in &$part.$list {
            responses!(@visit $visit, part, $($rest)+);
        }
    };
}
pub(crate) use responses;
