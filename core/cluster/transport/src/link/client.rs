//! The secondary's end of a link's connection.

use std::io;

use bytes::Bytes;
use http::{Request, Response, StatusCode};
use hyper::{body::Incoming, client::conn::http2::SendRequest};
use hyper_util::rt::TokioIo;
use tokio::sync::watch;

use crate::{
    Stream, http2,
    link::{
        CALL_PATH, Duplex, DuplexReceiver, STREAM_PATH,
        duplex::{Outgoing, check_length, failed},
    },
};

/// Sends calls and opens streams on one connection. The connection closes when this value and all
/// streams are dropped.
pub struct LinkClient {
    requests: SendRequest<Outgoing>,
    /// Signals the end of the connection: the task that drives it holds the only receiver.
    running: watch::Sender<()>,
}

/// Error of a call to another cluster.
#[derive(Debug, thiserror::Error)]
pub enum CallError {
    /// The other cluster has not received the call, or has refused it without acting on it.
    #[error("{0}")]
    NotSent(String),
    /// The connection has failed after the call was sent. The other cluster may have acted on it.
    #[error("{0}")]
    UnknownOutcome(String),
}

impl LinkClient {
    /// Starts HTTP/2 on a connection whose handshake is complete.
    pub async fn open(stream: Stream) -> io::Result<Self> {
        let opened = http2::client().handshake(TokioIo::new(stream)).await;
        let (requests, connection) = opened.map_err(|error| failed(&error))?;
        let (running, guard) = watch::channel(());
        tokio::spawn(async move {
            // The calls and streams report the error.
            let _ = connection.await;
            drop(guard);
        });
        Ok(Self { requests, running })
    }

    /// Waits until the connection has ended.
    pub async fn closed(&self) {
        self.running.closed().await;
    }

    /// Sends a call at most once, and waits for its response. There is no time limit.
    pub async fn call(&self, name: &str, request: Bytes) -> Result<Bytes, CallError> {
        check_length(request.len()).map_err(|error| CallError::NotSent(error.to_string()))?;
        let response = self.send(&format!("{CALL_PATH}{name}"), Outgoing::single(request)).await?;
        let status = response.status();
        let body = DuplexReceiver::receive_single(response.into_body()).await;
        let body = body.map_err(|error| CallError::UnknownOutcome(error.to_string()))?;

        let text = || String::from_utf8_lossy(&body).into_owned();
        match status {
            StatusCode::OK => Ok(body),
            StatusCode::BAD_REQUEST => Err(CallError::NotSent(text())),
            _ => Err(CallError::UnknownOutcome(text())),
        }
    }

    /// Opens a stream of messages.
    pub async fn stream(&self) -> io::Result<Duplex> {
        let (sender, body) = Outgoing::stream();
        let response = self.send(STREAM_PATH, body).await.map_err(io::Error::other)?;
        Ok(Duplex { sender, receiver: DuplexReceiver::new(response.into_body()) })
    }

    /// Sends a request on the open connection. The host in its URL is only a placeholder.
    async fn send(&self, path: &str, body: Outgoing) -> Result<Response<Incoming>, CallError> {
        let request = Request::post(format!("https://primary{path}")).body(body);
        let request = request.map_err(|error| CallError::NotSent(error.to_string()))?;
        self.requests.clone().try_send_request(request).await.map_err(|mut error| {
            match error.take_message() {
                Some(_) => CallError::NotSent("the connection is closed".to_owned()),
                None => CallError::UnknownOutcome(failed(&error.into_error()).to_string()),
            }
        })
    }
}
