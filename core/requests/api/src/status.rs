//! The mapping from error codes to HTTP status codes.

use http::StatusCode;
use logical::Code;

/// Returns the HTTP status for an error code. Only an external plugin can choose another one.
pub(crate) const fn status(code: Code) -> StatusCode {
    match code {
        Code::InvalidRequest => StatusCode::BAD_REQUEST,
        Code::PermissionDenied => StatusCode::FORBIDDEN,
        Code::NotFound | Code::UnsupportedPath => StatusCode::NOT_FOUND,
        Code::UnsupportedOperation => StatusCode::METHOD_NOT_ALLOWED,
        Code::PreconditionFailed => StatusCode::PRECONDITION_FAILED,
        Code::TooLarge => StatusCode::PAYLOAD_TOO_LARGE,
        Code::UnsupportedMediaType => StatusCode::UNSUPPORTED_MEDIA_TYPE,
        Code::RateLimited => StatusCode::TOO_MANY_REQUESTS,
        Code::Sealed | Code::Standby | Code::Conflict | Code::Unavailable => {
            StatusCode::SERVICE_UNAVAILABLE
        }
        Code::Internal => StatusCode::INTERNAL_SERVER_ERROR,
        Code::Upstream => StatusCode::BAD_GATEWAY,
        // The usual clients of Vault repeat a request after 412, 429 and all 5xx except 501.
        Code::Unconfirmed => StatusCode::CONFLICT,
    }
}

/// Reports whether a client should retry the same request after a short time.
pub(crate) const fn is_retryable(code: Code) -> bool {
    matches!(code, Code::Standby | Code::Conflict | Code::Unavailable)
}
