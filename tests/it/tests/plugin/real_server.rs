//! Tests of the case R01 of `plugin test`, which starts a real server on the provider.

use std::{
    collections::BTreeSet,
    fs,
    io::{BufRead as _, BufReader, ErrorKind},
    net::TcpListener,
    process::{Command, Stdio},
};

use super::{
    kms::Kms,
    projects::{Lang, Projects},
};
use crate::{
    cluster::store::{Store, StoreKind},
    support::{KillOnDrop, binary, isolated, repository},
};

const FILE_STORAGE: &str = "storage \"file\" { path = \"data\" }\n";

/// Builds the storage template in C with `log_file.h`, and with further replacements. The plugin
/// loses the keys that begin with `forgotten` when it is closed.
fn durable_storage(projects: &Projects, forgotten: &str, more: &[(&str, &str)]) -> String {
    let log_file = format!(
        "#include <sys/file.h>\n#define FORGOTTEN {forgotten:?}\n{}",
        include_str!("log_file.h")
    );
    let open = "  if (!load(s)) { answer(call, SR_CONFLICT, \"in use\", NULL); return; }\n  \
                pthread_mutex_init(";
    let changes = [
        ("/* ---- batches ---- */", log_file.as_str()),
        ("if (applies) s->revision++;", "if (applies) { s->revision++; save(batch); }"),
        ("  pthread_mutex_init(", open),
        ("  pthread_mutex_destroy(", "  fclose(entries);\n  pthread_mutex_destroy("),
    ];
    projects.modified_storage(&[changes.as_slice(), more].concat())
}

/// Returns the record of a put in the format of `log_file.h`.
fn record(key: &str) -> Vec<u8> {
    let length = |text: &str| u64::try_from(text.len()).unwrap().to_ne_bytes();
    [&length(key)[..], key.as_bytes(), &length("x"), b"x\x01"].concat()
}

/// Returns the writes in the file of `log_file.h`: each key, and whether the write was a put.
fn writes(projects: &Projects) -> Vec<(String, bool)> {
    fn split(bytes: &[u8]) -> (&[u8], &[u8]) {
        let (length, rest) = bytes.split_first_chunk().unwrap();
        rest.split_at(usize::try_from(u64::from_ne_bytes(*length)).unwrap())
    }

    let file = fs::read(projects.path("entries")).unwrap();
    let mut rest = file.as_slice();
    let mut writes = Vec::new();
    while !rest.is_empty() {
        let (key, after_key) = split(rest);
        let (is_put, after) = split(after_key).1.split_first().unwrap();
        writes.push((String::from_utf8(key.to_vec()).unwrap(), *is_put == 1));
        rest = after;
    }
    writes
}

/// Checks that a server has written to the file of `log_file.h`, and that no key is left.
fn assert_used_and_emptied(projects: &Projects) {
    let writes = writes(projects);
    assert!(writes.contains(&("core/keyring".to_owned(), true)));

    let mut left = BTreeSet::new();
    for (key, is_put) in writes {
        _ = if is_put { left.insert(key) } else { left.remove(&key) };
    }
    assert_eq!(left, BTreeSet::new());
}

#[test]
fn a_backend_that_locks_its_file_passes_and_no_other_stanza_is_used() {
    let projects = Projects::new();
    let file = durable_storage(&projects, "nothing/", &[]);
    let service = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = service.local_addr().unwrap();
    let config = format!(
        "storage \"c-storage\" {{}}\n\
         ha_storage \"etcd\" {{ address = \"http://{address}\" }}\n\
         seal \"transit\" {{\n address = \"http://{address}\"\n key_name = \"k\"\n token = \"t\"\n}}\n\
         service_registration \"consul\" {{ address = \"{address}\" }}\n\
         audit \"file\" \"a\" {{ options {{ file_path = {:?} }} }}\n",
        projects.path("audit.log")
    );
    fs::write(projects.path("server.hcl"), config).unwrap();

    let tested = projects.run(&format!("test -config=server.hcl -only=R {file}"), |command| {
        command.env("VAULT_SEAL_TYPE", "transit").env("STATE_DIRECTORY", projects.path("state"));
    });
    tested.exits(0).prints(&["R01 pass", "R01 compare after the restore"]);

    assert_used_and_emptied(&projects);
    assert!(!projects.path("audit.log").exists() && !projects.path("state").exists());
    service.set_nonblocking(true).unwrap();
    assert_eq!(service.accept().unwrap_err().kind(), ErrorKind::WouldBlock);
}

#[test]
fn a_backend_that_loses_only_keys_of_a_server_fails() {
    let projects = Projects::new();
    let file = durable_storage(&projects, "namespaces/", &[]);

    projects.plugin(&format!("test -only=S01,D01,R {file}")).exits(2).prints(&[
        "D01 pass",
        "R01 FAIL",
        "in the step \"compare after the restart\"",
        "team/plain/",
        "\n  node 0: ",
        "Fit for one node: no, because R01 failed",
    ]);
    assert_used_and_emptied(&projects);
}

#[test]
fn a_crash_during_the_initialization_leaves_the_storage_empty() {
    let projects = Projects::new();
    // The plugin ends its process after the first write of the keyring.
    let stored = "      set(s, copies[i]);";
    let crash = format!(
        "{stored} if (batch->writes[i].key.len == 12 && \
         !memcmp(batch->writes[i].key.ptr, \"core/keyring\", 12) && !remove(\"crash\")) _Exit(9);"
    );
    let file = durable_storage(&projects, "nothing/", &[(stored, &crash)]);
    fs::write(projects.path("crash"), "").unwrap();

    projects
        .plugin(&format!("test -only=R {file}"))
        .exits(2)
        .prints(&["the initialization failed"]);
    assert_used_and_emptied(&projects);
}

#[test]
fn no_server_starts_on_the_storage_of_a_server_that_may_wait_for_its_initialization() {
    let projects = Projects::new();
    let listener = "listener \"tcp\" { tls_disable = true }";
    fs::write(projects.path("server.hcl"), format!("{FILE_STORAGE}{listener}")).unwrap();

    let tested = projects.plugin("test -config=server.hcl -only=R file");
    tested.exits(0).prints(&["R01 skip", "-config has a listener"]);
}

#[test]
fn no_server_starts_on_storage_that_has_data_or_may_hide_it() {
    let limit = "  if (limit == 0 ||";
    let empty_top_level =
        format!("  if (!prefix.len) {{ answer(call, SR_OK, NULL, &out); return; }}\n{limit}");
    let short_pages = format!("  limit = 1;\n{limit}");

    for (listing, keys, reason) in [
        (limit, &["other/data"][..], "contains \"other/\""),
        (limit, &["core/lock"], "contains \"core/lock\""),
        (&short_pages, &["conformance/old", "other"], "contains \"other\""),
        (&empty_top_level, &["logical/a/b"], "contains \"logical/a/\""),
        (&empty_top_level, &["other/data"], "may hide data"),
    ] {
        let projects = Projects::new();
        let file = durable_storage(&projects, "nothing/", &[(limit, listing)]);
        let records: Vec<u8> = keys.iter().copied().flat_map(record).collect();
        fs::write(projects.path("entries"), records).unwrap();

        let tested = projects.plugin(&format!("test -only=S01,R {file}")).exits(0);
        let tested = tested.prints(&["R01 skip", reason, "Fit for one node: not yet known"]);
        assert!(tested.err.find(reason).unwrap() < tested.err.find("S01 ").unwrap());

        let later = writes(&projects).split_off(keys.len());
        assert!(later.iter().all(|(key, _)| key.starts_with("conformance/")), "{later:?}");
    }
}

#[test]
#[ignore = "slow: tests/run full runs it"]
fn the_case_is_skipped_in_a_quick_run_and_after_wrong_reads() {
    let projects = Projects::new();
    let file = projects.build("seal", Lang::C).path;
    let tested = projects.plugin(&format!("test -class=quick -config=c-seal/test.hcl {file}"));
    tested.exits(0).prints(&["R01 skip", "a quick run starts no server"]);

    projects.plugin("test -only=R inmem").exits(0).prints(&["R01 skip", "data in memory"]);

    // With this change, the key of the case S03 cannot be deleted.
    let keeps = "if (!found || (key.len > 24 && memcmp(key.ptr + 21, \"S03\", 3) == 0)) return;";
    let file = durable_storage(&projects, "nothing/", &[("if (!found) return;", keeps)]);
    let tested = projects.plugin(&format!("test -only=S03,R -except=S03=known {file}"));
    tested.exits(0).prints(&["S03 excused", "R01 skip", "may only seem empty"]);
}

#[test]
fn a_seal_needs_no_storage_stanza_and_leaves_a_configured_storage_alone() {
    let projects = Projects::new();
    let built = projects.build("seal", Lang::C);
    let file = &built.path;
    let seal = fs::read_to_string(projects.path("c-seal/test.hcl")).unwrap();
    assert!(!seal.contains("storage"), "{seal}");

    let plugin = &built.stanza[..built.stanza.find("\nseal \"").unwrap()];
    fs::write(projects.path("seal.hcl"), format!("{plugin}\n{seal}")).unwrap();
    projects.plugin(&format!("doctor -config=seal.hcl {file}")).exits(0);
    projects.plugin(&format!("bench -n=5 -config=seal.hcl {file}")).exits(0).prints(&["unwrap"]);

    fs::write(projects.path("server.hcl"), format!("{FILE_STORAGE}{seal}")).unwrap();
    let tested = projects.plugin(&format!("test -config=server.hcl -only=R {file}"));
    tested.exits(0).prints(&["R01 pass"]);
    assert!(!projects.path("data").exists());

    // The configuration of any other provider still needs the stanza.
    fs::write(projects.path("none.hcl"), "ui = true\n").unwrap();
    projects.plugin("test -config=none.hcl file").exits(1).prints(&["no storage stanza"]);
}

#[test]
#[ignore = "slow: tests/run full runs it"]
fn an_interrupted_run_leaves_the_storage_empty() {
    let projects = Projects::new();
    let file = durable_storage(&projects, "nothing/", &[]);
    let mut command = isolated(binary());
    command.args(["plugin", "test", "-only=R", &file]).current_dir(projects.path("."));
    let mut suite = KillOnDrop(command.stderr(Stdio::piped()).spawn().unwrap());

    let mut lines = BufReader::new(suite.0.stderr.take().unwrap()).lines().map(Result::unwrap);
    assert!(lines.any(|line| line == "R01 write"));
    let kill = format!("kill -INT {}", suite.0.id());
    assert!(Command::new("sh").args(["-c", &kill]).status().unwrap().success());

    assert!(lines.any(|line| line.contains("a signal has ended the run")));
    assert_eq!(suite.0.wait().unwrap().code(), Some(1));
    assert_used_and_emptied(&projects);
}

#[tokio::test]
#[ignore = "slow: tests/run full runs it"]
async fn bundled_backends_of_each_placement_pass() {
    let projects = Projects::new();
    let etcd = Store::start(StoreKind::Etcd).await;

    let configs = [("file", FILE_STORAGE), ("raft", "storage \"raft\" {}")];
    for (name, config) in configs.into_iter().chain([("etcd", etcd.stanza("storage").as_str())]) {
        fs::write(projects.path("c.hcl"), config).unwrap();
        // The second run needs the storage to be empty again.
        for _ in 0..2 {
            let tested = projects.plugin(&format!("test -config=c.hcl -only=R {name}"));
            tested.exits(0).prints(&["R01 pass"]);
        }
    }
}

#[test]
#[ignore = "slow: tests/run full runs it"]
fn a_storage_component_passes() {
    let projects = Projects::new();
    let file = repository().join("tests/components/storage-file.wasm");
    fs::create_dir(projects.path("data")).unwrap();
    let config = format!(
        "plugin \"storage\" \"files\" {{\n path = {file:?}\n \
         grant \"dir\" \"data\" {{\n path = {:?}\n writable = true\n}}\n}}\n\
         storage \"files\" {{ path = \"data\" }}\n",
        projects.path("data")
    );
    fs::write(projects.path("c.hcl"), config).unwrap();

    let tested = projects.plugin(&format!("test -config=c.hcl -only=R {}", file.display()));
    tested.exits(0).prints(&["R01 pass"]);
}

#[test]
#[ignore = "slow: tests/run full runs it"]
fn a_seal_component_unseals_one_server_and_three_nodes_on_temporary_storage() {
    let projects = Projects::new();
    let kms = Kms::start();
    let file = repository().join("tests/components/seal-rust-http.wasm");
    let config = format!(
        "plugin \"seal\" \"transit-http\" {{\n path = {file:?}\n \
         grant \"http\" \"kms\" {{ origins = [{0:?}] }}\n}}\n\
         seal \"transit-http\" {{\n address = {0:?}\n token = \"development\"\n \
         key_name = \"unseal\"\n}}\n",
        kms.address
    );
    fs::write(projects.path("c.hcl"), config).unwrap();

    let flags = "-config=c.hcl -address-setting=address -cluster -only=R";
    let tested = projects.plugin(&format!("test {flags} {}", file.display()));
    tested.exits(0).prints(&["R01 pass", "N01 pass"]);
}
