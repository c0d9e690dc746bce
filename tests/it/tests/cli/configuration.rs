//! Tests of configurations and policies that operators bring from Vault.

use std::{
    fs,
    io::{BufRead, BufReader},
    process::{Command, Stdio},
};

use super::{Terminal, fails, ok};
use crate::support::{KillOnDrop, TestServer, binary, free_address};

#[tokio::test]
async fn unknown_and_repeated_keys_are_warnings() {
    let server = TestServer::with_config(
        "storage \"file\" { path = \"{folder}/data\" node_id = \"one\" pth = \"a\" }
         seal \"static\" {
           current_key_id = \"a\"
           current_key_id = \"b\"
           current_key = \"0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef\"
           priorty = 1
         }\n",
    )
    .await;
    let log = server.log();
    for warning in [
        "storage \"file\": the setting \"node_id\" is unknown and has no effect; remove it",
        "the setting \"pth\" is unknown and has no effect; did you mean \"path\"?",
        "seal \"static\": the setting \"priorty\" is unknown and has no effect; did you mean",
        "current_key_id was already set in line",
    ] {
        assert!(log.contains(warning), "{warning}\n{log}");
    }
}

#[tokio::test]
async fn policies_mean_what_they_say_or_are_refused() {
    let (server, _client) = TestServer::dev().await;
    let terminal = Terminal::new(&server.url(), "root");
    terminal.write("cr.hcl", "# team\rpath \"b\" {\r  capabilities = [\"read\"]\r}\r");
    terminal.check(&[
        fails(2, "policy write p -", &["Code: 400", "\"policy\" at 1:28 was already set"])
            .stdin("path \"a\" { policy = \"deny\" policy = \"read\" }"),
        fails(2, "policy write p -", &["Code: 400", "cannot enforce mfa_methods"])
            .stdin("path \"a\" { policy = \"read\" mfa_methods = [\"totp\"] }"),
        fails(2, "policy write cr cr.hcl", &["Code: 400", "end with CR only"]),
        ok("policy fmt cr.hcl", &["Success!"]),
        ok("policy write cr cr.hcl", &["Success!"]),
        ok("policy write base64 -", &["Success!"])
            .stdin("cGF0aCAiYyIgeyBwb2xp\r\nY3kgPSAicmVhZCIgfQ==\n"),
        ok("policy read base64", &["path \"c\""]),
        ok("policy write p -", &["Success!"]).stdin(
            "path \"a\" { capabilities = [\"read\", \"subscribe\", \"recover\"]
                        subscribe_event_types = [\"*\"] }",
        ),
    ]);
    let token = terminal.output("token create -policy=p -policy=cr -field=token");
    let capabilities = |path| terminal.output(&format!("token capabilities {token} {path}"));
    assert_eq!(["a", "b"].map(capabilities), ["read, recover, subscribe\n", "read\n"]);
}

#[test]
fn a_dev_server_listens_at_its_address_with_each_folder() {
    let storage = r#""storage": {"file": {"path": "data"}},"#;
    let listener = |at: &str| {
        format!(r#"{storage} "listener": {{"tcp": {{"address": "{at}", "tls_disable": 1}}}}"#)
    };
    for (file, stanzas, ttl) in [
        ("notes.txt", "", "2764800"),
        ("local.json", "", "3600"),
        ("storage.json", storage, "3600"),
        ("same-port.json", &listener("DEV"), "3600"),
        ("busy-port.json", &listener("DEV"), "3600"),
        ("other-port.json", &listener(&free_address()), "3600"),
    ] {
        let address = free_address();
        let terminal = Terminal::new(&format!("http://{address}"), "");
        let folder = terminal.home.path().join("config");
        fs::create_dir(&folder).unwrap();
        let text = format!(r#"{{"default_lease_ttl": "1h", {stanzas}}}"#);
        fs::write(folder.join(file), text.replace("DEV", &address)).unwrap();
        let mut command = Command::new(binary());
        command.env_clear().env("HOME", terminal.home.path()).current_dir(terminal.home.path());
        command.args(["server", "-config=config", "-dev-root-token-id=", "-log-level=error"]);
        let other = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let busy = other.local_addr().unwrap().to_string();
        let flag = if file == "busy-port.json" { &busy } else { &address };
        command.arg(format!("-dev-listen-address={flag}")).arg("-dev").stdout(Stdio::piped());
        let mut server = KillOnDrop(command.spawn().unwrap());
        let mut printed = BufReader::new(server.0.stdout.take().unwrap()).lines();
        assert!(printed.any(|line| line.unwrap().starts_with("Root Token: ")), "{file}");
        assert_eq!(terminal.output("read -field=default_lease_ttl sys/mounts/secret/tune"), ttl);
        assert_eq!(terminal.home.path().join("data/core").exists(), !stanzas.is_empty());
    }
}
