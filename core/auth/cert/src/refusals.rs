//! The log of refused certificates. The client gets no cause, because it would reveal the roles.

use jiff::Timestamp;
use parking_lot::Mutex;
use x509::Certificate;

/// Maximum number of lines of a mount in one minute. Anybody can cause a refusal.
const LINES_MAX: usize = 60;
/// Maximum number of roles whose causes one line names.
const CAUSES_MAX: usize = 4;

/// The present minute, and the number of refusals in it.
#[derive(Default)]
pub(crate) struct RefusalLog(Mutex<(i64, usize)>);

impl RefusalLog {
    /// Logs why the roles that were tried have refused a certificate.
    pub(crate) fn write(&self, mount: &str, own: &Certificate, causes: &[String], now: Timestamp) {
        let mut text = causes.get(..CAUSES_MAX).unwrap_or(causes).join(". ");
        if causes.is_empty() {
            text = "no role trusts it or its issuer; check the name of the role, and that the \
                    client sends its intermediate certificates"
                .to_owned();
        }
        let (subject, issuer) = (own.subject.label(), own.issuer.label());
        let line = format!("{mount} refused the certificate {subject:?} of {issuer:?}: {text}");
        match self.count(now.as_second() / 60) <= LINES_MAX {
            true => tracing::info!("{line}"),
            false => tracing::debug!("{line}"),
        }
    }

    fn count(&self, minute: i64) -> usize {
        let mut state = self.0.lock();
        *state = (minute, if state.0 == minute { state.1 + 1 } else { 1 });
        state.1
    }
}
