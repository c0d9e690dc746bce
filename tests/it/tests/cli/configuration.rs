//! Tests of configurations and policies that operators bring from Vault.

use std::{
    fs,
    io::{BufRead, BufReader},
    process::{Command, Stdio},
};

use tokio::{io::AsyncReadExt, net::TcpListener};

use super::{Terminal, describe, fails, ok};
use crate::support::{INMEM, KillOnDrop, TestServer, binary, cluster_listener, free_address};

#[tokio::test]
async fn a_reload_refuses_an_unknown_key() {
    let server = TestServer::with_config("STORAGE \"file\" {\nPath = \"{folder}/data\"\n}").await;
    let valid = fs::read_to_string(server.config()).unwrap();
    for (text, error) in [
        (format!("audti = 1\n{valid}"), "server.hcl:1: audti: is not a known key"),
        (valid.replacen("Path", "zone = 1\nPath", 1), "cannot reload the storage stanza"),
    ] {
        fs::write(server.config(), text).unwrap();
        server.reload().await;
        server.logged(error).await;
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
        ("upper-case.json", &storage.replace("storage", "STORAGE"), "3600"),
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
        assert_eq!(
            terminal.home.path().join("data/core").exists(),
            stanzas.to_lowercase().contains(storage)
        );
    }
}

#[test]
fn a_failed_start_names_the_cause_in_the_configuration() {
    let address = free_address();
    let terminal = Terminal::new(&format!("http://{address}"), "");
    let valid = format!(
        "storage \"file\" {{ path = \"data\" }}
         listener \"tcp\" {{ address = \"{address}\" tls_disable = true }}"
    );

    for (right, wrong, cause) in [
        (
            "storage",
            "storge",
            "c.hcl:1: storge: is not a known key; remove it, or write \"storage\"",
        ),
        ("tls_disable", "tls_disbale", "c.hcl:2: tls_disbale: is not a known key"),
        ("path", "pth", "check the setting \"pth\", which resembles \"path\""),
        ("path", "\nnode_id = 1 path", "c.hcl:2: storage \"file\": the setting \"node_id\" is not"),
        ("path", "path = \"a\" PATH", "c.hcl:1: PATH: was already set in line 1"),
        ("127.", "http://127.", "this address takes no scheme"),
    ] {
        terminal.write("c.hcl", valid.replacen(right, wrong, 1));
        let output = terminal.run("server -config=c.hcl", "");

        let printed = describe(&output);
        assert!(output.status.code() == Some(1) && printed.contains(cause), "{printed}");
    }
}

#[test]
fn one_run_names_all_mistakes_in_the_files() {
    let address = free_address();
    let terminal = Terminal::new(&format!("http://{address}"), "");
    let text = format!(
        "storage \"file\" {{ path = \"data\" zone = 1 area = 2 }}
         audti = 1
         log_level = \"loud\"
         listener \"tcp\" {{ address = \"{address}\" tls_disable = true
           tls_client_ca_file = \"ca.pem\" }}
         seal \"static\" {{ current_key_id = \"1\"
           curent_key = \"CANARY\" }}"
    );
    terminal.write("c.hcl", text);
    let of_server = ["c.hcl:2: audti", "c.hcl:3: log_level", "c.hcl:5: tls_client_ca_file"];
    let of_providers = ["\"zone\"", "\"area\"", "c.hcl:7: seal", "\"curent_key\""];

    for (command, code, causes) in [
        ("server", 1, of_server.to_vec()),
        ("operator diagnose", 4, [&of_server[..], &of_providers].concat()),
    ] {
        let output = terminal.run(&format!("{command} -config=c.hcl"), "");

        let printed = describe(&output);
        let words = printed.split_whitespace().collect::<Vec<_>>().join(" ");
        assert_eq!(output.status.code(), Some(code), "{printed}");
        assert!(causes.iter().all(|cause| words.contains(cause)), "{printed}");
        assert!(!words.contains("CANARY"), "{printed}");
    }
    assert!(!terminal.home.path().join("data").exists());
}

#[tokio::test]
async fn a_join_address_without_a_scheme_means_https() {
    const TLS_HANDSHAKE: u8 = 22;

    let leader = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = leader.local_addr().unwrap();
    let config = format!(
        "storage \"raft\" {{
           path = \"{{folder}}/data\"
           retry_join {{ leader_api_addr = \"{address}\" }}
         }}"
    );
    let server = TestServer::with_listener(&config, &cluster_listener()).await;
    let remedy = format!("the scheme is missing; write https://{address}");
    server.logged(&remedy).await;

    // The server may first probe the port with an empty connection.
    let first_byte = loop {
        let (mut connection, _) = leader.accept().await.unwrap();
        if let Ok(byte) = connection.read_u8().await {
            break byte;
        }
    };
    assert_eq!(first_byte, TLS_HANDSHAKE);

    let output = Terminal::new(&server.url(), "").run(&format!("operator raft join {address}"), "");
    let printed = describe(&output);
    assert!(output.status.code() == Some(2) && printed.contains(&remedy), "{printed}");
}

#[tokio::test]
async fn a_date_in_digits_stays_a_unix_time_with_a_warning() {
    let (server, _client) = TestServer::dev().await;
    let terminal = Terminal::new(&server.url(), "root");
    for end in ["20301231", "2099123123", "203012312359", "20301231235959", "2030", "4102444800"] {
        let policy = format!("#\npath \"a\" {{ policy = \"read\" expiration = \"{end}\" }}");
        terminal.write(end, policy);
    }

    terminal.check(&[
        ok("policy write p 4102444800", &["Success!"]),
        ok("policy write p 203012312359", &["Success!"]).err(&["line 2 lasts until 8403-"]),
        ok("policy write p 2099123123", &["Success!"]).err(&["2036-07-", "counts as seconds"]),
        fails(2, "policy write p 20301231235959", &["write a date like"]),
        ok("policy write p 2030", &["Success!"]).err(&["expired at 1970-01-01"]),
        ok("policy write p 20301231", &["Success!"]).err(&["expired at 1970-08-23", "seconds"]),
        ok("write sys/policies/acl/q policy=@2030 expiration=2020-01-01T00:00:00Z", &["Success!"])
            .err(&["The policy has no effect"]),
    ]);
    let token = terminal.output("token create -policy=p -field=token");
    assert_eq!(terminal.output(&format!("token capabilities {token} a")), "deny\n");

    terminal.output("secrets enable pki");
    terminal.output("write pki/root/generate/internal common_name=ca key_type=ec");
    let list = r#"{"crl_number": 1,
                   "revoked_certs": [{"serial_number": "01", "revocation_time": 20251231}]}"#;
    terminal.check(&[ok("write pki/issuer/default/sign-revocation-list -", &["X509 CRL"])
        .stdin(list)
        .err(&["20251231 counts as seconds since 1970"])]);
}

#[tokio::test]
async fn a_pgp_key_has_a_size_limit() {
    let server = TestServer::with_config(INMEM).await;
    let terminal = Terminal::new(&server.url(), "");
    let file = fs::File::create(terminal.home.path().join("large")).unwrap();
    file.set_len(33 << 20).unwrap();

    let line = "operator init -key-shares=1 -key-threshold=1 -pgp-keys=large";
    terminal.check(&[fails(1, line, &["PGP key: read large: it is larger than 32 MiB"])]);
}
