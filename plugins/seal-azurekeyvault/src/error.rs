//! Converts errors of the Azure SDK.

use azure_core::{
    error::ErrorKind as SdkErrorKind,
    http::headers::{HeaderName, RETRY_AFTER},
};
use outbound::Pause;
use plugin_api::{Error, ErrorKind};
use serde_json::Value;

/// Converts an error of the Azure SDK. `key` describes the key in the message. `bad_request` is the
/// error kind for status 400 of Key Vault.
pub(crate) fn convert(key: &str, bad_request: ErrorKind, error: &azure_core::Error) -> Error {
    // An error of Microsoft Entra or the managed-identity endpoint is inside a credential error.
    let is_login = *error.kind() == SdkErrorKind::Credential;
    let cause = innermost(error);
    let step = if is_login { "cannot get an access token: " } else { "" };

    if let Some(explanation) = tls::explain(cause) {
        let error = Error::new(ErrorKind::Unavailable, format!("{key}: {step}{explanation}"));
        return Error { retryable: false, ..error };
    }

    let mut text = reason(cause);
    let kind = match cause.kind() {
        SdkErrorKind::HttpResponse { status, raw_response, .. } => {
            let status = u16::from(*status);
            // The identity endpoint of App Service and Container Apps has its own error format.
            let is_app_service = is_login && response_body(cause).get("correlationId").is_some();
            if !is_from_azure(cause) && !is_app_service {
                let error = outbound::foreign_response("Azure", status);
                return Error { message: format!("{key}: {step}{error}"), ..error };
            }

            text.push_str(&format!(" (status {status})"));
            let headers = raw_response.as_ref().map(|response| response.headers());
            if let Some(wait) = headers.and_then(|all| all.get_optional_str(&RETRY_AFTER)) {
                text.push_str(&format!("; Retry-After: {wait}"));
            }
            kind_of_status(status, is_login, bad_request)
        }
        // A response that is not JSON comes from a proxy or a load balancer.
        SdkErrorKind::Connection | SdkErrorKind::Io | SdkErrorKind::DataConversion => {
            ErrorKind::Unavailable
        }
        SdkErrorKind::Credential | SdkErrorKind::Other => ErrorKind::Unauthenticated,
    };

    // For a seal, `maybe_applied` means that the service has responded. The server then does not
    // poll quickly.
    let maybe_applied = !matches!(cause.kind(), SdkErrorKind::Connection | SdkErrorKind::Io);
    Error { maybe_applied, ..Error::new(kind, format!("{key}: {step}{text}")) }
}

/// Reports whether an error of the SDK has an error response of Azure, and not of a proxy.
pub(crate) fn is_from_azure(error: &azure_core::Error) -> bool {
    is_azure_error(&response_body(error))
}

/// Returns the JSON of the response in an error of the SDK, or null.
fn response_body(error: &azure_core::Error) -> Value {
    let SdkErrorKind::HttpResponse { raw_response: Some(response), .. } = error.kind() else {
        return Value::Null;
    };
    serde_json::from_slice(response.body()).unwrap_or_default()
}

/// Reports whether a body has the format of Key Vault's errors, or of a login's errors.
pub(crate) fn is_azure_error(body: &Value) -> bool {
    let is_text = |pointer| body.pointer(pointer).is_some_and(Value::is_string);
    is_text("/error/code") || is_text("/error_description")
}

/// Begins a pause of all requests if the response in this error asks for one.
pub(crate) fn note_pause(pause: &Pause, error: &azure_core::Error) {
    if let SdkErrorKind::HttpResponse { status, raw_response: Some(response), .. } =
        innermost(error).kind()
    {
        let header = |name| response.headers().get_optional_str(&HeaderName::from_static(name));
        pause.note(u16::from(*status), header);
    }
}

/// Returns the error kind for an HTTP status. `is_login` says that the response came from the
/// service that issues access tokens.
fn kind_of_status(status: u16, is_login: bool, bad_request: ErrorKind) -> ErrorKind {
    match status {
        429 => ErrorKind::RateLimited,
        // The managed-identity endpoint answers 404 and 410 while it is updated.
        404 | 410 if is_login => ErrorKind::Unavailable,
        // A key that is being deleted or recovered causes status 409.
        408 | 409 | 500.. => ErrorKind::Unavailable,
        401 => ErrorKind::Unauthenticated,
        _ if is_login => ErrorKind::Unauthenticated,
        403 | 404 => ErrorKind::PermissionDenied,
        400 => bad_request,
        _ => ErrorKind::Internal,
    }
}

/// Returns the innermost error of the Azure SDK. The outer errors only add text.
fn innermost(error: &azure_core::Error) -> &azure_core::Error {
    let mut current = error;
    while let Some(inner) = current.downcast_ref::<azure_core::Error>() {
        current = inner;
    }
    current
}

/// Returns the text of an Azure error's innermost cause, without the request IDs that Microsoft
/// Entra adds.
fn reason(error: &azure_core::Error) -> String {
    let mut cause: &dyn std::error::Error = error;
    while let Some(source) = cause.source() {
        cause = source;
    }

    let text = cause.to_string();
    let line = text.lines().next().unwrap_or_default();
    let text = line.split(" Trace ID:").next().unwrap_or_default();
    text.trim_end_matches(['.', ' ']).to_owned()
}
