//! The key `witness`, and the settings that a witness must not have.
//!
//! A witness is a Raft voter without a seal. It stores encrypted data, and never becomes active.

use crate::{
    error::{Error, Result},
    seal::SealStanza,
    section::Section,
    storage::Storages,
};

const KEY: &str = "witness";

/// Reads whether the node is a witness. Fails if other settings contradict this role.
pub(crate) fn read(
    root: &mut Section<'_>,
    storages: &Storages,
    seals: &[SealStanza],
) -> Result<bool> {
    if root.flag(KEY)? != Some(true) {
        return Ok(false);
    }
    if let Some(seal) = seals.first() {
        let problem = "a witness must have no access to the seal: remove the seal stanza or the \
                       variable SEAL_TYPE, or remove witness";
        let location = seal.stanza.location.clone();
        return Err(Error::Setting {
            location,
            key: "seal".to_owned(),
            problem: problem.to_owned(),
        });
    }

    let problem = match storages.raft.as_ref().filter(|_| storages.ha_storage.is_none()) {
        None => {
            "needs the storage \"raft\" or another clustered one, because nodes on other storages \
             do not vote: remove this key"
        }
        Some(raft) if raft.retry_join_as_non_voter => {
            "a witness must vote: remove retry_join_as_non_voter"
        }
        Some(_) => return Ok(true),
    };
    Err(root.error(KEY, problem))
}
