//! Tests of connections to names with slow lookups and silent addresses.

use std::future::ready;

use tokio::{
    net::{TcpListener, TcpSocket, TcpStream},
    time::{sleep, timeout},
};

use super::*;
use crate::time_limit::StoppedClocks;

/// A listener whose queue is full, so that the system ignores further connections.
struct Silent {
    address: SocketAddr,
    _sockets: (TcpListener, Vec<TcpStream>),
}

async fn silent() -> Silent {
    let socket = TcpSocket::new_v4().unwrap();
    socket.bind((Ipv4Addr::LOCALHOST, 0).into()).unwrap();
    let listener = socket.listen(1).unwrap();
    let address = listener.local_addr().unwrap();

    let mut queued = Vec::new();
    loop {
        match timeout(Duration::from_millis(200), TcpStream::connect(address)).await {
            Ok(stream) => queued.push(stream.unwrap()),
            Err(_) if queued.is_empty() => {}
            Err(_) => return Silent { address, _sockets: (listener, queued) },
        }
    }
}

async fn request(builder: ClientBuilder, limit: Duration) -> reqwest::Error {
    let client = builder.no_proxy().tls_certs_only([]).dial_timeout(limit).build().unwrap();
    client.get("http://service.test/").send().await.unwrap_err()
}

/// Checks that a request reaches the address that follows `count` silent ones.
async fn assert_connects_after(count: usize, limit: Duration) {
    let silent = silent().await;
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let mut addresses = vec![silent.address; count];
    addresses.push(listener.local_addr().unwrap());

    let stream = crate::connect_any(&addresses).await.unwrap();
    assert_eq!(listener.accept().await.unwrap().1, stream.local_addr().unwrap());

    let builder = builder().dial_addresses(move |_| ready(Ok(addresses.clone())));
    tokio::select! {
        accepted = timeout(Duration::from_secs(20), listener.accept()) => drop(accepted.unwrap()),
        error = request(builder, limit) => panic!("{error:?}"),
    }
}

#[tokio::test]
async fn the_second_address_does_not_wait_for_the_first() {
    let seconds = if *CAN_MAP { 600 } else { 6 };
    assert_connects_after(1, Duration::from_secs(seconds)).await;
}

#[tokio::test]
async fn every_address_is_tried_within_the_timeout() {
    assert_connects_after(2, Duration::from_secs(8)).await;
}

#[tokio::test]
async fn the_timeout_starts_after_the_lookup() {
    let silent = silent().await;
    let address = silent.address;
    let builder = builder().dial_addresses(move |_| async move {
        let _stopped = StoppedClocks::new();
        sleep(Duration::from_millis(400)).await;
        Ok(vec![address])
    });

    let start = tokio::time::Instant::now();
    let error = request(builder, Duration::from_millis(200)).await;
    assert!(error.is_connect() && error.is_timeout(), "{error:?}");
    assert!(start.elapsed() >= Duration::from_millis(600));
}
