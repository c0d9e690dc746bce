//! The list of all engines that can be mounted.

use std::sync::Arc;

use engine_kv::{cubbyhole, kv};
use logical::{Backend, Result};
use mount::{BackendCatalog, BackendType, MountClass, Scope, UnsupportedBackend};

/// Version of the built-in engines, shown in audit entries and in the mount table.
const VERSION: &str = concat!("v", env!("CARGO_PKG_VERSION"), "+builtin.strongroom");

/// Returns the catalog of engines. `system` and `token` are the backends of `sys/` and
/// `auth/token`.
pub(crate) fn catalog(system: Arc<dyn Backend>, token: Arc<dyn Backend>) -> Arc<BackendCatalog> {
    let kv = BackendType::new("kv", MountClass::Secret, VERSION, Box::new(open_kv))
        .alias("kv-v1", &[("version", "1")])
        .alias("kv-v2", &[("version", "2")])
        .alias("generic", &[]);
    let cubbyhole = BackendType::new(
        "cubbyhole",
        MountClass::Secret,
        VERSION,
        Box::new(|_| Ok(cubbyhole::open())),
    )
    .builtin(Scope::Mount);
    let identity = BackendType::new(
        "identity",
        MountClass::Secret,
        VERSION,
        Box::new(|_| Ok(Arc::new(UnsupportedBackend))),
    )
    .builtin(Scope::Mount);
    let userpass = BackendType::new(
        "userpass",
        MountClass::Auth,
        VERSION,
        Box::new(|_| Ok(auth_userpass::open())),
    );
    let system = server_backend("system", MountClass::Secret, system);
    let token = server_backend("token", MountClass::Auth, token);
    Arc::new(BackendCatalog::new(vec![
        kv,
        cubbyhole,
        identity,
        system,
        token,
        userpass,
        #[cfg(test)]
        crate::tests::database::kind(),
        #[cfg(test)]
        crate::tests::logins::kind(MountClass::Auth),
        #[cfg(test)]
        crate::tests::logins::kind(MountClass::Secret),
        #[cfg(test)]
        crate::tests::probe::kind(),
    ]))
}

/// Returns the catalog entry of a backend that belongs to the server and can access the whole
/// barrier.
fn server_backend(name: &'static str, class: MountClass, backend: Arc<dyn Backend>) -> BackendType {
    BackendType::new(name, class, VERSION, Box::new(move |_| Ok(Arc::clone(&backend))))
        .builtin(Scope::Barrier)
}

fn open_kv(record: &mount::MountRecord) -> Result<Arc<dyn Backend>> {
    kv::open(&record.options.clone().unwrap_or_default())
}
