//! Lets a primary ask its DR secondaries whether one of them acts as a primary too.

use std::time::Duration;

use cluster::link::LinkReply;
use futures_util::{StreamExt, stream::FuturesUnordered};
use logical::Result;
use tokio::time::{sleep, timeout};

use crate::link::{
    Kind, Links,
    addresses::host_port,
    messages::{self, Greeting, Reply},
    records::{Member, Own},
};

/// Time after which a question is repeated while some node has not replied.
const REPEAT: Duration = Duration::from_secs(2);

/// What a DR secondary says about its role.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum Answer {
    /// The secondary is not the primary of another epoch.
    Follows,
    /// The secondary is the primary of a later epoch.
    Promoted,
    /// The secondary is still the primary of an earlier epoch.
    NotDemoted,
    /// No active node of the secondary has answered.
    Silent,
}

impl Links {
    /// Returns the ID of the DR primary that this cluster followed before its promotion.
    pub async fn former_primary(&self) -> Result<Option<String>> {
        Ok(self.read(Kind::Dr).await?.map(|it| it.own.primary_id).filter(|id| !id.is_empty()))
    }

    /// Asks the nodes of the DR secondary `id`, and waits at most for the time `limit`. A removed
    /// secondary counts as following.
    pub async fn ask_secondary(&self, id: &str, limit: Duration) -> Result<Answer> {
        // While one address hangs, the node at another may become active.
        tokio::select! {
            answer = self.ask_once(id, limit) => answer,
            answer = self.ask_repeatedly(id, limit) => answer,
        }
    }

    /// Starts another question after each [`REPEAT`], until one has an answer or an error.
    async fn ask_repeatedly(&self, id: &str, limit: Duration) -> Result<Answer> {
        let mut questions = FuturesUnordered::new();
        loop {
            tokio::select! {
                () = sleep(REPEAT) => questions.push(self.ask_once(id, limit)),
                Some(answer) = questions.next() => if !matches!(answer, Ok(Answer::Silent)) {
                    return answer;
                },
            }
        }
    }

    /// Asks the secondary once. A secondary that was removed or that receives data needs no
    /// question.
    async fn ask_once(&self, id: &str, limit: Duration) -> Result<Answer> {
        let Some(records) = self.read(Kind::Dr).await? else { return Ok(Answer::Follows) };
        let Some(member) = records.members.get(id) else { return Ok(Answer::Follows) };
        if self.state.of(Kind::Dr).is_connected(id) {
            return Ok(Answer::Follows);
        }

        Ok(self.ask_nodes(&records.own, member, limit).await)
    }

    /// Asks all nodes of a DR secondary, and returns the answer of the active one.
    pub(super) async fn ask_nodes(&self, own: &Own, member: &Member, limit: Duration) -> Answer {
        let greeting = Greeting::new(self.host.identity(), Kind::Dr, &own.id, own.epoch);
        let greeting = messages::encode(&greeting);

        let mut answers = FuturesUnordered::new();
        for address in &member.addresses {
            answers.push(ask_node(address, own, &greeting, limit));
        }

        while let Some(answer) = answers.next().await {
            if answer != Answer::Silent {
                return answer;
            }
        }
        Answer::Silent
    }
}

/// Greets one node as a secondary would. Only a cluster that sends data replies with a welcome. A
/// node that is sealed, is a standby, or refuses the greeting counts as [`Answer::Silent`].
async fn ask_node(address: &str, own: &Own, greeting: &[u8], limit: Duration) -> Answer {
    let reply = cluster::link::connect(host_port(address), &own.secret.0, greeting, limit);
    // The limit of the connection does not include the DNS lookup.
    let reply = timeout(limit, reply).await;

    // Anybody could send a reply without the proof of the secret.
    let Ok(Ok(LinkReply::Proven(reply, _))) = reply else { return Answer::Silent };
    match messages::decode(&reply) {
        Some(Reply::Welcome(primary)) if !primary.is_demoted && primary.epoch > own.epoch => {
            Answer::Promoted
        }
        Some(Reply::Welcome(primary)) if !primary.is_demoted && primary.epoch < own.epoch => {
            Answer::NotDemoted
        }
        Some(Reply::Welcome(_) | Reply::Secondary(_)) => Answer::Follows,
        _ => Answer::Silent,
    }
}
