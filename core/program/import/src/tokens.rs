//! Converts the tokens of a namespace, with their roles, leases and cubbyholes.
//!
//! Vault stores a token and its lease in separate records. The token's record contains the *text*
//! of the token, which is the string that a client sends. The import derives the new ID of each
//! record from this text, and builds all indexes again.

mod cubbyholes;
mod keys;
mod leases;
mod lineage;
mod record;
mod roles;
mod service;

use self::lineage::Lineage;
use crate::{Result, tables::Tenant};

/// Folder of the token records in the source, by the salted hash of the token.
const TOKENS: &str = "sys/token/id/";

/// Folder of the lease records in the source, by lease ID.
const LEASES: &str = "sys/expire/id/";

/// Converts the tokens and leases of a namespace. Those of its ancestors must have moved before.
pub(crate) async fn convert(tenant: &Tenant<'_>) -> Result {
    let lineage = Lineage::open(tenant)?;
    let part = &lineage.own.part;
    part.covered(&["sys/token/accessor/", "sys/token/parent/", "sys/expire/token/"]);

    keys::convert(&lineage).await?;
    roles::convert(part).await?;

    let cubbyholes = cubbyholes::Cubbyholes::open(&lineage)?;
    service::convert(&lineage, &cubbyholes).await?;
    cubbyholes.finish().await?;

    leases::convert(&lineage).await
}
