//! A seal that encrypts by itself, with a versioned key and at most one deliberate bug. The cipher
//! is only good enough for these tests.

use std::sync::{
    Arc,
    atomic::{AtomicBool, AtomicU64, Ordering::SeqCst},
};

use async_trait::async_trait;
use conformance::{
    Environment, Report,
    seal::{self, Factory, Golden, Sample},
};
use parking_lot::Mutex;
use plugin_api::{Blob, Error, ErrorKind, Op, Result, Seal, SealStatus, Secret, digest::sha256};

use crate::{assert_conforms, assert_found, options};

const KEY: &str = "the key of the test seal";
const SECRET_BYTES_MAX: usize = 4096;

/// A deliberate bug of the seal.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
enum Fault {
    /// A secret may have only 32 bytes.
    AcceptsOnlyKeys,
    TruncatesSecrets,
    HasFixedNonce,
    /// The nonce is a counter in the instance.
    CountsPerInstance,
    /// The nonce is a counter in a static variable.
    CountsPerProcess,
    HasKeyPerProcess,
    IgnoresTag,
    IgnoresShortAad,
    TruncatesAad,
    NamesNoKey,
    NamesAnotherKey,
    /// The status has the key version from the time of `open`.
    CachesKeyId,
    UsesOnlyNewestKey,
    /// This release derives its key in another way than the earlier one.
    ChangesFormat,
    /// The status is healthy with a disabled key.
    IgnoresDisabledKey,
    GivesNoReason,
    /// Concurrent calls keep their secrets in one buffer.
    SharesBuffer,
    /// The ciphertext is the secret in hexadecimal.
    OnlyEncodes,
    /// The status contains the key.
    ShowsKey,
    /// An error contains the secret.
    QuotesSecret,
}

/// The state of the key, which all processes share.
#[derive(Default)]
struct KeyState {
    version: AtomicU64,
    is_disabled: AtomicBool,
    /// Source of values that never repeat.
    entropy: AtomicU64,
}

/// A simulated process, with its static variables.
#[derive(Clone, Default)]
struct Process {
    id: u64,
    counter: Arc<AtomicU64>,
    key: Arc<KeyState>,
    fault: Option<Fault>,
}

#[derive(Default)]
struct Cipher {
    process: Process,
    first_version: u64,
    counter: AtomicU64,
    buffer: Mutex<Vec<u8>>,
}

impl Cipher {
    fn has(&self, fault: Fault) -> bool {
        self.process.fault == Some(fault)
    }

    fn current_key_id(&self) -> Result<String> {
        if self.process.key.is_disabled.load(SeqCst) {
            return Err(Error::new(ErrorKind::PermissionDenied, "the key is disabled"));
        }
        Ok(self.process.key.version.load(SeqCst).to_string())
    }

    /// Returns the key stream for a nonce.
    fn pad(&self, key_id: &str, iv: &[u8]) -> Vec<u8> {
        let salt = match self.process.fault {
            Some(Fault::HasKeyPerProcess) => self.process.id,
            Some(Fault::ChangesFormat) => 1,
            _ => 0,
        };
        sha256(format!("{KEY} {key_id} {salt} {iv:?}").as_bytes()).to_vec()
    }

    fn tag(&self, pad: &[u8], text: &[u8], aad: &[u8]) -> Vec<u8> {
        let length = match self.process.fault {
            Some(Fault::IgnoresShortAad) if aad.len() < 4 => 0,
            Some(Fault::TruncatesAad) => aad.len().min(255),
            _ => aad.len(),
        };
        sha256(&[pad, text, &aad[..length]].concat()).to_vec()
    }

    fn encrypt(&self, key_id: String, secret: &[u8], aad: &[u8]) -> Blob {
        let nonce = match self.process.fault {
            Some(Fault::HasFixedNonce) => 0,
            Some(Fault::CountsPerInstance) => self.counter.fetch_add(1, SeqCst),
            Some(Fault::CountsPerProcess) => self.process.counter.fetch_add(1, SeqCst),
            _ => self.process.key.entropy.fetch_add(1, SeqCst),
        };
        let iv = nonce.to_be_bytes().to_vec();
        let pad = self.pad(&key_id, &iv);
        let text = match self.process.fault {
            Some(Fault::OnlyEncodes) => hex::encode(secret).into_bytes(),
            _ => xor(secret, &pad),
        };
        Blob { ciphertext: [self.tag(&pad, &text, aad), text].concat(), iv, key_id, mechanism: 0 }
    }
}

fn xor(bytes: &[u8], pad: &[u8]) -> Vec<u8> {
    bytes.iter().zip(pad.iter().cycle()).map(|(byte, pad)| byte ^ pad).collect()
}

#[async_trait]
impl Seal for Cipher {
    async fn status(&self, _op: Op) -> Result<SealStatus> {
        let mut status = match self.current_key_id() {
            Ok(key_id) => SealStatus { healthy: true, key_id, detail: String::new() },
            Err(error) => {
                SealStatus { healthy: false, key_id: String::new(), detail: error.message }
            }
        };
        match self.process.fault {
            Some(Fault::NamesNoKey) => status.key_id.clear(),
            Some(Fault::NamesAnotherKey) => status.key_id = "alias".into(),
            Some(Fault::CachesKeyId) => status.key_id = self.first_version.to_string(),
            Some(Fault::IgnoresDisabledKey) => status.healthy = true,
            Some(Fault::GivesNoReason) => status.detail.clear(),
            Some(Fault::ShowsKey) => status.detail = KEY.into(),
            _ => (),
        }
        Ok(status)
    }

    async fn wrap(&self, _op: Op, plaintext: &Secret<Vec<u8>>, aad: &[u8]) -> Result<Blob> {
        let mut secret = plaintext.expose().clone();
        let limit = if self.has(Fault::AcceptsOnlyKeys) { 32 } else { SECRET_BYTES_MAX };
        if secret.len() > limit && !self.has(Fault::TruncatesSecrets) {
            let shown = if self.has(Fault::QuotesSecret) { limit } else { 0 };
            return Err(Error::new(ErrorKind::TooLarge, format!("{:?}", &secret[..shown])));
        }
        secret.truncate(limit);
        if self.has(Fault::SharesBuffer) {
            *self.buffer.lock() = secret;
            tokio::task::yield_now().await;
            secret = self.buffer.lock().clone();
        }
        Ok(self.encrypt(self.current_key_id()?, &secret, aad))
    }

    async fn unwrap(&self, _op: Op, blob: &Blob, aad: &[u8]) -> Result<Secret<Vec<u8>>> {
        let newest = self.current_key_id()?;
        let key_id = if self.has(Fault::UsesOnlyNewestKey) { &newest } else { &blob.key_id };
        let pad = self.pad(key_id, &blob.iv);
        match blob.ciphertext.split_at_checked(pad.len()) {
            Some((tag, text))
                if self.has(Fault::IgnoresTag) || self.tag(&pad, text, aad) == tag =>
            {
                Ok(Secret::new(xor(text, &pad)))
            }
            _ => Err(Error::new(ErrorKind::Corrupt, "wrong tag")),
        }
    }
}

#[async_trait]
impl Factory for Process {
    async fn open(&self) -> Result<Arc<dyn Seal>> {
        let first_version = self.key.version.load(SeqCst);
        Ok(Arc::new(Cipher { process: self.clone(), first_version, ..Cipher::default() }))
    }

    async fn sample_of_new_process(&self) -> Result<Option<Sample>> {
        let process = Self { id: self.id + 1, counter: Arc::default(), ..self.clone() };
        let seal = process.open().await?;
        Sample::decode(&Sample::of(&*seal).await?.encode()).map(Some)
    }

    fn golden(&self) -> Vec<Golden> {
        let plaintext = b"an old secret".to_vec();
        let blob = Cipher::default().encrypt("0".into(), &plaintext, b"");
        vec![Golden { release: "0.1.0".into(), blob, aad: Vec::new(), plaintext }]
    }

    async fn rotate(&self) -> Result<Option<Arc<dyn Seal>>> {
        self.key.version.fetch_add(1, SeqCst);
        self.open().await.map(Some)
    }

    async fn disable(&self, disabled: bool) -> Result<bool> {
        self.key.is_disabled.store(disabled, SeqCst);
        Ok(true)
    }

    fn environment(&self) -> &dyn Environment {
        self
    }
}

impl Environment for Process {
    fn secrets(&self) -> Vec<String> {
        vec![KEY.to_owned()]
    }
}

async fn check(fault: Fault, id: &str, words: &str) {
    let process = Process { fault: Some(fault), ..Process::default() };
    let run = async || seal::run(&process, &options(&[id])).await;
    assert_found(&format!("{fault:?}"), words, run).await;
}

#[tokio::test]
async fn a_correct_cipher_passes() {
    let report = seal::run(&Process::default(), &options(&[])).await;
    assert_conforms(&report, &["K07", "K11", "K13", "K16", "K17", "K21", "K22"]);
}

struct OneInstance(Arc<dyn Seal>);

#[async_trait]
impl Factory for OneInstance {
    async fn open(&self) -> Result<Arc<dyn Seal>> {
        Ok(self.0.clone())
    }
}

#[tokio::test]
async fn one_instance_passes_no_case_for_two() {
    let process = Process { fault: Some(Fault::CountsPerInstance), ..Process::default() };
    let factory = OneInstance(process.open().await.unwrap());
    let cases = ["K15", "K18"];
    assert_conforms(&seal::run(&factory, &options(&cases)).await, &cases);
}

/// Starts processes with seeds by the number of the start. A start without a seed fails.
struct Starts {
    count: AtomicU64,
    seed: fn(u64) -> Option<u64>,
}

#[async_trait]
impl Factory for Starts {
    async fn open(&self) -> Result<Arc<dyn Seal>> {
        Process::default().open().await
    }

    async fn sample_of_new_process(&self) -> Result<Option<Sample>> {
        let Some(seed) = (self.seed)(self.count.fetch_add(1, SeqCst)) else {
            return Err(Error::new(ErrorKind::Internal, "the token is hidden"));
        };

        let process = Process::default();
        process.key.entropy.store(seed * 100, SeqCst);
        process.sample_of_new_process().await
    }
}

async fn start_processes(seed: fn(u64) -> Option<u64>) -> Report {
    seal::run(&Starts { count: AtomicU64::new(0), seed }, &options(&["K19"])).await
}

#[tokio::test]
async fn a_seed_from_the_clock_is_found_after_a_failed_start() {
    let run = async || start_processes(|start| (start != 1).then_some(start / 2)).await;
    assert_found("a seed from the clock", "processes repeat a nonce", run).await;
}

#[tokio::test]
async fn a_seal_may_allow_only_one_start_at_a_time() {
    let report = start_processes(|start| start.is_multiple_of(2).then_some(start)).await;
    assert_conforms(&report, &[]);
}

#[tokio::test]
async fn faults_of_ciphers_are_found() {
    for (fault, id, words) in [
        (Fault::AcceptsOnlyKeys, "K01", "TooLarge"),
        (Fault::TruncatesSecrets, "K01", "decrypts to a wrong value"),
        (Fault::HasFixedNonce, "K02", "repeat a nonce"),
        (Fault::IgnoresTag, "K03", "decrypt"),
        (Fault::IgnoresShortAad, "K04", "whether aad is authenticated"),
        (Fault::TruncatesAad, "K04", "whether aad is authenticated"),
        (Fault::NamesNoKey, "K05", "the key ID is empty"),
        (Fault::NamesAnotherKey, "K05", "the key ID of a blob"),
        (Fault::ChangesFormat, "K06", "a blob of 0.1.0 cannot be decrypted"),
        (Fault::IgnoresDisabledKey, "K08", "healthy with a disabled key"),
        (Fault::GivesNoReason, "K08", "gives no reason"),
        (Fault::SharesBuffer, "K09", "decrypts to a wrong value"),
        (Fault::OnlyEncodes, "K10", "the blob contains the plaintext"),
        (Fault::ShowsKey, "K10", "the status contains secret 0"),
        (Fault::QuotesSecret, "K10", "of wrap contains a value"),
        (Fault::CountsPerInstance, "K18", "instances repeat a nonce"),
        (Fault::CountsPerProcess, "K19", "processes repeat a nonce"),
        (Fault::HasKeyPerProcess, "K19", "of another process cannot be decrypted"),
        (Fault::CachesKeyId, "K20", "of the running instance"),
        (Fault::UsesOnlyNewestKey, "K20", "older than the rotation cannot be decrypted"),
    ] {
        check(fault, id, words).await;
    }
}
