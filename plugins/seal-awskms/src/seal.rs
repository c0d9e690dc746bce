//! The seal, whose secrets AWS KMS encrypts and decrypts.

use async_trait::async_trait;
use aws_sdk_kms::{
    Client, primitives,
    types::{KeyMetadata, KeySpec, KeyState},
};
use plugin_api::{Blob, EnvironmentLookup, Error, ErrorKind, Op, Result, Seal, SealStatus, Secret};
use tokio::{sync::Mutex, time::timeout};
use watched::Watched;

use crate::{
    client::{DEFAULT_REGION, Kms, connect},
    config::Config,
    environment::variables,
    error::convert,
    http::Http,
};

/// Maximum size of a secret that KMS encrypts, in bytes.
const PLAINTEXT_BYTES_MAX: usize = 4096;
/// Vault's number for envelope encryption: a data key encrypts the secret, and KMS encrypts the
/// data key. Vault's number 0 means that KMS encrypts the secret itself. KMS needs the same call to
/// decrypt both.
const ENVELOPE: u64 = 1;

/// A seal that wraps secrets with a key in AWS KMS.
pub(crate) struct KmsSeal {
    config: Config,
    environment: EnvironmentLookup,
    http: Http,
    /// Watches the files with AWS profiles for changes.
    profiles: Watched<()>,
    /// The KMS client. If it is missing or outdated, the next call creates one.
    client: Mutex<Option<CachedClient>>,
}

struct CachedClient {
    kms: Kms,
    /// Version of the files with credentials before the client was created.
    files_version: u64,
}

impl KmsSeal {
    pub(crate) fn new(config: Config, environment: EnvironmentLookup, http: Http) -> Self {
        let profiles = cloud::aws::profile_changes(variables(&config, &environment));
        Self { config, environment, http, profiles, client: Mutex::default() }
    }

    /// Returns the KMS client. Creates a new one if a file with credentials has changed.
    async fn client(&self) -> Client {
        let mut current = self.client.lock().await;
        // Each version grows when one of its files changes, so the sum grows with any change.
        let files_version = self.profiles.version() + self.config.credentials.version();
        if let Some(cached) = current.as_ref().filter(|it| it.files_version == files_version) {
            return cached.kms.client.clone();
        }

        let kms = connect(&self.config, &self.environment, &self.http).await;
        current.insert(CachedClient { kms, files_version }).kms.client.clone()
    }

    /// Runs an AWS KMS call until its deadline. Drops the client if a new one may work better.
    async fn run<T>(&self, op: Op, call: impl Future<Output = Result<T>>) -> Result<T> {
        self.http.pause.wait(op, "AWS").await?;

        let mut result = timeout(op.remaining(), call).await.unwrap_or_else(|_| {
            let key = &self.config.key_id;
            let message = format!("AWS KMS did not respond in time for the key \"{key}\"");
            Err(Error::new(ErrorKind::Timeout, message))
        });

        if let Err(error) = &mut result {
            self.handle_failure(error);
        }
        result
    }

    /// Adds a hint about the default region to the error, and drops a client that may be its cause.
    /// Does nothing while another call holds the lock of the client.
    fn handle_failure(&self, error: &mut Error) {
        let Ok(mut current) = self.client.try_lock() else { return };

        let has_default_region = current.as_ref().is_some_and(|it| it.kms.has_default_region);
        if has_default_region {
            error.message += &format!("; no region is set, so the seal uses {DEFAULT_REGION}");
        }

        // A new client reads the files with credentials again, which may be correct by then.
        // It also asks the metadata service for the region, which may answer by then.
        if has_default_region || error.kind == ErrorKind::Unauthenticated {
            *current = None;
        }
    }

    /// Returns why the KMS key cannot be used, or `None` if it is usable.
    fn problem(&self, metadata: &KeyMetadata) -> Option<String> {
        let problem = match metadata.key_state() {
            Some(KeyState::Disabled) => "is disabled; enable it".to_owned(),
            Some(KeyState::PendingDeletion | KeyState::PendingReplicaDeletion) => {
                "will be deleted; cancel the deletion, and enable the key".to_owned()
            }
            None | Some(KeyState::Enabled | KeyState::Updating) => match metadata.key_spec() {
                None | Some(KeySpec::SymmetricDefault) => return None,
                Some(spec) => format!("has the type {spec}; use a symmetric encryption key"),
            },
            Some(state) => format!("has the state {state}"),
        };
        Some(format!("the AWS KMS key \"{}\" {problem}", self.config.key_id))
    }
}

/// Wraps and unwraps secrets with AWS KMS, and ignores `aad`.
///
/// KMS could authenticate `aad`, but Vault does not use that feature, and Vault's blobs must remain
/// valid. The server authenticates `aad` with the data key.
#[async_trait]
impl Seal for KmsSeal {
    async fn status(&self, op: Op) -> Result<SealStatus> {
        let key_id = &self.config.key_id;
        let call = async {
            let request = self.client().await.describe_key().key_id(key_id);
            let action = format!("describe the key \"{key_id}\"");
            let output = request.send().await.map_err(|error| convert(&action, &error))?;
            output.key_metadata.ok_or_else(incomplete_response)
        };
        let metadata = self.run(op, call).await?;

        let problem = self.problem(&metadata);
        Ok(SealStatus {
            healthy: problem.is_none(),
            key_id: metadata.arn.unwrap_or(metadata.key_id),
            detail: problem.unwrap_or_default(),
        })
    }

    async fn wrap(&self, op: Op, plaintext: &Secret<Vec<u8>>, _: &[u8]) -> Result<Blob> {
        let plaintext = plaintext.expose();
        check_plaintext(plaintext)?;

        let key_id = &self.config.key_id;
        let call = async {
            let plaintext = primitives::Blob::new(plaintext.as_slice());
            let request = self.client().await.encrypt().key_id(key_id).plaintext(plaintext);
            let action = format!("encrypt with the key \"{key_id}\"");
            request.send().await.map_err(|error| convert(&action, &error))
        };
        let output = self.run(op, call).await?;

        Ok(Blob {
            ciphertext: output.ciphertext_blob.ok_or_else(incomplete_response)?.into_inner(),
            iv: Vec::new(),
            key_id: output.key_id.ok_or_else(incomplete_response)?,
            mechanism: ENVELOPE,
        })
    }

    async fn unwrap(&self, op: Op, blob: &Blob, _: &[u8]) -> Result<Secret<Vec<u8>>> {
        check_blob(blob)?;

        let call = async {
            let ciphertext = primitives::Blob::new(blob.ciphertext.as_slice());
            // KMS finds the key by the ciphertext, also if it is not the configured key any more.
            let request = self.client().await.decrypt().ciphertext_blob(ciphertext);
            let action = format!("decrypt with the key \"{}\"", blob.key_id);
            request.send().await.map_err(|error| convert(&action, &error))
        };
        let output = self.run(op, call).await?;

        Ok(Secret::new(output.plaintext.ok_or_else(incomplete_response)?.into_inner()))
    }
}

/// Fails unless KMS can encrypt a secret of this size.
fn check_plaintext(plaintext: &[u8]) -> Result<()> {
    if plaintext.is_empty() {
        return Err(Error::new(ErrorKind::InvalidArgument, "AWS KMS cannot encrypt empty data"));
    }
    if plaintext.len() > PLAINTEXT_BYTES_MAX {
        let message = format!("AWS KMS encrypts at most {PLAINTEXT_BYTES_MAX} bytes");
        return Err(Error::new(ErrorKind::TooLarge, message));
    }
    Ok(())
}

/// Fails if a wrapped secret has an unknown mechanism or no ciphertext.
fn check_blob(blob: &Blob) -> Result<()> {
    if blob.mechanism > ENVELOPE {
        let mechanism = blob.mechanism;
        let message = format!("the wrapped secret has the unknown mechanism {mechanism}");
        return Err(Error::new(ErrorKind::Corrupt, message));
    }
    if blob.ciphertext.is_empty() {
        return Err(Error::new(ErrorKind::Corrupt, "the ciphertext for AWS KMS is empty"));
    }
    Ok(())
}

/// Returns the error for a success that lacks a field which KMS always sends.
fn incomplete_response() -> Error {
    outbound::foreign_response("AWS KMS", 200)
}
