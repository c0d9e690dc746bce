//! Converts the failures of requests to the errors of providers.

use std::{error::Error as StdError, iter::successors};

use object_store::client::HttpError;
use plugin_api::{Error, ErrorKind};

/// Codes with which the services reject credentials, although the status is not 401.
const LOGIN_CODES: [&str; 9] = [
    "AuthenticationFailed",
    "AuthorizationFailure",
    "ExpiredToken",
    "InvalidAccessKeyId",
    "InvalidSecurity",
    "InvalidToken",
    "RequestTimeTooSkewed",
    "SignatureDoesNotMatch",
    "TokenRefreshRequired",
];
/// Codes with which S3 rejects a request for the wrong region.
const REGION_CODES: [&str; 2] =
    ["AuthorizationHeaderMalformed", "IllegalLocationConstraintException"];

/// An error of our transport, wrapped so that it passes through `object_store`. [`cause`] unwraps
/// it.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub(crate) struct Failure(pub(crate) Error);

/// Reports whether a service's error response is an ordinary outcome, which `object_store` must
/// see: a missing object or a failed condition. `code` is empty if the response has none.
pub(crate) fn is_ordinary_outcome(status: u16, code: &str) -> bool {
    matches!(
        (status, code),
        (304, _)
            | (404, "NoSuchKey" | "BlobNotFound")
            | (409, "BlobAlreadyExists" | "ConditionalRequestConflict")
            | (412, "" | "PreconditionFailed" | "ConditionNotMet")
    )
}

/// Returns the error for an error response. Sets `maybe_applied` as if the request were a write.
pub(crate) fn of_response(status: u16, code: &str) -> Error {
    use ErrorKind::{
        ConfigInvalid, Full, PermissionDenied, RateLimited, TooLarge, Unauthenticated, Unavailable,
        Unsupported,
    };

    let (kind, remedy) = match (status, code) {
        (404, "NoSuchBucket" | "ContainerNotFound") => {
            (ConfigInvalid, "create the bucket or container, or correct its name")
        }
        _ if status == 401 || LOGIN_CODES.contains(&code) => {
            (Unauthenticated, "check the credentials, the clock, and the firewall of the service")
        }
        _ if (300..400).contains(&status) || REGION_CODES.contains(&code) => {
            (ConfigInvalid, "set the region and the endpoint of the bucket")
        }
        (429, _)
        | (503, "SlowDown" | "ServerBusy")
        | (400 | 503, "ThrottlingException" | "KMS.ThrottlingException") => {
            (RateLimited, "send fewer requests, for example with a lower max_parallel")
        }
        (507, _) | (_, "QuotaExceeded") => (Full, "free some space, or raise the quota"),
        (403, _) => {
            (PermissionDenied, "allow this identity to list, read, write and delete objects")
        }
        (413 | 414, _) | (_, "KeyTooLongError" | "EntityTooLarge" | "XMinioInvalidObjectName") => {
            (TooLarge, "use a shorter name or value, or raise the limit of the service")
        }
        (501, _) => (Unsupported, "use a service that has this function"),
        (408 | 500.., _) | (_, "RequestTimeout" | "OperationAborted") => {
            (Unavailable, "try again, and check the state of the service")
        }
        _ => (PermissionDenied, "check the endpoint, and the settings of the bucket"),
    };

    let separator = if code.is_empty() { "" } else { " " };
    let message = format!("the service answered {status}{separator}{code}; {remedy}");
    Error { maybe_applied: kind == Unavailable && status >= 500, ..Error::new(kind, message) }
}

/// Returns the error for a response that is not the service's own. A proxy may have passed the
/// request on before it answered, so a write may have been applied.
pub(crate) fn of_foreign_response(status: u16) -> Error {
    let message = format!(
        "the response with status {status} is not from an object storage; check the endpoint, any \
         proxy in front of it, and that the service is running"
    );
    Error::new(ErrorKind::Unavailable, message).maybe_applied()
}

/// Returns the cause of an error of `object_store` that has this type.
pub(crate) fn find<T: StdError + 'static>(error: &object_store::Error) -> Option<&T> {
    chain(error).find_map(|cause| cause.downcast_ref())
}

fn chain(error: &object_store::Error) -> impl Iterator<Item = &(dyn StdError + 'static)> {
    successors(Some(error as &(dyn StdError + 'static)), |&error| error.source())
}

/// Returns the error for a request without a complete response.
pub(crate) fn of_connection(context: &str, error: &(dyn StdError + 'static)) -> Error {
    let mut error = outbound::connection_error(context, error);
    // The explanation of a failed TLS handshake has its own remedy.
    if error.retryable {
        error.message.push_str("; check the endpoint, the proxy, and that the service is running");
    }
    error
}

/// Converts an error of `object_store`. Sets `maybe_applied` as if the request were a write.
pub(crate) fn cause(error: &object_store::Error) -> Error {
    if let Some(Failure(error)) = find::<Failure>(error) {
        return error.clone();
    }
    if let Some(error) = find::<HttpError>(error) {
        return of_connection("the response is incomplete", error).maybe_applied();
    }

    let (kind, message) = match error {
        object_store::Error::NotFound { .. } => {
            (ErrorKind::ConfigInvalid, "the service answered 404; check the endpoint and the name")
        }
        object_store::Error::AlreadyExists { .. } | object_store::Error::Precondition { .. } => {
            (ErrorKind::Conflict, "another writer has changed the object; try again")
        }
        _ => {
            let cause = chain(error).last().map(ToString::to_string).unwrap_or_default();
            let message = format!(
                "{}; check the credentials, and that the endpoint is an object storage",
                outbound::excerpt(&cause)
            );
            return Error::new(ErrorKind::Internal, message).maybe_applied();
        }
    };
    Error::new(kind, message)
}
