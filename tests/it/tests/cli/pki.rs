//! Tests of the `pki` commands. Vault's command line must get the same results from the server.

use std::process::{Command, Output};

use serde_json::{Value, json};

use super::{Case, Terminal, describe, fails, ok};
use crate::{page::Page, support::TestServer};

async fn start() -> (TestServer, Terminal) {
    let (server, _) = TestServer::dev().await;
    Page::read("docs/reference/secrets/pki.md").follow("CLI helpers", &server);
    let terminal = Terminal::new(&server.url(), "root");
    (server, terminal)
}

fn other_program(terminal: &Terminal, program: &str, line: &str) -> Output {
    let mut command = Command::new(program);
    command.env_clear().env("PATH", std::env::var_os("PATH").unwrap());
    command.env("HOME", terminal.home.path()).current_dir(&terminal.home);
    command.env("VAULT_ADDR", &terminal.url).env("VAULT_TOKEN", &terminal.token);
    command.args(line.split_whitespace()).output().unwrap()
}

/// Returns the exit code and the JSON of both programs.
fn both(terminal: &Terminal, line: &str) -> [(Option<i32>, Value); 2] {
    [terminal.run(line, ""), other_program(terminal, "vault", line)].map(|output| {
        let json = serde_json::from_slice(&output.stdout);
        (output.status.code(), json.unwrap_or_else(|_| panic!("{line}: {}", describe(&output))))
    })
}

/// Returns what OpenSSL prints of an issuer, without the parts that each certificate has anew.
fn facts(terminal: &Terminal, name: &str) -> String {
    terminal
        .write("ca.pem", terminal.output(&format!("read -field=certificate pki/issuer/{name}")));
    let line = "x509 -in ca.pem -noout -subject -ext \
                subjectAltName,nameConstraints,basicConstraints,keyUsage,extendedKeyUsage";
    String::from_utf8(other_program(terminal, "openssl", line).stdout).unwrap()
}

const REFUSALS: &[Case] = &[
    fails(1, "pki issue pki-root/issuer/none pki common_name=A", &["no certificate found"]),
    fails(1, "pki issue -type=exported pki-root/issuer/root pki common_name=A", &["-type"]),
    fails(
        1,
        "pki issue -issuer_name=first pki-root/issuer/root pki common_name=A",
        &["already has"],
    ),
    fails(1, "pki issue pki/issuer/root pki common_name=A key_type=ec", &["delete pki/key/"]),
    fails(1, "pki reissue -type=existing pki-root/issuer/root pki/issuer/root pki", &["key_ref"]),
    fails(
        1,
        "pki issue pki-root/issuer/root pki common_name=A key_type=ec max_path=0",
        &["Error creating the signing request", "max_path"],
    ),
    fails(
        1,
        "pki issue pki-root/issuer/root pki common_name=B key_type=ec key_ref=a",
        &["key_ref has no effect"],
    ),
    fails(1, "pki issue -output-policy a/issuer/a pki common_name=A", &["cannot print"]),
    fails(1, "pki reissue -output-curl-string a/issuer/a b/issuer/b pki", &["cannot print"]),
    fails(1, "pki list-intermediates -output-policy a/issuer/a", &["cannot print"]),
    fails(1, "pki health-check -output-policy pki", &["cannot print"]),
    ok(
        "pki verify-sign -output-policy a/issuer/a b/issuer/b",
        &["\"a/issuer/a\"", "\"b/issuer/b\""],
    ),
    fails(1, "pki verify-sign pki-root pki", &["pki/issuer/default"]),
    ok("pki verify-sign pki/issuer/first pki/issuer/second", &["field", "trust_match", "false"]),
];

#[tokio::test(flavor = "multi_thread")]
async fn a_successor_keeps_the_names_and_constraints() {
    let (_server, terminal) = start().await;
    let parameters = json!({
        "common_name": "ca.example.com", "organization": ["Acme, Inc."], "ou": ["a", "b"],
        "country": "DE", "key_type": "ec", "key_bits": 384, "ttl": "100h", "max_path_length": 1,
        "alt_names": "b.example.com,me@example.com", "ip_sans": "10.0.0.1", "uri_sans": "spiffe://a/b",
        "other_sans": "1.3.6.1.4.1.311.20.2.3;UTF8:me@example.com",
        "permitted_dns_domains": "example.com", "excluded_ip_ranges": "10.9.0.0/16,fd00::/8",
        "excluded_email_addresses": "example.org", "permitted_uri_domains": ".example.com",
        "key_usage": "DigitalSignature", "ext_key_usage": "ServerAuth",
        "ext_key_usage_oids": "1.2.3.4", "skid": "01:02:03:04:05",
    });
    terminal.write("ca.json", parameters.to_string());
    terminal.output("pki issue -issuer_name=a pki-root/issuer/root pki @ca.json");
    let key = terminal.output("read -field=key_id pki/issuer/a");
    let reissue = |flags: &str| {
        let line =
            format!("pki reissue -field=key_id {flags} pki-root/issuer/root pki/issuer/a pki");
        terminal.output(&line)
    };
    assert_ne!(reissue("-issuer_name=b"), key);
    assert_eq!(reissue("-issuer_name=c -type=existing"), key);
    let original = facts(&terminal, "a");
    for fact in ["Acme, Inc.", "Excluded", "pathlen:1", "Digital Signature", "Server", "1.2.3.4"] {
        assert!(original.contains(fact), "{fact} in {original}");
    }
    for (name, has_same_key) in [("b", false), ("c", true)] {
        assert_eq!(facts(&terminal, name), original);
        let line = "x509 -in ca.pem -noout -text -certopt no_sigdump";
        let text = String::from_utf8(other_program(&terminal, "openssl", line).stdout).unwrap();
        assert!(text.contains("P-384"), "{text}");
        assert_eq!(text.contains(" 01:02:03:04:05\n"), has_same_key, "{text}");
    }
    terminal.output(
        "pki reissue -issuer_name=d pki-root/issuer/root pki/issuer/a pki ext_key_usage=ClientAuth",
    );
    let narrowed = facts(&terminal, "d");
    assert!(narrowed.contains("Client") && !narrowed.contains("Server"), "{narrowed}");
    terminal.check(REFUSALS);
}

#[tokio::test(flavor = "multi_thread")]
async fn comparisons_of_issuers_agree_with_vault() {
    let (_server, terminal) = start().await;
    terminal.output("secrets enable -path=low pki");
    let line =
        "pki issue -format=json -issuer_name=low pki/issuer/first low common_name=L key_type=ec";
    let issued: Value = serde_json::from_str(&terminal.output(line)).unwrap();
    assert_eq!(issued["data"]["ca_chain"].as_array().unwrap().len(), 3);
    // Vault's command does not use the chain between the two.
    let line = "pki verify-sign -format=json pki-root/issuer/root low/issuer/low";
    let [(_, ours), (_, mut theirs)] = both(&terminal, line);
    theirs["trust_match"] = true.into();
    assert_eq!(ours, theirs);
    for line in [
        "verify-sign -format=json pki/issuer/first low/issuer/low/json",
        "verify-sign -format=json pki/issuer/second low/issuer/low",
        "verify-sign -format=json low/issuer/low pki-root/issuer/root",
        "list-intermediates -format=json pki-root/issuer/root",
        "list-intermediates -format=json -use_names pki/issuer/first pki low/issuer/low",
        "list-intermediates -format=json -subject_match=false -key_id_match=false \
         -direct_sign=false -indirect_sign=false -path_match pki-root/issuer/root low",
    ] {
        let [ours, theirs] = both(&terminal, &format!("pki {line}"));
        assert_eq!(ours, theirs, "{line}");
    }
}

/// Compares the exit code, and the statuses and endpoints of each check. Returns the exit code.
fn health(terminal: &Terminal, arguments: &str) -> i32 {
    let line = format!("pki health-check -format=json {arguments}");
    let [ours, theirs] = both(terminal, &line).map(|(code, checks)| {
        let mut all = Vec::new();
        for (check, findings) in checks.as_object().unwrap() {
            let row = |it: &Value| format!("{check} {} {}", it["status"], it["endpoint"]);
            all.extend(findings.as_array().into_iter().flatten().map(row));
        }
        all.sort();
        all.dedup();
        (code, all)
    });
    assert_eq!(ours, theirs, "{line}");
    ours.0.unwrap()
}

const SETTINGS: &[Case] = &[
    ok("pki health-check -list", &["\"too_many_certs\"", "\"count_critical\": 250000"]),
    fails(1, "pki health-check", &["path of a mount"]),
    fails(1, "pki health-check none", &["404"]),
    fails(1, "pki health-check -return-indicator=never pki", &["-return-indicator"]),
    fails(1, "pki health-check -health-config=wrong.json pki", &["tidy_last_run.last is unknown"]),
];

#[tokio::test(flavor = "multi_thread")]
async fn health_checks_agree_with_vault() {
    let (server, terminal) = start().await;
    let run = |lines: &str| lines.lines().for_each(|line| drop(terminal.output(line)));
    terminal.write("wrong.json", r#"{"tidy_last_run": {"last": "1d"}}"#);
    terminal.check(SETTINGS);
    terminal.write("own.json", terminal.output("pki health-check -list"));
    let own = terminal.run("pki health-check -health-config=own.json pki-root", "");
    assert_eq!(own.status.code(), Some(4), "{}", describe(&own));
    let defaults = other_program(&terminal, "vault", "pki health-check -list").stdout;
    let defaults = String::from_utf8(defaults).unwrap();
    terminal.write("defaults.json", defaults.split_at(defaults.find('{').unwrap()).1);
    assert_eq!(health(&terminal, "-health-config=defaults.json pki-root"), 4);
    // Vault's command fails for an issuer without a key.
    run("delete pki/issuer/root
        write pki-root/roles/a allowed_domains=*.example.com allow_glob_domains=true key_type=ec
        write pki-root/issue/a common_name=a.example.com ttl=1h
        write pki/roles/b allow_any_name=true no_store=true
        write pki/config/auto-tidy enabled=true tidy_cert_store=true interval_duration=72h
        write pki/tidy tidy_cert_store=true
        write pki/config/cluster path={url}/v1/pki
        write pki/config/acme enabled=true
        secrets tune -audit-non-hmac-response-keys=private_key pki");
    let is_tidied = || terminal.output("read -field=state pki/tidy-status") == "Finished";
    testkit::poll::block_until("the mount is tidied", is_tidied);
    assert_eq!(health(&terminal, "pki"), 3);
    assert_eq!(health(&terminal, "-return-indicator=critical pki"), 0);
    let strict = json!({
        "ca_validity_period": {"root_expiry_warning": "4000d"}, "too_many_certs": {"count_warning": 1},
        "crl_validity_period": {"crl_expiry_pct_critical": "1"},
        "hardware_backed_root": {"enabled": true},
    });
    terminal.write("strict.json", strict.to_string());
    assert_eq!(health(&terminal, "-health-config=strict.json pki-root"), 4);
    assert_eq!(health(&terminal, "-default-disabled -health-config=strict.json pki-root"), 2);
    let token = terminal.output("token create -policy=default -field=token");
    assert_eq!(health(&Terminal::new(&server.url(), &token), "pki-root"), 6);
}
