//! Auto-unseal: a KMS or another provider wraps the root key, so that the server unseals itself.

use std::{sync::Arc, time::Duration};

use crypto::{RootKey, Secret, random};
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use plugin_api::{ErrorKind, Seal, SealStatus};

use crate::{
    BlobInfo, Error, HealthChecks, Result, StopProbe,
    envelope::{OpenedEnvelope, SealedEnvelope, open_envelope, open_packed, seal_envelope},
    health::Health,
    monitor::MonitoredSeal,
    records::{ROOT_KEY, Record},
    stored::{self, op},
};

/// Method with which an auto-unseal wraps new secrets. Stored secrets contain the method that they
/// were wrapped with.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum WrapMode {
    /// The seal provider wraps the secret itself. A secret that is too long for it gets an
    /// envelope.
    Direct,
    /// Envelope encryption: a data key encrypts the secret, and the seal's provider wraps the data
    /// key.
    Envelope,
    /// Like [`Envelope`](Self::Envelope), for a provider whose service authenticates nobody. Anybody
    /// may have wrapped a value, and anybody may unwrap it.
    Anonymous,
    /// The provider makes and reads the whole stored record, which may be an envelope. Its blobs
    /// are [packed](BlobInfo::packed).
    Whole,
}

/// An auto-unseal seal: the open provider and its type name. A *test* of the seal wraps a new
/// secret, and a *proof* opens the stored keys (`health.rs`).
#[derive(Clone)]
pub struct AutoSeal {
    kind: String,
    seal: Arc<MonitoredSeal>,
    wrapping: WrapMode,
    /// A value that was wrapped with a key which protects the store, or which an operator has
    /// configured. As long as the provider unwraps it, nobody has replaced the key.
    trusted: Arc<Mutex<Option<BlobInfo>>>,
    reopen: Option<Reopen>,
    /// Name of the provider's key, which each wrapped value records. May be empty.
    key_name: String,
}

/// Opens a new instance of a seal's provider. Returns `None` if only the running instance can be used.
pub type Reopen =
    Arc<dyn Fn() -> BoxFuture<'static, plugin_api::Result<Option<Arc<dyn Seal>>>> + Send + Sync>;

/// A value, with the data key that encrypts it if envelope encryption is used.
pub(crate) struct WithDataKey<T> {
    pub(crate) value: T,
    pub(crate) data_key: Option<Secret<Vec<u8>>>,
}

impl<T> WithDataKey<T> {
    pub(crate) fn without_key(value: T) -> Self {
        Self { value, data_key: None }
    }
}

impl From<OpenedEnvelope> for WithDataKey<Secret<Vec<u8>>> {
    fn from(envelope: OpenedEnvelope) -> Self {
        Self { value: envelope.secret, data_key: Some(envelope.data_key) }
    }
}

impl AutoSeal {
    /// Creates a seal for auto-unseal. `kind` is the label of the seal stanza.
    pub fn new(kind: &str, seal: Arc<dyn Seal>, wrapping: WrapMode) -> Self {
        Self::named(kind, kind, seal, wrapping)
    }

    /// Creates an auto seal with the given name for log lines and metrics.
    pub fn named(name: &str, kind: &str, seal: Arc<dyn Seal>, wrapping: WrapMode) -> Self {
        let seal = Arc::new(MonitoredSeal::new(name, seal));
        Self {
            kind: kind.to_owned(),
            seal,
            wrapping,
            trusted: Arc::default(),
            reopen: None,
            key_name: String::new(),
        }
    }

    /// Records this name of the key with each wrapped value.
    #[must_use]
    pub fn with_key_name(self, key_name: String) -> Self {
        Self { key_name, ..self }
    }

    /// Makes each proof (see `protection/proof.rs`) use a new instance of the provider, which has
    /// no cached key or login.
    pub fn reopen_with(&mut self, reopen: Reopen) {
        self.reopen = Some(reopen);
    }

    /// Returns this seal as the next start would open it, if it can be opened again.
    pub(crate) async fn open_new_instance(&self) -> Result<Option<Self>> {
        let Some(reopen) = &self.reopen else { return Ok(None) };
        let Some(instance) = reopen().await.map_err(Error::Seal)? else { return Ok(None) };
        Ok(Some(Self { seal: Arc::new(self.seal.with_instance(instance)), ..self.clone() }))
    }

    /// Returns the type of the seal provider.
    pub fn kind(&self) -> &str {
        &self.kind
    }

    /// Reports whether the seal's service authenticates nobody.
    pub(crate) fn is_anonymous(&self) -> bool {
        self.wrapping == WrapMode::Anonymous
    }

    /// Starts to check the seal provider regularly. The checks end when the last copy of this value
    /// is dropped.
    pub fn watch(&self, checks: HealthChecks) {
        self.seal.watch(checks);
    }

    /// Repeats the regular test of the provider now, if the last one has failed.
    pub(crate) async fn test_again(&self) {
        self.seal.test_again(op()).await;
    }

    pub(crate) fn health(&self) -> &Arc<Health> {
        &self.seal.health
    }

    /// Records the result of an unseal. The regular tests report temporary errors.
    pub(crate) fn note_unseal(&self, error: Option<&Error>) {
        if !matches!(error, Some(Error::Seal(error)) if error.retryable) {
            self.health().note_unseal(error.map(Error::to_string));
        }
    }

    /// Takes over the health and the trusted value of this seal in the previous configuration.
    pub(crate) fn inherit(&self, previous: &Self) {
        self.health().inherit(previous.health());

        let before = previous.trusted.lock().clone();
        let mut trusted = self.trusted.lock();
        // A seal that fails keeps its old trusted value. An operator who only changes a token in
        // its stanza has not agreed to a replaced key.
        if trusted.is_none() || previous.health().failure().is_some() {
            *trusted = before;
        }
    }

    /// Sets the trusted value for [`check_not_replaced`](Self::check_not_replaced).
    pub(crate) fn trust(&self, blob: BlobInfo) {
        *self.trusted.lock() = Some(blob);
    }

    /// Checks that nobody has replaced the key of the provider, before that key wraps a secret
    /// again. Fails if the provider unwraps neither the record of its seal nor the trusted value.
    /// The trusted value is needed after the restore of a snapshot with a former key.
    pub(crate) async fn check_not_replaced(&self, record: &Record) -> Result<()> {
        let error = match self.unwrap(ROOT_KEY, &record.root_key).await {
            Ok(_) => return Ok(()),
            Err(Error::Seal(error)) if error.retryable => return Err(Error::Seal(error)),
            Err(error) => error,
        };

        let seal = record.name();
        let trusted = self.trusted.lock().clone();
        match trusted {
            Some(trusted) if self.can_unwrap(&trusted).await? => {
                tracing::warn!(
                    %seal,
                    %error,
                    "the configured key does not unwrap the stored root key, which is wrapped again"
                );
                Ok(())
            }
            _ => Err(Error::KeyReplaced(seal, Box::new(error))),
        }
    }

    /// Waits up to `at_most` before the next attempt to unseal. Returns early if an unreachable
    /// seal provider answers again.
    pub async fn wait_for_answer(&self, at_most: Duration) {
        self.seal.wait_for_answer(at_most).await;
    }

    /// Returns the seal provider's status.
    pub async fn status(&self) -> Result<SealStatus> {
        self.seal.status(op()).await.map_err(Error::Seal)
    }

    /// Wraps and unwraps a test secret with a seal that an operator has just configured. If this
    /// works, returns the provider's status, and its key may protect the root key from then on.
    pub async fn probe(&self) -> Result<SealStatus> {
        self.trust(self.wrap_to_store(&random::secret(32)).await?);
        self.status().await
    }

    /// Fails with [`Error::NeedsCluster`] if the provider wraps a random value, but not the probe.
    pub(crate) async fn check_independent(&self, probe: StopProbe) -> Result<()> {
        // The provider is called directly, because an envelope would hide the probe.
        let probe = probe.to_secret();
        let Err(refusal) = self.seal.wrap(op(), &probe, &[]).await else { return Ok(()) };
        // A second call would repeat a wrong PIN.
        if refusal.kind == ErrorKind::Unauthenticated {
            return Err(Error::Seal(refusal));
        }

        self.seal.wrap(op(), &random::secret(32), &[]).await.map_err(Error::Seal)?;

        // An outage may have ended between the two calls.
        let Err(refusal) = self.seal.wrap(op(), &probe, &[]).await else { return Ok(()) };
        Err(Error::NeedsCluster(self.health().name.to_string(), refusal.message))
    }

    /// Wraps the root key, and checks that the provider can unwrap it. Several seals need
    /// envelopes: with the data key, the server can replace the root key while a KMS is down.
    pub(crate) async fn protect(
        &self,
        root_key: &RootKey,
        needs_envelope: bool,
    ) -> Result<WithDataKey<BlobInfo>> {
        let wrapping = if needs_envelope { WrapMode::Envelope } else { self.wrapping };
        let blob = self.wrap_checked(&stored::encode(root_key), wrapping).await?;
        self.trust(blob.value.clone());
        Ok(blob)
    }

    /// Wraps a secret for the storage, and checks that the provider can unwrap it.
    pub(crate) async fn wrap_to_store(&self, secret: &Secret<Vec<u8>>) -> Result<BlobInfo> {
        self.wrap_checked(secret, self.wrapping).await.map(|blob| blob.value)
    }

    /// Wraps a secret with the seal's key.
    pub(crate) async fn wrap(&self, secret: &Secret<Vec<u8>>) -> Result<BlobInfo> {
        self.wrap_with(secret, self.wrapping).await.map(|blob| blob.value)
    }

    /// Uses the seal provider to unwrap a secret from the store. `key` is its storage key, for
    /// errors.
    pub(crate) async fn unwrap(&self, key: &str, stored: &[u8]) -> Result<Secret<Vec<u8>>> {
        let blob = BlobInfo::decode_stored(key, stored)?;
        self.unwrap_blob(&blob).await.map(|secret| secret.value)
    }

    /// Uses the seal provider to unwrap a secret. Also returns the data key of an envelope, if this
    /// server has opened the envelope.
    ///
    /// A blob without a wrapped data key goes to the provider as it is. The server opens an
    /// envelope itself, and the provider unwraps only the data key. But with [`WrapMode::Whole`],
    /// the provider first gets the whole envelope, unless it is marked as made by this server.
    pub(crate) async fn unwrap_blob(
        &self,
        blob: &BlobInfo,
    ) -> Result<WithDataKey<Secret<Vec<u8>>>> {
        let seal = self.seal.as_ref();
        let is_own_envelope = blob.key_info.as_ref().is_some_and(|info| info.is_own_envelope);

        let unwrapped = if blob.wrapped_key().is_none() {
            seal.unwrap(op(), &blob.to_blob(), &[]).await.map(WithDataKey::without_key)
        } else if self.wrapping != WrapMode::Whole {
            open_envelope(seal, op(), blob, &[]).await.map(WithDataKey::from)
        } else if is_own_envelope {
            open_packed(seal, op(), blob, &[]).await.map(WithDataKey::from)
        } else {
            match seal.unwrap(op(), &blob.packed(), &[]).await {
                // The blob may be an envelope that this server has made for the bundled provider of
                // the same type.
                Err(error) if !error.retryable => {
                    open_packed(seal, op(), blob, &[]).await.map(WithDataKey::from)
                }
                opened => opened.map(WithDataKey::without_key),
            }
        };
        unwrapped.map_err(Error::Seal)
    }

    /// Reports whether the provider decrypts a blob. Fails if it has a temporary error.
    pub(crate) async fn can_unwrap(&self, blob: &BlobInfo) -> Result<bool> {
        match self.unwrap_blob(blob).await {
            Err(Error::Seal(error)) if error.retryable => Err(Error::Seal(error)),
            unwrapped => Ok(unwrapped.is_ok()),
        }
    }

    /// Wraps a secret with this method, and checks that the provider unwraps it to the same value.
    async fn wrap_checked(
        &self,
        secret: &Secret<Vec<u8>>,
        wrapping: WrapMode,
    ) -> Result<WithDataKey<BlobInfo>> {
        let blob = self.wrap_with(secret, wrapping).await?;
        if self.unwrap_blob(&blob.value).await?.value != *secret {
            let message = "the provider unwrapped a secret to another value";
            return Err(Error::Seal(plugin_api::Error::new(ErrorKind::Internal, message)));
        }
        Ok(blob)
    }

    /// Wraps a secret with this method. Uses an envelope if the secret is too long for the provider.
    async fn wrap_with(
        &self,
        secret: &Secret<Vec<u8>>,
        wrapping: WrapMode,
    ) -> Result<WithDataKey<BlobInfo>> {
        let seal = self.seal.as_ref();
        let is_whole = self.wrapping == WrapMode::Whole;

        if matches!(wrapping, WrapMode::Direct | WrapMode::Whole) {
            match seal.wrap(op(), secret, &[]).await {
                Ok(blob) => {
                    let blob =
                        if is_whole { BlobInfo::unpacked(blob) } else { BlobInfo::direct(blob) };
                    return Ok(WithDataKey::without_key(self.add_key_name(blob)));
                }
                // An RSA key encrypts only a few more bytes than a root key has.
                Err(error) if error.kind == ErrorKind::TooLarge => {}
                Err(error) => return Err(Error::Seal(error)),
            }
        }

        let SealedEnvelope { mut blob, data_key } =
            seal_envelope(seal, op(), secret, &[]).await.map_err(Error::Seal)?;
        blob.key_info.get_or_insert_default().is_own_envelope = is_whole;
        Ok(WithDataKey { value: self.add_key_name(blob), data_key: Some(data_key) })
    }

    fn add_key_name(&self, mut blob: BlobInfo) -> BlobInfo {
        blob.key_info.get_or_insert_default().key_name.clone_from(&self.key_name);
        blob
    }
}
