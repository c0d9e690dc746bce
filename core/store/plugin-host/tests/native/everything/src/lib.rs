//! A native plugin in Rust for tests: an in-memory storage with its HA lock, and an insecure seal.
//! Some keys make the storage panic, block or wait forever.
//!
//! The provider `Everything` opens the storage `Misbehaving` and the seal `Toy`. Start with
//! `Misbehaving::misbehave`, which lists the special keys.

#![forbid(unsafe_code)]

use std::{
    collections::BTreeMap,
    path::Path,
    sync::{Arc, Condvar, Mutex},
    time::Duration,
};

use plugin_api::{
    Blob, Capabilities, Check, Entry, Error, ErrorKind, Op, Opened, Page, Provider, Result, Seal,
    SealStatus, Secret, Settings, Storage, Version, Write, async_trait, digest::sha256,
};
use storage::{Inmem, InmemLock};

struct Everything;

/// The data and the locks that instances share.
type Service = (Arc<Inmem>, Arc<InmemLock>);

/// The services by the setting `service`. An instance without this setting has its own.
static SERVICES: Mutex<BTreeMap<String, Service>> = Mutex::new(BTreeMap::new());

plugin_api::export! {
    provider = Everything,
    manifest = {
        name: "everything",
        kinds: [storage, ha_lock, seal],
        license: "Apache-2.0",
        description: "Storage, HA lock and insecure seal for tests.",
    }
}

#[async_trait]
impl Provider for Everything {
    fn name(&self) -> &str {
        "everything"
    }

    async fn open(&self, mut settings: Settings) -> Result<Opened> {
        if settings.take_bool("panics")?.unwrap_or_default() {
            panic!("a panic with a secret in its message");
        }
        let panics_in_capabilities =
            settings.take_bool("panics_in_capabilities")?.unwrap_or_default();
        let has_ha_lock = settings.take_bool("ha_enabled")?.unwrap_or(true);
        let new = || (Arc::new(Inmem::new()), Arc::new(InmemLock::new()));
        let (inner, lock) = match settings.take("service") {
            Some(name) => SERVICES.lock().unwrap().entry(name).or_insert_with(new).clone(),
            None => new(),
        };
        let password_file = settings.take("password_file");
        settings.finish()?;
        tracing::info!(what = "everything", "opened");
        let storage =
            Misbehaving { inner, password_file, panics_in_capabilities, gate: Gate::default() };
        Ok(Opened {
            storage: Some(Arc::new(storage)),
            ha_lock: if has_ha_lock { Some(lock) } else { None },
            seal: Some(Arc::new(Toy)),
        })
    }
}

/// A storage in memory that misbehaves for some keys.
struct Misbehaving {
    inner: Arc<Inmem>,
    /// A file that stands for a password. Writes fail unless it exists.
    password_file: Option<String>,
    /// Whether the test storage's `capabilities` method panics.
    panics_in_capabilities: bool,
    gate: Gate,
}

/// Gate that blocks threads until it is opened.
#[derive(Default)]
struct Gate {
    is_open: Mutex<bool>,
    opened: Condvar,
}

impl Gate {
    /// Blocks this thread until the test opens the gate. Gives up after a while, so that a test
    /// fails instead of hanging.
    fn pass(&self) {
        let is_open = self.is_open.lock().unwrap();
        let wait = Duration::from_secs(60);
        let (_open, result) =
            self.opened.wait_timeout_while(is_open, wait, |is_open| !*is_open).unwrap();
        assert!(!result.timed_out(), "nobody opened the gate");
    }

    fn open(&self) {
        *self.is_open.lock().unwrap() = true;
        self.opened.notify_all();
    }
}

impl Misbehaving {
    /// Performs the action that `key` names, such as a panic or a delay, before the call reaches
    /// the in-memory storage.
    async fn misbehave(&self, key: &str) {
        match key {
            "panic" => panic!("a panic with a secret in its message"),
            "panic-later" => {
                tokio::time::sleep(Duration::from_millis(10)).await;
                panic!("a late panic");
            }
            "block" => self.gate.pass(),
            "unblock" => self.gate.open(),
            "never" => std::future::pending().await,
            "later" => tokio::time::sleep(Duration::from_millis(20)).await,
            "log" => tracing::warn!(key, "asked for"),
            _ => (),
        }
    }
}

#[async_trait]
impl Storage for Misbehaving {
    fn capabilities(&self) -> Capabilities {
        assert!(!self.panics_in_capabilities, "the settings ask for this panic");
        self.inner.capabilities()
    }

    async fn get(&self, op: Op, key: &str) -> Result<Option<Entry>> {
        self.misbehave(key).await;
        self.inner.get(op, key).await
    }

    async fn list(&self, op: Op, prefix: &str, after: &str, limit: usize) -> Result<Page> {
        self.inner.list(op, prefix, after, limit).await
    }

    async fn apply(&self, op: Op, checks: &[Check], writes: &[Write]) -> Result<Vec<Version>> {
        if self.password_file.as_ref().is_some_and(|file| !Path::new(file).exists()) {
            return Err(Error::new(ErrorKind::Unauthenticated, "the password is revoked"));
        }
        for write in writes {
            self.misbehave(write.key()).await;
        }
        self.inner.apply(op, checks, writes).await
    }
}

/// An insecure test seal whose key is not secret. It encrypts with SHA-256 as a key stream and adds
/// a tag.
struct Toy;

const KEY_ID: &str = "toy-1";

fn hash(parts: &[&[u8]]) -> [u8; 32] {
    let mut text = b"the toy's key".to_vec();
    for part in parts {
        text.extend_from_slice(&(part.len() as u64).to_le_bytes());
        text.extend_from_slice(part);
    }
    sha256(&text)
}

fn stream(iv: &[u8], bytes: &[u8]) -> Vec<u8> {
    let blocks = bytes.chunks(32).enumerate();
    let block = |(i, chunk): (usize, &[u8])| {
        let pad = hash(&[b"pad", iv, &i.to_le_bytes()]);
        chunk.iter().zip(pad).map(|(byte, pad)| byte ^ pad).collect::<Vec<_>>()
    };
    blocks.flat_map(block).collect()
}

fn random(length: usize) -> Result<Vec<u8>> {
    let mut bytes = vec![0; length];
    let filled = plugin_api::native::host().is_some_and(|host| host.random(&mut bytes));
    if filled { Ok(bytes) } else { Err(Error::new(ErrorKind::Internal, "no randomness")) }
}

#[async_trait]
impl Seal for Toy {
    async fn status(&self, _op: Op) -> Result<SealStatus> {
        Ok(SealStatus { healthy: true, key_id: KEY_ID.to_owned(), detail: String::new() })
    }

    async fn wrap(&self, _op: Op, plaintext: &Secret<Vec<u8>>, aad: &[u8]) -> Result<Blob> {
        let iv = random(16)?;
        let mut ciphertext = stream(&iv, plaintext.expose());
        let tag = hash(&[b"tag", &iv, aad, &ciphertext]);
        ciphertext.extend_from_slice(&tag);
        Ok(Blob { ciphertext, iv, key_id: KEY_ID.to_owned(), mechanism: 7 })
    }

    async fn unwrap(&self, _op: Op, blob: &Blob, aad: &[u8]) -> Result<Secret<Vec<u8>>> {
        let wrong = || Error::new(ErrorKind::Corrupt, "the blob is not one of this key");
        let (text, tag) = blob.ciphertext.split_last_chunk::<32>().ok_or_else(wrong)?;
        let right = hash(&[b"tag", &blob.iv, aad, text]) == *tag;
        if !right || blob.key_id != KEY_ID || blob.mechanism != 7 {
            return Err(wrong());
        }
        Ok(Secret::new(stream(&blob.iv, text)))
    }
}
