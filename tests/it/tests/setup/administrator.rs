//! Tests of a restore after the root token is revoked, with the login of an administrator.

use std::fs::{self, File};

use serde_json::Value;

use super::{
    machine::{Cluster, Machine, expect_error, text},
    terminal::{CTRL_C, ENTER, Terminal},
};
use crate::{mfa, page::Page};

/// The password of all users. Its first letter and its blank have a meaning in other commands.
const PASSWORD: &str = "@tulip garden";
/// The first question about the credentials. Scripts that drive a terminal wait for this text.
const TOKEN_PROMPT: &str = "Enter a root token for the existing data";

/// What is left of a cluster, and a new machine.
struct Disaster {
    /// The lost cluster. Its token is a second root token, with which tests inspect the new node.
    old: Cluster,
    new: Machine,
    /// The key of `ada`, whose auth method `staff` demands MFA.
    mfa_url: String,
}

impl Disaster {
    /// Loses a cluster with the administrators `alice` and `ada`, and two weaker users. The new
    /// machine has the files `password` and `revoked`.
    fn happen() -> Self {
        let mut old = Cluster::found(&[]);
        let new = Machine::new();
        let revoked = old.keys["root_token"].as_str().unwrap().to_owned();
        fs::write(new.home().join("revoked"), &revoked).unwrap();
        fs::write(new.home().join("password"), format!("{PASSWORD}\n")).unwrap();

        old.keys["root_token"] = run(&old, "token create -policy=root -orphan -field=token").into();
        run(&old, &format!("token revoke {revoked}"));
        create_users(&old);
        let mfa_url = demand_mfa(&old);

        run(&old, &format!("operator snapshot save {}/backup.snap", new.home().display()));
        old.first.kill_server();
        Self { old, new, mfa_url }
    }

    /// Runs the restore with more flags. The file `password` is its standard input.
    fn restore(&self, flags: &str) -> std::process::Output {
        let keys = self.old.unseal_flag();
        let mut wizard = self.new.wizard(&["-first", "-restore=backup.snap", "-audit-log", &keys]);

        wizard.args(["-as-original", "-daily-snapshots"]).args(flags.split_whitespace());
        wizard.stdin(File::open(self.new.home().join("password")).unwrap()).output().unwrap()
    }

    /// Checks that the node is enrolled, and that the logins have left no token and no password.
    fn expect_clean_node(&self) {
        let on_new = |line: &str| self.old.run(&self.new, &Vec::from_iter(line.split(' ')));
        let accessors = on_new("list -format=json auth/token/accessors");
        assert_eq!(serde_json::from_str::<Vec<String>>(&accessors).unwrap().len(), 1);

        let authority = |node: &Machine| fs::read(node.dir.join("ca.pem")).unwrap();
        assert_eq!(authority(&self.new), authority(&self.old.first));

        let mut search = self.new.command("grep".as_ref());
        let found = search.args(["-rlF", PASSWORD, "node"]).output().unwrap();
        assert_eq!(found.status.code(), Some(1), "{}", text(&found.stdout));
        assert!(!self.new.home().join(".vault-token").exists());
    }
}

fn run(cluster: &Cluster, line: &str) -> String {
    cluster.run(&cluster.first, &Vec::from_iter(line.split(' ')))
}

fn create_users(cluster: &Cluster) {
    let guide = Page::read("docs/start/first-administrator.md").steps("Write an admin policy");
    let admin = guide[0].command.split("END").nth(1).unwrap();
    let peers = r#"path "sys/peers/*" { capabilities = ["create", "read", "update", "sudo"] }"#;

    for (name, content) in [("admin", admin), ("peers", peers), ("password", PASSWORD)] {
        fs::write(cluster.first.home().join(name), content).unwrap();
    }
    run(cluster, "policy write admin admin");
    run(cluster, "policy write peers peers");
    run(cluster, "auth enable -path=admins userpass");
    run(cluster, "auth enable -path=staff userpass");

    for (user, policy) in [
        ("admins/users/alice", "admin"),
        ("admins/users/guest", "default"),
        ("admins/users/joiner", "peers"),
        ("staff/users/ada", "admin"),
    ] {
        run(cluster, &format!("write auth/{user} password=@password token_policies={policy}"));
    }
}

/// Demands a one-time code for the auth method `staff`. Returns the key of `ada`.
fn demand_mfa(cluster: &Cluster) -> String {
    let write = |field: &str, rest: String| run(cluster, &format!("write -field={field} {rest}"));
    let accessor = run(cluster, "read -field=accessor sys/auth/staff");
    let entity = write("id", "identity/entity name=ada".to_owned());
    write(
        "id",
        format!("identity/entity-alias name=ada canonical_id={entity} mount_accessor={accessor}"),
    );

    let totp = "identity/mfa/method/totp";
    let method =
        write("method_id", format!("{totp} method_name=phone issuer=Test period={}", mfa::PERIOD));
    let targets = format!("mfa_method_ids={method} auth_method_accessors={accessor}");
    run(cluster, &format!("write identity/mfa/login-enforcement/staff {targets}"));

    write("url", format!("{totp}/admin-generate method_id={method} entity_id={entity}"))
}

#[test]
fn a_script_continues_a_restore_after_each_rejected_login() {
    let mut disaster = Disaster::happen();
    for (flags, expected) in [
        ("", "-login-user=NAME"),
        ("-login-user=alice", "no terminal to ask for the password"),
        ("-login-user=alice -login-password-file=missing", "give a file with the password"),
        ("-login-password-file=password", "add -login-user"),
        ("-login-user=alice -token-file=revoked", "remove one of them"),
    ] {
        expect_error(&disaster.restore(flags), expected);
        assert!(!disaster.new.dir.exists(), "{flags}");
    }

    expect_error(&disaster.restore("-token-file=revoked"), "replace it with -login-user=NAME");
    for (flags, cause) in [
        ("-login-user=alice -login-password-file=revoked", "invalid username or password"),
        ("-login-user=guest -login-password-file=revoked", "user lockout, or if the user's bound"),
        ("-login-user=alice -login-password-file=password -login-path=none", "auth/none/login"),
        ("-login-user=guest -login-password-file=password", "guest grant no sudo"),
        ("-login-user=joiner -login-password-file=password", "If a permission is missing"),
        ("-login-user=ada -login-password-file=password -login-path=staff", "STRONGROOM_MFA="),
    ] {
        let output = disaster.restore(flags);
        expect_error(&output, "-login-");
        assert!(text(&output.stderr).contains(cause), "{}", text(&output.stderr));
    }

    // The variables of another server must not reach the login.
    let code = format!("phone:{}", mfa::code(&disaster.mfa_url, 0));
    let variables = [("STRONGROOM_MFA", code), ("VAULT_NAMESPACE", "other".to_owned())];
    disaster.new.variables.extend(variables);
    let output = disaster.restore("-login-user=ada -login-password-file=- -login-path=staff/");
    disaster.new.variables.clear();

    assert!(output.status.success(), "{}", text(&output.stderr));
    assert_eq!(serde_json::from_slice::<Value>(&output.stdout).unwrap()["state"], "active");
    disaster.expect_clean_node();
}

#[test]
fn a_person_continues_a_restore_with_a_password_and_a_code() {
    let disaster = Disaster::happen();
    expect_error(&disaster.restore("-token-file=revoked"), "has no such token");

    let mut terminal = Terminal::open(&disaster.new, "exec");
    terminal.answer(TOKEN_PROMPT, "s.wrong\r");
    terminal.answer("has no such token", "");
    terminal.answer(TOKEN_PROMPT, ENTER);
    terminal.answer("the path of the auth method?", ENTER);
    terminal.answer("your username?", "alice\r");
    terminal.answer("Enter the password of alice", "wrong\r");
    terminal.answer("invalid username or password", "");
    terminal.answer(TOKEN_PROMPT, CTRL_C);
    terminal.answer("run the same command again", "");
    terminal.end(130);

    let mut terminal = Terminal::open(&disaster.new, "exec");
    terminal.answer(TOKEN_PROMPT, ENTER);
    terminal.answer("the path of the auth method?", "staff\r");
    terminal.answer("your username?", "ada\r");
    terminal.answer("Enter the password of ada", &format!("{PASSWORD}\r"));
    terminal
        .answer("one-time code for \"phone\"", &format!("{}\r", mfa::code(&disaster.mfa_url, 0)));

    assert!(!terminal.end(0).concat().contains(PASSWORD));
    disaster.expect_clean_node();
}
