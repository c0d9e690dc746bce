//! Creation of mounts.

use std::{collections::BTreeMap, sync::Arc};

use logical::{Error, Result, View};

use crate::{
    BackendCatalog, MountClass, MountConfig, MountRecord, MountTable, catalog::not_built_in,
    record::put_record, routes::Routes, ttl,
};

/// Maximum length of a mount path in bytes.
pub const MOUNT_PATH_MAX: usize = 512;

/// Maximum number of mounts of a namespace.
pub const MOUNTS_MAX: usize = 16_384;

/// Reserved paths, at which clients can neither create nor remove mounts.
pub(crate) const RESERVED: &[&str] = &["audit/", "auth/", "cubbyhole/", "identity/", "sys/"];

/// Parameters of a new mount.
#[derive(Clone, Debug, Default)]
pub struct EnableRequest {
    /// Type of the backend, or an alias of the type.
    pub kind: String,
    /// Operator's description of the mount.
    pub description: String,
    /// Settings that all types of mounts have, such as lease times.
    pub config: MountConfig,
    /// Options that are specific to the backend type, such as `version` for `kv`.
    pub options: BTreeMap<String, String>,
    /// Whether performance secondaries do not get the mount.
    pub local: bool,
    /// Whether an external plugin serves the mount. The caller has found it in the catalog.
    pub is_external: bool,
}

impl MountTable {
    /// Creates a mount at `path`, with or without a trailing `/`. For auth methods the path is
    /// relative to `auth/`.
    pub async fn enable(
        &self,
        view: &dyn View,
        class: MountClass,
        path: &str,
        request: EnableRequest,
    ) -> Result<()> {
        let catalog = self.catalog()?;
        let path = with_slash(path);
        check_length(&path)?;
        ttl::check_new(&request.config, self.system)?;
        check_visibility(&request.config.listing_visibility)?;

        let record = request.into_record(&catalog, class, &path)?;
        check_mountable(&catalog, class, &record)?;

        self.check_undamaged()?;
        let routes = self.begin_change(view).await?;
        if let Some(taken) = routes.conflict(&format!("{}{path}", class.prefix())) {
            let taken = &taken.record.path;
            return Err(Error::invalid(format!("path is already in use at {taken}")));
        }
        if class == MountClass::Secret {
            self.check_no_namespace(view, &path).await?;
        }
        check_room(&routes)?;

        let mount = Arc::new(self.open(&catalog, class, record)?);
        put_record(view, class, &mount.record)?;
        self.finish_change(view, routes.replaced(mount.path(), Some(Arc::clone(&mount))))
    }
}

impl EnableRequest {
    /// Builds the record of the new mount. An alias becomes its type, with the options that it implies.
    fn into_record(
        self,
        catalog: &BackendCatalog,
        class: MountClass,
        path: &str,
    ) -> Result<MountRecord> {
        let mut kind = self.kind.as_str();
        let mut options = self.options;

        if !self.is_external {
            let Some((built_in, implied)) = catalog.resolve(class, kind) else {
                return Err(not_built_in(class, kind, catalog.nearest(class, kind)));
            };
            if !self.config.plugin_version.is_empty() {
                return Err(has_no_versions(class, kind));
            }

            kind = built_in.name;
            options
                .extend(implied.iter().map(|&(name, value)| (name.to_owned(), value.to_owned())));
        }

        let token_type = match class {
            MountClass::Secret => None,
            MountClass::Auth => Some(self.config.token_type.unwrap_or_default()),
        };

        Ok(MountRecord {
            description: self.description,
            config: MountConfig { token_type, ..self.config },
            options: Some(options),
            local: self.local,
            is_external: self.is_external,
            ..MountRecord::new(class, path, kind)
        })
    }
}

/// Checks that a mount path, which ends in `/`, is neither empty nor too long.
fn check_length(path: &str) -> Result<()> {
    if path.len() > MOUNT_PATH_MAX {
        return Err(Error::invalid(format!("a mount path has at most {MOUNT_PATH_MAX} bytes")));
    }
    if path == "/" {
        return Err(Error::invalid("a mount needs a path"));
    }
    Ok(())
}

/// Checks that a new mount has neither a path nor a type that is reserved for the server.
fn check_mountable(
    catalog: &BackendCatalog,
    class: MountClass,
    record: &MountRecord,
) -> Result<()> {
    let MountRecord { path, kind, .. } = record;

    if class == MountClass::Secret && is_reserved(path) {
        return Err(Error::invalid(format!("cannot mount \"{path}\"")));
    }
    if catalog.of(class, record).is_some_and(|kind| kind.builtin) {
        return Err(Error::invalid(match class {
            MountClass::Secret => format!("mount type of \"{kind}\" is not mountable"),
            MountClass::Auth => format!("{kind} credential backend cannot be instantiated"),
        }));
    }
    Ok(())
}

/// Checks that a namespace can have one more mount.
pub(crate) fn check_room(routes: &Routes) -> Result<()> {
    if routes.all().len() >= MOUNTS_MAX {
        return Err(Error::invalid(format!(
            "the namespace has the maximum of {MOUNTS_MAX} mounts; disable one first"
        )));
    }
    Ok(())
}

/// Returns the error for a request that names a plugin version for a built-in type.
fn has_no_versions(class: MountClass, kind: &str) -> Error {
    let family = match class {
        MountClass::Secret => "secrets",
        MountClass::Auth => "auth",
    };
    Error::invalid(format!("cannot select non-builtin version of {family} plugin {kind}"))
}

/// Returns the path with exactly one trailing `/`.
pub(crate) fn with_slash(path: &str) -> String {
    format!("{}/", path.trim_end_matches('/'))
}

/// Reports whether a mount path is reserved for the server.
pub(crate) fn is_reserved(path: &str) -> bool {
    RESERVED.iter().any(|reserved| path.starts_with(reserved))
}

/// Checks a value of [`MountConfig::listing_visibility`].
pub(crate) fn check_visibility(word: &str) -> Result<()> {
    match word {
        "" | "hidden" | "unauth" => Ok(()),
        other => Err(Error::invalid(format!("invalid listing_visibility {other}"))),
    }
}
