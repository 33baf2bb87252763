//! [`ApiRow`]: how the broker serves one API.

use std::future::ready;
use std::ops::RangeInclusive;

use milena_protocol::{ApiKey, Decoder, ErrorCode, Frame, VersionRange};

use super::RequestContext;
use crate::configs::QuotaType;
use crate::faults::InterceptedCall;
use crate::network::{ClientQuota, CloseReason, Reply};
use crate::tasks::{BoxFuture, blocking};

/// A request while it is handled.
pub(super) type ActiveRequest = BoxFuture<'static, Result<Reply, CloseReason>>;

type ErrorResponse = fn(&mut Decoder, InterceptedCall, ErrorCode) -> Result<Option<Frame>, String>;
type BlockingHandler = Box<dyn FnOnce(&RequestContext) -> Result<Frame, CloseReason> + Send>;

/// One supported API. Created with [`row!`].
pub(super) struct ApiRow {
    pub(super) api: ApiKey,
    pub(super) versions: VersionRange,
    /// Whether only the brokers of this cluster may send the request.
    pub(super) is_for_brokers: bool,
    /// Decodes the request's body, checks its permissions, and starts to handle it.
    pub(super) serve: fn(RequestContext, Decoder) -> ActiveRequest,
    /// Creates the error response to any request of the API, without handling the request (Kafka:
    /// `AbstractRequest.getErrorResponse`).
    pub(super) error_response: ErrorResponse,
}

/// Limits the versions of a row to those that its messages have.
pub(super) const fn up_to(versions: &RangeInclusive<i16>, max: i16) -> VersionRange {
    VersionRange::new(*versions.start(), if *versions.end() > max { max } else { *versions.end() })
}

pub(super) fn reply_now(response: Result<Frame, CloseReason>) -> ActiveRequest {
    Box::pin(ready(response.map(Reply::from)))
}

pub(super) fn reply_blocking(context: RequestContext, handle: BlockingHandler) -> ActiveRequest {
    Box::pin(async move {
        let quota = context.quota(QuotaType::Request);
        let response =
            blocking(move || ClientQuota::record_time(quota.as_ref(), move || handle(&context)))
                .await;
        response.map_err(|_| CloseReason("the broker is stopping".to_owned()))?.map(Reply::from)
    })
}

/// Creates an [`ApiRow`] for the function `handle(context, request)` of the same file. The
/// arguments are:
///
/// - the type of the request;
/// - the supported versions;
/// - how `handle` runs: `inline` on the connection's thread; `blocking` on a blocking thread, for
///   functions that may wait for the disk; `waits` for an `async fn`; `replies` for an `async fn`
///   that takes the context by value and returns the [`Reply`];
/// - who may send the request: `[anyone]`; `[brokers]` of this cluster; clients with a permission
///   for the whole request, such as `[Alter on cluster]` or `[Read on group]`; or `[rights]` if
///   each part of the request needs its own check. `handle` then gets the client's `Rights` as its
///   last argument, and does not compile unless it uses them. `[Read on group, rights]` does both;
/// - a function from a request and an error code to the error response, or `error_code` if the
///   response has one field for the whole request.
macro_rules! row {
    ($request:ident, $versions:expr, $run:ident, $access:tt, error_code) => {{
        type Response = <$request as milena_protocol::Request>::Response;
        #[allow(clippy::needless_update, reason = "some responses have no other field")]
        fn with_code(_: &$request, error_code: milena_protocol::ErrorCode) -> Response {
            Response { error_code, ..Response::default() }
        }
        row!($request, $versions, $run, $access, with_code)
    }};
    ($request:ident, $versions:expr, $run:ident, $access:tt, $error:ident) => {{
        use milena_protocol::{Message, Request};
        use $crate::kafka_apis::api_row;
        ApiRow {
            api: $request::API_KEY,
            versions: api_row::up_to(&$versions, $request::VERSIONS.max),
            is_for_brokers: row!(@is_for_brokers $access),
            serve: |context, mut body| match $request::decode(&mut body, context.version()) {
                Ok(request) => row!(@authorize $access $run context, request, $error),
                Err(error) => api_row::reply_now(Err(context.malformed(&error))),
            },
            error_response: |body, call, code| {
                call.respond(body, |request: &$request| $error(request, code))
            },
        }
    }};

    // The value of `ApiRow::is_for_brokers`.
    (@is_for_brokers [brokers]) => {
        true
    };
    (@is_for_brokers $access:tt) => {
        false
    };

    // Checks who may send the request, and then runs `handle`.
    (@authorize [anyone] $run:ident $context:ident, $request:ident, $error:ident) => {
        row!(@$run $context, $request)
    };
    (@authorize [brokers] $run:ident $context:ident, $request:ident, $error:ident) => {
        match $context.broker.authorizer.authorize_broker(&$context.session, $context.api) {
            Ok(()) => row!(@$run $context, $request),
            Err(code) => api_row::reply_now($context.reply($error(&$request, code))),
        }
    };
    (@authorize [rights] $run:ident $context:ident, $request:ident, $error:ident) => {{
        let rights = $context.broker.authorizer.rights_of(&$context.session);
        row!(@$run $context, $request, rights)
    }};
    (
        @authorize [$operation:ident on $resource:ident $(, $rights:ident)?]
        $run:ident $context:ident, $request:ident, $error:ident
    ) => {{
        let rights = $context.broker.authorizer.rights_of(&$context.session);
        let operation = milena_security::acl::AclOperation::$operation;
        if let Err(denied) = rights.authorize(operation, row!(@$resource $request)) {
            let mut response = $error(&$request, denied.code());
            milena_protocol::Response::set_error_message(&mut response, &denied.to_string());
            return api_row::reply_now($context.reply(response));
        }
        $(let $rights = rights;)?
        row!(@$run $context, $request $(, $rights)?)
    }};

    // The resource in `[Operation on resource]`.
    (@cluster $request:ident) => {
        $crate::authorizer::Resource::Cluster
    };
    (@group $request:ident) => {
        $crate::authorizer::Resource::Group(&$request.group_id)
    };
    (@transactional_id $request:ident) => {
        $crate::authorizer::Resource::TransactionalId(&$request.transactional_id)
    };

    // The four ways to run `handle`.
    (@inline $context:ident, $($argument:ident),+) => {
        api_row::reply_now($context.reply(handle(&$context, $($argument),+)))
    };
    (@blocking $context:ident, $($argument:ident),+) => {
        api_row::reply_blocking(
            $context,
            Box::new(move |context| context.reply(handle(context, $($argument),+))),
        )
    };
    (@waits $context:ident, $($argument:ident),+) => {
        Box::pin(async move {
            $context.reply(handle(&$context, $($argument),+).await).map(Into::into)
        })
    };
    (@replies $context:ident, $($argument:ident),+) => {
        Box::pin(handle($context, $($argument),+))
    };
}
pub(super) use row;
