//! The settings of CRLs and OCSP: `config/crl`.

use sdk::{
    Changes, Context, DurationText, Error, Item, JsonSchema, Nothing, Reply, Result, Routes, View,
};
use serde::{Deserialize, Serialize};

use super::journal::Journal;
use crate::Pki;

const CONFIG: Item<Config> = Item::new("config/crl");

/// Longest validity of a CRL or an OCSP response: 100 years.
const SECONDS_MAX: i64 = 100 * 365 * 24 * 3600;

#[derive(Clone, Deserialize, JsonSchema, PartialEq, Serialize)]
#[serde(default)]
pub(super) struct Config {
    /// How long a CRL is valid.
    expiry: DurationText,
    /// Whether to serve empty CRLs. Revocations are still recorded.
    pub(super) disable: bool,
    /// Whether the OCSP responder is disabled.
    pub(super) ocsp_disable: bool,
    /// How long an OCSP response is valid. With 0, a response has no next update time.
    ocsp_expiry: DurationText,
    /// Whether CRLs are rebuilt according to auto_rebuild_grace_period. Otherwise they are rebuilt
    /// halfway through their validity period.
    auto_rebuild: bool,
    /// How long before its expiry a CRL is rebuilt.
    auto_rebuild_grace_period: DurationText,
    /// Whether delta CRLs list the recent revocations. Requires auto_rebuild.
    pub(super) enable_delta: bool,
    /// Has no effect, because a delta CRL contains each revocation immediately.
    delta_rebuild_interval: DurationText,
    /// Whether expired certificates can be revoked.
    pub(super) allow_expired_cert_revocation: bool,
    /// Number of revoked certificates above which a revocation returns a warning, or -1 for none.
    pub(super) max_crl_entries: i64,
    /// Must be false. Each cluster revokes only the certificates that it knows or is given.
    cross_cluster_revocation: bool,
    /// Must be false. Each cluster has its own CRLs.
    unified_crl: bool,
    /// Must be false.
    unified_crl_on_existing_paths: bool,
}

impl Default for Config {
    fn default() -> Self {
        let duration = |text: &str| DurationText(text.to_owned());
        Self {
            expiry: duration("72h"),
            disable: false,
            ocsp_disable: false,
            ocsp_expiry: duration("12h"),
            auto_rebuild: false,
            auto_rebuild_grace_period: duration("12h"),
            enable_delta: false,
            delta_rebuild_interval: duration("15m"),
            allow_expired_cert_revocation: false,
            max_crl_entries: 100_000,
            cross_cluster_revocation: false,
            unified_crl: false,
            unified_crl_on_existing_paths: false,
        }
    }
}

impl Config {
    pub(super) async fn load(view: &dyn View) -> Result<Self> {
        CONFIG.get_or_default(view).await
    }

    /// Returns the validity of a CRL in seconds.
    pub(super) fn expiry(&self) -> Result<i64> {
        seconds("expiry", &self.expiry)
    }

    /// Returns the validity of an OCSP response in seconds.
    pub(super) fn ocsp_expiry(&self) -> Result<i64> {
        seconds("ocsp_expiry", &self.ocsp_expiry)
    }

    /// Returns the seconds after which an unchanged CRL is renewed. The result is at least 1.
    pub(super) fn renewal_interval(&self) -> Result<i64> {
        let expiry = self.expiry()?;
        let remaining = if self.auto_rebuild { self.grace_period()? } else { expiry / 2 };
        Ok((expiry - remaining).max(1))
    }

    fn grace_period(&self) -> Result<i64> {
        seconds("auto_rebuild_grace_period", &self.auto_rebuild_grace_period)
    }

    fn validate(&self) -> Result<()> {
        let expiry = self.expiry()?;
        let grace_period = self.grace_period()?;
        let delta_interval = seconds("delta_rebuild_interval", &self.delta_rebuild_interval)?;
        self.ocsp_expiry()?;

        let problem = if expiry == 0 {
            "expiry must be greater than zero"
        } else if self.auto_rebuild && grace_period >= expiry {
            "auto_rebuild_grace_period must be strictly shorter than CRL expiry"
        } else if self.enable_delta && delta_interval >= expiry {
            "delta_rebuild_interval must be strictly shorter than CRL expiry"
        } else if self.enable_delta && !self.auto_rebuild {
            "Delta CRLs cannot be enabled when auto rebuilding is disabled; set auto_rebuild too"
        } else if self.unified_crl || self.unified_crl_on_existing_paths {
            "unified_crl is not supported; publish the CRL of each cluster, or combine the CRLs \
             with resign-crls"
        } else if self.cross_cluster_revocation {
            "cross_cluster_revocation is not supported; revoke a certificate on the cluster that \
             issued it"
        } else {
            return Ok(());
        };
        Err(Error::invalid(problem))
    }
}

/// Parses the duration in the parameter `field`, which is between zero and 100 years.
pub(super) fn seconds(field: &str, text: &DurationText) -> Result<i64> {
    let parsed = logical::duration::seconds(&text.0).ok();
    parsed.filter(|seconds| (0..=SECONDS_MAX).contains(seconds)).ok_or_else(|| {
        Error::invalid(format!(
            "given {field} could not be decoded: give a duration such as \"72h\", between 0 and \
             100 years"
        ))
    })
}

pub(super) fn routes(routes: &mut Routes<Pki>) {
    routes.at("config/crl", "Configures CRLs and OCSP.").read(read).write(write);
}

async fn read(_: &Pki, cx: Context<'_>, _: Nothing) -> Result<Reply<Config>> {
    Reply::new(&Config::load(cx.view).await?)
}

async fn write(_: &Pki, cx: Context<'_>, changes: Changes<Config>) -> Result<Reply<Config>> {
    let before = Config::load(cx.view).await?;
    let mut config = changes.ignoring_empty(&["expiry"]).apply(Some(&before))?;
    // Vault ignores these values, and Terraform sends 0 for an unset field.
    if config.max_crl_entries == 0 || config.max_crl_entries < -1 {
        config.max_crl_entries = before.max_crl_entries;
    }
    config.validate()?;

    CONFIG.put(cx.view, &config)?;
    // Saving raises the version of the shared journal, which gives all CRLs a new number.
    Journal::load(cx.view).await?.save(cx.view, cx.now)?;

    Reply::new(&config)
}
