//! The PKCS#11 seal, which encrypts and decrypts secrets with a key in an HSM.

use std::sync::Arc;

use async_trait::async_trait;
use cryptoki::session::Session;
use plugin_api::{Blob, Error, ErrorKind, Op, Result, Seal, SealStatus, Secret};
use tokio::time::timeout_at;

use crate::{
    cipher::{decrypt, encrypt},
    config::Config,
    library::{SharedLibrary, blocking},
};

/// A seal that wraps secrets with an HSM key through PKCS#11.
pub(crate) struct Pkcs11Seal {
    config: Arc<Config>,
    library: SharedLibrary,
}

impl Pkcs11Seal {
    pub(crate) fn new(config: Config, library: SharedLibrary) -> Self {
        Self { config: Arc::new(config), library }
    }

    /// Runs a task in a session with the PKCS#11 token. `key` is the name of the key, for errors.
    async fn run<T: Send + 'static>(
        &self,
        op: Op,
        key: &str,
        task: impl Fn(&Session, &Config) -> Result<T> + Send + 'static,
    ) -> Result<T> {
        let config = self.config.clone();
        let library = self.library.clone();
        let call = async {
            // While the HSM does not respond, one call occupies a thread. The others wait here.
            let mut library = library.lock_owned().await;
            blocking(move || library.run(&config.token, |session| task(session, &config))).await
        };

        let result = timeout_at(op.deadline.into(), call).await.unwrap_or_else(|_| {
            Err(Error::new(ErrorKind::Timeout, "the HSM did not respond before the deadline"))
        });
        result.map_err(|error| Error {
            message: format!("HSM key \"{key}\": {}", error.message),
            ..error
        })
    }
}

/// Encrypts and decrypts a test value. Only an attempt shows whether the HSM permits both.
fn try_round_trip(session: &Session, config: &Config) -> Result<()> {
    let blob = encrypt(session, config, b"status", b"")?;
    decrypt(session, config, &blob, b"").map(drop)
}

#[async_trait]
impl Seal for Pkcs11Seal {
    async fn status(&self, op: Op) -> Result<SealStatus> {
        let key_id = self.config.key.to_string();
        let detail = match self.run(op, &key_id, try_round_trip).await {
            Ok(()) => String::new(),
            Err(error) if error.retryable => return Err(error),
            Err(error) => error.message,
        };
        Ok(SealStatus { healthy: detail.is_empty(), key_id, detail })
    }

    async fn wrap(&self, op: Op, plaintext: &Secret<Vec<u8>>, aad: &[u8]) -> Result<Blob> {
        if plaintext.expose().is_empty() {
            let message = "an empty secret cannot be wrapped";
            return Err(Error::new(ErrorKind::InvalidArgument, message));
        }

        let plaintext = plaintext.clone();
        let aad = aad.to_vec();
        self.run(op, &self.config.key.to_string(), move |session, config| {
            encrypt(session, config, plaintext.expose(), &aad)
        })
        .await
    }

    async fn unwrap(&self, op: Op, blob: &Blob, aad: &[u8]) -> Result<Secret<Vec<u8>>> {
        let blob = blob.clone();
        let aad = aad.to_vec();
        let key = blob.key_id.clone();
        self.run(op, &key, move |session, config| decrypt(session, config, &blob, &aad)).await
    }
}
