//! Errors in the format that ACME clients read (RFC 8555, section 6.7).

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

/// The result of a step in a request of an ACME client.
pub(super) type Result<T> = std::result::Result<T, Failure>;

/// The reason for which a request of an ACME client fails.
pub(super) enum Failure {
    /// The client gets this problem as an ordinary reply, so the node commits the handler's writes.
    /// A handler must therefore write nothing before its last check.
    Problem(Problem),
    /// An error that the node handles, such as a conflict in the storage.
    Node(sdk::Error),
    /// The mount serves no ACME.
    TurnedOff,
}

/// The type of a problem.
#[derive(Clone, Copy, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) enum Cause {
    AccountDoesNotExist,
    AlreadyRevoked,
    #[serde(rename = "badCSR")]
    BadCsr,
    BadNonce,
    BadPublicKey,
    BadRevocationReason,
    BadSignatureAlgorithm,
    Connection,
    Dns,
    ExternalAccountRequired,
    IncorrectResponse,
    InvalidContact,
    Malformed,
    OrderNotReady,
    RateLimited,
    RejectedIdentifier,
    Unauthorized,
    UnsupportedIdentifier,
}

/// A problem, which is also stored with a failed challenge.
#[derive(Clone, Deserialize, Serialize)]
pub(super) struct Problem {
    cause: Cause,
    detail: String,
}

impl Cause {
    /// Returns a problem of this type.
    pub(super) fn problem(self, detail: impl Into<String>) -> Problem {
        Problem { cause: self, detail: detail.into() }
    }

    /// Returns a failed result with a problem of this type.
    pub(super) fn fail<T>(self, detail: impl Into<String>) -> Result<T> {
        Err(self.problem(detail).into())
    }

    /// Converts an error that the input has caused into a problem of this type. Other errors go to
    /// the node.
    pub(super) fn for_invalid_input(self, error: sdk::Error) -> Failure {
        match error.code {
            sdk::Code::InvalidRequest => self.problem(error.public).into(),
            _ => error.into(),
        }
    }
}

impl Problem {
    /// Returns the HTTP status.
    pub(super) fn status(&self) -> u16 {
        match self.cause {
            Cause::ExternalAccountRequired | Cause::Unauthorized => 401,
            Cause::OrderNotReady => 403,
            Cause::RateLimited => 429,
            _ => 400,
        }
    }

    /// Returns the problem document.
    pub(super) fn to_json(&self) -> Value {
        let name = json!(self.cause);
        let urn = format!("urn:ietf:params:acme:error:{}", name.as_str().unwrap_or_default());
        let mut document = json!({ "type": urn, "detail": self.detail, "status": self.status() });
        if matches!(self.cause, Cause::BadSignatureAlgorithm) {
            set(&mut document, "algorithms", jose::Algorithm::ALL.map(jose::Algorithm::name));
        }
        document
    }
}

/// Adds a member to a JSON object.
pub(super) fn set(object: &mut Value, name: &str, value: impl Serialize) {
    if let Some(members) = object.as_object_mut() {
        members.insert(name.to_owned(), json!(value));
    }
}

impl From<Problem> for Failure {
    fn from(problem: Problem) -> Self {
        Self::Problem(problem)
    }
}

impl From<sdk::Error> for Failure {
    fn from(error: sdk::Error) -> Self {
        Self::Node(error)
    }
}
