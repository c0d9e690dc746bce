//! Tests of `server`: errors at the start, and a dev server with TLS.

use std::{
    fs,
    io::{BufRead, BufReader},
    net::TcpListener,
    process::{Command, Stdio},
};

use super::{Terminal, fails, ok};
use crate::support::{KillOnDrop, binary, free_address};

const LISTENER: &str = "listener \"tcp\" { address = \"127.0.0.1:0\" tls_disable = true }\n";

/// Checks that the server refuses a configuration with a single error message that contains these
/// texts.
fn refused(config: &str, fragments: &[&str]) {
    let terminal = Terminal::new("http://127.0.0.1:9", "");
    fs::write(terminal.home.path().join("c.hcl"), terminal.expand(config)).unwrap();
    let output = terminal.run("server -config={home}/c.hcl", "");
    let error = String::from_utf8(output.stderr).unwrap();
    assert_eq!(output.status.code(), Some(1), "{config}\n{error}");
    // Only root may lock its memory.
    let lines = error.lines().filter(|line| !line.contains("memory is not locked"));
    assert_eq!(lines.count(), 1, "{config}\n{error}");
    assert_eq!(terminal.mismatch(&error, fragments), None, "{config}\n{error}");
}

#[test]
fn an_invalid_configuration_is_one_error_line() {
    let inmem = |rest: &str| format!("storage \"inmem\" {{}}\n{rest}\n");
    let listener = |keys: &str| inmem(&format!("listener \"tcp\" {{ {keys} }}"));
    refused("storage \"inmem\" {\n", &["error loading configuration from {home}/c.hcl: At 2:2:"]);
    refused(LISTENER, &["no storage stanza in {home}/c.hcl: add one"]);
    refused(
        &format!("storage \"nosuch\" {{}}\n{LISTENER}"),
        &["{home}/c.hcl:1: provider not found: storage \"nosuch\"", "inmem", "name one of these"],
    );
    refused(
        &format!(
            "storage \"etcd\" {{ address = \"127.0.0.1:9\" tls_ca_fiel = \"a\" }}\n{LISTENER}"
        ),
        &["{home}/c.hcl:1: storage \"etcd\": the setting \"tls_ca_fiel\"", "\"tls_ca_file\""],
    );
    refused(
        &format!("storage \"file\" {{ path = \"{{home}}/c.hcl\" }}\n{LISTENER}"),
        &["{home}/c.hcl:1: storage \"file\": ", "not a folder"],
    );
    refused(
        &format!("storage \"file\" {{ path = \"/proc/nosuch\" }}\n{LISTENER}"),
        &["{home}/c.hcl:1: storage \"file\": ", "/proc/nosuch"],
    );
    refused(
        &inmem("seal \"nosuch\" {}"),
        &["{home}/c.hcl:2: provider not found: seal \"nosuch\"", "name one of these"],
    );
    refused(&inmem("default_lease_ttl = \"zz\""), &["{home}/c.hcl:2: default_lease_ttl: "]);
    refused(&inmem("log_level = \"zz\""), &["{home}/c.hcl:2: log_level: must be trace, debug"]);
    refused(&listener(""), &["{home}/c.hcl:2: listener: TLS is on", "tls_disable = true"]);
    refused(
        &listener(
            "address = \"127.0.0.1:0\" tls_cert_file = \"/nosuch\" tls_key_file = \"/nosuch\"",
        ),
        &["{home}/c.hcl:2: listener: cannot read tls_cert_file \"/nosuch\"", "check the path"],
    );
    let occupied = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = occupied.local_addr().unwrap().to_string();
    refused(
        &listener(&format!("address = \"{address}\" tls_disable = true")),
        &["{home}/c.hcl:2: listener: cannot listen on", &address, "another process"],
    );
}

#[test]
fn an_invalid_command_line_is_one_error_line() {
    let occupied = TcpListener::bind("127.0.0.1:0").unwrap();
    let dev = format!("server -dev -dev-listen-address={}", occupied.local_addr().unwrap());
    let terminal = Terminal::new("http://127.0.0.1:9", "");
    let output = terminal.run(&dev, "");
    assert_eq!(output.status.code(), Some(1));
    let fragments =
        ["-dev-listen-address: another process uses 127.0.0.1:", "give another address"];
    assert_eq!(terminal.mismatch(&String::from_utf8_lossy(&output.stderr), &fragments), None);
    terminal.check(&[
        fails(1, "server", &["A configuration is needed: -config=FILE"]),
        fails(1, "server x", &["Too many arguments"]),
        fails(
            1,
            "server -config=/nosuch.hcl",
            &["configuration from /nosuch.hcl: ", "check the path"],
        ),
        fails(
            1,
            "server -dev -dev-listen-address=foo",
            &["-dev-listen-address: the port is missing"],
        ),
        fails(1, "server -dev -log-level=zz", &["-log-level: must be trace, debug"]),
        fails(1, "server -dev -log-format=zz", &["-log-format: must be standard or json"]),
        fails(1, "server -dev-tls -config=c.hcl", &["c.hcl"]),
        ok(
            "server -h",
            &["strongroom server -dev", "-dev-root-token-id=<text>", "-dev-tls-cert-dir"],
        ),
    ]);
}

#[test]
fn a_dev_server_with_tls_prints_its_authority() {
    let free = free_address();
    let terminal = Terminal::new(&format!("https://{free}"), "root");
    let mut command = Command::new(binary());
    command.env_clear().env("HOME", terminal.home.path()).env("TMPDIR", terminal.home.path());
    command.args(["server", "-dev-tls", "-dev-root-token-id=root", "-log-level=error"]);
    command.arg("-dev-tls-san=a.test");
    command.arg(format!("-dev-listen-address={free}")).stdout(Stdio::piped());
    let mut server = KillOnDrop(command.spawn().unwrap());
    let printed = BufReader::new(server.0.stdout.take().unwrap()).lines();
    let line = printed.map(Result::unwrap).find(|line| line.contains("VAULT_CACERT"));
    let line = line.expect("the server prints it");
    let authority = line.split('\'').nth(1).expect("the file stands in quotes");

    let trusting = format!("STRONGROOM_CACERT={authority} kv put secret/a k=v");
    testkit::poll::block_until("the server answers", || {
        terminal.run(&trusting, "").status.success()
    });
    terminal.check(&[fails(1, "status", &["unknown authority", "VAULT_CACERT"])]);
    let accepts = |name: &str| {
        let line = format!("status -ca-cert={authority} -tls-server-name={name}");
        terminal.run(&line, "").status.success()
    };
    assert!(accepts("a.test") && !accepts("b.test"));
    let skipping = terminal.output("kv get -tls-skip-verify -field=k secret/a");
    assert_eq!(skipping, "v");
}

#[test]
fn the_export_hint_overrides_the_settings_for_another_server() {
    let home = tempfile::TempDir::new().unwrap();
    let mut command = Command::new(binary());
    command.env_clear().env("HOME", home.path()).env("TMPDIR", home.path());
    command.args(["server", "-dev-tls", "-log-level=error"]);
    command.arg(format!("-dev-listen-address={}", free_address())).stdout(Stdio::piped());
    let mut server = KillOnDrop(command.spawn().unwrap());

    let printed = BufReader::new(server.0.stdout.take().unwrap()).lines().map(Result::unwrap);
    let printed: Vec<_> = printed.take_while(|line| !line.starts_with("Root Token")).collect();
    let hint: Vec<_> = printed.iter().filter_map(|line| line.strip_prefix("    $ ")).collect();
    let hint = hint.join("\n");
    for name in ["VAULT_ADDR", "VAULT_CACERT"] {
        assert!(hint.contains(&format!("export {name}='")), "{hint}");
        assert_eq!(hint.matches(name).count(), 1, "{hint}");
    }

    let mut shell = Command::new("sh");
    shell.env_clear().env("HOME", home.path());
    let other = format!("http://{}", free_address());
    for prefix in client::settings::PREFIXES {
        let names = ["ADDR", "AGENT_ADDR", "CACERT"];
        shell.envs(names.map(|name| (format!("{prefix}{name}"), &other)));
    }

    let script = format!("{hint}\n\"$0\" kv put secret/a k=v");
    let output = shell.args(["-ec", &script]).arg(binary()).output().unwrap();
    assert!(output.status.success() && output.stderr.is_empty(), "{output:?}");

    // Some scripts run only the `export` lines.
    let exports: Vec<_> = hint.lines().filter(|line| line.starts_with("export ")).collect();
    let script = format!("{}\nVAULT_ADDR={other} \"$0\" status", exports.join("\n"));
    let mut shell = Command::new("sh");
    shell.env_clear().env("HOME", home.path()).env("VAULT_MAX_RETRIES", "0");
    let output = shell.args(["-ec", &script]).arg(binary()).output().unwrap();
    assert!(String::from_utf8_lossy(&output.stderr).contains(&other), "{output:?}");
}
