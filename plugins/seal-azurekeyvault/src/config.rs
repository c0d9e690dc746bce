//! The settings of the stanza `seal "azurekeyvault" { … }`. They have the names that Vault and
//! OpenBao use.

use std::{collections::BTreeMap, path::PathBuf};

use cloud::{azure::Identity, settings::CA_FILE};
use outbound::Proxies;
use plugin_api::{
    Declaration, Result, Setting, Settings, WrapMode,
    settings::{asked, invalid, optional, required},
};

use crate::addresses::Cloud;

#[cfg(test)]
mod tests;

/// Settings of Vault that are accepted without effect, with the reason.
const WITHOUT_EFFECT: [(&str, &str); 1] = [("key_not_required", "a seal always needs a key")];

/// Settings with the variables that supply them if they are missing.
const VARIABLES: [(&str, &str); 4] = [
    ("tenant_id", "AZURE_TENANT_ID"),
    ("client_id", "AZURE_CLIENT_ID"),
    ("client_secret", "AZURE_CLIENT_SECRET"),
    ("environment", "AZURE_ENVIRONMENT"),
];

/// Version of the Key Vault API for requests without the SDK, the same as that of the seal.
pub(crate) const API_VERSION: &str = "2025-07-01";
/// Newest version of the Key Vault API that Azure Stack Hub has.
const STACK_HUB_API_VERSION: &str = "7.1";

pub(crate) const DECLARATION: Declaration =
    Declaration::new("A key in Azure Key Vault unseals the server.", SETTINGS)
        .with_wrap_mode(WrapMode::Envelope);

/// Expands to a list of the given settings, followed by those for the login to Azure.
macro_rules! with_azure_login {
    ($($first:expr),* $(,)?) => {
        &[
            $($first,)*
            asked("tenant_id", "The tenant of an application; a managed identity needs none."),
            asked("client_id", "The client ID of an application or a user-assigned identity."),
            asked("client_secret", "The application's secret, or env://NAME or file://PATH.")
                .secret(),
            optional(
                "environment",
                "The Azure cloud. The others are `AzureUSGovernmentCloud`, `AzureChinaCloud` and \
                 `AzureStackCloud`.",
            )
            .or("AzurePublicCloud"),
            optional("auth_method", "The credential to use, if several are configured.").or("default"),
            optional("cert_path", "A PEM or PKCS#12 file with the application's certificate and key."),
            optional("cert_bytes", "The certificate and key as PEM, or as PKCS#12 in base64.").secret(),
            optional("cert_password", "The password of the PKCS#12 file or PEM key.").secret(),
            optional("resource_id", "The resource ID of a user-assigned identity."),
            optional("managed_id_kind", "Selects `client_id` or `resource_id`, if both are set."),
            optional("arc_token_directory", "The Azure Arc agent's challenge directory.")
                .or("/var/opt/azcmagent/tokens"),
            optional(
                "api_version",
                "The Key Vault API version. Defaults to `2025-07-01`, or to `7.1` on Azure Stack \
                 Hub. Older hubs need `2016-10-01`.",
            ),
            CA_FILE,
        ]
    };
}

/// Settings of a listener's block `tls_azurekeyvault`, except `cache_file`.
pub const KEY_VAULT_CERTIFICATE_SETTINGS: &[Setting] = with_azure_login![
    required("certificate_id", "The certificate: https://VAULT.vault.azure.net/secrets/NAME."),
    optional("refresh_interval", "The time between two requests for a newer version.").or("1h"),
];

const SETTINGS: &[Setting] = with_azure_login![
    required("vault_name", "The name of the key vault or Managed HSM."),
    required("key_name", "The name of the RSA key."),
    optional(
        "resource",
        "The vault's domain. Defaults to the cloud's, such as `vault.azure.net`. A Managed HSM \
         needs `managedhsm.azure.net`.",
    ),
];

/// The settings of the `azurekeyvault` seal.
#[derive(Clone, Debug, Eq, PartialEq)]
pub(crate) struct Config {
    /// URL of the Azure key vault.
    pub(crate) vault_url: String,
    /// Name of the seal's key in Azure Key Vault.
    pub(crate) key_name: String,
    /// Version of the Key Vault API. `None` means the default of the SDK.
    pub(crate) api_version: Option<String>,
    /// Whether the vault may ask only for access tokens for its own domain. This is off for Azure
    /// Stack Hub, whose vaults ask for tokens for a domain of the tenant.
    pub(crate) checks_audience: bool,
    /// URL of Microsoft Entra, which issues access tokens.
    pub(crate) authority: String,
    /// Identity with which the server logs in to Azure.
    pub(crate) identity: Identity,
    /// Network settings for connections to Azure.
    pub(crate) network: Network,
}

/// Network settings for connections to Azure.
#[derive(Clone, Debug, Default, Eq, PartialEq)]
pub(crate) struct Network {
    /// File with the trusted CA certificates. Without a file, those of the system are trusted.
    pub(crate) ca_file: Option<PathBuf>,
    pub(crate) proxies: Proxies,
    /// URL that replaces the address of the managed-identity endpoint.
    pub(crate) identity_endpoint: Option<String>,
}

/// The sources of the Azure seal's configuration: the stanza's settings and the environment
/// variables.
struct Source<'a> {
    settings: Settings,
    environment: &'a dyn Fn(&str) -> Option<String>,
}

/// Fills missing login settings from their environment variables. The server does this itself for a
/// seal, but not for the block of a listener.
pub(crate) fn with_login_variables(
    mut settings: BTreeMap<String, String>,
    environment: &dyn Fn(&str) -> Option<String>,
) -> Settings {
    for (setting, variable) in VARIABLES {
        if let Some(value) = environment(variable) {
            settings.entry(setting.to_owned()).or_insert(value);
        }
    }
    Settings::new(settings)
}

// === impl Config ===

impl Config {
    /// Reads the seal's settings. Fails if one is unknown or invalid.
    pub(crate) fn from_settings(
        settings: Settings,
        environment: &dyn Fn(&str) -> Option<String>,
    ) -> Result<Self> {
        let mut source = Source { settings, environment };
        source.settings.declare(SETTINGS);

        let cloud = source.take("environment")?;
        let cloud = Cloud::named(cloud.as_deref(), environment)?;
        let domain = source.take("resource")?.unwrap_or_else(|| cloud.vault_domain.clone());
        let vault_name = source.name("vault_name")?;
        if !domain.bytes().all(|b| b.is_ascii_alphanumeric() || b"-.:".contains(&b)) {
            return invalid("resource", "must be a domain, such as \"managedhsm.azure.net\"");
        }

        for warning in source.settings.take_without_effect(&WITHOUT_EFFECT) {
            tracing::warn!("seal \"azurekeyvault\": {warning}");
        }

        let key_name = source.name("key_name")?;
        let vault_url = format!("https://{vault_name}.{domain}");
        Ok(Self { vault_url, key_name, ..Self::login(source, cloud)? })
    }

    /// Reads only the settings for the login and the network. The vault and the key stay empty.
    pub(crate) fn for_login(
        settings: Settings,
        environment: &dyn Fn(&str) -> Option<String>,
    ) -> Result<Self> {
        let mut source = Source { settings, environment };
        let cloud = Cloud::named(source.take("environment")?.as_deref(), environment)?;
        Self::login(source, cloud)
    }

    /// Reads the settings for the login and the network. Fails if any other setting is left.
    fn login(mut source: Source<'_>, cloud: Cloud) -> Result<Self> {
        let environment = source.environment;
        let variable = |name: &str| environment(name).filter(|value| !value.is_empty());
        let api_version = source.take("api_version")?;

        let config = Self {
            vault_url: String::new(),
            key_name: String::new(),
            api_version: api_version.or(cloud.is_stack_hub.then(|| STACK_HUB_API_VERSION.into())),
            checks_audience: !cloud.is_stack_hub,
            authority: variable("AZURE_AUTHORITY_HOST").unwrap_or(cloud.authority),
            identity: Identity::choose(&mut source.settings, source.environment)?,
            network: Network {
                proxies: Proxies::from_environment(environment)?,
                identity_endpoint: variable("AZURE_POD_IDENTITY_AUTHORITY_HOST"),
                ca_file: source.settings.take_filled("tls_ca_file").map(PathBuf::from),
            },
        };

        source.settings.finish()?;
        Ok(config)
    }
}

// === impl Source ===

impl Source<'_> {
    /// Removes a setting and returns its value. Resolves `env://NAME` and `file://PATH`.
    fn take(&mut self, name: &str) -> Result<Option<String>> {
        let value = self.settings.take_secret(name, self.environment)?;
        Ok(value.map(|value| value.expose().clone()))
    }

    /// Removes a setting with the name of a vault or key, and checks that a URL can contain it.
    fn name(&mut self, setting: &str) -> Result<String> {
        let name = match self.take(setting)? {
            Some(name) => name,
            None => self.settings.require(setting)?,
        };

        if name.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'-') {
            Ok(name)
        } else {
            invalid(setting, "must contain only letters, digits and hyphens")
        }
    }
}
