//! The configuration of a mount, and its endpoints.

use sdk::{Changes, Context, Error, Item, JsonSchema, Nothing, Reply, Result};
use serde::{Deserialize, Serialize};

use crate::CertMethod;

pub(crate) const CONFIG: Item<Config> = Item::new("config");

const OCSP_CACHE_ENTRIES: usize = 100;
const OCSP_CACHE_ENTRIES_MAX: usize = 100_000;

#[derive(Default, Deserialize, JsonSchema, Serialize)]
#[serde(default)]
pub(crate) struct Config {
    /// Allows token renewal without the client certificate used at login.
    pub(crate) disable_binding: bool,
    /// Copies the token's metadata to the entity alias.
    pub(crate) enable_identity_alias_metadata: bool,
    /// Includes certificate details in the error for a failed login.
    pub(crate) enable_metadata_on_failures: bool,
    /// Number of OCSP responses that the mount keeps in memory; 0 for 100.
    ocsp_cache_size: usize,
    /// Has no effect: the server has one cache for all stored values.
    role_cache_size: i64,
}

impl Config {
    pub(crate) fn ocsp_cache_entries(&self) -> usize {
        if self.ocsp_cache_size == 0 { OCSP_CACHE_ENTRIES } else { self.ocsp_cache_size }
    }
}

pub(crate) async fn read(_: &CertMethod, cx: Context<'_>, _: Nothing) -> Result<Reply<Config>> {
    Reply::new(&CONFIG.get_or_default(cx.view).await?)
}

pub(crate) async fn write(
    _: &CertMethod,
    cx: Context<'_>,
    changes: Changes<Config>,
) -> Result<Reply> {
    let config = changes.apply(Some(&CONFIG.get_or_default(cx.view).await?))?;
    if config.ocsp_cache_size > OCSP_CACHE_ENTRIES_MAX {
        let text = format!("ocsp_cache_size can be at most {OCSP_CACHE_ENTRIES_MAX}");
        return Err(Error::invalid(text));
    }

    CONFIG.put(cx.view, &config)?;
    Ok(Reply::none())
}
