//! Converts between the path of a quota and the IDs that its record has.

use std::sync::Arc;

use logical::PeekView;
use mount::{Mount, MountClass};
use quota::{Kind, Limit, Quota, Record, Scope};
use sdk::{Context, Error, JsonSchema, Reply, Result, View};
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::{
    NamespaceRecord, Services,
    namespaces::{self, ResolvedPath},
};

const PATH_BYTES_MAX: usize = 2048;
const NAME_BYTES_MAX: usize = 256;

/// The parameters that all quotas have.
#[derive(Deserialize, JsonSchema, Serialize)]
pub(super) struct Target {
    /// Name of the quota.
    name: String,
    /// Quota type. A write ignores this parameter.
    #[serde(default, rename = "type")]
    kind: String,
    /// A namespace, a mount, or a path below a mount that may end in `*`. Empty for all requests.
    #[serde(default)]
    #[schemars(extend("format" = "path"))]
    path: String,
    /// Role whose logins the quota limits. The path must be that of an auth method.
    #[serde(default)]
    role: String,
    /// Whether a namespace's quota also applies to its descendants.
    #[schemars(extend("x-ignores-null" = true))]
    inheritable: Option<bool>,
}

impl Target {
    /// Returns the present target of a quota, or `None` if its mount or its namespace is gone.
    pub(super) async fn of(sys: &Services, view: &dyn View, quota: &Quota) -> Result<Option<Self>> {
        let Scope { namespace_id, namespace_path, mount, suffix, role } = &quota.record.scope;
        let mounts = if namespace_path.is_empty() {
            sys.mounts()?
        } else {
            let record = NamespaceRecord::by_id(&PeekView(view), namespace_id).await?;
            let Some(record) = record else { return Ok(None) };
            sys.control.mounts_of(&record.namespace()).await?
        };

        let path = match mounts.by_accessor(mount) {
            Some(mount) => format!("{namespace_path}{}{suffix}", mount.path()),
            None if mount.is_empty() => namespace_path.clone(),
            // The mount whose record is damaged may be the one of the quota.
            None => match mounts.damaged() {
                Some(mount) => format!("{namespace_path}{}{suffix}", mount.path()),
                None => return Ok(None),
            },
        };

        Ok(Some(Self {
            name: quota.name.clone(),
            kind: quota.record.limit.kind().name().to_owned(),
            path,
            role: role.clone(),
            inheritable: Some(quota.record.inheritable),
        }))
    }

    /// Checks the parameters, and creates or replaces the quota.
    pub(super) async fn store(
        &self,
        sys: &Services,
        cx: &Context<'_>,
        limit: Limit,
    ) -> Result<Reply> {
        check_text("name", &self.name, NAME_BYTES_MAX)?;
        check_text("role", &self.role, NAME_BYTES_MAX)?;
        check_text("path", &self.path, PATH_BYTES_MAX)?;
        sdk::check_name("the name of a quota", &self.name)?;

        let path = self.path.trim_matches('/');
        let resolved = namespaces::resolve(sys, cx.view, path).await?;
        let record = self.record(path, &resolved, limit)?;

        // A quota whose mount or namespace is gone restricts nothing.
        if let Some(old) = sys.quotas.get(limit.kind(), &self.name)
            && Self::of(sys, cx.view, &old).await?.is_some()
        {
            check_omissions(cx, &old.record, &record)?;
        }

        sys.quotas.put(cx.view, &self.name, &record).await?;
        Ok(Reply::none().with_warnings(logical::path::warning(path)))
    }

    /// Checks the path and the role, and returns the record of the quota.
    fn record(&self, path: &str, resolved: &ResolvedPath<'_>, limit: Limit) -> Result<Record> {
        let ResolvedPath { namespace, mounts, rest } = resolved;
        let (mount, suffix) = match mounts.resolve(rest) {
            Some((mount, suffix)) => (Some(mount), suffix),
            None if rest.is_empty() => (None, ""),
            None => return Err(Error::invalid(format!("invalid mount path \"{rest}/\""))),
        };
        if suffix.strip_suffix('*').unwrap_or(suffix).contains('*') {
            return Err(Error::invalid("'path' may have a \"*\" only at its end"));
        }
        self.check_role(mount.as_deref(), suffix)?;

        let is_global = path.is_empty();
        let inheritable = self.inheritable.unwrap_or(is_global);
        if is_global && !inheritable {
            return Err(Error::invalid("all global quotas must be inheritable"));
        }
        if inheritable && mount.is_some() {
            return Err(Error::invalid("only namespace quotas can be configured as inheritable"));
        }

        let scope = Scope {
            namespace_id: namespace.id.to_string(),
            namespace_path: namespace.path.to_string(),
            mount: mount.map(|mount| mount.info.accessor.clone()).unwrap_or_default(),
            suffix: suffix.to_owned(),
            role: self.role.clone(),
        };
        Ok(Record { scope, inheritable, limit })
    }

    /// Checks that a quota with a role is for a whole auth method whose logins have roles.
    fn check_role(&self, mount: Option<&Mount>, suffix: &str) -> Result<()> {
        if self.role.is_empty() {
            return Ok(());
        }
        if !suffix.is_empty() {
            return Err(Error::invalid(
                "a quota cannot have both a path suffix and a role; set 'path' to the auth method",
            ));
        }

        let path = mount.map_or("", Mount::path);
        let Some(method) = mount.filter(|mount| mount.class == MountClass::Auth) else {
            let text =
                format!("Mount path \"{path}\" is not a valid auth method, which 'role' needs");
            return Err(Error::invalid(text));
        };
        if !method.backend.has_login_roles() {
            let text = format!("Mount path \"{path}\" does not support use with role-based quotas");
            return Err(Error::invalid(text));
        }
        Ok(())
    }
}

/// Fails if omitted parameters loosen a quota, or leave its requests to another quota.
fn check_omissions(cx: &Context<'_>, old: &Record, new: &Record) -> Result<()> {
    let Scope { namespace_path, mount, role, .. } = &old.scope;
    let keeps_mount = *mount == new.scope.mount || sdk::is_omitted(&cx.request.data, "path");
    let mut restrictions = vec![
        ("path", !(namespace_path.is_empty() && mount.is_empty())),
        ("role", !role.is_empty() && keeps_mount),
        ("inheritable", old.inheritable && !new.inheritable && new.scope.mount.is_empty()),
    ];
    if let Limit::Rate(limit) = old.limit {
        restrictions.extend([
            ("interval", limit.interval > 1),
            ("block_interval", limit.block_interval > 0),
            ("group_by", limit.is_shared),
        ]);
    }

    let defaults = json!({
        "path": "", "role": "", "inheritable": false, "interval": 1, "block_interval": 0, "group_by": "ip",
    });
    cx.check_omissions(&defaults, restrictions)
}

fn check_text(field: &str, text: &str, bytes_max: usize) -> Result<()> {
    if text.len() > bytes_max || text.contains(char::is_control) {
        return Err(Error::invalid(format!(
            "'{field}' must have at most {bytes_max} bytes, and no control character"
        )));
    }
    Ok(())
}

/// Deletes quotas whose mount or namespace is gone, as many as one commit allows. They have neither
/// applied nor been shown since then.
pub(crate) async fn tidy(sys: &Services, view: &dyn View) -> Result<()> {
    let mut unused: Vec<Arc<Quota>> = Vec::new();
    for kind in [Kind::RateLimit, Kind::LeaseCount] {
        for quota in sys.quotas.list(kind) {
            // The commit needs one more write, for the generation counter of the quotas.
            let has_room = unused.len() + 1 < view.writes_max();
            if has_room && Target::of(sys, view, &quota).await?.is_none() {
                unused.push(quota);
            }
        }
    }

    if unused.is_empty() { Ok(()) } else { sys.quotas.delete(view, &unused).await }
}
