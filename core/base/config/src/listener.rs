//! The `listener` stanza.

use std::{path::PathBuf, time::Duration};

use crate::{
    address::Address,
    env::Environment,
    error::{Error, Location, Result},
    section::Section,
};

mod certificate_header;
mod forwarded;
mod headers;
mod key_vault;
mod limits;
mod proxy;
mod tls;

pub use crate::listener::{
    certificate_header::{CertificateDecoder, CertificateHeader},
    forwarded::ForwardedFor,
    headers::{ResponseHeaders, StatusPattern},
    key_vault::KeyVaultCertificate,
    limits::{HttpTimeouts, RequestLimits},
    proxy::ProxyProtocol,
    tls::{CertificateFiles, ClientCertificates, Password, TlsSettings, TlsVersion},
};

/// A listener, such as `listener "tcp" { … }`.
#[derive(Clone, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "each is a setting of its own")]
pub struct ListenerStanza {
    /// TCP address or Unix socket that the listener binds.
    pub bind: Bind,
    /// Address for connections of other nodes. Default: the next port after the listener's own.
    pub cluster_address: Option<Address>,
    /// TLS settings of the listener. `None` means plain HTTP.
    pub tls: Option<TlsSettings>,
    /// Source of the certificate file in `tls`, if the server downloads it from Azure Key Vault.
    pub key_vault: Option<KeyVaultCertificate>,
    /// Size and duration limits of each request to the listener.
    pub limits: RequestLimits,
    /// Timeouts of each connection to the listener.
    pub timeouts: HttpTimeouts,
    /// Proxies that may set `X-Forwarded-For`.
    pub forwarded_for: Option<ForwardedFor>,
    /// Header in which proxies send the certificates of their clients.
    pub certificate_header: Option<CertificateHeader>,
    /// Proxies that may name the client in a header of the PROXY protocol.
    pub proxy_protocol: Option<ProxyProtocol>,
    /// Facts that the status endpoints hide.
    pub redaction: Redaction,
    /// Headers that are added to responses.
    pub response_headers: Vec<ResponseHeaders>,
    /// Availability and path of the listener's metrics endpoint.
    pub metrics: MetricsSettings,
    /// Whether requests without the header `X-Vault-Request` are refused.
    pub require_request_header: bool,
    /// Whether `sys/rekey/*` is disabled.
    pub disable_unauthed_rekey_endpoints: bool,
    /// Whether `sys/generate-root/*` is disabled.
    pub disable_unauthed_generate_root_endpoints: bool,
    /// Whether the status of replication, which needs no token, is disabled.
    pub disable_replication_status_endpoints: bool,
    /// Position of the `listener` stanza in the configuration files.
    pub location: Location,
}

/// Facts that a listener removes from the responses of the status endpoints, which need no token.
#[derive(Clone, Copy, Debug, Default, Eq, PartialEq)]
pub struct Redaction {
    /// Whether the addresses of the active node are hidden.
    pub addresses: bool,
    /// Whether the name of the cluster is hidden.
    pub cluster_name: bool,
    /// Whether the version and the dates of the build are hidden.
    pub version: bool,
}

/// Availability and path of a listener's metrics endpoint.
#[derive(Clone, Debug, Default, Eq, PartialEq)]
pub struct MetricsSettings {
    /// Whether the listener serves metrics without a token.
    pub unauthenticated: bool,
    /// Whether the listener serves metrics only.
    pub only: bool,
    /// Whether the listener serves no metrics.
    pub disallowed: bool,
    /// Additional URL path of the metrics, besides `/v1/sys/metrics`.
    pub path: Option<String>,
}

/// Address or socket of a listener.
#[derive(Clone, Debug, Eq, PartialEq)]
pub enum Bind {
    /// TCP address that the listener binds.
    Tcp(Address),
    /// Unix domain socket that the listener binds.
    Unix(UnixSocket),
}

/// Path and permissions of a Unix domain socket.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct UnixSocket {
    /// Path of the listener's Unix socket.
    pub path: PathBuf,
    /// Permission bits of the listener's Unix socket.
    pub mode: Option<u32>,
    /// Name or numeric ID of the owner of the Unix socket.
    pub user: Option<String>,
    /// Name or numeric ID of the group of the Unix socket.
    pub group: Option<String>,
}

/// Settings of the `listener` stanza that Vault or OpenBao know and that this server ignores.
///
/// A setting that restricts access must not be in this list. The listed settings either allow more,
/// or concern features and endpoints that this server does not have.
const WITHOUT_EFFECT: &[&str] = &[
    "agent_api",
    "consistency_fallback_behavior",
    "consistency_max_index_wait",
    "consistency_missing_header_forward",
    "cors_allow_credentials",
    "cors_allowed_headers",
    "cors_allowed_origins",
    "cors_enabled",
    "disable_request_limiter",
    "inflight_requests_logging",
    "profiling",
    "proxy_api",
    "purpose",
    "tls_acme_alpn_challenge_port",
    "tls_acme_ca_directory",
    "tls_acme_ca_root",
    "tls_acme_cache_path",
    "tls_acme_challenge_host",
    "tls_acme_disable_alpn_challenge",
    "tls_acme_disable_http_challenge",
    "tls_acme_domains",
    "tls_acme_eab_key_id",
    "tls_acme_eab_mac_key",
    "tls_acme_email",
    "tls_acme_http_challenge_port",
    "tls_acme_key_type",
    "tls_acme_test_ca_directory",
    "tls_prefer_server_cipher_suites",
    "x_forwarded_for_client_cert_keep_not_forwarded",
    "x_forwarded_for_client_cert_keep_unauthorized",
];

/// Vault's top-level key that opens groups of endpoints to key holders without a token.
const UNAUTHENTICATED: &str = "enable_unauthenticated_access";

/// The top-level settings that apply to each listener without its own value.
#[derive(Clone, Copy)]
struct Defaults {
    request_duration: Duration,
    disable_unauthed_rekey: bool,
    disable_unauthed_generate_root: bool,
}

/// Reads all listener stanzas. `request_duration` is the default of `max_request_duration`.
pub(crate) fn read(
    root: &mut Section<'_>,
    request_duration: Duration,
    env: Environment<'_>,
    warnings: &mut Vec<String>,
) -> Result<Vec<ListenerStanza>> {
    let opened = root.list(UNAUTHENTICATED)?;
    for group in &opened {
        match group.as_str() {
            "rekey" | "generate-root" => {}
            "generate-operation-token" => {
                let text =
                    "has no effect for generate-operation-token, which needs no token anyway";
                warn(root, UNAUTHENTICATED, text, warnings);
            }
            other => {
                let problem = format!(
                    "must list rekey, generate-root or generate-operation-token, not {other:?}"
                );
                return Err(root.error(UNAUTHENTICATED, problem));
            }
        }
    }

    let is_closed = |name: &str| opened.iter().all(|group| group != name);
    let defaults = Defaults {
        request_duration,
        disable_unauthed_rekey: is_closed("rekey"),
        disable_unauthed_generate_root: is_closed("generate-root"),
    };
    let sections = root.sections("listener", 1)?;
    sections
        .into_iter()
        .map(|mut section| read_listener(&mut section, defaults, env, warnings))
        .collect()
}

fn read_listener(
    section: &mut Section<'_>,
    defaults: Defaults,
    env: Environment<'_>,
    warnings: &mut Vec<String>,
) -> Result<ListenerStanza> {
    let bind = read_bind(section, env)?;
    let given = section.parsed("cluster_address", |text| env.address(text, Address::parse))?;
    let cluster_address = match (given, &bind) {
        (None, Bind::Tcp(address)) => address.next_port(),
        (given, _) => given,
    };

    let is_for_metrics = section.parsed("role", is_metrics_role)?;
    section.parsed("chroot_namespace", require_root_namespace)?;
    let mut metrics = read_metrics(section)?;
    metrics.only |= is_for_metrics == Some(true);

    let proxy_protocol = proxy::read(section, &bind)?;
    let key_vault = key_vault::read(section)?;
    // A missing certificate is reported last, because its cause may be a misspelled key.
    let (tls, missing_certificate) = match tls::read(section, &bind, key_vault.as_ref(), warnings) {
        Err(error @ Error::NoCertificate { .. }) => (None, Some(error)),
        other => (other?, None),
    };
    let forwarded_for = forwarded::read(section)?;
    let certificate_header = certificate_header::read(
        section,
        forwarded_for.as_ref(),
        proxy_protocol.as_ref(),
        warnings,
    )?;

    let listener = ListenerStanza {
        certificate_header,
        proxy_protocol,
        bind,
        cluster_address,
        key_vault: key_vault.filter(|_| tls.is_some()),
        tls,
        limits: limits::requests(section, defaults.request_duration, warnings)?,
        timeouts: limits::timeouts(section)?,
        forwarded_for,
        redaction: Redaction {
            addresses: section.is_on("redact_addresses")?,
            cluster_name: section.is_on("redact_cluster_name")?,
            version: section.is_on("redact_version")?,
        },
        response_headers: headers::read(section)?,
        metrics,
        require_request_header: section.is_on("require_request_header")?,
        disable_unauthed_rekey_endpoints: section
            .flag("disable_unauthed_rekey_endpoints")?
            .unwrap_or(defaults.disable_unauthed_rekey),
        disable_unauthed_generate_root_endpoints: section
            .flag("disable_unauthed_generate_root_endpoints")?
            .unwrap_or(defaults.disable_unauthed_generate_root),
        disable_replication_status_endpoints: section
            .is_on("disable_replication_status_endpoints")?,
        location: section.location(),
    };

    section.warn_without_effect(WITHOUT_EFFECT, warnings);
    section.refuse_unknown()?;
    missing_certificate.map_or(Ok(listener), Err)
}

fn is_metrics_role(role: &str) -> Result<bool, String> {
    match role {
        "" | "default" => Ok(false),
        "metrics_only" => Ok(true),
        other => Err(format!("must be \"default\" or \"metrics_only\", not \"{other}\"")),
    }
}

/// Refuses every namespace but the root. Ignoring the setting would give clients access to all data.
fn require_root_namespace(name: &str) -> Result<(), String> {
    match name.trim_matches('/') {
        "" | "root" => Ok(()),
        _ => Err(format!(
            "this server cannot confine the clients of a listener to the namespace \
             \"{name}\"; remove the listener, or remove this key to serve all data"
        )),
    }
}

/// Adds a warning about a key of the listener, if the stanza has this key.
fn warn(section: &mut Section<'_>, key: &'static str, text: &str, warnings: &mut Vec<String>) {
    warnings.extend(section.entry(key).map(|entry| format!("{}: {key} {text}", entry.location())));
}

/// Reads the `telemetry` block of a listener.
fn read_metrics(section: &mut Section<'_>) -> Result<MetricsSettings> {
    let Some(mut inner) = section.merged("telemetry")? else { return Ok(Default::default()) };
    let metrics = MetricsSettings {
        unauthenticated: inner.is_on("unauthenticated_metrics_access")?,
        only: inner.is_on("metrics_only")?,
        disallowed: inner.is_on("disallow_metrics")?,
        path: inner.text("metrics_path")?,
    };
    inner.refuse_unknown()?;
    Ok(metrics)
}

/// Reads the address or the socket of a listener, depending on its type.
fn read_bind(section: &mut Section<'_>, env: Environment<'_>) -> Result<Bind> {
    match read_type(section)?.as_str() {
        "tcp" => {
            section.refuse_protections(
                &["socket_mode", "socket_user", "socket_group"],
                "cannot restrict a tcp listener; write listener \"unix\", or remove this key",
            )?;

            let address = section.parsed("address", |text| env.address(text, Address::parse))?;
            let standard = || Address { host: "127.0.0.1".to_owned(), port: 8200 };
            Ok(Bind::Tcp(address.unwrap_or_else(standard)))
        }
        "unix" => Ok(Bind::Unix(UnixSocket {
            path: section.text("address")?.as_deref().unwrap_or("/run/vault.sock").into(),
            mode: section.parsed("socket_mode", socket_mode)?,
            user: section.text("socket_user")?,
            group: section.text("socket_group")?,
        })),
        other => {
            let problem = format!("a listener is \"tcp\" or \"unix\", not \"{other}\"");
            Err(section.error("listener", problem))
        }
    }
}

fn socket_mode(text: &str) -> Result<u32, String> {
    u32::from_str_radix(text, 8).map_err(|_| format!("must be like 0660, not \"{text}\""))
}

/// Returns the type of a listener in lower case. The key `type` takes precedence over the label.
fn read_type(section: &mut Section<'_>) -> Result<String> {
    Ok(section.text("type")?.unwrap_or_else(|| section.label(0)).to_lowercase())
}
