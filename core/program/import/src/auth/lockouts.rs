//! Users who are locked out after failed logins. The source stores them outside their mount.

use std::io::Read as _;

use flate2::read::GzDecoder;
use jiff::Timestamp;
use logical::View;

use crate::{Error, Result, part::Part, report::ItemKind};

/// Maximum length of the number in an entry.
const TEXT_BYTES_MAX: u64 = 64;

/// Calls `lock` with the name of each locked-out user of a mount, and the time of the last failure.
pub(super) async fn convert(
    part: &Part<'_>,
    lock: fn(&dyn View, &str, Timestamp) -> logical::Result<()>,
) -> Result {
    // `locked` reads from the namespace's folder of locked users instead of the mount's folder.
    let (namespace, _) = part.from.rsplit_once("auth/").unwrap_or_default();
    let locked = Part { from: format!("{namespace}core/login/lockedUsers/"), ..part.clone() };
    let accessor = &part.mount.accessor;

    // Vault has the ID of the namespace in the key, and OpenBao does not.
    for folder in [format!("{}/{accessor}/", part.namespace.id), format!("{accessor}/")] {
        for name in locked.names(&folder) {
            let name = name?;
            // The name stays out of the report: it may be a role ID, or a mistyped password.
            part.item("locked-users", ItemKind::LockedOutUser, async |target| {
                let value = locked.get(&format!("{folder}{name}"))?.unwrap_or_default();
                let last =
                    parse_time(&value).ok_or_else(|| Error::item("its time is not readable"))?;
                Ok(lock(target.view, &name, last)?)
            })
            .await?;
        }
    }
    Ok(())
}

/// Parses the time of the last failed login: seconds since 1970, as text. A value that begins with
/// `G` is compressed with gzip.
fn parse_time(value: &[u8]) -> Option<Timestamp> {
    let mut text = String::new();
    let read = match value.strip_prefix(b"G") {
        Some(packed) => GzDecoder::new(packed).take(TEXT_BYTES_MAX).read_to_string(&mut text),
        None => value.take(TEXT_BYTES_MAX).read_to_string(&mut text),
    };
    read.ok()?;

    Timestamp::from_second(text.trim().parse().ok()?).ok()
}
