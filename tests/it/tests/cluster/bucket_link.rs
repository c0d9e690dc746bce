//! The connection of one node to a bucket, which counts all requests and can delay them.

use std::{
    io,
    sync::{Arc, Mutex},
    time::Duration,
};

use testkit::objects::{Cloud, Service};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpListener, TcpStream},
    time::sleep,
};

use super::{
    combinations::bucket_stanza,
    nodes::{Cluster, start_server},
};
use crate::support::binary;

/// The kind of a request, as clouds price it.
#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub(super) enum RequestKind {
    Read,
    Write,
    Listing,
}

/// A relay to a bucket. Clones share their state.
#[derive(Clone, Default)]
pub(super) struct BucketLink(Arc<Mutex<LinkState>>);

#[derive(Default)]
struct LinkState {
    /// The kind and the target of each request.
    requests: Vec<(RequestKind, String)>,
    read_delay: Duration,
    write_delay: Duration,
}

/// Starts `nodes` nodes, with `more` in their configuration. The first node is active.
pub(super) async fn start_cluster(nodes: usize, more: &str) -> (Service, Cluster, Vec<BucketLink>) {
    let service = Service::start(Cloud::Gcs);
    let stanza = bucket_stanza("storage", Cloud::Gcs, &service);

    let mut servers = Vec::new();
    let mut links = Vec::new();
    for _ in 0..nodes {
        let link = BucketLink::default();
        let stanza = stanza.replace(&service.address(), &link.relay_to(service.address()).await);
        servers.push(start_server(&format!("{stanza}{more}"), binary(), None).await);
        links.push(link);
    }

    let cluster = Cluster::form(servers, Vec::new()).await;
    while cluster.active().await != 0 {
        cluster.step_down().await;
    }
    cluster.wait_until_serving().await;
    (service, cluster, links)
}

impl BucketLink {
    /// Returns the requests since the last call.
    pub(super) fn take_requests(&self) -> Vec<(RequestKind, String)> {
        std::mem::take(&mut self.0.lock().unwrap().requests)
    }

    /// Sets the time for which the link holds each read or listing, and each write.
    pub(super) fn delay(&self, reads: Duration, writes: Duration) {
        let mut state = self.0.lock().unwrap();
        state.read_delay = reads;
        state.write_delay = writes;
    }

    async fn relay_to(&self, upstream: String) -> String {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();

        let link = self.clone();
        tokio::spawn(async move {
            while let Ok((client, _)) = listener.accept().await {
                tokio::spawn(link.clone().relay(client, upstream.clone()));
            }
        });
        address
    }

    async fn relay(self, mut client: TcpStream, upstream: String) -> io::Result<()> {
        let mut service = TcpStream::connect(upstream).await?;
        client.set_nodelay(true)?;
        service.set_nodelay(true)?;
        let (mut from_client, mut to_client) = client.split();
        let (mut from_service, mut to_service) = service.split();

        let requests = async {
            let mut buffer = vec![0; 1 << 16];
            while let length @ 1.. = from_client.read(&mut buffer).await? {
                if let Some(delay) = self.count(&buffer[..length]) {
                    sleep(delay).await;
                }
                to_service.write_all(&buffer[..length]).await?;
            }
            Ok(())
        };
        tokio::select! {
            ended = requests => ended,
            ended = tokio::io::copy(&mut from_service, &mut to_client) => ended.map(drop),
        }
    }

    /// Counts the request that begins with `data`, and returns its delay. A client sends a request
    /// only after the last response, so each one begins a read of the socket.
    fn count(&self, data: &[u8]) -> Option<Duration> {
        let text = String::from_utf8_lossy(data);
        let (method, target) = text.split_once(" HTTP/1.1\r\n")?.0.split_once(' ')?;

        let mut state = self.0.lock().unwrap();
        let (kind, delay) = match method {
            "GET" if target.contains("list-type=") => (RequestKind::Listing, state.read_delay),
            "GET" | "HEAD" => (RequestKind::Read, state.read_delay),
            _ => (RequestKind::Write, state.write_delay),
        };
        state.requests.push((kind, target.replace("%2F", "/")));
        Some(delay)
    }
}
