//! `operator raft take-over`: lets the survivor of two voters continue alone.

use client::{ApiRequest, Reply};
use serde_json::{Map, Value, json};
use terminal::{
    Args, Arguments, Command, Failure, Flag, Globals, Outcome, out, pairs, pasted,
    show::{self, Document, text},
};

use crate::{progress::Progress, prompt, session::Session};

const PATH: &str = "sys/storage/raft/take-over";
const CONTEXT: &str = "Error taking over";
/// Names of the lists of keys in the JSON output of `operator init` and `sys/init`.
const KEY_LISTS: [&str; 4] = ["unseal_keys_b64", "recovery_keys_b64", "keys", "recovery_keys"];

const FLAGS: &[Flag] = &[
    Flag::boolean("yes", "Do not prompt for confirmation."),
    Flag::boolean(
        "dry-run",
        "Check authorization and the cluster's state without changing anything.",
    ),
    Flag::boolean("keys", "Prompt for unseal or recovery keys instead of using a token."),
    Flag::text(
        "keys-file",
        "A file with unseal or recovery keys: one per line, or the output of \"operator init\". - \
         reads standard input.",
    ),
];

pub(super) const COMMAND: Command = Command {
    name: "operator raft take-over",
    summary: "Recover a two-node cluster after losing one node",
    usage: "[options]",
    about: "Makes a node the only voter after a two-voter cluster loses its other node. Send this \
            command to the surviving node, which must be unsealed. No acknowledged write is lost, \
            and the node needs no restart.\n\n\
            Make sure that the other node is off, and never run this command on both nodes. The \
            command is rejected while the other node responds.\n\n\
            The command needs a token with sudo on sys/storage/raft/take-over, or the unseal keys. \
            With auto-unseal, these are the recovery keys. Without a token, the command prompts \
            for the keys.",
    examples: &[
        ("Take over with your token:", "strongroom operator raft take-over"),
        ("Take over with the keys:", "strongroom operator raft take-over -keys"),
        ("Take over in a script:", "strongroom operator raft take-over -yes -keys-file=keys.txt"),
    ],
    flags: &[FLAGS],
    globals: Globals::Format,
    arguments: Arguments::Exactly(0),
    run: take_over,
};

fn take_over(args: &Args) -> Outcome {
    let dry_run = args.flags.is("dry-run");
    let must_confirm = !dry_run && !args.flags.is("yes");
    if must_confirm && !args.is_interactive() {
        return Err(Failure::local(
            "A take-over needs a confirmation. Run the command in a terminal, or add -yes.",
        ));
    }

    let session = Session::open(args)?.without_wrapping();
    let keys = keys(args, &session)?;
    let send = |dry_run| send(&session, keys.as_deref(), dry_run);
    // A dry run shows which node would be removed. If there is none, nothing needs a confirmation.
    if must_confirm {
        let plan = send(/* dry_run */ true)?;
        if plan.get("removed_node_id").is_some_and(Value::is_string) {
            confirm(&plan)?;
        }
    }

    let result = send(dry_run)?;
    show::output(args, &summary(&result, dry_run), &Document::ordered(&result, &[]));
    if !dry_run && result.get("active") != Some(&Value::Bool(true)) {
        return Err(Failure::remote(
            "The node is the only voter, but it is not active yet. Its log has the reason.",
        ));
    }
    Ok(())
}

/// Sends the request with the keys, or else with the token. Returns the data of the response.
fn send(session: &Session, keys: Option<&[String]>, dry_run: bool) -> Outcome<Map<String, Value>> {
    let request = match keys {
        Some(keys) => {
            ApiRequest::put(format!("{PATH}/keys"), json!({ "keys": keys, "dry_run": dry_run }))
        }
        None => ApiRequest::put(PATH, json!({ "dry_run": dry_run })),
    };

    let progress = Progress::spinner("Waiting for the node");
    let reply = session.send(&request);
    drop(progress);

    let reply = reply?;
    let is_denied = reply.as_ref().is_ok_and(|reply| reply.status.as_u16() == 403);
    match reply.and_then(Reply::check) {
        Ok(reply) => Ok(show::data(&reply)),
        Err(error) if is_denied => Err(Failure::remote(format!(
            "{CONTEXT}: {error}\nUse a token with update and sudo on {PATH}, or add -keys."
        ))),
        Err(error) => Err(Failure::request(CONTEXT, &error)),
    }
}

/// Returns the keys from the file or the terminal, or `None` if the token authorizes the request.
fn keys(args: &Args, session: &Session) -> Outcome<Option<Vec<String>>> {
    if let Some(file) = args.flags.text("keys-file") {
        let text = if file == "-" { pairs::read_stdin() } else { pairs::read_file(file) };
        let keys = parse_keys(&text.map_err(Failure::Local)?);
        if keys.is_empty() {
            return Err(Failure::local("-keys-file contains no key. Write one key in each line."));
        }
        return Ok(Some(keys));
    }

    if !args.flags.is("keys") && session.client().settings().token.is_some() {
        return Ok(None);
    }

    if !args.is_interactive() {
        return Err(Failure::local(
            "A take-over needs a token or keys. Set VAULT_TOKEN, give -keys-file, or run the \
             command in a terminal.",
        ));
    }

    let status = session.prepare(CONTEXT, &ApiRequest::get("sys/seal-status"))?;
    let is_recovery = status.member("recovery_seal") == Some(&Value::Bool(true));
    let kind = if is_recovery { "Recovery" } else { "Unseal" };
    let needed = status.member("t").and_then(Value::as_u64).unwrap_or_default().max(1);

    let mut keys = Vec::new();
    for number in 1..=needed {
        let question = format!("{kind} Key {number} of {needed} (will be hidden): ");
        keys.push(pasted::key(&prompt::secret(&question, "key", "give -keys-file")?).to_owned());
    }
    Ok(Some(keys))
}

/// Returns the keys in a text: the output of `operator init` in either format, or one key a line.
fn parse_keys(text: &str) -> Vec<String> {
    if let Ok(Value::Object(output)) = serde_json::from_str(text) {
        let mut lists = KEY_LISTS.iter().filter_map(|name| output.get(*name)?.as_array());
        let keys = lists.find(|keys| !keys.is_empty()).into_iter().flatten();
        return keys.filter_map(Value::as_str).map(str::to_owned).collect();
    }

    let lines = text.split(['\r', '\n']).map(pasted::clean).filter(|line| !line.is_empty());
    let has_label = |line: &str| pasted::key(line) != line;
    // The output of `operator init` also has the root token and explanations.
    let has_labels = lines.clone().any(has_label);
    let keys = lines.filter(|line| !has_labels || has_label(line));
    keys.map(|line| pasted::key(line).to_owned()).collect()
}

/// Explains the consequences, and fails unless the user types `yes`.
fn confirm(plan: &Map<String, Value>) -> Outcome {
    let survivor = quoted_id(plan, "node_id");
    let lost = quoted_id(plan, "removed_node_id");
    out::warning(&format!(
        "{lost} does not respond. {survivor} will remove it from the cluster for good,\n\
         and continue alone. Make sure that {lost} is off, and that nobody runs\n\
         this command there."
    ));

    if !prompt::types_yes("take over") {
        return Err(Failure::local("The take-over was not confirmed. Nothing was changed."));
    }
    Ok(())
}

fn summary(result: &Map<String, Value>, dry_run: bool) -> String {
    let survivor = quoted_id(result, "node_id");
    let lost = quoted_id(result, "removed_node_id");

    if !result.get("removed_node_id").is_some_and(Value::is_string) {
        format!("{survivor} is the only voter already. Nothing was changed.")
    } else if dry_run {
        format!("{survivor} can take over, and would remove {lost}. Nothing was changed.")
    } else {
        format!(
            "Success! {survivor} is the only voter now, and {lost} was removed.\n\
             Delete the data of {lost}, and add a new second node."
        )
    }
}

/// Returns the ID of a node in quotes, without control characters.
fn quoted_id(result: &Map<String, Value>, member: &str) -> String {
    format!("{:?}", text::of_member(result, member))
}
