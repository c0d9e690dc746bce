//! The key `unseal_from_peers`, and the settings with which it cannot work.

use crate::{error::Result, seal::SealStanza, section::Section, storage::Storages};

const KEY: &str = "unseal_from_peers";

/// Reads whether the nodes unseal each other. Fails if other settings rule that out.
pub(crate) fn read(
    root: &mut Section<'_>,
    storages: &Storages,
    seals: &[SealStanza],
    is_witness: bool,
) -> Result<bool> {
    if root.flag(KEY)? != Some(true) {
        return Ok(false);
    }

    let problem = if storages.raft.is_none() || storages.ha_storage.is_some() {
        "needs the storage \"raft\": remove this key, and use an auto seal to unseal without key \
         holders"
            .to_owned()
    } else if is_witness {
        "a witness is never unsealed: remove this key".to_owned()
    } else if let Some(seal) = seals.iter().find(|seal| seal.stanza.label != "shamir") {
        format!(
            "needs a Shamir seal, but the configuration has the seal {:?}: remove this key as long \
             as that seal is configured",
            seal.stanza.label
        )
    } else {
        return Ok(true);
    };
    Err(root.error(KEY, problem))
}
