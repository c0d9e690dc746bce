//! The configuration of a mount: the tenant, and the identity of the server.

use cloud::Retries;
use sdk::{Error, Item, JsonSchema, Result, Seconds, Sensitive};
use serde::{Deserialize, Serialize};

pub(crate) const CONFIG: Item<Config> = Item::new("config");
/// Maximum of `max_retries`.
const RETRIES_MAX: u32 = 10;
/// Maximum of the delays between retries.
const DELAY_MAX: Seconds = Seconds(3600);

#[derive(Clone, Deserialize, JsonSchema, PartialEq, Serialize)]
#[serde(default)]
pub(crate) struct Config {
    /// Tenant ID or domain. The default is the `AZURE_TENANT_ID` environment variable.
    #[schemars(extend("x-ignores-null" = true))]
    pub(crate) tenant_id: String,
    /// Audience that tokens must have. The default is the `AZURE_AD_RESOURCE` environment variable.
    #[schemars(extend("x-ignores-null" = true))]
    pub(crate) resource: String,
    /// Name of the cloud. The default is the `AZURE_ENVIRONMENT` environment variable, or
    /// `AzurePublicCloud`.
    pub(crate) environment: String,
    /// Client ID of the application or managed identity that the server uses to read resources.
    pub(crate) client_id: String,
    /// Client secret. Without it, the server uses its managed or workload identity.
    pub(crate) client_secret: Sensitive,
    /// Maximum retries of a Resource Manager or token request after a transient error.
    max_retries: i64,
    /// Delay before the first retry. A read returns nanoseconds, as in Vault.
    retry_delay: Seconds,
    /// Maximum delay between retries. A read returns nanoseconds, as in Vault.
    max_retry_delay: Seconds,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            tenant_id: String::new(),
            resource: String::new(),
            environment: String::new(),
            client_id: String::new(),
            client_secret: Sensitive::default(),
            max_retries: 3,
            retry_delay: Seconds(4),
            max_retry_delay: Seconds(60),
        }
    }
}

impl Config {
    pub(crate) fn check_delays(&self) -> Result<()> {
        if self.retry_delay.max(self.max_retry_delay) > DELAY_MAX {
            return Err(Error::invalid("retry_delay and max_retry_delay can be at most 1h"));
        }
        Ok(())
    }

    /// Returns the rules for retries. A negative `max_retries` turns them off.
    pub(crate) fn retries(&self) -> Retries {
        Retries {
            count: u32::try_from(self.max_retries).unwrap_or(0).min(RETRIES_MAX),
            delay: self.retry_delay.into(),
            delay_max: self.max_retry_delay.into(),
            ..Retries::default()
        }
    }

    /// Returns the configuration as a read shows it.
    pub(crate) fn with_delays_in_nanoseconds(self) -> Self {
        let nanoseconds = |delay: Seconds| Seconds(delay.0.saturating_mul(1_000_000_000));
        Self {
            retry_delay: nanoseconds(self.retry_delay),
            max_retry_delay: nanoseconds(self.max_retry_delay),
            ..self
        }
    }
}
