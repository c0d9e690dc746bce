//! Tests that the output of the wizard and a snapshot restore a server whose machine is lost.

use std::{
    fs::{self, File},
    os::unix::fs::PermissionsExt,
};

use base64::{Engine, prelude::BASE64_STANDARD};
use serde_json::{Value, json};
use testkit::tang::Tang;

use super::{
    faults::kill_after,
    machine::{Cluster, Machine, eventually, expect_error, text},
    providers::{static_seal, words},
    terminal::{ENTER, Terminal, values},
};

const STATIC: &[&str] = &["-seal=static"];
const RESTORE: [&str; 4] =
    ["-first", "-restore=backup.snap", "-unseal-keys-file=kept", "-token-file=kept"];

/// A server, and the output of the first setup of its data.
struct Server {
    cluster: Cluster,
    kept: String,
}

impl Server {
    /// Sets up a server that prints its keys in this format, and stores a secret.
    fn found(seal: &[&str], format: &str) -> Self {
        let first = Machine::new();
        let format = format!("-format={format}");
        let output = first.wizard(&[&["-first", "-kv", &format], seal].concat()).output().unwrap();
        assert!(output.status.success(), "{}", text(&output.stderr));

        let kept = text(&output.stdout);
        let line = kept.lines().find(|it| it.contains("Root Token:") || it.contains("root_token"));
        let token = line.unwrap().rsplit(' ').next().unwrap().trim_matches(['"', ',']);
        let cluster = Cluster { first, keys: json!({ "root_token": token }) };

        let server = Self { cluster, kept };
        server.run("kv put secret/app password=s3cret");
        server
    }

    fn run(&self, line: &str) -> String {
        self.cluster.run(&self.cluster.first, &line.split(' ').collect::<Vec<_>>())
    }

    /// Stops the server. Returns a new machine that has nothing but a snapshot and the kept output.
    fn lose(&self) -> Machine {
        let new = Machine::new();
        self.run(&format!("operator snapshot save {}", new.home().join("backup.snap").display()));
        self.cluster.first.kill_server();
        fs::remove_dir_all(&self.cluster.first.dir).unwrap();

        fs::write(new.home().join("kept"), &self.kept).unwrap();
        new
    }

    /// Restores the data on a new machine, and checks that the secret is there after a reboot.
    fn restore_on(self, new: Machine, flags: &[&str]) -> Self {
        assert_eq!(new.json(&[&RESTORE, flags].concat())["state"], "active");
        let health = || self.cluster.run(&new, &["read", "-format=json", "sys/health"]);
        eventually("a healthy seal", || (!health().contains("\"seal\"")).then_some(()));
        new.kill_server();

        let has_auto_unseal = flags.iter().any(|flag| flag.starts_with("-seal="));
        new.json(if has_auto_unseal { &[] } else { &["-unseal-keys-file=kept"] });
        let server = Self { cluster: Cluster { first: new, keys: self.cluster.keys }, ..self };
        server.expect_secret();
        server
    }

    fn expect_secret(&self) {
        let read = ["read", "-field=data", "-format=json", "secret/data/app"];
        let read = || self.cluster.attempt(&self.cluster.first, &read);
        let output = eventually("the secret", || Some(read()).filter(|it| it.status.success()));
        assert!(text(&output.stdout).contains("s3cret"), "{output:?}");
    }

    /// Returns the sorted types of the stored seals, after a check that each of them works.
    fn seals(&self) -> Vec<String> {
        self.run("operator seals rewrap");
        let listed = self.run("operator seals list");
        let kind = |row: &str| row.split_whitespace().nth(1).unwrap().to_owned();

        let mut kinds: Vec<_> = listed.lines().skip(2).map(kind).collect();
        kinds.sort();
        kinds
    }
}

fn tang_flags(tang: &Tang) -> [String; 3] {
    let url = format!("-seal-setting=url={}", tang.url());
    ["-seal=tang".to_owned(), url, format!("-seal-setting=thumbprint={}", tang.thumbprint())]
}

#[test]
fn the_same_output_restores_a_server_after_each_loss_with_any_seal() {
    let server = Server::found(STATIC, "table");
    let new = server.lose();
    let to_static = ["-as-original", "-seal=static"];

    let labelled = |label: &str| -> Vec<&str> {
        server.kept.lines().filter(|line| line.starts_with(label)).collect()
    };
    let (recovery, emergency) = (labelled("Recovery Key"), labelled("Emergency Key"));
    let flags = [&RESTORE[..], &to_static, &["-unseal-keys-file=wrong"]].concat();
    let mixed = [emergency[0], emergency[1], &recovery[2].replace("Recovery", "Emergency")];
    for wrong in [recovery.join("\n"), emergency[..2].join("\n"), mixed.join("\n"), "a".into()] {
        fs::write(new.home().join("wrong"), wrong).unwrap();
        new.leaves_nothing(&flags, "do not open the snapshot; give 3 of its emergency keys");
    }
    fs::write(new.home().join("wrong"), emergency.join(", ")).unwrap();
    new.leaves_nothing(&flags, "or one in each line and nothing else");
    let without_keys = ["-first", "-restore=backup.snap", "-token-file=kept", "-seal=static"];
    new.leaves_nothing(&without_keys, "needs the emergency keys");
    let other_key = static_seal("cd");
    let output = new.wizard(&[&without_keys[..], &words(&other_key)].concat()).output().unwrap();
    assert!(text(&output.stderr).contains("seal static does not open the snapshot"), "{output:?}");
    new.leaves_nothing(&[&RESTORE[..], &["-kv"]].concat(), "keeps its secrets engines");
    let recovery: Vec<_> =
        recovery.iter().map(|it| it.rsplit(' ').next().unwrap().to_owned()).collect();

    let server = server.restore_on(new, &to_static);
    assert_eq!(server.seals(), ["shamir", "static"]);
    let nonce = server.run("write -force -field=nonce sys/generate-root/attempt");
    let enter = |key: &String| {
        server
            .run(&format!("write -field=complete sys/generate-root/update nonce={nonce} key={key}"))
    };
    assert_eq!(recovery[..3].iter().map(enter).collect::<Vec<_>>(), ["false", "false", "true"]);

    let new = server.lose();
    let server = server.restore_on(new, &["-as-original"]);
    assert_eq!(server.seals(), ["shamir"]);

    // The data remembers that it once had a static seal, which must not prevent a new one.
    let new = server.lose();
    let server = server.restore_on(new, &to_static);
    assert_eq!(server.seals(), ["shamir", "static"]);

    fs::write(server.cluster.first.home().join("kept"), &server.kept).unwrap();
    server.run("operator snapshot save last.snap");
    server.run("operator snapshot verify -keys-file=kept last.snap");
}

#[test]
fn a_server_needs_its_emergency_keys_only_if_tang_is_lost_too() {
    let (old, other) = (Tang::start(), Tang::start());
    let (old_flags, other_flags) = (tang_flags(&old), tang_flags(&other));
    let server = Server::found(&words(&old_flags), "yaml");

    let new = server.lose();
    let without_keys = ["-as-original", "-unseal-keys-file="];
    let server = server.restore_on(new, &[&words(&old_flags)[..], &without_keys].concat());

    let new = server.lose();
    drop(old);
    let server = server.restore_on(new, &[&words(&other_flags)[..], &["-test-copy"]].concat());
    assert_eq!(server.seals(), ["shamir", "tang"]);
}

#[test]
#[ignore = "slow: tests/run full runs it"]
fn a_restore_is_finished_after_a_power_failure_at_each_step() {
    let tang = Tang::start();
    let tang = tang_flags(&tang);
    let steps = ["The configuration", "is restored", "is unsealed", " now "];

    let mut server = Server::found(STATIC, "json");
    for seal in [STATIC, &words(&tang), &[]] {
        // Each restore with `static` has a new key. The other seals replace a seal only once.
        for step in if seal == STATIC { &steps[..] } else { &steps[2..3] } {
            let (new, flags) = (server.lose(), [&["-as-original"], seal].concat());
            kill_after(&new, &[&RESTORE, &flags[..]].concat(), step);
            new.kill_server();
            server = server.restore_on(new, &flags);
        }
    }
}

#[test]
fn a_snapshot_without_emergency_keys_needs_its_own_seal() {
    let seal = static_seal("ab");
    let server = Server::found(&words(&seal), "json");
    server.run("operator seals delete emergency");
    let new = server.lose();

    let other = static_seal("cd");
    for wrong in [STATIC, &words(&other), &[]] {
        new.leaves_nothing(&[&RESTORE, wrong].concat(), "select the seal that protects it");
    }

    let flags = [&RESTORE[..], &words(&seal), &["-as-original", "-dry-run"]].concat();
    let output = new.wizard(&flags).output().unwrap();
    assert!(text(&output.stderr).contains("operator seals create emergency"), "{output:?}");
    assert!(output.status.success());
}

#[test]
fn an_interrupted_run_keeps_its_static_key_and_replaces_emergency_keys_that_nobody_has() {
    let (first, flags) = (Machine::new(), ["-first", "-seal=static", "-kv", "-daily-snapshots"]);
    first.json(&[&flags[..], &["-dry-run"]].concat());
    assert!(!first.dir.exists());

    let key_file = first.dir.join("seal.key");
    kill_after(&first, &flags, "The new static key");
    let key = fs::read(&key_file).unwrap();
    assert_eq!(fs::metadata(&key_file).unwrap().permissions().mode() & 0o777, 0o600);

    let fail_to_print = || {
        let full = File::options().write(true).open("/dev/full").unwrap();
        expect_error(&first.wizard(&flags).stdout(full).output().unwrap(), "Cannot print");
        let pending = fs::read(first.dir.join("setup/pending-keys.json")).unwrap();
        serde_json::from_slice::<Value>(&pending).unwrap()
    };
    let mut pending = fail_to_print();
    let snapshot = eventually("the first snapshot", || {
        let mut files = fs::read_dir(first.dir.join("snapshots")).unwrap().flatten();
        files.find(|file| file.path().extension().is_some_and(|end| end == "snap"))
    });
    fs::write(first.home().join("first-keys"), pending.to_string()).unwrap();

    // A kill before the response to the creation of the seal leaves this file.
    let lost = pending["emergency_keys"].take();
    pending["emergency_keys"] = json!([]);
    fs::write(first.dir.join("setup/pending-keys.json"), pending.to_string()).unwrap();
    let saved = fail_to_print()["emergency_keys"].take();

    let cluster = Cluster { keys: first.json(&flags), first };
    let first = &cluster.first;
    assert!(cluster.keys["emergency_keys"] == saved && saved != lost);
    assert_eq!(fs::read(&key_file).unwrap(), key);
    first.refuses(&["-kv=false"], "already set up with -kv=true");

    let verify = |keys: &str, file: &str| {
        cluster.run(first, &["operator", "snapshot", "verify", "-keys-file", keys, file])
    };
    verify("first-keys", snapshot.path().to_str().unwrap());
    fs::write(first.home().join("kept"), cluster.keys.to_string()).unwrap();
    cluster.run(first, &["operator", "snapshot", "save", "backup.snap"]);
    verify("kept", "backup.snap");
}

#[test]
fn each_node_uses_the_key_file_that_it_has() {
    let (first, second, key) = (Machine::new(), Machine::new(), "ab".repeat(32));
    let install = |machine: &Machine, key: &str| {
        fs::create_dir_all(&machine.dir).unwrap();
        fs::write(machine.dir.join("seal.key"), key).unwrap();
    };
    install(&first, "no key");
    first.refuses(&["-first", "-seal=static"], "must be 32 bytes");
    install(&first, &key);
    first.refuses(&["-first", "-keys-file=node/seal.key"], "the node uses");

    let cluster = Cluster::found_on(first, STATIC);
    assert_eq!(fs::read_to_string(cluster.first.dir.join("seal.key")).unwrap(), key);
    assert!(!cluster.run(&cluster.first, &["secrets", "list"]).contains("secret/"));

    let join = cluster.join_flag();
    let output = second.wizard(&[&join]).output().unwrap();
    assert!(text(&output.stderr).contains("install -D -m 600 seal.key"), "{output:?}");
    assert!(!output.status.success() && !second.dir.exists());

    install(&second, &"cd".repeat(32));
    second.refuses(&[&join], "another key");
    install(&second, &key);
    assert_eq!(second.json(&[&join])["state"], "standby");
}

#[test]
fn emergency_keys_are_encrypted_for_their_holders() {
    let first = Machine::new();
    let gpg = |arguments: &[&str]| {
        let mut gpg = first.command("gpg".as_ref());
        gpg.args(["--batch", "--pinentry-mode=loopback", "--passphrase=", "--homedir"]);
        let output = gpg.arg(first.home()).args(arguments).output().unwrap();
        assert!(output.status.success(), "{output:?}");
        text(&output.stdout)
    };
    gpg(&["--quick-generate-key", "holder", "future-default", "default", "1d"]);
    gpg(&["--output=holder.gpg", "--export", "holder"]);

    let printed =
        first.json(&["-first", "-seal=static", "-pgp-keys=holder.gpg", "-keys-file=keys"]);
    assert_eq!(printed["emergency_keys"], Value::Null);
    let keys: Value =
        serde_json::from_slice(&fs::read(first.home().join("keys")).unwrap()).unwrap();
    let message = BASE64_STANDARD.decode(keys["emergency_keys"][0].as_str().unwrap()).unwrap();
    fs::write(first.home().join("message"), message).unwrap();
    gpg(&["--output=kept", "--decrypt", "message"]);

    let cluster = Cluster { first, keys };
    for action in [&["save"][..], &["verify", "-keys-file=kept"]] {
        cluster.run(&cluster.first, &[&["operator", "snapshot"], action, &["a.snap"]].concat());
    }
}

/// Opens the wizard in a terminal, and answers the questions that precede the keys.
fn open_terminal<'m>(machine: &'m Machine, flags: &str) -> Terminal<'m> {
    let flags = format!(
        "-first -nodes=1 -address={} -node-id=a -storage=raft -seal=static -tls=own -tls-name=a.test \
         -audit-log=false -daily-snapshots=false {flags}",
        machine.address
    );
    let mut terminal = Terminal::open(machine, &format!("run() {{ exec \"$@\" {flags}; }}; run"));
    terminal.answer("do the other nodes use", ENTER);
    terminal
}

#[test]
fn a_person_gets_a_kv_engine_and_restores_it_with_typed_keys() {
    let first = Machine::new();
    let mut terminal = open_terminal(&first, "-key-shares=2 -key-threshold=2");
    terminal.answer("Set up this node now?", ENTER);
    terminal.answer("Have you stored", "yes\r");
    let lines = terminal.end(0);

    let (recovery, emergency) = (values(&lines, "Recovery Key"), values(&lines, "Emergency Key"));
    let token = values(&lines, "Root Token:")[0];
    let cluster = Cluster { first, keys: json!({ "root_token": token }) };
    let server = Server { cluster, kept: String::new() };
    server.run("kv put secret/app password=s3cret");

    let new = server.lose();
    let mut terminal = open_terminal(&new, "-restore=backup.snap -as-original");
    for keys in [&recovery, &emergency] {
        terminal.answer("emergency key 1 of 2", &format!("{}\r", keys[0]));
        terminal.answer("emergency key 2 of 2", &format!("Emergency Key 2: {}\r", keys[1]));
        terminal.answer("open the snapshot", "");
    }
    terminal.answer("Set up this node now?", ENTER);
    terminal.answer("Enter a root token", &format!("{token}\r"));
    assert!(!terminal.end(0).concat().contains(emergency[0]));

    Server { cluster: Cluster { first: new, keys: server.cluster.keys }, ..server }.expect_secret();
}
