//! A tidy operation: its stored progress, and its steps. Each step is one commit.

use std::time::Duration;

use jiff::Timestamp;
use logical::PeekView;
use sdk::{BackgroundCall, Item, JsonSchema, Result, Seconds, View};
use serde::{Deserialize, Serialize};

use super::settings::Settings;
use crate::{
    acme,
    crl::{
        self,
        journal::{Journal, REVOKED, Revocation, SAME_SERIAL_MAX},
        revoke::issuer_of,
    },
    issuers::{Issuers, Records},
    store::{CERTS, Stored},
    x509::Certificate,
};

const RUN: Item<Run> = Item::new("tidy/run");

/// Maximum number of records that one step reads.
const STEP_RECORDS_MAX: usize = 256;
/// Total pause of one step. With a `pause_duration`, a step examines as many records as fit into
/// this time, and at least one.
const STEP_TIME: Duration = Duration::from_secs(1);
/// Longest pause. The node cancels a step after a minute.
const PAUSE_MAX: Duration = Duration::from_secs(30);
/// Number of writes that each step keeps free for the task, the progress and the journal.
const OWN_WRITES: usize = 4;

#[derive(Clone, Copy, Default, Deserialize, Eq, JsonSchema, PartialEq, Serialize)]
pub(super) enum State {
    #[default]
    Inactive,
    Running,
    Finished,
    Cancelled,
}

/// The parts of an operation, in their order.
#[derive(Clone, Copy, Default, Deserialize, Eq, Ord, PartialEq, PartialOrd, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Phase {
    #[default]
    Certificates,
    Revocations,
    Issuers,
    Acme,
}

impl Phase {
    const ALL: [Self; 4] = [Self::Certificates, Self::Revocations, Self::Issuers, Self::Acme];

    pub(super) fn message(self) -> &'static str {
        match self {
            Self::Certificates => "Tidying certificate store",
            Self::Revocations => "Tidying revoked certificates",
            Self::Issuers => "Tidying expired issuers",
            Self::Acme => "Tidying ACME accounts and orders",
        }
    }

    fn is_wanted(self, settings: &Settings) -> bool {
        match self {
            Self::Certificates => settings.tidy_cert_store || settings.tidy_invalid_certs,
            Self::Revocations => {
                settings.tidy_revoked_certs || settings.tidy_revoked_cert_issuer_associations
            }
            Self::Issuers => settings.tidy_expired_issuers,
            Self::Acme => settings.tidy_acme,
        }
    }
}

/// What a tidy operation has done to the data of ACME.
#[derive(Default, Deserialize, Serialize)]
pub(crate) struct AcmeCounts {
    /// Number of examined accounts.
    pub(crate) accounts: u64,
    pub(crate) accounts_revoked: u64,
    pub(crate) accounts_deleted: u64,
    pub(crate) orders_deleted: u64,
}

/// The size of one step, and the pause before it.
struct Pace {
    records: usize,
    pause: Duration,
}

/// The running or the last tidy operation of this cluster.
#[derive(Default, Deserialize, Serialize)]
pub(super) struct Run {
    pub(super) settings: Settings,
    pub(super) state: State,
    pub(super) phase: Phase,
    /// Name of the last record that the phase has examined.
    after: String,
    pub(super) started: Timestamp,
    /// End of this operation, or of the previous one while this one runs.
    pub(super) ended: Option<Timestamp>,
    pub(super) certificates_deleted: u64,
    pub(super) revocations_deleted: u64,
    pub(super) issuers_missing: u64,
    pub(super) acme: AcmeCounts,
}

impl Run {
    pub(super) fn new(settings: Settings, previous: Option<Self>, now: Timestamp) -> Self {
        let ended = previous.and_then(|previous| previous.ended);
        let mut run =
            Self { settings, state: State::Running, started: now, ended, ..Self::default() };
        if !run.phase.is_wanted(&run.settings) {
            run.next_phase(now);
        }
        run
    }

    pub(super) async fn load(view: &dyn View) -> Result<Option<Self>> {
        RUN.get(&view.local()).await
    }

    /// Stores the progress, and the task for the next step if work remains.
    pub(super) fn save(&self, view: &dyn View) -> Result<()> {
        if self.state == State::Running {
            add_task(view)?;
        }
        RUN.put(&view.local(), self)
    }

    pub(super) fn end(&mut self, state: State, now: Timestamp) {
        self.state = state;
        self.ended = Some(now);
    }

    fn next_phase(&mut self, now: Timestamp) {
        self.after.clear();
        match Phase::ALL.into_iter().find(|it| *it > self.phase && it.is_wanted(&self.settings)) {
            Some(next) => self.phase = next,
            None => self.end(State::Finished, now),
        }
    }

    /// Does the first step in the request, so that a small mount is tidy when the response arrives.
    pub(super) async fn begin(&mut self, call: BackgroundCall<'_>) -> Result<()> {
        let is_quick = self.phase == Phase::Certificates && self.settings.pause()?.is_zero();
        if self.state == State::Running && is_quick {
            self.advance(call).await?;
        }
        Ok(())
    }

    /// Does the local work of one step.
    async fn advance(&mut self, call: BackgroundCall<'_>) -> Result<()> {
        let next = match self.phase {
            Phase::Certificates => self.tidy_certificates(call).await?,
            Phase::Revocations => self.tidy_revocations(call).await?,
            // Issuers are shared data, so `step` removes them in a commit of their own.
            Phase::Issuers => None,
            Phase::Acme => {
                let buffer = self.settings.acme_account_safety_buffer.into();
                acme::tidy(call, buffer, &self.after, &mut self.acme).await?
            }
        };

        match next {
            Some(name) => self.after = name,
            None => self.next_phase(call.now),
        }
        Ok(())
    }

    /// Returns the size of the next step, and the sum of the pauses for its records.
    fn pace(&self) -> Result<Pace> {
        let records_max = self.settings.page_size.min(STEP_RECORDS_MAX);
        let pause = self.settings.pause()?;
        if pause.is_zero() || self.phase > Phase::Revocations {
            return Ok(Pace { records: records_max, pause: Duration::ZERO });
        }

        let records = (STEP_TIME.div_duration_f64(pause) as usize).clamp(1, records_max);
        Ok(Pace { records, pause: pause.min(PAUSE_MAX).mul_f64(records as f64) })
    }

    /// Deletes expired certificates. Returns the name after which the next step continues.
    async fn tidy_certificates(&mut self, call: BackgroundCall<'_>) -> Result<Option<String>> {
        let local = &call.view.local();
        let page = CERTS.page(local, &self.after, self.pace()?.records).await?;
        let due = sdk::read_each(&page.keys, |name| {
            due_certificate(local, name, &self.settings, call.now)
        })
        .await?;

        let mut writes_left = call.view.writes_max().saturating_sub(OWN_WRITES);
        for name in due {
            CERTS.delete(local, name)?;
            self.certificates_deleted += 1;
            writes_left = writes_left.saturating_sub(1);
            if writes_left == 0 {
                return Ok(Some(name.clone()));
            }
        }

        Ok(if page.more { page.keys.last().cloned() } else { None })
    }

    /// Deletes the revocations of expired certificates, and corrects the issuer IDs of the others.
    /// Returns the name after which the next step continues.
    async fn tidy_revocations(&mut self, call: BackgroundCall<'_>) -> Result<Option<String>> {
        let local = call.view.local();
        let settings = &self.settings;
        let issuers = Issuers::load(call.view).await?;
        let page = REVOKED.page(&local, &self.after, self.pace()?.records).await?;
        let unchecked = &PeekView(&local);
        let records = sdk::read_each(&page.keys, |name| async move {
            Ok(REVOKED.get(unchecked, name).await?.map(|it| (name, it)))
        });

        let mut next = if page.more { page.keys.last().cloned() } else { None };
        // A deletion takes at most three writes for each revocation. The last record may exceed the
        // count, because it can hold up to `SAME_SERIAL_MAX` revocations.
        let mut changes_left =
            call.view.writes_max().saturating_sub(OWN_WRITES + SAME_SERIAL_MAX) / 3;
        let mut expired = Vec::new();
        for (name, mut revocation) in records.await? {
            let count = revocation.all().count();
            let is_orphan = issuers.all.iter().all(|it| it.record.id != revocation.issuer_id);
            if settings.tidy_revoked_certs && is_expired(&revocation, settings, call.now) {
                expired.push((name, revocation));
            } else if settings.tidy_revoked_cert_issuer_associations && is_orphan {
                self.issuers_missing += 1;
                revocation.issuer_id = present_issuer_id(&issuers, &revocation)?;
                REVOKED.put(&local, name, &revocation)?;
            } else {
                continue;
            }

            changes_left = changes_left.saturating_sub(count);
            if changes_left == 0 {
                next = Some(name.clone());
                break;
            }
        }

        // Each new revocation changes the journal. Reading it last makes a conflict less likely.
        if !expired.is_empty() {
            let mut journal = Journal::load(&local).await?;
            for (name, revocation) in expired {
                journal.remove(&local, name, &revocation)?;
                CERTS.delete(&local, name)?;
                self.revocations_deleted += 1;
            }
            journal.save(&local, call.now)?;
        }
        Ok(next)
    }
}

/// Returns the name of a stored certificate if the settings ask for its deletion.
async fn due_certificate<'a>(
    local: &dyn View,
    name: &'a String,
    settings: &Settings,
    now: Timestamp,
) -> Result<Option<&'a String>> {
    let Some(value) = local.peek(&format!("certs/{name}")).await? else { return Ok(None) };
    let stored = sdk::decode::<Stored>(name, &value).ok();
    let mut is_due =
        settings.tidy_invalid_certs && stored.as_ref().is_none_or(|it| it.parse().is_err());

    let not_after = stored.map_or(i64::MAX, |stored| stored.not_after);
    if settings.tidy_cert_store && not_after < now.as_second() {
        let is_revoked = REVOKED.contains(&PeekView(local), name).await?;
        let buffer =
            if is_revoked { settings.revoked_safety_buffer() } else { settings.safety_buffer };
        is_due |= is_past(not_after, buffer, now);
    }
    Ok(is_due.then_some(name))
}

/// Reports whether all certificates of a record have been expired for the safety buffer.
fn is_expired(revocation: &Revocation, settings: &Settings, now: Timestamp) -> bool {
    let buffer = settings.revoked_safety_buffer();
    revocation.all().all(|it| is_past(it.not_after, buffer, now))
}

/// Returns the ID of an issuer that has signed the revoked certificate, or an empty string.
fn present_issuer_id(issuers: &Issuers, revocation: &Revocation) -> Result<String> {
    let certificate = Certificate::from_der(&revocation.certificate.0)?;
    let issuer = issuer_of(issuers, &certificate);
    Ok(issuer.map(|issuer| issuer.record.id.clone()).unwrap_or_default())
}

fn add_task(view: &dyn View) -> Result<()> {
    sdk::add_task(&view.local(), "tidy", &crate::Task::Crl(crl::Task::Tidy))
}

/// Reports whether something expired more than `buffer` ago.
fn is_past(not_after: i64, buffer: Seconds, now: Timestamp) -> bool {
    not_after.saturating_add_unsigned(buffer.0) < now.as_second()
}

/// Deletes the expired issuers, and reports whether there were any.
async fn remove_issuers(call: BackgroundCall<'_>, buffer: Seconds) -> Result<bool> {
    let issuers = Issuers::load(call.view).await?;
    let others = issuers.all.iter().filter(|issuer| issuer.record.id != issuers.default_id);
    let expired: Vec<_> =
        others.filter(|issuer| is_past(issuer.certificate.not_after, buffer, call.now)).collect();
    if expired.is_empty() {
        return Ok(false);
    }

    let mut records = Records::load(call.view).await?;
    for issuer in expired {
        records.remove_issuer(&issuer.record.id);

        let mount = call.mount.path.clone();
        let id = issuer.record.id.clone();
        let log = move || tracing::info!(mount, issuer = id, "tidy has deleted an expired issuer");
        call.view.on_commit(Box::new(log));
    }
    records.save(call.view, call.now)?;
    Ok(true)
}

/// Does the next step of the running operation.
pub(crate) async fn step(call: BackgroundCall<'_>) -> Result<()> {
    let Some(mut run) = Run::load(call.view).await?.filter(|run| run.state == State::Running)
    else {
        return Ok(());
    };

    let pause = run.pace()?.pause;
    if !pause.is_zero() {
        tokio::time::sleep(pause).await;
    }

    // Issuers are shared data, so this commit leaves the local progress and the task as they were.
    // The next step finds no expired issuer and continues.
    if run.phase == Phase::Issuers
        && call.is_primary
        && remove_issuers(call, run.settings.issuer_safety_buffer).await?
    {
        return add_task(call.view);
    }

    run.advance(call).await?;
    run.save(call.view)
}
