//! Conversion of errors of the AWS SDK.

use std::{error::Error as StdError, iter::successors};

use aws_sdk_kms::error::{ErrorMetadata, ProvideErrorMetadata, SdkError};
use cloud::aws::{credentials_failure, summary};
use plugin_api::{Error, ErrorKind};

/// Converts the error of an AWS KMS call. `action` describes the call in the message, for example
/// `encrypt with the key "x"`.
pub(crate) fn convert<E>(action: &str, error: &SdkError<E>) -> Error
where
    E: ProvideErrorMetadata + StdError + 'static,
{
    let cause = tls::explain(error).unwrap_or_else(|| root_cause(error));
    let timed_out = || Error::new(ErrorKind::Timeout, format!("AWS KMS did not {action} in time"));

    match error {
        SdkError::ServiceError(refusal) => {
            let (status, body) = (refusal.raw().status().as_u16(), refusal.raw().body().bytes());
            // The SDK also takes the code from places that API gateways use for their own errors.
            if !String::from_utf8_lossy(body.unwrap_or_default()).contains(r#""__type""#) {
                let error = outbound::foreign_response("AWS KMS", status);
                return Error { message: format!("cannot {action}: {error}"), ..error };
            }
            service_error(action, refusal.err().meta(), status)
        }
        SdkError::TimeoutError(_) => timed_out(),
        SdkError::DispatchFailure(failure) if failure.is_timeout() => timed_out(),
        SdkError::DispatchFailure(failure) if failure.is_io() || failure.as_other().is_some() => {
            outbound::connection_error(&format!("cannot connect to AWS KMS to {action}"), error)
        }
        // The SDK gets the credentials before it connects to KMS.
        SdkError::DispatchFailure(_) => {
            let reasons = credentials_failure(error);
            let message = format!("no credentials for AWS KMS to {action}: {reasons}");
            // The source of the credentials may recover.
            Error { retryable: true, ..Error::new(ErrorKind::Unauthenticated, message) }
        }
        SdkError::ResponseError(_) => {
            let message = format!("cannot read the response of AWS KMS to {action}: {cause}");
            Error::new(ErrorKind::Unavailable, message).maybe_applied()
        }
        _ => Error::new(ErrorKind::Internal, format!("cannot ask AWS KMS to {action}: {cause}")),
    }
}

/// Converts an error response of KMS.
fn service_error(action: &str, reason: &ErrorMetadata, status: u16) -> Error {
    let hint = match reason.code() {
        Some("NotFoundException") => "; check \"kms_key_id\" and \"region\"",
        _ => "",
    };
    let summary = summary(reason).unwrap_or_else(|| format!("HTTP status {status}"));
    let message = format!("AWS KMS failed to {action}: {summary}{hint}");

    // `maybe_applied` tells the server that KMS is reachable, so that it does not poll quickly.
    Error::new(kind(reason, status), message).maybe_applied()
}

/// Returns the error kind for an error response of KMS. The HTTP status matters only if KMS gives
/// no known code.
fn kind(reason: &ErrorMetadata, status: u16) -> ErrorKind {
    match reason.code().unwrap_or_default() {
        "AccessDeniedException"
        | "DisabledException"
        | "InvalidKeyUsageException"
        | "KMSInvalidStateException"
        | "NotFoundException" => ErrorKind::PermissionDenied,
        "ExpiredTokenException"
        | "IncompleteSignature"
        | "InvalidSignatureException"
        | "MissingAuthenticationTokenException"
        | "UnrecognizedClientException" => ErrorKind::Unauthenticated,
        "InvalidCiphertextException" => ErrorKind::Corrupt,
        "ValidationException" => ErrorKind::InvalidArgument,
        "LimitExceededException" | "RequestLimitExceeded" | "TooManyRequestsException" => {
            ErrorKind::RateLimited
        }
        // AWS has several spellings, such as `ThrottlingException` and `RequestThrottled`.
        code if code.contains("Throttl") => ErrorKind::RateLimited,
        "RequestTimeout" | "RequestTimeoutException" => ErrorKind::Unavailable,
        _ => match status {
            401 | 403 => ErrorKind::PermissionDenied,
            429 => ErrorKind::RateLimited,
            408 | 500.. => ErrorKind::Unavailable,
            _ => ErrorKind::Internal,
        },
    }
}

/// Describes the innermost cause of an error.
fn root_cause(error: &(dyn StdError + 'static)) -> String {
    let cause = successors(Some(error), |&error| error.source()).last().unwrap_or(error);
    match cause.downcast_ref::<ErrorMetadata>() {
        Some(reason) => summary(reason).unwrap_or_else(|| "AWS gave no reason".to_owned()),
        None => cloud::reason(&cause.to_string()),
    }
}
