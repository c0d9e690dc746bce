//! Measures the lower limit for a durable write: a round trip on the loopback interface, with an
//! `fdatasync` before the response.

use std::{
    fs::File,
    io::{self, Read, Seek, Write},
    net::{TcpListener, TcpStream},
    thread,
    time::Instant,
};

use bench::{Error, Latencies, LoadOutcome, Result};

use crate::VALUE;

const ROUNDS: usize = 1000;

/// Measures the minimum latency of a durable write. Blocks the thread for some seconds.
pub(crate) fn writes() -> Result<LoadOutcome> {
    let mut latencies = Latencies::new()?;
    let start = Instant::now();
    send(&mut latencies).map_err(Error::io("measuring the disk"))?;
    Ok(latencies.outcome(start.elapsed()))
}

fn send(latencies: &mut Latencies) -> io::Result<()> {
    // The blocks of the file are allocated, like those of a write-ahead log.
    let mut file = tempfile::tempfile()?;
    file.write_all(&vec![0; VALUE * ROUNDS])?;
    file.sync_all()?;
    file.rewind()?;
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let mut stream = TcpStream::connect(listener.local_addr()?)?;
    stream.set_nodelay(true)?;
    let (server, _) = listener.accept()?;
    thread::spawn(move || serve(server, file));
    let mut message = [1; VALUE];
    for _ in 0..ROUNDS {
        let start = Instant::now();
        stream.write_all(&message)?;
        stream.read_exact(&mut message)?;
        latencies.record(start.elapsed());
    }
    Ok(())
}

/// Writes each received message to the file and echoes it, until the connection closes.
fn serve(mut stream: TcpStream, mut file: File) -> io::Result<()> {
    stream.set_nodelay(true)?;
    let mut message = [0; VALUE];
    loop {
        stream.read_exact(&mut message)?;
        file.write_all(&message)?;
        file.sync_data()?;
        stream.write_all(&message)?;
    }
}
