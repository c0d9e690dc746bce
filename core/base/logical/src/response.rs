//! The response types of request handlers, independent of HTTP.

use std::{
    borrow::Cow,
    collections::BTreeMap,
    fs::File,
    sync::Arc,
    time::{Duration, Instant},
};

use bytes::Bytes;
use jiff::Timestamp;
use plugin_api::Secret;
use serde::{Deserialize, Serialize};
use serde_json::{Value, value::RawValue};

use crate::{Auth, Code, Data, Error, Login, Memo, Reason, Result, Warnings, Wrap};

/// Separates the values of a header that is sent several times. No valid value contains it.
pub const HEADER_SEPARATOR: &str = "\0";

/// The response of a request handler. An empty response means success for a write, and "not found"
/// for a read.
///
/// Large members that few responses have are boxed, because each stage of a request moves the
/// response.
#[derive(Clone, Debug, Default)]
pub struct Response {
    /// Result of the request, which affects the HTTP status.
    pub outcome: Outcome,
    /// Members of `data` in the response body; `None` is shown as null.
    pub data: Option<Data>,
    /// The data as the text of a JSON object, which is sent without being parsed. It counts only if
    /// `data` is `None`. Code that inspects responses of any backend calls
    /// [`members`](Self::members) or [`decode`](Self::decode), which cover both forms.
    pub encoded_data: Option<Arc<RawValue>>,
    /// Whether the members of `data` also appear at the top level of the body, as older `sys/`
    /// endpoints do.
    pub top_level_data: bool,
    /// Whether the response body consists of the members of `data` only, as for the endpoints
    /// that take unseal keys. Such a response is wrapped only if a policy requires that.
    pub only_data: bool,
    /// Lease terms of the secret in `data`.
    pub lease: Option<LeaseTerms>,
    /// Lease ID of the secret in the response. The pipeline sets it when it registers the lease.
    pub lease_id: String,
    /// Issued or renewed token that the response returns in `auth`.
    pub auth: Option<Box<Auth>>,
    /// A successful login, for which the pipeline creates a token.
    pub login: Option<Box<Login>>,
    /// The member `mfa_requirement` of `auth`, for a login that waits for its second factor.
    pub mfa_requirement: Option<Box<Value>>,
    /// An error that the client gets after the writes of the handler are committed.
    pub refusal: Option<Box<Refusal>>,
    /// The wrapping token, if the response is wrapped.
    pub wrap_info: Option<Box<WrapInfo>>,
    /// Wrapping that the backend demands, even if the client has not asked for it.
    pub forced_wrap: Option<Box<Wrap>>,
    /// Accessor of the credential in `data`, which a wrapped response shows as `wrapped_accessor`.
    pub data_accessor: Option<Box<str>>,
    /// Whether the response contains a token or an MFA request ID that decrypts a
    /// [`Login::renewal_secret`]. Wrapping then encrypts the response with the wrapping token.
    pub unlocks_secret: bool,
    /// Warnings that the response returns to the client.
    pub warnings: Warnings,
    /// A response body that replaces the usual JSON format.
    pub raw: Option<Box<Raw>>,
    /// An archive that is sent instead of a JSON body. The read position is at the start of the
    /// file.
    pub archive: Option<Arc<File>>,
    /// Name of an intent ([`View::add_intent`](crate::View::add_intent)) that the node carries out
    /// before it sends the response. If the first attempt fails, the client gets an error with the
    /// code `Unconfirmed`, and the node tries again later.
    pub awaited_intent: Option<String>,
    /// Revoked leases that must be gone before the node sends the response.
    pub awaited_revocation: Option<Box<AwaitedRevocation>>,
    /// Additional HTTP headers of the response. [`HEADER_SEPARATOR`] separates several values.
    pub headers: BTreeMap<String, String>,
    /// Names of `data` members, at any depth, that are not secret. Audit entries contain their
    /// values in plain text.
    pub audit_plain: &'static [&'static str],
    /// Names of `data` members, at any depth, that contain client data. Audit entries hash
    /// everything in them, even members that `audit_plain` names.
    pub audit_hashed: &'static [&'static str],
    /// Whether this is an unwrapped response. It is sent as it was stored, and its lease terms are
    /// final.
    pub unwrapped: bool,
    /// Whether the handler has only checked the request. The pipeline commits the use of the token,
    /// and then calls it once more, [detached](crate::Memo::is_detached).
    pub is_pending: bool,
    /// Whether a revocation or deletion has found nothing, and already warns of that.
    pub is_unmatched: bool,
    /// Whether the request has had no effect, so that an overloaded server may ask the client to
    /// repeat it. The pipeline sets it.
    pub is_repeatable: bool,
    /// Type of the mount that has answered. The pipeline sets it.
    pub mount_type: Option<Box<str>>,
    /// Action that the node takes after the request is committed and audited, such as sealing
    /// itself.
    pub then: Option<NodeAction>,
}

/// The revocation of all leases below a prefix, for which a response waits.
#[derive(Clone, Debug)]
pub struct AwaitedRevocation {
    /// Prefix of lease IDs.
    pub prefix: String,
    /// Whether remaining leases cause an error instead of a warning.
    pub must_finish: bool,
    /// Start of the time limit.
    pub started: Instant,
}

impl AwaitedRevocation {
    /// Starts the time limit, or continues the limit of an earlier attempt of the request.
    pub fn start(memo: &Memo, prefix: &str, must_finish: bool) -> Self {
        // The key `()` is enough, because the memo also finds an entry by the type of its value.
        memo.get(&()).unwrap_or_else(|| {
            let prefix = prefix.trim_matches('/').to_owned();
            let revocation = Self { prefix, must_finish, started: Instant::now() };
            memo.insert((), revocation.clone());
            revocation
        })
    }
}

/// An error that keeps the writes of the request, such as the count of failed logins.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Refusal {
    /// Error code that determines the HTTP status.
    pub code: Code,
    /// Meaning of the text, for programs that react to this error.
    pub reason: Reason,
    /// Error text for the client.
    pub text: String,
}

impl Refusal {
    /// Creates a refusal with this text for the client.
    pub fn new(code: Code, text: impl Into<String>) -> Self {
        Self { code, reason: Reason::Other, text: text.into() }
    }
}

impl From<Refusal> for Error {
    fn from(refusal: Refusal) -> Self {
        Self::new(refusal.code, refusal.text).with_reason(refusal.reason)
    }
}

/// A change of the node's state that a request asks for.
#[derive(Clone, Debug)]
pub enum NodeAction {
    /// Seals the node.
    Seal,
    /// Lets another node become active.
    StepDown,
    /// Tells the node to replace all data with that of a snapshot, whose archive was checked.
    Restore {
        /// The snapshot.
        archive: Arc<File>,
        /// Whether the restore fails if it discards keys or credentials.
        rejects_losses: bool,
        /// What the restore does if its safety snapshot fails.
        if_unsaved: IfUnsaved,
        /// Whether the client has used an endpoint that accepts snapshots with other keys.
        is_forced: bool,
    },
}

/// What a restore, a join or an overwrite does if it cannot save all of the present data first.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum IfUnsaved {
    /// Fails, and changes nothing.
    Reject,
    /// Continues with a warning.
    Warn,
}

impl IfUnsaved {
    /// Interprets the request parameters of these names. The stricter one wins.
    pub const fn from_parameters(allow_unsaved: bool, reject_losses: bool) -> Self {
        if allow_unsaved && !reject_losses { Self::Warn } else { Self::Reject }
    }
}

impl Response {
    /// Creates an empty response.
    pub fn none() -> Self {
        Self::default()
    }

    /// Creates the response of a handler that has only checked its request. The pipeline then calls
    /// the handler once more, [detached](Memo::is_detached).
    pub fn pending() -> Self {
        Self { is_pending: true, ..Self::default() }
    }

    /// Creates a response with data.
    pub fn data(data: Data) -> Self {
        Self { data: Some(data), ..Self::default() }
    }

    /// Creates a response with the members of a JSON object. Any other JSON value results in an
    /// empty response.
    pub fn json(value: Value) -> Self {
        match value {
            Value::Object(data) => Self::data(data),
            _ => Self::none(),
        }
    }

    /// Creates the response to a list. Without names, clients get "not found".
    pub fn keys(keys: Vec<String>) -> Self {
        let mut data = Data::new();
        if !keys.is_empty() {
            data.insert("keys".to_owned(), Value::from(keys));
        }
        Self::data(data)
    }

    /// Repeats the fields of `data` at the top level of the response body.
    #[must_use]
    pub fn with_top_level_data(mut self) -> Self {
        self.top_level_data = true;
        self
    }

    /// Sets the outcome of the request, which affects the HTTP status.
    #[must_use]
    pub fn with_outcome(mut self, outcome: Outcome) -> Self {
        self.outcome = outcome;
        self
    }

    /// Returns the members of the data, whichever form the data has. The error is the text of
    /// encoded data that cannot be parsed, for example because it is nested too deeply.
    pub fn members(&self) -> Option<Result<Cow<'_, Data>, &str>> {
        match (&self.data, &self.encoded_data) {
            (Some(data), _) => Some(Ok(Cow::Borrowed(data))),
            (None, Some(text)) => match exact_json::parse_stored(text.get().as_bytes()) {
                Ok(Value::Object(members)) => Some(Ok(Cow::Owned(members))),
                _ => Some(Err(text.get())),
            },
            (None, None) => None,
        }
    }

    /// Moves encoded data into `data`, so that the caller can change it.
    pub fn decode(&mut self) -> Result<()> {
        if self.data.is_none() {
            let failed = |_| Error::internal("the encoded data of a response cannot be parsed");
            self.data = self.members().transpose().map_err(failed)?.map(Cow::into_owned);
        }
        self.encoded_data = None;
        Ok(())
    }

    /// Reports whether the response has no content.
    pub fn is_empty(&self) -> bool {
        self.outcome != Outcome::Found
            && self.data.is_none()
            && self.encoded_data.is_none()
            && self.auth.is_none()
            && self.mfa_requirement.is_none()
            && self.wrap_info.is_none()
            && !self.warnings.has_body()
            && self.raw.is_none()
            && self.archive.is_none()
    }
}

/// The kind of outcome of a request that did not fail, such as done, accepted or not found.
#[derive(Clone, Copy, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Outcome {
    /// The request has been carried out completely.
    #[default]
    Done,
    /// Like `Done`, but the response has a body even without data, or without the keys of a list.
    Found,
    /// The request is accepted and will be completed later.
    Accepted,
    /// The object does not exist, but the response has content, such as metadata of a deleted
    /// version.
    NotFound,
    /// Items of a batch have failed. The response has the results of all items, and this HTTP status.
    FailedItems(u16),
}

/// Terms of a secret's lease, such as its TTL.
#[derive(Clone, Debug, Default)]
pub struct LeaseTerms {
    /// TTL of the lease; zero for the default of the mount.
    pub ttl: Duration,
    /// Maximum TTL including renewals; zero for the maximum of the mount.
    pub max_ttl: Duration,
    /// Whether the lease can be renewed.
    pub renewable: bool,
    /// Data that the engine gets back at renewal and revocation. `None` means that the response
    /// shows a TTL but gets no lease.
    pub internal: Option<Data>,
    /// The data, warnings and forced wrapping with which an external plugin responds to a renewal.
    pub response: Option<Box<Response>>,
}

/// A wrapping token, which replaces the wrapped response.
#[derive(Clone, Debug)]
pub struct WrapInfo {
    /// Single-use token that returns the wrapped response.
    pub token: Secret<String>,
    /// Accessor of the wrapping token.
    pub accessor: String,
    /// TTL of the wrapping token.
    pub ttl: Duration,
    /// Time when the wrapping token was created.
    pub creation_time: Timestamp,
    /// Path of the request whose response was wrapped.
    pub creation_path: String,
    /// Accessor of the token in the wrapped response, or empty.
    pub wrapped_accessor: String,
}

/// A response body that replaces the usual JSON format.
#[derive(Clone, Debug)]
pub struct Raw {
    /// HTTP status code of the raw response.
    pub status: u16,
    /// Media type of the raw response's body.
    pub content_type: String,
    /// Body of the raw response, without the usual JSON envelope.
    pub body: Bytes,
}
