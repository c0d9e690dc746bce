//! Tests of the AWS KMS seal's settings.

use std::{collections::BTreeMap, io::Write as _};

use plugin_api::ErrorKind;

use super::*;

/// Parses a `seal` stanza with a KMS key ID and these settings.
fn read(settings: &[(&str, &str)], variables: &'static [(&str, &str)]) -> Result<Config> {
    let key = [("kms_key_id", "alias/a")];
    let pairs = key.iter().chain(settings).map(|(name, value)| ((*name).into(), (*value).into()));
    let settings = Settings::new(pairs.collect::<BTreeMap<_, _>>());
    let environment = |name: &str| {
        variables.iter().find(|(variable, _)| *variable == name).map(|(_, value)| (*value).into())
    };
    Config::from_settings(settings, &environment)
}

fn secret(text: &str) -> Credential {
    text.to_owned().into()
}

fn role() -> Role {
    Role { arn: "r".into(), session_name: None }
}

#[test]
fn the_settings_select_the_source_of_the_credentials() {
    const TOKEN: &[(&str, &str)] = &[("AWS_WEB_IDENTITY_TOKEN_FILE", "/token")];
    let check = |settings: &[(&str, &str)], variables, credentials, role| {
        let config = read(settings, variables).unwrap();
        assert_eq!((config.credentials, config.role), (credentials, role), "{settings:?}");
    };
    let key = || Credentials::Key { id: secret("i"), secret: secret("s"), session_token: None };
    let profile = |name: &str| Credentials::Profile { file: None, name: Some(name.into()) };
    let token = || Credentials::WebIdentity { token_file: "/token".into(), role: role() };
    check(&[], TOKEN, Credentials::Default, None);
    check(&[("role_arn", "r")], &[], Credentials::Default, Some(role()));
    check(&[("role_arn", "r")], TOKEN, token(), None);
    check(&[("role_arn", "r"), ("web_identity_token_file", "/token")], &[], token(), None);
    check(&[("access_key", "i"), ("secret_key", "s")], &[], key(), None);
    let both = [("access_key", "i"), ("secret_key", "s"), ("role_arn", "r")];
    check(&both, TOKEN, key(), Some(role()));
    check(&[("shared_creds_profile", "p")], &[], profile("p"), None);
    check(&[("shared_creds_profile", "p")], &[("AWS_PROFILE", "v")], profile("p"), None);
}

#[test]
fn each_part_of_a_role_comes_from_the_stanza_or_its_variable() {
    const POD: &[(&str, &str)] = &[
        ("AWS_ROLE_ARN", "variable"),
        ("AWS_ROLE_SESSION_NAME", "variable"),
        ("AWS_WEB_IDENTITY_TOKEN_FILE", "variable"),
    ];
    let names = ["role_arn", "role_session_name", "web_identity_token_file"];
    for choice in 1..8 {
        let is_written = |index: usize| choice & (1 << index) != 0;
        let settings: Vec<_> = (0..3)
            .filter(|&index| is_written(index))
            .map(|index| (names[index], "stanza"))
            .collect();
        let [arn, session_name, token_file] =
            [0, 1, 2].map(|index| if is_written(index) { "stanza" } else { "variable" }.to_owned());
        let role = Role { arn, session_name: Some(session_name) };
        let want = Credentials::WebIdentity { token_file, role };
        assert_eq!(read(&settings, POD).unwrap().credentials, want, "{settings:?}");
    }
}

#[test]
fn an_arn_supplies_a_missing_region() {
    let key = ("kms_key_id", "arn:aws-cn:kms:cn-north-1:123456789012:alias/a");
    let region = |settings: &[_], variables| read(settings, variables).unwrap().region;
    assert_eq!(region(&[key], &[]).as_deref(), Some("cn-north-1"));
    assert_eq!(region(&[key], &[("AWS_DEFAULT_REGION", "v")]).as_deref(), Some("v"));
    assert_eq!(region(&[key, ("region", "s")], &[("AWS_REGION", "v")]).as_deref(), Some("s"));
    assert_eq!(region(&[], &[]), None);
}

#[test]
fn secrets_come_from_variables_and_files() {
    let mut file = tempfile::NamedTempFile::new().unwrap();
    file.write_all(b"from a file\n").unwrap();
    let path = format!("file://{}", file.path().display());
    let settings = [("access_key", "env://ID"), ("secret_key", path.as_str())];
    let config = read(&settings, &[("ID", "from a variable")]).unwrap();
    let (id, secret) = (secret("from a variable"), secret("from a file"));
    assert_eq!(config.credentials, Credentials::Key { id, secret, session_token: None });
}

#[test]
fn a_ca_contradicts_an_endpoint_without_tls_unless_it_may_serve_the_login() {
    let (endpoint, ca) = (("endpoint", "http://127.0.0.1:1"), ("tls_ca_file", "ca.pem"));
    read(&[endpoint, ca], &[]).unwrap();
    let error = read(&[endpoint, ca, ("access_key", "a"), ("secret_key", "s")], &[]).unwrap_err();
    assert!(error.to_string().contains("tls_ca_file asks for TLS"), "{error}");
}

#[test]
fn an_endpoint_without_a_scheme_uses_tls() {
    let endpoint = |text| read(&[("endpoint", text)], &[]).unwrap().endpoint;
    assert_eq!(endpoint("kms.example.com").as_deref(), Some("https://kms.example.com"));
    assert_eq!(endpoint("http://127.0.0.1:1").as_deref(), Some("http://127.0.0.1:1"));
}

#[test]
fn errors_name_the_setting() {
    for (settings, name) in [
        (&[("kms_key_id", ""), ("key_not_required", "true")][..], "kms_key_id"),
        (&[("access_key", "i")], "secret_key"),
        (&[("secret_key", "s")], "access_key"),
        (&[("access_key", "env://NOT_SET"), ("secret_key", "s")], "access_key"),
        (&[("access_key", "file:///not/there"), ("secret_key", "s")], "access_key"),
        (&[("web_identity_token_file", "/token")], "role_arn"),
        (&[("regoin", "us-east-1")], "regoin"),
    ] {
        let error = read(settings, &[]).unwrap_err();
        assert_eq!(error.kind, ErrorKind::ConfigInvalid);
        assert!(error.message.contains(&format!("\"{name}\"")), "{error}");
    }
}

#[test]
fn a_session_name_without_a_role_is_ignored() {
    let values = [("kms_key_id", "k"), ("role_session_name", "s")];
    let values = values.map(|(name, value)| (name.to_owned(), value.to_owned()));
    let config = Config::from_settings(Settings::new(values.into()), &|_| None).unwrap();
    assert_eq!((config.credentials, config.role), (Credentials::Default, None));
}
