//! Measures writes to etcd and PostgreSQL without Strongroom.

use std::time::Duration;

use bench::{
    Error, LoadOutcome, Result,
    load::{Sender, measure},
};
use tokio_postgres::{NoTls, Statement};

use crate::{
    VALUE,
    store::{Store, StoreKind},
};

const CREATE: &str = "CREATE TABLE IF NOT EXISTS bare (key text PRIMARY KEY, value bytea)";
const WRITE: &str = "INSERT INTO bare VALUES ($1, $2) \
                     ON CONFLICT (key) DO UPDATE SET value = excluded.value";
/// Number of keys that each connection writes in turn.
const KEYS: usize = 300;

/// A benchmark connection that writes directly to etcd or PostgreSQL.
struct Writer {
    client: Client,
    number: usize,
    written: usize,
}

enum Client {
    Etcd(Box<etcd_client::Client>),
    Postgresql(tokio_postgres::Client, Statement),
}

/// Measures single-value writes directly to etcd or PostgreSQL.
pub(crate) async fn writes(
    store: &Store,
    connections: usize,
    duration: Duration,
) -> Result<LoadOutcome> {
    let mut writers = Vec::new();
    for number in 0..connections {
        let client = match store.kind {
            StoreKind::Etcd => Client::Etcd(Box::new(etcd_leader(store).await?)),
            StoreKind::Postgresql => {
                postgresql(&store.urls().concat()).await.map_err(Error::unexpected)?
            }
        };
        writers.push(Writer { client, number, written: 0 });
    }
    measure(writers, duration, None).await
}

/// Connects to the etcd leader, which answers faster than the other members.
async fn etcd_leader(store: &Store) -> Result<etcd_client::Client> {
    for url in store.urls() {
        let connected = etcd_client::Client::connect([url], None).await;
        let mut client = connected.map_err(Error::unexpected)?;
        let status = client.status().await.map_err(Error::unexpected)?;
        if status.header().is_some_and(|header| header.member_id() == status.leader()) {
            return Ok(client);
        }
    }
    Err(Error::Unexpected("etcd has no leader".to_owned()))
}

async fn postgresql(url: &str) -> Result<Client, tokio_postgres::Error> {
    let (client, connection) = tokio_postgres::connect(url, NoTls).await?;
    tokio::spawn(connection);
    client.batch_execute(CREATE).await?;
    let write = client.prepare(WRITE).await?;
    Ok(Client::Postgresql(client, write))
}

impl Sender for Writer {
    async fn send(&mut self) -> Result<()> {
        self.written += 1;
        let key = format!("bare/{}/{}", self.number, self.written % KEYS);
        let value = vec![b'x'; VALUE];
        match &mut self.client {
            Client::Etcd(client) => {
                client.put(key, value, None).await.map_err(Error::unexpected)?;
            }
            Client::Postgresql(client, write) => {
                client.execute(write, &[&key, &value]).await.map_err(Error::unexpected)?;
            }
        }
        Ok(())
    }
}
