//! Tests of what arrives after a partition that drops real packets.

// Clippy recognizes a test module only by this form of the attribute.
#![cfg(test)]

use std::time::Duration;

use testkit::network::{Partition, can_drop_packets};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpListener, TcpStream},
};

use super::{Abortable, OnClose};

const LONG: Duration = Duration::from_secs(600);

/// A connection whose data is held up by a partition.
struct Stuck {
    client: Abortable,
    service: TcpStream,
    partition: Partition,
}

async fn stuck(delay_max: Duration) -> Stuck {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let mut client = Abortable::new(TcpStream::connect(address).await.unwrap(), delay_max).unwrap();
    let (service, _) = listener.accept().await.unwrap();

    let partition = Partition::start(address.port());
    client.write_all(b"late").await.unwrap();
    Stuck { client, service, partition }
}

/// Ends the partition, and reports whether the data has arrived.
async fn arrives(partition: Partition, service: TcpStream) -> bool {
    partition.end().await;
    service.into_std().unwrap().peek(&mut [0]).is_ok_and(|length| length > 0)
}

/// The end of a process closes its sockets in the same way.
#[tokio::test]
async fn a_closed_connection_sends_nothing_unless_that_is_wanted() {
    if !can_drop_packets() {
        return;
    }

    let Stuck { client, service, partition } = stuck(LONG).await;
    drop(client);
    assert!(!arrives(partition, service).await);

    let Stuck { client, service, partition } = stuck(LONG).await;
    client.set_on_close(OnClose::Deliver).unwrap();
    drop(client);
    assert!(arrives(partition, service).await);
}

#[tokio::test]
async fn a_reset_discards_the_data_and_wakes_the_reader() {
    if !can_drop_packets() {
        return;
    }

    let Stuck { mut client, service, partition } = stuck(LONG).await;
    let handle = client.reset_handle();
    let reader = tokio::spawn(async move { client.read_u8().await });
    tokio::task::yield_now().await;

    handle.reset();
    reader.await.unwrap().unwrap_err();
    assert!(!arrives(partition, service).await);
}

/// Nothing touches the socket during the partition, as in a paused process.
#[tokio::test]
async fn the_kernel_stops_resending_within_the_limit() {
    if !can_drop_packets() {
        return;
    }

    let delay_max = Duration::from_secs(3);
    let Stuck { client: _open, service, partition } = stuck(delay_max).await;
    tokio::time::sleep(delay_max).await;
    assert!(!arrives(partition, service).await);
}
