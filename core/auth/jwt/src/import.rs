//! Support for `operator import`: writes the records that the endpoints of this method cannot
//! create.

use sdk::{Changes, Data, Result, View};

use crate::{
    config::{CONFIG, Config},
    login::Session,
    prepared::Prepared,
};

/// Stores the parameters of `config` like that endpoint, but does not call the issuers.
pub fn configure(view: &dyn View, parameters: Data) -> Result<()> {
    let prepared = Prepared::checked(Changes::<Config>::from(parameters).apply(None)?)?;
    CONFIG.put(view, &prepared.config)
}

/// Returns the data with which a token of a role can be renewed.
pub fn session(role: &str) -> Result<Data> {
    sdk::session_data(&Session { role: role.to_ascii_lowercase() })
}
