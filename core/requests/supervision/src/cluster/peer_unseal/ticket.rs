//! The file in which a node keeps its unseal ticket.
//!
//! During a replacement, the file has the registered ticket and the new one. So it has the right
//! ticket whenever a crash occurs. The barrier has only one hash, so the former ticket is worthless
//! from the commit on.

use std::{
    fs::File,
    io::{self, ErrorKind, Read as _},
    path::{Path, PathBuf},
};

use atomic_file::Draft;
use crypto::Secret;
use tokio::task::spawn_blocking;

use super::{Failure, Reason};

const TICKET_BYTES: usize = 32;
/// Maximum number of tickets in the file.
pub(super) const TICKETS_MAX: usize = 2;

/// A random secret that shows that a node has been unsealed.
pub(super) type Ticket = Secret<Vec<u8>>;

/// The path of the file. Its content is the bytes of the tickets.
pub(super) struct TicketFile(pub(super) PathBuf);

/// Returns the hash of a ticket, in the form that the barrier stores.
pub(super) fn hash(ticket: &Ticket) -> String {
    crypto::sha256_hex(ticket.expose())
}

impl TicketFile {
    /// Reads the tickets. A missing file has none.
    pub(super) async fn read(&self) -> Result<Vec<Ticket>, Failure> {
        Self::access(self.0.clone(), |path| {
            let mut file = match File::open(path) {
                Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
                opened => opened?,
            };

            let mut tickets = Vec::new();
            while tickets.len() < TICKETS_MAX {
                let mut bytes = vec![0; TICKET_BYTES];
                match file.read_exact(&mut bytes) {
                    Err(error) if error.kind() == ErrorKind::UnexpectedEof => break,
                    read => read?,
                }
                tickets.push(Secret::new(bytes));
            }
            Ok(tickets)
        })
        .await
    }

    /// Stores a new ticket beside the one with the hash `registered`, and returns it.
    pub(super) async fn add(&self, registered: &[u8]) -> Result<Ticket, Failure> {
        let stored = self.read().await?;
        let kept = stored.into_iter().find(|it| crypto::ct_eq(hash(it).as_bytes(), registered));

        let ticket = crypto::random::secret(TICKET_BYTES);
        self.write(kept.into_iter().chain([ticket.clone()]).collect()).await?;
        Ok(ticket)
    }

    /// Replaces the content of the file durably.
    pub(super) async fn write(&self, tickets: Vec<Ticket>) -> Result<(), Failure> {
        Self::access(self.0.clone(), move |path| {
            let mut draft = Draft::at(&path.with_extension("new"), 0o600)?;
            for ticket in &tickets {
                draft = draft.with_content(ticket.expose())?;
            }
            draft.commit(path)
        })
        .await
    }

    /// Runs blocking work on a file, and adds the path to its error.
    pub(super) async fn access<T: Send + 'static>(
        path: PathBuf,
        work: impl FnOnce(&Path) -> io::Result<T> + Send + 'static,
    ) -> Result<T, Failure> {
        let name = path.display().to_string();
        let done = spawn_blocking(move || work(&path)).await;
        let done = done.unwrap_or_else(|error| Err(io::Error::other(error)));
        done.map_err(|error| Reason::TicketFile.with(format!("{name}: {error}")))
    }
}
