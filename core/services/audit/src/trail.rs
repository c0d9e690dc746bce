//! The audit broker, which writes entries to all devices, and the audit trail of one request.

use std::{
    pin::pin,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Instant,
};

use arc_swap::ArcSwap;
use logical::{Clock, Error, Result, unless_abandoned};
use tokio::sync::{Semaphore, SemaphorePermit};

use crate::{
    AuditedRequest, AuditedResult, DeviceRestrictions,
    delivery::{Delivery, OnStall, unless_stalled},
    device::{STALL_TIME, stalled},
    entry::{EntryFormat, Headers, SharedFields},
    open_device::OpenDevice,
};

#[cfg(test)]
mod tests;

/// Maximum number of read requests whose request entries are being written. Further read requests
/// wait before any device has their entry, so they can be cancelled without leaving an incomplete
/// trail.
const READS_MAX: usize = 512;

/// All audit devices of a node.
pub struct Broker {
    pub(crate) state: Arc<ArcSwap<State>>,
    pub(crate) clock: Clock,
    /// Restrictions on audit devices that clients enable.
    pub(crate) restrictions: DeviceRestrictions,
    fails_on_stall: AtomicBool,
    meters: Arc<Meters>,
}

/// Metrics of the audit logging of requests and responses.
struct Meters {
    request: Meter,
    response: Meter,
}

struct Meter {
    milliseconds: metrics::Histogram,
    failures: metrics::Counter,
}

/// Audit devices and audited headers in use.
pub(crate) struct State {
    pub devices: Vec<Arc<OpenDevice>>,
    pub headers: Arc<Headers>,
    /// Each state has its own permits, because reads that hang in a replaced device keep theirs.
    reads: Semaphore,
}

impl Default for State {
    fn default() -> Self {
        Self::new(Vec::new(), Arc::default())
    }
}

impl State {
    pub(crate) fn new(devices: Vec<Arc<OpenDevice>>, headers: Arc<Headers>) -> Self {
        Self { devices, headers, reads: Semaphore::new(READS_MAX) }
    }

    /// Waits until a read may write its request entry. Fails if its client leaves meanwhile.
    async fn admit_read(&self) -> Result<SemaphorePermit<'_>> {
        let permit = async { self.reads.acquire().await.map_err(Error::internal) };
        unless_abandoned(true, pin!(permit)).await
    }
}

impl Broker {
    /// Creates a broker without audit devices, which accepts every request. `restrictions`
    /// restricts the devices that clients enable.
    pub fn new(clock: Clock, restrictions: DeviceRestrictions) -> Self {
        let meters = Arc::new(Meters {
            request: Meter {
                milliseconds: metrics::histogram!("vault.audit.log_request"),
                failures: metrics::counter!("vault.audit.log_request_failure"),
            },
            response: Meter {
                milliseconds: metrics::histogram!("vault.audit.log_response"),
                failures: metrics::counter!("vault.audit.log_response_failure"),
            },
        });
        let fails_on_stall = AtomicBool::new(false);
        Self { state: Arc::default(), clock, restrictions, fails_on_stall, meters }
    }

    /// Makes an entry fail instead of waiting, if only a stalled file could still accept it. A
    /// standby calls this, because it can forward the request.
    pub fn fail_on_stall(&self) {
        self.fails_on_stall.store(true, Relaxed);
    }

    /// Writes the audit entry of a request. `error` is the reason why the request will be refused,
    /// if there is one.
    ///
    /// Returns an error if no device accepted the entry. The request must not be executed then.
    pub async fn open(&self, info: &AuditedRequest<'_>, error: Option<&Error>) -> Result<Trail> {
        let state = self.state.load_full();
        if state.devices.is_empty() {
            return Ok(Trail { open: None });
        }

        let _permit = if !info.operation.reads() {
            None
        } else if let Ok(permit) = state.reads.try_acquire() {
            Some(permit)
        } else {
            Some(Box::pin(state.admit_read()).await?)
        };

        let began = Instant::now();
        let now = self.clock.now();
        let on_stall =
            if self.fails_on_stall.load(Relaxed) { OnStall::Fail } else { OnStall::Wait };
        let mut delivery = Delivery::new(&info.request.id, state.devices.len(), on_stall);
        let mut entries = Vec::with_capacity(state.devices.len());
        for opened in &state.devices {
            let parts = opened.format.shared_fields(info, &state.headers);
            let entry = opened.format.request(info, &parts, error, now);
            delivery.write(opened, entry).await;
            entries.push((Arc::clone(opened), parts));
        }

        let accepted = delivery.finish().await;
        self.meters.request.record(began, accepted);
        if !accepted {
            return Err(Error::io(NOT_LOGGED, "no audit device accepted the request entry"));
        }

        let open = OpenTrail {
            id: info.request.id.clone(),
            entries,
            headers: Arc::clone(&state.headers),
            retried: false,
            on_stall,
            clock: self.clock.clone(),
            meters: Arc::clone(&self.meters),
        };
        Ok(Trail { open: Some(open) })
    }

    /// Reopens the audit files after log rotation, and retries devices that could not be opened.
    pub async fn reopen(&self) {
        for opened in &self.state.load_full().devices {
            let reopened =
                unless_stalled(&*opened.device, STALL_TIME, opened.device.reopen()).await;
            if let Err(error) = reopened.unwrap_or_else(|| Err(stalled())) {
                tracing::error!(
                    device = opened.record.path,
                    %error,
                    "cannot reopen an audit device; if it has an open file, it keeps writing to \
                     that file"
                );
            }
        }
    }
}

/// The error text for clients if no device accepts an entry. It is the same for valid and invalid
/// tokens, so that nobody can test a token without leaving an entry.
const NOT_LOGGED: &str = "the audit log cannot be written";

/// Audit trail of one request, from the request entry to the response entry.
#[must_use = "a trail must be closed, whatever the result of the request"]
pub struct Trail {
    /// State that the response's audit entry needs. `None` if the trail is closed, or if there are
    /// no audit devices.
    open: Option<OpenTrail>,
}

struct OpenTrail {
    id: String,
    entries: Vec<(Arc<OpenDevice>, SharedFields)>,
    headers: Arc<Headers>,
    /// Whether the audited request was retried, so that `entries` may hold an outdated
    /// authorization decision.
    retried: bool,
    on_stall: OnStall,
    clock: Clock,
    meters: Arc<Meters>,
}

impl Trail {
    /// Marks the audited request as retried. The response's audit entry then contains the
    /// authorization decision passed to [`Trail::close`], which may differ from that of the request
    /// entry.
    pub fn retried(&mut self) {
        if let Some(open) = &mut self.open {
            open.retried = true;
        }
    }

    /// Writes the audit entry of a response.
    ///
    /// Returns an error if no device accepted the entry. The response must not be sent then.
    pub async fn close(
        mut self,
        info: &AuditedRequest<'_>,
        outcome: &AuditedResult<'_>,
    ) -> Result<()> {
        let Some(open) = &self.open else { return Ok(()) };

        let began = Instant::now();
        let now = open.clock.now();
        let mut delivery = Delivery::new(&open.id, open.entries.len(), open.on_stall);
        for (opened, parts) in &open.entries {
            let parts = match open.retried {
                true => &opened.format.shared_fields(info, &open.headers),
                false => parts,
            };
            let entry = opened.format.response(info, parts, outcome, now);
            delivery.write(opened, entry).await;
        }

        let accepted = delivery.finish().await;
        open.meters.response.record(began, accepted);

        // The trail closes only here, so that `drop` also logs a call that is cancelled.
        self.open = None;
        match accepted {
            true => Ok(()),
            false => Err(Error::io(NOT_LOGGED, "no audit device accepted the response entry")),
        }
    }

    /// Closes the trail of a request that a standby forwards. The active node writes its own
    /// entries, so the request may continue even if no device accepts this one. For that reason,
    /// the call does not ask `Delivery::finish` for the result.
    pub async fn close_as_forwarded(mut self) {
        let Some(open) = self.open.take() else { return };

        let now = open.clock.now();
        let mut delivery = Delivery::new(&open.id, open.entries.len(), open.on_stall);
        for (opened, parts) in &open.entries {
            delivery.write(opened, EntryFormat::forwarded(parts, now)).await;
        }
    }
}

impl Drop for Trail {
    fn drop(&mut self) {
        if let Some(open) = &self.open {
            tracing::error!(
                request = open.id,
                "a request ended without an audit response entry, so the audit log does not show \
                 its result"
            );
        }
    }
}

impl Meter {
    /// Records the duration of an audit write, and whether the entry was lost.
    fn record(&self, began: Instant, accepted: bool) {
        self.milliseconds.record(began.elapsed().as_secs_f64() * 1000.0);
        self.failures.increment(u64::from(!accepted));
    }
}
