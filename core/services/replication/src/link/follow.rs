//! The worker of a secondary: it finds the primary, receives its data, and connects again.
//!
//! A *proof* is a test that this secondary could serve as the primary (see `readiness.rs`).

use std::{mem, sync::Arc, time::Duration};

use backoff::Backoff;
use barrier::CommitLog;
use cluster::link::LinkClient;
use futures_util::future::join_all;
use logical::{Error, Result};
use tokio::{
    sync::watch,
    time::{Instant, sleep, timeout},
};

use crate::link::{
    ConnectionState, Kind, Links, PrimaryStatus, Stopped,
    addresses::printable,
    channel,
    messages::{self, HEARTBEAT, Heartbeat, Primary},
    readiness::Report,
    records::{LinkSecret, Own, Records, Side},
    search::{Cause, Found, Purpose, Search},
    state::{Topic, Upstream},
};

const HEARTBEAT_PERIOD: Duration = Duration::from_secs(1);
/// Time without a heartbeat or its response after which a connection is closed. The pings of HTTP/2
/// detect a stalled network earlier; this also detects a node whose storage hangs.
pub(super) const SILENCE_MAX: Duration = Duration::from_secs(15);
/// Time after which a connection counts as healthy. Its failure is then logged, even if the same
/// problem was logged before.
pub(super) const HEALTHY_TIME: Duration = Duration::from_secs(30);
/// Pause after a failed connection. It doubles while connections keep failing.
const PAUSE_MIN: Duration = Duration::from_millis(25);
const PAUSE_MAX: Duration = Duration::from_secs(2);
/// Pause after a failure that only an operator can remove.
const OPERATOR_PAUSE: Duration = Duration::from_secs(10);
/// Time for which a demoted primary still serves its other secondaries after it has found the new
/// primary. A secondary that misses the last commits needs a full copy.
const DRAIN_MAX: Duration = Duration::from_secs(3);
/// Time for which a demoted primary waits for its successor before it logs a warning.
const SWITCH_TIME: Duration = Duration::from_secs(10);

/// Follows the primary until an operator changes the link.
struct Follower<'a> {
    links: &'a Links,
    kind: Kind,
    /// Changes when an operator has changed the link. The follower then publishes nothing more.
    restart: watch::Receiver<()>,
}

/// A primary that has accepted this cluster.
struct Accepted {
    /// The stored link of this cluster, with what the primary has said.
    own: Own,
    found: Found,
}

/// Guard that marks the primary as disconnected in the status, even if the follower is cancelled.
struct Connected<'a>(&'a watch::Sender<Upstream>);

impl Drop for Connected<'_> {
    fn drop(&mut self) {
        self.0.send_modify(|upstream| {
            if upstream.client.take().is_some() {
                upstream.state = ConnectionState::TransientFailure;
            }
            if let Some(primary) = &mut upstream.primary {
                primary.is_connected = false;
            }
        });
    }
}

impl Links {
    /// Follows the primary. Never returns.
    pub(super) async fn follow(&self, kind: Kind) {
        let state = self.state.of(kind);
        loop {
            let mut restart = state.restart.subscribe();
            state.upstream.send_modify(|upstream| upstream.state = ConnectionState::Connecting);

            let follower = Follower { links: self, kind, restart: restart.clone() };
            tokio::select! {
                biased;
                _ = restart.changed() => state.forget_logged(Topic::Upstream),
                () = follower.run() => {}
            }
        }
    }
}

impl Follower<'_> {
    /// Connects and receives data, again and again.
    async fn run(&self) {
        let mut backoff = Backoff::new(PAUSE_MIN, PAUSE_MAX);
        loop {
            let Stopped { problem, needs_operator } = self.connect_and_receive(&mut backoff).await;
            self.publish(|upstream| upstream.state = ConnectionState::TransientFailure);
            self.log(&problem);

            let pause = backoff.next_pause();
            sleep(if needs_operator { OPERATOR_PAUSE } else { pause }).await;
        }
    }

    /// Runs one connection. A connection that lasts long enough resets the backoff, and lets known
    /// problems be logged again.
    async fn connect_and_receive(&self, backoff: &mut Backoff) -> Stopped {
        let accepted = match self.connect().await {
            Ok(accepted) => accepted,
            Err(stopped) => return stopped,
        };

        let began = Instant::now();
        let stopped = self.receive(accepted).await;

        if began.elapsed() > PAUSE_MAX {
            backoff.reset();
        }
        if began.elapsed() > HEALTHY_TIME && !stopped.needs_operator {
            self.links.state.of(self.kind).forget_logged(Topic::Upstream);
        }
        stopped
    }

    /// Searches until a primary accepts this cluster, and stores what it has said.
    async fn connect(&self) -> Result<Accepted, Stopped> {
        let links = self.links;
        links.host.recover(self.kind).await?;

        let records =
            links.read(self.kind).await.and_then(|records| records.ok_or_else(link_changed));
        let records = records.map_err(|error| self.storage_failed(&error))?;
        let is_demoted = records.own.side == Side::Demoted;

        let mut search = Search::for_primary(links.host.identity(), &records, Purpose::Data);
        let found = self.find_primary(&mut search, &records.own).await;
        if is_demoted {
            self.drain(&found.primary.id).await;
        }

        let own =
            self.store_primary(&records.own, &found.entry, &found.secret, &found.primary).await?;
        if is_demoted {
            // The secondaries connect again, and learn the addresses of the new primary.
            self.served_kinds().for_each(|kind| links.state.close_all(kind));
        }

        Ok(Accepted { own, found })
    }

    /// Continues a search until it succeeds, and shows its failures meanwhile.
    ///
    /// A demoted primary expects to find only unreachable or inactive nodes until another cluster
    /// is promoted. If it has chosen a successor, it logs these failures only after
    /// [`SWITCH_TIME`].
    async fn find_primary(&self, search: &mut Search, own: &Own) -> Found {
        let began = Instant::now();
        loop {
            match search.next().await {
                Ok(found) => return found,
                Err(miss) if own.side == Side::Demoted && miss.cause <= Cause::NotActive => {
                    let problem =
                        format!("this demoted cluster has found no new primary: {}", miss.problem);
                    if own.successor.is_none() || began.elapsed() > SWITCH_TIME {
                        self.log(&problem);
                    }
                    self.show_problem(problem);
                }
                Err(miss) => drop(self.fail(miss.problem)),
            }
        }
    }

    /// Returns the kinds whose secondaries this cluster serves while it is demoted. A demoted DR
    /// primary also sends its remaining commits to its performance secondaries.
    fn served_kinds(&self) -> impl Iterator<Item = Kind> {
        Kind::ALL.into_iter().filter(|kind| self.kind == Kind::Dr || *kind == self.kind)
    }

    /// Waits until the other secondaries of this demoted primary have its last commit, but at most
    /// for [`DRAIN_MAX`].
    async fn drain(&self, successor: &str) {
        let mut waits = Vec::new();
        for kind in self.served_kinds() {
            let mut ids = self.links.secondary_ids(kind).await.unwrap_or_default();
            ids.retain(|id| kind != self.kind || id != successor);
            waits.extend(ids.into_iter().map(|id| (kind, id)));
        }

        let delivered = waits.iter().map(|(kind, id)| self.links.host.delivered(*kind, id));
        let _ = timeout(DRAIN_MAX, join_all(delivered)).await;
    }

    /// Stores the epoch and the addresses of the primary, and returns the new record. `known` is
    /// the stored record. Stores nothing if an operator has changed the link since `known` was
    /// read.
    async fn store_primary(
        &self,
        known: &Own,
        address: &String,
        secret: &LinkSecret,
        primary: &Primary,
    ) -> Result<Own, Stopped> {
        let mut own = Own {
            side: Side::Secondary,
            secret: secret.clone(),
            epoch: primary.epoch,
            accepts_any_epoch: false,
            primary_id: primary.id.clone(),
            successor: None,
            ..known.clone()
        };
        // A promoted DR secondary keeps the ID of its performance primary, but begins a new epoch.
        let is_promoted = known.epoch != primary.epoch && !known.accepts_any_epoch;

        // This is a new primary at an address that no operator has given. The old addresses would
        // lead to the former primary, which may be promoted for a test later.
        if (known.primary_id != primary.id || is_promoted) && !known.given.contains(address) {
            own.given = Vec::new();
            own.learned = vec![address.clone()];
        }

        // The connection needs only the fields above in the storage. If just the addresses or the
        // profile below are new and the write fails, the connection continues.
        let essential = own.clone();
        if !primary.addresses.is_empty() {
            own.learned.clone_from(&primary.addresses);
        }
        own.primary_profile = Some(Box::new(primary.profile.stable_part()));
        if own == *known {
            return Ok(own);
        }

        let change = |records: Option<&mut Records>| {
            let unchanged = records.filter(|records| records.own.serial == known.serial);
            unchanged.ok_or_else(link_changed)?.own = own.clone();
            Ok(())
        };
        match self.links.update(self.kind, change).await {
            Ok(()) => Ok(own),
            // The next heartbeat brings the addresses again.
            Err(_) if essential == *known => Ok(essential),
            Err(error) => Err(self.storage_failed(&error)),
        }
    }

    /// Receives data until the connection fails.
    async fn receive(&self, Accepted { mut own, found }: Accepted) -> Stopped {
        let Found { address, stream, .. } = found;
        let state = self.links.state.of(self.kind);

        let client = match LinkClient::open(*stream).await {
            Ok(client) => Arc::new(client),
            Err(error) => return self.connection_lost(&address, &error.to_string()),
        };
        let _connected = Connected(&state.upstream);

        // The primary has the addresses and limits of this cluster before it lists it as connected.
        if let Err(stopped) = self.heartbeat(&mut own, &address, &client, Report::default()).await {
            return stopped;
        }
        if state.should_log(Topic::Upstream, &address) {
            tracing::info!(kind = %self.kind, address, "connected to the primary");
        }

        // The heartbeats write the number of the primary's last request for a proof to `asked`.
        // `give_proofs` writes its result to `report`, which the next heartbeat delivers.
        let asked = watch::Sender::new(0);
        let report = watch::Sender::new(Report::default());
        let heartbeats =
            self.send_heartbeats(&mut own, &address, &client, &asked, report.subscribe());

        tokio::select! {
            stopped = self.receive_data(&address, &client) => stopped,
            stopped = heartbeats => stopped,
            never = self.links.give_proofs(self.kind, &asked, &report) => match never {},
        }
    }

    /// Opens the stream of data, and passes it to the receiver.
    async fn receive_data(&self, address: &str, client: &LinkClient) -> Stopped {
        let duplex = match client.stream().await {
            Ok(duplex) => duplex,
            Err(error) => return self.connection_lost(address, &error.to_string()),
        };

        let (_, never_closed) = watch::channel(false);
        self.links.host.receive(self.kind, channel::link(duplex, never_closed)).await
    }

    /// Sends a heartbeat in each period, and at once after a new report, until one fails.
    async fn send_heartbeats(
        &self,
        own: &mut Own,
        address: &String,
        client: &Arc<LinkClient>,
        asked: &watch::Sender<u64>,
        mut reports: watch::Receiver<Report>,
    ) -> Stopped {
        loop {
            let _ = timeout(HEARTBEAT_PERIOD, reports.changed()).await;
            let report = reports.borrow_and_update().clone();

            let number = match self.heartbeat(own, address, client, report).await {
                Ok(number) => number,
                Err(stopped) => return stopped,
            };
            asked.send_if_modified(|known| mem::replace(known, number) != number);
        }
    }

    /// Exchanges addresses and roles with the primary, and shows the connection in the status.
    /// Returns the number of the primary's last request for a proof.
    async fn heartbeat(
        &self,
        own: &mut Own,
        address: &String,
        client: &Arc<LinkClient>,
        report: Report,
    ) -> Result<u64, Stopped> {
        let request = self.own_heartbeat(own, report).await;
        let response =
            timeout(SILENCE_MAX, client.call(HEARTBEAT, messages::encode(&request))).await;
        let response =
            response.map_err(|_| self.connection_lost(address, "it has stopped answering"))?;
        let response =
            response.map_err(|error| self.connection_lost(address, &error.to_string()))?;

        let primary = messages::decode::<Primary>(&response).map(Primary::cleaned);
        let primary = primary.filter(|primary| primary.epoch >= own.epoch);
        let primary =
            primary.ok_or_else(|| self.connection_lost(address, "its response is invalid"))?;
        *own = self.store_primary(own, address, &own.secret, &primary).await?;

        let proofs_asked = primary.proofs_asked;
        self.show_connected(address, client, primary);
        Ok(proofs_asked)
    }

    /// Returns what this secondary says about itself.
    async fn own_heartbeat(&self, own: &Own, mut report: Report) -> Heartbeat {
        let host = &self.links.host;
        let addresses = self.links.own_addresses(own).await.unwrap_or_default();
        self.links.complete_report(self.kind, &mut report);

        Heartbeat {
            addresses,
            limits: host.log().map(CommitLog::entry_limits),
            report: report.cleaned(),
            api_address: host.identity().api_address,
            oldest_reader: host.oldest_reader(),
        }
    }

    /// Shows the primary's response to a heartbeat in the status, and offers the connection for calls.
    fn show_connected(&self, address: &str, client: &Arc<LinkClient>, primary: Primary) {
        self.links.note_primary(self.kind, *primary.profile);

        let status = PrimaryStatus {
            id: primary.id,
            cluster_address: address.to_owned(),
            api_address: primary.api_address,
            is_connected: true,
            last_heartbeat: self.links.host.now(),
            is_demoted: primary.is_demoted,
            is_successor: primary.is_successor,
        };
        let connected = Upstream {
            state: ConnectionState::Ready,
            client: Some(Arc::clone(client)),
            primary: Some(status),
            problem: None,
        };
        self.publish(|upstream| *upstream = connected);
    }

    /// Shows and logs that the connection to the primary has ended.
    fn connection_lost(&self, address: &str, cause: &str) -> Stopped {
        self.fail(format!(
            "the connection to the primary at {address} has ended: {}; this cluster connects again. \
             If this repeats, check the network and the primary's log",
            printable(cause)
        ))
    }

    fn storage_failed(&self, error: &Error) -> Stopped {
        self.fail(format!(
            "this cluster cannot read or store its link to the primary: {error}; check its storage \
             and its log"
        ))
    }

    /// Shows a problem of the connection in the status and in the log.
    fn fail(&self, problem: String) -> Stopped {
        self.log(&problem);
        self.show_problem(problem.clone());
        Stopped { problem, needs_operator: false }
    }

    fn show_problem(&self, problem: String) {
        self.publish(|upstream| {
            upstream.state = ConnectionState::TransientFailure;
            upstream.client = None;
            upstream.problem = Some(problem);
        });
    }

    /// Changes the status, unless an operator has changed the link since this follower began.
    fn publish(&self, change: impl FnOnce(&mut Upstream)) {
        self.links.state.of(self.kind).upstream.send_modify(|upstream| {
            if matches!(self.restart.has_changed(), Ok(false)) {
                change(upstream);
            }
        });
    }

    fn log(&self, problem: &str) {
        if self.links.state.of(self.kind).should_log(Topic::Upstream, problem) {
            tracing::warn!(kind = %self.kind, "replication from the primary has stopped: {problem}");
        }
    }
}

fn link_changed() -> Error {
    Error::invalid("an operator has just changed the link")
}
