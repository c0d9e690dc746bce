//! What a provider declares about itself, whether it is linked or loaded from a file.

use std::num::NonZeroU32;

use serde::{Deserialize, Serialize};

use crate::{Placement, Properties, Setting};

/// What the server knows about a provider before it opens the provider.
///
/// Define one constant. Return it from [`Provider::declaration`](crate::Provider::declaration),
/// and pass it to [`export!`](crate::export).
#[derive(Clone, Copy, Debug, Default, Eq, PartialEq)]
#[non_exhaustive]
pub struct Declaration {
    /// One sentence for the setup wizard. A plugin file has the description of its manifest.
    pub description: &'static str,
    /// Settings of the provider's stanza. The provider may accept further ones.
    pub settings: &'static [Setting],
    /// Properties of a storage backend.
    pub properties: Properties,
    /// Wrap mode of a seal.
    pub wrap_mode: WrapMode,
    /// Whether the server rejects a stanza with a setting that is not declared.
    pub reject_unknown_settings: bool,
    /// Maximum number of calls that run at the same time in all instances of a plugin file.
    pub max_concurrent_calls: Option<NonZeroU32>,
    /// Whether the server may go on with credentials that the service of a seal has rejected.
    pub retry_rejected_credentials: Option<bool>,
}

/// How the server uses a seal for new secrets. It unwraps the stored secrets of both modes, so a
/// new version of a provider may change its mode.
#[derive(Clone, Copy, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum WrapMode {
    /// The seal wraps the secret itself. After the error `too_large`, the server uses an envelope.
    #[default]
    Direct,
    /// The server encrypts the secret with a new 32-byte data key, and the seal wraps that key.
    Envelope,
    /// Like [`Envelope`](Self::Envelope), for a service that authenticates nobody, such as Tang.
    /// Whoever reaches the service can use the seal, so the seal never proves that a node belongs
    /// to a cluster.
    ///
    /// This is a mode and not a flag, because a server ignores an unknown flag but rejects a plugin
    /// with an unknown mode.
    Anonymous,
}

impl Declaration {
    /// Returns a declaration with the default properties and wrap mode.
    pub const fn new(description: &'static str, settings: &'static [Setting]) -> Self {
        Self {
            description,
            settings,
            properties: Properties::new(Placement::Shared),
            wrap_mode: WrapMode::Direct,
            reject_unknown_settings: false,
            max_concurrent_calls: None,
            retry_rejected_credentials: None,
        }
    }

    /// Declares the properties of a storage backend.
    #[must_use]
    pub const fn with_properties(self, properties: Properties) -> Self {
        Self { properties, ..self }
    }

    /// Declares the wrap mode of a seal.
    #[must_use]
    pub const fn with_wrap_mode(self, wrap_mode: WrapMode) -> Self {
        Self { wrap_mode, ..self }
    }

    /// Makes the server reject a stanza with a setting that is not declared.
    #[must_use]
    pub const fn rejecting_unknown_settings(self) -> Self {
        Self { reject_unknown_settings: true, ..self }
    }

    /// Limits the calls that run at the same time in a plugin file. Zero means no limit.
    #[must_use]
    pub const fn with_max_concurrent_calls(self, calls: u32) -> Self {
        Self { max_concurrent_calls: NonZeroU32::new(calls), ..self }
    }

    /// Declares whether the server may call a seal again after the error `unauthenticated`. Pass
    /// `false` if the service locks itself after a few wrong logins, as an HSM does.
    #[must_use]
    pub const fn with_retry_of_rejected_credentials(self, may_retry: bool) -> Self {
        Self { retry_rejected_credentials: Some(may_retry), ..self }
    }

    /// Returns the declared setting with this name.
    pub fn setting(&self, name: &str) -> Option<&'static Setting> {
        self.settings.iter().find(|setting| setting.name == name)
    }
}
