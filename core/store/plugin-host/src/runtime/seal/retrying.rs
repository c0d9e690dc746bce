//! Opens a seal. After a failure, each call tries again, but never with rejected credentials.

use std::{
    path::Path,
    sync::{
        Arc, Weak,
        atomic::{AtomicBool, Ordering},
    },
    time::{Duration, SystemTime},
};

use async_trait::async_trait;
use parking_lot::Mutex;
use plugin_api::{Blob, Error, ErrorKind, Op, Result, Seal, SealStatus, Secret};
use tokio::{
    sync::{OnceCell, OwnedMutexGuard},
    task::JoinHandle,
    time::{sleep, timeout},
};

use crate::{
    SandboxGrant,
    runtime::{is_denial, source::Source},
};

#[cfg(test)]
mod tests;

/// Maximum number of rejected logins that the server remembers.
const REJECTIONS_MAX: usize = 32;
/// Number of further attempts after a conflict. A dropped instance closes in the background.
const CONFLICT_RETRIES: u32 = 50;
const CONFLICT_PAUSE: Duration = Duration::from_millis(100);

/// A seal that may not be open yet.
pub(crate) struct RetryingSeal {
    source: Source,
    rejections: Arc<Rejections>,
    state: Arc<tokio::sync::Mutex<State>>,
    handover: Weak<Handover>,
}

/// Keeps an exclusive seal closed from the first call of its successor until this value is dropped.
/// Calls of the old seal wait meanwhile.
pub(crate) struct Handover {
    old: Arc<tokio::sync::Mutex<State>>,
    closed: OnceCell<OwnedMutexGuard<State>>,
}

enum State {
    Closed,
    /// The attempt is a task, because it may take longer than the call that has started it.
    Opening(JoinHandle<Result<Instance>>),
    Open(Arc<Instance>),
}

struct Instance {
    login: Login,
    seal: Arc<dyn Seal>,
    is_rejected: AtomicBool,
}

/// Identifies the credentials with which a seal was opened.
#[derive(Clone, PartialEq)]
struct Login {
    source: Source,
    /// The value of a plugin's setting such as `pin` or `user_pin_file`, for each that it has.
    pins: Vec<String>,
    /// Modification times of the files that the PINs name, or without a PIN, that any setting names.
    files: Vec<SystemTime>,
}

type OpenResult = Result<Arc<dyn Seal>>;

/// The rejected logins, each with the result of its `open`. That result stands in for further
/// attempts: a new instance would try the PIN again, and an HSM locks itself after a few wrong PINs.
#[derive(Default)]
pub(crate) struct Rejections {
    logins: Mutex<Vec<(Login, OpenResult)>>,
    /// The logins that have had their second attempt.
    retried: Mutex<Vec<Login>>,
}

impl RetryingSeal {
    /// Makes the first attempt. Fails unless its error is one that the KMS can cause.
    pub(in crate::runtime) async fn open(
        op: Op,
        source: Source,
        rejections: Arc<Rejections>,
    ) -> Result<Self> {
        let first = attempt(source.clone(), Arc::clone(&rejections));
        let state = State::Opening(tokio::spawn(crate::quiet::inherit(first)));
        let seal =
            Self { source, rejections, state: Arc::new(state.into()), handover: Weak::new() };
        match seal.instance(op).await {
            Err(error) if !error.retryable && !is_denial(&error) => Err(error),
            _ => Ok(seal),
        }
    }

    /// Returns a seal whose first call closes this one, and opens `source` in its place.
    pub(in crate::runtime) fn successor(&self, source: Source) -> (Self, Arc<Handover>) {
        let handover = Arc::new(Handover { old: Arc::clone(&self.state), closed: OnceCell::new() });
        let rejections = Arc::clone(&self.rejections);
        let state = Arc::new(State::Closed.into());
        (Self { source, rejections, state, handover: Arc::downgrade(&handover) }, handover)
    }

    async fn instance(&self, op: Op) -> Result<Arc<Instance>> {
        let opening = async {
            if let Some(handover) = self.handover.upgrade() {
                let close = || async {
                    let mut old = Arc::clone(&handover.old).lock_owned().await;
                    *old = State::Closed;
                    old
                };
                handover.closed.get_or_init(close).await;
            }

            let mut state = self.state.lock().await;
            loop {
                match &mut *state {
                    State::Closed => {
                        let attempt = reopen(self.source.clone(), Arc::clone(&self.rejections));
                        *state = State::Opening(tokio::spawn(crate::quiet::inherit(attempt)));
                    }
                    State::Opening(attempt) => {
                        let panicked = |_| Error::new(ErrorKind::Panicked, "the seal has panicked");
                        let opened = attempt.await.map_err(panicked);
                        *state = State::Closed;
                        *state = State::Open(Arc::new(opened??));
                    }
                    State::Open(instance) if instance.is_rejected.load(Ordering::Relaxed) => {
                        *state = State::Closed;
                    }
                    State::Open(instance) => return Ok(Arc::clone(instance)),
                }
            }
        };
        let late = |_| Error::new(ErrorKind::Timeout, "the seal is still opening; check its KMS");
        timeout(op.remaining(), opening).await.map_err(late)?
    }

    /// Records whether the KMS has accepted the credentials of a call.
    fn note<T>(&self, instance: &Instance, result: Result<T>) -> Result<T> {
        match &result {
            Ok(_) => self.rejections.accept(&instance.seal),
            Err(error) if is_rejection(error) => {
                // An instance may renew a token, but a plugin may send its PIN with each call.
                let stand_in = match instance.login.pins.is_empty() {
                    true => Ok(Arc::clone(&instance.seal)),
                    false => Err(error.clone()),
                };
                self.rejections.add(&instance.login, stand_in);

                // The next call gets that result, unless a credential file has changed.
                instance.is_rejected.store(true, Ordering::Relaxed);
            }
            Err(_) => (),
        }
        result
    }
}

/// Opens a seal whose earlier instance may still have exclusive access.
async fn reopen(source: Source, rejections: Arc<Rejections>) -> Result<Instance> {
    for _ in 0..CONFLICT_RETRIES {
        match attempt(source.clone(), Arc::clone(&rejections)).await {
            Err(error) if error.kind == ErrorKind::Conflict => rejections.close(&source.label),
            opened => return opened,
        }
        sleep(CONFLICT_PAUSE).await;
    }
    attempt(source, rejections).await
}

async fn attempt(source: Source, rejections: Arc<Rejections>) -> Result<Instance> {
    let login = Login::new(source);
    if let Some(earlier) = rejections.find(&login) {
        return Ok(Instance { login, seal: earlier?, is_rejected: false.into() });
    }

    let opened = login.source.open().await;
    if let Some(error) = opened.as_ref().err().filter(|error| is_rejection(error)) {
        rejections.add(&login, Err(error.clone()));
    }
    let absent = || Error::new(ErrorKind::ConfigInvalid, "the provider offers no seal");
    Ok(Instance { login, seal: opened?.seal.ok_or_else(absent)?, is_rejected: false.into() })
}

fn is_rejection(error: &Error) -> bool {
    error.kind == ErrorKind::Unauthenticated && !error.retryable
}

/// Reports whether a setting is a PIN. A pinned certificate is none, but a smart card has one.
fn is_pin(name: &str) -> bool {
    let has = |word: &str| name.split('_').any(|it| it == word);
    let is_pinning =
        ["tls", "cert", "sha256"].into_iter().any(has) && !has("key") && !has("client");
    has("pin") && !is_pinning
}

impl Login {
    fn new(source: Source) -> Self {
        let settings = source.settings.clone().into_values();
        let pins = settings.iter().filter(|(name, _)| source.plugin.is_some() && is_pin(name));
        let pins: Vec<_> = pins.map(|(_, value)| value.clone()).collect();

        let mut paths = Vec::new();
        for value in settings.values().filter(|it| pins.is_empty() || pins.contains(it)) {
            let path = value.trim_start_matches("file://");
            paths.push(Path::new(path).to_owned());
            for grant in source.plugin.iter().flat_map(|(spec, _)| &spec.grants) {
                if let SandboxGrant::Dir { name, path: folder, .. } = grant {
                    let inside = Path::new(path.trim_start_matches('/'))
                        .strip_prefix(name.trim_start_matches('/'));
                    paths.extend(inside.map(|inside| folder.join(inside)));
                }
            }
        }

        let files = paths.iter().flat_map(std::fs::metadata).filter(|it| it.is_file());
        let files = files.flat_map(|it| it.modified()).collect();
        Self { source, pins, files }
    }
}

impl Rejections {
    pub(in crate::runtime) fn would_repeat_pin(&self, source: Source) -> bool {
        let new = Login::new(source);
        !new.pins.is_empty()
            && self.find(&new).is_none()
            && self
                .logins
                .lock()
                .iter()
                .any(|(old, _)| old.pins == new.pins && old.files == new.files)
    }

    /// Gives a rejected login a second attempt. It gets no third, because log rotation sends SIGHUP.
    pub(in crate::runtime) fn allow_retry(&self, source: Source) {
        let login = Login::new(source);
        let mut retried = self.retried.lock();
        if retried.contains(&login) || self.find(&login).is_none() {
            return;
        }

        self.logins.lock().retain(|(known, _)| *known != login);
        retried.insert(0, login);
        retried.truncate(REJECTIONS_MAX);
    }

    fn find(&self, login: &Login) -> Option<OpenResult> {
        self.logins
            .lock()
            .iter()
            .find(|(known, _)| known == login)
            .map(|(_, opened)| opened.clone())
    }

    fn add(&self, login: &Login, opened: OpenResult) {
        let mut all = self.logins.lock();
        all.retain(|(known, _)| known != login);
        all.insert(0, (login.clone(), opened));
        all.truncate(REJECTIONS_MAX);
    }

    /// Drops the rejected instances of a provider. Their logins stay rejected.
    fn close(&self, label: &str) {
        let message = "the credentials were rejected; change the stanza, or a file that it names";
        for (_, opened) in self.logins.lock().iter_mut().filter(|(it, _)| it.source.label == label)
        {
            *opened = Err(Error::new(ErrorKind::Unauthenticated, message));
        }
    }

    fn accept(&self, seal: &Arc<dyn Seal>) {
        self.logins
            .lock()
            .retain(|(_, opened)| !opened.as_ref().is_ok_and(|it| Arc::ptr_eq(it, seal)));
    }
}

#[async_trait]
impl Seal for RetryingSeal {
    async fn status(&self, op: Op) -> Result<SealStatus> {
        let instance = self.instance(op).await?;
        // A status can succeed without a login.
        instance.seal.status(op).await.or_else(|error| self.note(&instance, Err(error)))
    }

    async fn wrap(&self, op: Op, plaintext: &Secret<Vec<u8>>, aad: &[u8]) -> Result<Blob> {
        let instance = self.instance(op).await?;
        self.note(&instance, instance.seal.wrap(op, plaintext, aad).await)
    }

    async fn unwrap(&self, op: Op, blob: &Blob, aad: &[u8]) -> Result<Secret<Vec<u8>>> {
        let instance = self.instance(op).await?;
        self.note(&instance, instance.seal.unwrap(op, blob, aad).await)
    }

    async fn random(&self, op: Op, length: usize) -> Result<Secret<Vec<u8>>> {
        self.instance(op).await?.seal.random(op, length).await
    }
}
