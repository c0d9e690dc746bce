//! Keeps the rate limit exemptions from before 0.3.0 exact paths. Later ones are prefixes.

use logical::{Result, View};
use quota::Quotas;
use replication::Roles;
use sys::InstalledVersion;

use crate::active::versions::History;

/// Reports whether only releases before 0.3.0 have been active.
pub(crate) fn ends_before_0_3(history: &[InstalledVersion]) -> bool {
    !history.is_empty() && history.iter().all(is_before_0_3)
}

fn is_before_0_3(installed: &InstalledVersion) -> bool {
    ["+strongroom.0.1.", "+strongroom.0.2."].iter().any(|it| installed.version.contains(it))
}

/// Makes the exemptions exact if a release before 0.3.0 has stored them.
///
/// `view` must belong to the commit that extends the version history, because only the history tells
/// the age of the exemptions.
pub(crate) async fn keep_exact(
    quotas: &Quotas,
    view: &dyn View,
    history: &History,
    roles: Roles,
    is_writable: bool,
) -> Result<()> {
    let has_changed = history.ends_before_0_3 && quotas.assume_exact_exemptions();
    if !is_writable {
        return Ok(());
    }

    if has_changed && roles.owns_shared_data() {
        quotas.configure(view, quota::Config::clone).await?;
    }

    if let Some(warning) = quotas.config().widening_warning() {
        tracing::warn!("{warning}");
    }
    Ok(())
}
