//! Converts the refusals of DynamoDB to the errors of providers.

use plugin_api::{Error, ErrorKind};
use serde_json::Value;

/// Codes of errors and of cancellation reasons that mean a lack of capacity.
const THROTTLING: [&str; 6] = [
    "LimitExceededException",
    "ProvisionedThroughputExceeded",
    "ProvisionedThroughputExceededException",
    "RequestLimitExceeded",
    "ThrottlingError",
    "ThrottlingException",
];
/// Codes with which DynamoDB rejects credentials or a signature.
const LOGIN: [&str; 5] = [
    "ExpiredTokenException",
    "IncompleteSignatureException",
    "InvalidSignatureException",
    "MissingAuthenticationTokenException",
    "UnrecognizedClientException",
];
/// Cancellation reason of an action whose condition does not hold.
const FAILED_CONDITION: &str = "ConditionalCheckFailed";
/// The meaning of an unknown error code.
const UNKNOWN: Diagnosis = Diagnosis {
    cause: Cause::Other,
    kind: ErrorKind::Internal,
    remedy: "check that the endpoint is one of DynamoDB",
};

/// A failed request.
pub(crate) struct Failure {
    pub(crate) cause: Cause,
    pub(crate) error: Error,
}

/// The causes of a failed request that callers tell apart.
#[derive(Clone, Copy, Eq, PartialEq)]
pub(crate) enum Cause {
    /// The condition of the action with this index is the first that does not hold.
    Condition(usize),
    /// A running transaction includes an item of the request.
    Conflict,
    /// DynamoDB lacks capacity, or still works on an earlier attempt of the request.
    Busy,
    MissingTable,
    ExistingTable,
    Other,
}

/// The code of an error response, or the decisive cancellation reason of a transaction.
#[derive(Clone, Copy)]
struct ErrorCode<'a> {
    name: &'a str,
    /// Index of the action with this cancellation reason. It is 0 for other errors.
    action_index: usize,
}

/// The meaning of an error code.
struct Diagnosis {
    cause: Cause,
    kind: ErrorKind,
    remedy: &'static str,
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        Self { cause: Cause::Other, error }
    }
}

impl From<Failure> for Error {
    fn from(failure: Failure) -> Self {
        failure.error
    }
}

impl Failure {
    /// Returns the failure for an error of DynamoDB. `maybe_applied` is set if the request could
    /// have taken effect. The client keeps that flag only for commits.
    pub(crate) fn of_response(action: &str, status: u16, body: &Value) -> Self {
        let code = error_code(body);
        let known = diagnose(status, code);
        let maybe_applied = known.is_none()
            || matches!(status, 408 | 500..)
            || code.name == "TransactionInProgressException";
        let Diagnosis { cause, kind, remedy } = known.unwrap_or(UNKNOWN);

        let details = describe(status, code.name, body);
        let text = format!("DynamoDB refused {action} ({details}); {remedy}");
        Self { cause, error: Error { maybe_applied, ..Error::new(kind, text) } }
    }
}

/// Returns the status, the code and the message of an error response as one line.
fn describe(status: u16, code: &str, body: &Value) -> String {
    let message = ["message", "Message"].iter().find_map(|it| body.get(it)?.as_str());
    // The message about an invalid parameter quotes its value, so the text ends before the first
    // quote.
    let message = message.and_then(|it| it.split('\'').next()).unwrap_or_default();

    let parts = [format!("status {status}"), cloud::reason(code), cloud::reason(message)];
    let parts: Vec<String> = parts.into_iter().filter(|part| !part.is_empty()).collect();
    parts.join(", ")
}

/// Returns the code of an error. For a cancelled transaction, returns the decisive reason.
fn error_code(body: &Value) -> ErrorCode<'_> {
    // A cancelled transaction has one reason for each action. The code "None" means no failure.
    let reasons = body.get("CancellationReasons").and_then(Value::as_array).into_iter().flatten();
    let names = reasons.map(|it| it.get("Code").and_then(Value::as_str).unwrap_or("None"));
    let codes = names.enumerate().map(|(action_index, name)| ErrorCode { name, action_index });
    let failed = codes.filter(|code| code.name != "None");

    // `false` sorts first, so any other reason takes precedence over a failed condition. With such
    // a reason, it is unknown which condition is the first that does not hold.
    if let Some(decisive) = failed.min_by_key(|code| code.name == FAILED_CONDITION) {
        return decisive;
    }

    let full_name = body.get("__type").and_then(Value::as_str).unwrap_or_default();
    ErrorCode { name: full_name.rsplit('#').next().unwrap_or_default(), action_index: 0 }
}

/// Returns the cause, the kind and the remedy of an error, or `None` for an unknown error.
fn diagnose(
    status: u16,
    ErrorCode { name: code, action_index }: ErrorCode<'_>,
) -> Option<Diagnosis> {
    use ErrorKind::{Full, Internal, PermissionDenied, RateLimited, Unauthenticated, Unavailable};
    const LATER: &str = "try again later";

    let (cause, kind, remedy) = match (status, code) {
        (_, FAILED_CONDITION | "ConditionalCheckFailedException") => {
            (Cause::Condition(action_index), Internal, "another node has changed an item")
        }
        (_, "TransactionConflict" | "TransactionConflictException") => {
            (Cause::Conflict, Unavailable, LATER)
        }
        (_, "TransactionInProgressException") => (Cause::Busy, Unavailable, LATER),
        _ if status == 429 || THROTTLING.contains(&code) => {
            (Cause::Busy, RateLimited, "raise the capacity of the table, or use on-demand capacity")
        }
        (_, "ResourceNotFoundException") => {
            (Cause::MissingTable, Unavailable, "check the name of the table and the region")
        }
        (_, "ResourceInUseException") => (Cause::ExistingTable, Unavailable, LATER),
        _ if status == 401 || LOGIN.contains(&code) => {
            (Cause::Other, Unauthenticated, "check the credentials, the region and the clock")
        }
        (403, _) | (_, "AccessDeniedException") => {
            (Cause::Other, PermissionDenied, "permit the action in the IAM policy of the server")
        }
        (_, "ItemCollectionSizeLimitExceeded") => {
            (Cause::Other, Full, "move the data to a table without a local secondary index")
        }
        (_, "ValidationError" | "ValidationException" | "IdempotentParameterMismatchException") => {
            (Cause::Other, Internal, "check the primary key of the table, or report this as a bug")
        }
        (408 | 500.., _) => (Cause::Other, Unavailable, LATER),
        _ => return None,
    };
    Some(Diagnosis { cause, kind, remedy })
}
