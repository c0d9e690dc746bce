//! The endpoints below `sys/` for snapshots, their schedules, and the recovery of single objects.

mod recover;
mod schedules;
mod snapshots;

use sdk::Routes;
use sys::Services;

/// Declares the endpoints of this crate.
pub fn routes(routes: &mut Routes<Services>) {
    snapshots::routes(routes);
    recover::routes(routes);
    schedules::routes(routes);
}
