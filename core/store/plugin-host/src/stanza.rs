//! Parses the `plugin` stanzas of the configuration.

mod written;

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    time::Duration,
};

use config::{PluginGrant, PluginStanza};
use hcl::units;
use plugin_api::Settings;

pub use self::written::WrittenGrant;
use crate::{
    Error, GrantTls, KeyGrant, KeyService, PluginLimits, PluginSpec, ProviderKind, SandboxGrant,
    TcpTls, file::path_of,
};

/// The settings of a block. Each parser removes those that it knows, so the rest are unknown.
type Values = BTreeMap<String, String>;

/// The largest value that a `plugin` stanza may set for the limit `instances`.
const INSTANCES_MAX: usize = 1024;
/// The largest value that a `plugin` stanza may set for the limit `call_time`.
const CALL_TIME_MAX: Duration = Duration::from_secs(3_600);

impl PluginSpec {
    /// Parses a `plugin` stanza. The error names the unknown, missing or invalid setting.
    pub fn from_stanza(
        stanza: &PluginStanza,
        plugin_directory: Option<&Path>,
    ) -> Result<Self, Error> {
        Self::read(stanza, plugin_directory).map_err(|why| Error::Stanza {
            kind: stanza.kind.clone(),
            name: stanza.name.clone(),
            why,
        })
    }

    fn read(stanza: &PluginStanza, plugin_directory: Option<&Path>) -> Result<Self, String> {
        let kind = ProviderKind::from_word(&stanza.kind).ok_or_else(|| {
            format!(
                "the kind \"{}\" is unknown; write storage, ha-lock or seal, or secret, auth, \
                 database or kms",
                stanza.kind
            )
        })?;

        let mut settings = stanza.settings.clone();
        let path = PathBuf::from(require(&mut settings, "path")?);
        let sha256 = settings.remove("sha256").map(|text| digest(&text)).transpose()?;
        let trust_full = match settings.remove("trust").as_deref() {
            None => false,
            Some("full") => true,
            Some(_) => return Err("the setting \"trust\" must be \"full\" or absent".to_owned()),
        };
        let report =
            settings.remove("report").map(|path| path_of(Path::new(&path), plugin_directory));
        reject_unknown(&settings)?;

        Ok(Self {
            kind,
            name: stanza.name.clone(),
            path: path_of(&path, plugin_directory),
            sha256,
            trust_full,
            report,
            code_cache: None,
            grants: stanza.grants.iter().map(read_grant).collect::<Result<_, _>>()?,
            limits: PluginLimits::from_values(stanza.limits.clone())?,
        })
    }
}

/// Parses a `grant` block. The error names the grant and its place in the configuration.
fn read_grant(grant: &PluginGrant) -> Result<SandboxGrant, String> {
    SandboxGrant::from_stanza(grant).map_err(|why| {
        format!("{}: grant \"{}\" \"{}\": {why}", grant.location, grant.kind, grant.name)
    })
}

impl SandboxGrant {
    fn from_stanza(stanza: &PluginGrant) -> Result<Self, String> {
        let name = stanza.name.clone();
        let mut settings = stanza.settings.clone();

        let grant = match stanza.kind.as_str() {
            "http" => {
                let origins = origins(&mut settings)?;
                let methods = settings.remove("methods").map(|text| list(&text));
                let tls = GrantTls::from_values(&mut settings)?;
                tls.check_origins(&origins)?;
                Self::Http { name, origins, methods: methods.unwrap_or_default(), tls }
            }
            "tcp" => Self::Tcp {
                name,
                address: require(&mut settings, "address")?,
                tls: TcpTls::from_values(&mut settings)?,
            },
            "dir" => Self::Dir {
                name,
                path: require(&mut settings, "path")?.into(),
                writable: boolean(&mut settings, "writable")?,
            },
            "env" => Self::Env { variable: name },
            other => return KeyGrant::from_values(other, name, settings).map(Self::Key),
        };

        reject_unknown(&settings)?;
        Ok(grant)
    }
}

impl KeyGrant {
    /// Checks the kind and the name of a grant. The server checks the settings when it loads the plugin.
    fn from_values(kind: &str, name: String, values: Values) -> Result<Self, String> {
        let service = KeyService::from_word(kind).ok_or_else(|| {
            format!(
                "the kind \"{kind}\" is unknown; write http, tcp, dir or env, or aws-kms or \
                 azure-key-vault"
            )
        })?;

        let is_allowed = |byte: u8| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-');
        if name.is_empty() || !name.bytes().all(is_allowed) {
            return Err("the plugin uses the name as a host name; write only a-z, 0-9 and -".into());
        }
        Ok(Self { name, service, settings: Settings::new(values) })
    }
}

/// Parses the setting `origins` of a plugin's HTTP grant. It may not contain passwords, because the
/// status of a plugin shows it.
fn origins(values: &mut Values) -> Result<Vec<String>, String> {
    let origins = list(&require(values, "origins")?);
    if origins.iter().any(|origin| origin.contains('@')) {
        return Err(
            "\"origins\" contains a user name; remove it, and put the credentials into the \
             stanza that uses the plugin"
                .to_owned(),
        );
    }
    Ok(origins)
}

impl TcpTls {
    /// Returns `None` without `tls = true`. Other TLS settings are then refused, because their
    /// author expects an encrypted connection.
    fn from_values(values: &mut Values) -> Result<Option<Self>, String> {
        let server_name = values.remove("tls_server_name");
        let tls = Self { server_name, files: GrantTls::from_values(values)? };

        if boolean(values, "tls")? {
            return Ok(Some(tls));
        }
        if tls != Self::default() {
            return Err("it has settings for TLS, but TLS is off; add tls = true".to_owned());
        }
        Ok(None)
    }
}

impl GrantTls {
    fn from_values(values: &mut Values) -> Result<Self, String> {
        let mut file = |name: &str| values.remove(name).map(PathBuf::from);
        let ca_file = file("ca_file");
        let client = match (file("client_cert_file"), file("client_key_file")) {
            (None, None) => None,
            (Some(certificate), Some(key)) => Some((certificate, key)),
            (Some(_), None) => return Err(incomplete("client_cert_file", "client_key_file")),
            (None, Some(_)) => return Err(incomplete("client_key_file", "client_cert_file")),
        };
        Ok(Self { ca_file, client })
    }

    /// Fails if there is a certificate, but no origin with TLS that it could serve.
    fn check_origins(&self, origins: &[String]) -> Result<(), String> {
        let authority = self.ca_file.as_ref().map(|_| "ca_file");
        let certificate = authority.or(self.client.as_ref().map(|_| "client_cert_file"));
        match origins.first() {
            Some(first) if origins.iter().all(|origin| plugin_api::plaintext::is_http(origin)) => {
                plugin_api::plaintext::check("origins", first, certificate)
            }
            _ => Ok(()),
        }
    }
}

fn incomplete(present: &str, missing: &str) -> String {
    format!("\"{present}\" requires \"{missing}\"; set both or neither")
}

impl PluginLimits {
    fn from_values(mut values: Values) -> Result<Self, String> {
        let mut limits = Self::default();

        if let Some(bytes) = take_limit(&mut values, "memory", |text| units::size(text).ok())? {
            limits.memory_bytes = bytes;
        }
        if let Some(time) = take_limit(&mut values, "call_time", call_time)? {
            limits.call_time = time;
        }
        if let Some(fuel) = take_limit(&mut values, "fuel", |text| text.parse().ok())? {
            limits.fuel = fuel;
        }
        if let Some(instances) = take_limit(&mut values, "instances", instances)? {
            limits.instances = instances;
        }
        if let Some(lines) =
            take_limit(&mut values, "log_lines_per_second", |text| text.parse().ok())?
        {
            limits.log_lines_per_second = lines;
        }

        reject_unknown(&values)?;
        Ok(limits)
    }
}

/// Removes a mandatory setting from `values`, and returns it. An empty value counts as missing.
fn require(values: &mut Values, name: &str) -> Result<String, String> {
    let value = values.remove(name).filter(|value| !value.is_empty());
    value.ok_or_else(|| format!("the setting \"{name}\" is missing"))
}

fn reject_unknown(values: &Values) -> Result<(), String> {
    match values.keys().next() {
        None => Ok(()),
        Some(name) => Err(format!("the setting \"{name}\" is unknown; remove it")),
    }
}

/// Removes a limit from `values` and parses it. Returns `None` if the limit is not set.
fn take_limit<T>(
    values: &mut Values,
    name: &str,
    parse: impl FnOnce(&str) -> Option<T>,
) -> Result<Option<T>, String> {
    let Some(text) = values.remove(name) else { return Ok(None) };
    match parse(&text) {
        Some(value) => Ok(Some(value)),
        None => Err(format!("the limit \"{name}\" has the invalid value \"{text}\"")),
    }
}

/// Splits a list that the configuration has joined with commas.
fn list(text: &str) -> Vec<String> {
    text.split(',').map(str::trim).filter(|word| !word.is_empty()).map(str::to_owned).collect()
}

/// Removes a Boolean setting from `values`, and parses it. The default is `false`.
fn boolean(values: &mut Values, name: &str) -> Result<bool, String> {
    let value = values.remove(name).map_or(Some(false), |text| units::boolean(&text));
    value.ok_or_else(|| format!("the setting \"{name}\" must be true or false"))
}

fn digest(text: &str) -> Result<[u8; 32], String> {
    let bytes = hex::decode(text).ok().and_then(|bytes| bytes.try_into().ok());
    bytes.ok_or_else(|| "the setting \"sha256\" must be 64 hexadecimal digits".to_owned())
}

/// Parses the limit `instances`, which must be positive and at most [`INSTANCES_MAX`].
fn instances(text: &str) -> Option<usize> {
    text.parse().ok().filter(|count| (1..=INSTANCES_MAX).contains(count))
}

/// Parses the limit `call_time`, which must be positive and at most [`CALL_TIME_MAX`].
fn call_time(text: &str) -> Option<Duration> {
    units::duration(text).ok().filter(|time| !time.is_zero() && *time <= CALL_TIME_MAX)
}

#[cfg(test)]
mod tests;
