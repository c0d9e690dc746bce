//! Carries [`Transport`], [`PeerService`] and [`Connection`] through a channel.
//!
//! Each interface has two types. `Remote…` is the proxy that sends the calls, and `…Object` passes
//! them to the implementation on the other side. The server implements the transport and the
//! connections, and the plugin implements the service.

use std::{
    sync::Arc,
    task::{Context, Poll, Waker},
};

use async_trait::async_trait;
use serde::{Deserialize, Serialize};
use tokio::sync::Mutex;
use zeroize::Zeroizing;

use super::{
    Object, Reply,
    message::{Message, Received},
    remote::{Pending, Remote},
};
use crate::{
    Bytes, Connection, Error, ErrorKind, Fingerprint, MessageReceiver, MessageSender, Op,
    PeerService, Result, Secret, Transport,
};

/// The arguments of `connect`.
#[derive(Deserialize, Serialize)]
struct Destination {
    address: String,
    fingerprint: Fingerprint,
}

// === the transport ===

pub(super) struct RemoteTransport {
    pub(super) object: Remote,
    pub(super) address: String,
}

pub(super) struct TransportObject(pub(super) Arc<dyn Transport>);

#[async_trait]
impl Transport for RemoteTransport {
    fn address(&self) -> &str {
        &self.address
    }

    fn generate_key(&self) -> Result<Secret<Vec<u8>>> {
        take_key(&mut self.object.call_now("generate_key", Message::default())?)
    }

    fn start(&self, key: &Secret<Vec<u8>>, service: Arc<dyn PeerService>) -> Result<Fingerprint> {
        let arguments = key_message(key).with_object(ServiceObject(service));
        self.object.call_now("start", arguments)?.value()
    }

    async fn connect(&self, op: Op, address: &str, peer: &Fingerprint) -> Result<Connection> {
        let destination = Destination { address: address.to_owned(), fingerprint: peer.clone() };
        take_connection(self.object.call("connect", op, Message::of(destination)).await?)
    }
}

impl Object for TransportObject {
    fn call(self: Arc<Self>, method: &str, op: Op, mut arguments: Received) -> Result<Reply> {
        Ok(match method {
            "generate_key" => Reply::Now(key_message(&self.0.generate_key()?)),
            "start" => {
                let key = take_key(&mut arguments)?;
                let service = Arc::new(RemoteService(arguments.take_object()?));
                Reply::Now(Message::of(self.0.start(&key, service)?))
            }
            "connect" => {
                let Destination { address, fingerprint } = arguments.value()?;
                Reply::later(async move {
                    self.0.connect(op, &address, &fingerprint).await.map(connection_message)
                })
            }
            _ => return Err(Error::unsupported(method)),
        })
    }
}

fn key_message(key: &Secret<Vec<u8>>) -> Message {
    Message::default().with_blobs([Bytes::from_owner(Zeroizing::new(key.expose().clone()))])
}

fn take_key(message: &mut Received) -> Result<Secret<Vec<u8>>> {
    Ok(Secret::new(message.take_blob()?.to_vec()))
}

// === the service ===

struct RemoteService(Remote);

struct ServiceObject(Arc<dyn PeerService>);

#[async_trait]
impl PeerService for RemoteService {
    async fn serve(&self, connection: Connection) {
        // After an error the connection closes, which tells the other node.
        drop(self.0.start("serve", connection_message(connection)).await);
    }
}

impl Object for ServiceObject {
    fn call(self: Arc<Self>, method: &str, _: Op, arguments: Received) -> Result<Reply> {
        if method != "serve" {
            return Err(Error::unsupported(method));
        }

        let connection = take_connection(arguments)?;
        Ok(Reply::later(async move {
            self.0.serve(connection).await;
            Ok(Message::default())
        }))
    }
}

// === a connection ===

struct RemoteSender {
    /// The running call. It outlives a dropped future, so that the messages keep their order.
    pending: Option<Pending>,
    /// Whether a message was skipped, because its `send` failed or was cancelled while it waited
    /// for the previous one. All later calls then fail, so that the other node sees no gap.
    is_broken: bool,
    object: Remote,
}

struct SenderObject(Mutex<Box<dyn MessageSender>>);

struct RemoteReceiver {
    /// The running call. It outlives a dropped future, so that no message is lost.
    pending: Option<Pending>,
    object: Remote,
}

struct ReceiverObject(Mutex<Box<dyn MessageReceiver>>);

/// Returns the message that passes a connection to the other side: the fingerprint of the peer, and
/// an object for each half.
fn connection_message(Connection { peer, sender, receiver }: Connection) -> Message {
    Message::of(peer)
        .with_object(SenderObject(Mutex::new(sender)))
        .with_object(ReceiverObject(Mutex::new(receiver)))
}

/// Builds the proxies for the connection in a [`connection_message`].
fn take_connection(mut message: Received) -> Result<Connection> {
    let object = message.take_object()?;
    let sender = Box::new(RemoteSender { pending: None, is_broken: false, object });
    let receiver = Box::new(RemoteReceiver { pending: None, object: message.take_object()? });
    Ok(Connection { peer: message.value()?, sender, receiver })
}

#[async_trait]
impl MessageSender for RemoteSender {
    async fn send(&mut self, message: Bytes) -> Result<()> {
        if self.is_broken {
            return Err(Error::new(ErrorKind::Unavailable, "an earlier message was not sent"));
        }

        // A cancelled `send` may have left its call running, which must end first. The flag stays
        // set if this wait fails or is cancelled, because `message` is then never sent.
        self.is_broken = true;
        self.finish().await?;
        self.is_broken = false;

        self.pending = Some(self.object.start("send", Message::default().with_blobs([message])));
        self.finish().await
    }
}

impl RemoteSender {
    /// Waits for the end of the running call.
    async fn finish(&mut self) -> Result<()> {
        let Some(pending) = &mut self.pending else { return Ok(()) };
        let answer = pending.await;

        self.pending = None;
        answer.map(drop)
    }
}

impl Object for SenderObject {
    fn call(self: Arc<Self>, method: &str, _: Op, mut arguments: Received) -> Result<Reply> {
        if method != "send" {
            return Err(Error::unsupported(method));
        }

        let message = arguments.take_blob()?;
        let mut sending = Box::pin(async move {
            self.0.lock().await.send(message).await?;
            Ok(Message::default())
        });

        // Most messages fit into the socket's buffer. They then need no switch to another thread.
        match sending.as_mut().poll(&mut Context::from_waker(Waker::noop())) {
            Poll::Ready(sent) => sent.map(Reply::Now),
            Poll::Pending => Ok(Reply::Later(sending)),
        }
    }
}

#[async_trait]
impl MessageReceiver for RemoteReceiver {
    async fn receive(&mut self) -> Result<Option<Bytes>> {
        let start = || self.object.start("receive", Message::default());
        let answer = self.pending.get_or_insert_with(start).await;

        self.pending = None;
        Ok(answer?.blobs.pop_front())
    }
}

impl Object for ReceiverObject {
    fn call(self: Arc<Self>, method: &str, _: Op, _: Received) -> Result<Reply> {
        if method != "receive" {
            return Err(Error::unsupported(method));
        }

        Ok(Reply::later(async move {
            let message = self.0.lock().await.receive().await?;
            Ok(Message::default().with_blobs(message))
        }))
    }
}
