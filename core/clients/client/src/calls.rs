//! Methods of [`Client`] for the most common calls, with typed requests and results.

use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value;

use crate::{ApiRequest, Client, Error, Reply, Result};

/// Response of `sys/seal-status` and `sys/unseal`.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct NodeSealStatus {
    /// Type of the seal, for example `shamir`.
    #[serde(rename = "type")]
    pub kind: String,
    /// Whether the server has been initialized.
    pub initialized: bool,
    /// Whether the server is sealed.
    pub sealed: bool,
    /// Number of unseal keys that are needed to unseal.
    pub t: u64,
    /// Number of unseal keys that exist.
    pub n: u64,
    /// Number of unseal keys that have been entered so far.
    pub progress: u64,
    /// ID of the unseal attempt; empty before the first key is entered.
    pub nonce: String,
    /// Version of the server.
    pub version: String,
    /// Whether the server has recovery keys instead of unseal keys, because a KMS unseals it.
    pub recovery_seal: bool,
    /// Type of the storage, for example `file`.
    pub storage_type: String,
    /// Name of the cluster; empty while the server is sealed.
    pub cluster_name: String,
    /// ID of the cluster; empty while the server is sealed.
    pub cluster_id: String,
}

/// Body of a request to `sys/init`. Fields that are `None` or empty are not sent.
#[derive(Clone, Debug, Default, Serialize)]
pub struct InitRequest {
    /// Number of unseal keys.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub secret_shares: Option<u64>,
    /// Number of unseal keys that are needed to unseal.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub secret_threshold: Option<u64>,
    /// PGP public keys in base64, one for each unseal key, to encrypt the unseal keys with.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub pgp_keys: Vec<String>,
    /// Number of recovery keys. Only for servers with auto-unseal.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub recovery_shares: Option<u64>,
    /// Number of recovery keys that are needed to authorize an operation.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub recovery_threshold: Option<u64>,
    /// PGP public keys in base64, one for each recovery key.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub recovery_pgp_keys: Vec<String>,
    /// PGP public key in base64, to encrypt the root token with.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub root_token_pgp_key: String,
}

impl InitRequest {
    /// Returns a request for `shares` unseal keys, of which `threshold` unseal the server.
    pub fn shamir(shares: u64, threshold: u64) -> Self {
        Self { secret_shares: Some(shares), secret_threshold: Some(threshold), ..Self::default() }
    }
}

/// Response of `sys/init`. It has no `Debug`, because all its fields are secret.
#[derive(Clone, Default, Deserialize)]
#[serde(default)]
pub struct InitResult {
    /// Unseal keys in hexadecimal.
    #[serde(deserialize_with = "null_is_empty")]
    pub keys: Vec<String>,
    /// Unseal keys in base64.
    #[serde(deserialize_with = "null_is_empty")]
    pub keys_base64: Vec<String>,
    /// Recovery keys in hexadecimal.
    #[serde(deserialize_with = "null_is_empty")]
    pub recovery_keys: Vec<String>,
    /// Recovery keys in base64.
    #[serde(deserialize_with = "null_is_empty")]
    pub recovery_keys_base64: Vec<String>,
    /// Initial root token.
    pub root_token: String,
}

impl Client {
    /// Returns the seal status, which needs no token.
    pub async fn seal_status(&self) -> Result<NodeSealStatus> {
        decode(&self.send(&ApiRequest::get("sys/seal-status")).await?.check()?)
    }

    /// Initializes the server.
    pub async fn init(&self, request: &InitRequest) -> Result<InitResult> {
        let body = serde_json::to_value(request)
            .map_err(|error| Error::Settings(format!("cannot encode the request: {error}")))?;
        decode(&self.send(&ApiRequest::put("sys/init", body)).await?.check()?)
    }

    /// Enters one unseal key, in hexadecimal or base64.
    pub async fn unseal(&self, key: &str) -> Result<NodeSealStatus> {
        let request = ApiRequest::put("sys/unseal", serde_json::json!({ "key": key }));
        decode(&self.send(&request).await?.check()?)
    }

    /// Returns the health of the node. A node that is not active is not an error.
    pub async fn health(&self) -> Result<Reply> {
        // Each parameter replaces the error status of one state by 299, which counts as a success.
        let mut request = ApiRequest::get("sys/health");
        for state in ["uninit", "sealed", "standby", "haunhealthy", "removed", "drsecondary"] {
            request = request.query(format!("{state}code"), "299");
        }
        self.send(&request).await?.check()
    }

    /// Reads an API path from the server. Returns `None` if the path holds no data.
    pub async fn read(&self, path: &str) -> Result<Option<Reply>> {
        self.send(&ApiRequest::get(path)).await?.found()
    }

    /// Writes JSON data to an API path of the server.
    pub async fn write(&self, path: &str, body: &Value) -> Result<Reply> {
        self.send(&ApiRequest::put(path, body.clone())).await?.check()
    }

    /// Lists the immediate children of a path. Returns an empty list if there are none.
    pub async fn list(&self, path: &str) -> Result<Vec<String>> {
        let Some(reply) = self.send(&ApiRequest::list(path)).await?.found()? else {
            return Ok(Vec::new());
        };
        let keys = reply.data().and_then(|data| data.get("keys")).and_then(Value::as_array);
        let names = keys.into_iter().flatten().filter_map(Value::as_str);
        Ok(names.map(str::to_owned).collect())
    }

    /// Deletes the data at a path. Succeeds if there is no data.
    pub async fn delete(&self, path: &str) -> Result<Reply> {
        self.send(&ApiRequest::delete(path)).await?.check()
    }
}

/// Deserializes a list. Some servers send `null` for an empty one.
fn null_is_empty<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<String>, D::Error> {
    Ok(Option::deserialize(deserializer)?.unwrap_or_default())
}

/// Deserializes the JSON body of a reply.
fn decode<T: serde::de::DeserializeOwned>(reply: &Reply) -> Result<T> {
    serde_json::from_str(&reply.text).map_err(|error| Error::UnexpectedBody {
        url: reply.url.clone(),
        reason: error.to_string(),
    })
}
