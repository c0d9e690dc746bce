//! The `seal` stanza.

use std::{collections::BTreeMap, time::Duration};

use crate::{
    env::{self, Environment},
    error::{Error, Result},
    limits::SEALS_MAX,
    plugin::PluginStanza,
    section::Section,
    stanza::Stanza,
};

mod variables;

pub use self::variables::complete_key_grant;

/// A seal, such as `seal "awskms" { … }`.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct SealStanza {
    /// Label and settings of the seal's provider.
    pub stanza: Stanza,
    /// Name of the seal. The default is the label of its stanza.
    pub name: String,
    /// Priority of the seal. Seals with lower numbers are tried first.
    pub priority: u64,
    /// Whether this is the old seal of a migration, which is used only until it is replaced.
    pub disabled: bool,
    /// When the server checks whether the seal works. `None` means never.
    pub health_checks: Option<HealthChecks>,
    /// Whether environment variables must not change the settings.
    ignores_variables: bool,
}

/// Intervals and time limit of the health checks of a seal.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub struct HealthChecks {
    /// Time between two health checks of a seal.
    pub interval: Duration,
    /// Time between two checks while the seal does not work.
    pub interval_unhealthy: Duration,
    /// Time limit of a seal's health check.
    pub timeout: Duration,
}

/// Settings of the `seal` stanza that are accepted, but have no effect.
const WITHOUT_EFFECT: &[&str] = &["purpose"];

/// Settings that identify the key of a seal. They are not secret, and equal on all nodes.
const KEY_NAMES: &str = "crypto_key current_key_id key_id key_label key_name key_ring kms_key_id \
                         mount_path vault_name";

/// Settings that identify the service or device that has the key of a seal.
const KEY_LOCATIONS: &str = "namespace project region token_label address endpoint slot";

impl SealStanza {
    /// Reports whether a copy of this stanza needs `disallow_env_vars` to keep its settings.
    pub fn disallows_variables(&self) -> bool {
        self.ignores_variables && variables::exist_for(&self.stanza.label)
    }
}

/// Returns Vault's default intervals for the health checks of a seal.
impl Default for HealthChecks {
    fn default() -> Self {
        Self {
            interval: Duration::from_secs(600),
            interval_unhealthy: Duration::from_secs(60),
            timeout: Duration::from_secs(60),
        }
    }
}

/// Reads all seal stanzas and applies their environment variables. An empty result means a Shamir
/// seal.
pub(crate) fn read(
    root: &mut Section<'_>,
    plugins: &[PluginStanza],
    env: Environment<'_>,
    warnings: &mut Vec<String>,
) -> Result<Vec<SealStanza>> {
    let mut seals = Vec::new();
    for key in ["seal", "kms", "hsm"] {
        for mut section in root.providers(key)? {
            if seals.len() == SEALS_MAX {
                return Err(Error::TooManySeals(section.location()));
            }
            seals.push(read_one(&mut section, warnings)?);

            // A Shamir seal has no provider that would refuse its unknown keys.
            if section.label(0) == "shamir" && env.get("SEAL_TYPE").is_none() {
                section.refuse_unknown()?;
            }
        }
    }
    apply_seal_type(env, &mut seals);

    // A plugin with a grant for a cloud key must not see the server's credential. A variable such
    // as AZURE_CLIENT_SECRET would copy the credential into the plugin's settings.
    for seal in &mut seals {
        let mut named = plugins.iter().filter(|plugin| plugin.name == seal.stanza.label);
        seal.ignores_variables |= named.any(PluginStanza::grants_key);
    }

    // A variable can supply the address. Its certificates do not count, because they may be meant
    // for the CLI.
    let certificates: Vec<_> = seals.iter().map(transit_certificate).collect();
    variables::apply(env, &mut seals, warnings);
    for (seal, certificate) in seals.iter().zip(certificates) {
        check_address(&seal.stanza, certificate)?;
    }

    name_successor(&mut seals);
    Ok(seals)
}

/// Returns the name of a setting that gives a CA or a client certificate to a `transit` seal.
fn transit_certificate(seal: &SealStanza) -> Option<&'static str> {
    let names = [
        "tls_ca_cert",
        "tls_ca_cert_bytes",
        "tls_ca_path",
        "tls_client_cert",
        "tls_client_cert_bytes",
    ];
    let Stanza { label, settings, .. } = &seal.stanza;
    let is_set = |name: &&str| settings.get(*name).is_some_and(|value| !value.is_empty());
    names.into_iter().find(is_set).filter(|_| label == "transit")
}

/// Fails if the address of a seal has no TLS, although its stanza has this certificate.
fn check_address(stanza: &Stanza, certificate: Option<&str>) -> Result<()> {
    let address = stanza.settings.get("address").map_or("", String::as_str);
    plugin_api::plaintext::check("address", address, certificate).map_err(|problem| {
        Error::Setting {
            location: stanza.location.clone(),
            key: format!("seal \"{}\"", stanza.label),
            problem,
        }
    })
}

fn read_one(section: &mut Section<'_>, warnings: &mut Vec<String>) -> Result<SealStanza> {
    let disabled = section.is_on("disabled")?;
    let health_checks = health_checks(section)?;
    section.warn_without_effect(WITHOUT_EFFECT, warnings);
    let name = section.text("name")?;
    let priority = section.count("priority")?.unwrap_or(1);
    let ignores_variables =
        variables::exist_for(&section.label(0)) && section.is_on("disallow_env_vars")?;

    // The provider gets all keys that are not read by now.
    let stanza = Stanza::rest_of(section)?;
    let name = name.unwrap_or_else(|| stanza.label.clone());
    Ok(SealStanza { stanza, name, priority, disabled, health_checks, ignores_variables })
}

/// Gives the new seal a temporary name, in a migration between two unnamed seals of one type.
///
/// Both seals have their type as their default name. The disabled seal keeps this name, because it
/// is stored under it. The new seal takes over the name once the disabled stanza is gone.
///
/// Another migration may follow before that, so the temporary name contains a hash of the settings
/// that identify the key. The name is stored, so its calculation must not change.
fn name_successor(seals: &mut [SealStanza]) {
    let (disabled, enabled): (Vec<_>, Vec<_>) = seals.iter_mut().partition(|seal| seal.disabled);
    for SealStanza { stanza, name, .. } in enabled {
        let Some(old) = disabled.iter().find(|old| old.name == stanza.label) else { continue };
        if *name == stanza.label && stanza.label != "shamir" {
            let key = joined_values(stanza, KEY_NAMES);
            let hash = key.iter().fold(0_u32, |hash, &it| hash.wrapping_mul(257) ^ u32::from(it));
            // Both seals may have keys of the same name, in different services. A migration back
            // then needs another temporary name, so one direction inverts the hash. The locations
            // are only compared and not hashed, because each node may have its own address.
            let is_reversed = key == joined_values(&old.stanza, KEY_NAMES)
                && joined_values(stanza, KEY_LOCATIONS) < joined_values(&old.stanza, KEY_LOCATIONS);
            *name = format!("{}-{:08x}", stanza.label, if is_reversed { !hash } else { hash });
        }
    }
}

/// Returns the values of the settings in `keys`, each followed by a zero byte.
fn joined_values(stanza: &Stanza, keys: &str) -> Vec<u8> {
    let values = keys.split(' ').filter_map(|key| stanza.settings.get(key));
    values.flat_map(|value| value.bytes().chain([0])).collect()
}

/// Applies the variable `SEAL_TYPE`. It creates a seal of this type if there is none, and changes
/// the type of a single seal. With several seals, it has no effect.
fn apply_seal_type(env: Environment<'_>, seals: &mut Vec<SealStanza>) {
    let Some(label) = env.get("SEAL_TYPE") else { return };
    match seals.as_mut_slice() {
        [] => seals.push(SealStanza {
            name: label.clone(),
            priority: 1,
            stanza: Stanza {
                label,
                settings: BTreeMap::new(),
                blocks: Vec::new(),
                location: env::location(),
                lines: BTreeMap::new(),
            },
            disabled: false,
            health_checks: Some(HealthChecks::default()),
            ignores_variables: false,
        }),
        [only] => {
            if only.name == only.stanza.label {
                only.name.clone_from(&label);
            }
            only.stanza.label = label;
        }
        _ => {}
    }
}

fn health_checks(section: &mut Section<'_>) -> Result<Option<HealthChecks>> {
    let mut duration = |key, default| match section.duration(key)? {
        Some(Duration::ZERO) => Err(section.error(key, "must be longer than 0")),
        duration => Ok(duration.unwrap_or(default)),
    };
    let HealthChecks { interval, interval_unhealthy, timeout } = HealthChecks::default();
    let checks = HealthChecks {
        interval: duration("health_check_interval", interval)?,
        interval_unhealthy: duration("health_check_interval_unhealthy", interval_unhealthy)?,
        timeout: duration("health_check_timeout", timeout)?,
    };
    Ok(section.flag("health_check_enabled")?.unwrap_or(true).then_some(checks))
}
