//! The KMS from the template of `plugin new -kind=seal -lang=python`, as a process on a free port.

use std::{
    io::{BufRead as _, BufReader},
    process::{Command, Stdio},
};

use crate::{
    plugin::projects::Projects,
    support::{KillOnDrop, repository},
};

/// A running test KMS for seal plugins. The process is killed on drop.
pub(crate) struct Kms {
    _process: KillOnDrop,
    /// URL of the test KMS, such as `http://127.0.0.1:PORT`.
    pub(crate) address: String,
}

impl Kms {
    pub(crate) fn start() -> Self {
        let program = repository().join("core/program/plugin-tools/templates/python/kms.py");
        let mut command = Command::new("python3");
        command.arg(program).arg("0").stdout(Stdio::piped()).stderr(Stdio::null());
        let mut process = command.spawn().unwrap();
        let mut line = String::new();
        BufReader::new(process.stdout.take().unwrap()).read_line(&mut line).unwrap();
        let address = line.trim().rsplit(' ').next().unwrap().to_owned();
        assert!(address.starts_with("http://127.0.0.1:"), "{line}");
        Self { _process: KillOnDrop(process), address }
    }
}

/// Checks that the conformance suite can put a proxy between a WASM plugin and its HTTP service,
/// although the plugin is granted another address.
#[test]
fn network_faults_of_a_component() {
    passes("tests/components/seal-rust-http.wasm", &["K21 pass", "K22 pass"]);
}

#[test]
fn an_older_seal_without_maybe_applied_passes_with_a_warning() {
    passes(
        "tests/contracts/wit-0.2/seal-rust-http.wasm",
        &["K21 excused", "only a warning", "Fit for one node: not yet known"],
    );
}

fn passes(component: &str, words: &[&str]) {
    let (projects, kms) = (Projects::new(), Kms::start());
    let file = repository().join(component);
    let config = format!(
        "plugin \"seal\" \"transit-http\" {{\n path = \"{}\"\n grant \"http\" \"kms\" {{ origins = \
         [\"{1}\"] }}\n}}\nstorage \"inmem\" {{}}\nseal \"transit-http\" {{\n address = \"{1}\"\n token = \
         \"development\"\n key_name = \"unseal\"\n}}\n",
        file.display(),
        kms.address
    );
    std::fs::write(projects.path("kms.hcl"), config).unwrap();
    let line = format!("test -config=kms.hcl -address-setting=address -only=K {}", file.display());
    projects.plugin(&line).exits(0).prints(&["K07 pass", " 0 failed"]).prints(words);
}
