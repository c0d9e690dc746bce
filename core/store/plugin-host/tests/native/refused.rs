//! Tests of plugins that cannot be loaded, and of their error messages.

use std::path::{Path, PathBuf};

use plugin_host::{
    Catalog, FILE_BYTES_MAX, Loader, PluginSpec, ProviderKind, SandboxGrant, TcpTls, check_file,
    load,
};

use crate::fixtures::{faulty, spec, with_call_time};

fn refuses(spec: &PluginSpec, words: &str) {
    match load(spec) {
        Ok(_) => panic!("{} was loaded, and not refused: {words}", spec.path.display()),
        Err(error) => {
            let text = error.to_string();
            assert!(text.contains(words), "{text:?} does not say {words:?}");
            assert!(text.starts_with("cannot load plugin "), "{text:?}");
            assert!(!text.contains("/proc/self"), "{text:?}");
        }
    }
}

/// Returns a changed copy of a `plugin` stanza.
fn with(spec: &PluginSpec, change: impl FnOnce(&mut PluginSpec)) -> PluginSpec {
    let mut spec = spec.clone();
    change(&mut spec);
    spec
}

fn file(folder: &tempfile::TempDir, name: &str, content: &[u8]) -> PathBuf {
    let path = folder.path().join(name);
    std::fs::write(&path, content).unwrap();
    path
}

#[tokio::test]
async fn stanzas() {
    let Some(path) = faulty(&[]) else { return };
    let good = spec(ProviderKind::Storage, &path);
    let loaded = load(&good).unwrap();
    assert_eq!((loaded.loader, loaded.digest), (Loader::Native, good.sha256.unwrap()));
    assert_eq!((loaded.manifest.name.as_str(), loaded.provider.name()), ("faulty", "tested"));

    refuses(&with(&good, |it| it.trust_full = false), "write trust = \"full\" if you trust it");
    refuses(&with(&good, |it| it.sha256 = Some([7; 32])), "but the stanza says 070707");
    let (name, address, tls) = ("db".to_owned(), "db:1".to_owned(), Some(TcpTls::default()));
    let with_tls = with(&good, |it| it.grants = vec![SandboxGrant::Tcp { name, address, tls }]);
    refuses(&with_tls, "cannot encrypt the connections of a native plugin");
    assert_eq!(check_file(&with_tls).len(), 1);
    let digest = hex::encode(good.sha256.unwrap());
    refuses(&with(&good, |it| it.sha256 = None), &format!("write sha256 = \"{digest}\""));
    refuses(&with(&good, |it| it.path = "/no/such.so".into()), "file does not exist; correct");
    refuses(&with(&good, |it| it.path = "/".into()), "is not a regular file");
    refuses(&with(&good, |it| it.path = "/dev/zero".into()), "is not a regular file");
    refuses(
        &with(&good, |it| it.kind = ProviderKind::Seal),
        "the plugin provides storage, not seal; correct",
    );
    load(&good).unwrap();
}

#[tokio::test]
async fn files() {
    let Some(path) = faulty(&[]) else { return };
    let bytes = std::fs::read(&path).unwrap();
    let folder = tempfile::tempdir().unwrap();
    let check = |name: &str, content: &[u8], words: &str| {
        refuses(&spec(ProviderKind::Storage, &file(&folder, name, content)), words);
    };
    check("text.so", b"I am a library, trust me\n", "neither a library (ELF) nor a WASM component");
    check("empty.so", b"", "neither a library (ELF) nor a WASM component");
    check("short.so", &bytes[..40], "may be cut off: copy or build it again");
    check("half.so", &bytes[..bytes.len() / 2], "may be cut off: copy or build it again");
    check("last.so", &bytes[..bytes.len() - 1], "may be cut off: copy or build it again");
    let changed = |at: usize, to: &[u8]| {
        let mut bytes = bytes.clone();
        bytes[at..at + to.len()].copy_from_slice(to);
        bytes
    };
    check("arm.so", &changed(18, &[183, 0]), "the library was built for ");
    check("32.so", &changed(4, &[1]), "the library was built for a 32-bit machine");
    check("object.so", &changed(16, &[1, 0]), "not a shared library; link it with -shared");
    check("a.wasm", b"\0asm\x01\0\0\0", "WASM");

    let large = folder.path().join("large.so");
    std::fs::File::create(&large).unwrap().set_len(FILE_BYTES_MAX + 1).unwrap();
    let large = with(&spec(ProviderKind::Storage, &path), |it| it.path = large);
    refuses(&large, &format!("the limit is {FILE_BYTES_MAX}"));
    load(&spec(ProviderKind::Storage, &path)).unwrap();
}

fn check(defines: &[&str], words: &str) {
    let Some(path) = faulty(defines) else { return };
    refuses(&with_call_time(&path), words);
}

#[tokio::test]
async fn libraries() {
    check(&["-DNO_ENTRY"], "the library does not export sr_plugin_entry_v0; build");
    check(&["-DNO_MANIFEST"], "the library has no manifest (there is no section");
    check(&["-DMANIFEST=\"[]\""], "the manifest cannot be read (");
    check(&["-DMANIFEST=\"\\xff\""], "the manifest cannot be read (");
    check(&["-DMANIFEST_ABI=\"one\""], "\"abi\" must be like \"0.4\"");
    check(&["-DOTHER_MANIFEST=1"], "its manifest differs from the one in the file");
    check(&["-DTABLE_MINOR=9"], "its function table has another ABI version than its");
    check(&["-DKINDS=\"\\\"seal\\\"\""], "the plugin provides seal, not storage");
    check(&["-DREFUSES"], "the plugin does not start (its entry point returned no function table)");
    check(&["-DNO_TABLE"], "does not start (it has no function table for its kind)");
    check(&["-DNO_APPLY"], "its storage lacks the function \"get\", \"list\" or \"apply\"");
    check(&["-DUNDEFINED"], "undefined symbol: not_there");
}

/// Checks that a plugin runs from the verified copy of its file, even if the file changes after
/// loading.
#[tokio::test]
async fn changed_files() {
    let Some(path) = faulty(&[]) else { return };
    let folder = tempfile::tempdir().unwrap();
    let copy = folder.path().join("copy.so");
    std::fs::copy(&path, &copy).unwrap();
    let spec = spec(ProviderKind::Storage, &copy);
    let loaded = load(&spec).unwrap();
    std::fs::write(&copy, b"something else").unwrap();
    assert!(crate::fixtures::open(&loaded, &[]).await.is_ok());
    refuses(&spec, "install the right file");
}

#[tokio::test]
async fn catalog() {
    let Some(path) = faulty(&[]) else { return };
    let good = spec(ProviderKind::Storage, &path);
    let mut catalog = Catalog::default();
    let twice = catalog.load(&[good.clone(), good.clone()]).unwrap_err().to_string();
    assert!(twice.contains("there are two stanzas of this name"), "{twice}");
    assert!(catalog.labels(ProviderKind::Storage).is_empty());
    catalog.load(&[good]).unwrap();
    assert_eq!(catalog.labels(ProviderKind::Storage), ["tested"]);
    assert!(catalog.storage("tested", plugin_api::Settings::default(), None).await.is_ok());
    assert_eq!(catalog.loaded().len(), 1);
    assert!(Path::new(&catalog.loaded()[0].0.path).is_absolute());
}
