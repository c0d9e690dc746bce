//! Parses a manifest that `export!` has written.

use crate::{
    Declaration, Manifest, Placement, Properties, Setting, SettingType, WrapMode, abi,
    manifest::Writer,
    settings::{asked, optional, required},
};

const TEXT: &str = crate::manifest_text!(
    ["etcd", "Apache-2.0", "A storage, and a lock."] [storage, ha_lock]
    [",\"abi\":\"0.4\",\"sdk\":\"rust\""]
);

#[test]
fn manifest() {
    let bytes: [u8; TEXT.len()] = Writer::new(TEXT, None).bytes;
    let manifest = Manifest::parse(&bytes).unwrap();
    assert_eq!(manifest.name, "etcd");
    assert_eq!(manifest.version, env!("CARGO_PKG_VERSION"));
    assert_eq!(manifest.kinds, ["storage", "ha-lock"]);
    assert_eq!(manifest.license.as_deref(), Some("Apache-2.0"));
    assert_eq!(manifest.description.as_deref(), Some("A storage, and a lock."));
    assert_eq!(manifest.abi.as_deref(), Some(abi::ABI));
    assert_eq!(manifest.sdk.as_deref(), Some("rust"));
    assert_eq!(manifest.world, None);
    assert_eq!(manifest.declaration, None);
}

const SETTINGS: &[Setting] = &[
    required("path", "A \"path\" such as C:\\größe."),
    asked("token", "").secret().credential().resolved(),
    optional("limit", "A limit.").or("8").of_type(SettingType::Integer),
];
const PROPERTIES: Properties = Properties::new(Placement::Local)
    .with_directory("path")
    .with_subdirectory("data")
    .with_spare_directory("")
    .without_group_commit()
    .with_lock_by_default()
    .with_own_key_checks();
const EMPTY: Declaration = Declaration::new("A storage, and a lock.", &[]);
const FULL: Declaration = Declaration::new(EMPTY.description, SETTINGS)
    .with_properties(PROPERTIES)
    .rejecting_unknown_settings()
    .with_max_concurrent_calls(120)
    .with_retry_of_rejected_credentials(false)
    .with_wrap_mode(WrapMode::Envelope);

#[test]
fn a_file_declares_what_the_linked_provider_does() {
    const LENGTH: usize = Writer::<0>::new(TEXT, Some(FULL)).length;
    for declaration in [Some(EMPTY), Some(EMPTY.with_wrap_mode(WrapMode::Anonymous)), Some(FULL)] {
        let manifest = Manifest::parse(&Writer::<LENGTH>::new(TEXT, declaration).bytes).unwrap();
        assert_eq!(manifest.leak_declaration(), declaration);
    }
}
