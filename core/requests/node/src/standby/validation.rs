//! The call with which a standby asks the active node for the keys of its latest commits. The
//! messages are JSON, and only nodes of the same version exchange them.

use activation::{NodeSettings, errors::no_longer_active};
use barrier::{ChangedKeys, Cursor};
use bytes::Bytes;
use jiff::Timestamp;
use logical::{Code, Error, Result};
use mount::translate;
use serde::{Deserialize, Serialize};
use supervision::facts::Facts;

#[derive(Deserialize, Serialize)]
pub(super) struct Question {
    pub(super) settings: SharedSettings,
    /// The last commit whose keys the standby has.
    pub(super) since: Option<Cursor>,
}

/// The settings that two nodes must share to give the same answers. An older build could overlook
/// a new restriction in the record of a token.
#[derive(Clone, Deserialize, Eq, PartialEq, Serialize)]
pub(super) struct SharedSettings {
    version: String,
    commit: String,
    /// Default and maximum TTL in seconds.
    ttls: (u64, u64),
}

#[derive(Deserialize, Serialize)]
pub(super) struct Answer {
    pub(super) changes: ChangedKeys,
    /// Time on the clock of the active node.
    pub(super) now: Timestamp,
}

impl SharedSettings {
    pub(super) fn of(settings: &NodeSettings) -> Self {
        let ttls = (settings.ttls.default.as_secs(), settings.ttls.max.as_secs());
        Self {
            version: settings.identity.version.clone(),
            commit: settings.commit.to_owned(),
            ttls,
        }
    }
}

/// Answers the call of a standby.
pub(crate) async fn answer(facts: &Facts, message: &[u8]) -> Result<Bytes> {
    let question = serde_json::from_slice::<Question>(message).ok();
    let question = question.filter(|it| it.settings == SharedSettings::of(&facts.settings));
    let Some(Question { since, .. }) = question else {
        let text = "the standby has another build or other settings than this node";
        return Err(Error::new(Code::UnsupportedPath, text));
    };

    let state = facts.state.load_full();
    let active = state.active().ok_or_else(no_longer_active)?;
    let stream = active.stream().ok_or_else(no_longer_active)?;
    let changes = loop {
        // A standby must not confirm half of a change set of the performance primary.
        let mark = active.performance.enter().await?;
        let changes = stream.changed_keys(since).map_err(translate)?;
        if active.performance.check(mark).is_ok() {
            break changes;
        }
    };

    // The standby then forwards all reads, and this node rejects them.
    active.hold().check_not_superseded()?;

    // The lease must still be valid after the keys were collected. Then no other node has
    // committed anything that they lack.
    let answer = active.if_still_active(Ok(Answer { changes, now: active.clock.now() })).await?;
    Ok(serde_json::to_vec(&answer).map_err(Error::internal)?.into())
}
