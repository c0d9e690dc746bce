//! Key grants, which let a WASM plugin use one key of a cloud KMS without seeing any credentials.
//! The server signs the plugin's requests through [`CloudKey`].
//!
//! This crate decides which requests a plugin may send (`wasm/key_grant.rs`). It has no cloud SDK,
//! so the server supplies the credentials with [`set_key_opener`].

use std::sync::OnceLock;

use async_trait::async_trait;
use bytes::Bytes;
use http::Response;
use plugin_api::{Account, Error, Manifest, Op, Result, Settings};

use crate::hcl_string;

/// The opener belongs to the process, because it depends only on the features of the build.
static OPENER: OnceLock<KeyOpener> = OnceLock::new();

/// A function that checks the settings of a key grant and returns its key. It sends no request.
pub type KeyOpener = fn(KeyService, Settings) -> Result<Box<dyn CloudKey>>;

/// A cloud service whose keys a grant can name.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum KeyService {
    /// AWS KMS.
    AwsKms,
    /// Azure Key Vault or Managed HSM.
    AzureKeyVault,
}

/// A grant that allows a sandboxed plugin to describe one key, and to wrap and unwrap with it.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct KeyGrant {
    /// Name of the grant, which the plugin uses as the host of its requests.
    pub name: String,
    /// Service that has the key.
    pub service: KeyService,
    /// The key and the credentials, with the names that the bundled seal of the service uses.
    pub settings: Settings,
}

/// A key in a cloud, with the credentials that the server has for it.
#[async_trait]
pub trait CloudKey: Send + Sync {
    /// Returns the URL of the service that receives the requests.
    fn url(&self) -> &str;

    /// Returns the ID, ARN, alias or name of the key.
    fn id(&self) -> &str;

    /// Returns the account of the credentials, like [`plugin_api::Provider::account`].
    fn account(&self) -> Result<Option<Account>>;

    /// Authorizes a request and sends it once. Returns the response, whatever its status is, and
    /// follows no redirect.
    ///
    /// `action` is an operation of AWS KMS, or a path below the URL of a Key Vault key. `body` is
    /// JSON, or empty for a GET request. The caller has checked both, and applies the deadline.
    async fn send(&self, op: Op, action: &str, body: String) -> Result<Response<Bytes>>;
}

/// Sets the function that opens the keys of grants. Only the first call in a process has an effect.
pub fn set_key_opener(opener: KeyOpener) {
    OPENER.get_or_init(|| opener);
}

impl KeyService {
    const ALL: [Self; 2] = [Self::AwsKms, Self::AzureKeyVault];

    /// Returns the kind of the service's grants in a `plugin` stanza.
    pub fn word(self) -> &'static str {
        match self {
            Self::AwsKms => "aws-kms",
            Self::AzureKeyVault => "azure-key-vault",
        }
    }

    /// Returns the service of a kind of grant, or `None` if the kind grants no key.
    pub fn from_word(word: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|service| service.word() == word)
    }

    /// Returns the settings that name a key. They contain no credentials.
    pub(crate) fn key_settings(self) -> &'static [&'static str] {
        match self {
            Self::AwsKms => &["kms_key_id", "region"],
            Self::AzureKeyVault => &["vault_name", "key_name"],
        }
    }
}

impl KeyGrant {
    /// Returns the value of a setting as the stanza has it.
    pub fn setting(&self, name: &str) -> Option<String> {
        self.settings.clone().take(name)
    }

    /// Checks the settings and returns the key. Sends no request.
    pub fn open(&self) -> Result<Box<dyn CloudKey>> {
        let opener = OPENER.get().ok_or_else(|| Error::unsupported("granting a key"))?;
        opener(self.service, self.settings.clone())
    }
}

/// Returns an example `grant` block for the error about a missing grant, if the plugin expects a
/// key grant.
///
/// Such a plugin declares a setting named `grant`. The help text of that setting names the kind of
/// the grant, and its default is the name of the grant.
#[cfg_attr(not(feature = "wasm"), expect(dead_code, reason = "only components have grants"))]
pub(crate) fn declared_key_grant(manifest: &Manifest) -> Option<String> {
    let setting = manifest.declaration.as_ref()?.settings.iter().find(|it| it.name == "grant")?;
    let service = KeyService::ALL.into_iter().find(|it| setting.help.contains(it.word()))?;
    let name = hcl_string(setting.default.as_deref()?);

    let key = match service {
        KeyService::AwsKms => r#"kms_key_id = "alias/strongroom"  region = "eu-west-1""#,
        KeyService::AzureKeyVault => r#"vault_name = "my-vault"  key_name = "autounseal""#,
    };
    Some(format!("grant \"{}\" {name} {{ {key} }}", service.word()))
}
