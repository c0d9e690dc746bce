//! The block `tls_azurekeyvault` of a listener.

use std::{path::PathBuf, time::Duration};

use crate::{error::Result, section::Section, stanza::Stanza};

const BLOCK: &str = "tls_azurekeyvault";
const REFRESH_DEFAULT: Duration = Duration::from_secs(3600);
const REFRESH_MIN: Duration = Duration::from_secs(1);

/// A listener's certificate that the server downloads from Azure Key Vault.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct KeyVaultCertificate {
    /// PEM file in which the server keeps the certificate and its key. The listener reads this file.
    pub cache_file: PathBuf,
    /// Time between two requests for the newest version.
    pub refresh_interval: Duration,
    /// URL of the certificate and settings for the login, which the client of Azure interprets.
    pub stanza: Stanza,
}

/// Reads the block, if the listener has one.
pub(super) fn read(listener: &mut Section<'_>) -> Result<Option<KeyVaultCertificate>> {
    let Some(mut block) = listener.section(BLOCK, 0)? else { return Ok(None) };
    for key in ["tls_cert_file", "tls_key_file", "tls_pkcs12_file"] {
        if listener.text(key)?.is_some() {
            let problem = format!("cannot be set together with {key}; remove one of them");
            return Err(block.error(BLOCK, problem));
        }
    }
    let cache_file = block.path("cache_file")?.ok_or_else(|| {
        let problem = "cache_file is missing; set it to a file that the server may write, such as \
                       /var/lib/strongroom/listener.pem";
        block.misspelling_of("cache_file").unwrap_or_else(|| block.error(BLOCK, problem))
    })?;
    let refresh_interval = block.duration("refresh_interval")?.unwrap_or(REFRESH_DEFAULT);
    if refresh_interval < REFRESH_MIN {
        return Err(block.error("refresh_interval", "must be at least 1s"));
    }

    let stanza = Stanza::with_known_keys(&block)?;
    Ok(Some(KeyVaultCertificate { cache_file, refresh_interval, stanza }))
}
