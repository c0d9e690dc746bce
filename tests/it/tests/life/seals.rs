//! Tests of a server with several seals, operated with its command line.

use std::fs;

use client::{ApiRequest, Client};
use serde_json::{Value, json};

use super::{
    data, mount_kv,
    plugins::{compile, sha256},
};
use crate::support::{FILE, TestServer, binary, isolated, one_recovery_key, repository};

/// Returns the stanza of a static seal, whose key consists of this digit.
fn stanza(name: &str, digit: char, settings: &str) -> String {
    let key = digit.to_string().repeat(64);
    format!(
        "seal \"static\" {{\n name = \"{name}\"\n current_key_id = \"{name}\"\n \
         current_key = \"{key}\"\n{settings}}}\n"
    )
}

/// A test server whose seal configuration changes.
struct Fixture {
    server: TestServer,
    root: Client,
    token: String,
    /// The server's configuration without its `seal` stanzas.
    rest: String,
}

impl Fixture {
    /// Starts a server with one secret. `plugins` stays in the configuration when the seals change.
    async fn start(plugins: &str, seal: &str) -> Self {
        let server = TestServer::with_config(&format!("{seal}{plugins}{FILE}")).await;
        let keys = server.client(None).init(&one_recovery_key()).await.unwrap();
        server.active().await;
        let root = server.client(Some(&keys.root_token));
        mount_kv(&root).await;
        root.write("kv/a", &json!({"n": 1})).await.unwrap();
        let rest = fs::read_to_string(server.config()).unwrap().replace(seal, "");
        Self { server, root, token: keys.root_token, rest }
    }

    fn configure(&self, seals: &[String]) {
        fs::write(self.server.config(), format!("{}{}", seals.concat(), self.rest)).unwrap();
    }

    /// Runs a CLI command. Returns its output if that is JSON.
    fn run(&self, arguments: &[&str]) -> Value {
        let mut command = isolated(binary());
        command.args(arguments);
        command.env("STRONGROOM_ADDR", self.server.url()).env("STRONGROOM_TOKEN", &self.token);
        let output = command.output().unwrap();
        let errors = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success(), "{arguments:?}: {errors}\n{}", self.server.log_tail());
        serde_json::from_slice(&output.stdout).unwrap_or_default()
    }

    /// Waits until the server has exactly these seals.
    async fn has_seals(&self, names: &[&str]) {
        self.server.has_seals(&self.root, names).await;
    }

    /// Restarts the server, which unseals itself.
    async fn restart(&mut self) {
        self.server.restart().await;
        self.server.active().await;
        assert_eq!(data(&self.root, "kv/a").await, json!({"n": 1}));
    }
}

#[tokio::test]
async fn unnamed_seals_of_one_type_are_migrated_repeatedly() {
    let unnamed = |digit: char, settings: &str| {
        stanza(&digit.to_string(), digit, settings).replace(&format!("name = \"{digit}\""), "")
    };
    let first = unnamed('1', "");
    let server = TestServer::with_config(&format!("{first}{FILE}")).await;
    let keys = server.client(None).init(&one_recovery_key()).await.unwrap();
    server.active().await;
    let root = server.client(Some(&keys.root_token));
    mount_kv(&root).await;
    root.write("kv/a", &json!({"n": 1})).await.unwrap();
    let rest = fs::read_to_string(server.config()).unwrap().replace(&first, "");
    let mut server = Fixture { server, root, token: keys.root_token, rest };
    for (old, new, name) in [('1', '2', "static-00003232"), ('2', '3', "static-00003333")] {
        server.configure(&[unnamed(old, " disabled = true\n"), unnamed(new, "")]);
        server.server.restart().await;
        server.run(&["operator", "unseal", "-migrate", &keys.recovery_keys[0]]);
        server.server.active().await;
        server.has_seals(&[name]).await;
    }
    server.restart().await;
    // Another key with the same ID gets the stored temporary name, so it needs a name of its own.
    let same_id = |settings: &str| unnamed('4', settings).replace("\"4\"", "\"3\"");
    server.configure(&[unnamed('3', " disabled = true\n"), same_id("")]);
    server.server.restart().await;
    let body = json!({"key": keys.recovery_keys[0], "migrate": true});
    let refused = server.root.send(&ApiRequest::put("sys/unseal", body)).await.unwrap();
    assert!(refused.text.contains("set an unused name"), "{}", refused.text);
    server.configure(&[unnamed('3', " disabled = true\n"), same_id(" name = \"new\"\n")]);
    server.server.restart().await;
    server.run(&["operator", "unseal", "-migrate", &keys.recovery_keys[0]]);
    server.server.active().await;
    server.has_seals(&["new"]).await;
    server.configure(&[same_id("")]);
    server.restart().await;
    server.has_seals(&["static"]).await;
}

/// The template in C returns its nonce apart from the ciphertext, and needs it back in this form.
#[tokio::test]
async fn a_seal_plugin_survives_a_refused_reload_and_works_as_one_of_several() {
    let files = tempfile::tempdir().unwrap();
    for name in ["seal.c", "sha256.h"] {
        let template = repository().join("core/program/plugin-tools/templates/c").join(name);
        let text = fs::read_to_string(template).unwrap().replace("{{name}}", "own");
        fs::write(files.path().join(name), text).unwrap();
    }
    let library = compile(&files.path().join("seal.c"), files.path());
    let plugin = format!(
        "plugin \"seal\" \"own\" {{\n path = {library:?}\n sha256 = \"{}\"\n trust = \"full\"\n}}\n",
        sha256(&library)
    );
    let own = |name: &str, digit: &str| {
        let key = digit.repeat(64);
        format!(
            "seal \"own\" {{\n name = \"{name}\"\n key_id = \"key-{digit}\"\n key = \"{key}\"\n}}\n"
        )
    };
    let mut server = Fixture::start(&plugin, &own("a", "1")).await;
    server.configure(&[own("a", "2")]);
    server.server.reload().await;
    server.server.logged("cannot reload the seals, keeping the previous ones").await;
    server.configure(&[own("a", "1")]);
    server.restart().await;

    server.configure(&[own("b", "2"), own("a", "1")]);
    server.server.reload().await;
    server.has_seals(&["a", "b"]).await;
    server.configure(&[own("b", "2")]);
    server.restart().await;
}

#[tokio::test]
async fn an_exclusive_seal_is_replaced_and_survives_a_lost_key() {
    let source = "tests/it/tests/life/exclusive_seal.c";
    let library = testkit::native::c(source, &["-Wno-unused-parameter"]).unwrap();
    let plugin = format!(
        "plugin \"seal\" \"own\" {{\n path = {library:?}\n sha256 = \"{}\"\n trust = \"full\"\n}}\n",
        sha256(&library)
    );
    let files = tempfile::tempdir().unwrap();
    let own = |key: &str| {
        let path = files.path().join(key);
        fs::write(&path, key).unwrap();
        format!("seal \"own\" {{ key_file = {path:?} }}\n")
    };

    let mut server = Fixture::start(&plugin, &own("1")).await;
    let reload = async |key: &str, expected: &str| {
        let earlier = server.server.log().len();
        server.configure(&[own(key)]);
        server.server.reload().await;
        let log = server.server.log().split_off(earlier);
        assert!(log.contains(expected), "{key}: {log}");
    };
    reload("2", "cannot decrypt the root key").await;
    reload("!", "does not work").await;
    reload("3", "cannot decrypt the root key").await;
    reload("1-moved", "plugin replaced by its new version").await;

    fs::remove_file(files.path().join("1-moved")).unwrap();
    reload("4", "plugin replaced by its new version").await;
    server.run(&["operator", "seals", "rewrap"]);
    server.restart().await;
}

#[tokio::test]
async fn a_staged_storage_change_does_not_hinder_a_new_seal() {
    let first = stanza("first", '1', "");
    let mut server = Fixture::start("", &first).await;
    server.rest = server.rest.replace("/data\"", "/staged\"");
    server.configure(&[first, stanza("second", '2', "")]);

    server.server.reload().await;
    server.server.logged("reload keeps the previous storage settings").await;
    server.has_seals(&["first", "second"]).await;
    assert!(!server.server.folder().join("staged").exists());
}

#[tokio::test]
async fn a_reload_with_a_seal_that_does_not_work_changes_no_seal() {
    let first = stanza("first", '1', "");
    let server = Fixture::start("", &first).await;
    let down = format!(
        "seal \"transit\" {{\n name = \"down\"\n address = \"http://{}\"\n token = \"t\"\n key_name = \"k\"\n mount_path = \"transit\"\n}}\n",
        crate::support::free_address()
    );
    server.configure(&[first, stanza("second", '2', ""), down]);
    server.server.reload().await;
    server.server.logged("cannot reload the seals, keeping the previous ones").await;
    assert!(server.server.log().contains("does not work"), "{}", server.server.log_tail());
    server.has_seals(&["first"]).await;
}

#[tokio::test]
async fn a_reload_refuses_another_key_with_the_id_of_the_only_seal() {
    let mut server = Fixture::start("", &stanza("only", '1', "")).await;
    server.configure(&[stanza("only", '2', "")]);
    server.server.reload().await;
    server.server.logged("the changed seal cannot decrypt the root key").await;
    // The refused key must not protect a new root key.
    server.root.write("sys/rotate/root", &json!({})).await.unwrap();
    server.configure(&[stanza("only", '1', "")]);
    server.restart().await;
}

#[tokio::test]
async fn wrong_names_of_seals_are_refused() {
    for (second, want) in [
        (stanza("first", '2', ""), "a second seal with the name \"first\""),
        (stanza("a/b", '2', ""), "must have 1 to 64 letters, digits"),
    ] {
        let mut server = TestServer::with_config(FILE).await;
        let rest = fs::read_to_string(server.config()).unwrap();
        assert!(server.stop().success());
        fs::write(server.config(), format!("{}{second}{rest}", stanza("first", '1', ""))).unwrap();
        assert!(!server.starts().await);
        assert!(server.log().contains(want), "{}", server.log());
    }
}
