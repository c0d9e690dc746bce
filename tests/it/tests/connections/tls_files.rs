//! Tests of listeners, joins and the command line with certificates and keys that `openssl` writes.

use std::{
    fs,
    io::Write,
    path::Path,
    process::{Command, Output, Stdio},
    time::{Duration, Instant},
};

use client::InitRequest;
use tempfile::TempDir;

use crate::support::{INMEM, KillOnDrop, TestServer, binary, free_address, serve};

const NEW_KEY: &str = "-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes";
const PASSPHRASE: &str = "STRONGROOM_TLS_KEY_PASSPHRASE";

fn openssl(folder: &Path, arguments: &str) -> Output {
    let mut command = Command::new("openssl");
    command.args(arguments.split(' ')).current_dir(folder).stdin(Stdio::null()).output().unwrap()
}

/// Creates a folder with these files:
///
/// - `ca.pem` and `ca.key`: an authority that is also valid for 127.0.0.1
/// - `cert.pem` and `key.pem`: a certificate of this authority, for servers only
/// - `v1.pem`: a certificate of version 1 for the same key
/// - `locked.pem`: this key with the passphrase `secret`
fn pki() -> TempDir {
    let folder = TempDir::new().unwrap();
    let name = "subjectAltName=IP:127.0.0.1";
    fs::write(folder.path().join("ext"), format!("{name}\nextendedKeyUsage=serverAuth")).unwrap();
    let sign = "x509 -req -in csr -CA ca.pem -CAkey ca.key -set_serial 2";
    for arguments in [
        &format!("req -x509 {NEW_KEY} -subj /CN=ca -addext {name} -keyout ca.key -out ca.pem"),
        &format!("req {NEW_KEY} -subj /CN=node -keyout key.pem -out csr"),
        &format!("{sign} -extfile ext -out cert.pem"),
        &format!("{sign} -out v1.pem"),
        "pkey -in key.pem -traditional -aes256 -passout pass:secret -out locked.pem",
    ] {
        assert!(openssl(folder.path(), arguments).status.success(), "{arguments}");
    }
    folder
}

/// A server process with a TLS listener, whose files are in its working folder.
struct Process<'a> {
    child: KillOnDrop,
    folder: &'a Path,
    address: String,
}

impl<'a> Process<'a> {
    /// Starts the process. Its standard input gets `input` and stays open.
    fn spawn(folder: &'a Path, cert: &str, key: &str, keys: &str, input: &str) -> Self {
        let address = free_address();
        configure(folder, &address, cert, key, keys);
        let log = fs::File::create(folder.join("log")).unwrap();
        let mut command = serve(&folder.join("server.hcl"));
        command.env_clear().current_dir(folder).stdin(Stdio::piped());
        let mut child = command.stdout(log.try_clone().unwrap()).stderr(log).spawn().unwrap();
        child.stdin.as_mut().unwrap().write_all(input.as_bytes()).unwrap();
        Self { child: KillOnDrop(child), folder, address }
    }

    fn start(folder: &'a Path, cert: &str, key: &str, keys: &str, input: &str) -> Self {
        let mut process = Self::spawn(folder, cert, key, keys, input);
        process.logged("server started", 1);
        process
    }

    /// Waits until the log has a text `count` times.
    fn logged(&mut self, text: &str, count: usize) {
        let start = Instant::now();
        loop {
            let runs = self.child.0.try_wait().unwrap().is_none();
            let log = fs::read_to_string(self.folder.join("log")).unwrap();
            if log.matches(text).count() >= count {
                return;
            }
            assert!(runs && start.elapsed().as_secs() < 120, "{text:?} is not in:\n{log}");
            std::thread::sleep(Duration::from_millis(20));
        }
    }

    fn signal(&self, name: &str) {
        let id = self.child.0.id().to_string();
        assert!(Command::new("kill").args([name, &id]).status().unwrap().success());
    }

    /// Returns what OpenSSL's client prints about a handshake.
    fn handshake(&self, options: &str) -> String {
        let arguments = format!("s_client -connect {} {options}", self.address);
        String::from_utf8_lossy(&openssl(self.folder, &arguments).stdout).replace(" = ", "=")
    }

    /// Runs `strongroom status` and returns all its output.
    fn status(&self, flags: &str) -> String {
        let mut command = Command::new(binary());
        command.arg("status").args(flags.split(' ')).current_dir(self.folder).env_clear();
        command.env("VAULT_ADDR", format!("https://{}", self.address)).env("HOME", self.folder);
        let output = command.env("VAULT_MAX_RETRIES", "0").env(PASSPHRASE, "secret").output();
        let output = output.unwrap();
        String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
    }
}

fn configure(folder: &Path, address: &str, cert: &str, key: &str, keys: &str) {
    let text = format!(
        "{INMEM}listener \"tcp\" {{\n address = \"{address}\"\n tls_cert_file = \"{cert}\"\n \
         tls_key_file = \"{key}\"\n {keys}\n}}\n"
    );
    fs::write(folder.join("server.hcl"), text).unwrap();
}

#[track_caller]
fn assert_has(text: &str, part: &str) {
    assert!(text.contains(part), "{part:?} is not in:\n{text}");
}

#[test]
fn a_chain_with_a_byte_order_mark_and_glued_blocks_is_served_whole() {
    let folder = pki();
    let read = |name| fs::read_to_string(folder.path().join(name)).unwrap();
    let chain = format!("\u{feff}{}{}", read("cert.pem").trim(), read("ca.pem").trim());
    fs::write(folder.path().join("chain.pem"), &chain).unwrap();
    let utf16: Vec<_> = chain.encode_utf16().flat_map(u16::to_le_bytes).collect();
    fs::write(folder.path().join("utf16.pem"), utf16).unwrap();
    let server = Process::start(folder.path(), "chain.pem", "key.pem", "", "");
    assert_eq!(server.handshake("-showcerts").matches("BEGIN CERTIFICATE").count(), 2);
    for file in ["ca.pem", "cert.pem", "utf16.pem"] {
        assert_has(&server.status(&format!("-ca-cert={file}")), "Initialized");
        assert_has(&server.status(&format!("-ca-path={file}")), "Initialized");
    }
    assert_has(&server.status("-ca-cert=ca.pem -tls-server-name=127.0.0.1"), "Initialized");
    for name in ["127.0.0.2", "other.example"] {
        let output = server.status(&format!("-ca-cert=cert.pem -tls-server-name={name}"));
        assert_has(&output, &format!("not valid for {name}, but only for 127.0.0.1"));
    }
}

#[test]
fn settings_of_old_systems_start_without_weak_algorithms() {
    let folder = pki();
    let keys = "tls_min_version = \"tls11\" tls_cipher_suites = \
                \"TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305,TLS_ECDHE_ECDSA_WITH_AES_256_CBC_SHA\"";
    let mut server = Process::start(folder.path(), "v1.pem", "key.pem", keys, "");
    server.logged("tls_min_version is raised to tls12", 1);
    server.logged("TLS_ECDHE_ECDSA_WITH_AES_256_CBC_SHA is weak", 1);
    assert_has(&server.handshake("-tls1_1 -cipher ALL@SECLEVEL=0"), "Cipher is (NONE)");
    server.logged("TLS 1.1 and older are not secure", 1);
    assert_has(&server.handshake("-tls1_2"), "Cipher is ECDHE-ECDSA-CHACHA20-POLY1305");
    assert_has(&server.handshake("-tls1_2 -cipher ECDHE-ECDSA-AES256-SHA"), "Cipher is (NONE)");
    assert_has(&server.status("-tls-skip-verify"), "Initialized");
    assert_has(&server.status("-ca-cert=ca.pem"), "it has no host in its subjectAltName");
}

#[test]
fn a_short_key_is_refused_with_its_size() {
    let folder = TempDir::new().unwrap();
    openssl(folder.path(), "req -x509 -newkey rsa:1024 -nodes -subj /CN=a -keyout key -out cert");
    let mut server = Process::spawn(folder.path(), "cert", "key", "", "");
    server.logged("RSA key of 1024 bits, which is not secure; create a key of at least 2048", 1);
    assert_eq!(server.child.0.wait().unwrap().code(), Some(1));
}

#[test]
fn the_passphrase_of_a_key_is_read_once_from_standard_input() {
    let folder = pki();
    let spawn = |input| Process::spawn(folder.path(), "cert.pem", "locked.pem", "", input);
    spawn("wrong\n").logged("the passphrase of the private key is wrong", 1);
    let mut waiting = spawn("");
    waiting.logged("from standard input", 1);
    waiting.signal("-TERM");
    waiting.logged(&format!("set the variable {PASSPHRASE}"), 1);
    let mut server = spawn("secret\r\n");
    server.logged("server started", 1);
    fs::copy(folder.path().join("v1.pem"), folder.path().join("cert.pem")).unwrap();
    assert_has(&server.status("-ca-cert=ca.pem"), "Initialized");
    server.signal("-HUP");
    server.logged("reload finished", 1);
    assert_has(&server.status("-ca-cert=ca.pem"), "it has no host in its subjectAltName");

    // The restart check reaches the PID file only after it has decrypted the key.
    let config = folder.path().join("server.hcl");
    fs::write(&config, fs::read_to_string(&config).unwrap() + "\npid_file = \"no/pid\"").unwrap();
    server.logged("would fail: cannot write the pid_file", 1);
}

#[test]
fn a_reload_applies_new_paths_and_warns_of_other_changes() {
    let folder = pki();
    let mut server = Process::start(folder.path(), "cert.pem", "key.pem", "", "");
    assert_has(&server.handshake("-tls1_3"), "subject=CN=node");
    for (count, (key, keys)) in
        [("ca.key", ""), ("none", ""), ("ca.key", "redact_version = true")].iter().enumerate()
    {
        configure(folder.path(), &server.address, "ca.pem", key, keys);
        server.signal("-HUP");
        server.logged("reload finished", count + 1);
        assert_has(&server.handshake("-tls1_3"), "subject=CN=ca");
        let log = fs::read_to_string(folder.path().join("log")).unwrap();
        assert_eq!(log.contains("restart the server"), count == 2, "{log}");
    }
    server.logged("cannot read tls_key_file", 1);
    configure(folder.path(), &free_address(), "ca.pem", "ca.key", "");
    server.signal("-HUP");
    server.logged("restart the server to close it", 1);
    server.logged("restart the server to open it", 1);
}

#[test]
fn required_client_certificates_are_verified() {
    let folder = pki();
    let keys = "tls_client_ca_file = \"ca.pem\" tls_require_and_verify_client_cert = true";
    let mut server = Process::start(folder.path(), "ca.pem", "ca.key", keys, "");
    let flags = |cert| format!("-ca-cert=ca.pem -client-cert={cert} -client-key=locked.pem");
    assert_has(&server.status(&flags("v1.pem")), "Initialized");
    assert!(!server.status(&flags("cert.pem")).contains("Initialized"));
    server.logged("a client clientAuth", 1);
    assert!(!server.status("-ca-cert=ca.pem").contains("Initialized"));
}

/// The first node's certificate is its own authority. The second node shows a certificate that is
/// not for clients, and whose key has a passphrase.
#[tokio::test]
async fn a_node_joins_with_the_files_of_its_listener() {
    let files = pki();
    let start = async |cert: &str, key: &str, join: &str| {
        let folder = TempDir::new().unwrap();
        for (from, to) in [(cert, "cert.pem"), (key, "key.pem"), ("ca.pem", "ca.pem")] {
            fs::copy(files.path().join(from), folder.path().join(to)).unwrap();
        }
        let text = format!(
            "storage \"raft\" {{\n path = \"{{folder}}/data\"\n node_id = \"{cert}\"\n{join}}}\n\
             seal \"static\" {{\n current_key_id = \"1\"\n current_key = \"{}\"\n}}\n",
            "0123456789abcdef".repeat(4)
        );
        let cluster = free_address();
        let listener = format!(
            " cluster_address = \"{cluster}\"\n tls_client_ca_file = \"{{folder}}/ca.pem\""
        );
        let variables = vec![(PASSPHRASE, "secret".to_owned())];
        let node = TestServer::launch_secured(folder, free_address(), &text, &listener, variables);
        node.ready().await;
        node
    };
    let first = start("ca.pem", "ca.key", "").await;
    first.client(None).init(&InitRequest::default()).await.unwrap();
    first.active().await;
    let join = format!(
        " retry_join {{\n leader_api_addr = \"{}\"\n leader_ca_cert_file = \"{{folder}}/ca.pem\"\n \
         leader_client_cert_file = \"{{folder}}/cert.pem\"\n \
         leader_client_key_file = \"{{folder}}/key.pem\"\n }}\n",
        first.url()
    );
    let second = start("cert.pem", "locked.pem", &join).await;
    second
        .until("join", async |client| client.seal_status().await.is_ok_and(|it| !it.sealed))
        .await;
}
