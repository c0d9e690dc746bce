//! Logs why a certificate was refused. The client is not told, because that would reveal the roles.

use jiff::Timestamp;
use parking_lot::Mutex;
use x509::Certificate;

/// Maximum number of lines at the level `info` per mount and minute, because anybody can cause a
/// refusal. Further lines have the level `debug`.
const LINES_MAX: usize = 60;
/// Maximum number of roles whose causes one line names.
const CAUSES_MAX: usize = 4;

#[derive(Default)]
pub(crate) struct RefusalLog(Mutex<Window>);

/// The present minute, and the number of refusals in it.
#[derive(Default)]
struct Window {
    minute: i64,
    refusals: usize,
}

impl RefusalLog {
    /// Logs why the roles that were tried have refused a certificate.
    pub(crate) fn write(
        &self,
        mount: &str,
        certificate: &Certificate,
        causes: &[String],
        now: Timestamp,
    ) {
        let mut text = causes.get(..CAUSES_MAX).unwrap_or(causes).join(". ");
        if causes.is_empty() {
            text = "no role trusts it or its issuer; check the name of the role, and that the \
                    client sends its intermediate certificates"
                .to_owned();
        }

        let subject = certificate.subject.label();
        let issuer = certificate.issuer.label();
        let line = format!("{mount} refused the certificate {subject:?} of {issuer:?}: {text}");
        if self.count(now.as_second() / 60) <= LINES_MAX {
            tracing::info!("{line}");
        } else {
            tracing::debug!("{line}");
        }
    }

    /// Counts a refusal, and returns the number of refusals in its minute.
    fn count(&self, minute: i64) -> usize {
        let mut window = self.0.lock();
        if window.minute != minute {
            *window = Window { minute, refusals: 0 };
        }
        window.refusals += 1;
        window.refusals
    }
}
