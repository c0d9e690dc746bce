//! `operator …`: commands for operators of a server.

pub(crate) mod connectivity;
pub(crate) mod diagnose;
mod generate_root;
mod hold;
#[cfg(feature = "import")]
mod import;
mod init;
mod key_holder;
mod members;
mod migrate;
mod peer;
mod rekey;
pub(super) mod replication;
mod seals;
mod unit_user;
mod unseal;
mod verify;

use client::ApiRequest;
use serde_json::{Map, Value, json};
use terminal::{
    Args, Arguments, Command, Globals, Outcome, out,
    show::{self, Document, Format, table, text},
};

use super::login;
use crate::session::Session;

pub(super) const COMMANDS: &[Command] = &[
    init::COMMAND,
    unseal::COMMAND,
    setup::command(|args| setup::setup(args, login::log_in_for_setup)),
    rekey::REKEY,
    rekey::ROTATE_KEYS,
    generate_root::COMMAND,
    diagnose::COMMAND,
    verify::COMMAND,
    migrate::COMMAND,
    #[cfg(feature = "import")]
    import::COMMAND,
    #[cfg(feature = "import")]
    import::snapshot_verify::COMMAND,
    hold::STATUS,
    hold::RELEASE,
    hold::END_UNDO_WINDOW,
    members::MEMBERS,
    connectivity::COMMAND,
    peer::CREATE,
    peer::LIST,
    peer::REVOKE,
    seals::LIST,
    seals::READ,
    seals::CREATE,
    seals::DELETE,
    seals::REWRAP,
    Command {
        name: "operator seal",
        summary: "Seal the server",
        usage: "[options]",
        about: "Seals the server: it deletes its keys from memory and rejects requests until it is \
                unsealed. Use this if you suspect an intrusion.",
        examples: &[("Seal the server:", "strongroom operator seal")],
        flags: &[],
        globals: Globals::Http,
        arguments: Arguments::Exactly(0),
        run: seal,
    },
    Command {
        name: "operator rotate",
        summary: "Rotate the encryption key",
        usage: "[options]",
        about: "Adds a new key to the keyring. The server encrypts new data with this key, and keeps \
                the old keys for existing data. Unseal keys do not change, and clients are not \
                affected.",
        examples: &[("Add a key:", "strongroom operator rotate")],
        flags: &[],
        globals: Globals::Format,
        arguments: Arguments::Exactly(0),
        run: rotate,
    },
    Command {
        name: "operator key-status",
        summary: "Print information about the current encryption key",
        usage: "[options]",
        about: "Prints the term (number) of the current encryption key, its creation time, and how \
                often it was used.",
        examples: &[("Print the status of the key:", "strongroom operator key-status")],
        flags: &[],
        globals: Globals::Format,
        arguments: Arguments::Exactly(0),
        run: key_status,
    },
    Command {
        name: "operator step-down",
        summary: "Make the active node step down",
        usage: "[options]",
        about: "Asks the active node to become a standby, so that another node becomes active. \
                Before maintenance, this is faster than stopping the node.",
        examples: &[("Prepare a node for maintenance:", "strongroom operator step-down")],
        flags: &[],
        globals: Globals::Http,
        arguments: Arguments::Exactly(0),
        run: step_down,
    },
];

fn seal(args: &Args) -> Outcome {
    Session::open(args)?.request("Error sealing", &ApiRequest::put("sys/seal", json!({})))?;
    out::line("Success! The server is sealed.");
    Ok(())
}

fn step_down(args: &Args) -> Outcome {
    let session = Session::open(args)?;
    session.request("Error stepping down", &ApiRequest::put("sys/step-down", json!({})))?;
    let address = &session.client().settings().address;
    out::line(&format!("Success! Stepped down: {address}"));
    Ok(())
}

fn rotate(args: &Args) -> Outcome {
    let session = Session::open(args)?;
    session.request("Error rotating key", &ApiRequest::put("sys/rotate", json!({})))?;
    let state = read_key_status(&session)
        .inspect_err(|_| out::warning("WARNING! The key was rotated, despite the error below."))?;
    if args.format == Format::Table {
        out::line("Success! Rotated key\n");
    }
    print_key_status(args, &state);
    Ok(())
}

fn key_status(args: &Args) -> Outcome {
    let session = Session::open(args)?;
    let state = read_key_status(&session)?;
    print_key_status(args, &state);
    Ok(())
}

fn read_key_status(session: &Session) -> Outcome<Map<String, Value>> {
    let reply = session.request("Error reading key status", &ApiRequest::get("sys/key-status"))?;
    Ok(show::data(&reply))
}

fn print_key_status(args: &Args, state: &Map<String, Value>) {
    let order = ["term", "install_time", "encryptions"];
    let mut only = state.clone();
    only.retain(|name, _| order.contains(&name.as_str()));
    let of = |name: &str| state.get(name).map(text::of).unwrap_or_default();
    let rows = [
        ("Key Term", of("term")),
        ("Install Time", format_time(&of("install_time"))),
        ("Encryption Count", of("encryptions")),
    ];
    show::output(args, &table::plain_pairs(&rows), &Document::ordered(&only, &order));
}

/// Formats a time like `22 Nov 26 04:44 UTC`.
fn format_time(text: &str) -> String {
    match text.parse::<jiff::Timestamp>() {
        Ok(time) => time.strftime("%d %b %y %H:%M UTC").to_string(),
        Err(_) => text.to_owned(),
    }
}
