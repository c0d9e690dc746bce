//! Checks the rotation of a credential against the storage backend, the seals and all other mounts.

use activation::{Active, background::Rotation};
use logical::{Memo, Operation, Response, Result, View};

use crate::stages::Authorized;

/// Checks a task that may rotate a credential, before the commit stores the task.
///
/// A rotation that would lock out the storage backend, a seal or another mount fails. If that is
/// only possible, the client must confirm the rotation if it is able to, and gets warnings.
pub(super) async fn check(
    active: &Active,
    request: &Authorized<'_>,
    mount_view: &dyn View,
    memo: &Memo,
    response: &mut Response,
) -> Result<()> {
    // A task with a lease creates a new credential, which no other cluster uses.
    if response.lease.is_none() {
        active.hold().check_rotation(&request.target.mount).await?;
    }

    let Some(task) = &response.awaited_intent else { return Ok(()) };
    if request.operation == Operation::Read {
        return Ok(());
    }

    let (namespace, mount) = (request.identified.namespace(), &request.target.mount);
    let rotation = Rotation { task, namespace, mount, view: mount_view, is_in_background: false };

    let warnings = rotation.check(active).await?;
    if !warnings.effects.is_empty() {
        let Authorized { identified, target, operation, grant } = request;
        let text =
            format!("If you change this password, the result is: {}", warnings.effects.join(" "));
        identified.call(target, *operation, mount_view, grant, memo).confirm(&text)?;
    }

    for warning in warnings.effects.iter().chain(&warnings.unchecked) {
        response.warn(warning);
    }
    Ok(())
}
