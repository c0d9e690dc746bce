//! Reads the storage `mysql`, in one read-only transaction.

use async_trait::async_trait;
use plugin_api::Settings;
use storage_mysql::Reader;

use super::{
    Backend, LOCK, SourceStanza,
    pass::{Found, HEAD_BYTES, Pass},
    request::{once, retried},
};
use crate::Result;

const SETTINGS: [&str; 9] = [
    "address",
    "username",
    "password",
    "database",
    "table",
    "tls_ca_file",
    "tls_cert_file",
    "tls_key_file",
    "tls_server_name",
];
/// Number of rows in a page.
const PAGE_ROWS: usize = 256;

pub(super) struct Mysql {
    settings: Settings,
    has_lock: bool,
}

impl Mysql {
    pub(super) fn new(stanza: &SourceStanza) -> Self {
        // In Vault, this setting only turns off a warning.
        let settings = stanza.select(&SETTINGS, &[("plaintext_connection_allowed", "true")]);
        Self { settings, has_lock: stanza.is_ha_enabled() }
    }

    async fn begin(&self) -> Result<Reader> {
        Ok(retried(|_| Reader::begin(self.settings.clone())).await?)
    }
}

#[async_trait]
impl Backend for Mysql {
    fn name(&self) -> String {
        "the storage \"mysql\" of the source".to_owned()
    }

    async fn is_locked(&self) -> Result<bool> {
        if !self.has_lock {
            return Ok(false);
        }
        // Vault's lock is a named lock of the database server, which ends with its connection.
        let sql = format!("SELECT 1 FROM DUAL WHERE IS_USED_LOCK('{LOCK}') IS NOT NULL");
        Ok(!once(self.begin().await?.query(&sql)).await?.is_empty())
    }

    async fn scan(&self, pass: &mut Pass<'_>) -> Result {
        let mut reader = self.begin().await?;
        // The start of a value is enough for the fingerprint.
        let value = match pass.needs_values() {
            true => "vault_value".to_owned(),
            false => format!("LEFT(vault_value, {HEAD_BYTES})"),
        };

        // Each page continues after the last key of the previous page.
        let mut last = Vec::new();
        loop {
            let sql = format!(
                "SELECT vault_key, {value} FROM {} WHERE vault_key > x'{}' \
                 ORDER BY vault_key LIMIT {PAGE_ROWS}",
                reader.table(),
                hex::encode(&last)
            );
            let rows = once(reader.query(&sql)).await?;
            if rows.is_empty() {
                return Ok(());
            }

            for [key, value] in rows.into_iter().flat_map(<[Vec<u8>; 2]>::try_from) {
                pass.add(Found::unversioned(&key, value))?;
                last = key;
            }
        }
    }
}
