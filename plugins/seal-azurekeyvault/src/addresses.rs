//! The addresses of the Azure clouds.

use cloud::azure::Endpoints;
use plugin_api::{Error, Result, bounded};
use serde_json::Value;

/// The login URL and Key Vault domain of an Azure cloud.
#[derive(Clone, Debug, Eq, PartialEq)]
pub(crate) struct Cloud {
    /// URL of Microsoft Entra, which issues access tokens.
    pub(crate) authority: String,
    /// DNS domain of the key vaults in this Azure cloud.
    pub(crate) vault_domain: String,
    /// Whether this is an Azure Stack Hub.
    pub(crate) is_stack_hub: bool,
}

impl Cloud {
    /// Returns the addresses of an Azure cloud by the name that Vault uses for it.
    pub(crate) fn named(
        name: Option<&str>,
        environment: &dyn Fn(&str) -> Option<String>,
    ) -> Result<Self> {
        if name.is_some_and(|name| name.eq_ignore_ascii_case("AzureStackCloud")) {
            return Self::azure_stack(environment("AZURE_ENVIRONMENT_FILEPATH"));
        }

        let Endpoints { authority, vault_domain, .. } = Endpoints::of(name).map_err(|_| {
            invalid(format!(
                "is unknown: \"{}\"; use AzurePublicCloud, AzureChinaCloud, \
                 AzureUSGovernmentCloud or AzureStackCloud",
                name.unwrap_or_default()
            ))
        })?;
        Ok(Self {
            authority: authority.into(),
            vault_domain: vault_domain.into(),
            is_stack_hub: false,
        })
    }

    /// Reads the addresses of an Azure Stack Hub from its environment file.
    fn azure_stack(path: Option<String>) -> Result<Self> {
        let path = path.ok_or_else(|| {
            invalid("needs the variable AZURE_ENVIRONMENT_FILEPATH with the path of a file")
        })?;
        let text = bounded::read_text(&path, bounded::FILE_BYTES_MAX)
            .map_err(|error| invalid(format!("needs the unreadable file {path}: {error}")))?;

        let json: Value = serde_json::from_str(&text).map_err(|error| {
            invalid(format!("needs the file {path}, which is not valid JSON: {error}"))
        })?;

        let field = |name: &str| {
            let value = json.get(name).and_then(Value::as_str);
            value.map(str::to_owned).ok_or_else(|| invalid(format!("needs \"{name}\" in {path}")))
        };
        Ok(Self {
            authority: field("activeDirectoryEndpoint")?,
            vault_domain: field("keyVaultDNSSuffix")?,
            is_stack_hub: true,
        })
    }
}

fn invalid(problem: impl std::fmt::Display) -> Error {
    Error::config(format!("the setting \"environment\" {problem}"))
}
