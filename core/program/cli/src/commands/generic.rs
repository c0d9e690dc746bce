//! `read`, `write`, `patch`, `delete`, `unwrap` and `path-help`: commands for any path of the API.

use client::{ApiRequest, Method, Reply, StatusCode, Token};
use serde_json::{Map, Value, json};
use terminal::{
    Args, Arguments, Command, Failure, Flag, Globals, Outcome, out, pairs, pasted,
    show::{self, Format, Secret, text},
    stdout::{self, Content},
};

use crate::{
    commands::{
        kv::folder::{self, Effect},
        lacking,
    },
    session::Session,
};

pub(super) const WRITTEN: &str = "Success! Data written to";
pub(super) const DELETED: &str = "Success! Data deleted (if it existed) at";

const FORCE: &[Flag] = &[Flag::boolean("force", "Write without data.").with_aliases(&["f"])];
/// Statuses with which a server refuses a request for help.
const NO_HELP: [StatusCode; 2] = [StatusCode::NOT_FOUND, StatusCode::METHOD_NOT_ALLOWED];

pub(super) const COMMANDS: &[Command] = &[
    Command {
        name: "read",
        summary: "Read a path",
        usage: "[options] PATH [K=V...]",
        about: "Reads an API path, such as a secret, a role or a setting. Some paths generate a \
                new credential for each read. Key-value pairs after the path are sent as query \
                parameters.",
        examples: &[
            ("Read a path:", "strongroom read cubbyhole/note"),
            ("Read one field, for a script:", "strongroom read -field=password cubbyhole/note"),
            ("Wrap a secret for another user:", "strongroom read -wrap-ttl=5m cubbyhole/note"),
        ],
        flags: &[lacking::SNAPSHOT_ID],
        globals: Globals::Field,
        arguments: Arguments::AtLeast(1),
        run: read,
    },
    Command {
        name: "write",
        summary: "Write to a path",
        usage: "[options] PATH [DATA K=V...]",
        about: "Writes data to a path. The value @file reads a file, and the value - reads \
                standard input. To write a whole JSON object, pass @file.json or - instead of keys \
                and values. A repeated key becomes a list.\n\n\
                The shell keeps command lines in its history: use a file or standard input for \
                secrets.",
        examples: &[
            ("Write two values:", "strongroom write cubbyhole/note user=me place=here"),
            ("Read a value from a file:", "strongroom write cubbyhole/note key=@key.pem"),
            ("Read the data from standard input:", "strongroom write cubbyhole/note - < data.json"),
            ("Write without data:", "strongroom write -f sys/tools/random/16"),
        ],
        flags: &[FORCE],
        globals: Globals::Field,
        arguments: Arguments::AtLeast(1),
        run: |args| send_data(args, Method::PUT),
    },
    Command {
        name: "patch",
        summary: "Partially update the data at a path",
        usage: "[options] PATH [DATA K=V...]",
        about: "Sends the data as a JSON merge patch: the given fields are updated, fields set to \
                null are removed, and the others remain. Few paths support this.",
        examples: &[(
            "Change a field of a KV secret:",
            "strongroom patch secret/data/app @change.json",
        )],
        flags: &[FORCE],
        globals: Globals::Field,
        arguments: Arguments::AtLeast(1),
        run: |args| send_data(args, Method::PATCH),
    },
    Command {
        name: "delete",
        summary: "Delete a path",
        usage: "[options] PATH [K=V...]",
        about: "Deletes the data at a path. The command succeeds if there is none.",
        examples: &[("Delete a note:", "strongroom delete cubbyhole/note")],
        flags: &[],
        globals: Globals::Field,
        arguments: Arguments::AtLeast(1),
        run: delete,
    },
    Command {
        name: "unwrap",
        summary: "Read a wrapped response",
        usage: "[options] [TOKEN]",
        about: "Unwraps a response with its wrapping token. This works only once: if it fails, \
                somebody else may have read the response.\n\n\
                Without an argument, the command uses your current token as the wrapping token.",
        examples: &[
            ("Read the response:", "strongroom unwrap s.3vVqKlwdmVrv21OTR7Zq1bOv"),
            (
                "Read one field of it:",
                "strongroom unwrap -field=password s.3vVqKlwdmVrv21OTR7Zq1bOv",
            ),
        ],
        flags: &[],
        globals: Globals::Field,
        arguments: Arguments::Between(0, 1),
        run: unwrap,
    },
    Command {
        name: "path-help",
        summary: "Show API help for a path",
        usage: "[options] PATH",
        about: "Prints the server's description of a path and its fields.",
        examples: &[("List the paths under sys:", "strongroom path-help sys")],
        flags: &[],
        globals: Globals::Format,
        arguments: Arguments::Exactly(1),
        run: path_help,
    },
];

fn read(args: &Args) -> Outcome {
    lacking::refuse(args, lacking::SNAPSHOT_ID)?;
    let path = args.path(0);
    let request = with_parameters(ApiRequest::get(&path), args.rest(1))?;
    let reply = Session::open(args)?.find(&format!("Error reading {path}"), &request)?;

    let lease = reply.as_ref().and_then(|reply| reply.member("lease_id")?.as_str());
    // A response with a lease contains a new credential, so its loss must fail the command.
    if lease.is_some_and(|id| !id.is_empty()) {
        stdout::declare(Content::Secret);
    }

    match reply.as_ref().and_then(Secret::of) {
        Some(secret) => show::secret(args, &secret),
        None => Err(Failure::Remote(format!("No value found at {path}"))),
    }
}

/// Runs `write` or `patch`.
fn send_data(args: &Args, method: Method) -> Outcome {
    let path = args.path(0);
    let data = pairs::parse(args.rest(1))?;
    if args.rest(1).is_empty() && !args.flags.is("force") {
        return Err(Failure::local("Must supply data or use -force"));
    }

    let request = ApiRequest::new(method, &path).body(Value::Object(data));
    let context = format!("Error writing data to {path}");
    let session = Session::open(args)?;
    // Fails if the path of a KV secret ends in a slash.
    folder::check_api_path(Effect::Write, args, &session)?;
    if responds_once(&path) {
        stdout::check(args, Content::OnlyCopy)?;
    }

    let reply = session.request(&context, &request)?;
    // Any engine may return a new credential or private key without a lease.
    if Secret::of(&reply).is_some_and(|secret| !secret.rows().is_empty()) {
        stdout::declare(Content::Secret);
    }

    print_write_reply(args, &path, &reply)
}

/// Reports whether a write to this path returns keys or secrets that no second request can get.
fn responds_once(path: &str) -> bool {
    matches!(
        path.split('/').collect::<Vec<_>>().as_slice(),
        ["sys", "init"]
            | ["sys", "seals", _]
            | ["sys", .., "update"]
            | [.., "sys", "wrapping", "unwrap" | "rewrap"]
            | [.., "generate" | "rotate" | "root" | "intermediate", "exported"]
    )
}

/// Prints the response to a write request, or a message if the response is empty.
pub(super) fn print_write_reply(args: &Args, path: &str, reply: &Reply) -> Outcome {
    print_reply_or(args, reply, WRITTEN, path)
}

fn delete(args: &Args) -> Outcome {
    let path = args.path(0);
    let request = with_parameters(ApiRequest::delete(&path), args.rest(1))?;
    let session = Session::open(args)?;
    // Ends the command if the path of a KV secret ends in a slash, because the user may mean a
    // folder.
    folder::check_api_path(Effect::Delete("data"), args, &session)?;
    let reply = session.request(&format!("Error deleting {path}"), &request)?;
    print_delete_reply(args, &path, &reply)
}

/// Prints the response to a delete request, or a message if the response is empty.
pub(super) fn print_delete_reply(args: &Args, path: &str, reply: &Reply) -> Outcome {
    print_reply_or(args, reply, DELETED, path)
}

/// Prints a response, or the success line if it is empty.
fn print_reply_or(args: &Args, reply: &Reply, message: &str, path: &str) -> Outcome {
    // A write of KV metadata has a body only to carry warnings, and scripts expect its success line.
    let counts_as_empty = |secret: &Secret| {
        args.format == Format::Table && path.contains("/metadata/") && secret.rows().is_empty()
    };
    if let Some(secret) = Secret::of(reply).filter(|it| !counts_as_empty(it)) {
        return show::secret(args, &secret);
    }

    print_success(args, message, path);
    Ok(())
}

/// Prints a success line, unless a script would take it for a document or the value of a field.
pub(super) fn print_success(args: &Args, message: &str, path: &str) {
    if args.format == Format::Table && args.field().is_none() {
        out::line(&format!("{message}: {path}"));
    }
}

/// Adds `key=value` arguments to a request as query parameters. A list becomes several parameters
/// of the same name.
fn with_parameters(mut request: ApiRequest, words: &[String]) -> Outcome<ApiRequest> {
    for (name, value) in pairs::parse(words)? {
        let values = match value {
            Value::Array(values) => values,
            single => vec![single],
        };
        for value in values {
            request = request.query(name.clone(), text::of(&value));
        }
    }
    Ok(request)
}

fn unwrap(args: &Args) -> Outcome {
    let mut session = Session::open(args)?;
    let own = session.client().settings().token.clone();
    let wrapping =
        Token::parse(pasted::clean(args.argument(0))).filter(|token| Some(token) != own.as_ref());

    // A user with a token sends the wrapping token in the body, so the audit log shows who has read
    // the response. Otherwise the wrapping token authenticates the request.
    let body = match (own, wrapping) {
        (Some(_), Some(wrapping)) => json!({ "token": wrapping.expose() }),
        (None, Some(wrapping)) => {
            session.use_token(Some(wrapping));
            Value::Object(Map::new())
        }
        (_, None) => Value::Object(Map::new()),
    };

    stdout::check(args, Content::OnlyCopy)?;
    let reply =
        session.request("Error unwrapping", &ApiRequest::put("sys/wrapping/unwrap", body))?;
    match Secret::of(&reply) {
        Some(secret) => show::secret(args, &secret),
        None => Err(Failure::remote("Could not find wrapped response")),
    }
}

fn path_help(args: &Args) -> Outcome {
    let request = ApiRequest::get(args.path(0)).query("help", "1");
    let reply = match Session::open(args)?.send(&request)?.and_then(Reply::check) {
        Ok(reply) => Some(reply),
        // A server without descriptions takes the request for a read.
        Err(error) if error.status().is_some_and(|status| NO_HELP.contains(&status)) => None,
        Err(error) => return Err(Failure::request("Error retrieving help", &error)),
    };

    let help = |reply: &Reply| Some(reply.member("help")?.as_str()?.to_owned());
    let Some((help, reply)) = reply.and_then(|reply| Some((help(&reply)?, reply))) else {
        let path = args.path(0);
        return Err(Failure::Remote(format!(
            "There is no help for {path}. Check the path. The help for the path of a mount \
             lists its paths."
        )));
    };
    show::output(args, help.trim_end(), &show::Document::Leaf(reply.json.unwrap_or_default()));
    Ok(())
}
