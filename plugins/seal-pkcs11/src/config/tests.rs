//! Tests of the PKCS#11 seal's settings.

use std::{collections::BTreeMap, io::Write as _};

use plugin_api::{ErrorKind, Secret};

use super::*;

/// Settings that are enough to open the PKCS#11 seal.
const COMPLETE: [(&str, &str); 4] =
    [("lib", "/hsm.so"), ("slot", "0"), ("pin", "1234"), ("key_label", "unseal")];

/// Parses a complete `seal` stanza with these changes. An empty value removes a setting.
fn read(changes: &[(&str, &str)]) -> Result<Config> {
    let pairs = COMPLETE.iter().chain(changes);
    let settings = pairs.map(|(name, value)| ((*name).into(), (*value).into()));
    let environment = |name: &str| (name == "PIN").then(|| "from a variable".into());
    Config::from_settings(Settings::new(settings.collect::<BTreeMap<_, _>>()), &environment)
}

#[test]
fn the_defaults_are_those_of_openbao() {
    let config = read(&[]).unwrap();
    assert_eq!(config.library, PathBuf::from("/hsm.so"));
    assert_eq!(config.key.to_string(), "unseal:");
    assert_eq!(config.mechanism, None);
    assert_eq!(config.rsa, RsaOptions { hash: OaepHash::Sha256, encrypts_in_hsm: false });
}

#[test]
fn a_mechanism_has_a_name_and_a_number() {
    for (text, mechanism) in [
        ("CKM_AES_GCM", Mechanism::AesGcm),
        ("AES_GCM", Mechanism::AesGcm),
        ("0x1087", Mechanism::AesGcm),
        ("0X1087", Mechanism::AesGcm),
        ("4231", Mechanism::AesGcm),
        ("CKM_RSA_PKCS_OAEP", Mechanism::RsaOaep),
        ("0x0009", Mechanism::RsaOaep),
    ] {
        let config = read(&[("mechanism", text)]).unwrap();
        assert_eq!(config.mechanism, Some(mechanism), "{text}");
    }
}

#[test]
fn a_key_has_a_label_or_an_id() {
    for (label, id, name) in [("a", "", "a:"), ("a:b", "0x0A", "a:b:0A"), ("", "0a0b", ":0a0b")] {
        let config = read(&[("key_label", label), ("key_id", id)]).unwrap();
        assert_eq!(config.key.to_string(), name);
        assert_eq!(KeyName::parse(name), Some(config.key));
    }
    assert_eq!(KeyName::parse(":"), None);
}

#[test]
fn settings_have_the_other_names_of_openbao() {
    let aliases = [("module", "/other.so"), ("token", "t"), ("label", "k")];
    let config = read(&[&[("lib", ""), ("key_label", "")][..], &aliases].concat()).unwrap();
    assert_eq!(config.library, PathBuf::from("/other.so"));
    assert_eq!(config.token.filter.label.as_deref(), Some("t"));
    assert_eq!(config.key.to_string(), "k:");
    read(&[("label", "unseal")]).unwrap();
}

#[test]
fn the_pin_comes_from_a_variable_or_a_file() {
    let mut file = tempfile::NamedTempFile::new().unwrap();
    file.write_all(b"from a file\n").unwrap();
    let path = format!("file://{}", file.path().display());
    for (value, pin) in [("env://PIN", "from a variable"), (path.as_str(), "from a file")] {
        let config = read(&[("pin", value)]).unwrap();
        assert_eq!(config.token.pin.get(), Secret::new(pin.to_owned()), "{value}");
    }
}

#[test]
fn settings_of_vault_are_accepted() {
    let settings = [
        ("generate_key", "true"),
        ("hmac_key_label", "h"),
        ("force_rw_session", "true"),
        ("max_parallel", "1"),
        ("rsa_encrypt_local", "true"),
    ];
    read(&settings).unwrap();
}

#[test]
fn errors_name_the_setting() {
    for (changes, name) in [
        (&[("lib", "")][..], "lib"),
        (&[("slot", "")], "token_label"),
        (&[("slot", "first")], "slot"),
        (&[("pin", "")], "pin"),
        (&[("pin", "env://NOT_SET")], "pin"),
        (&[("pin", "file:///not/there")], "pin"),
        (&[("key_label", "")], "key_label"),
        (&[("label", "another")], "label"),
        (&[("key_id", "0x123")], "key_id"),
        (&[("mechanism", "CKM_AES_CBC_PAD")], "mechanism"),
        (&[("mechanism", "0x1085")], "mechanism"),
        (&[("rsa_oaep_hash", "md5")], "rsa_oaep_hash"),
        (&[("disable_software_encryption", "maybe")], "disable_software_encryption"),
        (&[("key_lable", "unseal")], "key_lable"),
    ] {
        let error = read(changes).unwrap_err();
        assert_eq!(error.kind, ErrorKind::ConfigInvalid);
        assert!(error.message.contains(&format!("\"{name}\"")), "{error}");
    }
}
