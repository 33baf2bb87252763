//! [`ApiError`]: the response to a request that has failed.

use axum::Json;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use milena::{ErrorCode, ErrorKind};
use serde_json::{Value, json};

pub(crate) type ApiResult<T = Json<Value>> = Result<T, ApiError>;

#[derive(Debug, Clone)]
pub(crate) struct ApiError {
    pub(super) status: StatusCode,
    pub(crate) message: String,
    kafka: Option<ErrorCode>,
}

impl ApiError {
    pub(crate) fn new(status: StatusCode, message: impl Into<String>) -> Self {
        Self { status, message: message.into(), kafka: None }
    }

    pub(crate) fn invalid(message: impl Into<String>) -> Self {
        Self::new(StatusCode::BAD_REQUEST, message)
    }

    pub(crate) fn not_found(what: &str) -> Self {
        Self::new(StatusCode::NOT_FOUND, format!("there is no {what}"))
    }

    pub(crate) fn unavailable(message: impl Into<String>) -> Self {
        Self::new(StatusCode::SERVICE_UNAVAILABLE, message)
    }

    pub(crate) fn busy(what: &str) -> Self {
        Self::unavailable(format!("too many {what} at the same time: try again later"))
    }

    pub(crate) fn is_not_found(&self) -> bool {
        self.status == StatusCode::NOT_FOUND
    }

    pub(crate) fn with_message(self, message: String) -> Self {
        Self { message, ..self }
    }

    pub(crate) fn to_json(&self) -> Value {
        let retry = self.status == StatusCode::SERVICE_UNAVAILABLE;
        json!({ "error": self.message, "kafka": self.kafka.map(ErrorCode::name), "retry": retry })
    }
}

impl From<milena::Error> for ApiError {
    fn from(error: milena::Error) -> Self {
        let status = match error.kind() {
            ErrorKind::UnknownTopic | ErrorKind::UnknownPartition => StatusCode::NOT_FOUND,
            ErrorKind::NotAuthorized | ErrorKind::NotAuthenticated => StatusCode::FORBIDDEN,
            _ if error.is_retriable() => StatusCode::SERVICE_UNAVAILABLE,
            _ => StatusCode::BAD_REQUEST,
        };
        Self { status, message: error.to_string(), kafka: error.code() }
    }
}

impl IntoResponse for ApiError {
    fn into_response(self) -> Response {
        (self.status, Json(self.to_json())).into_response()
    }
}

/// For a change that cannot be undone, the request must repeat the name of the object as a
/// confirmation (behaviour ui_31).
pub(crate) fn check_confirmation(name: &str, confirmation: Option<&str>) -> ApiResult<()> {
    if confirmation == Some(name) {
        return Ok(());
    }
    Err(ApiError::invalid(format!("this cannot be undone: set `confirm` to the name `{name}`")))
}
