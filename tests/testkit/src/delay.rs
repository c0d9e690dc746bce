//! A TCP relay that delays all data, like a link between two regions.

use std::{
    io,
    sync::{Arc, Mutex},
    time::Duration,
};

use conformance::{Proxy, Random};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{
        TcpListener, TcpStream,
        tcp::{OwnedReadHalf, OwnedWriteHalf},
    },
    sync::mpsc,
    time::{Instant, sleep, sleep_until},
};

/// Round trips of a network whose delay changes, in milliseconds. The first jump lets leases lapse.
const JUMPS: [u64; 6] = [1000, 0, 350, 1000, 100, 0];

/// The delay of a network's relays. Clones share the value, and a change affects open connections.
#[derive(Clone, Default)]
pub struct Delay {
    one_way: Arc<Mutex<Duration>>,
}

impl Delay {
    /// Sets the sum of the delays in both directions.
    pub fn set_round_trip(&self, time: Duration) {
        *self.one_way.lock().unwrap() = time / 2;
    }

    /// Changes the round trip at random intervals until `work` ends, and then removes the delay.
    pub async fn jump_during(&self, work: impl Future<Output = ()>) {
        let mut random = Random::new(conformance::seed());
        let jump = async {
            for millis in JUMPS.into_iter().cycle() {
                self.set_round_trip(Duration::from_millis(millis));
                sleep(Duration::from_millis(500 + random.below(1500) as u64)).await;
            }
        };
        tokio::select! {
            () = jump => (),
            () = work => (),
        }

        self.set_round_trip(Duration::ZERO);
    }

    /// Starts a relay to `upstream`, and returns its address. The relay ends with the test.
    pub async fn relay_to(&self, upstream: String) -> String {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let delay = self.clone();
        tokio::spawn(async move {
            while let Ok((client, _)) = listener.accept().await {
                tokio::spawn(relay(client, upstream.clone(), delay.clone()));
            }
        });
        address
    }
}

/// Starts a relay to `upstream` with a fixed delay in each direction, and returns its address.
pub async fn start(upstream: String, one_way: Duration) -> String {
    Delay { one_way: Arc::new(Mutex::new(one_way)) }.relay_to(upstream).await
}

/// Starts a proxy whose connections to `upstream` have this delay, if there is one.
pub async fn proxy(upstream: &str, delay: Option<&Delay>) -> Proxy {
    let upstream = match delay {
        Some(delay) => delay.relay_to(upstream.to_owned()).await,
        None => upstream.to_owned(),
    };
    Proxy::start(&upstream).await.unwrap()
}

async fn relay(client: TcpStream, upstream: String, delay: Delay) -> io::Result<()> {
    let server = TcpStream::connect(upstream).await?;
    client.set_nodelay(true)?;
    server.set_nodelay(true)?;
    let ((from_client, to_client), (from_server, to_server)) =
        (client.into_split(), server.into_split());
    tokio::select! {
        ended = forward(from_client, to_server, &delay) => ended,
        ended = forward(from_server, to_client, &delay) => ended,
    }
}

async fn forward(mut from: OwnedReadHalf, mut to: OwnedWriteHalf, delay: &Delay) -> io::Result<()> {
    let (sender, mut in_flight) = mpsc::unbounded_channel();
    let read = async move {
        let mut buffer = vec![0; 1 << 16];
        while let Ok(length @ 1..) = from.read(&mut buffer).await {
            let arrival = Instant::now() + *delay.one_way.lock().unwrap();
            sender.send((arrival, buffer.get(..length).unwrap().to_vec())).ok();
        }
        Ok(())
    };
    let write = async {
        while let Some((arrival, bytes)) = in_flight.recv().await {
            // The timer would round a delay of zero up to a millisecond.
            if arrival > Instant::now() {
                sleep_until(arrival).await;
            }
            to.write_all(&bytes).await?;
        }
        Ok(())
    };
    tokio::try_join!(read, write).map(drop)
}
