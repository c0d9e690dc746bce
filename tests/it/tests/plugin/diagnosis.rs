//! Tests of messages about plugins that do not build, do not load, or fail.

use std::fs;

use crate::plugin::projects::{Lang, Projects, plugin_stanza};

/// Text replacements that make the C storage template call an undefined function.
const UNDEFINED: [(&str, &str); 2] = [
    ("static const sr_host *host;", "int not_there(void);\nstatic const sr_host *host;"),
    ("  host = the_host;", "  host = the_host;\n  if (!host) not_there();"),
];

#[test]
fn undefined_symbols_are_named() {
    let projects = Projects::new();
    projects.build("storage", Lang::C);
    let (source, makefile) =
        (projects.path("c-storage/src/storage.c"), projects.path("c-storage/Makefile"));
    let mut text = fs::read_to_string(&source).unwrap();
    for (from, to) in UNDEFINED {
        text = text.replacen(from, to, 1);
    }
    fs::write(&source, text).unwrap();
    // The Makefile of the template makes the linker report the problem.
    projects.plugin("build c-storage").exits(1).prints(&["undefined reference to `not_there'"]);
    let rules = fs::read_to_string(&makefile).unwrap();
    fs::write(&makefile, rules.replace("-Wl,-z,defs", "")).unwrap();
    projects.plugin("build c-storage").exits(0);
    let file = "c-storage/build/c-storage.so";
    projects
        .plugin(&format!("doctor {file}"))
        .exits(2)
        .prints(&["problem  undefined symbol: not_there"]);
    // `test` loads the plugin with the loader of the server.
    projects
        .plugin(&format!("test -volatile {file}"))
        .exits(1)
        .prints(&["undefined symbol: not_there"]);
}

#[test]
fn a_plugin_in_c_uses_libraries() {
    let projects = Projects::new();
    projects.build("storage", Lang::C);
    let (source, makefile) =
        (projects.path("c-storage/src/storage.c"), projects.path("c-storage/Makefile"));
    let text = fs::read_to_string(&source).unwrap();
    let text = text.replacen("#include <pthread.h>", "#include <math.h>\n#include <pthread.h>", 1);
    let used = "  host = the_host;\n  if (lgamma(host->worker_threads) < 0) return NULL;";
    fs::write(&source, text.replacen("  host = the_host;", used, 1)).unwrap();
    projects.plugin("build c-storage").exits(1).prints(&["undefined reference to `lgamma'"]);
    let rules = fs::read_to_string(&makefile).unwrap();
    fs::write(&makefile, rules.replacen("LDLIBS =\n", "LDLIBS = -lm\n", 1)).unwrap();
    projects.plugin("build c-storage").exits(0);
    let file = "c-storage/build/c-storage.so";
    projects.plugin(&format!("doctor -load {file}")).exits(0).prints(&["it loads"]);
}

#[test]
fn the_log_of_a_plugin_is_shown() {
    let projects = Projects::new();
    let replacement = "static const char words[] = \"the service said no\";\n  host = the_host;\n  \
                host->log(host->ctx, SR_LOG_WARN, (sr_bytes){ (const uint8_t *)words, 3 }, (sr_bytes){ \
                (const uint8_t *)words, sizeof words - 1 });";
    let file = projects.modified_storage(&[("  host = the_host;", replacement)]);
    let tested = projects.plugin(&format!("test -volatile -only=S01 {file}")).exits(0);
    assert!(tested.err.contains("WARN the service said no"), "{}", tested.err);
    let measured = projects.plugin(&format!("bench -n=1 {file}")).exits(0);
    assert!(measured.err.contains("WARN the service said no"), "{}", measured.err);
}

#[test]
fn a_trap_has_a_backtrace_in_the_test_and_in_the_server() {
    let projects = Projects::new();
    let file = crate::support::repository().join("tests/components/misbehaving.wasm");
    let stanza = plugin_stanza("storage", "x", &file, "");
    let config = format!(
        "{stanza}storage \"x\" {{ open = \"panic\" }}\n\
         listener \"tcp\" {{\naddress = \"{}\"\ntls_disable = true\n}}\n",
        crate::support::free_address()
    );
    fs::write(projects.path("s.hcl"), config).unwrap();
    let line = ["instruction executed; backtrace, innermost first: function ", " <- function "];
    projects.plugin(&format!("test -config=s.hcl {}", file.display())).exits(1).prints(&line);
    projects.shell(".", "strongroom server -config=s.hcl").exits(1).prints(&line);
}

#[test]
fn the_doctor_shows_which_grants_have_tls() {
    let projects = Projects::new();
    let file = crate::support::repository().join("tests/components/dialer.wasm");
    let doctor = |settings: &str| {
        let grant = format!("grant \"tcp\" \"db\" {{\naddress = \"localhost:1\"\n{settings}\n}}");
        let config = plugin_stanza("storage", "x", &file, &grant) + "storage \"x\" {}\n";
        fs::write(projects.path("s.hcl"), config).unwrap();
        projects.plugin(&format!("doctor -config=s.hcl {}", file.display()))
    };
    doctor("").exits(0).prints(&["it loads", "the grant \"tcp\" \"db\" has no TLS"]);
    assert_ne!(fs::read_dir(projects.code_cache()).unwrap().count(), 0);
    let verified = "verifies the name localhost with the authorities of the system";
    doctor("tls = true").exits(0).prints(&[verified]);
    doctor("ca_file = \"ca.pem\"").exits(2).prints(&["TLS is off; add tls = true"]);
    doctor("tls = true\nca_file = \"ca.pem\"").exits(2).prints(&["ca_file: ca.pem: No such file"]);
}

#[test]
fn the_doctor_applies_the_rules_of_the_loader() {
    let projects = Projects::new();
    let components = crate::support::repository().join("tests/components");
    let seal = components.join("seal-rust-http.wasm").display().to_string();
    // Without a configuration, the missing grant is only a note.
    projects
        .plugin(&format!("doctor {seal}"))
        .exits(0)
        .prints(&["note ", "imports wasi:http/types@"]);
    fs::write(
        projects.path("s.hcl"),
        format!("plugin \"storage\" \"x\" {{ path = \"{seal}\" }}\nstorage \"inmem\" {{}}\n"),
    )
    .unwrap();
    projects.plugin(&format!("doctor -config=s.hcl {seal}")).exits(2).prints(&[
        "problem  \"sha256\" is missing",
        "problem  the component was built for a seal plugin and cannot be a storage",
        "problem  the component imports wasi:http/types@",
    ]);
    let storage = components.join("storage-rust-mem.wasm").display().to_string();
    projects.plugin(&format!("doctor {storage}")).exits(0).prints(&["it loads"]);
}

/// Checks that a plugin build fails if the WASM component imports an interface that no server
/// provides.
#[test]
#[ignore = "slow: tests/run full runs it"]
fn unavailable_imports_end_the_build() {
    if !Lang::Python.is_installed() {
        return;
    }
    let projects = Projects::new();
    projects.plugin("new -kind=ha-lock -lang=python door").exits(0);
    let world = projects.path("door/wit/world.wit");
    let text = fs::read_to_string(&world).unwrap();
    let text = text.replacen(
        "world ha-plugin {",
        "interface door { open: func(); }\n\nworld ha-plugin {\n  import door;",
        1,
    );
    fs::write(&world, text).unwrap();
    let built = projects.with_tools("build door", Lang::Python);
    built
        .exits(1)
        .prints(&["imports strongroom:plugin/door@0.2.0, which this server does not provide"]);
}

#[test]
fn the_doctor_names_an_unknown_field_of_the_declaration() {
    let projects = Projects::new();
    let file = projects.modified("seal", "seal.c", &[(r#"secret\":true"#, r#"secert\":true"#)]);
    projects.plugin(&format!("doctor -load {file}")).exits(0).prints(&["\"secert\"", "it loads"]);
}
