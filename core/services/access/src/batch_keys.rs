//! The keys of batch tokens that replicated clusters share.
//!
//! Each cluster has its own keyring, so the barrier's keys cannot encrypt a token that must work on
//! a secondary. A cluster that has never replicated has no shared keys.
//!
//! The *origin* is the cluster that creates the first shared key. It still accepts its *older
//! tokens*, which its barrier has encrypted. A cluster that joins the origin rejects its own older
//! tokens, because their policy names would now grant access to the data of the primary.
//!
//! A *move* is a planned switch of the primary role to another cluster. Before a move, the origin
//! stores a copy of its barrier's keys, the *former keys*. The new primary decrypts the origin's
//! older tokens with them.
//!
//! A replaced key accepts tokens only for the longest TTL after its *rotation time*. These times
//! have a separate entry, because older releases read the keys too.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use arc_swap::{ArcSwap, ArcSwapOption};
use barrier::{Barrier, ExportedKeys, RotationReason};
use bytes::Bytes;
use crypto::{Aead, Hmac, Secret, aead::NONCE_BYTES, random, sha256};
use jiff::Timestamp;
use logical::{Error, Result, View};

/// Storage key of the shared keys, in the root namespace.
pub const BATCH_KEYS: &str = "sys/token/batch-keys";
/// Storage key of the rotation times of the shared keys. All secondaries get it.
pub const BATCH_KEY_TIMES: &str = "sys/token/batch-key-times";
/// Storage key of the barrier's keys from before a move. Performance secondaries do not get it.
pub const FORMER_KEYS: &str = "sys/token/former-keys";

/// Minimum time for which a replaced key accepts batch tokens. The maximum TTL of an
/// auth method may have been lowered since it issued a token.
pub const OLD_KEYS_TIME_MIN: Duration = Duration::from_hours(768);

/// Maximum number of keys in [`FORMER_KEYS`], so that each secondary can store the record.
const FORMER_KEYS_MAX: usize = 512;
/// Maximum number of shared keys. A further rotation drops the oldest one, and so its tokens.
const KEYS_MAX: usize = 1000;
/// Minimum time between automatic rotations, so that [`KEYS_MAX`] keys cover at least 500 days.
const ROTATION_PAUSE: Duration = Duration::from_hours(12);
/// First byte of the stored records. Their layouts, with big-endian numbers:
///
/// ```text
/// BATCH_KEYS: format, origin (32 bytes), then for each key: number (4), key (32)
/// BATCH_KEY_TIMES: format, then for each replaced key: fingerprint (8), Unix seconds (8)
/// FORMER_KEYS: format, origin (32 bytes), expiry in Unix seconds (8), exported keys
/// ```
const FORMAT: u8 = 1;
const KEY_BYTES: usize = 32;
const FINGERPRINT_BYTES: usize = 8;
/// Start of a token that a shared key has encrypted. The number of the key (4 bytes), the salt and
/// the ciphertext follow. A blob of the barrier starts with its key term, which is never 0.
const HEADER: [u8; 5] = [0, 0, 0, 0, 1];
/// Each token has its own key, derived from a random salt. So no cluster has to count encryptions.
const SALT_BYTES: usize = 24;

/// The shared keys of batch tokens, as they are stored.
#[derive(Default)]
pub struct BatchKeys {
    /// Hash of the ID of this cluster.
    cluster: [u8; 32],
    record: ArcSwap<SharedKeys>,
    times: ArcSwap<RotationTimes>,
    former: ArcSwapOption<FormerKeys>,
}

/// The keys of the origin's barrier, after that cluster has moved.
struct FormerKeys {
    expiry: Timestamp,
    keys: ExportedKeys,
}

/// Content of the storage entry [`BATCH_KEYS`].
#[derive(Default)]
struct SharedKeys {
    /// Hash of the ID of the cluster that has created the first key.
    origin: [u8; 32],
    /// The oldest key comes first.
    keys: Vec<Key>,
}

/// Content of the storage entry [`BATCH_KEY_TIMES`], by the fingerprint of each key.
#[derive(Default, PartialEq)]
struct RotationTimes(BTreeMap<[u8; FINGERPRINT_BYTES], Timestamp>);

struct Key {
    number: u32,
    /// Identifies the key. Its number does not, because numbers start again after a loss of the keys.
    fingerprint: [u8; FINGERPRINT_BYTES],
    bytes: Secret<Vec<u8>>,
}

// === impl BatchKeys ===

impl BatchKeys {
    /// Creates an empty set for the cluster with this ID.
    pub fn new(cluster_id: &str) -> Self {
        Self { cluster: sha256(cluster_id.as_bytes()), ..Self::default() }
    }

    /// Reads the stored keys, and uses them at once. `root` is the view of the root namespace.
    pub async fn load(&self, root: &dyn View) -> Result<()> {
        let record = SharedKeys::read(root).await?.unwrap_or_default();
        // Damage ends only the tokens that the former keys decrypt.
        let stored = Error::unless_damaged(root.peek(FORMER_KEYS).await)?.flatten();
        let former = stored.and_then(|stored| FormerKeys::parse(&stored, &record.origin));

        // `maintain` replaces damaged times.
        let stored = Error::unless_damaged(root.peek(BATCH_KEY_TIMES).await)?.flatten();
        let times = stored.and_then(|stored| RotationTimes::parse(&stored)).unwrap_or_default();

        self.times.store(Arc::new(times));
        self.former.store(former.map(Arc::new));
        self.record.store(Arc::new(record));
        Ok(())
    }

    /// Stores the keys of the tokens that are older than the shared keys, for DR secondaries. No
    /// token lasts longer than `longest_ttl`. Does nothing unless this cluster has issued them.
    pub fn export_former(
        &self,
        root: &dyn View,
        barrier: &Barrier,
        longest_ttl: Duration,
        now: Timestamp,
    ) -> Result<()> {
        if !self.accepts_older_tokens() {
            return Ok(());
        }

        let since = now.saturating_sub(longest_ttl).unwrap_or(Timestamp::MIN);
        let keys = barrier.export_keys(FORMER_KEYS_MAX, since).map_err(Error::internal)?;

        let expiry = now.saturating_add(longest_ttl).unwrap_or(Timestamp::MAX);
        let expiry = expiry.as_second().to_be_bytes();
        let parts: [&[u8]; 4] = [&[FORMAT], &self.cluster, &expiry, keys.expose()];
        root.put(FORMER_KEYS, parts.concat().into())
    }

    /// Deletes the former keys once their tokens have ended. Also deletes them if this cluster is
    /// the origin, whose own barrier decrypts these tokens.
    pub async fn expire_former(self: &Arc<Self>, root: &dyn View, now: Timestamp) -> Result<()> {
        let has_ended = |former: &FormerKeys| former.expiry < now || self.accepts_older_tokens();
        if self.former.load().as_deref().is_some_and(has_ended) {
            // This read makes the commit fail if a move exports new keys meanwhile.
            root.get(FORMER_KEYS).await?;
            root.delete(FORMER_KEYS)?;
            let this = Arc::clone(self);
            root.on_commit(Box::new(move || this.former.store(None)));
        }
        Ok(())
    }

    /// Decrypts a token with the former keys, if there are any.
    pub(crate) fn decrypt_with_former_keys(
        &self,
        decrypt: impl FnOnce(&ExportedKeys) -> Option<Vec<u8>>,
    ) -> Option<Secret<Vec<u8>>> {
        decrypt(&self.former.load().as_ref()?.keys).map(Secret::new)
    }

    /// Reports whether the cluster has no shared keys.
    pub fn is_empty(&self) -> bool {
        self.record.load().keys.is_empty()
    }

    /// Adds a key, which encrypts all batch tokens after the commit. The older keys still decrypt.
    pub async fn rotate(self: &Arc<Self>, root: &dyn View) -> Result<()> {
        let first = || SharedKeys { origin: self.cluster, keys: Vec::new() };
        let mut record = SharedKeys::read(root).await?.unwrap_or_else(first);

        let number = record.newest_number().saturating_add(1);
        let bytes = Secret::new(random::bytes::<KEY_BYTES>().to_vec());
        record.keys.drain(..record.keys.len().saturating_sub(KEYS_MAX - 1));
        record.keys.push(Key::new(number, bytes));
        root.put(BATCH_KEYS, record.encode())?;

        let this = Arc::clone(self);
        let new = Arc::new(record);
        root.on_commit(Box::new(move || {
            // The callbacks of two rotations can run in any order.
            this.record
                .rcu(|known| Arc::clone(if known.newest_number() < number { &new } else { known }));
        }));
        Ok(())
    }

    /// Stores `now` as the rotation time of each replaced key that has none. Also rotates the shared
    /// key if the barrier's key is due. Only the cluster that owns the shared data may call this.
    pub async fn maintain(
        self: &Arc<Self>,
        root: &dyn View,
        due: Option<RotationReason>,
        now: Timestamp,
    ) -> Result<()> {
        let record = self.record.load_full();
        let known = self.times.load_full();
        let Some((_, mut replaced)) = record.keys.split_last() else { return Ok(()) };

        let has_paused =
            |time: &Timestamp| time.checked_add(ROTATION_PAUSE).is_ok_and(|end| end < now);
        if due.is_some() && known.0.values().all(has_paused) {
            self.rotate(root).await?;
            replaced = &record.keys;
        }

        let time_of = |key: &Key| (key.fingerprint, known.of(key).unwrap_or(now));
        let times = RotationTimes(replaced.iter().map(time_of).collect());
        if times != *known {
            root.put(BATCH_KEY_TIMES, times.encode())?;
            let this = Arc::clone(self);
            root.on_commit(Box::new(move || this.times.store(Arc::new(times))));
        }
        Ok(())
    }

    /// Returns the rotation time of the shared key that a blob names, if that key is replaced.
    pub(crate) fn rotation_time_of(&self, blob: &[u8]) -> Option<Timestamp> {
        let (number, _) = blob.strip_prefix(&HEADER)?.split_first_chunk()?;
        let number = u32::from_be_bytes(*number);

        let record = self.record.load();
        let key = record.find(number).filter(|_| number != record.newest_number())?;
        self.times.load().of(key)
    }

    /// Reports whether the tokens that this cluster's barrier has encrypted are still valid.
    pub(crate) fn accepts_older_tokens(&self) -> bool {
        let record = self.record.load();
        record.keys.is_empty() || record.origin == self.cluster
    }

    /// Encrypts the record of a token with the newest key. Returns `None` if there is no key.
    pub(crate) fn encrypt(&self, purpose: &[u8], record: &[u8]) -> Option<Result<Vec<u8>>> {
        let stored = self.record.load();
        let key = stored.keys.last()?;

        let salt = random::bytes::<SALT_BYTES>();
        let sealed =
            key.derive(&salt).and_then(|cipher| cipher.seal([0; NONCE_BYTES], purpose, record));

        let number = key.number.to_be_bytes();
        let blob = |sealed: Vec<u8>| [&HEADER[..], &number, &salt, &sealed].concat();
        Some(sealed.map(blob).map_err(Error::internal))
    }

    /// Decrypts the record of a token. Returns `None` if no shared key has encrypted it.
    pub(crate) fn decrypt(&self, purpose: &[u8], blob: &[u8]) -> Option<Secret<Vec<u8>>> {
        let (number, rest) = blob.strip_prefix(&HEADER)?.split_first_chunk()?;
        let (salt, sealed) = rest.split_first_chunk()?;

        let stored = self.record.load();
        let key = stored.find(u32::from_be_bytes(*number))?;
        key.derive(salt).ok()?.open_secret([0; NONCE_BYTES], purpose, sealed).ok()
    }
}

// === impl FormerKeys ===

impl FormerKeys {
    /// Parses the stored former keys. Returns `None` if they are invalid, or come from another
    /// cluster than `origin`.
    fn parse(stored: &[u8], origin: &[u8; 32]) -> Option<Self> {
        let (expiry, keys) =
            stored.strip_prefix(&[FORMAT])?.strip_prefix(origin)?.split_first_chunk()?;
        let expiry = Timestamp::from_second(i64::from_be_bytes(*expiry)).ok()?;
        Some(Self { expiry, keys: ExportedKeys::parse(keys)? })
    }
}

// === impl RotationTimes ===

impl RotationTimes {
    fn parse(stored: &[u8]) -> Option<Self> {
        let parse_time = |pair: &[u8]| {
            let (fingerprint, seconds) = pair.split_first_chunk()?;
            let seconds = i64::from_be_bytes(seconds.try_into().ok()?);
            Some((*fingerprint, Timestamp::from_second(seconds).ok()?))
        };

        let pairs = stored.strip_prefix(&[FORMAT])?.chunks(FINGERPRINT_BYTES + 8);
        pairs.map(parse_time).collect::<Option<_>>().map(Self)
    }

    fn encode(&self) -> Bytes {
        let mut out = vec![FORMAT];
        for (fingerprint, time) in &self.0 {
            out.extend(fingerprint);
            out.extend(time.as_second().to_be_bytes());
        }
        out.into()
    }

    fn of(&self, key: &Key) -> Option<Timestamp> {
        self.0.get(&key.fingerprint).copied()
    }
}

// === impl Key ===

impl Key {
    fn new(number: u32, bytes: Secret<Vec<u8>>) -> Self {
        let fingerprint = sha256(bytes.expose()).first_chunk().copied().unwrap_or_default();
        Self { number, fingerprint, bytes }
    }

    /// Parses a stored key: its number, followed by its bytes.
    fn parse(stored: &[u8]) -> Option<Self> {
        let (number, bytes) = stored.split_first_chunk()?;
        if bytes.len() != KEY_BYTES {
            return None;
        }

        Some(Self::new(u32::from_be_bytes(*number), Secret::new(bytes.to_vec())))
    }

    /// Derives the cipher of one token. It encrypts only that token, so a fixed nonce is safe.
    fn derive(&self, salt: &[u8; SALT_BYTES]) -> crypto::Result<Aead> {
        Aead::new(Secret::new(Hmac::new(self.bytes.expose()).sign(salt).to_vec()).expose())
    }
}

// === impl SharedKeys ===

impl SharedKeys {
    async fn read(root: &dyn View) -> Result<Option<Self>> {
        let Some(stored) = root.get(BATCH_KEYS).await? else { return Ok(None) };
        let Some(content) = stored.strip_prefix(&[FORMAT]) else {
            let text = format!("{BATCH_KEYS} has the format of a newer release; upgrade this node");
            return Err(Error::internal(text));
        };

        let corrupt = || Error::internal(format!("storage entry {BATCH_KEYS} is corrupt"));
        let (origin, keys) = content.split_first_chunk().ok_or_else(corrupt)?;
        let keys = keys.chunks(4 + KEY_BYTES).map(Key::parse).collect::<Option<_>>();
        let keys = keys.ok_or_else(corrupt)?;

        Ok(Some(Self { origin: *origin, keys }))
    }

    fn encode(&self) -> Bytes {
        // A buffer that grows would leave copies of the keys in freed memory.
        let mut out = Vec::with_capacity(1 + self.origin.len() + self.keys.len() * (4 + KEY_BYTES));

        out.push(FORMAT);
        out.extend(self.origin);
        for key in &self.keys {
            out.extend(key.number.to_be_bytes());
            out.extend(key.bytes.expose());
        }
        out.into()
    }

    fn find(&self, number: u32) -> Option<&Key> {
        self.keys.iter().rev().find(|key| key.number == number)
    }

    /// Returns the number of the newest key, or 0 if there is no key.
    fn newest_number(&self) -> u32 {
        self.keys.last().map_or(0, |key| key.number)
    }
}
