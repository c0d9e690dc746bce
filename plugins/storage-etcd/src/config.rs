//! The settings of the stanza `storage "etcd" { … }`. They have the names that Vault uses.

use std::{path::PathBuf, time::Duration};

use plugin_api::{
    Declaration, Result, Secret, Setting, Settings, duration,
    settings::{asked, invalid, optional, with_default_host},
};

/// Valid values for the setting `max_request_bytes`. The lower limit leaves space for an entry.
const REQUEST_BYTES_RANGE: std::ops::RangeInclusive<usize> = (256 << 10)..=(32 << 20);

/// Settings of Vault that are accepted but change nothing, and the reason.
const WITHOUT_EFFECT: [(&str, &str); 5] = [
    ("lock_timeout", "the top-level key \"ha_lock_ttl\" sets the time to live of the lock"),
    ("max_receive_size", "listings do not read values, so responses are small"),
    ("max_send_size", "\"max_request_bytes\" limits the size of requests"),
    ("discovery_srv", "\"address\" lists the members"),
    ("discovery_srv_name", "\"address\" lists the members"),
];

pub(crate) const DECLARATION: Declaration =
    Declaration::new("An etcd cluster that all nodes share.", SETTINGS);

const SETTINGS: &[Setting] = &[
    asked("address", "The URLs of the members, separated by commas.").or("http://127.0.0.1:2379"),
    asked("path", "The prefix of all keys.").or("/vault/"),
    asked("username", "The username, if etcd requires authentication."),
    asked("password", "The user's password.").secret(),
    asked("tls_ca_file", "A CA file to use instead of the system trust store."),
    asked("tls_cert_file", "A client certificate file, if etcd requires one."),
    asked("tls_key_file", "The client certificate's key file."),
    optional("ha_enabled", "Enables the HA lock.").or("false"),
    optional(
        "sync",
        "Also uses the members that etcd reports. Disable it behind a load balancer or \
         `etcd grpc-proxy`.",
    )
    .or("true"),
    optional(
        "request_timeout",
        "The time that a member has for one request. A new connection has three times as long.",
    )
    .or("5s"),
    optional("max_txn_ops", "The value of etcd's `--max-txn-ops`.").or("128"),
    optional("max_request_bytes", "The value of etcd's `--max-request-bytes`.").or("1572864"),
];

/// The settings of the `etcd` storage.
#[derive(Clone, Debug, Eq, PartialEq)]
pub(crate) struct Config {
    /// URLs of members of the etcd cluster.
    pub(crate) endpoints: Vec<String>,
    /// Prefix of all keys in etcd.
    pub(crate) path: String,
    /// Whether the provider offers an HA lock.
    pub(crate) ha_enabled: bool,
    /// Whether the provider also uses the members that the etcd cluster reports, besides the
    /// configured ones.
    pub(crate) sync: bool,
    pub(crate) credentials: Option<Credentials>,
    /// Certificate and key files for TLS connections to etcd.
    pub(crate) tls: Tls,
    /// Timeout of an etcd request. After it, another member is asked, or a write fails.
    pub(crate) request_timeout: Duration,
    /// Value of etcd's option `--max-txn-ops`.
    pub(crate) max_txn_ops: usize,
    /// Value of etcd's option `--max-request-bytes`.
    pub(crate) max_request_bytes: usize,
}

/// The login for etcd.
#[derive(Clone, Debug, Eq, PartialEq)]
pub(crate) struct Credentials {
    pub(crate) user: String,
    pub(crate) password: Secret<String>,
}

/// Files for TLS connections, in PEM format.
#[derive(Clone, Debug, Default, Eq, PartialEq)]
pub(crate) struct Tls {
    /// File with the trusted CA certificates. Without a file, the system's certificate authorities
    /// are trusted.
    pub(crate) ca_file: Option<PathBuf>,
    pub(crate) identity: Option<IdentityFiles>,
}

/// Files of the client certificate with its chain, and of its private key.
#[derive(Clone, Debug, Eq, PartialEq)]
pub(crate) struct IdentityFiles {
    pub(crate) cert_file: PathBuf,
    pub(crate) key_file: PathBuf,
}

impl Config {
    /// Reads the storage's settings. Fails if one is unknown or invalid.
    pub(crate) fn from_settings(mut settings: Settings) -> Result<Self> {
        settings.declare(SETTINGS);
        let address = settings.take("address");
        take_vault_settings(&mut settings, address.is_some())?;

        let tls = Tls::from_settings(&mut settings)?;
        let scheme = if tls == Tls::default() { "http" } else { "https" };
        let default = settings.require("address")?.replacen("http", scheme, 1);
        let endpoints = endpoints(&address.unwrap_or(default), scheme)?;
        for url in &endpoints {
            plugin_api::plaintext::check("address", url, tls.setting_name())
                .map_err(plugin_api::Error::config)?;
        }

        let config = Self {
            endpoints,
            path: settings.require("path")?,
            ha_enabled: settings.require_bool("ha_enabled")?,
            sync: settings.require_bool("sync")?,
            credentials: credentials(&mut settings)?,
            tls,
            request_timeout: settings.require_with("request_timeout", take_duration)?,
            max_txn_ops: settings.require_with("max_txn_ops", Settings::take_number)?,
            max_request_bytes: settings.require_with("max_request_bytes", Settings::take_size)?,
        };
        settings.finish()?;

        if config.max_txn_ops == 0 {
            return invalid("max_txn_ops", "must be greater than 0");
        }
        if !REQUEST_BYTES_RANGE.contains(&config.max_request_bytes) {
            return invalid("max_request_bytes", "must be between 262144 and 33554432");
        }
        Ok(config)
    }
}

impl Tls {
    fn from_settings(settings: &mut Settings) -> Result<Self> {
        let mut file = |name| settings.take_filled(name).map(PathBuf::from);
        let ca_file = file("tls_ca_file");

        let identity = match (file("tls_cert_file"), file("tls_key_file")) {
            (Some(cert_file), Some(key_file)) => Some(IdentityFiles { cert_file, key_file }),
            (None, None) => None,
            (Some(_), None) => return invalid("tls_key_file", "is missing; set it, too"),
            (None, Some(_)) => return invalid("tls_cert_file", "is missing; set it, too"),
        };
        Ok(Self { ca_file, identity })
    }

    /// Returns the name of a setting that gives a certificate, if there is one.
    fn setting_name(&self) -> Option<&'static str> {
        let authority = self.ca_file.as_ref().map(|_| "tls_ca_file");
        authority.or(self.identity.as_ref().map(|_| "tls_cert_file"))
    }
}

/// Takes the settings of Vault that this provider does not use. Fails if one of them asks for an
/// unsupported feature.
fn take_vault_settings(settings: &mut Settings, has_address: bool) -> Result<()> {
    if !has_address && settings.take("discovery_srv").is_some() {
        return invalid("discovery_srv", "is not supported; list the members in \"address\"");
    }
    if let Some(api) = settings.take("etcd_api")
        && !["3", "v3", "etcd3"].contains(&api.as_str())
    {
        return invalid("etcd_api", "must be \"v3\", because newer versions of etcd have no other");
    }

    for warning in settings.take_without_effect(&WITHOUT_EFFECT) {
        tracing::warn!("storage \"etcd\": {warning}");
    }
    Ok(())
}

/// Splits a list of etcd addresses. An address without a scheme gets the given one.
fn endpoints(address: &str, scheme: &str) -> Result<Vec<String>> {
    let mut endpoints = Vec::new();
    for one in address.split(',').map(|one| with_default_host(one.trim().trim_end_matches('/'))) {
        match one.split_once("://") {
            _ if one.is_empty() => (),
            None => endpoints.push(format!("{scheme}://{one}")),
            Some(("http" | "https", _)) => endpoints.push(one),
            Some(_) => {
                return invalid("address", "must contain only http:// and https:// addresses");
            }
        }
    }

    if endpoints.is_empty() {
        return invalid("address", "is empty; list the members of the etcd cluster");
    }
    Ok(endpoints)
}

fn credentials(settings: &mut Settings) -> Result<Option<Credentials>> {
    match (settings.take_filled("username"), settings.take_filled("password")) {
        (Some(user), Some(password)) => {
            Ok(Some(Credentials { user, password: Secret::new(password) }))
        }
        (None, None) => Ok(None),
        (Some(_), None) => invalid("password", "is missing; set it, or remove \"username\""),
        (None, Some(_)) => invalid("username", "is missing; set it, or remove \"password\""),
    }
}

fn take_duration(settings: &mut Settings, name: &str) -> Result<Option<Duration>> {
    let parse = |text: &str| duration::parse(text).ok().filter(|time| !time.is_zero());
    settings.take_parsed(name, "a duration greater than 0, such as \"5s\"", parse)
}

#[cfg(test)]
mod tests;
