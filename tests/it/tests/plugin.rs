//! Tests of the tools for plugin authors: creating, building, testing and inspecting plugins.

mod anonymous_seal;
mod connections;
mod contracts;
mod diagnosis;
mod go;
mod http_client;
mod installed;
mod instances;
pub(crate) mod kms;
mod limits;
mod printed;
pub(crate) mod projects;
mod real_server;
mod registry;
mod rejected_login;
mod releases;
mod sdk_version;
mod server_lock;
mod stanzas;
mod suite;
pub(crate) mod tutorial;
pub(crate) mod verdicts;

use std::{fs, path::Path};

use client::InitRequest;
use serde_json::{Value, json};

use crate::{
    plugin::{
        kms::Kms,
        projects::{BuiltPlugin, Lang, Projects, ask_server},
    },
    support::{TestServer, mount_kv, one_recovery_key, repository},
};

/// The kind of a project with a storage that uses the HA lock of the server.
const BOTH: &str = "storage,ha-lock";

/// Creates and builds a plugin project, runs the conformance suite on it, and starts a server with
/// it.
async fn check(kind: &str, lang: Lang) {
    check_in(Projects::new(), kind, lang).await;
}

async fn check_in(projects: Projects, kind: &str, lang: Lang) {
    if !lang.is_installed() {
        return;
    }
    let mut built = projects.build(kind, lang);
    // These seals need a KMS. Their templates contain a small one.
    let kms = (kind == "seal" && matches!(lang.word(), "python" | "rust")).then(Kms::start);
    if let Some(kms) = &kms {
        let path = projects.path(&built.name).join("test.hcl");
        let config = fs::read_to_string(&path).unwrap();
        fs::write(path, config.replace("http://127.0.0.1:8299", &kms.address)).unwrap();
        built.stanza = built.stanza.replace("http://127.0.0.1:8299", &kms.address);
        assert!(built.stanza.contains(&kms.address), "{}", built.stanza);
    }
    let (test, before) = built.test_commands.split_last().unwrap();
    let start_kms = kms.as_ref().map(|_| format!("python3 {}/kms.py &", built.name));
    assert_eq!(before, start_kms.as_slice());
    let network = if kms.is_some() { "-address-setting=address" } else { "" };
    let with_reports = format!("plugin test -ttl=1s -report=r.json -junit=r.xml {network}");
    let tested = projects.shell(".", &test.replace("plugin test", &with_reports));
    tested.exits(0).prints(&[" passed, ", " 0 failed; class quick, seed "]);
    let report = fs::read_to_string(projects.path("r.json")).unwrap();
    let report: Value = serde_json::from_str(&report).unwrap();
    assert_eq!(report["contract"], kind);
    assert_eq!(report["summary"]["fail"], 0);
    assert_eq!(report["subject"]["loader"], lang.loader());
    let junit = fs::read_to_string(projects.path("r.xml")).unwrap();
    assert!(junit.contains("<testsuites ") && junit.contains("failures=\"0\""), "{junit}");
    if kind == BOTH {
        server_lock::check_in_server(&projects, &built).await;
    } else if kind != "ha-lock" {
        check_in_server(&projects, kind, &built, lang).await;
    } else if lang.loader() == "native" {
        check_lock_in_server(&built).await;
    }
}

/// Starts a server with the stanzas of an HA lock from `plugin build`.
async fn check_lock_in_server(built: &BuiltPlugin) {
    assert!(built.stanza.contains("ha_enabled = true"), "{}", built.stanza);
    let rest = "storage \"inmem\" {}\ndisable_clustering = true";
    let (_server, root, _) = TestServer::unsealed(&format!("{}\n{rest}\n", built.stanza)).await;
    let leader = root.read("sys/leader").await.unwrap().unwrap();
    assert_eq!(leader.member("ha_enabled"), Some(&json!(true)));
}

/// Starts a server with the stanza from `plugin build` and the report from `plugin test`.
async fn check_in_server(projects: &Projects, kind: &str, built: &BuiltPlugin, lang: Lang) {
    let report = projects.path("r.json").display().to_string();
    let stanza = built.stanza.replacen("sha256", &format!("report = \"{report}\"\n  sha256"), 1);
    // The configuration of the seal's test contains its settings.
    let config = match kind {
        "storage" => stanza,
        _ => {
            let own = fs::read_to_string(projects.path(&built.name).join("test.hcl")).unwrap();
            let end = stanza.find(&format!("\n{kind} \"")).unwrap();
            // That configuration may start with a stanza for the grants of the test.
            let own = &own[own.find("\nseal ").unwrap()..];
            format!("{}\nstorage \"inmem\" {{}}{own}", &stanza[..end])
        }
    };
    // `plugin test` has compiled a component already.
    let cache = format!("plugin_cache_directory = {:?}", projects.code_cache());
    let server = TestServer::with_config(&format!("{config}\n{cache}")).await;
    let init_request = match kind {
        "seal" => one_recovery_key(),
        _ => InitRequest::shamir(1, 1),
    };
    let keys = server.client(None).init(&init_request).await.unwrap();
    server.unseal(&keys).await;
    let root = server.client(Some(&keys.root_token));
    mount_kv(&root).await;
    root.write("kv/a", &json!({"n": 1})).await.unwrap();
    let read = root.read("kv/a").await.unwrap().unwrap();
    assert_eq!(read.data(), Some(&json!({"n": 1})));
    let path = format!("sys/plugins/runtime/{}", built.name);
    let shown = root.read(&path).await.unwrap().unwrap().data().cloned().unwrap();
    assert_eq!((&shown["kind"], &shown["loader"]), (&json!(kind), &json!(lang.loader())));
    assert_eq!(shown["conformance"]["fail"], 0, "{shown:#}");
    assert_eq!(shown["manifest"]["name"], json!(built.name));
    assert!(!shown["calls"].as_object().unwrap().is_empty(), "{shown:#}");
    assert_eq!(shown["last_error"], Value::Null, "{shown:#}");
    // The command line shows the same information.
    let running = |line: &str| ask_server(&server, &keys.root_token, line).exits(0);
    running("list -running").prints(&[&built.name, lang.loader()]);
    let info = running(&format!("info -running {}", built.name));
    info.prints(&["instances.open", "calls.", "generation", "conformance.pass"]);
}

#[tokio::test]
async fn a_storage_in_c() {
    check("storage", Lang::C).await;
}

#[tokio::test]
async fn a_lock_in_c() {
    check("ha-lock", Lang::C).await;
}

#[tokio::test]
async fn a_seal_in_c() {
    check("seal", Lang::C).await;
}

#[tokio::test]
async fn a_storage_in_rust() {
    check("storage", Lang::Rust).await;
}

#[tokio::test]
#[ignore = "slow: tests/run full runs it"]
async fn a_lock_in_rust() {
    check("ha-lock", Lang::Rust).await;
}

#[tokio::test]
#[ignore = "slow: tests/run full runs it"]
async fn a_seal_in_rust() {
    check("seal", Lang::Rust).await;
}

#[tokio::test]
#[ignore = "slow: tests/run full runs it"]
async fn a_storage_in_go_with_the_lock_of_the_server() {
    check(BOTH, Lang::Go).await;
}

#[tokio::test]
#[ignore = "slow: tests/run full runs it"]
async fn a_seal_in_go() {
    check("seal", Lang::Go).await;
}

#[tokio::test]
#[ignore = "slow: tests/run full runs it"]
async fn other_kinds_of_native_plugins() {
    for (kind, lang) in [("ha-lock", Lang::Go), (BOTH, Lang::C)] {
        check(kind, lang).await;
    }
}

#[test]
fn each_template_can_be_created() {
    let projects = Projects::new();
    for lang in ["rust", "go", "c", "python", "js"] {
        for (number, kind) in
            ["storage", "ha_lock", "seal", BOTH, "ha-lock,storage"].iter().enumerate()
        {
            projects.plugin(&format!("new -lang={lang} -kind={kind} {lang}{number}")).exits(0);
        }
    }
}

#[tokio::test]
#[ignore = "slow: tests/run full runs it"]
async fn components_in_rust() {
    for kind in [BOTH, "ha-lock", "seal"] {
        check(kind, Lang::RustWasm).await;
    }
}

#[tokio::test]
#[ignore = "slow: tests/run full runs it"]
async fn projects_in_rust_work_with_their_own_profile() {
    for lang in [Lang::Rust, Lang::RustWasm] {
        for kind in ["storage", "ha-lock", "seal"] {
            check_in(Projects::optimised(), kind, lang).await;
        }
    }
}

#[test]
fn the_suite_keeps_compiled_code_unless_the_cache_is_disabled() {
    let projects = Projects::new();
    let file = repository().join("tests/components/storage-rust-mem.wasm");
    let test = format!("test -volatile -only=S01 -config=c.hcl {}", file.display());
    for is_disabled in [true, false] {
        let config = format!("storage \"inmem\" {{}}\ndisable_plugin_cache = {is_disabled}\n");
        fs::write(projects.path("c.hcl"), config).unwrap();
        projects.plugin(&test).exits(0);
        // An entry consists of a folder and a file with its digest.
        let files = fs::read_dir(projects.code_cache()).map_or(0, Iterator::count);
        assert_eq!(files, if is_disabled { 0 } else { 2 });
    }
}

#[tokio::test]
#[ignore = "slow: tests/run full runs it"]
async fn components_in_python() {
    for kind in [BOTH, "ha-lock", "seal"] {
        check(kind, Lang::Python).await;
    }
}

#[tokio::test]
#[ignore = "slow: tests/run full runs it"]
async fn components_in_javascript() {
    for kind in [BOTH, "ha-lock", "seal"] {
        check(kind, Lang::Js).await;
    }
}

#[test]
fn the_printed_test_command_passes() {
    let projects = Projects::new();
    // The seal needs the settings in `test.hcl`, and the storage loses its data when it is closed.
    for (kind, cases) in [("seal", "K01"), ("storage", "S01,D")] {
        let project = format!("my folder/{kind}");
        let new = format!("strongroom plugin new -kind={kind} -lang=c '{project}'");
        projects.shell(".", &new).exits(0).prints(&[&format!("cd '{project}'")]);
        for (folder, argument) in [(project.as_str(), String::new()), (".", format!("'{project}'"))]
        {
            let built = projects.shell(folder, &format!("strongroom plugin build {argument}"));
            let printed = built.exits(0).out;
            let line = printed.lines().find(|line| line.contains("strongroom plugin test"));
            let line = format!("export CONFORMANCE_ONLY={cases}; {}", line.unwrap());
            projects.shell(folder, &line).exits(0).prints(&[" 0 failed"]);
        }
    }
}

#[test]
fn the_suite_detects_a_faulty_storage() {
    let projects = Projects::new();
    // With this change, a deleted key remains.
    let file =
        projects.modified_storage(&[("if (!found) return;", "if (found || !found) return;")]);
    projects.plugin(&format!("test -volatile -only=S03 {file}")).exits(2).prints(&["S03 FAIL"]);
    let line = format!("test -volatile -only=S03 -except=S03=known {file}");
    projects.plugin(&line).prints(&["S03 excused", "(excused: known)"]);
}

#[test]
fn the_suite_finds_a_value_among_many_log_lines() {
    let projects = Projects::new();
    let put = "copies[i].revision = s->revision;";
    let log =
        |text: &str| format!("host->log(host->ctx, SR_LOG_TRACE, (sr_bytes){{ 0 }}, {text});");
    let chatter = log("(sr_bytes){ (const uint8_t *)\"working\", 7 }");
    let lines =
        format!("{put} for (int n = 0; n < 500; n++) {chatter}\n{}", log("copies[i].value"));
    let file = projects.modified_storage(&[(put, &lines)]);
    let tested = projects.plugin(&format!("test -volatile -only=Y05 {file}")).exits(2);
    tested.prints(&["the log contains a value", "Fit for one node: no, because Y05 failed"]);
}

#[test]
fn a_library_must_not_keep_its_data_in_a_static_variable() {
    let projects = Projects::new();
    let shared =
        "static const sr_host *host;\nstatic store all = { .lock = PTHREAD_MUTEX_INITIALIZER };";
    let mut changes = vec![("static const sr_host *host;", shared)];
    changes.extend([("store *s = h;", "store *s = &all; (void)h;"); 3]);
    changes.push(("store *s = h;", "answer(call, SR_OK, NULL, NULL); return; store *s = h;"));
    let file = projects.modified_storage(&changes);
    let tested = projects.plugin(&format!("test -no-service -only=D {file}")).exits(2);
    tested.prints(&["D01 FAIL", "lost after a kill", "D03 pass", "D06 FAIL", "only in the memory"]);
}

#[test]
fn the_suite_detects_side_effects_of_a_library() {
    let projects = Projects::new();
    // The library exports a symbol that only it needs, and changes a signal handler of the process.
    let file = projects.modified_storage(&[
        ("#include <pthread.h>", "#include <pthread.h>\n#include <signal.h>"),
        ("static const sr_host *host;", "SR_EXPORT int helper = 1;\nstatic const sr_host *host;"),
        ("  host = the_host;", "  signal(SIGUSR2, SIG_IGN);\n  host = the_host;"),
    ]);
    let tested = projects.plugin(&format!("test -volatile -only=A {file}")).exits(2);
    tested.prints(&["A01 FAIL", "helper", "A06 FAIL", "how signals are handled", "A02 pass"]);
}

#[test]
fn a_library_that_blocks_must_not_claim_otherwise() {
    let projects = Projects::new();
    let file = projects.modified_storage(&[
        (
            "  store *s = h;\n  int found;\n",
            "  store *s = h;\n  int found;\n  \
             nanosleep(&(struct timespec){ .tv_nsec = 50000000 }, NULL);\n",
        ),
        (".abi_minor = SR_ABI_MINOR,\n", ".abi_minor = SR_ABI_MINOR, .flags = SR_NONBLOCKING,\n"),
    ]);
    let tested = projects.plugin(&format!("test -volatile -only=A07 {file}")).exits(2);
    tested.prints(&["A07 FAIL", "do not set SR_NONBLOCKING"]);
}

#[test]
fn a_plugin_is_inspected_without_running_it() {
    let projects = Projects::new();
    let file = projects.build("storage", Lang::C).path;
    projects.plugin(&format!("info {file}")).exits(0).prints(&[
        "c-storage",
        "sr_plugin_entry_v0",
        "native",
    ]);
    let info = projects.plugin(&format!("info -format=json {file}")).exits(0);
    let info: Value = serde_json::from_str(&info.out).unwrap();
    assert_eq!(info["kinds"], serde_json::json!(["storage"]));
    projects.plugin(&format!("doctor {file}")).exits(0).prints(&["it exports sr_plugin_entry_v0"]);
    projects.plugin(&format!("doctor -load {file}")).exits(0).prints(&["it loads"]);
    projects.plugin(&format!("bench -n=50 {file}")).exits(0).prints(&["put", "inmem p99"]);
    let stanza = |sha256: &str| {
        format!(
            "plugin \"storage\" \"c-storage\" {{\n path = \"{file}\"\n sha256 = \"{sha256}\"\n}}\n\
             storage \"c-storage\" {{}}\n"
        )
    };
    let wrong = "0".repeat(64);
    fs::write(projects.path("s.hcl"), stanza(&wrong)).unwrap();
    let expected = ["the plugin file has the sha256", "write trust = \"full\""];
    projects.plugin(&format!("doctor -config=s.hcl {file}")).exits(2).prints(&expected);
    projects.plugin("list -config=s.hcl").exits(0).prints(&[
        "c-storage",
        "wrong digest",
        "bundled",
    ]);
    fs::write(projects.path("s.hcl"), stanza(info["sha256"].as_str().unwrap())).unwrap();
    projects.plugin("list -config=s.hcl -format=json").exits(0).prints(&["\"ready\""]);
}

#[test]
fn bundled_providers_are_tested_by_their_label() {
    let projects = Projects::new();
    // `ha_storage` stanzas can use the HA locks of these storages.
    let locks = ["ha-lock    etcd", "ha-lock    postgresql"];
    projects.plugin("list").exits(0).prints(&locks);
    let tested = projects.plugin("test -volatile -only=S,L inmem").exits(0).prints(&["0 failed"]);
    assert!(tested.err.contains("\nS02 deleting a missing key succeeds\n"), "{}", tested.err);
    fs::write(projects.path("f.hcl"), "storage \"file\" { path = \"data\" }\n").unwrap();
    projects.plugin("test -config=f.hcl -only=S,D,Y01 file").exits(0).prints(&[
        "D01 pass",
        "Y01 pass",
        "class quick",
        "-config=f.hcl -class=full ",
    ]);
    projects.plugin("test -config=f.hcl -only=S01 -seed=1 file").prints(&["class full"]);
    projects.plugin("bench -n=20 inmem").exits(0).prints(&["p50"]);
}

#[test]
fn an_error_is_one_line() {
    let projects = Projects::new();
    fs::create_dir(projects.path("empty")).unwrap();
    fs::create_dir(projects.path("full")).unwrap();
    fs::write(projects.path("full/x"), "x").unwrap();
    fs::write(projects.path("text.so"), "hello").unwrap();
    for (line, words) in [
        ("new -kind=database x", "the kinds are storage, ha-lock and seal"),
        ("new -lang=cobol x", "the languages are rust, go, c, python and js"),
        ("new -kind=storage,seal x", "or storage,ha-lock for both"),
        ("new -lang=c Big.Name", "cannot be the name of a plugin"),
        ("new -lang=c full", "is not empty"),
        ("new -lang=rust -sdk=/nowhere x", "is not the source tree of Strongroom"),
        ("build empty", "is no project"),
        ("build nowhere", "is no project"),
        ("info nowhere.so", "No such file"),
        ("info text.so", "neither a library (ELF) nor a WASM component"),
        ("info empty", "this is not a file"),
        ("test text.so", "neither a library (ELF) nor a WASM component"),
        ("test -class=long inmem", "the class must be quick, full or soak"),
        ("test -seed=x inmem", "the seed must be a whole number"),
        ("test -volatile -only=s01 inmem", "\"s01\" matches no case for inmem; set -only"),
        ("test -volatile -only=K,S99 inmem", "\"K,S99\" matches no case for inmem"),
        ("test -kill-command=true inmem", "need -start-command"),
        ("test -no-service -address-setting=address inmem", "-no-service contradicts"),
        ("test -address-setting=address inmem", "has no such setting"),
        ("test -cluster inmem", "-cluster needs the stanzas of the nodes"),
        ("test file", "the setting \"path\" is missing"),
        ("bench -n=0 inmem", "give 1 to 1000000"),
        ("list -config=nowhere.hcl", "nowhere.hcl"),
    ] {
        let ended = projects.plugin(line).exits(1).prints(&[words]);
        assert_eq!(ended.err.trim_end().lines().count(), 1, "{line}: {}", ended.err);
    }
}

#[test]
fn a_project_may_use_the_package_that_it_is_named_after() {
    let projects = Projects::new();
    let sdk = repository().display().to_string();
    for (lang, files) in
        [("rust", &["Cargo.toml"][..]), ("js", &["package.json", "package-lock.json"])]
    {
        projects.plugin(&format!("new -lang={lang} -sdk={sdk} -name=redis {lang}")).exits(0);
        for file in files {
            let text = fs::read_to_string(projects.path(lang).join(file)).unwrap();
            assert!(text.contains("\"strongroom-plugin-redis\""), "{file}: {text}");
            assert!(!text.contains("\"redis\""), "{file}: {text}");
        }
    }
}

#[test]
fn a_missing_tool_is_named_with_its_installation() {
    let projects = Projects::new();
    let sdk = repository().display().to_string();
    for (lang, kind, words) in [
        ("c", "storage", "make is not installed; install it with: apt-get install make gcc"),
        ("go", "storage", "go is not installed; install it with: the package of Go 1.24"),
        ("rust", "storage", "cargo is not installed; install it with: curl"),
        ("python", "storage", "componentize-py is not installed; install it with: pip install"),
        ("js", "seal", "componentize-js is not installed; install it with: npm"),
    ] {
        projects.plugin(&format!("new -lang={lang} -kind={kind} -sdk={sdk} {lang}")).exits(0);
        let nothing = projects.path("empty");
        fs::create_dir_all(&nothing).unwrap();
        let built = projects.run(&format!("build {lang}"), |command| {
            command.env("PATH", &nothing);
        });
        built.exits(1).prints(&[words]);
    }
}

#[test]
fn invalid_components_are_refused() {
    let projects = Projects::new();
    fs::write(projects.path("core.wasm"), b"\0asm\x01\0\0\0").unwrap();
    projects.plugin("info core.wasm").exits(1).prints(&["a core WASM module, not a component"]);
    fs::write(projects.path("cut.wasm"), b"\0asm\x0d\0\x01\0\x07").unwrap();
    projects.plugin("info cut.wasm").exits(1).prints(&["the component cannot be read"]);
    let kept = Path::new("tests/components");
    for entry in fs::read_dir(repository().join(kept)).into_iter().flatten().flatten() {
        let path = entry.path();
        if path.extension().is_some_and(|end| end == "wasm") {
            projects
                .plugin(&format!("info {}", path.display()))
                .exits(0)
                .prints(&["strongroom:plugin/"]);
        }
    }
}
