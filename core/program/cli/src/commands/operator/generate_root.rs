//! `operator generate-root`: creates a root token with the consent of the key holders.

use client::ApiRequest;
use serde_json::json;
use terminal::{
    Args, Arguments, Command, Failure, Flag, Globals, Outcome, out, pairs, pgp_key,
    show::{self, Document, Format, data, table, text},
    stdout::{self, Content},
};

use super::key_holder::{self, Members};
use crate::{prompt, session::Session};

/// Length of a one-time password in characters. Root tokens have the same length.
const OTP_LENGTH: usize = 26;

const FLAGS: &[Flag] = &[
    Flag::boolean("init", "Start root token generation."),
    Flag::boolean("status", "Print the progress."),
    Flag::boolean("cancel", "Cancel the operation."),
    Flag::text(
        "decode",
        "Decode this token with the one-time password. With -, the token is read from standard \
         input.",
    ),
    Flag::boolean(
        "dr-token",
        "Generate a DR operation token on a DR secondary, using that cluster's keys.",
    ),
    Flag::boolean(
        "recovery-token",
        "Generate a recovery token for a server that was started with -recovery.",
    ),
    Flag::boolean("generate-otp", "Print a new one-time password for -otp."),
    Flag::text(
        "otp",
        "The one-time password that encrypts the token. By default, -init creates one.",
    ),
    Flag::text("pgp-key", "A file with the PGP public key that encrypts the token."),
    key_holder::NONCE,
];

pub(super) const COMMAND: Command = Command {
    name: "operator generate-root",
    summary: "Generate a root token with a quorum of key holders",
    usage: "[options] [KEY]",
    about: "Generates a root token, for example after all root tokens were revoked.\n\n\
            One person starts with -init, and gets a one-time password. Then each key holder runs \
            this command without options and enters an unseal key, or a recovery key if the server \
            has auto-unseal. The last one gets the encoded token, which only the first person can \
            decode.\n\n\
            The command uses your token, if you are logged in. Without a token, it only works if \
            the server's configuration allows that, and no participant may use a token.",
    examples: &[
        ("Begin:", "strongroom operator generate-root -init"),
        ("Enter a key:", "strongroom operator generate-root"),
        ("Decode the token:", "strongroom operator generate-root -decode=TOKEN"),
        ("Start on a DR secondary:", "strongroom operator generate-root -dr-token -init"),
    ],
    flags: &[FLAGS],
    globals: Globals::Format,
    arguments: Arguments::Between(0, 1),
    run,
};

/// Remedy for key holders without a token that the server accepts.
const WITHOUT_TOKEN: &str = "\n\n\
    This needs a token whose policies allow it. If no such token is left, \
    set disable_unauthed_generate_root_endpoints = false in a listener of the server, restart and \
    unseal the server, and repeat this command there without a token. A performance secondary also \
    accepts an orphan batch token of its primary.";

fn remedy(error: &client::Error) -> Option<&'static str> {
    matches!(error.status()?.as_u16(), 403 | 405).then_some(WITHOUT_TOKEN)
}

/// Returns the name of the token that the flags ask for.
fn kind(args: &Args) -> &'static str {
    match (args.flags.is("recovery-token"), args.flags.is("dr-token")) {
        (true, _) => "recovery",
        (false, true) => "operation",
        (false, false) => "root",
    }
}

fn run(args: &Args) -> Outcome {
    let flags = &args.flags;
    if flags.is("recovery-token") && flags.is("dr-token") {
        return Err(Failure::local("Give either -recovery-token or -dr-token, not both"));
    }

    if let Some(token) = flags.non_empty("decode") {
        return decode(args, token);
    }
    if flags.is("generate-otp") {
        out::value(&crypto::random::base62(OTP_LENGTH));
        return Ok(());
    }

    let session = Session::open(args)?.without_wrapping();
    let session = if kind(args) == "root" { session.with_remedy(remedy) } else { session };
    // The endpoints for a client with a token differ from those that need no token.
    let folder = match session.client().settings().token {
        _ if flags.is("recovery-token") => "sys/generate-recovery-token",
        _ if flags.is("dr-token") => "sys/replication/dr/secondary/generate-operation-token",
        Some(_) => "sys/generate-root-token",
        None => "sys/generate-root",
    };
    let attempt = format!("{folder}/attempt");

    if flags.is("init") {
        return begin(args, &session, &attempt);
    }
    if flags.is("cancel") {
        let nonce = flags.text("nonce").unwrap_or_default();
        let request = ApiRequest::delete(attempt).query("nonce", nonce);
        session.request("Error canceling root token generation", &request)?;
        out::line("Success! Root token generation canceled (if it was started)");
        return Ok(());
    }

    if flags.is("status") {
        let reply = session.request("Error reading the status", &ApiRequest::get(attempt))?;
        print(args, &data(&reply));
        return Ok(());
    }

    let state = key_holder::in_progress(args, &session, &attempt)?;
    let body = key_holder::enter_key(args, &state, "Unseal Key or Recovery Key")?;
    // The response to the last key has the only copy of the token, so check the output first.
    if key_holder::is_last_key(&state) {
        stdout::check(args, Content::OnlyCopy)?;
    }

    let request = ApiRequest::put(format!("{folder}/update"), body);
    print(args, &data(&session.request("Error entering the key", &request)?));
    Ok(())
}

/// Runs `-init`. If the server creates the one-time password, its response has the only copy.
fn begin(args: &Args, session: &Session, attempt: &str) -> Outcome {
    let otp = args.flags.non_empty("otp");
    let pgp_key = args.flags.text("pgp-key");
    if otp.is_some() && pgp_key.is_some() {
        return Err(Failure::local("Give either -otp or -pgp-key, not both"));
    }

    let creates_otp = otp.is_none() && pgp_key.is_none();
    stdout::check(args, if creates_otp { Content::OnlyCopy } else { Content::Repeatable })?;

    let pgp_key = pgp_key.map(pgp_key::read).transpose()?.unwrap_or_default();
    let body = json!({ "otp": otp.unwrap_or_default(), "pgp_key": pgp_key });
    let reply =
        session.request("Error initializing root generation", &ApiRequest::put(attempt, body))?;
    let state = data(&reply);
    print(args, &state);
    if !text::of_member(&state, "otp").is_empty() {
        let kind = kind(args);
        out::note(&format!(
            "Keep the one-time password (OTP): the {kind} token cannot be decrypted without it."
        ));
    }
    Ok(())
}

fn print(args: &Args, state: &Members) {
    if key_holder::is(state, "complete") {
        stdout::declare(Content::OnlyCopy);
    }

    let order = ["nonce", "started", "progress", "required", "complete", "encoded_token"];
    let of = |name| text::of_member(state, name);
    let rows = [
        ("Nonce", of("nonce")),
        ("Started", of("started")),
        ("Progress", format!("{}/{}", of("progress"), of("required"))),
        ("Complete", of("complete")),
        ("PGP Fingerprint", of("pgp_fingerprint")),
        ("Encoded Token", of("encoded_token")),
        ("OTP", of("otp")),
        ("OTP Length", of("otp_length")),
    ];
    let rows = rows.into_iter().filter(|(name, value)| {
        // Omits values that are not known at this stage.
        *name == "Nonce" || !matches!(value.as_str(), "" | "0")
    });
    let table = table::plain_pairs(&rows.collect::<Vec<_>>());

    let defaults = json!({
        "nonce": "", "encoded_token": "", "encoded_root_token": of("encoded_token"),
        "pgp_fingerprint": "", "otp": "", "otp_length": 0,
    });
    show::output(args, &table, &Document::ordered(state, &order).with_defaults(&defaults));
}

/// Runs `-decode`, without a request. The encoded token is the XOR of the token and the one-time
/// password.
fn decode(args: &Args, token: &str) -> Outcome {
    let invalid = |why: String| Failure::Local(format!("Error decoding root token: {why}"));
    let token = match token {
        "-" => pairs::read_stdin().map_err(Failure::Local)?,
        given => given.to_owned(),
    };
    let otp = match args.flags.non_empty("otp") {
        Some(otp) => otp.to_owned(),
        None => prompt::secret(
            "One-Time Password (will be hidden): ",
            "one-time password",
            "give it with -otp",
        )?,
    };

    let encrypted = crypto::base64::decode_unpadded(token.trim());
    let encrypted = encrypted.map_err(|error| invalid(error.to_string()))?;
    if encrypted.len() != otp.len() {
        return Err(invalid(format!(
            "the token has {} bytes, but the one-time password has {}",
            encrypted.len(),
            otp.len()
        )));
    }

    let decrypted = encrypted.iter().zip(otp.bytes()).map(|(a, b)| a ^ b).collect();
    let token = String::from_utf8(decrypted)
        .map_err(|_| invalid("the one-time password belongs to another token".to_owned()))?;

    stdout::declare(Content::Secret);
    match args.format {
        Format::Table => out::value(&token),
        form => show::document(form, &Document::Leaf(json!({ "token": token }))),
    }
    Ok(())
}
