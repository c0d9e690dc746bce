//! `operator unseal`: sends an unseal key to the server.

use client::{ApiRequest, Reason, Reply};
use serde_json::{Value, json};
use terminal::{Args, Arguments, Command, Failure, Flag, Globals, Outcome, pairs, pasted};

use crate::{commands::status, prompt, session::Session};

const FLAGS: &[Flag] = &[
    Flag::boolean("migrate", "Use the key for a seal migration."),
    Flag::boolean("reset", "Discard the unseal keys submitted so far."),
    Flag::text(
        "seal",
        "The name of the seal to which the key belongs. The default is the main seal.",
    ),
];

pub(super) const COMMAND: Command = Command {
    name: "operator unseal",
    summary: "Unseal the server with an unseal key",
    usage: "[options] [KEY | @FILE | -]",
    about: "Sends one of the unseal keys to the server. The server is unsealed when the threshold \
            is reached. Each key may be sent by a different person from a different machine.\n\n\
            Without an argument, the command prompts for the key and hides the input. This is \
            safer, because the shell keeps arguments in its history.\n\n\
            The command also reads keys from a pipe or a file, one per line, and sends them until \
            there are enough.",
    examples: &[
        ("Enter an unseal key:", "strongroom operator unseal"),
        ("Read the key from a pipe:", "gpg -d key.gpg | strongroom operator unseal"),
        ("Start again:", "strongroom operator unseal -reset"),
    ],
    flags: &[FLAGS],
    globals: Globals::Format,
    arguments: Arguments::Between(0, 1),
    run: unseal,
};

fn unseal(args: &Args) -> Outcome {
    let session = Session::open(args)?;
    let send = |body| session.request("Error unsealing", &ApiRequest::put("sys/unseal", body));
    if args.flags.is("reset") {
        return status::print(args, &session, &send(json!({ "reset": true }))?);
    }

    let seal = args.flags.text("seal").unwrap_or_default();
    let migrate = args.flags.is("migrate");
    let submit = |key: &str| send(json!({ "key": key, "migrate": migrate, "seal": seal }));

    let text = input(args)?;
    let mut keys = text.split(['\r', '\n']).map(pasted::key).filter(|key| !key.is_empty());
    let mut reply = submit(keys.next().unwrap_or_default())?;
    for key in keys {
        // The progress returns to 0 when the server has enough keys, even if it still waits for its
        // cluster.
        if reply.member("progress").and_then(Value::as_u64).unwrap_or_default() == 0 {
            break;
        }
        reply = submit(key)?;
    }

    if !seal.is_empty() && reply.member("sealed") == Some(&Value::Bool(false)) {
        wait_for_new_seal(&session, &mut reply);
    }
    status::print(args, &session, &reply)
}

/// Refreshes the warnings of `reply` for up to 3 seconds while they report a failing seal. After an
/// emergency unseal, a new seal fails until the server has encrypted the root key with it.
fn wait_for_new_seal(session: &Session, reply: &mut Reply) {
    let mut is_failing = reply.warning(Reason::SealFailing).is_some();
    let Some(warnings) = reply.json.as_mut().and_then(|it| it.get_mut("warnings")) else { return };

    for _ in 0..12 {
        if !is_failing {
            return;
        }
        std::thread::sleep(std::time::Duration::from_millis(250));
        let state = session.send_once(&ApiRequest::get("sys/seal-status"));
        let Ok(state) = state.and_then(Reply::check) else { return };
        is_failing = state.warning(Reason::SealFailing).is_some();
        *warnings = state.member("warnings").cloned().unwrap_or_else(|| json!([]));
    }
}

/// Returns the text with the keys: the argument, standard input, or what the user types.
fn input(args: &Args) -> Outcome<String> {
    if let Some(word) = args.arguments.first() {
        return pairs::read_text(word).map_err(Failure::Local);
    }
    if let Some(text) = prompt::piped()? {
        return Ok(text);
    }
    if args.flags.is("non-interactive") {
        return Err(Failure::local("The unseal key must be given with -non-interactive"));
    }
    let alternative = "give the key in a pipe or as the first argument";
    prompt::secret("Unseal Key (will be hidden): ", "unseal key", alternative)
}
