//! The connection on which a cluster that has moved relays the requests of its clients.
//!
//! It uses the secret of the DR link, and has its own search. So clients do not wait for the transfer
//! of data. The caller owns the connection, and running requests outlast the activation.

use std::{
    sync::{Arc, Weak},
    time::Duration,
};

use cluster::{Stream, link::LinkRequest};
use logical::{Result, View};
use tokio::time::Instant;

use crate::link::{
    Answer, Kind, LinkState, Links,
    manage::require_records,
    messages::{self, Greeting},
    search::{CONNECT_MAX, Purpose, Search},
    state::Connection,
};

/// Time after which a search ends with its next failure, so that the caller can use newer records.
const SEARCH_TIME: Duration = Duration::from_secs(1);

/// The right of one connection to relay requests. It ends with the activation or with the link.
pub struct RelayPermit {
    state: Weak<LinkState>,
    connection: Arc<Connection>,
}

/// Reports whether another cluster connects in order to relay requests.
pub fn is_relay(request: &LinkRequest) -> bool {
    messages::decode::<Greeting>(request.greeting()).is_some_and(|greeting| greeting.relays)
}

impl RelayPermit {
    /// Reports whether the activation with these links accepts the requests of the connection.
    pub fn is_valid_for(&self, state: &LinkState) -> bool {
        std::ptr::eq(self.state.as_ptr(), state) && !*self.connection.is_closed.borrow()
    }
}

impl Links {
    /// Answers a greeting for which [`is_relay`] is true. Returns `None` if the client was refused.
    pub async fn accept_relay(&self, request: LinkRequest) -> Option<(RelayPermit, Stream)> {
        let welcomed = self.answer_greeting(request).await?;
        let permit =
            RelayPermit { state: Arc::downgrade(&self.state), connection: welcomed.connection };
        Some((permit, welcomed.stream))
    }

    /// Connects to the active node of the DR primary. Also returns the code of its outage, if it has
    /// one. The error is a sentence with the remedy.
    pub async fn connect_relay(&self) -> Result<(Stream, Option<String>), String> {
        let records = self.read(Kind::Dr).await.map_err(|error| error.to_string())?;
        let records = records.ok_or("this cluster has no link to a primary")?;

        let mut search = Search::for_primary(self.host.identity(), &records, Purpose::Relay);
        let began = Instant::now();
        loop {
            match search.next().await {
                Ok(found) => return Ok((*found.stream, found.primary.outage)),
                Err(miss) if began.elapsed() > SEARCH_TIME => return Err(miss.problem),
                Err(_) => {}
            }
        }
    }

    /// Checks that this primary could relay requests to a DR secondary after a move. The error
    /// completes a sentence that begins with the secondary.
    pub async fn check_relay(&self, id: &str) -> Result<(), String> {
        let records = self.read(Kind::Dr).await.map_err(|it| format!("cannot be read: {it}"))?;
        let records = records.ok_or("was removed")?;
        let member = records.members.get(id).ok_or("was removed")?;

        match self.ask_nodes(&records, member, CONNECT_MAX).await.answer {
            Answer::Follows => Ok(()),
            Answer::Promoted | Answer::NotDemoted | Answer::Silent => Err(format!(
                "does not answer this cluster at {}, so no request could be relayed; check its \
                 cluster_addr, and open its cluster port in the firewall",
                member.addresses.join(", ")
            )),
        }
    }

    /// Records whether this DR primary relays requests after its demotion. The record reaches the
    /// next primary with the last commit.
    pub async fn permit_relay(&self, view: &dyn View, relays: bool) -> Result<()> {
        let before = require_records(view, Kind::Dr).await?;
        let mut records = before.clone();
        if let Some(own) = records.members.get_mut(&before.own.id) {
            own.relays = relays;
        }
        records.write(view, Some(&before))
    }
}
