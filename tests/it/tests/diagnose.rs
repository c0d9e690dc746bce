//! Tests of `operator diagnose`.

mod declared;
mod services;
mod take_over;

use std::{
    collections::BTreeMap,
    fs,
    net::TcpListener,
    path::{Path, PathBuf},
    process::{Command, Output},
};

use serde_json::{Value, json};
use tempfile::TempDir;

use crate::{
    cluster::raft::preloaded_library,
    life::certificate::issue,
    support::{
        FILE, INMEM, RAFT, TestServer, binary, cluster_listener, free_address, mount_kv, repository,
    },
};

/// Exit code and JSON output of the command.
pub(crate) struct Report {
    code: i32,
    json: Value,
}

impl Report {
    /// Asserts that a check with this name has this status, and this text in its message. `status`
    /// may list several, as in `ok|warn`.
    #[track_caller]
    pub(crate) fn expect(&self, name: &str, status: &str, text: &str) -> &Self {
        let matches = |check: &Value| {
            check["name"] == name
                && status.split('|').any(|status| check["status"] == status)
                && check["message"].as_str().unwrap().contains(text)
        };
        let found = self.json["children"].as_array().unwrap().iter().any(matches);
        assert!(found, "no {status} of {name} with {text:?} in {:#}", self.json);
        self
    }

    #[track_caller]
    pub(crate) fn exits_with(&self, code: i32) -> &Self {
        assert_eq!(self.code, code, "{:#}", self.json);
        self
    }
}

fn run(flags: &[&str], variables: &[(&str, String)]) -> Output {
    let mut command = Command::new(binary());
    command.env_clear().envs(variables.iter().cloned());
    command.args(["operator", "diagnose"]).args(flags).output().unwrap()
}

/// Runs the command on a configuration. Without a terminal, standard error may contain only the
/// progress of a slow compilation.
pub(crate) fn diagnose(config: &Path, flags: &[&str], variables: &[(&str, String)]) -> Report {
    let config = format!("-config={}", config.display());
    let output = run(&[&[config.as_str(), "-format=json"], flags].concat(), variables);
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(stderr.lines().all(|line| line.starts_with("compiling the plugin")), "{stderr}");
    let json = serde_json::from_slice(&output.stdout).unwrap();
    Report { code: output.status.code().unwrap(), json }
}

/// Writes a configuration. `{folder}` stands for the folder.
fn write(folder: &Path, text: &str) -> PathBuf {
    let path = folder.join("diagnosed.hcl");
    fs::write(&path, text.replace("{folder}", folder.to_str().unwrap())).unwrap();
    path
}

fn listener(address: &str) -> String {
    format!(
        "listener \"tcp\" {{\n address = \"{address}\"\n{} tls_cert_file = \"{{folder}}/cert.pem\"\n \
         tls_key_file = \"{{folder}}/key.pem\"\n}}\n",
        cluster_listener()
    )
}

/// Returns all files and folders below a folder, with the content of the files.
fn contents(folder: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut all = BTreeMap::new();
    for path in fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()) {
        if path.is_dir() {
            all.extend(contents(&path));
        }
        all.insert(path.clone(), fs::read(path).unwrap_or_default());
    }
    all
}

#[test]
fn a_good_configuration_passes_and_nothing_is_created() {
    let folder = TempDir::new().unwrap();
    issue(folder.path(), 1);
    let seal =
        format!("seal \"static\" {{ current_key_id = \"a\" current_key = \"{:064}\" }}\n", 7);
    let config = write(folder.path(), &format!("{RAFT}{seal}{}", listener(&free_address())));
    let before = contents(folder.path());
    let harmless = [("AWS_REGION", "eu-west-1\n".to_owned())];
    // The speed of the disk and the limits depend on the machine.
    diagnose(&config, &["-skip=disk", "-skip=Check Operating System"], &harmless)
        .exits_with(0)
        .expect("Parse Configuration", "ok", "AWS_REGION ends with a line break")
        .expect("Check Storage", "ok", "storage \"raft\"")
        .expect("Check Disk", "skipped", "as requested")
        .expect("Check Cluster Address", "ok", "https://127.0.0.1:")
        .expect("Check Autounseal Encryption", "ok", "wraps and unwraps")
        .expect("Start Listeners", "ok", "are free")
        .expect("Check Listener TLS", "ok", "valid for 127.0.0.1");

    let output = run(&[&format!("-config={}", config.display())], &[]);
    let text = String::from_utf8(output.stdout).unwrap();
    assert!(text.starts_with("[ success ] Parse Configuration: "), "{text}");
    assert!(text.contains("] Check Disk: ") && text.contains("\nFailures: 0, "), "{text}");
    assert!(
        text.lines().all(|line| line.chars().count() <= 80) && !text.contains('\x1b'),
        "{text}"
    );
    assert_eq!(contents(folder.path()), before);
}

#[test]
fn unknown_keys_are_failures() {
    let folder = TempDir::new().unwrap();
    let storage = "storage \"raft\" { path = \"{folder}/data\"\n";
    for (rest, code, check, text) in [
        ("} log_levle = 1", 4, "Parse Configuration", "diagnosed.hcl:2: log_levle: is not a known"),
        ("nod_id = 1 }", 1, "Check Storage", "diagnosed.hcl:2: "),
    ] {
        let config = write(folder.path(), &format!("{storage}{rest}"));
        diagnose(&config, &[], &[]).exits_with(code).expect(check, "fail", text);
    }
}

#[test]
fn one_run_names_all_problems() {
    let (folder, other) = (TempDir::new().unwrap(), TempDir::new().unwrap());
    issue(folder.path(), 1);
    issue(other.path(), 2);
    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    let text = format!(
        "storage \"raft\" {{ path = \"{{folder}}/cert.pem/data\" }}\nlog_requests_level = \"info\"\n\
         seal \"static\" {{ current_key_id = \"a\" current_key = \"canary\" }}\n\
         pid_file = \"{{folder}}/run/pid\"\napi_addr = \"https://other.example:1\"\n{}",
        listener(&taken.local_addr().unwrap().to_string())
    );
    std::thread::spawn(move || taken.incoming().for_each(drop));
    let config = write(folder.path(), &text);
    let report = diagnose(&config, &[], &[]);
    report
        .exits_with(1)
        .expect("Parse Configuration", "warn", "log_requests_level has no effect")
        .expect("Check Operating System", "warn", "pid_file")
        .expect("Check Storage", "fail", "is not a folder")
        .expect("Check Autounseal Encryption", "fail", "current_key")
        .expect("Start Listeners", "fail", "another process uses")
        .expect("Check Listener TLS", "warn", "not valid for other.example");
    assert!(report.json["status"] == "fail" && !report.json.to_string().contains("canary"));
    let ca = format!("-ca-cert={}/cert.pem", other.path().display());
    diagnose(&config, &[&ca], &[]).expect("Check Listener TLS", "fail", "does not lead to");
}

#[test]
fn two_listeners_cannot_share_a_port() {
    let (folder, address) = (TempDir::new().unwrap(), free_address());
    let config =
        write(folder.path(), &format!("{INMEM}{}{}", listener(&address), listener(&address)));
    diagnose(&config, &[], &[]).expect("Start Listeners", "fail", &format!("uses {address} twice"));
}

#[test]
fn exit_codes_are_those_of_vault() {
    let folder = TempDir::new().unwrap();
    let config = write(folder.path(), INMEM);
    diagnose(&config, &[], &[]).exits_with(2).expect("Check Storage", "warn", "loses all data");
    let flag = format!("-config={}", config.display());
    for flags in [&[][..], &["-nosuch"], &[&flag, "-skip=nosuch"], &[&flag, "-timeout=0"]] {
        let output = run(flags, &[]);
        assert!(output.status.code() == Some(3) && !output.stderr.is_empty(), "{output:?}");
    }
    diagnose(&folder.path().join("none"), &[], &[]).exits_with(4);
    let broken = diagnose(&write(folder.path(), "storage {{"), &[], &[]);
    broken.exits_with(4).expect("Parse Configuration", "fail", "diagnosed.hcl: At 1:");
}

#[test]
fn a_slow_disk_is_a_warning_and_a_hanging_disk_a_failure() {
    let folder = TempDir::new().unwrap();
    let config = write(folder.path(), FILE);
    let home = folder.path().display().to_string();
    let variables = [("LD_PRELOAD", preloaded_library().to_owned()), ("HOME", home)];
    fs::write(folder.path().join("sync-millis"), "400").unwrap();
    diagnose(&config, &[], &variables).exits_with(2).expect("Check Disk", "warn", "for a sync");
    fs::write(folder.path().join("sync-millis"), "600000").unwrap();
    let report = diagnose(&config, &["-timeout=1s"], &variables);
    report.exits_with(1).expect("Check Disk", "fail", "did not answer within 1s");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_data_and_a_running_server_stay_untouched() {
    for storage in [RAFT, FILE] {
        let (mut server, root, _keys) =
            TestServer::unsealed_with_listener(storage, &cluster_listener()).await;
        mount_kv(&root).await;
        diagnose(server.config(), &[], &[])
            .exits_with(2)
            .expect("Check Storage", "ok", "can use")
            .expect("Start Listeners", "warn", "a Strongroom server already listens");
        diagnose(server.config(), &["-skip=listener,tls,disk,system"], &[]).exits_with(0);
        root.write("kv/a", &json!({"b": "c"})).await.unwrap();

        server.signal("KILL");
        server.ended();
        let before = contents(server.folder());
        diagnose(server.config(), &[], &[]).expect("Start Listeners", "ok", "free");
        assert!(contents(server.folder()) == before);
        if storage == RAFT {
            let renamed = [("VAULT_RAFT_NODE_ID", "other".to_owned())];
            let report = diagnose(server.config(), &[], &renamed);
            report.expect("Check Storage", "fail", "belongs to the node");
        }
    }
}

#[test]
fn the_data_of_vault_is_refused() {
    let folder = TempDir::new().unwrap();
    fs::create_dir_all(folder.path().join("data/core")).unwrap();
    for name in ["_keyring", "_mounts"] {
        fs::write(folder.path().join("data/core").join(name), "{}").unwrap();
    }
    for storage in [RAFT, FILE] {
        let report = diagnose(&write(folder.path(), storage), &[], &[]);
        report.expect("Check Storage", "fail", "data of Vault or OpenBao");
    }
}

#[test]
fn plugins_are_loaded_and_used() {
    let folder = TempDir::new().unwrap();
    let path = repository().join("tests/components/storage-rust-mem.wasm");
    let digest = hex::encode(crypto::sha256(&fs::read(&path).unwrap()));
    let report = |digest: &str| {
        let text = format!(
            "plugin \"storage\" \"mem\" {{\n path = {path:?}\n sha256 = \"{digest}\"\n}}\n\
             storage \"mem\" {{}}\n"
        );
        let home = [("HOME", folder.path().display().to_string())];
        diagnose(&write(folder.path(), &text), &[], &home)
    };
    report(&digest).expect("Check Storage", "ok", "storage \"mem\" answers");
    report(&"0".repeat(64)).exits_with(1).expect("Load Plugins", "fail", &digest);
    assert_eq!(contents(folder.path()).len(), 1);
}
