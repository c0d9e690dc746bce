//! Tests of flags and answer files, right and wrong.

use std::{fs, net::TcpListener, os::unix::fs::PermissionsExt};

use serde_json::{Value, json};

use super::machine::{Cluster, Machine, expect_error, text};
use crate::support::{binary, free_address, repository};

const KEY: &str = "000102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f";

#[test]
fn answer_files_read_like_flags_in_all_their_forms() {
    let machine = Machine::new();
    let secret = format!("-seal-setting=current_key={KEY}");
    let flags = ["-first", "-node-id=flag", "-seal=static", "-seal-setting=current_key_id=a"];
    let expected = machine.json(&[&flags[..], &[&secret, "-dry-run"]].concat());
    let configuration = expected["configuration"].as_str().unwrap();
    assert!(configuration.contains("current_key    = \"(secret)\""), "{configuration}");

    let hcl = format!(
        "# node\nfirst = true\nnode_id = \"file\"\nseal = \"static\"\ntls_name = []\n\
         seal_settings {{\n current_key_id = \"file\"\n current_key = \"{KEY}\"\n}}\n"
    );
    let json = json!({ "first": "true", "seal": " static ", "storage": null, "key_shares": 5,
        "seal_settings": { "current_key": KEY } });
    let utf16 = format!("\u{feff}{hcl}").encode_utf16().flat_map(u16::to_le_bytes).collect();
    let windows = format!("\u{feff}{}", hcl.replace('\n', " \r\n"));
    for content in [hcl.clone().into_bytes(), json.to_string().into(), utf16, windows.into()] {
        fs::write(machine.home().join("answers"), content).unwrap();
        assert_eq!(machine.json(&["-answers=answers", flags[1], flags[3], "-dry-run"]), expected);
    }
    assert!(!machine.dir.exists());
}

#[test]
fn the_answer_file_of_the_manual_works() {
    let page = fs::read_to_string(repository().join("docs/reference/clusters/setup.md")).unwrap();
    let example = page.split("```hcl\n").nth(1).unwrap().split("```").next().unwrap();
    let machine = Machine::new();
    fs::write(machine.home().join("answers"), example).unwrap();
    fs::write(machine.home().join("key"), KEY).unwrap();
    let local = ["-seal-setting=current_key=file://key", "-keys-file=keys.json"];
    machine.json(&[&["-answers=answers", "-dry-run"][..], &local].concat());

    let page = fs::read_to_string(repository().join("docs/reference/commands.md")).unwrap();
    let page = page.split("\n### ").find(|it| it.starts_with("operator setup\n")).unwrap();
    let help = machine.command(&binary()).args(["operator", "setup", "-h"]).output().unwrap();
    for flag in text(&help.stdout).lines().filter_map(|line| line.strip_prefix("  -")) {
        let name = flag.split(['=', ' ']).next().unwrap();
        assert!(page.contains(&format!("`-{name}")), "the manual lacks -{name}");
    }
}

#[test]
fn wrong_answer_files_name_the_line_and_the_remedy() {
    let machine = Machine::new();
    for (content, expected) in [
        (
            "first = true\nadress = \"a\"",
            "answers:2: adress: the key is unknown; did you mean address?",
        ),
        ("{\"key-shares\": 3}", "did you mean key_shares?"),
        ("colour = true", "lists all answers"),
        ("first = true\nfirst = false", "answers:2: first: the key occurs twice"),
        ("first = \"perhaps\"", "must be true or false"),
        ("seal_settings = \"a=b\"", "must be an object"),
        ("node_id = [\"a\"]", "must be a single value"),
        ("first = true\nnode_id = \"a\\u001b[2J\"", "control character"),
        ("first: true", "answers:1:6: "),
        (
            "first = true\nkey_shares = 300",
            "answers:2: key_shares: must be a whole number from 1 to 255",
        ),
        ("", "The role of this machine is missing"),
    ] {
        fs::write(machine.home().join("answers"), content).unwrap();
        machine.leaves_nothing(&["-answers=answers"], expected);
    }
    machine.leaves_nothing(&["-answers=missing"], "no such file");
}

#[test]
fn wrong_answers_change_nothing() {
    let machine = Machine::new();
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let taken = format!("-cluster-address={}", listener.local_addr().unwrap());
    let plain = format!("-address=http://{}", machine.address);
    let lock = format!("-ha-storage=etcd -ha-storage-setting=address=http://{}", machine.address);
    let same = format!("-cluster-address={}", machine.address);
    fs::write(machine.home().join("keys.json"), "old").unwrap();
    for (flags, expected) in [
        // The check only binds the address, and a dry run connects to nothing even if it passes.
        ("-address=203.0.113.1:8200 -dry-run", "203.0.113.1 is not an address of this machine"),
        ("-address=127.0.0.1:0 -dry-run", "fixed port"),
        (&plain, "uses TLS"),
        (&taken, "another process uses"),
        (&same, "that of the clients"),
        ("-node-id=a/b", "-node-id: the name must have"),
        ("-storage=rafd", "give one of: raft"),
        ("-storage=file -nodes=3", "\"file\" is not possible here"),
        ("-storage-setting=path=/srv", "use -dir"),
        ("-storage-setting=trailing_log=5", "trailing_logs"),
        (&lock, "takes no other lock"),
        ("-seal-setting=a=b", "shamir has no settings"),
        ("-seal=static -seal-setting=current_key_id=a -seal-setting=current_key=b", "current_key"),
        ("-key-shares=3 -key-threshold=4", "from 2 to 3"),
        ("-tls-name=https://a", "no host name"),
        ("-tls=own -tls-cert-file=a", "belongs to -tls=pem"),
        ("-tls=pem", "-tls-cert-file: the path is missing"),
        ("-keys-file=keys.json", "may hold keys"),
        ("-witness", "the first node joins no cluster"),
    ] {
        let flags: Vec<_> = ["-first"].into_iter().chain(flags.split(' ')).collect();
        machine.leaves_nothing(&flags, expected);
    }
}

#[test]
fn a_missing_credential_or_terminal_changes_nothing() {
    let machine = Machine::new();
    machine.leaves_nothing(&["-join="], "the join token is empty");
    machine.leaves_nothing(&["-join=-"], "standard input is empty");
    machine.leaves_nothing(&["-join=hello"], "not a join token");
    machine.leaves_nothing(&["-witness"], "the join token is missing");
    machine.leaves_nothing(&[&format!("-join-address={}", free_address())], "needs the KMS seal");
    machine.leaves_nothing(
        &[&format!("-join-address={}", machine.address)],
        "the only address of the cluster",
    );
    expect_error(&machine.wizard(&["-first", "-yes=false"]).output().unwrap(), "no terminal");
}

#[test]
fn the_files_of_another_server_stay() {
    for (file, expected) in [("strongroom.hcl", "must not replace"), ("data/a", "another server")] {
        let machine = Machine::new();
        let file = machine.dir.join(file);
        fs::create_dir_all(file.parent().unwrap()).unwrap();
        fs::write(&file, "mine").unwrap();
        machine.refuses(&["-first"], expected);
        assert_eq!(fs::read_to_string(file).unwrap(), "mine");
        assert_eq!(fs::read_dir(&machine.dir).unwrap().count(), 1);
    }
}

#[test]
fn a_keys_file_gets_all_secrets_and_odd_texts_stay_text() {
    let mut first = Machine::new();
    first.dir = first.home().join("a, \"b\" ${c\\ 'é'");
    // A variable that remains from another server must not lead the node to its data.
    first.variables.push(("VAULT_API_ADDR", format!("https://{}", free_address())));
    let flags = ["-first", "-keys-file=new/keys.json", "-key-shares=1", "-format=table"];
    let output = first.wizard(&flags).output().unwrap();
    let printed = text(&output.stdout) + &text(&output.stderr);
    assert!(output.status.success(), "{printed}");
    assert!(printed.contains("JOIN_TOKEN is the peer_credential field"), "{printed}");
    let file = first.home().join("new/keys.json");
    assert_eq!(fs::metadata(&file).unwrap().permissions().mode() & 0o777, 0o600);
    let keys: Value = serde_json::from_slice(&fs::read(file).unwrap()).unwrap();
    for secret in [&keys["keys"][0], &keys["root_token"], &keys["peer_credential"]] {
        assert!(!printed.contains(secret.as_str().unwrap()), "{printed}");
    }

    let is_hint = |line: &&str| line.starts_with("  unset ") || line.starts_with("  export ");
    let exports: Vec<_> = printed.lines().filter(is_hint).collect();
    let script = format!("{}\n\"$0\" read -field=leader_address sys/leader", exports.join("\n"));
    let leader = first.command("sh".as_ref()).args(["-c", &script]).arg(binary()).output().unwrap();
    assert_eq!(text(&leader.stdout), format!("https://{}", first.address), "{leader:?}");
    first.json(&flags[..3]);
    Cluster { first, keys }.write_secret();
}
