//! `operator rekey`: creates new unseal keys or recovery keys with the consent of the key holders.
//!
//! `-init` starts the operation. Each key holder then enters a current key, and the response to the
//! last one has the new keys. With verification, these take effect only after their holders have
//! entered them too. In the server's responses, `n` is the number of keys and `t` is the threshold.

mod show;

use std::io::{self, IsTerminal};

use client::{ApiRequest, Reply};
use serde_json::json;
use terminal::{
    Args, Arguments, Command, Failure, Flag, Globals, Outcome, out, pgp_key,
    show::{Secret, data, text},
    stdout::{self, Content},
    unseal_keys::{SHARES_DEFAULT, THRESHOLD_DEFAULT},
};

use super::key_holder::{self, Members, is};
use crate::session::Session;

const FLAGS: &[Flag] = &[
    Flag::boolean("init", "Start a rekey."),
    Flag::boolean("status", "Print the progress."),
    Flag::boolean("cancel", "Cancel the operation."),
    Flag::boolean(
        "verify",
        "With -init: the old keys remain valid until enough new keys have been verified, which is \
         the default in a terminal. Otherwise: verify a new key.",
    ),
    Flag::text(
        "target",
        "The keys to replace: barrier (the unseal keys) or recovery. The default is barrier.",
    ),
    Flag::number("key-shares", "The number of new key shares. The default is 5.")
        .with_aliases(&["n"]),
    Flag::number("key-threshold", "The new key threshold. The default is 3.").with_aliases(&["t"]),
    Flag::list(
        "pgp-keys",
        "Files with PGP public keys, one for each new key. The new keys are printed encrypted.",
    ),
    Flag::boolean(
        "backup",
        "Store a backup of the encrypted new keys on the server. Requires -pgp-keys.",
    ),
    Flag::boolean("backup-retrieve", "Print the server's backup of the keys."),
    Flag::boolean("backup-delete", "Delete the server's backup of the keys."),
    key_holder::NONCE,
];

pub(super) const REKEY: Command = Command {
    name: "operator rekey",
    summary: "Create new unseal keys or recovery keys",
    usage: "[options] [KEY]",
    about: "Replaces the unseal keys, or the recovery keys of a server with auto-unseal. Data, \
            tokens and clients are not affected.\n\n\
            One person starts with -init. Then each holder of a current key runs this command \
            without options and enters the key. The last one gets the new keys. If the connection \
            drops, resubmit the same key with -nonce within 10 minutes to get the new keys \
            again.\n\n\
            With -verify, a lost response cannot lock you out: the new keys take effect after \
            their holders have entered them. That is the default for -init in a terminal, but not \
            in a script.\n\n\
            The command uses your token, if you are logged in. Without a token, it only works if \
            the server's configuration allows that, and no participant may use a token.",
    examples: &[
        (
            "Start a rekey with five key shares and a threshold of three:",
            "strongroom operator rekey -init -verify",
        ),
        ("Enter a current key:", "strongroom operator rekey"),
        ("Verify a new key:", "strongroom operator rekey -verify"),
        (
            "Start a rekey of the recovery keys:",
            "strongroom operator rekey -init -verify -target=recovery",
        ),
    ],
    flags: &[FLAGS],
    globals: Globals::Format,
    arguments: Arguments::Between(0, 1),
    run: rekey,
};

/// The command `operator rotate-keys`, which is OpenBao's name for `operator rekey`.
pub(super) const ROTATE_KEYS: Command = Command {
    name: "operator rotate-keys",
    summary: "Create new unseal keys or recovery keys, like \"operator rekey\"",
    examples: &[("Begin:", "strongroom operator rotate-keys -init -verify")],
    ..REKEY
};

fn rekey(args: &Args) -> Outcome {
    let flags = &args.flags;
    let session = Session::open(args)?.without_wrapping();
    let folder = endpoint_prefix(args, &session)?;

    if flags.is("backup-retrieve") || flags.is("backup-delete") {
        return backup(args, &session, folder);
    }
    if flags.is("init") {
        return begin(args, &session, folder);
    }
    let stage = if flags.is("verify") { "verify" } else { "init" };
    let attempt = format!("{folder}/{stage}");

    if flags.is("cancel") {
        let nonce = flags.text("nonce").unwrap_or_default();
        let request = ApiRequest::delete(attempt).query("nonce", nonce);
        session.request("Error canceling rotation", &request)?;
        out::line(if flags.is("verify") {
            "Success! All new keys must be entered again"
        } else {
            "Success! Canceled rotation (if it was started)"
        });
        return Ok(());
    }

    if flags.is("status") {
        let reply = session.request("Error reading the status", &ApiRequest::get(attempt))?;
        show::status(args, &data(&reply));
        return Ok(());
    }
    enter_key(args, &session, folder)
}

/// Returns the path prefix of the rekey endpoints, which depends on whether the client has a token.
fn endpoint_prefix(args: &Args, session: &Session) -> Outcome<&'static str> {
    let has_token = session.client().settings().token.is_some();
    match (args.flags.text("target").unwrap_or("barrier"), has_token) {
        ("barrier" | "root", true) => Ok("sys/rotate/root"),
        ("barrier" | "root", false) => Ok("sys/rekey"),
        ("recovery" | "hsm", true) => Ok("sys/rotate/recovery"),
        ("recovery" | "hsm", false) => Ok("sys/rekey-recovery-key"),
        (other, _) => {
            Err(Failure::Local(format!("Unknown target {other:?}: must be barrier or recovery")))
        }
    }
}

fn begin(args: &Args, session: &Session, folder: &str) -> Outcome {
    let flags = &args.flags;
    let verifies = match flags.boolean("verify") {
        Some(given) => given,
        None => verifies_by_default(args, session, folder)?,
    };

    let body = json!({
        "secret_shares": flags.number("key-shares").unwrap_or(SHARES_DEFAULT.into()),
        "secret_threshold": flags.number("key-threshold").unwrap_or(THRESHOLD_DEFAULT.into()),
        "pgp_keys": pgp_key::of_flag(flags, "pgp-keys")?,
        "backup": flags.is("backup"),
        "require_verification": verifies,
    });
    let request = ApiRequest::put(format!("{folder}/init"), body);

    let content =
        if creates_first_keys(session, folder) { Content::Keys } else { Content::Repeatable };
    stdout::check(args, content)?;

    let state = data(&session.request("Error initializing rotation", &request)?);
    if is(&state, "complete") {
        // These are the first recovery keys, so no present keys are needed.
        stdout::declare(Content::Keys);
        show::new_keys(args, &state);
        return Ok(());
    }

    show::status(args, &state);
    let has_new_keys = state.get("n").is_some_and(|number| *number != 0);
    if has_new_keys && !verifies {
        out::warning(
            "WARNING! The old keys become invalid before anybody has seen the new ones. If the \
             response with\nthe new keys is lost, nobody has valid keys any more. To avoid this, \
             cancel the operation and begin\nit with -verify.",
        );
    }
    Ok(())
}

/// Reports whether a person starts a rekey that creates keys. A script must ask for the verification,
/// because it would take unverified keys for valid ones.
fn verifies_by_default(args: &Args, session: &Session, folder: &str) -> Outcome<bool> {
    if !args.is_interactive() || !io::stdout().is_terminal() {
        return Ok(false);
    }
    if !matches!(folder, "sys/rotate/root" | "sys/rekey") {
        return Ok(true);
    }

    // With auto-unseal, only the root key changes, so there is nothing to verify.
    let status =
        session.prepare("Error reading the status", &ApiRequest::get("sys/seal-status"))?;
    Ok(status.member("recovery_seal").is_none_or(|has_recovery_keys| *has_recovery_keys != true))
}

/// Reports whether the cluster has no recovery keys yet, as after a self-initialization.
fn creates_first_keys(session: &Session, folder: &str) -> bool {
    let has_no_keys = |status: Reply| status.member("n").is_some_and(|shares| *shares == 0);
    folder == "sys/rotate/recovery"
        && session.send_preparatory(&ApiRequest::get("sys/seal-status")).is_ok_and(has_no_keys)
}

/// Sends one key: a current key, or with `-verify` a new one. Prints the progress or the result.
fn enter_key(args: &Args, session: &Session, folder: &str) -> Outcome {
    let is_new_key = args.flags.is("verify");
    let stage = if is_new_key { "verify" } else { "init" };
    let update = if is_new_key { "verify" } else { "update" };
    let name = if is_new_key { "New Key" } else { "Unseal Key or Recovery Key" };

    let state = key_holder::in_progress(args, session, &format!("{folder}/{stage}"))?;
    let body = key_holder::enter_key(args, &state, name)?;

    let content = if is_new_key { Content::Repeatable } else { last_response_content(&state) };
    // The new keys would take effect at once, and nobody would see them.
    let discards_keys = content == Content::Keys && is(&state, "started") && stdout::is_null();
    if key_holder::is_last_key(&state) {
        if discards_keys {
            return Err(Failure::local(
                "Standard output is closed or /dev/null, so lost keys would replace the current \
                 ones. Nothing was changed. Send the output elsewhere, and run the command again.",
            ));
        }
        stdout::check(args, content)?;
    }

    let request = ApiRequest::put(format!("{folder}/{update}"), body);
    let state = data(&session.request("Error entering the key", &request)?);
    match (is(&state, "complete"), is_new_key) {
        (false, _) => show::status(args, &state),
        (true, false) => {
            // The check above may not have run, because another key holder's key can make this key
            // the last one.
            stdout::declare(content);
            show::new_keys(args, &state);

            if stdout::finish().is_err() || discards_keys {
                let nonce = text::of_member(&state, "nonce");
                return Err(Failure::Local(format!(
                    "To print the new keys again, enter the same key with -nonce={nonce} within \
                     10 minutes. Until then, do not seal or restart the server."
                )));
            }
        }
        (true, true) => out::line("Success! The new keys are in effect. The old ones are invalid."),
    }
    Ok(())
}

/// Classifies the response to the last current key by the harm of its loss.
///
/// With `n` = 0, only the root key changes, and the response has no keys. With a backup or a
/// verification, a lost response locks nobody out. Otherwise it has the only valid keys.
fn last_response_content(state: &Members) -> Content {
    if is(state, "started") && state.get("n").is_some_and(|shares| *shares == 0) {
        Content::Repeatable
    } else if is(state, "backup") || is(state, "verification_required") {
        Content::OnlyCopy
    } else {
        Content::Keys
    }
}

fn backup(args: &Args, session: &Session, folder: &str) -> Outcome {
    let path = match folder {
        "sys/rekey" | "sys/rotate/root" => "sys/rotate/root/backup",
        _ => "sys/rotate/recovery/backup",
    };
    if args.flags.is("backup-delete") {
        session.request("Error deleting the copy of the keys", &ApiRequest::delete(path))?;
        out::line("Success! Deleted the copy of the keys (if it existed)");
        return Ok(());
    }

    let reply = session.request("Error reading the copy of the keys", &ApiRequest::get(path))?;
    let Some(secret) = Secret::of(&reply) else { return Ok(()) };
    terminal::show::secret(args, &secret)
}
