//! Lets a primary ask its secondaries whether one of them acts as a primary too.

use std::{sync::atomic::Ordering::SeqCst, time::Duration};

use cluster::link::LinkReply;
use futures_util::{StreamExt, stream::FuturesUnordered};
use logical::Result;
use tokio::time::{sleep, timeout};

use crate::link::{
    Kind, Links,
    addresses::host_port,
    messages::{self, Primary, Promotion, Reply},
    records::{LinkSecret, Member, Records},
};

/// Time after which a question is repeated while some node has not replied.
const REPEAT: Duration = Duration::from_secs(2);

/// What a secondary says about its role.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum Answer {
    /// The secondary does not serve as the primary of another epoch.
    Follows,
    /// The secondary is the primary of a later epoch.
    Promoted,
    /// The secondary still serves as the primary of an earlier epoch.
    NotDemoted,
    /// No active node of the secondary has answered.
    Silent,
}

/// An [`Answer`], with the promotion that a promoted secondary has named.
pub(super) struct Heard {
    pub(super) answer: Answer,
    promotion: Option<Promotion>,
}

impl From<Answer> for Heard {
    fn from(answer: Answer) -> Self {
        Self { answer, promotion: None }
    }
}

impl Links {
    /// Returns the ID of the DR primary that this cluster followed before its promotion.
    pub async fn former_primary(&self) -> Result<Option<String>> {
        Ok(self.read(Kind::Dr).await?.map(|it| it.own.primary_id).filter(|id| !id.is_empty()))
    }

    /// Returns the kind and the ID of each secondary that may have been promoted after this cluster.
    pub async fn possible_successors(&self) -> Result<Vec<(Kind, String)>> {
        let mut all = Vec::new();
        for kind in Kind::ALL.into_iter().filter(|kind| self.host.roles().is_primary(*kind)) {
            if !self.state.of(kind).is_just_promoted.load(SeqCst) {
                all.extend(self.secondary_ids(kind).await?.into_iter().map(|id| (kind, id)));
            }
        }
        Ok(all)
    }

    /// Asks the nodes of the secondary `id`, and waits at most for the time `limit`. A removed
    /// secondary counts as following. The answer may supersede this primary.
    pub async fn ask_secondary(&self, kind: Kind, id: &str, limit: Duration) -> Result<Answer> {
        // While one address hangs, the node at another may become active.
        let heard = tokio::select! {
            heard = self.ask_once(kind, id, limit) => heard?,
            heard = self.ask_repeatedly(kind, id, limit) => heard?,
        };

        if let Some(promotion) = &heard.promotion {
            self.note_promotion(kind, id, promotion).await;
        } else if heard.answer == Answer::Follows {
            self.note_follower(kind, id);
        }
        Ok(heard.answer)
    }

    /// Starts another question after each [`REPEAT`], until one has an answer or an error.
    async fn ask_repeatedly(&self, kind: Kind, id: &str, limit: Duration) -> Result<Heard> {
        let mut questions = FuturesUnordered::new();
        loop {
            tokio::select! {
                () = sleep(REPEAT) => questions.push(self.ask_once(kind, id, limit)),
                Some(heard) = questions.next() => {
                    if !matches!(heard, Ok(Heard { answer: Answer::Silent, .. })) {
                        return heard;
                    }
                }
            }
        }
    }

    /// Asks the secondary once. A secondary that was removed or that receives data needs no
    /// question.
    async fn ask_once(&self, kind: Kind, id: &str, limit: Duration) -> Result<Heard> {
        let Some(records) = self.read(kind).await? else { return Ok(Answer::Follows.into()) };
        let Some(member) = records.members.get(id) else { return Ok(Answer::Follows.into()) };
        if self.state.of(kind).is_connected(id) {
            return Ok(Answer::Follows.into());
        }

        Ok(self.ask_nodes(&records, member, limit).await)
    }

    /// Asks all nodes of a secondary, and returns the answer of the active one.
    pub(super) async fn ask_nodes(
        &self,
        records: &Records,
        member: &Member,
        limit: Duration,
    ) -> Heard {
        let Records { kind, own, .. } = records;
        let greeting = messages::encode(&self.greeting_of_primary(*kind, own));
        // A DR secondary has the table that lists this cluster. A performance secondary knows only
        // the secret of its own link.
        let secret = if *kind == Kind::Dr { &own.secret } else { &member.secret };

        let mut replies = FuturesUnordered::new();
        for address in &member.addresses {
            replies.push(greet(address, secret, &greeting, limit));
        }

        while let Some(reply) = replies.next().await {
            match reply {
                Some(Reply::Welcome(primary)) => return compare_epochs(primary, own.epoch),
                Some(Reply::Secondary(_)) => return Answer::Follows.into(),
                // The node is sealed, is a standby, or refuses the greeting.
                Some(_) | None => {}
            }
        }
        Answer::Silent.into()
    }
}

/// Greets one node as a secondary would, and returns its reply if that proves the secret.
async fn greet(
    address: &str,
    secret: &LinkSecret,
    greeting: &[u8],
    limit: Duration,
) -> Option<Reply> {
    let reply = cluster::link::connect(host_port(address), &secret.0, greeting, limit);
    // The limit of the connection does not include the DNS lookup.
    let reply = timeout(limit, reply).await;

    // Anybody could send a reply without the proof of the secret.
    let Ok(Ok(LinkReply::Proven(reply, _))) = reply else { return None };
    messages::decode(&reply)
}

/// Returns the answer of a cluster that has sent a welcome, as only a cluster that sends data does.
fn compare_epochs(other: Primary, own_epoch: u64) -> Heard {
    let Primary { id, epoch, is_demoted, is_superseded, promotion, .. } = other;
    if !is_demoted && epoch > own_epoch {
        let promotion = promotion.unwrap_or_else(|| Promotion::unnamed(&id, epoch));
        return Heard { answer: Answer::Promoted, promotion: Some(promotion) };
    }

    let serves = !is_demoted && !is_superseded;
    Heard::from(if serves && epoch < own_epoch { Answer::NotDemoted } else { Answer::Follows })
}
