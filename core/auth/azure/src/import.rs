//! Support for `operator import`: writes the records that the endpoints of this method cannot
//! create.

use sdk::{Changes, Data, Result, View};

use crate::{
    config::{CONFIG, Config},
    login::Session,
    placement::{Names, Placement},
    tenant::Tenant,
};

/// Stores the parameters of `config` as that endpoint does. Accepts an empty tenant or resource,
/// because the server may get them from environment variables that the import lacks.
pub fn configure(view: &dyn View, parameters: Data) -> Result<()> {
    let config = Changes::<Config>::from(parameters).apply(None)?;
    config.check_delays()?;
    if !config.tenant_id.is_empty() && !config.resource.is_empty() {
        Tenant::new(config.clone())?;
    }
    CONFIG.put(view, &config)
}

/// Returns the data with which an imported token can be renewed. `metadata` is the token's
/// metadata, which has the names of the Azure resource.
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
