//! The endpoints below `sys/` for snapshots and their schedules.

mod schedules;
mod snapshots;

use sdk::Routes;
use sys::Services;

/// Declares the endpoints of this crate.
pub fn routes(routes: &mut Routes<Services>) {
    snapshots::routes(routes);
    schedules::routes(routes);
}
