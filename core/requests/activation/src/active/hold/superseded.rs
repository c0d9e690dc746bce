//! The hold of a *superseded* primary, which was away during a promotion.
//!
//! Its data lacks the revocations of the new primary, and its writes will be discarded. So it is the
//! only hold that also rejects clients.

use logical::{Code, Error, Result};
use replication::{Kind, link::Superseded};

use super::{Hold, RELEASE};

impl Hold {
    /// Adds the reason, unless this primary is already superseded.
    pub fn supersede(&self, superseded: Superseded) {
        self.reasons.send_if_modified(|reasons| {
            let is_news = reasons.superseded.is_none();
            if is_news {
                tracing::warn!("{}", sentence(&superseded));
                reasons.superseded = Some(superseded);
            }
            is_news
        });
    }

    /// Reports whether this primary serves no clients.
    pub fn is_superseded(&self) -> bool {
        self.reasons().superseded.is_some()
    }

    /// Fails if this primary serves no clients. Any client may see the error, so it names no cluster.
    pub fn check_not_superseded(&self) -> Result<()> {
        match &self.reasons().superseded {
            Some(found) => Err(Error::new(Code::Unavailable, describe(found.kind, "a secondary"))),
            None => Ok(()),
        }
    }
}

/// Returns the reason for operators, with the remedy.
pub(super) fn sentence(Superseded { kind, by }: &Superseded) -> String {
    describe(*kind, &format!("the secondary {by}"))
}

fn describe(kind: Kind, successor: &str) -> String {
    format!(
        "{successor} was promoted while this primary was away, so this cluster serves no clients; \
         use the new primary, and run \"strongroom operator replication demote -kind={kind}\" here, \
         or {RELEASE} if this cluster must stay the primary"
    )
}
