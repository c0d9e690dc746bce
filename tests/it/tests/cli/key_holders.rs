//! Tests of the commands that need the consent of the key holders.

use std::{
    path::Path,
    process::{Command, Stdio},
};

use base64::{Engine, prelude::BASE64_STANDARD};

use super::{Case, Terminal, fails, ok};
use crate::support::{INMEM, TestServer};

const CASES: &[Case] = &[
    ok("operator generate-root -init", &[
        "Started       true\nProgress      0/2\nComplete      false\nOTP           ",
        "OTP Length    26\n",
    ])
    .err(&["Keep the one-time password"]),
    ok("operator generate-root -status", &["Progress      0/2\nComplete      false\nOTP Length"]),
    ok("operator generate-root -cancel", &["Success! Root token generation canceled"]),
    fails(1, "operator generate-root", &["No operation is in progress. Begin one with -init."]),
    fails(
        1,
        "operator generate-root -decode=Bz4lOQJ5PwQ2 -otp=tttttttttttt",
        &["Error decoding root token: the token has 9 bytes"],
    ),
    fails(1, "operator generate-root -init -otp=a -pgp-key=b", &["not both"]),
    ok("operator rotate-keys -status", &["Nonce      n/a\nStarted    false\n"]),
    ok("operator rotate-keys -init -key-shares=1 -key-threshold=1", &[
        "Progress                 0/2\nNew Shares               1\nNew Threshold            1\n",
        "Verification Required    false\n",
    ])
    .err(&["WARNING!"]),
    fails(1, "operator rekey abcd", &["Missing nonce value: specify it via the -nonce flag"]),
    fails(1, "operator rekey", &["Cannot read the key from the terminal"])
        .out(&["Operation nonce: ", "Unseal Key or Recovery Key (will be hidden): \n"]),
    fails(2, "operator rekey -init", &["rekey already in progress"]),
    ok("operator rekey -cancel", &["Success! Canceled rotation"]),
    fails(2, "operator rekey -status -target=recovery", &["recovery rekeying not supported"]),
    fails(1, "operator rekey -status -target=x", &["Unknown target \"x\""]),
    fails(2, "operator rekey -backup-retrieve", &["no backed-up keys found"]),
    ok("operator rekey -backup-delete", &["Success! Deleted"]),
    // By default, a server refuses the endpoints that need no token.
    fails(2, "STRONGROOM_TOKEN= operator rekey -status", &["Code: 405"]),
];

/// Returns the text that follows `name` in the output of a command.
fn value(output: &str, name: &str) -> String {
    let value = output.lines().find_map(|line| line.strip_prefix(name));
    value.unwrap_or_else(|| panic!("{name:?} is missing in {output}")).trim().to_owned()
}

/// Runs a command once with each of two key shares. Returns the output of the second run.
fn enter(terminal: &Terminal, command: &str, nonce: &str, keys: &[String; 2]) -> String {
    let [first, second] = keys;
    terminal.output(&format!("{command} -nonce={nonce} {first}"));
    terminal.output(&format!("{command} -nonce={nonce} {second}"))
}

/// Initializes and unseals a server. Returns its unseal keys, and a terminal with the root token.
fn initialize(server: &TestServer) -> ([String; 2], Terminal) {
    let nobody = Terminal::new(&server.url(), "");
    let made = nobody.output("operator init -key-shares=2 -key-threshold=2");
    let keys = ["Unseal Key 1: ", "Unseal Key 2: "].map(|name| value(&made, name));
    for key in &keys {
        nobody.output(&format!("operator unseal {key}"));
    }
    (keys, Terminal::new(&server.url(), &value(&made, "Initial Root Token: ")))
}

#[tokio::test]
async fn key_holders_create_new_keys_and_a_root_token() {
    let server = TestServer::with_config(INMEM).await;
    let (old_keys, root) = initialize(&server);
    root.check(CASES);

    let begun = root.output("operator rekey -init -verify -key-shares=2 -key-threshold=2");
    let last = enter(&root, "operator rekey", &value(&begun, "Nonce "), &old_keys);
    let keys = ["Key 1: ", "Key 2: "].map(|name| value(&last, name));
    let status = root.output("operator rekey -verify -status");
    let last = enter(&root, "operator rekey -verify", &value(&status, "Nonce "), &keys);
    assert!(last.starts_with("Success! The new keys are in effect."), "{last}");

    let begun = root.output("operator generate-root -init");
    let last = enter(&root, "operator generate-root", &value(&begun, "Nonce "), &keys);
    let (token, otp) = (value(&last, "Encoded Token "), value(&begun, "OTP  "));
    let token = root.output(&format!("operator generate-root -decode={token} -otp={otp}"));
    let found = Terminal::new(&server.url(), &token).output("token lookup");
    assert!(found.contains("[root]"), "{found}");
}

#[tokio::test]
async fn a_rekey_in_a_terminal_verifies_the_new_keys() {
    let server = TestServer::with_config(INMEM).await;
    let (_, root) = initialize(&server);

    for (rest, verifies) in
        [("", "true"), ("-verify=false", "false"), ("-non-interactive", "false"), (">out", "false")]
    {
        super::progress::in_terminal(&root, &format!("operator rekey -init {rest}"));
        let status = root.output("operator rekey -status");
        assert_eq!(value(&status, "Verification Required "), verifies, "{rest}");
        root.output("operator rekey -cancel");
    }
}

#[tokio::test]
async fn new_keys_are_printed_although_responses_are_to_be_wrapped() {
    let server = TestServer::with_config(INMEM).await;
    let (old_keys, root) = initialize(&server);
    let begun = root.output("operator rekey -init -key-shares=2 -key-threshold=2");
    let rekey = "STRONGROOM_WRAP_TTL=1m operator rekey";
    let last = enter(&root, rekey, &value(&begun, "Nonce "), &old_keys);
    let keys = ["Key 1: ", "Key 2: "].map(|name| value(&last, name));

    let begun = root.output("operator generate-root -init -wrap-ttl=1m");
    let last = enter(&root, "operator generate-root -wrap-ttl=1m", &value(&begun, "Nonce "), &keys);
    assert!(!value(&last, "Encoded Token ").is_empty());
}

/// Runs `gpg` with its keys in a folder, and with a file as input. Returns its output.
fn gpg(home: &Path, arguments: &[&str]) -> Vec<u8> {
    let output = Command::new("gpg")
        .args(["--batch", "--quiet", "--no-permission-warning", "--pinentry-mode=loopback"])
        .args(["--passphrase=", "--homedir"])
        .arg(home)
        .args(arguments)
        .stderr(Stdio::inherit())
        .output()
        .expect("this test needs gpg; `tests/run tools` installs it");
    assert!(output.status.success(), "{arguments:?}");
    output.stdout
}

#[tokio::test]
async fn new_keys_and_the_root_token_are_encrypted_for_their_holders() {
    let server = TestServer::with_config(INMEM).await;
    let nobody = Terminal::new(&server.url(), "");
    let home = nobody.home.path();
    gpg(home, &["--quick-generate-key", "holder", "future-default", "default", "1d"]);
    std::fs::write(home.join("holder.gpg"), gpg(home, &["--export", "holder"])).unwrap();
    let made = nobody.output(
        "operator init -key-shares=1 -key-threshold=1 -pgp-keys=holder.gpg \
         -root-token-pgp-key=holder.gpg",
    );
    let decrypt = |message: &str| {
        let path = home.join("message");
        std::fs::write(&path, BASE64_STANDARD.decode(message).unwrap()).unwrap();
        String::from_utf8(gpg(home, &["--decrypt", path.to_str().unwrap()])).unwrap()
    };
    let key = decrypt(&value(&made, "Unseal Key 1: "));
    nobody.output(&format!("operator unseal {key}"));
    let root = Terminal::new(&server.url(), &decrypt(&value(&made, "Initial Root Token: ")));
    assert!(root.output("token lookup").contains("[root]"));

    // The backup changes only when the new keys take effect.
    std::fs::copy(home.join("holder.gpg"), root.home.path().join("holder.gpg")).unwrap();
    let begun = root.output("operator rekey -init -verify -backup -n=1 -t=1 -pgp-keys=holder.gpg");
    let new = root.output(&format!("operator rekey -nonce={} {key}", value(&begun, "Nonce ")));
    let key = new.lines().find_map(|line| line.split_once("; value: ")).unwrap().1;
    root.check(&[fails(2, "operator rekey -backup-retrieve", &["no backed-up keys found"])]);
    let nonce = value(&root.output("operator rekey -verify -status"), "Nonce ");
    root.output(&format!("operator rekey -verify -nonce={nonce} {}", decrypt(key)));
    assert!(root.output("operator rekey -backup-retrieve").contains(key));
    // GnuPG has started an agent for the folder.
    Command::new("gpgconf").arg("--homedir").arg(home).args(["--kill", "all"]).status().unwrap();
}

#[tokio::test]
async fn the_keys_of_a_new_seal_can_be_wrapped() {
    let server = TestServer::with_config(INMEM).await;
    let (_keys, root) = initialize(&server);
    let wrapped = root.output("operator seals create -wrap-ttl=1m emergency");
    let unwrapped = root.output(&format!("unwrap {}", value(&wrapped, "wrapping_token: ")));
    assert!(unwrapped.contains("keys_base64"), "{unwrapped}");
}
