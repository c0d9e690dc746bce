//! The TLS session of one connection of a guest, and the reports of its failures.
//!
//! A session has no task of its own. It proceeds whenever the guest uses or polls one of its
//! streams. It accepts no data of the guest before it has verified the certificate of the service.

use std::{
    fmt, io,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, Waker, ready},
    time::{Duration, Instant},
};

use bytes::Bytes;
use parking_lot::Mutex;
use rustls::pki_types::ServerName;
use tokio::io::{AsyncBufRead as _, AsyncWrite as _};
use tokio_rustls::{Connect, TlsConnector, client::TlsStream};
use tracing::Level;

use super::transport::Transport;
use crate::{GrantTls, TcpTls, check, telemetry::PluginTelemetry, wasm::grant_tls::client_config};

/// Time after which an unfinished handshake is reported when the guest closes its socket. A service
/// without TLS often stays silent, and nothing else would name this cause.
const HANDSHAKE_PATIENCE: Duration = Duration::from_secs(1);
/// The reported cause if the guest closes its socket, or its call times out, during the handshake.
const SILENCE: &str = "the other side did not finish the handshake; check that the port uses TLS";

/// The description of an instance's last TLS failure, for the error of the current call.
pub(super) type LastFailure = Arc<Mutex<Option<String>>>;

/// The TLS settings of one grant, shared by all instances of the plugin.
pub(super) struct TlsClient {
    connector: TlsConnector,
    server_name: ServerName<'static>,
    files: GrantTls,
    /// The address and the name of the grant, for messages.
    label: String,
}

/// One TLS connection, shared by the guest's input stream and output stream.
pub(super) struct Session {
    state: State,
    /// Decrypted bytes that the guest has not read yet: at most one TLS record.
    received: Bytes,
    /// Whether the guest has shut down the receiving direction.
    pub(super) is_receive_closed: bool,
    /// Whether the guest has shut down the sending direction.
    pub(super) is_send_closed: bool,
    client: Arc<TlsClient>,
    telemetry: Arc<PluginTelemetry>,
    last_failure: LastFailure,
}

enum State {
    /// `since` is the time of the guest's first use of the streams, which starts the handshake.
    Handshake {
        connect: Box<Connect<Transport>>,
        since: Option<Instant>,
    },
    Open(Box<TlsStream<Transport>>),
    Failed,
}

/// The error of a session whose connection has failed. All later calls return it too, so that the
/// guest cannot take a truncated answer for a complete one.
#[derive(Debug, thiserror::Error)]
#[error("the TLS connection is broken")]
pub(super) struct Broken;

// === impl TlsClient ===

impl TlsClient {
    /// Reads the files of the grant with this name and address.
    pub(super) fn new(name: &str, address: &str, tls: &TcpTls) -> Result<Self, String> {
        let host = tls.verified_name(address);
        let server_name = ServerName::try_from(host.to_owned()).map_err(|_invalid| {
            format!(
                "no certificate can have the name \"{host}\"; set \"tls_server_name\" to the host \
                 name or IP address in the certificate"
            )
        })?;

        if tls.files.ca_file.is_none() {
            tls::Trust::system().map_err(|error| format!("it has no \"ca_file\": {error}"))?;
        }
        let connector = TlsConnector::from(Arc::new(client_config(&tls.files)?));

        Ok(Self {
            connector,
            server_name,
            files: tls.files.clone(),
            label: format!("{address} (grant \"tcp\" \"{name}\")"),
        })
    }

    /// Reports whether both clients verify the same name and use the same certificate files.
    pub(super) fn has_settings_of(&self, other: &Self) -> bool {
        self.server_name == other.server_name && self.files == other.files
    }
}

impl fmt::Debug for TlsClient {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.label)
    }
}

// === impl Session ===

impl Session {
    pub(super) fn new(
        client: Arc<TlsClient>,
        transport: Transport,
        telemetry: Arc<PluginTelemetry>,
        last_failure: LastFailure,
    ) -> Self {
        let connect = Box::new(client.connector.connect(client.server_name.clone(), transport));
        Self {
            state: State::Handshake { connect, since: None },
            received: Bytes::new(),
            is_receive_closed: false,
            is_send_closed: false,
            client,
            telemetry,
            last_failure,
        }
    }

    pub(super) fn is_open(&self) -> bool {
        matches!(self.state, State::Open(_))
    }

    /// Waits for decrypted bytes. They are empty if the service has ended the session.
    pub(super) fn poll_receive(
        &mut self,
        task: &mut Context<'_>,
    ) -> Poll<Result<&mut Bytes, Broken>> {
        if self.is_receive_closed {
            self.received.clear();
        } else if self.received.is_empty() {
            ready!(self.poll_handshake(task));
            // The service may be waiting for our last record. After an error, its earlier data can
            // still be read.
            let _ = self.poll_flush(task);
            ready!(self.poll_record(task))?;
        }
        Poll::Ready(Ok(&mut self.received))
    }

    /// Waits until the handshake is complete and all earlier data has been passed to the socket.
    pub(super) fn poll_send(&mut self, task: &mut Context<'_>) -> Poll<Result<(), Broken>> {
        ready!(self.poll_handshake(task));
        self.poll_flush(task).map_err(|Broken| self.send_failed())
    }

    /// Encrypts and sends bytes. They must fit into the buffer of rustls, which is empty after
    /// [`Self::poll_send`].
    pub(super) fn send(&mut self, bytes: &[u8]) -> Result<(), Broken> {
        let State::Open(stream) = &mut self.state else { return Err(Broken) };
        match Pin::new(stream).poll_write(&mut no_task(), bytes) {
            Poll::Ready(Ok(length)) if length == bytes.len() => Ok(()),
            _ => Err(self.send_failed()),
        }
    }

    /// Waits until the handshake has succeeded or failed.
    fn poll_handshake(&mut self, task: &mut Context<'_>) -> Poll<()> {
        if let State::Handshake { connect, since } = &mut self.state {
            since.get_or_insert_with(Instant::now);
            match ready!(Pin::new(connect).poll(task)) {
                Ok(stream) => self.state = State::Open(Box::new(stream)),
                Err(error) => self.fail(&error),
            }
        }
        Poll::Ready(())
    }

    /// Sends the buffered records, and the end of the session if the guest has asked for it.
    fn poll_flush(&mut self, task: &mut Context<'_>) -> Poll<Result<(), Broken>> {
        let State::Open(stream) = &mut self.state else { return Poll::Ready(Err(Broken)) };
        let stream = Pin::new(stream);
        let sent =
            if self.is_send_closed { stream.poll_shutdown(task) } else { stream.poll_flush(task) };
        sent.map_err(|_closed| Broken)
    }

    /// Decrypts the next record into `received`.
    fn poll_record(&mut self, task: &mut Context<'_>) -> Poll<Result<(), Broken>> {
        let State::Open(stream) = &mut self.state else { return Poll::Ready(Err(Broken)) };
        match ready!(Pin::new(&mut *stream).poll_fill_buf(task)).map(Bytes::copy_from_slice) {
            Ok(bytes) => {
                Pin::new(stream).consume(bytes.len());
                self.received = bytes;
                Poll::Ready(Ok(()))
            }
            Err(error) => {
                self.fail(&error);
                Poll::Ready(Err(Broken))
            }
        }
    }

    /// Looks for the reason of a failed write. In TLS 1.3, a service refuses a client certificate
    /// only after the handshake, with an alert that waits to be read.
    fn send_failed(&mut self) -> Broken {
        if self.received.is_empty() {
            let _ = self.poll_record(&mut no_task());
        }
        Broken
    }

    /// Ends the session. A network error after the handshake is not reported, because it has nothing
    /// to do with TLS.
    fn fail(&mut self, error: &io::Error) {
        match tls::explain(error) {
            Some(cause) => self.report(&cause),
            None if self.is_open() => (),
            None if error.kind() == io::ErrorKind::ConnectionAborted => self.report(SILENCE),
            None => self.report(
                "the other side closed the connection during the handshake; check that the port \
                 uses TLS, and see the log of the service",
            ),
        }
        self.state = State::Failed;
    }

    /// Logs a TLS failure, and keeps its text for the error of the current call.
    fn report(&self, cause: &str) {
        let line = format!("TLS to {} failed: {cause}", self.client.label);
        let line = check::message(line.as_bytes());
        self.telemetry.log(Level::WARN, &line, &[]);
        *self.last_failure.lock() = Some(line);
    }
}

impl Drop for Session {
    fn drop(&mut self) {
        if let State::Handshake { since: Some(since), .. } = self.state
            && since.elapsed() >= HANDSHAKE_PATIENCE
        {
            self.report(SILENCE);
        }

        // Without the closing message, the service would log an error. Nobody waits for the result.
        self.is_send_closed = true;
        let _ = self.poll_flush(&mut no_task());
    }
}

/// Returns a context whose waker does nothing, for polling once without waiting.
pub(super) fn no_task() -> Context<'static> {
    Context::from_waker(Waker::noop())
}
