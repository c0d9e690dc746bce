//! What an import writes in addition to the endpoints.

use sdk::{Changes, Data, Result, View};

use crate::{
    config::{CONFIG, Config},
    login::Session,
    placement::{Names, Placement},
    tenant::Tenant,
};

/// Stores the parameters of `config` like that endpoint. The tenant and the resource may come from
/// variables of the server, which an import does not have.
pub fn configure(view: &dyn View, parameters: Data) -> Result<()> {
    let config = Changes::<Config>::from(parameters).apply(None)?;
    config.check_delays()?;
    if !config.tenant_id.is_empty() && !config.resource.is_empty() {
        Tenant::new(config.clone())?;
    }
    CONFIG.put(view, &config)
}

/// Returns the data with which the token of an identity can be renewed. `metadata` is that of the
/// token, with the names of the resource.
pub fn session(role: &str, object_id: &str, metadata: &Data) -> Result<Data> {
    let names = Changes::<Names>::from(metadata.clone()).apply(None)?;
    sdk::session_data(&Session {
        role: role.to_lowercase(),
        object_id: object_id.to_owned(),
        groups: Vec::new(),
        placement: Placement { names, location: String::new() },
        is_imported: true,
    })
}
