//! Rate limits and their common settings.

use std::rc::Rc;

use quota::{Config, Limit, Meaning, Quotas, RateLimit, Scope};

use crate::{
    Error, Result,
    part::Part,
    record::Record,
    report::ItemKind,
    tables::{MountState, Tenant},
};

/// Entry that is `true` after an operator has replaced the default list of exempt paths.
const HAS_OWN_EXEMPT_PATHS: &str = "sys/quotas/default_rate_limit_exempt_paths_toggle";

pub(super) async fn convert(part: &Part<'_>, tenants: &[Rc<Tenant<'_>>]) -> Result {
    let quotas = Quotas::default();
    part.covered(&[HAS_OWN_EXEMPT_PATHS]);
    part.each("sys/quotas/config", "quotas/config", ItemKind::Setting, async |entry, target| {
        let config = config(part, entry.record()?)?;
        Ok(quotas.configure(target.view, |_| config).await?)
    })
    .await?;

    let at = "quotas/rate-limit/";
    part.each("sys/quotas/rate-limit/", at, ItemKind::Quota, async |entry, target| {
        let Some(quota) = quota_record(tenants, entry.record()?)? else {
            part.note("The quotas of mounts and namespaces that do not move stay behind.");
            return Ok(());
        };
        Ok(quotas.put(target.view, &entry.name, &quota).await?)
    })
    .await
}

/// Converts a quota. Returns `None` if the result lacks its namespace or its mount.
fn quota_record(tenants: &[Rc<Tenant<'_>>], mut record: Record) -> Result<Option<quota::Record>> {
    let Some(scope) = scope(tenants, &mut record)? else { return Ok(None) };
    let is_global = scope.namespace_path.is_empty() && scope.mount.is_empty();
    let inheritable = record.take("inheritable")? || is_global;
    let limit = Limit::Rate(rate_limit(record)?);
    Ok(Some(quota::Record { scope, inheritable, limit }))
}

/// Converts the settings that all quotas share.
fn config(part: &Part<'_>, mut record: Record) -> Result<Config> {
    let mut config = Config {
        audits: record.take("enable_rate_limit_audit_logging")?,
        sends_headers: record.take("enable_rate_limit_response_headers")?,
        exempt_paths: record.take("rate_limit_exempt_paths")?,
        absolute_exempt_paths: record.take("absolute_rate_limit_exempt_paths")?,
        ..Config::default()
    };

    if !part.get(HAS_OWN_EXEMPT_PATHS)?.is_some_and(|value| value.starts_with(b"true")) {
        config.exempt_paths = Config::default().exempt_paths;
    }
    for path in config.exempt_paths.iter_mut().chain(&mut config.absolute_exempt_paths) {
        *path = path.trim_start_matches('/').to_owned();
    }

    // Each exempt path without `*` gets the meaning of a prefix.
    config.define(&config.entries_with(None), Meaning::Prefix);
    record.finish().map(|_| config)
}

/// Returns the scope of a quota, or `None` if the result lacks its namespace or its mount.
fn scope(tenants: &[Rc<Tenant<'_>>], record: &mut Record) -> Result<Option<Scope>> {
    let namespace_path: String = record.take("namespace_path")?;
    let mount_path: String = record.take("mount_path")?;

    let namespace_path =
        if namespace_path == logical::ROOT_NAMESPACE { "" } else { &namespace_path };
    let tenant = tenants.iter().find(|tenant| tenant.system.path == namespace_path);
    let Some(tenant) = tenant else { return Ok(None) };

    let mount = tenant.mount_of(&mount_path).filter(|mount| mount.state == MountState::Moved);
    if mount.is_none() && !mount_path.is_empty() {
        return Ok(None);
    }

    let role: String = record.take("role")?;
    let backend = mount.and_then(|mount| mount.part.backend.as_ref());
    if !role.is_empty() && !backend.is_some_and(|backend| backend.has_login_roles()) {
        return Err(Error::item("Strongroom cannot limit the logins of this mount by role"));
    }

    Ok(Some(Scope {
        namespace_id: tenant.system.namespace.id.to_string(),
        namespace_path: namespace_path.to_owned(),
        mount: mount.map(|mount| mount.record.accessor.clone()).unwrap_or_default(),
        suffix: record.take("path_suffix")?,
        role,
    }))
}

fn rate_limit(mut record: Record) -> Result<RateLimit> {
    let is_shared = match record.take::<String>("group_by")?.as_str() {
        "" | "ip" => false,
        "none" => true,
        _ => return Err(Error::item("Strongroom cannot group the clients of a quota by entity")),
    };

    let limit = RateLimit {
        rate: record.take("rate")?,
        interval: record.take_seconds("interval")?.max(1).unsigned_abs(),
        block_interval: record.take_unsigned_seconds("block_interval")?,
        is_shared,
    };
    record.ignore(&["id", "name", "type"]);
    record.finish().map(|_| limit)
}
