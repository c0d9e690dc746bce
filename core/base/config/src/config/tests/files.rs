//! Tests of configuration files as people write and save them.

use std::{
    fs::{self, Permissions},
    os::unix::fs::{MetadataExt, PermissionsExt},
    path::Path,
};

use super::*;

#[test]
fn a_misspelled_key_gets_the_nearest_known_one() {
    for (text, key, meant) in [
        ("max_lease_tll = 1", "max_lease_tll", "max_lease_ttl"),
        ("audti \"file\" \"a\" {}", "audti", "audit"),
        ("Initialise \"a\" {}", "Initialise", "initialize"),
        ("listener \"tcp\" { tls_disbale = true }", "tls_disbale", "tls_disable"),
        ("initialize \"i\" { request \"r\" { opertion = \"read\" } }", "opertion", "operation"),
        ("plugin \"auth\" \"a\" { pth = \"a\" sha256 = \"b\" }", "pth", "path"),
        ("listener \"tcp\" { tls_certfile = \"a\" }", "tls_certfile", "tls_cert_file"),
    ] {
        refuses(
            text,
            &format!("c.hcl:1: {key}: is not a known key; remove it, or write {meant:?}"),
        );
    }

    let error = load_whole("c.hcl", "storge \"file\" {}").unwrap_err();
    assert_eq!(error, "c.hcl:1: storge: is not a known key; remove it, or write \"storage\"");
}

#[test]
fn the_letter_case_of_keys_does_not_matter() {
    let text = r#"Storage "azure" { ACCOUNTNAME = "a"
            Container = "b" }
        HA_Storage "plugin" { ownKey = 1 HA_Enabled = true }
        Listener { Type = "tcp" TLS_Disable = true }
        Audit "file" "a" { Options { File_Path = "c" } }
        MAX_LEASE_TTL = 60"#;
    let LoadedConfig { config, warnings } = load_whole("c.hcl", text).unwrap();
    assert!(warnings.is_empty() && config.listeners[0].tls.is_none(), "{warnings:?}");
    assert_eq!((config.max_lease_ttl, &*config.audit[0].options["file_path"]), (seconds(60), "c"));

    let keys = |stanza: &crate::Stanza| stanza.flat().into_keys().collect::<Vec<_>>();
    assert_eq!(keys(&config.storage), ["accountName", "container"]);
    assert_eq!(keys(config.ha_storage.as_ref().unwrap()), ["ha_enabled", "ownKey"]);
    assert_eq!(config.storage.location_of("the setting \"container\" is wrong").line, 2);
    assert_eq!(config.storage.location_of("the service is down").line, 1);
}

#[test]
fn repeated_keys_are_errors() {
    let error = |key| format!("c.hcl:2: {key}: was already set in line 1; remove one of the two");
    refuses("cluster_name = \"a\"\ncluster_name = \"b\"", &error("cluster_name"));
    refuses(&plain_listener("\nTLS_DISABLE = true"), &error("TLS_DISABLE"));
    refuses("audit \"file\" \"a\" { options {}\noptions {} }", &error("options"));
    let json = "{\"storage\": [{\"file\": {\"path\": \"a\",\n\"path\": \"b\"}}]}";
    assert_eq!(load_whole("c.hcl", json).unwrap_err(), error("path"));

    warns(&[plain_listener(""), plain_listener("address = \":1\"")].concat(), &[]);
    let request = r#"request "r" { operation = "update" path = "a" data = { a = 1, A = 2 } }"#;
    warns(&format!("initialize \"i\" {{ {request} }}"), &[]);
}

#[test]
fn keys_on_which_operators_rely_name_the_consequence() {
    for (text, want) in [
        ("deny_slash_in_templated_paths = true", "allow_slashes_in_identity_templates"),
        ("telemetry { prefix_filter = [\"-vault.token\"] }", "gets all metrics"),
    ] {
        let warnings = load(text).unwrap().warnings;
        assert!(
            matches!(&warnings[..], [only] if only.contains("has no effect") && only.contains(want))
        );
    }
}

#[test]
fn addresses_may_have_white_space_but_no_template() {
    check("api_addr = \" http://a:1\\r\"", |c| c.api_addr.clone(), Some("http://a:1".into()));
    for key in ["api_addr", "cluster_addr"] {
        let error = load(&format!("{key} = \"https://{{{{ GetPrivateIP }}}}:1\"")).unwrap_err();
        assert!(error.contains("templates are not supported"), "{error}");
    }
}

#[test]
fn encodings_and_line_ends_do_not_change_the_result() {
    let folder = tempfile::tempdir().unwrap();
    let paths = [folder.path().join("c.hcl")];
    let load = |bytes: &[u8]| {
        fs::write(&paths[0], bytes).unwrap();
        Config::load(&paths, &|_| None).map(|loaded| loaded.config.cluster_name.unwrap())
    };
    let text = "\u{feff}storage \"inmem\" {} # a\ncluster_name = \"ä\"\n";
    let utf16 = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
    for bytes in [text.replace('\n', "\r\n").into(), text.replace('\n', "\r").into(), utf16] {
        let bytes: Vec<u8> = bytes;
        assert_eq!(load(&bytes).unwrap(), "ä");
    }
    let error = load(b"\n# \xe4").unwrap_err().to_string();
    assert!(error.ends_with("c.hcl: line 2 is not valid UTF-8 text; save the file as UTF-8"));
}

#[test]
fn an_empty_folder_may_accompany_a_file() {
    let (empty, file) = (tempfile::tempdir().unwrap(), tempfile::NamedTempFile::new().unwrap());
    fs::write(&file, "storage \"inmem\" {}").unwrap();
    Config::load(&[empty.path().to_owned(), file.path().to_owned()], &|_| None).unwrap();
}

#[test]
fn file_permissions_are_checked_on_request() {
    let folder = tempfile::tempdir().unwrap();
    let (file, plugins) = (folder.path().join("c.hcl"), folder.path().join("plugins"));
    let plugin = plugins.join("p.wasm");
    fs::create_dir(&plugins).unwrap();
    fs::write(&plugin, "").unwrap();
    let chmod =
        |path: &Path, mode| fs::set_permissions(path, Permissions::from_mode(mode)).unwrap();
    let load = |keys: &str, [of_file, of_folder, of_plugin]: [u32; 3]| {
        let stanzas = "storage \"inmem\" {} plugin \"seal\" \"p\" { path = \"p.wasm\" }";
        fs::write(&file, format!("{stanzas} plugin_directory = {plugins:?} {keys}")).unwrap();
        chmod(&file, of_file);
        chmod(&plugins, of_folder);
        chmod(&plugin, of_plugin);
        let paths = std::slice::from_ref(&file);
        let without_variable = Config::load(paths, &|_| None).is_ok();
        let env = |name: &str| (name == "VAULT_ENABLE_FILE_PERMISSIONS_CHECK").then(|| "1".into());
        let error = Config::load(paths, &env).err().map(|error| error.to_string());

        // A key turns the check of plugins on without the variable.
        assert_eq!(without_variable, keys.is_empty() || error.is_none(), "{keys}");
        error.unwrap_or_default()
    };
    assert_eq!(load("", [0o644, 0o755, 0o644]), "");
    assert!(load("", [0o664, 0o755, 0o644]).contains("c.hcl has the mode 664"));
    assert!(load("", [0o644, 0o757, 0o644]).contains("plugins has the mode 757"));
    assert!(load("", [0o644, 0o755, 0o666]).contains("p.wasm has the mode 666"));
    let mode = "plugin_file_permissions = \"0770\"";
    assert_eq!(load(mode, [0o600, 0o770, 0o770]), "");
    assert!(load(mode, [0o600, 0o770, 0o700]).contains("change it to 770"));
    let other = format!("plugin_file_uid = {}", fs::metadata(&plugin).unwrap().uid() + 1);
    assert!(load(&other, [0o600, 0o700, 0o600]).contains("change its owner"));
}

#[test]
fn a_mistake_in_an_initialize_stanza_is_an_error() {
    let request = "request \"r\" { operation = \"read\" path = \"sys/mounts\" }";
    let valid = format!("initialize \"a\" {{ {request} }}");
    check(&valid, |config| config.initialize.as_ref().map(Vec::len), Some(1));
    for text in ["initialize \"b\" {}", &plain_listener(&valid), request] {
        load(text).unwrap_err();
    }
}

#[test]
fn a_protection_that_the_server_lacks_is_an_error() {
    for (text, key) in [
        ("audit \"file\" \"a\" { options { exclude = \"x\" } }", "exclude"),
        ("audit \"file\" \"a\" { options { filter = \"x\" } }", "filter"),
        ("entropy \"seal\" { mode = \"augmentation\" }", "entropy"),
    ] {
        let error = load(text).unwrap_err();
        assert!(error.contains(&format!("{key}: is not supported")), "{error}");
    }
}
