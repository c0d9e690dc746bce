//! The configuration of a mount: the tenant, and the identity of the server.

use cloud::Retries;
use sdk::{
    Changes, Context, Error, Item, JsonSchema, NoAutomation, Nothing, Reply, Result, Seconds,
    Sensitive, WithUnset, WriteTarget,
};
use serde::{Deserialize, Serialize};

use crate::{Azure, roles, tenant::Tenant};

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

    pub(crate) fn retries(&self) -> Retries {
        Retries {
            count: u32::try_from(self.max_retries).unwrap_or(0).min(RETRIES_MAX),
            delay: self.retry_delay.into(),
            delay_max: self.max_retry_delay.into(),
            ..Retries::default()
        }
    }
}

pub(crate) async fn exists(_: &Azure, target: WriteTarget<'_>, _: Nothing) -> Result<bool> {
    Ok(CONFIG.get(target.view).await?.is_some())
}

pub(crate) async fn read(
    _: &Azure,
    cx: Context<'_>,
    _: Nothing,
) -> Result<Reply<WithUnset<Config, NoAutomation>>> {
    let nanoseconds = |delay: Seconds| Seconds(delay.0.saturating_mul(1_000_000_000));
    let shown = CONFIG.get(cx.view).await?.map(|config| Config {
        retry_delay: nanoseconds(config.retry_delay),
        max_retry_delay: nanoseconds(config.max_retry_delay),
        ..config
    });
    Reply::found(shown.map(WithUnset::new))
}

pub(crate) async fn write(_: &Azure, cx: Context<'_>, changes: Changes<Config>) -> Result<Reply> {
    let unsupported = ["identity_token_audience", "rotation_period", "rotation_schedule"];
    sdk::refuse_parameters(&cx.request.data, &unsupported)?;
    let mut reply = sdk::ignore_automation(&cx.request.data);
    let config = changes.apply(CONFIG.get(cx.view).await?.as_ref())?;
    config.check_delays()?;
    // This checks the settings, and asks no other system.
    let tenant = Tenant::new(config.clone())?;
    if roles::any_binds_resource(cx.view).await? {
        reply = tenant.check_for_places(cx.mount, reply)?;
    }
    CONFIG.put(cx.view, &config)?;
    Ok(reply)
}

pub(crate) async fn delete(_: &Azure, cx: Context<'_>, _: Nothing) -> Result<Reply> {
    CONFIG.delete(cx.view)?;
    Ok(Reply::none())
}

pub(crate) async fn rotate(_: &Azure, _: Context<'_>, _: Nothing) -> Result<Reply> {
    Err(Error::invalid("rotate-root is not supported; write a new client_secret to config"))
}
