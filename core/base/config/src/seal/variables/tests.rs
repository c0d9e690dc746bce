//! Tests of the environment variables of seals.

use crate::Config;

/// Two seals of one type. The second stanza has the preferred seal.
const TWO: &str = r#"seal "awskms" { name = "west" priority = 2 kms_key_id = "w" }
seal "awskms" { name = "east" priority = 1 kms_key_id = "e" }"#;

/// Checks the settings of each seal, and returns the warnings without their locations.
fn check(text: &str, variables: &[&str], want: &[&str]) -> Vec<String> {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("c.hcl");
    std::fs::write(&file, format!("storage \"inmem\" {{}}\n{text}")).unwrap();
    let lookup = |name: &str| {
        let value = |it: &&str| Some(it.strip_prefix(name)?.strip_prefix('=')?.to_owned());
        variables.iter().find_map(value)
    };
    let loaded = Config::load(&[file], &lookup).unwrap();
    let show = |seal: &crate::SealStanza| {
        let settings = seal.stanza.settings.iter().map(|(key, value)| format!("{key}={value}"));
        settings.collect::<Vec<_>>().join(" ")
    };
    assert_eq!(loaded.config.seals.iter().map(show).collect::<Vec<_>>(), want, "{variables:?}");
    loaded.warnings.iter().map(|line| line.split_once(": ").unwrap().1.to_owned()).collect()
}

#[test]
fn no_variable_reaches_a_plugin_with_a_key_grant() {
    let plugin = r#"plugin "seal" "azurekeyvault" { grant "azure-key-vault" "key" {} }"#;
    let secret = "AZURE_CLIENT_SECRET=s";

    check(plugin, &["VAULT_SEAL_TYPE=azurekeyvault", secret], &[""]);
    check(&format!("{plugin}\nseal \"azurekeyvault\" {{}}"), &[secret], &[""]);
}

#[test]
fn a_variable_without_suffix_replaces_the_key_of_one_seal() {
    let warnings = check(TWO, &["VAULT_AWSKMS_SEAL_KEY_ID=v"], &["kms_key_id=w", "kms_key_id=v"]);
    let differs =
        "the variable VAULT_AWSKMS_SEAL_KEY_ID differs from the setting \"kms_key_id\" of the seal";
    let want = [
        format!("{differs} \"east\": the seal uses the variable"),
        format!(
            "{differs} \"west\": the seal uses the setting; VAULT_AWSKMS_SEAL_KEY_ID_west \
             replaces it"
        ),
    ];
    assert_eq!(warnings, want);
    // During a migration, the disabled seal keeps its key.
    let migration = TWO.replace("priority = 1", "disabled = true");
    check(&migration, &["VAULT_AWSKMS_SEAL_KEY_ID=v"], &["kms_key_id=v", "kms_key_id=e"]);
}

#[test]
fn a_suffix_selects_the_seal() {
    let variables = [
        "AWSKMS_WRAPPER_KEY_ID=all",
        "VAULT_AWSKMS_SEAL_KEY_ID_east=1",
        "BAO_AWSKMS_SEAL_KEY_ID_west=2",
        "AWS_REGION=r",
        "AWS_REGION_west=rw",
        "AWS_ACCESS_KEY_ID=for the provider",
        "AWS_ACCESS_KEY_ID_west=i",
        "AWS_SECRET_ACCESS_KEY_west=s",
        "AWS_ROLE_ARN_EAST=another name",
    ];
    let want = ["access_key=i kms_key_id=2 region=rw secret_key=s", "kms_key_id=1 region=r"];
    check(TWO, &variables, &want);
}

#[test]
fn all_types_of_seals_have_variables_with_a_suffix() {
    for (label, variable, setting) in [
        ("static", "BAO_STATIC_SEAL_CURRENT_KEY", "current_key"),
        ("azurekeyvault", "VAULT_AZUREKEYVAULT_KEY_NAME", "key_name"),
        ("azurekeyvault", "AZURE_CLIENT_CERTIFICATE_PATH", "cert_path"),
        ("transit", "VAULT_TOKEN", "token"),
        ("gcpckms", "VAULT_GCPCKMS_SEAL_CRYPTO_KEY", "crypto_key"),
        ("gcpckms", "GOOGLE_APPLICATION_CREDENTIALS", "credentials"),
        ("pkcs11", "VAULT_HSM_PIN", "pin"),
    ] {
        let text = format!("seal \"{label}\" {{}} seal \"{label}\" {{ name = \"b\" }}");
        let variables = [format!("{variable}_{label}=1"), format!("{variable}_b=2")];
        let want = [format!("{setting}=1"), format!("{setting}=2")];
        let warnings = check(&text, &[&variables[0], &variables[1]], &[&want[0], &want[1]]);
        assert!(warnings.is_empty(), "{warnings:?}");
    }
}

#[test]
fn only_a_written_certificate_contradicts_a_transit_address_without_tls() {
    let plain = r#"seal "transit" { address = "http://a" }"#;
    check(plain, &["VAULT_CACERT=file"], &["address=http://a tls_ca_cert=file"]);

    let texts = ["storage \"inmem\" {}", r#"seal "transit" { tls_ca_cert = "file" }"#];
    let lookup = |name: &str| (name == "VAULT_ADDR").then(|| "http://a".to_owned());
    let error = Config::from_texts("c.hcl", &texts, &lookup).err().unwrap().to_string();
    assert!(error.contains("tls_ca_cert asks for TLS"), "{error}");
}

#[test]
fn variables_of_a_client_do_not_change_whom_a_transit_seal_trusts() {
    let variables = ["VAULT_CACERT=file", "VAULT_CAPATH=folder", "VAULT_NAMESPACE=team"];
    check(r#"seal "transit" {}"#, &variables, &["namespace=team tls_ca_cert=file"]);
    let own = r#"seal "transit" { tls_ca_cert_bytes = "own" namespace = "other" }"#;
    check(own, &variables, &["namespace=team tls_ca_cert_bytes=own"]);
}

#[test]
fn one_variable_for_the_keys_of_two_seals_causes_a_warning() {
    let text = r#"seal "static" { name = "a" } seal "static" { name = "b" }"#;
    let warnings = check(text, &["BAO_STATIC_SEAL_CURRENT_KEY=k"], &["current_key=k"; 2]);
    let want = "the variable BAO_STATIC_SEAL_CURRENT_KEY selects the key of both seals \"a\" and \
                \"b\"; set \"current_key\" or BAO_STATIC_SEAL_CURRENT_KEY_b to give \"b\" its own \
                key";
    assert_eq!(warnings, [want]);
}

#[test]
fn warnings_tell_which_value_counts_but_not_the_value() {
    for (setting, variable, is_used) in [
        ("region", "AWS_DEFAULT_REGION", false),
        ("secret_key", "AWS_SECRET_KEY", false),
        ("role_arn", "AWS_ROLE_ARN", false),
        ("endpoint", "AWS_KMS_ENDPOINT", true),
        ("shared_creds_profile", "AWS_PROFILE", true),
    ] {
        let text = format!("seal \"awskms\" {{ {setting} = \"canary-1\" }}");
        let want = format!("{setting}=canary-{}", if is_used { 2 } else { 1 });
        let warnings = check(&text, &[&format!("{variable}=canary-2")], &[&want]);
        let [warning] = warnings.as_slice() else { panic!("{warnings:?}") };
        assert!(warning.contains(variable) && !warning.contains("canary"), "{warning}");
        assert_eq!(warning.ends_with("uses the variable"), is_used, "{warning}");
        let same = format!("{setting}=canary-1");
        assert!(check(&text, &[&format!("{variable}=canary-1")], &[&same]).is_empty());
    }
    let text = r#"seal "awskms" { secret_key = "env://AWS_SECRET_KEY" }"#;
    let variables = ["AWS_SECRET_KEY=s", "AWS_PROFILE=p"];
    assert!(check(text, &variables, &["secret_key=env://AWS_SECRET_KEY"]).is_empty());
}

#[test]
fn a_variable_treats_an_alias_like_the_setting() {
    let text = r#"seal "pkcs11" { label = "a" } seal "pkcs11" { name = "b" label = "b" }"#;
    check(text, &["BAO_HSM_KEY_LABEL=v"], &["label=v", "label=b"]);
}

#[test]
fn a_stanza_can_refuse_variables() {
    let text = r#"seal "awskms" { kms_key_id = "k" disallow_env_vars = true }"#;
    let variables = ["VAULT_AWSKMS_SEAL_KEY_ID=v", "AWS_KMS_ENDPOINT_awskms=e"];
    assert!(check(text, &variables, &["kms_key_id=k"]).is_empty());
}

#[test]
fn a_variable_completes_an_access_key() {
    let variables = ["AWS_ACCESS_KEY_ID=i", "AWS_SECRET_ACCESS_KEY=s"];
    check(r#"seal "awskms" { access_key = "own" }"#, &variables, &["access_key=own secret_key=s"]);
    check(r#"seal "awskms" { secret_key = "own" }"#, &variables, &["access_key=i secret_key=own"]);
}

#[test]
fn variables_complete_a_key_grant_and_replace_nothing() {
    let set = ["AWS_REGION", "AWS_KMS_ENDPOINT", "VAULT_AWSKMS_SEAL_KEY_ID", "AWS_SECRET_KEY"];
    let lookup = |name: &str| set.contains(&name).then(|| name.to_lowercase());
    let complete = |pairs: &[(&str, &str)]| {
        let settings = pairs.iter().map(|(name, value)| ((*name).into(), (*value).into()));
        let completed = super::complete_key_grant("awskms", settings.collect(), &lookup);
        completed.map(|settings| settings.into_values().collect::<Vec<_>>().join(" "))
    };

    assert_eq!(complete(&[]).unwrap(), "aws_kms_endpoint vault_awskms_seal_key_id aws_region");

    let written = [("access_key", "a"), ("kms_key_id", "k"), ("region", "${AWS_REGION}")];
    assert_eq!(complete(&written).unwrap(), "a k aws_region aws_secret_key");

    assert_eq!(complete(&[("kms_key_id", "k"), ("disallow_env_vars", "true")]).unwrap(), "k");
    assert!(complete(&[("disallow_env_vars", "maybe")]).unwrap_err().contains("true or false"));
}

#[test]
fn a_grant_that_names_its_key_gets_only_the_variables_for_its_login() {
    let complete = |label, pairs: &[(&str, &str)]| {
        let settings = pairs.iter().map(|(name, value)| ((*name).into(), (*value).into()));
        let completed = super::complete_key_grant(label, settings.collect(), &|_| Some("v".into()));
        let filled = completed.unwrap().into_iter().filter(|(_, value)| value == "v");
        filled.map(|(name, _)| name).collect::<Vec<_>>().join(" ")
    };

    assert_eq!(complete("awskms", &[("kms_key_id", "k")]), "");

    let azure = [("vault_name", "a"), ("key_name", "k"), ("client_secret", "")];
    assert_eq!(complete("azurekeyvault", &azure), "client_id environment tenant_id");
    assert!(complete("azurekeyvault", &azure[1..]).contains("resource_id tenant_id vault_name"));
}
