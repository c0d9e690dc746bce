//! Endpoints and access tokens of Azure.

mod arc;
mod certificate;
mod credential;
mod identity;
mod login;
mod metadata;
mod transport;

use http::Uri;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use plugin_api::{Error, Result};

pub use self::{
    credential::client_options,
    identity::{
        Application, ArcAgent, CertificateLocation, CertificateSource, Identity, ManagedIdentity,
    },
    login::{AccessToken, Login},
    transport::IdentityClient,
};

/// Characters that a segment of a path has only in encoded form.
const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.');

/// The addresses of one of the Azure clouds.
#[derive(Clone, Copy, Debug)]
pub struct Endpoints {
    /// URL of Microsoft Entra, which issues access tokens.
    pub authority: &'static str,
    /// URL of Azure Resource Manager.
    pub management: &'static str,
    /// Domain of the key vaults.
    pub vault_domain: &'static str,
    /// Domain of the storage accounts.
    pub storage_domain: &'static str,
}

impl Endpoints {
    /// Returns the addresses of a cloud by the name that Vault uses. The default is the public cloud.
    pub fn of(name: Option<&str>) -> Result<Self> {
        match name.map(str::to_ascii_lowercase).as_deref() {
            None | Some("azurecloud" | "azurepubliccloud") => Ok(Self {
                authority: "https://login.microsoftonline.com",
                management: "https://management.azure.com",
                vault_domain: "vault.azure.net",
                storage_domain: "core.windows.net",
            }),
            Some("azurechinacloud") => Ok(Self {
                authority: "https://login.chinacloudapi.cn",
                management: "https://management.chinacloudapi.cn",
                vault_domain: "vault.azure.cn",
                storage_domain: "core.chinacloudapi.cn",
            }),
            Some("azureusgovernment" | "azureusgovernmentcloud") => Ok(Self {
                authority: "https://login.microsoftonline.us",
                management: "https://management.usgovcloudapi.net",
                vault_domain: "vault.usgovcloudapi.net",
                storage_domain: "core.usgovcloudapi.net",
            }),
            Some(_) => Err(Error::config(
                "environment must be AzurePublicCloud, AzureChinaCloud or AzureUSGovernmentCloud",
            )),
        }
    }
}

/// Encodes a name as one segment of a path. The caller must refuse the names `.` and `..`.
pub fn encode(name: &str) -> String {
    utf8_percent_encode(name, RESERVED).to_string()
}

/// Reports whether two HTTPS URLs have the same host and port, so that both may get an access token.
pub fn same_origin(one: &str, other: &str) -> bool {
    origin(one).is_some_and(|it| Some(it) == origin(other))
}

/// Returns the host and the port of an HTTPS URL. The links of Azure may name the default port.
fn origin(url: &str) -> Option<(String, u16)> {
    let uri = url.parse::<Uri>().ok().filter(|uri| uri.scheme_str() == Some("https"))?;
    Some((uri.host()?.to_ascii_lowercase(), uri.port_u16().unwrap_or(443)))
}
