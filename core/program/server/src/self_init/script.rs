//! Sends the requests of the `initialize` stanzas, in the order of the files.

use std::time::Duration;

use config::{EvalType, InitRequestBlock, InitStanza};
use logical::{Envelope, Namespace, Operation, Outcome, Reason, Request, Response};
use node::{InitScript, InitSession};
use plugin_api::{Secret, async_trait};
use serde_json::{Value, json};
use tokio::time::timeout;

use super::values::{Values, convert};

/// Time limit of one request.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(90);

const OPERATIONS: [(&str, Operation); 7] = [
    // As for a client, the node decides whether a write creates or updates.
    ("create", Operation::Update),
    ("update", Operation::Update),
    ("read", Operation::Read),
    ("patch", Operation::Patch),
    ("delete", Operation::Delete),
    ("list", Operation::List),
    ("scan", Operation::Scan),
];

/// The requests of all stanzas.
pub(super) struct Script<'a> {
    stanzas: &'a [InitStanza],
}

impl<'a> Script<'a> {
    pub(super) fn new(stanzas: &'a [InitStanza]) -> Self {
        Self { stanzas }
    }
}

#[async_trait]
impl InitScript for Script<'_> {
    async fn run(&self, session: &InitSession<'_>) -> Result<(), String> {
        let mut values = Values::default();
        let mut shares = UndeliveredShares::default();

        for stanza in self.stanzas {
            let name = &stanza.name;
            let applies = values.flag("when", stanza.when.as_ref()).await;
            let named = |problem| format!("{}: initialize {name:?}: {problem}", stanza.location);
            if applies.map_err(named)? == Some(false) {
                continue;
            }
            for block in &stanza.requests {
                send(session, &mut values, &mut shares, name, block).await.map_err(|problem| {
                    format!("{}: request {:?} of {name:?}: {problem}", block.location, block.name)
                })?;
            }
        }

        match shares.0.first() {
            None => Ok(()),
            Some(Share { request, .. }) => Err(format!(
                "request {request:?} creates recovery keys that nobody would receive; create them \
                 after the first login, or add pgp_keys and backup = true to its data"
            )),
        }
    }
}

/// New recovery keys that exist only in a response, because no later request has passed them on.
/// They would be lost, and nobody could replace them, because a rekey needs them.
#[derive(Default)]
struct UndeliveredShares(Vec<Share>);

/// A recovery key, in both forms of the response.
struct Share {
    /// Name of the request that has created the key.
    request: String,
    hex: String,
    base64: String,
}

impl UndeliveredShares {
    /// Updates the list after the successful request `name`.
    ///
    /// A request that creates recovery keys adds them, unless the server keeps a backup. Any other
    /// request removes the keys that it contains, because it has passed them on.
    fn update(&mut self, name: &str, sent: &Value, received: &Value) {
        let path = sent.get("path").and_then(Value::as_str).unwrap_or_default();
        let data = |key: &str| received.get("data").and_then(|data| data.get(key));
        if !path.contains("sys/rotate/recovery/") {
            let parameters = sent.to_string();
            self.0.retain(|it| !parameters.contains(&it.hex) && !parameters.contains(&it.base64));
        } else if data("backup").and_then(Value::as_bool) != Some(true) {
            let list = |key: &'static str| {
                data(key).and_then(Value::as_array).into_iter().flatten().filter_map(Value::as_str)
            };
            for (hex, base64) in list("keys").zip(list("keys_base64")) {
                self.0.push(Share {
                    request: name.to_owned(),
                    hex: hex.to_owned(),
                    base64: base64.to_owned(),
                });
            }
        }
    }
}

/// Sends a request unless its condition is false, and records it for later requests.
async fn send(
    session: &InitSession<'_>,
    values: &mut Values,
    shares: &mut UndeliveredShares,
    stanza: &str,
    block: &InitRequestBlock,
) -> Result<(), String> {
    if values.flag("when", block.when.as_ref()).await? == Some(false) {
        return Ok(());
    }
    let mut may_fail =
        values.flag("allow_failure", block.allow_failure.as_ref()).await? == Some(true);

    let request = build_request(session, values, block).await?;
    let sent = json!({
        "operation": request.operation.name(), "path": request.path, "data": request.data,
    });
    let id = request.id.clone();
    let name = block.name.as_str();

    tracing::info!(stanza, request = name, "self-initialization sends a request");
    let result = timeout(REQUEST_TIMEOUT, session.send(request)).await;
    let result = result.map_err(|_| format!("it did not end within {REQUEST_TIMEOUT:?}"))?;
    // A misspelled parameter is a mistake in the file. To skip its request could lock everybody out.
    may_fail &= !result.as_ref().is_err_and(|error| error.reason == Reason::RejectedParameter);
    let result =
        result.map_err(|error| values.redact(&error.with_cause())).and_then(require_success);

    let received = match result {
        Ok(response) => {
            log_warnings(&response, values, stanza, name);
            serde_json::to_value(Envelope { request_id: &id, response: &response })
                .map_err(|error| format!("cannot encode its response: {error}"))?
        }
        Err(error) if may_fail => {
            tracing::warn!(stanza, request = name, error, "the request failed; continuing");
            Value::Null
        }
        Err(error) => return Err(error),
    };

    if !received.is_null() {
        shares.update(name, &sent, &received);
    }
    values.record(stanza, name, sent, received);
    Ok(())
}

/// Logs the warnings of a response, without the values that may be secrets.
fn log_warnings(response: &Response, values: &Values, stanza: &str, request: &str) {
    let header = response.warnings.header();
    let warnings = response.warnings.body().into_iter().chain(header.as_deref());
    for warning in warnings.map(|it| values.redact(it)) {
        tracing::warn!(stanza, request, warning, "the response has a warning");
    }
}

/// Converts a response that reports a failure to an error.
fn require_success(response: Response) -> Result<Response, String> {
    match (response.outcome, response.raw.as_ref().map(|raw| raw.status)) {
        (Outcome::FailedItems(status), _) | (_, Some(status @ 400..)) => {
            Err(format!("its response has the status {status}"))
        }
        _ => Ok(response),
    }
}

/// Evaluates the expressions of a `request` block, and builds the request from them.
async fn build_request(
    session: &InitSession<'_>,
    values: &mut Values,
    block: &InitRequestBlock,
) -> Result<Request, String> {
    let name = values.text("operation", &block.operation).await?;
    let (_, operation) = OPERATIONS
        .into_iter()
        .find(|(known, _)| *known == name)
        .ok_or("operation must be create, update, read, patch, delete, list or scan")?;

    let mut path = values.text("path", &block.path).await?.trim_start_matches('/').to_owned();
    if operation.lists() && !path.ends_with('/') {
        path.push('/');
    }
    // The HTTP layer never passes such a path to the node.
    let has_bad_segment = path.split_terminator('/').any(|it| matches!(it, "" | "." | ".."));
    if has_bad_segment || path.contains(char::is_control) {
        return Err("path must have no control character, and no empty or relative segment".into());
    }

    let mut request = session.request(operation, &path);
    if let Some(token) = &block.token {
        let token = values.token(token).await?;
        request.token = (!token.is_empty()).then(|| Secret::new(token));
    }
    request.data = values.object("data", block.data.as_ref()).await?;
    for (name, value) in values.object("headers", block.headers.as_ref()).await? {
        add_header(&mut request, &name.to_ascii_lowercase(), value)?;
    }
    Ok(request)
}

/// Adds a header with one value or a list of values. Of Vault's own headers, only the namespace is
/// supported.
fn add_header(request: &mut Request, name: &str, value: Value) -> Result<(), String> {
    let values = match value {
        Value::Array(values) => values,
        single => vec![single],
    };
    for value in values {
        let value =
            convert(&value, EvalType::Text).map_err(|it| format!("headers: {name} {it}"))?;
        let value = value.as_str().unwrap_or_default();
        if name == "x-vault-namespace" {
            request.namespace = Namespace::named(value);
        } else if name.starts_with("x-vault-") {
            return Err(format!("headers: {name} is not supported in these requests"));
        }
        request.headers.push((name.to_owned(), value.to_owned()));
    }
    Ok(())
}
