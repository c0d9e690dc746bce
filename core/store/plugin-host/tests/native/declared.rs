//! Tests of the declaration in a plugin's manifest.

use std::sync::Arc;

use plugin_api::{ErrorKind, Placement, Properties, Secret, WrapMode};
use plugin_host::{
    Catalog, HostVersion, PluginSpec,
    ProviderKind::{self, Seal, Storage},
    check_file, load, load_for,
};

use crate::{
    fixtures::{op, open, spec},
    telemetry::{Recorder, lines},
};

const TOKEN: &str = r#""strongroom:declaration": {"settings": [
    {"name": "token", "help": "The API token.", "required": true, "secret": true}]}"#;
const OLD: &str = r#""settings": [{"name": "token", "required": true}], "wrap_mode": 1"#;

/// Builds a plugin whose manifest also has these fields.
fn plugin(kind: ProviderKind, name: &str, fields: &str) -> Option<PluginSpec> {
    let start = r#""name": "a", "version": "1", "kinds": ["storage", "seal"], "abi": "0.4""#;
    let define = format!("-DMANIFEST={:?}", format!("{{{start}, {fields}}}"));
    let source = "core/store/plugin-host/tests/native/declared.c";
    let path = testkit::native::c(source, &["-Wno-unused-parameter", &define])?;
    Some(PluginSpec { name: name.to_owned(), ..spec(kind, &path) })
}

fn catalog(spec: PluginSpec) -> Catalog {
    let mut catalog = Catalog::new(vec![(Storage, Arc::new(storage_file::FileProvider))]);
    catalog.load(&[spec]).unwrap();
    catalog
}

#[tokio::test]
async fn the_server_reports_a_missing_required_setting() {
    let Some(spec) = plugin(Seal, "a", TOKEN) else { return };
    for given in [&[][..], &[("token", "")]] {
        let error = open(&load(&spec).unwrap(), given).await.err().unwrap();
        assert_eq!(error.kind, ErrorKind::ConfigInvalid);
        assert_eq!(error.message, "the setting \"token\" is missing; set it to the API token");
    }

    let checks_itself = TOKEN.replacen('{', r#"{"checks_required": true, "#, 1);
    for fields in [OLD, &checks_itself] {
        open(&load(&plugin(Seal, "a", fields).unwrap()).unwrap(), &[]).await.unwrap();
    }
}

#[tokio::test]
async fn secret_settings_are_redacted() {
    let _ = tracing::subscriber::set_global_default(Recorder);
    let Some(spec) = plugin(Seal, "careless", TOKEN) else { return };
    // The second value is longer than an error message may be.
    for token in ["hunter2".to_owned(), "hunter3".repeat(300)] {
        let seal = open(&load(&spec).unwrap(), &[("token", &token)]).await.unwrap().seal.unwrap();
        let error = seal.wrap(op(), &Secret::new(vec![1]), &[]).await.unwrap_err();
        assert_eq!(error.message, "[redacted]");
        assert_eq!(seal.status(op()).await.unwrap().detail, "[redacted]");
    }
    let log = lines("careless").join("\n");
    assert!(log.contains("[redacted]") && !log.contains("hunter"), "{log}");

    let tested = load_for(&spec, HostVersion::Current).unwrap();
    let seal = open(&tested, &[("token", "for-the-suite")]).await.unwrap().seal.unwrap();
    assert_eq!(seal.status(op()).await.unwrap().detail, "for-the-suite");
}

#[test]
fn declared_properties_win_over_those_of_the_name() {
    let declared = r#""strongroom:declaration": {"properties": {"placement": "local",
        "directory_setting": "path", "subdirectory": "data", "spare_directory": "spare",
        "group_commit": false, "lock_by_default": true}}"#;
    let Some(spec) = plugin(Storage, "file", declared) else { return };
    let want = Properties::new(Placement::Local)
        .with_directory("path")
        .with_subdirectory("data")
        .with_spare_directory("spare")
        .without_group_commit()
        .with_lock_by_default();
    assert_eq!(catalog(spec).properties("file"), want);

    let old = catalog(plugin(Storage, "file", OLD).unwrap());
    assert_eq!(old.properties("file").placement, Placement::Local);
}

#[test]
fn the_name_selects_the_wrap_mode_only_without_a_declaration() {
    for (name, fields, want) in [
        ("a", r#""strongroom:declaration": {"wrap_mode": "envelope"}"#, WrapMode::Envelope),
        ("a", OLD, WrapMode::Direct),
        ("awskms", OLD, WrapMode::Envelope),
        ("awskms", TOKEN, WrapMode::Direct),
    ] {
        let Some(spec) = plugin(Seal, name, fields) else { return };
        assert_eq!(catalog(spec).declaration(Seal, name).wrap_mode, want, "{name} {fields}");
    }
}

#[test]
fn a_clustered_plugin_needs_a_channel_and_the_kind_storage() {
    let clustered = r#""strongroom:declaration": {"properties": {"placement": "clustered"}}"#;
    let Some(spec) = plugin(Storage, "a", clustered) else { return };
    let error = load(&spec).unwrap_err().to_string();
    assert!(error.contains("has no function table \"channel\""), "{error}");

    let Some(spec) = plugin(plugin_host::ProviderKind::HaLock, "a", clustered) else { return };
    let errors = check_file(&spec);
    assert!(errors[0].to_string().contains("provides storage, not ha-lock"), "{errors:?}");
}
