//! Tests of the server and the plugin commands with the plugins in `tests/contracts`, and with
//! files of other contract versions.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use serde_json::{Value, json};

use crate::{
    plugin::projects::Projects,
    support::{INMEM, TestServer, mount_kv, one_recovery_key, repository},
};

/// Compiles a frozen C source with the header of its version.
fn compile(projects: &Projects, source: &str) -> PathBuf {
    let library = projects.path(&format!("{}.so", source.replace('/', "-")));
    let mut compiler = Command::new("cc");
    compiler.args(["-std=c11", "-fPIC", "-fvisibility=hidden", "-shared", "-pthread", "-o"]);
    compiler.arg(&library).arg(repository().join("tests/contracts").join(source));
    assert!(compiler.status().unwrap().success());
    library
}

/// Writes a storage component without code, which exports empty interfaces of WIT 0.1.
fn component_of_wit_0_1(projects: &Projects) -> PathBuf {
    const HEADER: &[u8] = b"\0asm\x0d\0\x01\0";
    /// An instance section with one instance that has no exports.
    const INSTANCES: &[u8] = &[5, 3, 1, 1, 0];
    const EXPORT_SECTION: u8 = 11;
    /// The end of an export: instance number 0, without a type.
    const FIRST_INSTANCE: [u8; 3] = [5, 0, 0];

    let names = ["strongroom:plugin/provider@0.1.0", "strongroom:plugin/storage@0.1.0"];
    let mut exports = vec![names.len() as u8];
    for name in names {
        exports.extend([0, name.len() as u8]);
        exports.extend(name.bytes());
        exports.extend(FIRST_INSTANCE);
    }

    let path = projects.path("old.wasm");
    let section_start = [EXPORT_SECTION, exports.len() as u8];
    fs::write(&path, [HEADER, INSTANCES, &section_start, &exports].concat()).unwrap();
    path
}

/// Returns a library and a component of unsupported contracts, each with its expected error.
fn unsupported_files(projects: &Projects) -> [(PathBuf, &'static str); 2] {
    let source = "core/store/plugin-host/tests/native/faulty.c";
    let library = testkit::native::c(source, &["-DMANIFEST_ABI=\"0.2\""]).unwrap();
    [
        (library, "built for C ABI 0.2, but this server supports only C ABI 0.4; rebuild it"),
        (
            component_of_wit_0_1(projects),
            "built for WIT 0.1, but this server supports only WIT 0.2; rebuild it",
        ),
    ]
}

/// Returns a `plugin` stanza for a file.
fn stanza(projects: &Projects, labels: &str, file: &Path, more: &str) -> String {
    let info = projects.plugin(&format!("info -format=json {}", file.display())).exits(0);
    let info: Value = serde_json::from_str(&info.out).unwrap();
    format!(
        "plugin {labels} {{\n path = {}\n sha256 = {}\n {more}\n}}\n",
        info["path"], info["sha256"]
    )
}

#[tokio::test]
async fn a_server_runs_on_a_frozen_storage_and_a_frozen_seal() {
    let projects = Projects::new();
    let data = projects.path("data");
    fs::create_dir(&data).unwrap();
    let grant = format!("grant \"dir\" \"/data\" {{ path = {data:?} writable = true }}");
    let ledger = repository().join("tests/contracts/wit-0.2/ledger.wasm");
    let seal = compile(&projects, "abi-0.4/seal.c");
    let config = [
        stanza(&projects, "\"storage\" \"old\"", &ledger, &grant),
        stanza(&projects, "\"seal\" \"old\"", &seal, "trust = \"full\""),
        "storage \"old\" { path = \"/data\" }\n".to_owned(),
        format!("seal \"old\" {{ key_id = \"one\" key = \"{}\" }}\n", "5a".repeat(32)),
    ];
    let mut server = TestServer::with_config(&config.concat()).await;
    let keys = server.client(None).init(&one_recovery_key()).await.unwrap();
    server.active().await;
    let root = server.client(Some(&keys.root_token));
    mount_kv(&root).await;
    for (path, number) in [("kv/a", 1), ("kv/a", 2), ("kv/b", 3)] {
        root.write(path, &json!({"n": number})).await.unwrap();
    }
    root.delete("kv/b").await.unwrap();

    server.kill_and_restart().await;
    server.active().await;
    let root = server.client(Some(&keys.root_token));
    assert_eq!(root.read("kv/a").await.unwrap().unwrap().data(), Some(&json!({"n": 2})));
    assert_eq!(root.list("kv").await.unwrap(), ["a"]);
}

#[test]
fn the_commands_accept_a_frozen_library() {
    let projects = Projects::new();
    let file = compile(&projects, "abi-0.4/storage.c").display().to_string();

    projects.plugin(&format!("doctor -load {file}")).exits(0).prints(&["it loads"]);
    let tested = projects.plugin(&format!("test -volatile -only=A,Y01 {file}"));
    tested.exits(0).prints(&["A02 pass", "Y01 pass", " 0 failed"]);
}

#[tokio::test]
async fn the_server_and_the_commands_name_an_unsupported_contract() {
    let projects = Projects::new();
    let mut server = TestServer::with_config(INMEM).await;
    assert!(server.stop().success());
    let without_plugin = fs::read_to_string(server.config()).unwrap();

    for (file, error) in unsupported_files(&projects) {
        let plugin = stanza(&projects, "\"storage\" \"old\"", &file, "trust = \"full\"");
        fs::write(server.config(), format!("{without_plugin}\n{plugin}")).unwrap();
        assert!(!server.starts().await);
        server.logged(error).await;

        let file = file.display();
        for command in ["doctor", "test -volatile", "bench"] {
            let output = projects.plugin(&format!("{command} {file}")).prints(&[error]);
            assert_ne!(output.code, 0, "{command}");
        }

        projects.plugin(&format!("doctor {file}")).prints(&["\"strongroom plugin update\""]);

        // These commands only describe files, so they succeed.
        projects.plugin(&format!("info {file}")).exits(0).prints(&[error]);
        let list = format!("list -format=json -config={}", server.config().display());
        projects.plugin(&list).exits(0).prints(&[error]);
    }
}
