//! Mounts for the tests, and `openssl` as their judge.

use std::fs;

use jiff::Timestamp;
use sdk::{Code, testing::Kit};
use serde_json::{Value, json};
use testkit::authority::Authority;

/// Returns an empty mount.
pub(crate) fn mount() -> Kit {
    Kit::new(engine_pki::open())
}

/// Returns a mount with the issuer `root`, and its certificate.
pub(crate) async fn with_root() -> (Kit, String) {
    let mut kit = mount();
    let root = generate_root(&mut kit, json!({"issuer_name": "root"})).await;
    (kit, text(&root["certificate"]))
}

/// Returns an empty mount whose time is that of `openssl`.
pub(crate) fn mount_now() -> Kit {
    let mut kit = mount();
    kit.now = Timestamp::now();
    kit
}

/// Generates a root, by default with a key of P-256 and the name `Test Root`.
pub(crate) async fn generate_root(kit: &mut Kit, parameters: Value) -> Value {
    let defaults = json!({"common_name": "Test Root", "key_type": "ec"});
    kit.write("root/generate/internal", merged(defaults, parameters)).await.unwrap()
}

/// Returns an object with the members of both, of which `changes` win.
pub(crate) fn merged(mut base: Value, changes: Value) -> Value {
    base.as_object_mut().unwrap().extend(changes.as_object().unwrap().clone());
    base
}

#[track_caller]
pub(crate) fn text(value: &Value) -> String {
    value.as_str().unwrap().to_owned()
}

/// Checks that a write gets status 400 with this text, and stores nothing.
pub(crate) async fn assert_refused(kit: &mut Kit, path: &str, parameters: Value, part: &str) {
    let before = kit.storage.entries();
    let error = kit.write(path, parameters).await.expect_err(part);
    assert_eq!(error.code, Code::InvalidRequest, "{part}: {}", error.with_cause());
    assert!(error.public.contains(part), "{:?} lacks {part:?}", error.public);
    assert_eq!(kit.storage.entries(), before);
}

/// Runs `openssl` in a temporary folder.
#[derive(Default)]
pub(crate) struct Openssl(pub(crate) Authority);

impl Openssl {
    /// Returns the output of a command, which must succeed. The file `in.pem` has the input.
    pub(crate) fn run(&self, line: &str, input: &str) -> String {
        fs::write(self.0.path("in.pem"), input).unwrap();
        String::from_utf8(self.0.openssl(line, &[])).unwrap()
    }

    /// Returns the fields of a certificate as text, with single blanks between the words.
    pub(crate) fn describe(&self, certificate: &str) -> String {
        let line = "x509 -in in.pem -noout -text -nameopt sep_comma_plus,sname,utf8";
        self.run(line, certificate).split_whitespace().collect::<Vec<_>>().join(" ")
    }

    /// Checks that a certificate leads to a root, by the strict rules of RFC 5280.
    pub(crate) fn verify(&self, certificate: &str, intermediates: &[&str], root: &str) {
        fs::write(self.0.path("trusted.pem"), root).unwrap();
        fs::write(self.0.path("between.pem"), [&[root], intermediates].concat().join("\n"))
            .unwrap();
        let line =
            "verify -x509_strict -check_ss_sig -trusted trusted.pem -untrusted between.pem in.pem";
        assert!(self.run(line, certificate).contains("OK"));
    }
}
