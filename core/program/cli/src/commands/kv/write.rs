//! `kv put` and `kv patch`.

use client::{ApiRequest, Reply, StatusCode};
use serde_json::{Map, Value, json};
use terminal::{
    Args, Failure, Outcome, pairs,
    show::{self, Format, Secret},
};

use crate::{
    commands::{
        generic,
        kv::{SecretPath, expect_secret, folder::Effect, print_members, print_path},
    },
    session::Session,
};

pub(super) fn put(args: &Args) -> Outcome {
    let data = data(args)?;
    let session = Session::open(args)?;
    let secret_path = SecretPath::find_to(Effect::Write, args, &session)?;
    let path = secret_path.api("data");
    secret_path.refuse_if_unversioned(cas(args).is_some(), "cas")?;
    let body =
        if secret_path.versioned { write_body(data, cas(args)) } else { Value::Object(data) };
    let reply = session.request(&write_context(&path), &ApiRequest::put(&path, body))?;
    print_write_reply(args, &path, &reply)
}

/// Runs `kv patch`. Without `-method`, tries a PATCH request first. If the server rejects that,
/// reads the secret and writes the merged data.
pub(super) fn patch(args: &Args) -> Outcome {
    let mut changes =
        if args.flags.has("remove-data") { pairs::parse(args.rest(1))? } else { data(args)? };
    for name in args.flags.each("remove-data") {
        changes.insert(name.to_owned(), Value::Null);
    }

    let session = Session::open(args)?;
    let secret_path = SecretPath::find_to(Effect::Write, args, &session)?;
    if !secret_path.versioned {
        let text = "K/V engine mount must be version 2 for patch support";
        return Err(Failure::remote(text));
    }

    let path = secret_path.api("data");
    let reply = match args.flags.non_empty("method") {
        Some("rw") => read_and_write(args, &session, &path, changes)?,
        Some("patch") => send_patch(args, &session, &path, &changes)?
            .map_err(|error| Failure::request(&write_context(&path), &error))?,
        None => match send_patch(args, &session, &path, &changes)? {
            Ok(reply) => reply,
            Err(error) if is_patch_refused(error.status()) => {
                read_and_write(args, &session, &path, changes)?
            }
            Err(error) => return Err(Failure::request(&write_context(&path), &error)),
        },
        Some(other) => {
            let text = format!("Unsupported method provided to -method flag: {other}");
            return Err(Failure::Local(text));
        }
    };
    print_write_reply(args, &path, &reply)
}

/// Sends the changes of a KV secret to the server, which merges them.
fn send_patch(
    args: &Args,
    session: &Session,
    path: &str,
    changes: &Map<String, Value>,
) -> Outcome<Result<Reply, client::Error>> {
    let request = ApiRequest::patch(path, write_body(changes.clone(), cas(args)));
    Ok(session.send(&request)?.and_then(Reply::check))
}

/// Reports whether the server refuses to patch a KV secret. Older servers do not support it, and
/// older policies do not allow it.
fn is_patch_refused(status: Option<StatusCode>) -> bool {
    matches!(status, Some(StatusCode::METHOD_NOT_ALLOWED | StatusCode::FORBIDDEN))
}

/// Reads the secret, merges the changes, and writes the result unless another client has changed
/// the secret in the meantime.
fn read_and_write(
    args: &Args,
    session: &Session,
    path: &str,
    changes: Map<String, Value>,
) -> Outcome<Reply> {
    let current = pre_read(session, &ApiRequest::get(path))?;
    let Some(Value::Object(mut data)) = current.data().get("data").cloned() else {
        let text = format!("No data found at {path}; patch only works on existing data");
        return Err(Failure::Remote(text));
    };

    for (name, value) in changes {
        match value {
            Value::Null => data.remove(&name),
            value => data.insert(name, value),
        };
    }

    let version = current.data().get("metadata").and_then(|metadata| metadata.get("version"));
    let cas = cas(args).or_else(|| version.cloned());
    session.request(&write_context(path), &ApiRequest::put(path, write_body(data, cas)))
}

/// Returns the request body for writing a KV version 2 secret.
pub(super) fn write_body(data: Map<String, Value>, cas: Option<Value>) -> Value {
    let options = match cas {
        Some(cas) => json!({ "cas": cas }),
        None => json!({}),
    };

    // `json!` would copy the data.
    Value::from_iter([("data", Value::Object(data)), ("options", options)])
}

/// Returns the beginning of the message for a failed write request.
pub(super) fn write_context(path: &str) -> String {
    format!("Error writing data to {path}")
}

/// Returns the version of `-cas` (check-and-set), which the secret must have for the write to
/// succeed.
fn cas(args: &Args) -> Option<Value> {
    // A negative version means "do not check" in Vault.
    args.flags.number("cas").filter(|cas| *cas >= 0).map(Value::from)
}

fn data(args: &Args) -> Outcome<Map<String, Value>> {
    if args.rest(1).is_empty() {
        return Err(Failure::local("Must supply data"));
    }
    pairs::parse(args.rest(1))
}

fn print_write_reply(args: &Args, path: &str, reply: &Reply) -> Outcome {
    let Some(secret) = Secret::of(reply) else {
        return generic::print_write_reply(args, path, reply);
    };
    if args.field().is_some() || args.format != Format::Table || secret.wrap_info().is_some() {
        return show::secret(args, &secret);
    }
    print_path("Secret Path", path);
    print_members("Metadata", secret.data());
    Ok(())
}

/// Reads the secret from which a command creates the next version.
pub(super) fn pre_read(session: &Session, request: &ApiRequest) -> Outcome<Secret> {
    let context = format!("Error doing pre-read at {}", request.path);
    let reply = session.send_preparatory(request).and_then(Reply::found);
    let reply = reply.map_err(|error| Failure::request(&context, &error))?;
    expect_secret(reply.as_ref(), &request.path)
}
