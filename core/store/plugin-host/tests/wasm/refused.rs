//! Tests of files that the server refuses to load. Each error is one sentence with a remedy.

use std::path::{Path, PathBuf};

use plugin_host::{GrantTls, PluginSpec, ProviderKind, SandboxGrant, check_file, load};

use crate::fixtures::{component, folder, http_grant, spec};

/// Loads a plugin, and returns the error without the prefix that names the stanza and the file.
fn load_error(spec: &PluginSpec) -> String {
    let error = load(spec).err().map(|error| error.to_string()).unwrap_or_default();
    assert!(!error.contains('\n'), "{error}");
    let begins = format!("cannot load plugin {} \"tested\" ({}): ", spec.kind, spec.path.display());
    error.strip_prefix(&begins).unwrap_or_else(|| panic!("{error}")).to_owned()
}

fn check(spec: &PluginSpec, words: &str) {
    let found = load_error(spec);
    assert!(found.contains(words), "want: {words}\ngot:  {found}");
}

struct Files(tempfile::TempDir);

impl Files {
    fn file(&self, name: &str, bytes: &[u8]) -> PathBuf {
        let path = self.0.path().join(name);
        std::fs::write(&path, bytes).unwrap();
        path
    }
}

fn bytes(name: &str) -> Vec<u8> {
    std::fs::read(component(name)).unwrap()
}

#[test]
fn files() {
    let files = Files(tempfile::tempdir().unwrap());
    let whole = bytes("misbehaving.wasm");
    let of = |path: &Path| spec(ProviderKind::Storage, path);
    let mut wrong = of(&component("misbehaving.wasm"));
    wrong.sha256 = Some([7; 32]);
    check(&wrong, "the plugin file has the sha256 ");
    wrong.sha256 = None;
    check(
        &wrong,
        "\"sha256\" is missing; if you know where the file comes from, write sha256 = \"",
    );
    let text = files.file("text.wasm", b"a text");
    check(&of(&text), "neither a library (ELF) nor a WASM component");
    for length in [8, 9, 1_000, whole.len() / 2, whole.len() - 1] {
        let cut = files.file("cut.wasm", whole.get(..length).unwrap());
        let found = load_error(&of(&cut));
        let right = found.contains("it may be cut off") || found.contains("exports no interface");
        assert!(right, "{length}: {found}");
    }
    let mut odd = whole.clone();
    odd.iter_mut().skip(5_000).step_by(97).for_each(|byte| *byte ^= 0x55);
    check(&of(&files.file("odd.wasm", &odd)), "the component cannot be read");
    let version = files.file("version.wasm", b"\0asm\x09\0\0\0");
    check(&of(&version), "the component cannot be read");
    let module = files.file("module.wasm", b"\0asm\x01\0\0\0");
    check(&of(&module), "this is a core WASM module, not a component; build it for the target");
    let empty = files.file("empty.wasm", b"\0asm\x0d\0\x01\0");
    check(&of(&empty), "exports no interface of strongroom:plugin (it exports nothing)");
}

#[test]
fn worlds() {
    check(
        &spec(ProviderKind::Seal, &component("storage-rust-mem.wasm")),
        "was built for a storage plugin and cannot be a seal: it does not export \
         strongroom:plugin/seal@0.2.0; correct the stanza's first label, or build it for the world \
         seal-plugin",
    );
    check(
        &spec(ProviderKind::Storage, &component("seal-rust-http.wasm")),
        "was built for a seal plugin and cannot be a storage",
    );
    check(
        &spec(ProviderKind::HaLock, &component("storage-rust-mem.wasm")),
        "was built for a storage plugin and cannot be a ha-lock",
    );
}

/// Returns a copy of a component in which the interface `provider` has another version. The version
/// must have five characters.
fn with_version(version: &str) -> Vec<u8> {
    let mut component = bytes("storage-rust-mem.wasm");
    let old = b"/provider@0.2.0";
    let new = format!("/provider@{version}");

    let windows = component.windows(old.len()).enumerate();
    let offsets: Vec<usize> =
        windows.filter_map(|(offset, window)| (window == old).then_some(offset)).collect();
    for offset in offsets {
        component.get_mut(offset..offset + old.len()).unwrap().copy_from_slice(new.as_bytes());
    }
    component
}

#[test]
fn other_versions_of_the_contract() {
    let files = Files(tempfile::tempdir().unwrap());
    let built_for =
        |version| spec(ProviderKind::Storage, &files.file("other.wasm", &with_version(version)));

    for (version, contract) in [("0.1.0", "WIT 0.1"), ("0.3.0", "WIT 0.3"), ("1.2.0", "WIT 1.2")] {
        let spec = built_for(version);
        let want = format!(
            "the plugin was built for {contract}, but this server supports only WIT 0.2; rebuild it \
             against WIT 0.2, or use a server that supports {contract}"
        );
        assert_eq!(load_error(&spec), want);

        let errors: Vec<_> = check_file(&spec).iter().map(ToString::to_string).collect();
        assert_eq!(errors, [want]);
    }

    // The patch number may differ.
    assert!(check_file(&built_for("0.2.7")).is_empty());
}

#[test]
fn imports_and_grants() {
    let seal = || spec(ProviderKind::Seal, &component("seal-rust-http.wasm"));
    check(&seal(), "imports wasi:http/");
    check(&seal(), "if it may use this, write grant \"http\" \"service\" { origins = [");
    let granted = |grant: SandboxGrant| {
        let mut spec = seal();
        spec.grants = vec![grant];
        spec
    };
    let http = |origin: &str| http_grant(&[origin], GrantTls::default());
    check(
        &granted(http("kms")),
        "the grant \"http\" \"kms\" cannot be used: \"kms\" needs a scheme",
    );
    check(&granted(http("http://169.254.169.254")), "link-local or metadata address");
    let nowhere = folder("/data", Path::new("/nonexistent/folder"), true);
    let mut spec = seal();
    spec.grants = vec![http("https://kms.example.com"), nowhere];
    check(&spec, "the grant \"dir\" \"/data\" cannot be used: /nonexistent/folder: ");
    spec.grants = vec![
        http("https://kms.example.com"),
        SandboxGrant::Env { variable: "NO_SUCH_VARIABLE_HERE".to_owned() },
    ];
    check(&spec, "the grant \"env\" \"NO_SUCH_VARIABLE_HERE\" cannot be used");
    let tcp = |address: &str| SandboxGrant::Tcp {
        name: "db".to_owned(),
        address: address.to_owned(),
        tls: None,
    };
    spec.grants = vec![http("https://kms.example.com"), tcp("localhost")];
    check(&spec, "the grant \"tcp\" \"db\" cannot be used: \"localhost\" is not a host and a port");
    spec.grants = vec![http("https://kms.example.com"), tcp("169.254.169.254:80")];
    check(&spec, "\"169.254.169.254:80\" is a link-local or metadata address, which no plugin may");
}

/// Checks that `check_file` returns all problems of a plugin file, not only the first one.
#[test]
fn all_problems() {
    let mut spec = spec(ProviderKind::Storage, &component("seal-rust-http.wasm"));
    spec.sha256 = Some([7; 32]);
    let faults: Vec<String> = check_file(&spec).iter().map(ToString::to_string).collect();
    for words in [
        "the plugin file has the sha256 ",
        "was built for a seal plugin and cannot be a storage",
        "imports wasi:http/types@",
        "imports wasi:http/outgoing-handler@",
    ] {
        assert!(faults.iter().any(|fault| fault.contains(words)), "{words}: {faults:#?}");
    }
    let fits = crate::fixtures::spec(ProviderKind::Storage, &component("dialer.wasm"));
    assert!(check_file(&fits).is_empty());
}
