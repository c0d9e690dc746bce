//! Tests of configuration files as people write and save them.

use std::{
    fs::{self, Permissions},
    os::unix::fs::{MetadataExt, PermissionsExt},
    path::Path,
};

use super::*;

#[test]
fn a_misspelled_key_gets_the_nearest_known_one() {
    let warning = "unknown or unsupported field max_lease_tll found in configuration at c.hcl:1:20; \
                   did you mean \"max_lease_ttl\"?";
    warns("max_lease_tll = 1", &[warning]);
}

#[test]
fn a_missing_certificate_names_the_misspelled_key() {
    for (key, meant) in [
        ("tls_disabled", "tls_disable"),
        ("tls_disbale", "tls_disable"),
        ("tls-disable", "tls_disable"),
        ("disable_tls", "tls_disable"),
        ("tls_certfile", "tls_cert_file"),
    ] {
        let error = load(&format!("listener \"tcp\" {{\n{key} = true }}")).unwrap_err();
        let hint = format!("; {key} in line 2 is unknown; did you mean \"{meant}\"?");
        assert!(error.ends_with(&hint), "{error}");
    }

    let error = load("listener \"tcp\" { tls_disable_client_certs = true }").unwrap_err();
    assert!(error.ends_with("or tls_disable = true"), "{error}");
}

#[test]
fn repeated_keys_cause_a_warning() {
    let warning = |key, line, earlier| {
        format!(
            "c.hcl:{line}: {key} was already set in line {earlier}; the server uses the last value, \
             so remove the other one"
        )
    };
    warns("cluster_name = \"a\"\ncluster_name = \"b\"", &[&warning("cluster_name", 2, 1)]);
    assert!(!load("disable_cache = 1 disable_cache = 0").unwrap().config.disable_cache);
    let listener = "listener \"tcp\" {\ntls_disable = false\ntls_disable = true }";
    warns(listener, &[&warning("tls_disable", 3, 2)]);
    warns("audit \"file\" \"a\" { options {}\noptions {} }", &[&warning("options", 2, 1)]);
    let json = "{\"storage\": [{\"file\": {\"path\": \"a\",\n\"path\": \"b\"}}]}";
    assert_eq!(load_whole("c.hcl", json).unwrap().warnings, [warning("path", 2, 1)]);
    warns(&[plain_listener(""), plain_listener("address = \":1\"")].concat(), &[]);
}

#[test]
fn keys_on_which_operators_rely_name_the_consequence() {
    for (text, want) in [
        ("service_registration \"kubernetes\" {}", "labels no pod"),
        ("initialize \"x\" {}", "run \"strongroom operator init\""),
        ("telemetry { prefix_filter = [\"-vault.token\"] }", "gets all metrics"),
        ("plugin_file_uid = 5", "ENABLE_FILE_PERMISSIONS_CHECK"),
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
        Config::load(paths, &|_| None).unwrap();
        let env = |name: &str| (name == "VAULT_ENABLE_FILE_PERMISSIONS_CHECK").then(|| "1".into());
        Config::load(paths, &env).err().map(|error| error.to_string()).unwrap_or_default()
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
fn a_misspelled_or_misplaced_initialize_stanza_disables_all_of_them() {
    let count = |text: &str| load(text).unwrap().config.initialize.map(|it| it.len());
    let request = "request \"r\" { operation = \"read\" path = \"sys/mounts\" }";
    let valid = format!("initialize \"a\" {{ {request} }}");
    assert_eq!((count(&valid), count("other { request = 1 }")), (Some(1), None));
    for stray in [
        "Initialise \"b\" { reqest \"r\" {} }",
        &format!("bootstrap {{ b = [{{ {request} }}] }}"),
        &plain_listener(&valid),
        request,
    ] {
        assert_eq!(
            (count(stray), count(&format!("{valid} {stray}"))),
            (Some(0), Some(0)),
            "{stray}"
        );
    }
}

#[test]
fn a_misspelled_key_is_an_error_only_if_a_protection_is_lost() {
    for text in [
        "disable_server_identity_in_namespace = true",
        &plain_listener("tls_require_and_verify_client_certs = true"),
        &plain_listener("x_forwarded_for_client_cert_heder = \"A\""),
        &plain_listener("telemetry { metric_only = true }"),
    ] {
        assert!(load(text).unwrap_err().contains("without this protection"), "{text}");
    }
    for text in [
        "audti \"file\" \"a\" {}",
        &plain_listener("require_request_headers = true"),
        &plain_listener("tls_require_and_verify_client_certs = false"),
        &plain_listener("telemetry { metric_only = true metrics_only = true }"),
    ] {
        assert_eq!(load(text).unwrap().warnings.len(), 1, "{text}");
    }
}

#[test]
fn an_audit_filter_is_an_error_only_with_log_raw() {
    let with = |raw: bool| {
        load(&format!("audit \"file\" \"a\" {{ options {{ exclude = \"x\" log_raw = {raw} }} }}"))
    };
    assert!(with(false).unwrap().warnings.concat().contains("exclude has no effect"));
    let error = with(true).unwrap_err();
    assert!(error.contains("exclude: is not supported"), "{error}");
}
