//! Tests of `plugin push` and `plugin install` with Debian's `docker-registry`.

mod hosted;

use std::{
    fs::{self, File},
    net::TcpStream,
    path::PathBuf,
    process::Command,
};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use serde_json::{Value, json};
use testkit::{authority::Authority, forward_proxy::ForwardProxy, poll};

use crate::{
    plugin::projects::{CommandOutput, Lang, Projects},
    support::{KillOnDrop, TestServer, free_address, repository},
};

const PASSWORD: &str = "password-of-the-registry";
/// The user `author` with [`PASSWORD`], hashed with bcrypt.
const HTPASSWD: &str = "author:$2b$04$CHW.YuFmT4fLw/8dIplVZezSdodFOgdvUjjH.992mChZlDNwdsV4a\n";

/// A registry, and a folder in which the commands run.
struct Registry {
    _process: KillOnDrop,
    address: String,
    authority: Authority,
    projects: Projects,
    /// Flags with which the commands reach the registry.
    flags: String,
}

impl Registry {
    /// Starts a registry. A secured one has TLS and demands a login.
    fn start(is_secured: bool) -> Self {
        let (authority, address) = (Authority::default(), free_address());
        let path = |name| authority.path(name);
        let mut config = json!({
            "version": 0.1,
            "storage": {"filesystem": {"rootdirectory": path("data")}},
            "http": {"addr": address},
        });
        let mut flags = "-plain-http".to_owned();
        if is_secured {
            authority.issue("server", "root", "/CN=registry", &["subjectAltName=IP:127.0.0.1"]);
            fs::write(path("htpasswd"), HTPASSWD).unwrap();
            config["http"]["tls"] =
                json!({"certificate": path("server.pem"), "key": path("server.key")});
            config["auth"] = json!({"htpasswd": {"realm": "test", "path": path("htpasswd")}});
            flags = format!("-ca-cert={}", path("root.pem").display());
        }
        fs::write(path("config.yml"), config.to_string()).unwrap();
        let log = File::create(path("log")).unwrap();
        let mut command = Command::new("docker-registry");
        command.arg("serve").arg(path("config.yml")).stdout(log.try_clone().unwrap()).stderr(log);
        let process = KillOnDrop(command.spawn().unwrap());
        poll::retry(|| TcpStream::connect(&address).map_err(|_| authority.read("log")));
        Self { _process: process, address, authority, projects: Projects::new(), flags }
    }

    /// Runs a subcommand of `plugin`. `HOST` in its arguments stands for the registry.
    fn run(&self, command: &str, arguments: &str, password: Option<&str>) -> CommandOutput {
        let line = format!("{command} {} {}", self.flags, arguments.replace("HOST", &self.address));
        self.projects.run(&line, |command| {
            command.env("DOCKER_CONFIG", self.projects.path("docker"));
            command.env("STRONGROOM_REGISTRY_USERNAME", password.map_or("", |_| "author"));
            command.env("STRONGROOM_REGISTRY_PASSWORD", password.unwrap_or_default());
        })
    }

    /// Publishes a file, and returns its reference with the digest.
    fn push(&self, file: &str, target: &str) -> String {
        let pushed = self.run("push", &format!("-format=json {file} {target}"), Some(PASSWORD));
        let pushed: Value = serde_json::from_str(&pushed.exits(0).out).unwrap();
        pushed["reference"].as_str().unwrap().to_owned()
    }

    /// Returns the file in which the registry keeps the bytes with this digest.
    fn blob(&self, digest: &str) -> PathBuf {
        self.authority
            .path(&format!("data/docker/registry/v2/blobs/sha256/{}/{digest}/data", &digest[..2]))
    }

    /// Puts bytes into the repository `store` without the API, and returns their digest.
    fn store(&self, folder: &str, bytes: &[u8]) -> String {
        let digest = hex::encode(crypto::sha256(bytes));
        let link =
            format!("data/docker/registry/v2/repositories/store/{folder}/sha256/{digest}/link");
        let name = format!("sha256:{digest}");
        for (path, content) in
            [(self.blob(&digest), bytes), (self.authority.path(&link), name.as_bytes())]
        {
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, content).unwrap();
        }
        digest
    }

    fn files(&self, folder: &str) -> usize {
        fs::read_dir(self.projects.path(folder)).unwrap().count()
    }
}

fn component() -> String {
    repository().join("tests/components/storage-rust-mem.wasm").display().to_string()
}

#[test]
fn a_push_follows_the_proxy_rules_of_the_seals() {
    let registry = Registry::start(false);
    let proxy = ForwardProxy::start();
    let hidden = registry.address.replace("127.0.0.1", "registry.invalid");

    for (host, is_proxied) in [(&registry.address, false), (&hidden, true)] {
        let line = format!("push -plain-http {} {host}/mem:1", component());
        let pushed = registry.projects.run(&line, |command| {
            command.env("HTTP_PROXY", format!("socks5://{}", proxy.address()));
            command.env("NO_PROXY", "registry.invalid:1");
        });

        pushed.exits(0);
        assert_eq!(proxy.take().pop().map(|it| it.target), is_proxied.then(|| host.clone()));
    }
}

#[tokio::test]
async fn a_server_runs_an_installed_plugin() {
    let registry = Registry::start(true);
    let file = component();
    for password in [None, Some("wrong-password")] {
        let refused = registry.run("push", &format!("{file} HOST/team/mem:1"), password).exits(1);
        assert!(!refused.prints(&["STRONGROOM_REGISTRY_PASSWORD"]).err.contains("wrong-password"));
    }
    let untrusted = registry.projects.plugin(&format!("push {file} {}/mem:1", registry.address));
    untrusted.exits(1).prints(&["certificate", "-ca-cert"]);
    let reference = registry.push(&file, "HOST/team/mem:1");

    let login = STANDARD.encode(format!("author:{PASSWORD}"));
    let logins = json!({"auths": {"other.example.com": {}, &registry.address: {"auth": login}}});
    fs::create_dir(registry.projects.path("docker")).unwrap();
    fs::write(registry.projects.path("docker/config.json"), logins.to_string()).unwrap();
    let installed = registry.run("install", &format!("-format=json {reference}"), None).exits(0);
    let installed: Value = serde_json::from_str(&installed.out).unwrap();
    assert_eq!(fs::read(installed["path"].as_str().unwrap()).unwrap(), fs::read(file).unwrap());
    let config =
        format!("{}\ndisable_plugin_cache = true\n", installed["stanza"].as_str().unwrap());
    let (_server, root, _) = TestServer::unsealed(&config).await;
    let status =
        root.read(&format!("sys/plugins/runtime/{}", installed["name"].as_str().unwrap())).await;
    assert_eq!(status.unwrap().unwrap().data().unwrap()["sha256"], installed["sha256"]);
}

#[test]
fn only_the_bytes_of_the_digest_are_installed() {
    let registry = Registry::start(false);
    let install = |arguments: &str| registry.run("install", &format!("{arguments} plugins"), None);
    let library = registry.projects.build("storage", Lang::C);
    let bytes = fs::read(&library.path).unwrap();
    let first = registry.push(&library.path, "HOST/store:1");
    install(&first).exits(1).prints(&["cannot write to the folder plugins"]);
    fs::create_dir(registry.projects.path("plugins")).unwrap();
    install("HOST/store:1").exits(1).prints(&["needs a digest", &first]);
    install("store:1").exits(1).prints(&["is not a valid reference"]);
    install(&format!("HOST/store@sha256:{}", "0".repeat(64)))
        .exits(1)
        .prints(&["manifest unknown"]);

    // The tag moves to another file, and the digest keeps the first one.
    let longer = [&bytes[..], b"more"].concat();
    fs::write(registry.projects.path("longer.so"), &longer).unwrap();
    let second = registry.push("longer.so", "HOST/store:1");
    let (blob, mut changed) = (registry.blob(&hex::encode(crypto::sha256(&bytes))), bytes.clone());
    *changed.last_mut().unwrap() ^= 1;
    fs::write(&blob, changed).unwrap();
    install(&first).exits(1).prints(&["is damaged, so nothing was installed"]);
    assert_eq!(registry.files("plugins"), 0);
    fs::write(&blob, &bytes).unwrap();

    let installed = || fs::read(registry.projects.path("plugins/c-storage.so")).unwrap();
    for _ in 0..2 {
        install(&first).exits(0).prints(&["plugins/c-storage.so", "trust  = \"full\""]);
    }
    install(&second).exits(1).prints(&["with different content; add -replace"]);
    assert_eq!(installed(), bytes);
    install(&format!("-replace {second}")).exits(0);
    assert_eq!((installed(), registry.files("plugins")), (longer, 1));
}

#[test]
fn a_plugin_cannot_choose_where_it_is_installed() {
    let registry = Registry::start(false);
    let library = fs::read(registry.projects.build("storage", Lang::C).path).unwrap();
    let (name, mut hostile) = (b"\"c-storage\"", library.clone());
    for at in memchr::memmem::find_iter(&library, name) {
        hostile[at..at + name.len()].copy_from_slice(b"\"../outer1\"");
    }
    fs::write(registry.projects.path("hostile.so"), &hostile).unwrap();
    let refusal = "the name \"../outer1\"";
    registry.run("push", "hostile.so HOST/store:1", None).exits(1).prints(&[refusal]);

    // Another tool can publish such a file. This one replaces the file of a published plugin.
    fs::write(registry.projects.path("harmless.so"), &library).unwrap();
    let harmless = registry.push("harmless.so", "HOST/store:1");
    let manifest = fs::read_to_string(registry.blob(harmless.rsplit(':').next().unwrap())).unwrap();
    let manifest = manifest
        .replace(&hex::encode(crypto::sha256(&library)), &registry.store("_layers", &hostile));
    let digest = registry.store("_manifests/revisions", manifest.as_bytes());
    fs::create_dir(registry.projects.path("plugins")).unwrap();
    let installed = registry.run("install", &format!("HOST/store@sha256:{digest} plugins"), None);
    installed.exits(1).prints(&[refusal]);
    assert!(registry.files("plugins") == 0 && !registry.projects.path("outer1.so").exists());
}
