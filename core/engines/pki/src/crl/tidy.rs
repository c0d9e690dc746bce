//! The endpoints that start, watch and cancel the removal of expired data.
//!
//! Each cluster tidies its own data. The progress is stored, so an operation continues after a
//! restart or a failover.

mod run;
mod settings;

use std::{collections::BTreeMap, sync::OnceLock};

use jiff::Timestamp;
use logical::is_ahead;
use metrics::Gauge;
use sdk::{
    BackgroundCall, Changes, Collection, Context, Error, Item, JsonSchema, Nothing, Outcome,
    Record, Reply, Result, Routes, Seconds, View, Writes,
};
use serde::Serialize;
use serde_json::Value;

pub(crate) use self::run::{AcmeCounts, step};
use self::{
    run::{Run, State},
    settings::{AutoTidy, OPERATIONS, Settings},
};
use super::journal::{PAGE_NAMES, REVOKED};
use crate::{Pki, store::CERTS};

const AUTO_TIDY: Item<AutoTidy> = Item::new("config/auto-tidy");

/// The settings that `tidy-status` repeats. Before the first operation, it shows them as `null`.
#[derive(JsonSchema, Serialize)]
#[serde(transparent)]
struct ShownSettings(BTreeMap<String, Value>);

/// The state of the last tidy operation. Before the first one, most fields are `null`.
#[derive(Default, JsonSchema, Serialize)]
struct Status {
    /// "Inactive", "Running", "Finished" or "Cancelled".
    state: State,
    /// Current step of the running operation.
    message: Option<&'static str>,
    /// Always null. The server logs a failed step and retries it.
    error: Option<String>,
    /// Start of the operation.
    time_started: Option<String>,
    /// End of the operation.
    time_finished: Option<String>,
    /// End time of the last operation. The auto-tidy interval starts from this time.
    last_auto_tidy_finished: Option<String>,
    /// UUID of the mount.
    internal_backend_uuid: String,
    /// Number of deleted certificates.
    cert_store_deleted_count: Option<u64>,
    /// Number of deleted revocations.
    revoked_cert_deleted_count: Option<u64>,
    /// Number of revocations whose issuer ID was unknown.
    missing_issuer_cert_count: Option<u64>,
    /// Number of examined ACME accounts.
    total_acme_account_count: Option<u64>,
    /// Number of revoked ACME accounts.
    acme_account_revoked_count: Option<u64>,
    /// Number of deleted ACME accounts.
    acme_account_deleted_count: Option<u64>,
    /// Number of deleted ACME orders.
    acme_orders_deleted_count: Option<u64>,
    /// Always 0, because this data is not stored.
    cert_metadata_deleted_count: Option<u64>,
    /// Always 0, because this data is not stored.
    cmpv2_nonce_deleted_count: Option<u64>,
    /// Always 0, because this data is not stored.
    cross_revoked_cert_deleted_count: Option<u64>,
    /// Always 0, because this data is not stored.
    revocation_queue_deleted_count: Option<u64>,
    /// Number of stored certificates, with maintain_stored_certificate_counts.
    current_cert_store_count: Option<u32>,
    /// Number of revoked certificates, with maintain_stored_certificate_counts.
    current_revoked_cert_count: Option<u32>,
}

#[derive(JsonSchema, Serialize)]
struct Report {
    #[serde(flatten)]
    status: Status,
    #[serde(flatten)]
    settings: ShownSettings,
}

pub(super) fn routes(routes: &mut Routes<Pki>) {
    routes
        .at("tidy", "Starts a tidy operation, which deletes expired data.")
        .write(start)
        .writes(Writes::Local)
        // Tidy frees space, so it may use the space that a full storage backend keeps in reserve.
        .using_reserve();
    routes.at("tidy-status", "Returns the state of the last tidy operation.").read(status);
    routes
        .at("tidy-cancel", "Cancels the running tidy operation.")
        .write(cancel)
        .writes(Writes::Local)
        .using_reserve();
    routes
        .at("config/auto-tidy", "Configures automatic tidy operations.")
        .read(read_config)
        .write(write_config);
}

async fn start(_: &Pki, cx: Context<'_>, mut settings: Settings) -> Result<Reply> {
    settings.validate()?;
    let last = Run::load(cx.view).await?;
    if last.as_ref().is_some_and(|run| run.state == State::Running) {
        return Ok(Reply::warning("Tidy operation already in progress."));
    }

    let warning = if settings.has_operation() {
        "Tidy operation successfully started. Read tidy-status for its progress.".into()
    } else {
        format!("Manual tidy requested but no tidy operations were set. Set {OPERATIONS}.")
    };
    let mut run = Run::new(settings, last, cx.now);
    // The request may write only local data, so its first step runs as on a secondary.
    let call = BackgroundCall { mount: cx.mount, view: cx.view, now: cx.now, is_primary: false };
    run.begin(call).await?;
    run.save(cx.view)?;

    Ok(Reply::warning(warning).with_outcome(Outcome::Accepted))
}

async fn cancel(_: &Pki, cx: Context<'_>, _: Nothing) -> Result<Reply<Report>> {
    let Some(mut run) = Run::load(cx.view).await?.filter(|run| run.state == State::Running) else {
        return Ok(Reply::warning(
            "Tidy operation cannot be cancelled as none is currently running.",
        ));
    };

    run.end(State::Cancelled, cx.now);
    run.save(cx.view)?;
    Reply::new(&report(&cx, Some(run))?)
}

async fn status(_: &Pki, cx: Context<'_>, _: Nothing) -> Result<Reply<Report>> {
    // The progress changes with each step. A standby would have to rerun a checked read each time,
    // so this read is unchecked.
    let mut report = report(&cx, Run::load(&logical::PeekView(cx.view)).await?)?;
    if AUTO_TIDY.get(cx.view).await?.is_some_and(|it| it.maintain_stored_certificate_counts) {
        report.status.current_cert_store_count = Some(count(cx.view, CERTS).await?);
        report.status.current_revoked_cert_count = Some(count(cx.view, REVOKED).await?);
    }
    Reply::new(&report)
}

fn report(cx: &Context<'_>, run: Option<Run>) -> Result<Report> {
    let settings = run.as_ref().map(|run| run.settings.clone().shown()).unwrap_or_default();
    let settings = serde_json::to_value(settings).and_then(serde_json::from_value);
    let mut settings = ShownSettings(settings.map_err(Error::internal)?);

    let inactive = Status { internal_backend_uuid: cx.mount.uuid.clone(), ..Status::default() };
    let Some(run) = run else {
        settings.0.values_mut().for_each(|value| *value = Value::Null);
        return Ok(Report { status: inactive, settings });
    };

    let is_running = run.state == State::Running;
    let ended = run.ended.map(|it| it.to_string());
    let status = Status {
        state: run.state,
        message: is_running.then(|| run.phase.message()),
        time_started: Some(run.started.to_string()),
        time_finished: if is_running { None } else { ended.clone() },
        last_auto_tidy_finished: ended,
        cert_store_deleted_count: Some(run.certificates_deleted),
        revoked_cert_deleted_count: Some(run.revocations_deleted),
        missing_issuer_cert_count: Some(run.issuers_missing),
        total_acme_account_count: Some(run.acme.accounts),
        acme_account_revoked_count: Some(run.acme.accounts_revoked),
        acme_account_deleted_count: Some(run.acme.accounts_deleted),
        acme_orders_deleted_count: Some(run.acme.orders_deleted),
        cert_metadata_deleted_count: Some(0),
        cmpv2_nonce_deleted_count: Some(0),
        cross_revoked_cert_deleted_count: Some(0),
        revocation_queue_deleted_count: Some(0),
        ..inactive
    };
    Ok(Report { status, settings })
}

/// Counts the local records of a collection. A stored counter would make all issuing requests conflict.
async fn count<T: Record>(view: &dyn View, records: Collection<T>) -> Result<u32> {
    let mut total = 0;
    let mut after = String::new();
    loop {
        let mut page = records.page(&view.local(), &after, PAGE_NAMES).await?;
        total += page.keys.len();
        match page.keys.pop() {
            Some(last) if page.more => after = last,
            _ => return Ok(u32::try_from(total).unwrap_or(u32::MAX)),
        }
    }
}

async fn read_config(_: &Pki, cx: Context<'_>, _: Nothing) -> Result<Reply<AutoTidy>> {
    show_config(AUTO_TIDY.get_or_default(cx.view).await?)
}

async fn write_config(
    _: &Pki,
    cx: Context<'_>,
    changes: Changes<AutoTidy>,
) -> Result<Reply<AutoTidy>> {
    let mut config = changes.apply(AUTO_TIDY.get(cx.view).await?.as_ref())?;
    config.validate()?;
    AUTO_TIDY.put(cx.view, &config)?;
    show_config(config)
}

fn show_config(mut config: AutoTidy) -> Result<Reply<AutoTidy>> {
    config.settings = config.settings.shown();
    Reply::new(&config)
}

/// The metrics with the numbers of stored and of revoked certificates.
#[derive(Default)]
pub(crate) struct CountGauges(OnceLock<[Gauge; 2]>);

impl CountGauges {
    fn set(&self, mount_uuid: &str, counts: [u32; 2]) {
        let gauge = |what| metrics::gauge!(format!("vault.secrets.pki.{mount_uuid}.{what}"));
        let names = ["total_certificates_stored", "total_revoked_certificates_stored"];
        let gauges = self.0.get_or_init(|| names.map(gauge));
        gauges.iter().zip(counts).for_each(|(gauge, count)| gauge.set(count));
    }

    /// Withdraws the metrics. The server leaves out a gauge that is not a number.
    pub(crate) fn clear(&self) {
        self.0.get().into_iter().flatten().for_each(|gauge| gauge.set(f64::NAN));
    }
}

/// Publishes the numbers of certificates, and starts the automatic tidy operation if it is due.
pub(super) async fn periodic(gauges: &CountGauges, call: BackgroundCall<'_>) -> Result<()> {
    let Some(config) = AUTO_TIDY.get(call.view).await? else { return Ok(()) };
    if config.publish_stored_certificate_count_metrics {
        let stored = count(call.view, CERTS).await?;
        let revoked = count(call.view, REVOKED).await?;
        gauges.set(&call.mount.uuid, [stored, revoked]);
    } else {
        gauges.clear();
    }

    if !config.enabled {
        return Ok(());
    }
    let last = Run::load(call.view).await?;
    if last.as_ref().is_none_or(|last| is_next_due(last, config.interval_duration, call.now)) {
        Run::new(config.settings, last, call.now).save(call.view)?;
    }
    Ok(())
}

/// Reports whether the last operation ended at least `interval` ago, or at a time far in the future.
fn is_next_due(last: &Run, interval: Seconds, now: Timestamp) -> bool {
    if last.state == State::Running {
        return false;
    }
    let Some(ended) = last.ended else { return true };

    let age = now.duration_since(ended).as_secs().max(0).unsigned_abs();
    age >= interval.0 || is_ahead(ended, now)
}
