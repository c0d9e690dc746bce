//! The question whether the nodes of a new cluster unseal each other.

use terminal::Outcome;

use super::Interview;
use crate::{
    plan::{SHAMIR, Selection, Topology},
    questions::UNSEAL_FROM_PEERS,
};

impl Interview<'_> {
    /// Reports whether the first node gets `unseal_from_peers`. Asks only where the setting has an
    /// effect. The default is no, because the setting weakens the protection of the keys.
    pub(super) fn unseal_from_peers(
        &self,
        topology: Topology,
        storage: &Selection,
        seal: &Selection,
    ) -> Outcome<bool> {
        let question = UNSEAL_FROM_PEERS;
        if !storage.is_clustered() || seal.kind != SHAMIR {
            let problem = "needs the storage raft and the seal shamir; remove this answer";
            return self.answers.forbid(&[question], problem).map(|()| false);
        }

        let is_open = self.answers.text(question).is_none() && topology != Topology::Single;
        if is_open && self.dialog.asks() {
            return self.dialog.confirm(question.prompt, question.help, false);
        }
        Ok(self.answers.is(question))
    }
}
