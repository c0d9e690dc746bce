//! The list of the secrets engines and auth methods that the program contains.
//!
//! The node itself has only `kv` and the mounts that every namespace needs.

use std::sync::Arc;

use logical::Backend;
use mount::{BUILTIN_VERSION, BackendType, MountClass};

/// Function that returns the backend for one mount.
type Open = fn() -> Arc<dyn Backend>;

/// The types of auth methods. `oidc` is `jwt` under a second name, which its mounts keep.
const AUTH_METHODS: &[(&str, Open)] = &[
    ("approle", auth_approle::open),
    #[cfg(feature = "auth-aws")]
    ("aws", auth_aws::open),
    #[cfg(feature = "auth-azure")]
    ("azure", auth_azure::open),
    #[cfg(feature = "auth-cert")]
    ("cert", auth_cert::open),
    #[cfg(feature = "auth-github")]
    ("github", auth_github::open),
    #[cfg(feature = "auth-jwt")]
    ("jwt", auth_jwt::open),
    #[cfg(feature = "auth-kubernetes")]
    ("kubernetes", auth_kubernetes::open),
    #[cfg(feature = "auth-ldap")]
    ("ldap", auth_ldap::open),
    #[cfg(feature = "auth-jwt")]
    ("oidc", auth_jwt::open),
    ("userpass", auth_userpass::open),
];

/// The types of secrets engines that have no options.
const ENGINES: &[(&str, Open)] = &[
    #[cfg(feature = "engine-aws")]
    ("aws", engine_aws::open),
    #[cfg(feature = "engine-pki")]
    ("pki", engine_pki::open),
    #[cfg(feature = "engine-ssh")]
    ("ssh", engine_ssh::open),
    #[cfg(feature = "engine-totp")]
    ("totp", engine_totp::open),
    #[cfg(feature = "engine-transit")]
    ("transit", engine_transit::open),
];

/// Returns the types that clients can mount.
pub fn backend_types() -> Vec<BackendType> {
    let plain =
        of_class(MountClass::Secret, ENGINES).chain(of_class(MountClass::Auth, AUTH_METHODS));
    #[cfg(feature = "engine-database")]
    let plain =
        plain.chain(of_class(MountClass::Secret, &[("database", engine_database::open)]).map(
            |kind| BackendType {
                open_with_plugins: Some(engine_database::open_with_plugins),
                features: engine_database::FEATURES,
                ..kind
            },
        ));
    #[cfg(feature = "engine-pki")]
    let plain = plain.map(|mut kind| {
        if kind.name == "pki" {
            kind.expiry_check = Some(|call| Box::pin(engine_pki::expiring_issuers(call)));
        }
        kind
    });
    #[cfg(feature = "engine-ssh")]
    let plain = plain.map(|kind| match kind.name {
        "ssh" => BackendType { features: engine_ssh::FEATURES, ..kind },
        _ => kind,
    });
    plain.collect()
}

fn of_class(
    class: MountClass,
    types: &'static [(&str, Open)],
) -> impl Iterator<Item = BackendType> {
    let entry = move |&(name, open): &(_, Open)| {
        BackendType::new(name, class, BUILTIN_VERSION, Box::new(move |_| Ok(open())))
    };
    types.iter().map(entry)
}
