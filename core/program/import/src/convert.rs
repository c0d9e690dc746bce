//! The conversion of a whole storage.

use crypto::RootKey;
use mount::MountClass;

use crate::{
    Error, Result, accounting, identity, keys,
    part::Part,
    report::ItemKind,
    report::Report,
    run::{Options, Run},
    scratch::Scratch,
    system,
    tables::{self, Tenant},
    tokens,
};

/// Converts the copy of a source into `result`, which must be empty. The keys of the source open the
/// result. If the report [has problems](Report::has_problems), the result must not be used.
pub async fn convert(
    source: &Scratch,
    result: &Scratch,
    root_key: &RootKey,
    options: Options<'_>,
) -> Result<Report> {
    let barrier = keys::copy_seals(source, result, root_key).await?;
    let run = Run::new(source, result, barrier.clone(), options);

    let converted = convert_all(&run, source).await;
    barrier.seal();

    // An error of an item that arrives here concerns an entry without which nothing can move.
    converted.map_err(|error| Error::fatal(error.to_string()))?;
    Ok(run.finish())
}

/// Runs the steps of a conversion. The keys and the mount tables come first, because all other
/// steps need them.
async fn convert_all(run: &Run<'_>, source: &Scratch) -> Result {
    system::origin::check(run)?;
    keys::copy_inner_keys(run, source).await?;

    let tenants = tables::convert(run).await?;
    // Some of these entries are not encrypted, so `find_damaged` would otherwise report them.
    for tenant in &tenants {
        system::leave_behind(tenant)?;
    }
    accounting::find_damaged(run, &tenants)?;

    for tenant in &tenants {
        system::convert(tenant, &tenants).await?;
        convert_mounts(tenant).await?;
        convert_identity(tenant).await?;
    }

    // Tokens and leases refer to the roles and entities of all namespaces above them.
    for tenant in &tenants {
        tokens::convert(tenant).await?;
    }

    accounting::find_unknown(run, &tenants)?;
    keys::save_encryption_count(run).await?;
    run.check_scratch()
}

async fn convert_mounts(tenant: &Tenant<'_>) -> Result {
    for mount in tenant.moved_mounts() {
        if let Some(kind) = mount.kind {
            let converted = kind.converter.convert(&mount.part).await;
            report_mount_error(&mount.part, converted)?;
        }
    }
    Ok(())
}

async fn convert_identity(tenant: &Tenant<'_>) -> Result {
    let part = &tenant.builtin("identity")?.part;
    if part.run.skips(&part.path) {
        // The converter still runs, because it refuses to skip a disabled entity.
        part.covered(&[""]);
    }

    let methods = tenant.moved_mounts().filter(|mount| mount.class == MountClass::Auth);
    let accessors = methods.map(|mount| mount.record.accessor.clone()).collect();
    let converted = identity::convert(part, &accessors).await;
    report_mount_error(part, converted)
}

/// Reports an error that belongs to no single item as a problem of the whole mount.
fn report_mount_error(part: &Part<'_>, converted: Result) -> Result {
    let Err(Error::Item(reason)) = converted else { return converted };
    part.run.report().add_problem(&part.path, ItemKind::Mount, part.path.clone(), reason);
    // The problem stands for the whole mount, so its other entries must not appear as unknown.
    part.covered(&[""]);
    Ok(())
}
