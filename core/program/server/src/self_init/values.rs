//! Evaluates the expressions of the `initialize` stanzas. No error contains a value, which may be a
//! secret.

use std::{
    collections::BTreeMap,
    env::{self, VarError},
    io,
    path::{Path, PathBuf},
    pin::Pin,
};

use config::{EvalType, Expression, ValueSource};
use logical::{Data, FieldType};
use plugin_api::bounded;
use plugin_host::Redaction;
use serde_json::{Number, Value};
use tokio::task::spawn_blocking;

/// Maximum size of a file that is the source of a value, in bytes.
const FILE_BYTES_MAX: u64 = 1 << 20;

type Evaluation<'a> = Pin<Box<dyn Future<Output = Result<Value, String>> + Send + 'a>>;

/// The state of the evaluation. Expressions read *sources*: variables, files and earlier requests.
#[derive(Default)]
pub(super) struct Values {
    /// Each sent request with its response, by the names of its stanza and its block.
    exchanges: BTreeMap<(String, String), Exchange>,
    /// The content of the files. A pipe can be read only once.
    files: BTreeMap<PathBuf, String>,
    /// The values of all sources, and the parameters, headers and tokens of all requests. An endpoint
    /// may quote what an earlier request has stored.
    redaction: Redaction,
}

/// A request that was sent, and its response.
struct Exchange {
    request: Value,
    response: Value,
}

impl Values {
    /// Records a request and its response.
    pub(super) fn record(&mut self, stanza: &str, name: &str, request: Value, response: Value) {
        self.exchanges.insert((stanza.to_owned(), name.to_owned()), Exchange { request, response });
    }

    /// Removes the values that may be secrets from the message of an endpoint.
    pub(super) fn redact(&self, message: &str) -> String {
        self.redaction.apply(message)
    }

    /// Evaluates the token of a request.
    pub(super) async fn token(&mut self, given: &Expression) -> Result<String, String> {
        let token = self.text("token", given).await?;
        self.redaction.add_text(&token);
        Ok(token)
    }

    /// Evaluates the key of a block as a string.
    pub(super) async fn text(&mut self, key: &str, given: &Expression) -> Result<String, String> {
        let value = self.evaluate_as(key, Some(given), EvalType::Text).await?;
        Ok(value.as_str().unwrap_or_default().to_owned())
    }

    /// Evaluates the key of a block as a boolean. Returns `None` for a missing key.
    pub(super) async fn flag(
        &mut self,
        key: &str,
        given: Option<&Expression>,
    ) -> Result<Option<bool>, String> {
        Ok(self.evaluate_as(key, given, EvalType::Bool).await?.as_bool())
    }

    /// Evaluates the key of a block as an object, which is empty for a missing key.
    pub(super) async fn object(
        &mut self,
        key: &str,
        given: Option<&Expression>,
    ) -> Result<Data, String> {
        let value = self.evaluate_as(key, given, EvalType::Object).await?;
        self.redaction.add(&value);
        match value {
            Value::Object(members) => Ok(members),
            _ => Ok(Data::new()),
        }
    }

    /// Evaluates the key of a block, and converts its value to `kind`. A missing key gives `null`.
    async fn evaluate_as(
        &mut self,
        key: &str,
        given: Option<&Expression>,
        kind: EvalType,
    ) -> Result<Value, String> {
        let Some(expression) = given else { return Ok(Value::Null) };
        let value = self.evaluate(expression).await.map_err(|it| format!("{key}: {it}"))?;
        convert(&value, kind).map_err(|problem| format!("{key} {problem}"))
    }

    /// Evaluates an expression. The future is boxed, because lists and objects recurse.
    fn evaluate<'a>(&'a mut self, expression: &'a Expression) -> Evaluation<'a> {
        Box::pin(async move {
            Ok(match expression {
                Expression::Text(text) => text.as_str().into(),
                Expression::Bool(value) => (*value).into(),
                // JSON lacks some spellings of HCL, such as 0x10.
                Expression::Number(text) => {
                    text.parse::<Number>().map_or_else(|_| text.as_str().into(), Value::from)
                }
                Expression::List(items) => {
                    let mut list = Vec::new();
                    for item in items {
                        list.push(self.evaluate(item).await?);
                    }
                    list.into()
                }
                Expression::Object(members) => {
                    let mut object = Data::new();
                    for (name, member) in members {
                        let value = self.evaluate(member).await;
                        object.insert(name.clone(), value.map_err(|it| format!("{name}: {it}"))?);
                    }
                    object.into()
                }
                Expression::Source(source, kind) => self.read_as(source, *kind).await?,
            })
        })
    }

    /// Reads a source, marks its value as a possible secret, and converts it.
    async fn read_as(&mut self, source: &ValueSource, kind: EvalType) -> Result<Value, String> {
        let value = self.read(source).await?;
        if matches!(kind, EvalType::Text | EvalType::Any) {
            warn_of_line_break(source, value.as_str().unwrap_or_default());
        }

        self.redaction.add(&value);
        convert(&value, kind).map_err(|problem| format!("the value of its source {problem}"))
    }

    /// Returns the value of a variable, of a file, or of a field in an earlier request or response.
    async fn read(&mut self, source: &ValueSource) -> Result<Value, String> {
        match source {
            ValueSource::Variable { name, is_required } => match env::var(name) {
                Ok(text) => Ok(text.into()),
                Err(VarError::NotPresent) if !is_required => Ok("".into()),
                Err(VarError::NotPresent) => Err(format!("the variable {name} is not set")),
                Err(VarError::NotUnicode(_)) => Err(format!("the variable {name} is not UTF-8")),
            },
            ValueSource::File(path) => self.read_file(path).await,
            ValueSource::Earlier { stanza, request, is_response, selector } => {
                let exchange = self.exchanges.get(&(stanza.clone(), request.clone()));
                let exchange =
                    exchange.ok_or_else(|| format!("the request {request:?} was skipped"))?;
                let start = if *is_response { &exchange.response } else { &exchange.request };
                let part = if *is_response { "response to" } else { "request" };

                let found = selector.iter().try_fold(start, |value, name| member(value, name));
                let missing = || format!("the {part} {request:?} has no field {selector:?}");
                found.filter(|value| !value.is_null()).cloned().ok_or_else(missing)
            }
        }
    }

    /// Returns the content of a file, which only the first call reads.
    async fn read_file(&mut self, path: &Path) -> Result<Value, String> {
        if !self.files.contains_key(path) {
            let owned = path.to_owned();
            let read = spawn_blocking(move || bounded::read_file(&owned, FILE_BYTES_MAX)).await;
            let content = read.map_err(io::Error::other).flatten();
            let content =
                content.map_err(|error| format!("cannot read {}: {error}", path.display()))?;

            // The content may become a secret, so it also keeps a byte order mark.
            let text = String::from_utf8(content).map_err(|_| {
                format!("cannot read {}: it is not valid UTF-8; save it as UTF-8", path.display())
            })?;
            self.files.insert(path.to_owned(), text);
        }
        Ok(self.files.get(path).cloned().into())
    }
}

/// Returns the member of an object, or the item of a list.
fn member<'a>(value: &'a Value, name: &str) -> Option<&'a Value> {
    value.get(name).or_else(|| value.get(name.parse::<usize>().ok()?))
}

/// Warns of a single line with a line break, as `echo` writes it. Nobody can type such a password.
/// Files with several lines, such as policies and certificates, normally end with a line break.
fn warn_of_line_break(source: &ValueSource, text: &str) {
    let name = match source {
        ValueSource::File(path) => path.display().to_string(),
        // Kubernetes fills variables from Secrets, which often come from files.
        ValueSource::Variable { name, .. } => format!("the variable {name}"),
        ValueSource::Earlier { .. } => return,
    };
    if text.ends_with('\n') && text.trim_end().lines().count() == 1 {
        tracing::warn!(
            "{name} ends with a line break, which becomes a part of the value; if it is a password, \
             log in with password=@FILE and change it"
        );
    }
}

/// Converts a value as leniently as the parameter of a request. The error is the end of a sentence,
/// such as "must be a string".
pub(super) fn convert(value: &Value, kind: EvalType) -> Result<Value, String> {
    let lenient = |kind: FieldType| kind.convert(value).ok();
    let (converted, expected) = match kind {
        EvalType::Any => return Ok(value.clone()),
        EvalType::Text => (lenient(FieldType::String), "a string"),
        EvalType::Integer => (lenient(FieldType::Int), "a whole number"),
        EvalType::Bool => (lenient(FieldType::Bool), "true or false"),
        EvalType::Texts => (lenient(FieldType::List), "a list of strings"),
        EvalType::Object => (lenient(FieldType::Map), "an object"),
        EvalType::Float => {
            let text = lenient(FieldType::String);
            let number = text.and_then(|text| text.as_str()?.trim().parse::<Number>().ok());
            (number.map(Value::from), "a number")
        }
    };
    converted.ok_or_else(|| format!("must be {expected}"))
}
