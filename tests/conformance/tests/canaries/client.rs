//! A provider of storage and locks that calls the service over TCP: a connection pool, and one JSON
//! line for each request and response. It has one fault or none.

use std::{collections::VecDeque, io, time::Duration};

use async_trait::async_trait;
use parking_lot::Mutex;
use plugin_api::{
    Capabilities, Check, Entry, Error, ErrorKind, HaLock, Op, Page, Result, Storage, Version,
    Write, key,
};
use serde_json::{Value, json};
use tokio::{
    io::{AsyncBufReadExt, AsyncWriteExt, BufReader},
    net::TcpStream,
    sync::Semaphore,
    time::{Instant, timeout_at},
};

use crate::{
    store::CAPABILITIES,
    wire::{self, Reply},
};

/// Maximum number of connections of the test provider. The conformance suite checks this limit.
pub(crate) const CONNECTIONS_MAX: usize = 8;

#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum ClientFault {
    HidesUnknownOutcomes,
    /// Deliberate bug: a write is sent again after its connection broke.
    RepeatsWrites,
    /// Deliberate bug: a write without checks is sent again after its connection broke.
    RepeatsUncheckedWrites,
    /// Deliberate bug: the storage client compares the versions of keys itself, before it sends the
    /// write.
    ComparesItself,
    NeverReconnects,
    IgnoresDeadlines,
    LeaksSecrets,
}

pub(crate) struct Client {
    address: String,
    password: String,
    fault: Option<ClientFault>,
    idle: Mutex<VecDeque<BufReader<TcpStream>>>,
    permits: Semaphore,
    /// Whether a provider with [`ClientFault::NeverReconnects`] has connected.
    has_connected: Mutex<bool>,
}

impl Client {
    pub(crate) fn new(address: &str, password: &str, fault: Option<ClientFault>) -> Self {
        Self {
            address: address.to_owned(),
            password: password.to_owned(),
            fault,
            idle: Mutex::default(),
            permits: Semaphore::new(CONNECTIONS_MAX),
            has_connected: Mutex::new(false),
        }
    }

    fn has(&self, fault: ClientFault) -> bool {
        self.fault == Some(fault)
    }

    async fn connection(&self) -> Result<BufReader<TcpStream>> {
        let idle = self.idle.lock().pop_front();
        if let Some(stream) = idle {
            return Ok(stream);
        }
        if self.has(ClientFault::NeverReconnects)
            && std::mem::replace(&mut *self.has_connected.lock(), true)
        {
            return Err(Error::new(ErrorKind::Unavailable, "the connection is gone"));
        }
        let stream = TcpStream::connect(&self.address).await.map_err(unavailable)?;
        let mut stream = BufReader::new(stream);
        match exchange(&mut stream, &json!({ "login": self.password })).await {
            Ok(Ok(_)) => Ok(stream),
            Ok(Err(error)) if self.has(ClientFault::LeaksSecrets) => {
                Err(Error::new(error.kind, format!("{} was refused", self.password)))
            }
            Ok(Err(error)) => Err(error),
            Err(error) => Err(unavailable(error)),
        }
    }

    /// Sends a read-only request to the test storage service.
    async fn read(&self, op: Op, request: Value) -> Result<Value> {
        self.send(op, &request).await.map_err(|error| Error { maybe_applied: false, ..error })
    }

    /// Sends a request to the test service. Marks the error `maybe_applied` if the request was
    /// sent.
    pub(crate) async fn send(&self, op: Op, request: &Value) -> Result<Value> {
        let deadline = match self.fault {
            Some(ClientFault::IgnoresDeadlines) => Instant::now() + Duration::from_secs(3_600),
            _ => Instant::from_std(op.deadline),
        };
        let late = || Error::new(ErrorKind::Timeout, "the service did not answer in time");
        let _permit = timeout_at(deadline, self.permits.acquire()).await.map_err(|_| late())?;
        let stream = timeout_at(deadline, self.connection()).await.map_err(|_| late())?;
        // The connection returns to the pool after the response. A cancelled call closes it.
        let mut stream = stream?;
        match timeout_at(deadline, exchange(&mut stream, request)).await {
            Err(_elapsed) => Err(late().maybe_applied()),
            Ok(Err(_)) if self.has(ClientFault::LeaksSecrets) => {
                let message = format!("the service is unavailable: {request}");
                Err(Error::new(ErrorKind::Unavailable, message).maybe_applied())
            }
            Ok(Err(error)) => Err(unavailable(error).maybe_applied()),
            Ok(Ok(reply)) => {
                self.idle.lock().push_back(stream);
                reply.map_err(|error| match self.fault {
                    Some(ClientFault::LeaksSecrets) => {
                        Error::new(error.kind, format!("{error}: {request}"))
                    }
                    _ => error,
                })
            }
        }
    }

    /// Evaluates a batch's version checks with separate reads, as a storage without transactions
    /// could do.
    pub(crate) async fn compare(&self, op: Op, checks: &[Check]) -> Result<()> {
        for (index, check) in checks.iter().enumerate() {
            let entry = self.get(op, check.key()).await?;
            if !check.holds(entry.as_ref().map(|entry| &entry.version)) {
                return Err(Error::check_failed(index));
            }
        }
        Ok(())
    }
}

fn unavailable(error: io::Error) -> Error {
    Error::new(ErrorKind::Unavailable, format!("the service is unavailable: {}", error.kind()))
}

/// Sends a request as one line of JSON and reads the reply.
async fn exchange(stream: &mut BufReader<TcpStream>, request: &Value) -> io::Result<Reply> {
    stream.write_all(format!("{request}\n").as_bytes()).await?;
    stream.flush().await?;
    let mut line = String::new();
    stream.read_line(&mut line).await?;
    if !line.ends_with('\n') {
        return Err(io::ErrorKind::UnexpectedEof.into());
    }
    Ok(wire::parse_reply(&serde_json::from_str(&line)?))
}

#[async_trait]
impl Storage for Client {
    fn capabilities(&self) -> Capabilities {
        CAPABILITIES
    }

    async fn get(&self, op: Op, key: &str) -> Result<Option<Entry>> {
        key::check_key(key)?;
        let reply = self.read(op, json!({ "get": key })).await?;
        Ok((!reply.is_null())
            .then(|| Entry { value: wire::value(&reply[0]), version: wire::version(&reply[1]) }))
    }

    async fn list(&self, op: Op, prefix: &str, after: &str, limit: usize) -> Result<Page> {
        key::check_prefix(prefix)?;
        let reply = self.read(op, json!({ "list": [prefix, after, limit] })).await?;
        Ok(Page { keys: wire::texts(&reply[0]), more: reply[1] == true })
    }

    async fn apply(&self, op: Op, checks: &[Check], writes: &[Write]) -> Result<Vec<Version>> {
        CAPABILITIES.check_batch(checks, writes)?;
        let mut sent_checks = checks;
        if self.has(ClientFault::ComparesItself) {
            self.compare(op, checks).await?;
            sent_checks = &[];
        }
        let request = json!({ "apply": wire::batch(sent_checks, writes) });
        let mut reply = self.send(op, &request).await;
        let repeats = self.has(ClientFault::RepeatsWrites)
            || self.has(ClientFault::RepeatsUncheckedWrites) && checks.is_empty();
        if repeats && reply.as_ref().is_err_and(|error| error.kind == ErrorKind::Unavailable) {
            reply = self.send(op, &request).await;
        }
        match reply {
            Ok(versions) => Ok(wire::versions(&versions)),
            Err(error) if self.has(ClientFault::HidesUnknownOutcomes) => {
                Err(Error { maybe_applied: false, ..error })
            }
            Err(error) => Err(error),
        }
    }

    async fn health(&self, op: Op) -> Result<()> {
        self.get(op, "health").await.map(drop)
    }
}

#[async_trait]
impl HaLock for Client {
    async fn acquire(
        &self,
        op: Op,
        key: &str,
        owner: &str,
        ttl: Duration,
    ) -> Result<Option<Duration>> {
        // The service stops waiting before the deadline, so that its answer arrives in time.
        let wait = op.remaining() * 9 / 10;
        let request = json!([key, owner, ttl.as_millis() as u64, wait.as_millis() as u64]);
        let reply = self.send(op, &json!({ "acquire": request })).await?;
        Ok(reply.as_u64().map(Duration::from_millis))
    }

    async fn renew(
        &self,
        op: Op,
        key: &str,
        owner: &str,
        ttl: Duration,
    ) -> Result<Option<Duration>> {
        let request = json!({ "renew": [key, owner, ttl.as_millis() as u64] });
        Ok(self.send(op, &request).await?.as_u64().map(Duration::from_millis))
    }

    async fn release(&self, op: Op, key: &str, owner: &str) -> Result<()> {
        self.send(op, &json!({ "release": [key, owner] })).await.map(drop)
    }
}
