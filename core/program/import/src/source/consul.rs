//! Reads the storage `consul`. Consul has no pages, so the names of one folder are in memory.

use async_trait::async_trait;
use plugin_api::{EnvironmentLookup, Settings};
use storage_consul::{Reader, Stored};

use super::{
    Backend, LOCK, SourceStanza, changed,
    pass::{Found, Pass},
    request::retried,
};
use crate::Result;

const SETTINGS: [&str; 9] = [
    "address",
    "scheme",
    "path",
    "token",
    "tls_ca_file",
    "tls_cert_file",
    "tls_key_file",
    "tls_min_version",
    "tls_skip_verify",
];

pub(super) struct Consul {
    settings: Settings,
    environment: EnvironmentLookup,
}

impl Consul {
    pub(super) fn new(stanza: &SourceStanza, environment: EnvironmentLookup) -> Self {
        Self { settings: stanza.select(&SETTINGS, &[]), environment }
    }

    async fn reader(&self) -> Result<Reader> {
        Ok(Reader::new(self.settings.clone(), self.environment.clone()).await?)
    }
}

#[async_trait]
impl Backend for Consul {
    fn name(&self) -> String {
        "the storage \"consul\" of the source".to_owned()
    }

    async fn is_locked(&self) -> Result<bool> {
        let reader = self.reader().await?;
        let keys = [LOCK.to_owned()];
        let found = retried(|op| reader.get_all(op, &keys)).await?;
        Ok(found.unwrap_or_default().iter().any(|stored| stored.is_locked))
    }

    async fn scan(&self, pass: &mut Pass<'_>) -> Result {
        let reader = self.reader().await?;
        let mut folders = vec![String::new()];
        let mut keys = Vec::new();
        while let Some(folder) = folders.pop() {
            let names = retried(|op| reader.names(op, &folder)).await?;
            // Only Strongroom has a folder without a name, for its lock.
            for name in names.into_iter().filter(|name| !folder.is_empty() || name != "/") {
                let list = if name.ends_with('/') { &mut folders } else { &mut keys };
                list.push(format!("{folder}{name}"));
                if keys.len() == Reader::KEYS_MAX {
                    add_all(&reader, std::mem::take(&mut keys), pass).await?;
                }
            }
        }

        if keys.is_empty() { Ok(()) } else { add_all(&reader, keys, pass).await }
    }
}

/// Reads the values of some keys, and adds them to `pass`. A missing key means that the source has
/// changed.
async fn add_all(reader: &Reader, keys: Vec<String>, pass: &mut Pass<'_>) -> Result {
    let found = retried(|op| reader.get_all(op, &keys)).await?.ok_or_else(changed)?;
    for (key, Stored { value, index, .. }) in keys.into_iter().zip(found) {
        // Consul's web interface stores a folder as a key without a value.
        let is_folder = (key.ends_with('/') || key.is_empty()) && value.is_empty();
        if !is_folder {
            pass.add(Found { key, version: index.to_be_bytes().into(), value: value.into() })?;
        }
    }
    Ok(())
}
