//! The primary's side of one connection of a secondary: answers its calls, and sends its data.

use std::{
    future::pending,
    pin::pin,
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use async_trait::async_trait;
use barrier::CommitLog;
use bytes::Bytes;
use cluster::{
    Stream,
    link::{Duplex, LinkService},
};
use jiff::Timestamp;
use logical::{Error, Result};
use tokio::{
    sync::{Notify, mpsc},
    time::{Instant, timeout},
};

use crate::{
    link::{
        Kind, Links,
        addresses::{printable, usable},
        channel,
        follow::{HEALTHY_TIME, SILENCE_MAX},
        messages::{self, FORWARD, HEARTBEAT, Heartbeat, NewSecret, REGISTER},
        records::{LinkSecret, Member, Records, Side},
        standing::Standing,
        state::{Connection, Topic},
    },
    role::PrimaryState,
};

/// Time for which the sender may read the last messages of a closed connection.
const LINGER: Duration = Duration::from_secs(1);

/// A connection whose client was welcomed.
pub(super) struct Welcomed {
    pub(super) kind: Kind,
    pub(super) connection: Arc<Connection>,
    pub(super) secret: LinkSecret,
    pub(super) stream: Stream,
}

/// A connection whose client has proved `secret`.
pub(super) struct Session {
    links: Links,
    kind: Kind,
    connection: Arc<Connection>,
    secret: LinkSecret,
    /// Passes on the stream of data that the secondary opens.
    streams: mpsc::Sender<Duplex>,
    /// Notified by each accepted heartbeat.
    heard: Notify,
    began: Instant,
}

/// Guard that marks a connection as closed when its task ends. Calls may outlive that task.
struct Closing<'a>(&'a Connection);

impl Drop for Closing<'_> {
    fn drop(&mut self) {
        self.0.close();
    }
}

impl Session {
    /// Serves a connection until it fails, falls silent, or is closed by this node.
    pub(super) async fn serve(links: Links, welcomed: Welcomed) {
        let Welcomed { kind, connection, secret, stream } = welcomed;
        let (streams, opened) = mpsc::channel(1);
        let session = Arc::new(Self {
            links,
            kind,
            connection,
            secret,
            streams,
            heard: Notify::new(),
            began: Instant::now(),
        });

        let _closing = Closing(&session.connection);
        let mut is_closed = session.connection.is_closed.subscribe();
        tokio::select! {
            biased;
            () = async { drop(is_closed.wait_for(|is_closed| *is_closed).await) } => {}
            () = session.serve_calls_and_data(stream, opened) => {}
        }
    }

    /// Serves the connection until it fails or its heartbeats stop. A running sender then gets
    /// [`LINGER`] to read the secondary's last messages.
    async fn serve_calls_and_data(
        self: &Arc<Self>,
        stream: Stream,
        opened: mpsc::Receiver<Duplex>,
    ) {
        let mut sending = pin!(self.send(opened));
        tokio::select! {
            never = sending.as_mut() => never,
            _ = cluster::link::serve(stream, Arc::<Self>::clone(self)) => {}
            () = self.wait_for_silence() => {}
        }

        if self.connection.is_sending.load(Ordering::SeqCst) {
            let _ = timeout(LINGER, sending).await;
        }
    }

    /// Waits until the secondary has sent no heartbeat for [`SILENCE_MAX`].
    async fn wait_for_silence(&self) {
        while timeout(SILENCE_MAX, self.heard.notified()).await.is_ok() {}
        if self.connection.is_sending.load(Ordering::SeqCst) {
            self.log("the secondary has stopped answering; check the network and its log");
        }
    }

    /// Sends data once the secondary has opened its stream. Never returns, so that the connection
    /// still delivers the sender's last message.
    async fn send(&self, mut opened: mpsc::Receiver<Duplex>) {
        if let Some(duplex) = opened.recv().await
            && self.authorized_records().await.is_ok()
        {
            self.send_in_turn(duplex).await;
        }
        pending().await
    }

    /// Ends the earlier connections of the secondary, and then sends data until the link fails.
    async fn send_in_turn(&self, duplex: Duplex) {
        let kind = self.kind;
        let id = self.connection.id.as_str();
        let state = self.links.state.of(kind);
        let secondary = state.secondary(id);

        // A secondary opens a new stream only after it has given up its previous connection.
        state.sending().iter().filter(|older| older.id == id).for_each(|older| older.close());
        let _turn = secondary.turn.lock().await;

        *secondary.refusal.lock() = None;
        state.clear_rival(id);
        self.connection.is_sending.store(true, Ordering::SeqCst);
        if state.should_log(Topic::Secondary(id), "connected") {
            tracing::info!(%kind, id, "a secondary has connected");
        }

        let link = channel::link(duplex, self.connection.is_closed.subscribe());
        let stopped = self.links.host.send(kind, id, link).await;

        self.connection.is_sending.store(false, Ordering::SeqCst);
        self.log(&stopped.problem);
    }

    /// Logs why the transfer has stopped. A known problem is logged again only after a healthy
    /// connection.
    fn log(&self, problem: &str) {
        let kind = self.kind;
        let id = self.connection.id.as_str();
        let state = self.links.state.of(kind);

        if self.began.elapsed() > HEALTHY_TIME {
            state.forget_logged(Topic::Secondary(id));
        }
        if state.should_log(Topic::Secondary(id), problem) {
            tracing::warn!(%kind, id, "replication to a secondary has stopped: {problem}");
        }
    }

    /// Reads the records. Fails if the client was revoked, or has not replaced the secret of its
    /// activation token yet.
    async fn authorized_records(&self) -> Result<Records> {
        let mut records = self.links.read(self.kind).await?.ok_or_else(revoked)?;
        if self.member(&mut records)?.token_expires.is_some() {
            return Err(revoked());
        }
        Ok(records)
    }

    /// Returns the client's entry in the table. Fails if that entry no longer has the proven secret.
    fn member<'a>(&self, records: &'a mut Records) -> Result<&'a mut Member> {
        let member = records.members.get_mut(&self.connection.id);
        member.filter(|member| member.secret == self.secret).ok_or_else(revoked)
    }

    /// Returns the records if this cluster may change its table.
    fn require_acting_primary<'a>(
        &self,
        records: Option<&'a mut Records>,
    ) -> Result<&'a mut Records> {
        let is_primary = self.links.host.roles().is_primary(self.kind);
        records.filter(|it| is_primary && it.own.side == Side::Primary).ok_or_else(demoted)
    }

    /// Answers the call with which a new secondary uses its activation token.
    async fn register(&self, request: NewSecret) -> Result<Bytes> {
        let kind = self.kind;
        let id = self.connection.id.as_str();
        let now = self.links.host.now();

        let change =
            |records: Option<&mut Records>| self.redeem_activation_token(records, &request, now);
        if let Some(replaced) = self.links.update(kind, change).await? {
            self.links.state.forget(kind, &replaced);
        }

        tracing::info!(%kind, id, "a new secondary has used its activation token");
        Ok(Bytes::new())
    }

    /// Replaces the secret of the token. Deletes the client's previous link, and returns its ID.
    fn redeem_activation_token(
        &self,
        records: Option<&mut Records>,
        request: &NewSecret,
        now: Timestamp,
    ) -> Result<Option<String>> {
        let records = self.require_acting_primary(records)?;
        let member = self.member(records)?;
        if member.token_expires.is_none_or(|end| end <= now) || request.secret == self.secret {
            return Err(Error::invalid("the activation token is no longer valid"));
        }

        *member = Member {
            spent: Some(self.secret.clone()),
            relays: member.relays,
            ..Member::new(request.secret.clone())
        };

        let previous = records.registered().find(|(id, member)| {
            **id != self.connection.id && Some(member.secret.digest()) == request.replaces
        });
        let replaced = previous.map(|(id, _)| id.clone());
        if let Some(id) = &replaced {
            records.members.remove(id);
        }
        Ok(replaced)
    }

    /// Records what a secondary says about itself, and answers with the state of this primary.
    async fn heartbeat(&self, heartbeat: Heartbeat) -> Result<Bytes> {
        let links = &self.links;
        let id = self.connection.id.as_str();

        let records = self.authorized_records().await?;
        let Some(Standing::Primary(primary)) = links.standing(self.kind, Some(&records)).await?
        else {
            return Err(demoted());
        };
        self.note_heartbeat(&heartbeat);

        let change = |records: Option<&mut Records>| self.update_members(records, &heartbeat);
        // A failure to store the table is only logged, because a primary with a full storage must
        // still send its data.
        if primary == PrimaryState::Acting
            && let Err(error) = links.update(self.kind, change).await
        {
            tracing::debug!(id, %error, "cannot store the addresses of a secondary, retrying");
        }

        if records.members.get(id).is_some_and(|member| member.limits != heartbeat.limits) {
            links.enforce_limits().await?;
        }

        Ok(messages::encode(&links.describe(&records, id, primary).await))
    }

    /// Records the parts of a heartbeat that are kept only in memory.
    fn note_heartbeat(&self, heartbeat: &Heartbeat) {
        let state = &self.links.state;
        let id = self.connection.id.as_str();

        self.heard.notify_one();
        state.formats.lock().note_heartbeat(self.kind, id, heartbeat.oldest_reader.as_ref());

        let secondary = state.of(self.kind).secondary(id);
        *secondary.last_heartbeat.lock() = Some(self.links.host.now());
        secondary.report.send_replace(Some(heartbeat.report.cleaned()));
    }

    /// Puts the addresses and the limits of a heartbeat into the table.
    fn update_members(&self, records: Option<&mut Records>, heartbeat: &Heartbeat) -> Result<()> {
        let records = self.require_acting_primary(records)?;

        // Only the DR table lists this cluster itself. A secondary that is promoted later finds the
        // limits of this cluster there, and respects them even while this cluster is disconnected.
        if let Some(own) = records.members.get_mut(&records.own.id) {
            own.limits = self.links.host.log().map(CommitLog::own_entry_limits);
        }

        let member = self.member(records)?;
        member.limits = heartbeat.limits.or(member.limits);
        member.addresses = usable(&heartbeat.addresses);
        member.api_address = printable(&heartbeat.api_address);
        Ok(())
    }

    /// Passes the call of a performance secondary to the node, unless this primary was demoted.
    async fn forward(&self, request: Bytes) -> Result<Bytes> {
        self.require_acting_primary(Some(&mut self.authorized_records().await?))?;
        Ok(self.links.host.answer(&self.connection.id, request).await)
    }
}

#[async_trait]
impl LinkService for Session {
    async fn call(&self, name: &str, request: Bytes) -> Result<Bytes, String> {
        if *self.connection.is_closed.borrow() {
            return Err("the link is closed".into());
        }

        let unknown = || "the primary does not know this call; upgrade the primary".to_owned();
        let result = match name {
            REGISTER => self.register(messages::decode(&request).ok_or_else(unknown)?).await,
            HEARTBEAT => self.heartbeat(messages::decode(&request).ok_or_else(unknown)?).await,
            FORWARD if self.kind == Kind::Performance => self.forward(request).await,
            _ => return Err(unknown()),
        };
        result.map_err(|error| error.to_string())
    }

    fn stream(&self, duplex: Duplex) {
        // A connection has one stream.
        let _ = self.streams.try_send(duplex);
    }
}

fn revoked() -> Error {
    Error::invalid("the primary no longer accepts the secret of this link")
}

fn demoted() -> Error {
    Error::invalid("the primary was demoted; retry when another cluster has been promoted")
}
