//! Output of `operator rekey`.
//!
//! In the server's responses, `n` is the number of new keys and `t` is their threshold.

use serde_json::{Value, json};
use terminal::{
    Args,
    show::{Document, output, table, text},
};

use crate::commands::operator::key_holder::{Members, is};

/// Order of the fields in the JSON output of the rekey status and of the new keys.
const ORDER: [&str; 5] = ["nonce", "started", "t", "n", "progress"];

/// Prints the progress of a rekey.
pub(super) fn status(args: &Args, state: &Members) {
    let of = |name| text::of_member(state, name);
    // The status of a verification has no field `required`. It needs `t` of the new keys.
    let is_verification = !state.contains_key("required");
    let required = if is_verification { "t" } else { "required" };
    let title = if is_verification { "Verification Progress" } else { "Rekey Progress" };
    let progress = format!("{}/{}", of("progress"), of(required));

    let mut rows = vec![("Nonce", of("nonce")), ("Started", of("started"))];
    if is(state, "started") {
        let details = [
            // Scripts for Vault read the first row, and those for OpenBao the second.
            (title, progress.clone()),
            ("Progress", progress),
            ("New Shares", of("n")),
            ("New Threshold", of("t")),
            ("Verification Required", of("verification_required")),
            ("Verification Nonce", of("verification_nonce")),
            ("PGP Fingerprints", of("pgp_fingerprints")),
        ];
        rows.extend(details.into_iter().filter(|(_, value)| !matches!(value.as_str(), "" | "0")));
    }

    let mut document = Document::ordered(state, &ORDER);
    if !is_verification {
        document = document.with_defaults(&json!({
            "nonce": "", "progress": 0, "pgp_fingerprints": null, "backup": false,
            "verification_required": false, "verification_nonce": "",
        }));
    }
    output(args, &table::pairs(&rows), &document);
}

/// Prints the new keys after a rekey.
pub(super) fn new_keys(args: &Args, state: &Members) {
    let list = |name: &str| {
        let values = state.get(name).and_then(Value::as_array).into_iter().flatten();
        values.map(text::of).collect::<Vec<_>>()
    };
    let keys = list("keys_base64");
    let fingerprints = list("pgp_fingerprints");

    let mut lines: Vec<String> = Vec::new();
    for (index, key) in keys.iter().enumerate() {
        let number = index + 1;
        lines.push(match fingerprints.get(index) {
            Some(fingerprint) => format!("Key {number} fingerprint: {fingerprint}; value: {key}"),
            None => format!("Key {number}: {key}"),
        });
    }
    if !keys.is_empty() {
        lines.push(String::new());
    }

    lines.push(format!("Operation nonce: {}\n", text::of_member(state, "nonce")));
    if is(state, "backup") {
        lines.push(
            "The server keeps a copy of the encrypted keys. Print it with -backup-retrieve, and \
             delete it\nwith -backup-delete.\n"
                .to_owned(),
        );
    }

    lines.push(if keys.is_empty() {
        "The server has a new root key. The recovery keys have not changed.".to_owned()
    } else if is(state, "verification_required") {
        let target = args.flags.text("target").map(|target| format!(" -target={target}"));
        format!(
            "Give each key to a different person. The old keys remain valid until enough of these \
             persons\nhave entered their keys with \"strongroom operator rekey -verify{}\".",
            target.unwrap_or_default()
        )
    } else {
        "The new keys are in effect, and the old ones are invalid. Give each key to a different \
         person.\nThe keys cannot be recovered."
            .to_owned()
    });
    output(args, &lines.join("\n"), &Document::ordered(state, &ORDER));
}
