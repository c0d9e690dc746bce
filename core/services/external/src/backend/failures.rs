//! Translates the errors of a plugin, with the HTTP statuses that Vault gives them.

use logical::{Code, Data, Error, ErrorDetails, Reason, Result};

use super::responses::{headers, http_status, is_headers_only, object};
use crate::messages::{Answer, Failure, Response};

/// Values of [`Failure::kind`]. A `CODED` failure carries its own HTTP status.
pub(super) const USER_ERROR: u32 = 1;
const CODED: u32 = 3;
const BAD_REQUEST: u32 = 4;
pub(super) const UNSUPPORTED_OPERATION: u32 = 5;
const UNSUPPORTED_PATH: u32 = 6;

/// The form in which a client gets the text of a plugin's error.
#[derive(Clone, Copy)]
pub(super) enum ErrorForm {
    /// The text alone, as in the error of a login.
    Plain,
    /// The form of [`Error::listed`].
    Listed,
}

/// The error of an answer.
struct AnswerError {
    error: Error,
    /// The HTTP status for the client.
    status: u16,
}

/// Returns the response of an answer, or its error.
pub(super) fn check(answer: Answer, form: ErrorForm) -> Result<Option<Response>> {
    match error_of(&answer, form) {
        Some(AnswerError { error, .. }) => Err(error),
        None => Ok(answer.response),
    }
}

/// Like [`check`], but an error also has the status, the headers and the data for the client.
pub(super) fn check_for_client(answer: Answer, form: ErrorForm) -> Result<Option<Response>> {
    let Some(AnswerError { error, status }) = error_of(&answer, form) else {
        return Ok(answer.response);
    };

    let response = answer.response.unwrap_or_default();
    // An error cannot be wrapped, so it leaves out the data that the plugin wants wrapped.
    let members = match response.wrap_info {
        Some(_) => None,
        None => object(&response.data).ok().flatten(),
    };
    let data = members.and_then(|mut it| it.remove("data")).filter(|it| !it.is_null());
    let headers = headers(response.headers).unwrap_or_default();
    Err(error.with_details(ErrorDetails { status, headers, data }))
}

/// Converts the error of a plugin. With `blames_client`, an unknown error is an invalid request.
pub(super) fn convert(failure: &Failure, blames_client: bool, form: ErrorForm) -> Error {
    let code = match failure.kind {
        UNSUPPORTED_PATH => Code::UnsupportedPath,
        _ => code_for_status(status(failure, blames_client)),
    };
    with_derived_reason(match form {
        ErrorForm::Plain => Error::new(code, failure.message.clone()),
        ErrorForm::Listed => Error::listed(code, &failure.message),
    })
}

/// Derives the reason from the text, because the protocol of Vault plugins has no codes.
fn with_derived_reason(error: Error) -> Error {
    let reason = Reason::of_legacy_text(&error.public);
    error.with_reason(reason)
}

/// Returns the error of an answer and its HTTP status.
///
/// A plugin reports an error in two ways: as the member `error` in the data of its response, or as
/// a [`Failure`]. The text in the data takes precedence.
fn error_of(answer: &Answer, form: ErrorForm) -> Option<AnswerError> {
    let response = answer.response.as_ref();
    let failure = answer.error.as_ref();

    if let Some(text) = response.and_then(|it| error_text(&it.data)) {
        // As in Vault, this text replaces a coded error together with its status.
        let status = failure.and_then(|it| known_status(&it.message)).unwrap_or(400);
        return Some(AnswerError {
            error: with_derived_reason(Error::new(code_for_status(status), text)),
            status,
        });
    }

    // A failure that comes with a response counts as the client's mistake.
    let blames_client = response.is_some_and(|it| !is_headers_only(it));
    failure.map(|it| AnswerError {
        error: convert(it, blames_client, form),
        status: status(it, blames_client),
    })
}

/// Returns the member `error` of a response's JSON data, if its only other member is `data`. With
/// further members, the response is an ordinary one that has a field named `error`.
fn error_text(text: &str) -> Option<String> {
    if !text.contains("\"error\"") {
        return None;
    }

    let members: Data = object(text).ok()??;
    let has_data = members.get("data").is_some_and(|it| !it.is_null());
    if members.len() != 1 + usize::from(has_data) {
        return None;
    }
    members.get("error")?.as_str().map(str::to_owned)
}

/// Returns the HTTP status of a failure. An unknown one gets 400 if it `blames_client`, or else
/// 500.
fn status(failure: &Failure, blames_client: bool) -> u16 {
    match failure.kind {
        CODED => http_status(failure.status).unwrap_or(500),
        BAD_REQUEST => 400,
        _ => known_status(&failure.message).unwrap_or(if blames_client { 400 } else { 500 }),
    }
}

/// Returns the status of an error that the SDK defines. Most of them cross the protocol only as text.
fn known_status(message: &str) -> Option<u16> {
    Some(match message {
        "invalid request"
        | "invalid credentials"
        | "relative paths not supported"
        | "wrapping token is not valid or does not exist" => 400,
        "permission denied" => 403,
        "unsupported path" | "functionality on this path has been removed" => 404,
        "unsupported operation" => 405,
        "required index state not present" => 412,
        "http: request body too large" => 413,
        "rate limit quota exceeded" | "lease count quota exceeded" => 429,
        "upstream rate limited" => 502,
        "Vault is sealed" | "overloaded, try again later" => 503,
        _ => return None,
    })
}

/// Returns the error code that is closest to an HTTP status. It is never a code after which the
/// node would rerun the request.
fn code_for_status(status: u16) -> Code {
    match status {
        401 | 403 => Code::PermissionDenied,
        404 => Code::NotFound,
        405 => Code::UnsupportedOperation,
        412 => Code::PreconditionFailed,
        413 => Code::TooLarge,
        415 => Code::UnsupportedMediaType,
        429 => Code::RateLimited,
        502..=504 => Code::Upstream,
        _ if (400..500).contains(&status) => Code::InvalidRequest,
        _ => Code::Internal,
    }
}
