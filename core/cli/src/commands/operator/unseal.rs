//! `operator unseal`: sends an unseal key to the server.

use client::ApiRequest;
use serde_json::json;

use crate::{
    args::Args,
    command::{Arguments, Command},
    commands::status,
    failure::{Failure, Outcome},
    flags::{Flag, FlagType},
    globals::Globals,
    prompt,
    session::Session,
};

const FLAGS: &[Flag] = &[
    Flag::new(&["migrate"], FlagType::Bool, "Use the key for the migration to another seal."),
    Flag::new(&["reset"], FlagType::Bool, "Discard the unseal keys that were given so far."),
    Flag::new(
        &["seal"],
        FlagType::Text,
        "The name of the seal to which the key belongs. The default is the main seal.",
    ),
];

pub(super) const COMMAND: Command = Command {
    name: "operator unseal",
    summary: "Unseal the server with an unseal key",
    usage: "[options] [KEY]",
    about: "Sends one of the unseal keys to the server. The server is unsealed when it has received \
            enough of them. Each key may be sent by a different person from a different \
            machine.\n\nWithout an argument, the command asks for the key and hides the input. This \
            is safer, because the shell keeps arguments in its history.",
    examples: &[
        ("Enter an unseal key:", "strongroom operator unseal"),
        ("Start again:", "strongroom operator unseal -reset"),
    ],
    flags: &[FLAGS],
    globals: Globals::Format,
    arguments: Arguments::Between(0, 1),
    run: unseal,
};

fn unseal(args: &Args) -> Outcome {
    let session = Session::open(args)?;
    let body = if args.flags.is("reset") {
        json!({ "reset": true })
    } else {
        let seal = args.flags.text("seal").unwrap_or_default();
        json!({ "key": key(args)?, "migrate": args.flags.is("migrate"), "seal": seal })
    };
    let reply = session.request("Error unsealing", &ApiRequest::put("sys/unseal", body))?;
    status::print(args, &session, &reply)
}

fn key(args: &Args) -> Outcome<String> {
    if let Some(key) = args.arguments.first() {
        return Ok(key.trim().to_owned());
    }
    if args.flags.is("non-interactive") {
        return Err(Failure::local("The unseal key must be given with -non-interactive"));
    }
    prompt::hidden("Unseal Key (will be hidden): ").map_err(|error| {
        Failure::Local(format!(
            "Cannot read the unseal key from the terminal: {error}.\nRun the command in a \
             terminal, or give the key as the first argument."
        ))
    })
}
