//! `transit import` and `transit import-version`: encrypt a key for a transit mount, and send it.

use base64::{Engine, engine::general_purpose::STANDARD};
use client::ApiRequest;
use keypair::{Digest, PublicKey};
use serde_json::{Map, Value};
use terminal::{Args, Arguments, Command, Failure, Globals, Outcome, out, pairs};

use crate::session::{Session, denial};

/// Exit code if a request fails, as in Vault's commands of these names.
const REQUEST_FAILED: u8 = 3;

pub(super) const COMMANDS: &[Command] = &[
    Command {
        name: "transit import",
        summary: "Import a key",
        usage: "[options] MOUNT/keys/NAME KEY [K=V...]",
        about: "Encrypts a key with the mount's wrapping key, and imports it under a new name. KEY \
                is in base64; @file reads it from a file, and - reads it from standard input. An \
                asymmetric key must be in PKCS #8 (DER). Additional key-value pairs, such as type, \
                are passed to the server.\n\n\
                The exit code is 3 if a request fails.",
        examples: &[
            ("Import an AES key:", "strongroom transit import transit/keys/app @key.b64"),
            (
                "Import an RSA key:",
                "strongroom transit import transit/keys/signer @key.b64 type=rsa-2048",
            ),
        ],
        flags: &[],
        globals: Globals::Http,
        arguments: Arguments::AtLeast(2),
        run: |args| import(args, "import"),
    },
    Command {
        name: "transit import-version",
        summary: "Import a new version of a key",
        usage: "[options] MOUNT/keys/NAME KEY [K=V...]",
        about: "Adds a version to an imported key. The arguments and exit codes are those of \
                \"transit import\".",
        examples: &[(
            "Add a version:",
            "strongroom transit import-version transit/keys/app @new.b64",
        )],
        flags: &[],
        globals: Globals::Http,
        arguments: Arguments::AtLeast(2),
        run: |args| import(args, "import_version"),
    },
];

fn import(args: &Args, endpoint: &str) -> Outcome {
    // The hint for a denial is added here, because the error is printed here to get another exit
    // code.
    match send(args, endpoint).map_err(|failure| denial::with_hint(failure, &args.flags)) {
        Err(Failure::Remote(text)) => {
            out::error(&text);
            Err(Failure::Exit(REQUEST_FAILED))
        }
        other => other,
    }
}

fn send(args: &Args, endpoint: &str) -> Outcome {
    let path = args.path(0);
    let Some((mount, _)) = path.rsplit_once("/keys/").filter(|(_, name)| !name.contains('/'))
    else {
        return Err(Failure::local("The path must be MOUNT/keys/NAME, such as transit/keys/app"));
    };

    let key = read_key(args.argument(1))?;
    let mut body = pairs::parse(args.rest(2))?;
    let digest = digest(&body)?;

    let session = Session::open(args)?.without_wrapping();
    let wrapped = wrapping_key(&session, mount)?
        .wrap_key(digest, key.expose())
        .map_err(|error| Failure::Local(format!("Error wrapping the key: {error}")))?;

    body.insert("ciphertext".to_owned(), STANDARD.encode(wrapped).into());
    let request = ApiRequest::put(format!("{path}/{endpoint}"), Value::Object(body));
    session.request("Error importing the key", &request)?;
    out::line(&format!("Success! Imported the key to: {path}"));
    Ok(())
}

/// Decodes the key. The errors do not repeat it.
fn read_key(word: &str) -> Outcome<crypto::Secret<Vec<u8>>> {
    let mut text = pairs::read_text(word).map_err(Failure::Local)?;
    let advice = if text.contains("-----BEGIN") {
        "convert PEM with: openssl pkcs8 -topk8 -nocrypt -in KEY -outform DER | base64"
    } else {
        "encode its bytes with the program base64"
    };

    text.retain(|it| !it.is_whitespace());
    let key = crypto::base64::decode(text).ok().filter(|key| !key.is_empty());
    key.map(crypto::Secret::new)
        .ok_or_else(|| Failure::Local(format!("The key is empty or not in base64; {advice}")))
}

/// Returns the hash algorithm with which the server will decrypt.
fn digest(body: &Map<String, Value>) -> Outcome<Digest> {
    let name = body.get("hash_function").and_then(Value::as_str).unwrap_or_default();
    match name.to_ascii_uppercase().as_str() {
        "SHA1" => Ok(Digest::Sha1),
        "" | "SHA256" => Ok(Digest::Sha256),
        "SHA384" => Ok(Digest::Sha384),
        "SHA512" => Ok(Digest::Sha512),
        _ => Err(Failure::local("hash_function must be SHA1, SHA256, SHA384 or SHA512")),
    }
}

fn wrapping_key(session: &Session, mount: &str) -> Outcome<PublicKey> {
    let context = "Error reading the wrapping key";
    let request = ApiRequest::get(format!("{mount}/wrapping_key"));
    let reply = session.prepare(context, &request)?;
    let pem = reply.data().and_then(|data| data.get("public_key")?.as_str()).unwrap_or_default();
    PublicKey::parse(pem.as_bytes()).map_err(|_| {
        Failure::Remote(format!(
            "{context}: {mount} returns none; check that it is a transit mount"
        ))
    })
}
