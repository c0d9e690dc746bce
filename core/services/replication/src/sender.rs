//! The primary's side of a connection: it decides where the secondary continues, and then sends
//! change sets until the connection or the activation ends.

use std::{convert::Infallible, sync::Arc, time::Duration};

use barrier::Position;
use plugin_api::{MessageReceiver, MessageSender};

use self::sets::Sets;
use crate::{
    Error, Filter, Kind, Link, Progress, Result, Source,
    connection::{receive, send},
    message::{Hello, Message},
    role::PrimaryState,
    state::State,
};

mod outbox;
mod sets;

/// Time for which a sender whose connection has failed waits for the secondary's last message.
const LAST_MESSAGE_TIME_MAX: Duration = Duration::from_secs(1);

/// Sends the changes of a primary to one secondary.
///
/// The sender only reads. So a slow secondary never delays a commit of the primary; it falls behind
/// the buffer and the log instead.
pub struct Sender {
    /// The activation whose commits are sent.
    pub source: Arc<dyn Source>,
    /// Kind of the secondary, which decides the classes of the keys that it receives.
    pub kind: Kind,
    /// The path filter of a performance secondary.
    pub filter: Option<Arc<dyn Filter>>,
    /// The progress of this secondary. Only one connection may use it at a time.
    pub progress: Arc<Progress>,
}

impl Sender {
    /// Sends change sets until an error ends the connection, and returns that error. Dropping the
    /// future closes the connection.
    pub async fn run(&self, link: Link) -> Error {
        self.serve(link, PrimaryState::Acting).await
    }

    /// Sends the remaining commits of a demoted primary, up to the position that
    /// [`set_position`](crate::set_position) has stored. Otherwise it works like [`run`](Self::run).
    pub async fn run_demoted(&self, link: Link) -> Error {
        self.serve(link, PrimaryState::Demoted).await
    }

    async fn serve(&self, mut link: Link, primary: PrimaryState) -> Error {
        let connected = self.progress.connect(Some(self.source.log()));
        let Err(mut error) = self.converse(&mut link, primary).await;

        self.add_location(&mut error).await;
        self.progress.fail(&error);
        drop(connected);

        link.close(&error).await;
        error
    }

    /// Adds the mount and the path to an error of the secondary that names a storage key. Only the
    /// primary is sure to have the record of the mount.
    async fn add_location(&self, error: &mut Error) {
        if let Error::Remote { reason, .. } = error
            && let Some(key) = Error::key_in(reason)
            && let Some(place) = self.source.locate(key).await
        {
            *reason = format!("{reason}. {place}");
        }
    }

    /// Reads the secondary's [`Hello`]. Then sends change sets and reads their acknowledgements.
    async fn converse(&self, link: &mut Link, primary: PrimaryState) -> Result<Infallible> {
        let hello = match receive(&mut *link.receiver).await? {
            Message::Hello(hello) => hello,
            other => return Err(other.into_error()),
        };

        let last = match primary {
            PrimaryState::Acting => None,
            PrimaryState::Demoted => Some(self.last_position().await?),
        };
        let start = self.find_start(&hello, last, &mut *link.sender).await?;

        let acknowledgements = self.read_acknowledgements(&mut *link.receiver);
        let sets = Sets::new(self, &mut *link.sender, last).await?.send(&hello, start);
        tokio::pin!(acknowledgements);
        let Err(error) = tokio::select! {
            ended = &mut acknowledgements => return ended,
            ended = sets => ended,
        };

        // A secondary that stops sends its reason and closes. The reason says more than the failed
        // write.
        if matches!(error, Error::Link(_))
            && let Ok(Err(reason @ Error::Remote { .. })) =
                tokio::time::timeout(LAST_MESSAGE_TIME_MAX, acknowledgements).await
        {
            return Err(reason);
        }
        Err(error)
    }

    /// Returns the position in this cluster's history that has the same data as the secondary.
    /// `None` if there is none, and the secondary may get a full copy. Fails if that copy could
    /// discard commits of the secondary, and no operator has consented.
    async fn find_start(
        &self,
        hello: &Hello,
        last: Option<Position>,
        link: &mut dyn MessageSender,
    ) -> Result<Option<Position>> {
        let log = self.source.log();
        let own = hello.position.map(|theirs| self.own_position(theirs));
        let start = own.filter(|own| log.contains(*own));

        // A node that is no longer active lacks the newest commits, and could wrongly report the
        // secondary as diverged. `confirm` fails on such a node.
        self.source.confirm().await?;
        self.progress.start_at(start);

        if start.is_none() && !hello.may_copy && self.may_lose_commits(hello) {
            let head = last.unwrap_or_else(|| log.position()).number;
            send(link, &Message::Diverged(head)).await?;
            return Err(Error::diverged(hello.position, head));
        }
        Ok(start)
    }

    /// Translates the position at which this cluster took over from a former primary into its own
    /// history. Returns any other position unchanged.
    fn own_position(&self, theirs: Position) -> Position {
        let promotion = self.source.took_over().iter().find(|promotion| promotion.theirs == theirs);
        promotion.map_or(theirs, |promotion| promotion.own)
    }

    /// Reports whether a full copy could discard commits of a secondary whose position is not in
    /// this cluster's history.
    fn may_lose_commits(&self, hello: &Hello) -> bool {
        let Some(position) = hello.position else { return false };

        // This cluster has all commits that its former primary had made before the promotion.
        let is_before_promotion = self.source.took_over().iter().any(|promotion| {
            self.source.log().contains(promotion.own)
                && promotion.theirs.activation == position.activation
                && position.number < promotion.theirs.number
        });
        !is_before_promotion
    }

    /// Returns the last position of a demoted primary. Fails with [`Error::Following`] once this
    /// cluster has begun to apply the changes of another primary.
    async fn last_position(&self) -> Result<Position> {
        // The DR position comes first for both kinds, because a demoted DR primary also sends its
        // remaining commits to its performance secondaries.
        let mut state = State::load(self.source.barrier(), Kind::Dr).await?;
        if state.position.is_none() {
            state = State::load(self.source.barrier(), self.kind).await?;
        }

        let is_own = |last: &Position| state.mark.is_none() && self.source.log().contains(*last);
        state.position.filter(is_own).ok_or(Error::Following)
    }

    async fn read_acknowledgements(&self, link: &mut dyn MessageReceiver) -> Result<Infallible> {
        loop {
            match receive(link).await? {
                Message::Applied(position) if self.source.log().contains(position) => {
                    self.progress.advance(position);
                }
                Message::Compared(result) => self.progress.end_comparison(Some(result)),
                other => return Err(other.into_error()),
            }
        }
    }
}
