//! A seal that opens its provider on demand. After a failed attempt, the next call tries again, but
//! not with credentials that could lock the service (`logins.rs`).
//!
//! An *exclusive* seal allows only one open instance. A reload must close it before its successor
//! can open, which a [`Handover`] arranges.

use std::{
    sync::{
        Arc, Weak,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use async_trait::async_trait;
use plugin_api::{Blob, Error, ErrorKind, Op, Result, Seal, SealStatus, Secret};
use tokio::{
    sync::{Mutex, MutexGuard, OnceCell, OwnedMutexGuard},
    task::JoinHandle,
    time::{sleep, timeout},
};

use super::logins::{Login, Rejections};
use crate::runtime::{is_denial, source::Source};

#[cfg(test)]
mod tests;

/// Number of further attempts after a conflict. The conflict may come from an instance that was
/// dropped, and is still closing in the background.
const CONFLICT_RETRIES: u32 = 50;
const CONFLICT_PAUSE: Duration = Duration::from_millis(100);

/// A seal that may not be open yet.
pub(crate) struct RetryingSeal {
    source: Source,
    rejections: Arc<Rejections>,
    state: Arc<Mutex<State>>,
    /// Set if this seal replaces an exclusive one. It lives only as long as that reload.
    handover: Weak<Handover>,
}

/// Keeps an exclusive seal closed from the first call of its successor until this value is dropped.
/// Calls of the old seal wait meanwhile. After a refused reload, its next call opens it again.
pub(crate) struct Handover {
    old: Arc<Mutex<State>>,
    /// The lock of `old`, which keeps it closed.
    closed: OnceCell<OwnedMutexGuard<State>>,
}

/// The replacement of a seal that allows only one instance.
pub(in crate::runtime) struct Successor {
    pub(in crate::runtime) seal: RetryingSeal,
    /// The reload must keep this value, because `seal` has only a weak reference to it.
    pub(in crate::runtime) handover: Arc<Handover>,
}

enum State {
    Closed,
    /// The attempt is a task, because it may take longer than the call that has started it.
    Opening(JoinHandle<Result<Instance>>),
    Open(Arc<Instance>),
}

/// An open seal, and what its calls have shown about its credentials.
struct Instance {
    login: Login,
    seal: Arc<dyn Seal>,
    /// Whether the KMS has rejected the credentials. The next call then asks `Rejections` for its
    /// result, and opens the seal only if the login is not recorded there.
    is_rejected: AtomicBool,
    /// Whether a call has succeeded. Until then, calls that could lock the service take turns.
    is_accepted: AtomicBool,
    /// Lets only one call run at a time until `is_accepted` is set.
    turn: Mutex<()>,
}

impl Instance {
    fn new(login: Login, seal: Arc<dyn Seal>) -> Self {
        Self {
            login,
            seal,
            is_rejected: AtomicBool::new(false),
            is_accepted: AtomicBool::new(false),
            turn: Mutex::default(),
        }
    }
}

impl Handover {
    /// Closes the old seal, and returns the lock that keeps it closed.
    async fn close_old(&self) -> OwnedMutexGuard<State> {
        let mut old = Arc::clone(&self.old).lock_owned().await;
        *old = State::Closed;
        old
    }
}

impl State {
    /// Starts an attempt to open a seal as a task.
    fn opening(attempt: impl Future<Output = Result<Instance>> + Send + 'static) -> Self {
        Self::Opening(tokio::spawn(crate::quiet::inherit(attempt)))
    }
}

impl RetryingSeal {
    /// Makes the first attempt to open the seal. An outage of the KMS or a denied login is no error
    /// here, because later calls report it. Other errors, such as a wrong setting, are returned.
    pub(in crate::runtime) async fn open(
        op: Op,
        source: Source,
        rejections: Arc<Rejections>,
    ) -> Result<Self> {
        let state = State::opening(attempt(source.clone(), Arc::clone(&rejections)));
        let state = Arc::new(Mutex::new(state));
        let seal = Self { source, rejections, state, handover: Weak::new() };

        match seal.instance(op).await {
            Err(error) if !error.retryable && !is_denial(&error) => Err(error),
            _ => Ok(seal),
        }
    }

    /// Returns a seal whose first call closes this one, and opens `source` in its place.
    pub(in crate::runtime) fn successor(&self, source: Source) -> Successor {
        let handover = Arc::new(Handover { old: Arc::clone(&self.state), closed: OnceCell::new() });
        let seal = Self {
            source,
            rejections: Arc::clone(&self.rejections),
            state: Arc::new(Mutex::new(State::Closed)),
            handover: Arc::downgrade(&handover),
        };
        Successor { seal, handover }
    }

    /// Returns the open instance, and opens one if necessary. Waits until the deadline at most.
    async fn instance(&self, op: Op) -> Result<Arc<Instance>> {
        let late = |_| Error::new(ErrorKind::Timeout, "the seal is still opening; check its KMS");
        timeout(op.remaining(), self.wait_until_open()).await.map_err(late)?
    }

    /// Advances the state until an instance is open or an attempt fails. If this future is dropped,
    /// the attempt continues, and the next call waits for it.
    async fn wait_until_open(&self) -> Result<Arc<Instance>> {
        if let Some(handover) = self.handover.upgrade() {
            handover.closed.get_or_init(|| handover.close_old()).await;
        }

        let mut state = self.state.lock().await;
        loop {
            match &mut *state {
                State::Closed => {
                    let attempt = reopen(self.source.clone(), Arc::clone(&self.rejections));
                    *state = State::opening(attempt);
                }
                State::Opening(attempt) => {
                    let panicked = |_| Error::new(ErrorKind::Panicked, "the seal has panicked");
                    let opened = attempt.await.map_err(panicked);
                    // If the attempt has failed, the next call starts another one.
                    *state = State::Closed;
                    *state = State::Open(Arc::new(opened??));
                }
                State::Open(instance) if instance.is_rejected.load(Ordering::Relaxed) => {
                    *state = State::Closed;
                }
                State::Open(instance) => return Ok(Arc::clone(instance)),
            }
        }
    }

    /// Waits until no other call is testing the credentials of an instance, and returns the lock
    /// for this call. Returns `None` if the credentials are known to work, or cannot lock the
    /// service.
    ///
    /// At startup, the health check and the unseal would otherwise both send a wrong PIN.
    async fn wait_for_turn<'i>(
        &self,
        op: Op,
        instance: &'i Instance,
    ) -> Result<Option<MutexGuard<'i, ()>>> {
        if instance.is_accepted.load(Ordering::Relaxed) || !instance.login.stops_after_rejection() {
            return Ok(None);
        }

        let late =
            |_| Error::new(ErrorKind::Timeout, "the seal is still logging in; check its KMS");
        let turn = timeout(op.remaining(), instance.turn.lock()).await.map_err(late)?;

        // The call that had the previous turn may have been rejected.
        self.rejections.find(&instance.login).transpose()?;
        Ok(Some(turn))
    }

    /// Records whether the KMS has accepted the credentials of a call.
    fn note_login<T>(&self, instance: &Instance, result: Result<T>) -> Result<T> {
        let rejection = match result {
            Ok(value) => {
                self.rejections.forget_rejection(&instance.seal);
                instance.is_accepted.store(true, Ordering::Relaxed);
                return Ok(value);
            }
            Err(error) if is_rejection(&error) => error,
            Err(error) => return Err(error),
        };

        // An instance that may send its PIN with each call gets no more calls. Any other instance
        // stays in use, because it may recover, for example by renewing a token.
        let error = if instance.login.stops_after_rejection() {
            self.rejections.stop(&instance.login, &rejection)
        } else {
            self.rejections.add(&instance.login, Ok(Arc::clone(&instance.seal)));
            rejection
        };

        // The next call gets the recorded result, unless a credential file has changed.
        instance.is_rejected.store(true, Ordering::Relaxed);
        Err(error)
    }
}

/// Opens a seal whose earlier instance may still have exclusive access.
async fn reopen(source: Source, rejections: Arc<Rejections>) -> Result<Instance> {
    for _ in 0..CONFLICT_RETRIES {
        match attempt(source.clone(), Arc::clone(&rejections)).await {
            Err(error) if error.kind == ErrorKind::Conflict => {
                rejections.drop_instances(&source.label)
            }
            opened => return opened,
        }
        sleep(CONFLICT_PAUSE).await;
    }
    attempt(source, rejections).await
}

/// Opens a seal, or returns the earlier result if its credentials were rejected.
async fn attempt(source: Source, rejections: Arc<Rejections>) -> Result<Instance> {
    let login = Login::new(source);
    if let Some(earlier) = rejections.find(&login) {
        return Ok(Instance::new(login, earlier?));
    }

    let opened = match login.source.open().await {
        Err(error) if is_rejection(&error) && !login.may_open_again() => {
            return Err(rejections.stop(&login, &error));
        }
        opened => opened?,
    };

    let absent = || Error::new(ErrorKind::ConfigInvalid, "the provider offers no seal");
    Ok(Instance::new(login, opened.seal.ok_or_else(absent)?))
}

/// Reports whether the KMS has rejected the credentials for good.
fn is_rejection(error: &Error) -> bool {
    error.kind == ErrorKind::Unauthenticated && !error.retryable
}

#[async_trait]
impl Seal for RetryingSeal {
    async fn status(&self, op: Op) -> Result<SealStatus> {
        let instance = self.instance(op).await?;
        let _turn = self.wait_for_turn(op, &instance).await?;
        // A status can succeed without a login, so only its failure says something about the
        // credentials.
        instance.seal.status(op).await.or_else(|error| self.note_login(&instance, Err(error)))
    }

    async fn wrap(&self, op: Op, plaintext: &Secret<Vec<u8>>, aad: &[u8]) -> Result<Blob> {
        let instance = self.instance(op).await?;
        let _turn = self.wait_for_turn(op, &instance).await?;
        self.note_login(&instance, instance.seal.wrap(op, plaintext, aad).await)
    }

    async fn unwrap(&self, op: Op, blob: &Blob, aad: &[u8]) -> Result<Secret<Vec<u8>>> {
        let instance = self.instance(op).await?;
        let _turn = self.wait_for_turn(op, &instance).await?;
        self.note_login(&instance, instance.seal.unwrap(op, blob, aad).await)
    }
}
