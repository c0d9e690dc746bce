//! What the converter of a secrets engine or an auth method implements.

use std::sync::Arc;

use async_trait::async_trait;
use logical::{Backend, Data};
use mount::MountRecord;

use crate::{Error, Result, part::Part, record::Record};

/// Converts the data of one type of engine or auth method.
#[async_trait(?Send)]
pub(crate) trait Converter {
    /// Converts all entries of a mount.
    async fn convert(&self, part: &Part<'_>) -> Result;

    /// Converts what the engine needs to renew and revoke a lease. `internal` is Vault's
    /// `InternalData` with its `secret_type`, and `data` is what the client has received.
    fn lease(&self, part: &Part<'_>, internal: Record, data: &Data) -> Result<Data> {
        let _ = (part, internal, data);
        Err(Error::item("this engine has no leases here; revoke the lease in the source"))
    }

    /// Converts what the auth method needs to renew the token of a login.
    fn login(&self, part: &Part<'_>, login: &OldLogin) -> Result<Data> {
        let _ = (part, login);
        Err(Error::item("this mount has no logins here; revoke the token in the source"))
    }
}

/// What the source has stored about a login, in the lease of its token.
pub(crate) struct OldLogin {
    /// Vault's `InternalData`.
    pub(crate) internal: Data,
    /// The metadata of the token.
    pub(crate) metadata: Data,
    /// The alias, with `name` and `metadata`, or nothing.
    pub(crate) alias: Data,
    /// Time of the login.
    pub(crate) issued: jiff::Timestamp,
    /// The times and the alias of the token.
    pub(crate) terms: logical::Login,
}

/// Function that returns the backend of a mount in the result.
pub(crate) type Open = fn(&MountRecord) -> Result<Arc<dyn Backend>>;

/// A type of mount that can move.
#[derive(Clone, Copy)]
pub(crate) struct MountType {
    pub(crate) converter: &'static dyn Converter,
    pub(crate) open: Open,
}
