//! The seal: wraps and unwraps secrets with the key in the vault.

use std::sync::Arc;

use async_trait::async_trait;
use azure_core::{
    http::{RequestContent, StatusCode},
    time::OffsetDateTime,
};
use azure_security_keyvault_keys::{
    KeyClient, ResourceExt,
    models::{EncryptionAlgorithm, KeyAttributes, KeyOperationParameters},
};
use outbound::Pause;
use parking_lot::RwLock;
use plugin_api::{Blob, Error, ErrorKind, Op, Result, Seal, SealStatus, Secret};

use crate::{
    config::Config,
    credential::connect,
    error::{convert, is_from_azure, note_pause},
    http::HttpClients,
    vault,
};

/// Length of the longest secret that RSA-OAEP-256 encrypts with a key of 2048 bits, in bytes.
const SECRET_BYTES_MAX: usize = 190;

/// A seal that wraps secrets with a key in Azure Key Vault.
pub(crate) struct AzureSeal {
    config: Config,
    http: HttpClients,
    /// Description of the Key Vault key, for error messages.
    key_description: String,
    client: RwLock<Arc<Client>>,
    /// Pause that a response of Azure has requested.
    pause: Pause,
}

/// A Key Vault client, which contains the access token.
struct Client {
    keys: KeyClient,
    /// Whether a request has succeeded, so that the client has a token.
    has_token: tokio::sync::Mutex<bool>,
}

/// The newest version of the key in the vault.
struct CurrentKey {
    version: String,
    attributes: Option<KeyAttributes>,
}

impl Client {
    fn new(keys: KeyClient) -> Arc<Self> {
        Arc::new(Self { keys, has_token: false.into() })
    }

    /// Lets only one request run until the client has an access token. The caller holds the
    /// returned guard until the response arrives. Returns `None` once a request has succeeded.
    ///
    /// Without a token, the SDK first sends each request unauthenticated. The rejection of one such
    /// request would discard the token that another request has just received.
    async fn serialize_until_token(&self) -> Option<tokio::sync::MutexGuard<'_, bool>> {
        Some(self.has_token.lock().await).filter(|has_token| !**has_token)
    }
}

impl AzureSeal {
    /// Creates a seal. Sends no request.
    pub(crate) fn new(config: Config) -> Result<Self> {
        let http = HttpClients::new(&config.network)?;
        let client = RwLock::new(Client::new(connect(&config, &http)?));
        let key_description = format!("key \"{}\" in {}", config.key_name, config.vault_url);
        Ok(Self { config, http, key_description, client, pause: Pause::default() })
    }

    fn client(&self) -> Arc<Client> {
        self.client.read().clone()
    }

    /// Waits for a Key Vault response until the deadline. `bad_request` is the error kind for
    /// status 400.
    async fn call<T>(
        &self,
        op: Op,
        client: &Client,
        bad_request: ErrorKind,
        request: impl Future<Output = azure_core::Result<T>> + Send,
    ) -> Result<T> {
        let late = |_| self.deadline_error();
        let guard = tokio::time::timeout_at(op.deadline.into(), client.serialize_until_token())
            .await
            .map_err(late)?;
        // The response to the request that held the guard before may have asked for a pause.
        self.pause.wait(op, &format!("{}: Azure", self.key_description)).await?;

        let result = tokio::time::timeout_at(op.deadline.into(), request).await.map_err(late)?;
        let result = result.inspect_err(|error| note_pause(&self.pause, error));
        if let Some(mut has_token) = guard {
            *has_token = result.is_ok();
        }

        result.map_err(|error| {
            let error = convert(&self.key_description, bad_request, &error);
            if error.kind == ErrorKind::Unauthenticated {
                self.renew_credential();
            }
            error
        })
    }

    /// Replaces the Key Vault client after Azure has refused its credential. Otherwise the SDK
    /// would use a revoked access token until it expires, and a replaced certificate file only
    /// after a restart.
    fn renew_credential(&self) {
        match connect(&self.config, &self.http) {
            Ok(client) => *self.client.write() = Client::new(client),
            Err(error) => tracing::warn!(
                "seal \"azurekeyvault\": cannot reload the credential, keeping the previous one: \
                 {error}"
            ),
        }
    }

    /// Reads the key. Returns `None` if it does not exist.
    async fn current_key(&self, client: &Client) -> azure_core::Result<Option<CurrentKey>> {
        let response = match client.keys.get_key(&self.config.key_name, None).await {
            Ok(response) => response,
            Err(error)
                if error.http_status() == Some(StatusCode::NotFound) && is_from_azure(&error) =>
            {
                return Ok(None);
            }
            Err(error) => return Err(error),
        };

        let key = response.into_model()?;
        let version = key.resource_id()?.version.unwrap_or_default();
        Ok(Some(CurrentKey { version, attributes: key.attributes }))
    }

    fn deadline_error(&self) -> Error {
        let message = format!("{}: no response before the deadline", self.key_description);
        Error::new(ErrorKind::Timeout, message)
    }

    fn incomplete_response(&self) -> Error {
        Error::new(
            ErrorKind::Unavailable,
            format!("{}: the response is incomplete", self.key_description),
        )
        .maybe_applied()
    }
}

#[async_trait]
impl Seal for AzureSeal {
    async fn status(&self, op: Op) -> Result<SealStatus> {
        let client = self.client();
        let request = self.current_key(&client);
        let key = self.call(op, &client, ErrorKind::InvalidArgument, request).await?;

        let problem = match &key {
            Some(key) => key.attributes.as_ref().and_then(key_problem),
            None => Some("does not exist; recover it, as a new key unseals no data"),
        };
        let key_id = key.map(|key| key.version).unwrap_or_default();
        let detail = problem
            .map(|problem| format!("{} {problem}", self.key_description))
            .unwrap_or_default();
        Ok(SealStatus { healthy: problem.is_none(), key_id, detail })
    }

    async fn wrap(&self, op: Op, plaintext: &Secret<Vec<u8>>, _: &[u8]) -> Result<Blob> {
        check_secret_length(plaintext.expose().len())?;

        let client = self.client();
        let request = async {
            let content = request_body(plaintext.expose().clone())?;
            // Without a version in the options, the vault uses the newest one.
            let response = client.keys.wrap_key(&self.config.key_name, content, None).await?;
            let wrapped = response.into_model()?;
            let version = wrapped.resource_id()?.version;
            Ok(wrapped.result.zip(version))
        };
        let wrapped = self.call(op, &client, ErrorKind::InvalidArgument, request).await?;

        let (ciphertext, key_id) = wrapped.ok_or_else(|| self.incomplete_response())?;
        // Vault also stores the mechanism 0 for a data key that RSA-OAEP-256 has encrypted.
        Ok(Blob { ciphertext, iv: Vec::new(), key_id, mechanism: 0 })
    }

    async fn unwrap(&self, op: Op, blob: &Blob, _: &[u8]) -> Result<Secret<Vec<u8>>> {
        // The key ID becomes a part of the URL.
        if !blob.key_id.bytes().all(|b| b.is_ascii_alphanumeric()) || blob.ciphertext.is_empty() {
            let message = format!("{}: the wrapped secret is malformed", self.key_description);
            return Err(Error::new(ErrorKind::Corrupt, message));
        }
        let ciphertext = vault::decode_ciphertext(&blob.ciphertext);

        let client = self.client();
        let request = async {
            let content = request_body(ciphertext)?;
            let response =
                client.keys.unwrap_key(&self.config.key_name, &blob.key_id, content, None);
            Ok(response.await?.into_model()?.result)
        };
        let secret = self.call(op, &client, ErrorKind::Corrupt, request).await?;

        secret.map(Secret::new).ok_or_else(|| self.incomplete_response())
    }
}

/// Fails unless Key Vault can encrypt a secret with this number of bytes.
fn check_secret_length(length: usize) -> Result<()> {
    if length == 0 {
        let message = "Azure Key Vault cannot encrypt empty data";
        return Err(Error::new(ErrorKind::InvalidArgument, message));
    }
    if length > SECRET_BYTES_MAX {
        let message = format!(
            "the secret has {length} bytes, but Key Vault encrypts at most {SECRET_BYTES_MAX}"
        );
        return Err(Error::new(ErrorKind::TooLarge, message));
    }
    Ok(())
}

/// Returns the body of a Key Vault request that wraps or unwraps `value`.
fn request_body(value: Vec<u8>) -> azure_core::Result<RequestContent<KeyOperationParameters>> {
    let algorithm = Some(EncryptionAlgorithm::RsaOaep256);
    KeyOperationParameters { algorithm, value: Some(value), ..Default::default() }.try_into()
}

/// Returns the reason why a Key Vault key cannot encrypt or decrypt, if there is one.
fn key_problem(attributes: &KeyAttributes) -> Option<&'static str> {
    let now = OffsetDateTime::now_utc();
    if attributes.enabled == Some(false) {
        Some("is disabled; enable it")
    } else if attributes.expires.is_some_and(|time| time <= now) {
        Some("has expired; rotate it, or set a later expiration date")
    } else if attributes.not_before.is_some_and(|time| time > now) {
        Some("is not active yet; set an earlier activation date")
    } else {
        None
    }
}
