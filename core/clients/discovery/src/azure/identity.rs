//! Chooses the Azure identity of a search.

use cloud::azure::{Application, Identity};
use plugin_api::{Error, Result};

use crate::{keys::Keys, provider::Variables};

/// Chooses the identity in the same order as Vault: the keys or the variables `ARM_…`, then the
/// variables `AZURE_…`, then the managed identity.
pub(super) fn choose(keys: &mut Keys, variables: &Variables) -> Result<Identity> {
    let variable = |name: &str| variables.get(name).cloned();
    let tenant = keys.take("tenant_id").or(variable("ARM_TENANT_ID"));
    let client = keys.take("client_id").or(variable("ARM_CLIENT_ID"));
    let Some(secret) = keys.take("secret_access_key").or(variable("ARM_CLIENT_SECRET")) else {
        return Identity::from_variables(variables);
    };
    let missing = || Error::config("a client secret needs the keys tenant_id and client_id");
    let (tenant_id, client_id) = tenant.zip(client).ok_or_else(missing)?;
    Ok(Identity::Secret(Application { tenant_id, client_id }, secret.into()))
}
