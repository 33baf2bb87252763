//! [`ApiRow`]: how the broker serves one API.

use milena_protocol::{ApiKey, Decoder, ErrorCode, VersionRange};

use super::RequestContext;
use crate::faults::MakeResponse;
use crate::network::{CloseReason, Reply};
use crate::tasks::BoxFuture;

/// One supported API. Created with [`row!`].
pub(super) struct ApiRow {
    pub(super) api: ApiKey,
    pub(super) versions: VersionRange,
    /// Decodes the request's body and handles it.
    pub(super) serve: fn(RequestContext, Decoder) -> BoxFuture<'static, Result<Reply, CloseReason>>,
    /// Creates the error response to any request of the API, without handling the request (Kafka: `AbstractRequest.getErrorResponse`).
    pub(super) error_response: fn(ErrorCode) -> MakeResponse,
}

/// Limits the versions of a module that serves several APIs to those that one of them has.
pub(super) const fn up_to(versions: VersionRange, max: i16) -> VersionRange {
    if versions.max > max { VersionRange::new(versions.min, max) } else { versions }
}

/// Creates an [`ApiRow`]. The arguments are:
///
/// - the type of the request;
/// - the module of the API, with its `VERSIONS` and its `handle`;
/// - how `handle` runs: `inline` on the connection's thread; `blocking` on a blocking thread, for functions that may wait for the disk;
///   `waits` for an `async fn`; `replies` for an `async fn` that takes request and context by value and returns the [`Reply`];
/// - who may send the request: `[anyone]`; `[brokers]` of this cluster; clients with a right for the whole request, such as
///   `[Alter on cluster]` or `[Read on group]`; or `[rights]` if each part of the request needs its own check. `handle` then gets the
///   client's `Rights` as its last argument, and does not compile unless it uses them. `[Read on group, rights]` does both;
/// - a function from a request and an error code to the error response, or `error_code` if the response has one field for the whole
///   request.
macro_rules! row {
    ($request:ident, $module:ident, $run:ident, $access:tt, error_code) => {
        row!($request, $module, $run, $access, |_: &$request, error_code| {
            let mut response = <$request as Request>::Response::default();
            response.error_code = error_code;
            response
        })
    };
    ($request:ident, $module:ident, $run:ident, $access:tt, $error_response:expr) => {
        ApiRow {
            api: $request::API_KEY,
            versions: api_row::up_to($module::VERSIONS, <$request as Message>::VERSIONS.max),
            serve: |context, mut body| {
                Box::pin(async move {
                    let request: $request = context.decode(&mut body)?;
                    row!(@authorize $access $run $module, context, request, $error_response)
                })
            },
            error_response: |error_code| {
                make_response(move |request: &$request| ($error_response)(request, error_code))
            },
        }
    };
    (@authorize [anyone] $run:ident $module:ident, $context:ident, $request:ident, $error:expr) => {
        row!(@$run $module, $context, $request)
    };
    (@authorize [brokers] $run:ident $module:ident, $context:ident, $request:ident, $error:expr) => {
        match $context.broker.authorizer.authorize_broker(&$context.session, $context.api) {
            Ok(()) => row!(@$run $module, $context, $request),
            Err(code) => $context.reply(($error)(&$request, code)).map(Reply::from),
        }
    };
    (@authorize [rights] $run:ident $module:ident, $context:ident, $request:ident, $error:expr) => {{
        let rights = $context.broker.authorizer.rights_of(&$context.session);
        row!(@$run $module, $context, $request, rights)
    }};
    (
        @authorize [$operation:ident on $resource:ident $(, $rights:ident)?]
        $run:ident $module:ident, $context:ident, $request:ident, $error:expr
    ) => {{
        let rights = $context.broker.authorizer.rights_of(&$context.session);
        if let Err(denied) = rights.authorize(AclOperation::$operation, row!(@$resource $request)) {
            let mut response = ($error)(&$request, denied.code());
            response.set_error_message(&denied.to_string());
            return $context.reply(response).map(Reply::from);
        }
        $(let $rights = rights;)?
        row!(@$run $module, $context, $request $(, $rights)?)
    }};
    (@cluster $request:ident) => {
        Resource::Cluster
    };
    (@group $request:ident) => {
        Resource::Group(&$request.group_id)
    };
    (@transactional_id $request:ident) => {
        Resource::TransactionalId(&$request.transactional_id)
    };
    (@inline $module:ident, $context:ident, $($argument:ident),+) => {
        $context.reply($module::handle(&$context, $($argument),+)).map(Reply::from)
    };
    (@blocking $module:ident, $context:ident, $($argument:ident),+) => {{
        let quota = $context.quota(QuotaType::Request);
        let handle = move || row!(@inline $module, $context, $($argument),+);
        blocking(move || ClientQuota::record_time(quota.as_ref(), handle))
            .await
            .map_err(|_| CloseReason("the broker is stopping".to_owned()))?
    }};
    (@waits $module:ident, $context:ident, $($argument:ident),+) => {
        $context.reply($module::handle(&$context, $($argument),+).await).map(Reply::from)
    };
    (@replies $module:ident, $context:ident, $request:ident $(, $rights:ident)?) => {
        $module::handle($request, $context $(, $rights)?).await
    };
}
pub(super) use row;
