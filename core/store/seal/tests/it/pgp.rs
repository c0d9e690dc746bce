//! Tests that GnuPG decrypts keys that were encrypted for it.

use std::{
    io::Write,
    path::Path,
    process::{Command, Stdio},
};

use base64::{Engine, engine::general_purpose::STANDARD};
use seal::{InitParams, Protection, SplitRequest};
use storage::Inmem;

use crate::support::{enter_keys, initialize, split};

/// Runs `gpg` with its keys in a folder. Returns its output.
fn gpg(home: &Path, arguments: &[&str], input: &[u8]) -> Vec<u8> {
    let mut gpg = Command::new("gpg")
        .args(["--batch", "--quiet", "--no-permission-warning", "--pinentry-mode=loopback"])
        .args(["--passphrase=", "--homedir"])
        .arg(home)
        .args(arguments)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .expect("this test needs gpg; `tests/run tools` installs it");
    gpg.stdin.take().unwrap().write_all(input).unwrap();
    let output = gpg.wait_with_output().unwrap();
    assert!(output.status.success(), "{arguments:?}");
    output.stdout
}

#[tokio::test]
async fn gnupg_decrypts_unseal_keys() {
    if testkit::system::lacks("gpg") {
        return;
    }
    let folder = tempfile::tempdir().unwrap();
    let home = folder.path();
    let kinds = [["rsa2048", "rsa2048"], ["ed25519", "cv25519"], ["nistp256", "nistp384"]];
    let mut pgp_keys = Vec::new();
    let mut fingerprints = Vec::new();
    for (number, [primary, subkey]) in kinds.iter().enumerate() {
        let user = format!("holder-{number}");
        gpg(home, &["--quick-generate-key", &user, primary, "sign", "1d"], b"");
        let listed = gpg(home, &["--list-keys", "--with-colons", &user], b"");
        let listed = String::from_utf8(listed).unwrap();
        let fingerprint = listed.lines().find_map(|line| line.strip_prefix("fpr:::::::::"));
        let fingerprint = fingerprint.unwrap().trim_end_matches(':').to_owned();
        let key = || STANDARD.encode(gpg(home, &["--export", &user], b""));
        let early = crypto::PgpKey::parse(&key()).unwrap_err().to_string();
        assert!(early.ends_with("it has no valid subkey for encryption"), "{early}");
        gpg(home, &["--quick-add-key", &fingerprint, subkey, "encr", "1d"], b"");
        pgp_keys.push(key());
        fingerprints.push(fingerprint.to_lowercase());
    }
    for (text, fingerprint) in pgp_keys.iter().zip(&fingerprints) {
        assert_eq!(&crypto::PgpKey::parse(text).unwrap().fingerprint(), fingerprint);
    }

    let storage = Inmem::new();
    let protection = Protection::shamir();
    let secret = SplitRequest { pgp_keys: pgp_keys.clone(), ..split(3, 3) };
    let params = InitParams { secret, ..InitParams::default() };
    let made = initialize(&protection, &storage, &params).await.unwrap();
    assert_eq!(protection.config().unwrap().pgp_keys, Some(pgp_keys));
    let decrypt = |message: &crypto::Secret<Vec<u8>>| {
        let share = gpg(home, &["--decrypt"], message.expose());
        crypto::Secret::new(hex::decode(share).unwrap())
    };
    let shares: Vec<_> = made.unseal_keys.iter().map(decrypt).collect();
    let opened = enter_keys(&protection, &storage, &shares).await.unwrap();
    assert_eq!(opened.root_key, made.root_key);
    // GnuPG has started an agent for the folder.
    Command::new("gpgconf").arg("--homedir").arg(home).args(["--kill", "all"]).status().unwrap();
}
