//! The settings of the stanza `seal "pkcs11" { … }`. They have the names that OpenBao uses.

use std::path::PathBuf;

use plugin_api::{
    Declaration, Result, Setting, Settings,
    settings::{asked, invalid, optional, required},
};
use watched::Credential;

use crate::{
    key::KeyName,
    mechanism::{Mechanism, OaepHash, number},
    token::{Token, TokenFilter},
};

#[cfg(test)]
mod tests;

const NO_HMAC: &str = "AES-GCM and RSA-OAEP need no HMAC";
/// Settings of Vault that are accepted without effect, with the reason.
const WITHOUT_EFFECT: [(&str, &str); 8] = [
    ("hmac_key_label", NO_HMAC),
    ("hmac_key_id", NO_HMAC),
    ("hmac_mechanism", NO_HMAC),
    ("default_hmac_key_label", NO_HMAC),
    ("force_rw_session", "the seal always opens read-write sessions"),
    ("max_parallel", "the seal sends one request at a time"),
    ("rsa_encrypt_local", "\"disable_software_encryption\" decides where RSA keys encrypt"),
    ("default_key_label", "only data of Vault before 0.10.1 needs it"),
];

/// Settings with the other name that OpenBao accepts for them.
const ALIASES: [(&str, &str); 3] =
    [("lib", "module"), ("token_label", "token"), ("key_label", "label")];

/// The server may retry this seal after a rejected PIN. That is safe, because the seal itself does
/// not send a refused PIN again. The retries let it recover when a locked token is unlocked.
pub(crate) const DECLARATION: Declaration =
    Declaration::new("A key in a hardware security module unseals the server.", SETTINGS)
        .with_retry_of_rejected_credentials(true);

const SETTINGS: &[Setting] = &[
    required("lib", "The path of the PKCS#11 library."),
    asked("token_label", "The label of the token; without it, set slot or serial."),
    required("pin", "The PIN of the token's user, or env://NAME or file://PATH.").secret(),
    asked("key_label", "The label of the key; without it, set key_id."),
    optional("slot", "The number of the token's slot."),
    optional("serial", "The serial number of the token."),
    optional("key_id", "The ID of the key in hexadecimal."),
    optional(
        "mechanism",
        "`CKM_AES_GCM` (`0x1087`) or `CKM_RSA_PKCS_OAEP` (`0x0009`), by default whichever the key \
         supports.",
    ),
    optional(
        "rsa_oaep_hash",
        "The hash for RSA: `sha1`, `sha224`, `sha256`, `sha384` or `sha512`.",
    )
    .or("sha256"),
    optional("disable_software_encryption", "Makes the HSM perform RSA encryption too.")
        .or("false"),
];

/// The settings of the `pkcs11` seal.
#[derive(Debug)]
pub(crate) struct Config {
    /// Path of the HSM's PKCS#11 library.
    pub(crate) library: PathBuf,
    pub(crate) token: Token,
    /// Name of the HSM key that encrypts new secrets.
    pub(crate) key: KeyName,
    /// PKCS#11 mechanism that encrypts new secrets. `None` means the one that the key supports.
    pub(crate) mechanism: Option<Mechanism>,
    pub(crate) rsa: RsaOptions,
}

/// Settings of the PKCS#11 seal for RSA keys.
#[derive(Debug, Eq, PartialEq)]
pub(crate) struct RsaOptions {
    pub(crate) hash: OaepHash,
    /// Whether the HSM encrypts. Otherwise, this process encrypts with the public key.
    pub(crate) encrypts_in_hsm: bool,
}

impl Config {
    /// Reads the seal's settings. Fails if one is missing, unknown or invalid.
    pub(crate) fn from_settings(
        mut settings: Settings,
        environment: &dyn Fn(&str) -> Option<String>,
    ) -> Result<Self> {
        settings.declare(SETTINGS);
        check_settings_of_vault(&mut settings)?;

        let [library, token_label, key_label] =
            ALIASES.map(|(name, alias)| take_with_alias(&mut settings, name, alias));
        let library = library?.map_or_else(|| settings.require("lib"), Ok)?;
        let filter = token_filter(&mut settings, token_label?)?;
        let pin =
            settings.require_with("pin", |it, name| Credential::take(it, name, environment))?;
        let key = key_name(&mut settings, key_label?.unwrap_or_default())?;

        let mechanisms = "CKM_AES_GCM or CKM_RSA_PKCS_OAEP";
        let mechanism = parsed(&mut settings, "mechanism", Mechanism::parse, mechanisms)?;
        let hashes = "sha1, sha224, sha256, sha384 or sha512";
        let hash = settings
            .require_with("rsa_oaep_hash", |it, name| parsed(it, name, OaepHash::parse, hashes))?;
        let encrypts_in_hsm = settings.require_bool("disable_software_encryption")?;

        settings.finish()?;
        Ok(Self {
            library: library.into(),
            token: Token::new(filter, pin),
            key,
            mechanism,
            rsa: RsaOptions { hash, encrypts_in_hsm },
        })
    }
}

/// Removes the PKCS#11 settings that only Vault has, and warns that they have no effect.
fn check_settings_of_vault(settings: &mut Settings) -> Result<()> {
    for warning in settings.take_without_effect(&WITHOUT_EFFECT) {
        tracing::warn!("seal \"pkcs11\": {warning}");
    }
    if settings.take_bool("generate_key")? == Some(true) {
        tracing::warn!(
            "seal \"pkcs11\": the setting \"generate_key\" has no effect; if the key is missing, \
             create it with the tools of the HSM"
        );
    }
    Ok(())
}

/// Removes a setting that has two names. Fails if they have different values, because either could
/// select the wrong key.
fn take_with_alias(settings: &mut Settings, name: &str, alias: &str) -> Result<Option<String>> {
    match (settings.take_filled(name), settings.take_filled(alias)) {
        (Some(value), Some(other)) if value != other => {
            invalid(alias, &format!("is another name for \"{name}\", but differs; remove one"))
        }
        (value, other) => Ok(value.or(other)),
    }
}

/// Takes the settings that select the token. At least one of label, slot and serial number is
/// needed.
fn token_filter(settings: &mut Settings, label: Option<String>) -> Result<TokenFilter> {
    let slot = parsed(settings, "slot", number, "a number")?;
    let serial = settings.take_filled("serial");
    if slot.is_none() && label.is_none() && serial.is_none() {
        return invalid("token_label", "is missing; set it, or set \"slot\" or \"serial\"");
    }
    Ok(TokenFilter { slot, label, serial })
}

fn key_name(settings: &mut Settings, label: String) -> Result<KeyName> {
    let id = settings.take_filled("key_id").unwrap_or_default();
    if label.is_empty() && id.is_empty() {
        return invalid("key_label", "is missing; set it, or set \"key_id\"");
    }
    match KeyName::new(&label, id.strip_prefix("0x").unwrap_or(&id)) {
        Some(name) => Ok(name),
        None => invalid("key_id", "must be hexadecimal, with two digits for each byte"),
    }
}

/// Removes a setting and parses its value. `valid` describes the valid values.
fn parsed<T>(
    settings: &mut Settings,
    name: &str,
    parse: impl FnOnce(&str) -> Option<T>,
    valid: &str,
) -> Result<Option<T>> {
    let Some(value) = settings.take_filled(name) else { return Ok(None) };
    match parse(&value) {
        Some(parsed) => Ok(Some(parsed)),
        None => invalid(name, &format!("must be {valid}, not \"{value}\"")),
    }
}
