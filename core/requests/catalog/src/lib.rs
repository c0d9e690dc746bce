//! The list of the secrets engines and auth methods that the program contains.
//!
//! The node itself has only `kv` and the mounts that every namespace needs.

use std::sync::Arc;

use logical::Backend;
use mount::{BUILTIN_VERSION, BackendType, MountClass};

/// Function that returns the backend for one mount.
type Open = fn() -> Arc<dyn Backend>;

/// Returns the types that clients can mount.
pub fn backend_types() -> Vec<BackendType> {
    vec![
        #[cfg(feature = "engine-aws")]
        BackendType {
            has_external_leases: true,
            ..plain(MountClass::Secret, "aws", engine_aws::open)
        },
        #[cfg(feature = "engine-pki")]
        BackendType {
            expiry_check: Some(|call| Box::pin(engine_pki::expiring_issuers(call))),
            ..plain(MountClass::Secret, "pki", engine_pki::open)
        },
        #[cfg(feature = "engine-ssh")]
        plain(MountClass::Secret, "ssh", engine_ssh::open),
        #[cfg(feature = "engine-database")]
        BackendType {
            open_with_plugins: Some(engine_database::open_with_plugins),
            features: engine_database::FEATURES,
            has_external_leases: true,
            ..plain(MountClass::Secret, "database", engine_database::open)
        },
        #[cfg(feature = "engine-totp")]
        plain(MountClass::Secret, "totp", engine_totp::open),
        #[cfg(feature = "engine-transit")]
        plain(MountClass::Secret, "transit", engine_transit::open),
        plain(MountClass::Auth, "approle", auth_approle::open),
        #[cfg(feature = "auth-aws")]
        plain(MountClass::Auth, "aws", auth_aws::open),
        #[cfg(feature = "auth-azure")]
        plain(MountClass::Auth, "azure", auth_azure::open),
        #[cfg(feature = "auth-cert")]
        plain(MountClass::Auth, "cert", auth_cert::open),
        #[cfg(feature = "auth-github")]
        plain(MountClass::Auth, "github", auth_github::open),
        #[cfg(feature = "auth-jwt")]
        plain(MountClass::Auth, "jwt", auth_jwt::open),
        #[cfg(feature = "auth-kubernetes")]
        plain(MountClass::Auth, "kubernetes", auth_kubernetes::open),
        #[cfg(feature = "auth-ldap")]
        plain(MountClass::Auth, "ldap", auth_ldap::open),
        // A mount keeps this second name of `jwt`, so it is no alias.
        #[cfg(feature = "auth-jwt")]
        plain(MountClass::Auth, "oidc", auth_jwt::open),
        plain(MountClass::Auth, "userpass", auth_userpass::open),
    ]
}

/// Returns a type whose mounts have no options.
fn plain(class: MountClass, name: &'static str, open: Open) -> BackendType {
    BackendType::new(name, class, BUILTIN_VERSION, Box::new(move |_| Ok(open())))
}
