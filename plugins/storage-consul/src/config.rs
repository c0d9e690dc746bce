//! The settings of the stanza `storage "consul" { … }`. They have the names that Vault uses.

use std::path::PathBuf;

use outbound::Proxies;
use plugin_api::{
    Declaration, Error, Placement, Properties, Result, Secret, Setting, Settings, key, plaintext,
    settings::{asked, invalid, optional, with_default_host},
    units,
};
use reqwest::Url;
use watched::Credential;

type Environment<'e> = &'e dyn Fn(&str) -> Option<String>;

/// Maximum length of the setting `path`, in bytes.
const PATH_BYTES_MAX: usize = 256;
const PARALLEL_MAX: usize = 4096;

const LOCK_TTL: &str = "the top-level key \"ha_lock_ttl\" sets the time to live of the lock";
const NO_SERVICE: &str = "the storage does not register a service in Consul";
/// Settings of Vault that are accepted but change nothing, and the reason.
const WITHOUT_EFFECT: [(&str, &str); 7] = [
    ("session_ttl", LOCK_TTL),
    ("lock_wait_time", LOCK_TTL),
    ("service", NO_SERVICE),
    ("service_address", NO_SERVICE),
    ("service_meta", NO_SERVICE),
    ("service_tags", NO_SERVICE),
    ("check_timeout", NO_SERVICE),
];

pub(crate) const DECLARATION: Declaration =
    Declaration::new("The KV store of a Consul cluster that all nodes share.", SETTINGS)
        .with_properties(Properties::new(Placement::Shared).with_lock_by_default());

const SETTINGS: &[Setting] = &[
    asked("address", "The Consul agent: HOST:PORT, https://HOST:PORT or unix:///PATH.")
        .or("127.0.0.1:8500"),
    asked("path", "The prefix of all keys.").or("vault/"),
    asked("token", "The ACL token, or env://NAME or file://PATH, if Consul has ACLs.").secret(),
    asked("tls_ca_file", "A CA file to use instead of the system trust store."),
    asked("tls_cert_file", "A client certificate file, if Consul requires one."),
    asked("tls_key_file", "The client certificate's key file."),
    optional(
        "scheme",
        "The protocol: `http` or `https`. The default is `https` with a CA or a client \
         certificate, and otherwise `http`.",
    ),
    optional("tls_min_version", "The minimum TLS version: `tls12` or `tls13`.").or("tls12"),
    optional(
        "tls_skip_verify",
        "Accepts any certificate, so anyone on the network can intercept the traffic.",
    )
    .or("false"),
    optional("ha_enabled", "Enables the HA lock.").or("true"),
    // An agent accepts 200 connections from one address, and a burst of requests can open twice as
    // many connections as it uses.
    optional(
        "max_parallel",
        "The maximum number of concurrent requests, excluding the HA lock's. Keep it below half \
         of Consul's `http_max_conns_per_client`.",
    )
    .or("64"),
    optional(
        "max_txn_ops",
        "Consul's limit of operations per transaction. Set 128 if your version allows it.",
    )
    .or("64"),
    optional("max_request_bytes", "The value of Consul's `txn_max_req_len`.").or("524288"),
    optional("disable_registration", "Only silences the warning that no service is registered.")
        .or("false"),
];

/// The settings of the storage `consul`.
pub(crate) struct Config {
    pub(crate) address: Address,
    /// Prefix of all keys in Consul. It is empty or ends in `/`.
    pub(crate) path: String,
    pub(crate) token: Token,
    /// `USER:PASSWORD` for a proxy in front of the agent.
    pub(crate) basic_auth: Option<Secret<String>>,
    pub(crate) scope: Scope,
    pub(crate) tls: Tls,
    pub(crate) proxies: Proxies,
    pub(crate) ha_enabled: bool,
    pub(crate) max_parallel: usize,
    /// Number of checks and writes together that Consul accepts in a transaction.
    pub(crate) max_txn_ops: usize,
    /// Size of the body that Consul accepts for a transaction.
    pub(crate) max_request_bytes: usize,
    /// Warnings for the log.
    pub(crate) warnings: Vec<String>,
}

/// The address of a Consul agent.
pub(crate) struct Address {
    /// URL below which the API has the paths `v1/…`. It ends in `/`.
    pub(crate) url: Url,
    /// Unix socket that replaces the host of the URL.
    pub(crate) socket: Option<PathBuf>,
}

/// The source of the ACL token.
pub(crate) enum Token {
    /// The agent uses its default token.
    None,
    Text(Credential),
    File(PathBuf),
}

/// The settings of TLS connections.
#[derive(Default, PartialEq)]
pub(crate) struct Tls {
    pub(crate) ca_file: Option<PathBuf>,
    /// File or folder with the authorities, if there is no `ca_file`.
    pub(crate) ca_path: Option<PathBuf>,
    /// Files of the client certificate and of its private key.
    pub(crate) identity: Option<(PathBuf, PathBuf)>,
    /// The name of a setting that gives a certificate. `None` if at most variables give one.
    written_certificate: Option<&'static str>,
    pub(crate) skips_verification: bool,
    pub(crate) needs_version_1_3: bool,
}

/// The namespace and the partition of Consul Enterprise, as fields of an operation.
#[derive(serde::Serialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Scope {
    #[serde(skip_serializing_if = "Option::is_none")]
    namespace: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    partition: Option<String>,
}

impl Config {
    /// Reads the settings. As in Vault, they take precedence over the variables.
    pub(crate) fn from_settings(mut settings: Settings, lookup: Environment<'_>) -> Result<Self> {
        settings.declare(SETTINGS);
        let variable = |name: &str| lookup(name).filter(|it| !it.is_empty());

        let tls = Tls::from_settings(&mut settings, &variable)?;
        let mut config = Self {
            address: Address::from_settings(&mut settings, &variable, &tls)?,
            path: take_path(&mut settings)?,
            token: Token::from_settings(&mut settings, &variable)?,
            basic_auth: variable("CONSUL_HTTP_AUTH").map(Secret::new),
            scope: Scope::from_variables(&variable)?,
            tls,
            proxies: Proxies::from_environment(lookup)?,
            ha_enabled: settings.require_bool("ha_enabled")?,
            max_parallel: settings
                .require_with("max_parallel", Settings::take_limit)?
                .min(PARALLEL_MAX),
            max_txn_ops: settings.require_with("max_txn_ops", take_txn_ops)?,
            max_request_bytes: settings.require_with("max_request_bytes", Settings::take_size)?,
            warnings: take_warnings(&mut settings)?,
        };
        settings.finish()?;

        // The limits are 512 KiB and 32 MiB.
        if !(512 << 10..=32 << 20).contains(&config.max_request_bytes) {
            return invalid("max_request_bytes", "must be from 524288 to 33554432");
        }
        if !config.address.has_tls() && config.tls != Tls::default() {
            config.warnings.push(format!(
                "the TLS settings have no effect on {}, so this connection is not encrypted; write \
                 https:// in \"address\"",
                config.address.name()
            ));
        }
        Ok(config)
    }
}

impl Scope {
    fn from_variables(variable: Environment<'_>) -> Result<Self> {
        const NAME_BYTES_MAX: usize = 64;
        let read = |name| match variable(name) {
            Some(value) if value.len() > NAME_BYTES_MAX => {
                invalid(name, "must be a name of at most 64 bytes")
            }
            value => Ok(value),
        };
        Ok(Self { namespace: read("CONSUL_NAMESPACE")?, partition: read("CONSUL_PARTITION")? })
    }

    /// Returns the scope as parameters of a URL.
    pub(crate) fn query(&self) -> impl Iterator<Item = (&str, &str)> {
        let all = [("ns", &self.namespace), ("partition", &self.partition)];
        all.into_iter().filter_map(|(name, value)| Some((name, value.as_deref()?)))
    }

    /// Returns the number of bytes that the scope adds to an operation.
    pub(crate) fn bytes(&self) -> usize {
        self.query().map(|(_, value)| r#","Namespace":"""#.len() + value.len()).sum()
    }
}

impl Address {
    /// Takes `address` and `scheme`. The variables of Consul's clients supply missing values.
    fn from_settings(
        settings: &mut Settings,
        variable: Environment<'_>,
        tls: &Tls,
    ) -> Result<Self> {
        let text = settings.take_filled("address").or_else(|| variable("CONSUL_HTTP_ADDR"));
        let text = text.map_or_else(|| settings.require("address"), Ok)?;
        let text = text.trim();
        let scheme = settings.take_parsed("scheme", "\"http\" or \"https\"", known_scheme)?;
        if scheme.is_none() {
            plaintext::check("address", text, tls.written_certificate).map_err(Error::config)?;
        }

        // A variable cannot turn off the TLS that a setting asks for.
        let ssl_variable = variable("CONSUL_HTTP_SSL").and_then(|it| units::boolean(&it));
        let has_ssl =
            tls.written_certificate.is_some() || ssl_variable.unwrap_or(tls.has_certificate());

        let (scheme, rest, socket) = match text.split_once("://") {
            Some(("unix", path)) if !path.is_empty() => ("http", "localhost", Some(path.into())),
            // If the two settings disagree, TLS wins.
            Some(("http", rest)) => (scheme.unwrap_or("http"), rest, None),
            Some((written, rest)) => (written, rest, None),
            None => (scheme.unwrap_or(if has_ssl { "https" } else { "http" }), text, None),
        };

        // Errors name the address, so it must not contain a password.
        let is_plain = known_scheme(scheme).is_some() && !rest.contains(['@', '?', '#']);
        let host_and_path = with_default_host(rest.trim_end_matches('/'));
        match Url::parse(&format!("{scheme}://{host_and_path}/")) {
            Ok(url) if is_plain => Ok(Self { url, socket }),
            _ => invalid("address", "must be HOST:PORT, https://HOST:PORT or unix:///PATH"),
        }
    }

    pub(crate) fn has_tls(&self) -> bool {
        self.url.scheme() == "https"
    }

    /// Returns the address for messages.
    pub(crate) fn name(&self) -> String {
        match &self.socket {
            Some(path) => format!("unix://{}", path.display()),
            None => self.url.origin().ascii_serialization(),
        }
    }
}

impl Token {
    /// Takes the setting `token`. Without it, the variable with a file comes before the variable
    /// with the token.
    fn from_settings(settings: &mut Settings, variable: Environment<'_>) -> Result<Self> {
        let text = Credential::take(settings, "token", variable)?;
        Ok(match (text, variable("CONSUL_HTTP_TOKEN_FILE"), variable("CONSUL_HTTP_TOKEN")) {
            (Some(text), _, _) => Self::Text(text),
            (None, Some(path), _) => Self::File(path.into()),
            (None, None, Some(text)) => Self::Text(text.into()),
            (None, None, None) => Self::None,
        })
    }
}

impl Tls {
    fn from_settings(settings: &mut Settings, variable: Environment<'_>) -> Result<Self> {
        let mut written_certificate = None;
        let mut file = |key: &'static str, name: &str| {
            let written = settings.take_filled(key);
            written_certificate = written_certificate.or(written.as_ref().map(|_| key));
            written.or_else(|| variable(name)).map(PathBuf::from)
        };
        let ca_file = file("tls_ca_file", "CONSUL_CACERT");
        let certificate = file("tls_cert_file", "CONSUL_CLIENT_CERT");
        let identity = match (certificate, file("tls_key_file", "CONSUL_CLIENT_KEY")) {
            (Some(certificate), Some(key)) => Some((certificate, key)),
            (None, None) => None,
            (Some(_), None) => return invalid("tls_key_file", "is missing; set it, too"),
            (None, Some(_)) => return invalid("tls_cert_file", "is missing; set it, too"),
        };

        let needs_version_1_3 = settings.require_with("tls_min_version", take_is_tls_1_3)?;

        Ok(Self {
            ca_file,
            ca_path: variable("CONSUL_CAPATH").map(PathBuf::from),
            identity,
            written_certificate,
            skips_verification: settings.require_bool("tls_skip_verify")?,
            needs_version_1_3,
        })
    }

    fn has_certificate(&self) -> bool {
        self.ca_file.is_some() || self.ca_path.is_some() || self.identity.is_some()
    }
}

fn known_scheme(text: &str) -> Option<&'static str> {
    ["http", "https"].into_iter().find(|scheme| *scheme == text)
}

/// Takes a TLS version, and reports whether it is 1.3. The client never uses a version before 1.2.
fn take_is_tls_1_3(settings: &mut Settings, name: &str) -> Result<Option<bool>> {
    settings.take_parsed(name, "\"tls12\" or \"tls13\"", |text| match text {
        "tls10" | "tls11" | "tls12" => Some(false),
        "tls13" => Some(true),
        _ => None,
    })
}

/// Takes the setting `path`, and returns it without a leading slash and with a final one. The root
/// is the empty string.
fn take_path(settings: &mut Settings) -> Result<String> {
    let path = settings.require("path")?;
    match path.trim_matches('/') {
        "" => Ok(String::new()),
        path if path.len() <= PATH_BYTES_MAX && key::check_key(path).is_ok() => {
            Ok(format!("{path}/"))
        }
        _ => invalid("path", "must be a folder such as \"vault/\", with at most 256 bytes"),
    }
}

fn take_txn_ops(settings: &mut Settings, name: &str) -> Result<Option<usize>> {
    let parse = |text: &str| text.parse().ok().filter(|it| (64..=128).contains(it));
    settings.take_parsed(name, "a number from 64 to 128", parse)
}

/// Removes the settings that have no effect, and returns the warnings about them.
fn take_warnings(settings: &mut Settings) -> Result<Vec<String>> {
    let mut warnings = settings.take_without_effect(&WITHOUT_EFFECT);

    let is_strong = settings.take_parsed("consistency_mode", "\"strong\"", |text| match text {
        "strong" => Some(true),
        "default" => Some(false),
        _ => None,
    })?;
    if is_strong == Some(false) {
        warnings
            .push("the setting \"consistency_mode\" has no effect: all reads are strong".into());
    }

    if !settings.require_bool("disable_registration")? {
        warnings.push(format!(
            "unlike in Vault, {NO_SERVICE}; add the stanza service_registration \"consul\" if \
             clients need vault.service.consul, and set disable_registration = true in the storage \
             to hide this warning"
        ));
    }
    Ok(warnings)
}
