//! Environment variables for the settings of seals.
//!
//! As in Vault, a variable with the suffix `_<name>` belongs to the seal with this name, and always
//! applies. A variable without a suffix follows its `Rule`.
//!
//! The *preferred* seal of a type is the first one by priority, with disabled seals last. Only
//! there may a variable without a suffix replace a setting. Otherwise the variable could give all
//! seals of this type the same key.

use std::collections::BTreeMap;

use self::Rule::{Fallback, Override, ProviderReads, Replace};
use super::SealStanza;
use crate::{
    env::{self, Environment},
    placeholder,
    stanza::Stanza,
};

#[cfg(test)]
mod tests;

/// Effect of a variable without suffix on a setting.
#[derive(Clone, Copy, Eq, PartialEq)]
enum Rule {
    /// The variable takes precedence over the setting, and supplies a missing one.
    Override,
    /// The variable only supplies a missing setting.
    Fallback,
    /// The variable takes precedence over the setting. If that is missing, the provider reads the
    /// variable.
    Replace,
    /// The provider reads the variable if the setting is missing. It uses some variables only
    /// together, such as the two parts of an access key.
    ProviderReads,
}

/// A setting, its variables in the order of precedence, and their rule. A leading `_` in a
/// variable's name stands for each of the server's prefixes, such as `VAULT_`.
type Row = (&'static str, &'static [&'static str], Rule);

const STATIC: &[Row] = &[
    ("current_key_id", &["_STATIC_SEAL_CURRENT_KEY_ID"], Override),
    ("current_key", &["_STATIC_SEAL_CURRENT_KEY"], Override),
    ("previous_key_id", &["_STATIC_SEAL_PREVIOUS_KEY_ID"], Override),
    ("previous_key", &["_STATIC_SEAL_PREVIOUS_KEY"], Override),
];

const AWS: &[Row] = &[
    ("kms_key_id", &["AWSKMS_WRAPPER_KEY_ID", "_AWSKMS_SEAL_KEY_ID"], Override),
    ("endpoint", &["AWSKMS_ENDPOINT", "AWS_KMS_ENDPOINT"], Override),
    ("region", &["AWS_REGION", "AWS_DEFAULT_REGION"], Fallback),
    ("access_key", &["AWS_ACCESS_KEY_ID", "AWS_ACCESS_KEY"], ProviderReads),
    ("secret_key", &["AWS_SECRET_ACCESS_KEY", "AWS_SECRET_KEY"], ProviderReads),
    ("session_token", &["AWS_SESSION_TOKEN"], ProviderReads),
    ("shared_creds_filename", &["AWS_SHARED_CREDENTIALS_FILE"], ProviderReads),
    ("shared_creds_profile", &["AWS_PROFILE"], Replace),
    ("role_arn", &["AWS_ROLE_ARN"], ProviderReads),
    ("role_session_name", &["AWS_ROLE_SESSION_NAME"], ProviderReads),
    ("web_identity_token_file", &["AWS_WEB_IDENTITY_TOKEN_FILE"], ProviderReads),
    ("tls_ca_file", &["AWS_CA_BUNDLE"], ProviderReads),
];

const AZURE: &[Row] = &[
    ("tenant_id", &["AZURE_TENANT_ID"], Override),
    ("client_id", &["AZURE_CLIENT_ID"], Override),
    ("client_secret", &["AZURE_CLIENT_SECRET"], Override),
    ("environment", &["AZURE_ENVIRONMENT"], Override),
    ("resource", &["AZURE_AD_RESOURCE"], Override),
    ("vault_name", &["AZUREKEYVAULT_WRAPPER_VAULT_NAME", "_AZUREKEYVAULT_VAULT_NAME"], Override),
    ("key_name", &["AZUREKEYVAULT_WRAPPER_KEY_NAME", "_AZUREKEYVAULT_KEY_NAME"], Override),
    ("auth_method", &["_AZUREKEYVAULT_AUTH_METHOD"], Override),
    ("cert_path", &["AZURE_CLIENT_CERTIFICATE_PATH"], ProviderReads),
    ("cert_path", &["_AZUREKEYVAULT_CERTIFICATE_PATH"], Override),
    ("cert_password", &["AZURE_CLIENT_CERTIFICATE_PASSWORD"], ProviderReads),
    ("cert_password", &["_AZUREKEYVAULT_CERTIFICATE_PASSWORD"], Override),
    ("managed_id_kind", &["_AZUREKEYVAULT_MANAGED_IDENTITY_KIND"], Override),
    ("resource_id", &["_AZUREKEYVAULT_RESOURCE_ID"], Override),
];

const TRANSIT: &[Row] = &[
    ("address", &["_AGENT_ADDR", "TRANSIT_WRAPPER_ADDR", "_TRANSIT_SEAL_ADDR"], Override),
    ("address", &["_ADDR"], Fallback),
    ("token", &["TRANSIT_WRAPPER_TOKEN", "_TRANSIT_SEAL_TOKEN"], Override),
    ("token", &["_TOKEN"], Fallback),
    ("key_name", &["TRANSIT_WRAPPER_KEY_NAME", "_TRANSIT_SEAL_KEY_NAME"], Override),
    ("mount_path", &["TRANSIT_WRAPPER_MOUNT_PATH", "_TRANSIT_SEAL_MOUNT_PATH"], Override),
    (
        "disable_renewal",
        &["TRANSIT_WRAPPER_DISABLE_RENEWAL", "_TRANSIT_SEAL_DISABLE_RENEWAL"],
        Override,
    ),
    ("namespace", &["_NAMESPACE"], Override),
    ("tls_ca_cert", &["_CACERT"], Fallback),
    ("tls_ca_cert_bytes", &["_CACERT_BYTES"], Fallback),
    ("tls_ca_path", &["_CAPATH"], Fallback),
    ("tls_client_cert", &["_CLIENT_CERT"], Fallback),
    ("tls_client_key", &["_CLIENT_KEY"], Fallback),
    ("tls_server_name", &["_TLS_SERVER_NAME"], Fallback),
    ("tls_skip_verify", &["_SKIP_VERIFY"], Fallback),
];

const GOOGLE: &[Row] = &[
    ("credentials", &["GOOGLE_CREDENTIALS"], Override),
    ("credentials", &["GOOGLE_APPLICATION_CREDENTIALS"], ProviderReads),
    ("project", &["GOOGLE_PROJECT"], Override),
    ("region", &["GOOGLE_REGION"], Override),
    ("key_ring", &["GCPCKMS_WRAPPER_KEY_RING", "_GCPCKMS_SEAL_KEY_RING"], Override),
    ("crypto_key", &["GCPCKMS_WRAPPER_CRYPTO_KEY", "_GCPCKMS_SEAL_CRYPTO_KEY"], Override),
];

/// Groups of settings that give the same thing in different forms. If a stanza has one setting of a
/// group, no variable with the rule [`Fallback`] supplies another setting of that group.
const ALTERNATIVES: [&[&str]; 3] = [
    &["tls_ca_cert", "tls_ca_cert_bytes", "tls_ca_path"],
    &["tls_client_cert", "tls_client_cert_bytes"],
    &["tls_client_key", "tls_client_key_bytes"],
];

const PKCS11: &[Row] = &[
    ("lib", &["_HSM_LIB"], Override),
    ("slot", &["_HSM_SLOT"], Override),
    ("token_label", &["_HSM_TOKEN_LABEL"], Override),
    ("serial", &["_HSM_SERIAL"], Override),
    ("pin", &["_HSM_PIN"], Override),
    ("key_label", &["_HSM_KEY_LABEL"], Override),
    ("key_id", &["_HSM_KEY_ID"], Override),
    ("mechanism", &["_HSM_MECHANISM"], Override),
    ("rsa_oaep_hash", &["_HSM_RSA_OAEP_HASH"], Override),
    ("disable_software_encryption", &["_HSM_DISABLE_SOFTWARE_ENCRYPTION"], Override),
];

/// Settings of the seal `pkcs11`, each with its other name in OpenBao.
const PKCS11_ALIASES: [(&str, &str); 3] =
    [("lib", "module"), ("token_label", "token"), ("key_label", "label")];

/// Settings that select the key of a seal.
const KEY_SETTINGS: [&str; 6] =
    ["current_key", "kms_key_id", "key_name", "key_label", "key_id", "crypto_key"];

/// Settings that name the key of a grant.
const GRANTED_KEY_SETTINGS: [&str; 3] = ["kms_key_id", "vault_name", "key_name"];

/// Settings that variables supply even to a grant that names its key, unless they are written empty.
const GRANT_LOGIN_SETTINGS: [&str; 4] = ["tenant_id", "client_id", "client_secret", "environment"];

/// Returns the variables of a type of seal.
fn rows(label: &str) -> &'static [Row] {
    match label {
        "static" => STATIC,
        "awskms" => AWS,
        "azurekeyvault" => AZURE,
        "transit" => TRANSIT,
        "gcpckms" => GOOGLE,
        "pkcs11" => PKCS11,
        _ => &[],
    }
}

/// Reports whether environment variables can change the settings of this type of seal.
pub(super) fn exist_for(label: &str) -> bool {
    !rows(label).is_empty()
}

/// Adds the environment variables to the settings of the seals. The warnings contain no values,
/// because these may be secrets.
pub(super) fn apply(env: Environment<'_>, seals: &mut [SealStanza], warnings: &mut Vec<String>) {
    let mut seals: Vec<_> = seals.iter_mut().collect();
    // In this order, the first seal of each type is the preferred one.
    seals.sort_by_key(|seal| (seal.disabled, seal.priority));

    let mut seen_types = Vec::new();
    // The variables that have selected the key of a seal, each with the name of the seal.
    let mut keys: Vec<(String, String)> = Vec::new();
    for seal in seals {
        let is_preferred = !seen_types.contains(&seal.stanza.label);
        seen_types.push(seal.stanza.label.clone());
        if seal.ignores_variables {
            continue;
        }

        placeholder::fill(env, &mut seal.stanza, warnings);
        for (setting, variable) in apply_to(env, seal, is_preferred, warnings) {
            if !KEY_SETTINGS.contains(&setting) {
                continue;
            }
            let name = &seal.name;
            let location = &seal.stanza.location;
            if let Some((_, other)) = keys.iter().find(|(used, _)| *used == variable) {
                warnings.push(format!(
                    "{location}: the variable {variable} selects the key of both seals \
                     \"{other}\" and \"{name}\"; set \"{setting}\" or {variable}_{name} to give \
                     \"{name}\" its own key"
                ));
            }
            keys.push((variable, name.clone()));
        }
    }
}

/// Adds the environment variables to the settings of one seal. Returns the settings that come from
/// variables, each with the name of its variable.
fn apply_to(
    env: Environment<'_>,
    seal: &mut SealStanza,
    is_preferred: bool,
    warnings: &mut Vec<String>,
) -> Vec<(&'static str, String)> {
    let SealStanza { stanza, name, .. } = seal;
    let mut applied: Vec<(&'static str, String)> = Vec::new();
    // The variables for this seal's name come first, because the first one that applies wins.
    for suffix in [format!("_{name}"), String::new()] {
        for &(setting, variables, rule) in rows(&stanza.label) {
            if applied.iter().any(|(done, _)| *done == setting) {
                continue;
            }
            let found = variables.iter().find_map(|it| env.variable(&format!("{it}{suffix}")));
            let Some((variable, value)) = found else { continue };

            let key = key_or_alias(stanza, setting);
            let written = stanza.settings.get(key).filter(|written| !written.is_empty());
            let applies = match (rule, written) {
                _ if !suffix.is_empty() => true,
                (Override | Replace, Some(_)) => is_preferred,
                (Fallback | ProviderReads, Some(_)) => false,
                (_, None) => supplies(stanza, setting, rule),
            };

            if written.is_some_and(|written| differs_from_variable(written, &variable, &value)) {
                let outcome = match applies {
                    true => "the seal uses the variable".to_owned(),
                    false => format!("the seal uses the setting; {variable}_{name} replaces it"),
                };
                warnings.push(format!(
                    "{}: the variable {variable} differs from the setting \"{key}\" of the seal \
                     \"{name}\": {outcome}",
                    stanza.location
                ));
            }
            if applies {
                stanza.settings.insert(key.to_owned(), value);
                applied.push((setting, variable));
            }
        }
    }
    applied
}

/// Returns the settings of a plugin's grant for a cloud key, completed from the environment
/// variables of the bundled seal `label`, such as `awskms`.
///
/// A variable may be meant for another seal of the same type. So no variable replaces a setting, and
/// a grant that names its key gets only the variables for its login.
pub fn complete_key_grant(
    label: &str,
    mut settings: BTreeMap<String, String>,
    lookup: &dyn Fn(&str) -> Option<String>,
) -> Result<BTreeMap<String, String>, String> {
    match settings.remove("disallow_env_vars").map(|text| hcl::units::boolean(&text)) {
        Some(Some(true)) => return Ok(settings),
        Some(None) => return Err("the setting \"disallow_env_vars\" must be true or false".into()),
        Some(Some(false)) | None => {}
    }

    let env = Environment { lookup, expand: |text| Ok(text.to_owned()), clustered: &[] };
    let mut stanza = Stanza {
        label: label.to_owned(),
        settings,
        blocks: Vec::new(),
        location: env::location(),
        lines: BTreeMap::new(),
    };
    placeholder::fill(env, &mut stanza, &mut Vec::new());

    let mut key_rows = rows(label).iter().filter(|row| GRANTED_KEY_SETTINGS.contains(&row.0));
    let names_key = key_rows.all(|row| stanza.settings.get(row.0).is_some_and(|it| !it.is_empty()));

    for &(setting, variables, rule) in rows(label) {
        let applies = match stanza.settings.get(setting) {
            Some(written) if !written.is_empty() => false,
            _ if !names_key => supplies(&stanza, setting, rule),
            None if GRANT_LOGIN_SETTINGS.contains(&setting) => true,
            _ => completes_access_key(&stanza, setting),
        };
        if applies && let Some((_, value)) = variables.iter().find_map(|it| env.variable(it)) {
            stanza.settings.insert(setting.to_owned(), value);
        }
    }
    Ok(stanza.settings)
}

/// Reports whether a variable without suffix supplies a setting that a stanza lacks.
fn supplies(stanza: &Stanza, setting: &str, rule: Rule) -> bool {
    match rule {
        Override => true,
        Fallback => !has_alternative(stanza, setting),
        ProviderReads => completes_access_key(stanza, setting),
        Replace => false,
    }
}

/// Reports whether a stanza has one of the [`ALTERNATIVES`] of a setting.
fn has_alternative(stanza: &Stanza, setting: &str) -> bool {
    let mut group = ALTERNATIVES.into_iter().filter(|group| group.contains(&setting)).flatten();
    group.any(|key| stanza.settings.get(*key).is_some_and(|value| !value.is_empty()))
}

/// Reports whether a missing setting is one half of an access key whose other half is in the stanza.
fn completes_access_key(stanza: &Stanza, setting: &str) -> bool {
    let halves = ["access_key", "secret_key"];
    halves.contains(&setting)
        && halves.iter().any(|key| stanza.settings.get(*key).is_some_and(|it| !it.is_empty()))
}

/// Returns the key under which a stanza contains a setting: its name, or an alias.
fn key_or_alias(stanza: &Stanza, setting: &'static str) -> &'static str {
    let has = |key: &str| stanza.settings.contains_key(key);
    let alias = PKCS11_ALIASES.into_iter().find(|&(name, alias)| {
        stanza.label == "pkcs11" && name == setting && !has(name) && has(alias)
    });
    alias.map_or(setting, |(_, alias)| alias)
}

/// Reports whether the text of a setting differs from a variable. `env://NAME` equals the variable
/// `NAME`.
fn differs_from_variable(written: &str, variable: &str, value: &str) -> bool {
    written != value && written.strip_prefix("env://") != Some(variable)
}
