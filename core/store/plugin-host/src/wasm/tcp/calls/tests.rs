//! Tests of a guest that writes, closes its connection, and then ends its call.

// Clippy recognizes a test module only by this form of the attribute.
#![cfg(test)]

use std::{
    net::Ipv4Addr,
    sync::Arc,
    time::{Duration, Instant},
};

use dial::Abortable;
use testkit::network::{Partition, SilentService, can_drop_packets};
use wasmtime_wasi::p2::OutputStream;

use super::{CurrentCall, Outcome};
use crate::wasm::tcp::connection::{Connection, Output};

const LONG: Duration = Duration::from_secs(600);

#[tokio::test]
async fn the_data_of_a_closed_connection_arrives_only_if_the_call_is_answered() {
    if !can_drop_packets() {
        return;
    }
    let service = SilentService::start();
    let call = Arc::new(CurrentCall::default());

    for (outcome, expected) in [(Outcome::Answered, "data"), (Outcome::Abandoned, "")] {
        let stream = dial::connect_any(&[(Ipv4Addr::LOCALHOST, service.port()).into()]).await;
        let socket = Abortable::new(stream.unwrap(), LONG).unwrap();
        let mut output = Output(Arc::new(Connection::new(socket, Arc::clone(&call))));

        let partition = Partition::start(service.port());
        let guest = async move { output.blocking_write_and_flush("data".into()).await };
        call.run(Instant::now() + LONG, guest).await.unwrap();
        call.end(outcome);

        partition.end().await;
        assert_eq!(service.received(), expected, "{outcome:?}");
    }
}
