//! The TCP service that `client.rs` calls: a storage and locks in memory, with a password.

use std::{sync::Arc, time::Duration};

use plugin_api::{Error, ErrorKind, HaLock, Op, Result, Storage};
use serde_json::{Value, json};
use tokio::{
    io::{AsyncBufReadExt, AsyncWriteExt, BufReader},
    net::{TcpListener, TcpStream},
};

use crate::{
    locks::Locks,
    store::{CAPABILITIES, Store},
    wire,
};

pub(crate) const PASSWORD: &str = "open sesame";

#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum ServiceFault {
    /// Deliberate bug: a closed connection releases the locks that were acquired over it.
    ReleasesWithConnection,
}

/// The running test storage service. It runs until the test ends.
pub(crate) struct Service {
    pub(crate) address: String,
}

struct State {
    store: Store,
    locks: Locks,
    fault: Option<ServiceFault>,
}

impl Service {
    pub(crate) async fn start(fault: Option<ServiceFault>) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let (store, locks) = (Store::new(CAPABILITIES, None), Locks::new(None));
        let state = Arc::new(State { store, locks, fault });
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                let state = state.clone();
                tokio::spawn(async move {
                    let mut acquired = Vec::new();
                    serve(stream, &state, &mut acquired).await;
                    if state.fault == Some(ServiceFault::ReleasesWithConnection) {
                        for (key, owner) in acquired {
                            state.locks.release(op(), &key, &owner).await.unwrap();
                        }
                    }
                });
            }
        });
        Self { address }
    }
}

/// Answers the requests on a connection to the test service until it is closed. Collects the
/// acquired HA locks.
async fn serve(stream: TcpStream, state: &State, acquired: &mut Vec<(String, String)>) {
    stream.set_nodelay(true).ok();
    let mut stream = BufReader::new(stream);
    let mut is_logged_in = false;
    loop {
        let mut line = String::new();
        if stream.read_line(&mut line).await.unwrap_or_default() == 0 || !line.ends_with('\n') {
            return;
        }
        let Ok(request) = serde_json::from_str::<Value>(&line) else { return };
        let refused = |message| Err(Error::new(ErrorKind::Unauthenticated, message));
        let result = match request.get("login") {
            Some(password) if password == PASSWORD => Ok(Value::Null),
            Some(_) => refused("the password is wrong"),
            None if !is_logged_in => refused("log in first"),
            None => state.answer(&request).await,
        };
        is_logged_in |= result.is_ok();
        if let (Some(lock), Ok(Value::Number(_))) = (request["acquire"].as_array(), &result) {
            acquired.push((text(&lock[0]), text(&lock[1])));
        }
        let reply = format!("{}\n", wire::reply(result));
        if stream.write_all(reply.as_bytes()).await.is_err() {
            return;
        }
    }
}

fn op() -> Op {
    Op::within(Duration::from_secs(60))
}

fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}

fn time(value: &Value) -> Duration {
    Duration::from_millis(value.as_u64().unwrap_or_default())
}

impl State {
    async fn answer(&self, request: &Value) -> Result<Value> {
        let Some((name, arguments)) = request.as_object().and_then(|all| all.iter().next()) else {
            return Err(Error::new(ErrorKind::InvalidArgument, "the request is empty"));
        };
        let argument = |n: usize| &arguments[n];
        let (first, second) = (text(argument(0)), text(argument(1)));
        let granted = |granted: Option<Duration>| json!(granted.map(|it| it.as_millis() as u64));
        match name.as_str() {
            "get" => {
                let entry = self.store.get(op(), &text(arguments)).await?;
                let pair = |entry: plugin_api::Entry| {
                    json!([wire::text(&entry.value), entry.version.as_bytes()])
                };
                Ok(entry.map_or(Value::Null, pair))
            }
            "list" => {
                let limit = argument(2).as_u64().unwrap_or_default() as usize;
                let page = self.store.list(op(), &first, &second, limit).await?;
                Ok(json!([page.keys, page.more]))
            }
            "apply" => self.apply(arguments).await,
            "acquire" => {
                let (ttl, op) = (time(argument(2)), Op::within(time(argument(3))));
                self.locks.acquire(op, &first, &second, ttl).await.map(granted)
            }
            "renew" => {
                self.locks.renew(op(), &first, &second, time(argument(2))).await.map(granted)
            }
            "holder" => Ok(json!(self.locks.holder(&first))),
            "expire" => Ok(json!(self.locks.expire(&first, time(argument(2))))),
            _ => self.locks.release(op(), &first, &second).await.map(|()| Value::Null),
        }
    }

    async fn apply(&self, batch: &Value) -> Result<Value> {
        let (checks, writes) = wire::parse_batch(batch);
        let versions = self.store.apply(op(), &checks, &writes).await?;
        Ok(versions.iter().map(|version| json!(version.as_bytes())).collect())
    }
}
