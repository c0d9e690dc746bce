//! Checks the password of a login again, for a renewal.
//!
//! Directories lock an account after a few wrong passwords. A user can have many tokens with the
//! same outdated password, and their renewals can run at once. So the checks of one password take
//! turns, and after its first rejection they no longer ask the directory.

use std::{
    collections::VecDeque,
    sync::{Mutex, MutexGuard, PoisonError},
};

use crypto::Hmac;
use sdk::{Result, Sensitive};

use super::{Found, Member, Question};
use crate::{
    connection::{Connection, isolated},
    names,
};

/// Maximum number of rejected passwords that a mount remembers. A further one replaces the oldest.
const REJECTED_MAX: usize = 4096;
/// Number of locks. The digest of a password selects one of them.
const TURNS: usize = 64;

/// The HMAC of a name and its password.
type Digest = [u8; 32];

/// The result of the check of a password for a renewal.
pub(crate) enum Recheck {
    Accepted(Box<Member>),
    /// The directory has rejected the password.
    Rejected,
    /// No entry matches the name and `userfilter`.
    NoUser,
}

/// The passwords that the directory has rejected at renewals. They are only in memory, because a
/// stored digest would let the reader of the storage test guesses.
pub(crate) struct RejectedPasswords {
    hmac: Hmac,
    digests: Mutex<VecDeque<Digest>>,
    turns: [tokio::sync::Mutex<()>; TURNS],
}

impl Default for RejectedPasswords {
    fn default() -> Self {
        Self {
            hmac: Hmac::new(&crypto::random::bytes::<32>()),
            digests: Mutex::default(),
            turns: std::array::from_fn(|_| tokio::sync::Mutex::default()),
        }
    }
}

impl RejectedPasswords {
    /// Asks the directory about a password, unless the directory has rejected it before.
    pub(crate) async fn recheck(&self, question: Question, password: Sensitive) -> Result<Recheck> {
        let digest = self.digest(&question.name, &password);
        let [first, ..] = digest;
        let _turn = match self.turns.get(usize::from(first) % TURNS) {
            Some(turn) => Some(turn.lock().await),
            None => None,
        };
        if self.digests().contains(&digest) {
            return Ok(Recheck::Rejected);
        }

        let result = isolated(question.recheck(password)).await?;
        if matches!(result, Recheck::Rejected) {
            let mut digests = self.digests();
            digests.truncate(REJECTED_MAX - 1);
            digests.push_front(digest);
        }
        Ok(result)
    }

    /// Notes that a login has succeeded with a password, for example after the end of a lockout.
    pub(crate) fn accept(&self, name: &str, password: &Sensitive) {
        let digest = self.digest(name, password);
        self.digests().retain(|it| *it != digest);
    }

    fn digest(&self, name: &str, password: &Sensitive) -> Digest {
        // A name has no control character, so the separator is unambiguous.
        let text =
            Sensitive::from([names::lower_case(name).as_str(), password.expose()].join("\0"));
        self.hmac.sign(text.expose().as_bytes())
    }

    fn digests(&self) -> MutexGuard<'_, VecDeque<Digest>> {
        self.digests.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Question {
    async fn recheck(self, password: Sensitive) -> Result<Recheck> {
        let connection = self.directory.connect().await?;
        let result = self.recheck_on(&connection, password.expose()).await;
        connection.close().await;
        result
    }

    /// Binds and searches like a login. The client has a token of this user, so the requests need
    /// not hide whether the user exists.
    async fn recheck_on(&self, connection: &Connection, password: &str) -> Result<Recheck> {
        let mut found = None;
        if self.directory.searches_first() {
            self.bind_account(connection).await?;
            found = self.find(connection).await?;
            if found.is_none() {
                return Ok(Recheck::NoUser);
            }
        }

        let bind_name = found.as_ref().map_or_else(|| self.bind_name(), |it| it.entry.dn.clone());
        if !connection.bind_again(&bind_name, password).await? {
            return Ok(Recheck::Rejected);
        }

        match found {
            Some(_) => self.bind_account(connection).await?,
            None => found = self.find(connection).await?,
        }
        let Some(Found { entry, name }) = found else { return Ok(Recheck::NoUser) };
        Ok(Recheck::Accepted(Box::new(self.member(connection, &entry, name).await?)))
    }
}
