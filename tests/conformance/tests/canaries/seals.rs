//! A seal with a KMS over TCP, whose messages are a length and raw bytes. It has one fault or none.
//! The cipher is only good enough for these tests.

use std::sync::{
    Arc,
    atomic::{AtomicBool, AtomicU8, Ordering::SeqCst},
};

use async_trait::async_trait;
use conformance::{Environment, Network, seal::Factory};
use plugin_api::{Blob, Error, ErrorKind, Op, Result, Seal, SealStatus, Secret, digest::sha256};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpListener, TcpStream},
};

const BLOCK_BYTES: usize = 16;

#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum SealFault {
    /// Deliberate bug: a secret that looks padded loses its end.
    GuessesPadding,
    /// Deliberate bug: an answer that ends early counts as complete.
    AcceptsCutAnswers,
    /// Deliberate bug: each instance adds a key of its own.
    HasKeyPerInstance,
    /// Deliberate bug: the KMS has its key only in memory.
    ForgetsKey,
    /// Deliberate bug: the status is a constant.
    AlwaysHealthy,
    /// Deliberate bug: the status does not ask the KMS until another call has failed.
    ReportsLastCall,
    /// Deliberate bug: the status never recovers from a failed call.
    StaysUnhealthy,
}

/// A running KMS, and the deliberate bug of the seals that use it.
pub(crate) struct Kms {
    address: String,
    key: Arc<AtomicU8>,
    instances: AtomicU8,
    fault: Option<SealFault>,
}

struct KmsSeal {
    address: String,
    /// Byte that the seal combines with each byte of a secret.
    mask: u8,
    has_failed: AtomicBool,
    fault: Option<SealFault>,
}

impl Kms {
    pub(crate) async fn start(fault: Option<SealFault>) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let key = Arc::new(AtomicU8::new(1));
        let kms = Self { address, key: key.clone(), instances: AtomicU8::new(0), fault };
        tokio::spawn(async move {
            while let Ok((mut stream, _)) = listener.accept().await {
                let mut request = vec![0; stream.read_u32().await.unwrap_or_default() as usize];
                if stream.read_exact(&mut request).await.is_ok() {
                    let _ = send(&mut stream, &encrypted(key.load(SeqCst), &request)).await;
                }
            }
        });
        kms
    }

    fn seal(&self, address: &str) -> Arc<dyn Seal> {
        let number = self.instances.fetch_add(1, SeqCst);
        let mask = if self.fault == Some(SealFault::HasKeyPerInstance) { number } else { 0 };
        let has_failed = AtomicBool::new(false);
        Arc::new(KmsSeal { address: address.to_owned(), mask, has_failed, fault: self.fault })
    }
}

/// Encrypts or decrypts bytes.
fn encrypted(key: u8, bytes: &[u8]) -> Vec<u8> {
    bytes.iter().zip(sha256(&[key]).iter().cycle()).map(|(byte, pad)| byte ^ pad).collect()
}

async fn send(stream: &mut TcpStream, bytes: &[u8]) -> std::io::Result<()> {
    stream.write_all(&[&(bytes.len() as u32).to_be_bytes(), bytes].concat()).await
}

impl KmsSeal {
    async fn call(&self, bytes: &[u8]) -> Result<Vec<u8>> {
        let exchange = async {
            let mut stream = TcpStream::connect(&self.address).await?;
            let masked: Vec<u8> = bytes.iter().map(|byte| byte ^ self.mask).collect();
            send(&mut stream, &masked).await?;
            let (length, mut answer) = (stream.read_u32().await? as usize, Vec::new());
            stream.read_to_end(&mut answer).await?;
            if answer.len() != length && self.fault != Some(SealFault::AcceptsCutAnswers) {
                return Err(std::io::ErrorKind::UnexpectedEof.into());
            }
            std::io::Result::Ok(answer)
        };
        let answer = exchange.await;
        self.has_failed.fetch_or(answer.is_err(), SeqCst);
        answer.map_err(|error| Error::new(ErrorKind::Unavailable, error.to_string()))
    }
}

#[async_trait]
impl Seal for KmsSeal {
    async fn status(&self, _op: Op) -> Result<SealStatus> {
        let healthy = match (self.fault, self.has_failed.load(SeqCst)) {
            (Some(SealFault::AlwaysHealthy), _) | (Some(SealFault::ReportsLastCall), false) => true,
            (Some(SealFault::StaysUnhealthy), true) => false,
            _ => self.call(b"?").await.is_ok(),
        };
        let detail = if healthy { "" } else { "the KMS does not answer" };
        Ok(SealStatus { healthy, key_id: "one".into(), detail: detail.into() })
    }

    async fn wrap(&self, _op: Op, plaintext: &Secret<Vec<u8>>, _aad: &[u8]) -> Result<Blob> {
        let mut padded = plaintext.expose().clone();
        let missing = BLOCK_BYTES - padded.len() % BLOCK_BYTES;
        if missing < BLOCK_BYTES || self.fault != Some(SealFault::GuessesPadding) {
            padded.resize(padded.len() + missing, missing as u8);
        }
        Ok(Blob { ciphertext: self.call(&padded).await?, key_id: "one".into(), ..Blob::default() })
    }

    async fn unwrap(&self, _op: Op, blob: &Blob, _aad: &[u8]) -> Result<Secret<Vec<u8>>> {
        let mut padded = self.call(&blob.ciphertext).await?;
        let added = padded.last().copied().unwrap_or_default();
        if usize::from(added) <= BLOCK_BYTES && padded.ends_with(&vec![added; added.into()]) {
            padded.truncate(padded.len() - usize::from(added));
        }
        Ok(Secret::new(padded))
    }
}

#[async_trait]
impl Factory for Kms {
    async fn open(&self) -> Result<Arc<dyn Seal>> {
        Ok(self.seal(&self.address))
    }

    fn network(&self) -> Option<&dyn Network<dyn Seal>> {
        Some(self)
    }

    fn environment(&self) -> &dyn Environment {
        self
    }
}

#[async_trait]
impl Network<dyn Seal> for Kms {
    fn upstream(&self) -> String {
        self.address.clone()
    }

    async fn open_at(&self, address: &str) -> Result<Arc<dyn Seal>> {
        Ok(self.seal(address))
    }
}

#[async_trait]
impl Environment for Kms {
    async fn crash(&self) -> Result<bool> {
        if self.fault == Some(SealFault::ForgetsKey) {
            self.key.fetch_add(1, SeqCst);
        }
        Ok(true)
    }
}
