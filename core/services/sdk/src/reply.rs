//! The typed result of a handler.

use std::{marker::PhantomData, sync::Arc};

use bytes::Bytes;
use logical::{Code, Data, Error, LeaseTerms, Outcome, Raw, Refusal, Response, Result, Warning};
use schemars::JsonSchema;
use serde::Serialize;
use serde_json::{Value, value::RawValue};

use crate::Nothing;

/// A type that describes `data` in a response. The response leaves out its
/// [`Sensitive`](crate::Sensitive) fields.
pub trait Output: JsonSchema + 'static {}

impl<T: JsonSchema + 'static> Output for T {}

/// The names in the response to a list.
#[derive(Debug, JsonSchema, Serialize)]
pub struct Keys {
    /// Names, in byte order. The name of a folder ends in a slash.
    pub keys: Vec<String>,
}

/// The data of a reply as JSON text, which many replies can share. Keep it in a value of
/// `get_parsed`, and a frequent read neither parses nor formats its data.
pub struct Encoded<T> {
    form: Form,
    data: PhantomData<fn() -> T>,
}

enum Form {
    Text(Arc<RawValue>),
    /// Data that `serde_json` does not take as text, because an object begins with a reserved key.
    Members(Data),
}

impl<T: Serialize> Encoded<T> {
    /// Encodes data, which must serialize as an object. Clients get the fields in their order.
    pub fn new(data: &T) -> Result<Self> {
        if let Ok(text) = serde_json::value::to_raw_value(data) {
            return Self::of_object(text);
        }

        let text = serde_json::to_vec(data).map_err(Error::internal)?;
        match exact_json::parse_stored(&text).map_err(Error::internal)? {
            Value::Object(members) => Ok(Self { form: Form::Members(members), data: PhantomData }),
            _ => Err(Error::internal("the data of a reply is not an object")),
        }
    }

    /// Takes the JSON text of the data. Only its syntax is checked, which is faster than encoding
    /// long strings.
    pub fn from_json(text: String) -> Result<Self> {
        Self::of_object(RawValue::from_string(text).map_err(Error::internal)?)
    }

    fn of_object(text: Box<RawValue>) -> Result<Self> {
        match text.get().starts_with('{') {
            true => Ok(Self { form: Form::Text(text.into()), data: PhantomData }),
            false => Err(Error::internal("the data of a reply is not an object")),
        }
    }
}

/// The result of a handler. `T` is the type of its data.
#[must_use]
pub struct Reply<T = Nothing> {
    /// Boxed, because a response has hundreds of bytes, and each step of a handler moves it.
    response: Box<Response>,
    data: PhantomData<fn() -> T>,
}

impl<T: Serialize> Reply<T> {
    /// Creates a reply with data, which must serialize as an object.
    pub fn new(data: &T) -> Result<Self> {
        match serde_json::to_value(data).map_err(Error::internal)? {
            Value::Object(data) => Ok(Self::untyped(Response::data(data))),
            _ => Err(Error::internal("the data of a reply is not an object")),
        }
    }

    /// Creates a reply with data, or "not found".
    pub fn found(data: Option<T>) -> Result<Self> {
        data.as_ref().map_or_else(|| Ok(Self::none()), Self::new)
    }
}

impl Reply<Data> {
    /// Creates a reply whose data has no fixed fields, such as a secret.
    pub fn data(data: Data) -> Self {
        Self::untyped(Response::data(data))
    }
}

impl Reply<Keys> {
    /// Creates the reply to a list. Without names, the client gets "not found".
    pub fn keys(keys: Vec<String>) -> Self {
        Self::untyped(Response::keys(keys))
    }
}

impl<T> Reply<T> {
    /// Creates an empty reply: success for a write, and "not found" for a read.
    pub fn none() -> Self {
        Self::untyped(Response::none())
    }

    /// Asks the node to call the handler once more, in a call that no conflict repeats.
    /// `cx.memo.is_detached()` is then true, and the handler may change another system. If the lease
    /// of its reply cannot be stored, the node revokes the secret.
    pub fn pending() -> Self {
        Self::untyped(Response::pending())
    }

    /// Creates a reply with data that is encoded already.
    pub fn encoded(data: &Encoded<T>) -> Self {
        Self::untyped(match &data.form {
            Form::Text(text) => {
                Response { encoded_data: Some(Arc::clone(text)), ..Response::none() }
            }
            Form::Members(members) => Response::data(members.clone()),
        })
    }

    /// Creates a reply whose body contains only a warning.
    pub fn warning(text: impl Into<String>) -> Self {
        Self::none().with_warning(Warning::in_body(text))
    }

    /// Creates a reply whose body replaces the usual JSON format.
    pub fn raw(status: u16, content_type: &str, body: impl Into<Bytes>) -> Self {
        let raw = Raw { status, content_type: content_type.to_owned(), body: body.into() };
        Self::untyped(Response { raw: Some(Box::new(raw)), ..Response::none() })
    }

    /// Creates a reply that commits the writes of the handler, and then gives the client an error.
    /// An ordinary error discards the writes.
    pub fn refused(code: Code, text: impl Into<String>) -> Self {
        let refusal = Some(Box::new(Refusal::new(code, text)));
        Self::untyped(Response { refusal, ..Response::none() })
    }

    /// Adds a warning. An empty reply keeps its status 204 if the warning is a plain text.
    pub fn with_warning(mut self, warning: impl Into<Warning>) -> Self {
        self.response.warn(warning);
        self
    }

    /// [Adds](Self::with_warning) each of the warnings, or an optional one.
    pub fn with_warnings(mut self, warnings: impl IntoIterator<Item: Into<Warning>>) -> Self {
        self.response.warn_all(warnings);
        self
    }

    /// Creates the empty reply to a revocation that has found nothing. `kind` is a noun, such as
    /// "lease".
    pub fn unmatched(kind: &str) -> Self {
        Self::none().edit(|response| response.is_unmatched = true).with_warning(format!(
            "No {kind} matched, so nothing was revoked. Check the namespace, the spelling, and \
             stray spaces or line breaks."
        ))
    }

    /// Sets the outcome, which affects the HTTP status.
    pub fn with_outcome(self, outcome: Outcome) -> Self {
        self.edit(|response| response.outcome = outcome)
    }

    /// Tells the client for how long it may use the data. No lease is created.
    pub fn with_ttl(self, ttl: std::time::Duration) -> Self {
        self.edit(|response| response.lease = Some(LeaseTerms { ttl, ..LeaseTerms::default() }))
    }

    /// Adds an HTTP header. The client gets it if the mount's `allowed_response_headers` names it.
    pub fn with_header(self, name: &str, value: impl Into<String>) -> Self {
        self.edit(|response| drop(response.headers.insert(name.to_owned(), value.into())))
    }

    /// Makes the node run a task of this request ([`add_task`](crate::add_task)) before it answers.
    pub fn awaiting(self, task: impl Into<String>) -> Self {
        self.edit(|response| response.awaited_intent = Some(task.into()))
    }

    /// Makes the node wait for revoked leases before it answers.
    pub fn awaiting_revocation(self, revocation: Option<logical::AwaitedRevocation>) -> Self {
        self.edit(|response| response.awaited_revocation = revocation.map(Box::new))
    }

    /// Names the fields, at any depth, that audit entries show in plain text. Everything inside
    /// the fields `hashed` is hashed all the same, because it comes from clients.
    pub fn audited(self, plain: &'static [&'static str], hashed: &'static [&'static str]) -> Self {
        self.edit(|response| {
            response.audit_plain = plain;
            response.audit_hashed = hashed;
        })
    }

    /// Repeats the fields of the data at the top level of the body, as older `sys/` endpoints do.
    pub fn with_top_level_data(self) -> Self {
        self.edit(|response| response.top_level_data = true)
    }

    /// Changes parts of the response that have no method here. The node accepts tokens, wrapping
    /// tokens and actions only from the backends that belong to the server.
    pub fn edit(mut self, change: impl FnOnce(&mut Response)) -> Self {
        change(&mut self.response);
        self
    }

    /// Wraps a response whose data has the form of `T`. Nothing checks this form.
    pub(crate) fn untyped(response: Response) -> Self {
        Self { response: Box::new(response), data: PhantomData }
    }

    pub(crate) fn into_response(self) -> Response {
        *self.response
    }
}
