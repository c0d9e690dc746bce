//! The types of mounts that can move, each with its converter.

use async_trait::async_trait;
use logical::{Backend, Data};
use mount::{MountClass, MountRecord};
use std::sync::Arc;

use crate::{Error, Result, auth, engines, part::Part, record::Record};

/// Converts the data of one type of engine or auth method.
#[async_trait(?Send)]
pub(crate) trait Converter {
    /// Converts all entries of a mount.
    async fn convert(&self, part: &Part<'_>) -> Result;

    /// Converts what the engine needs to renew and revoke a lease. `internal` is Vault's
    /// `InternalData` with its `secret_type`, and `data` is what the client has received.
    fn lease(&self, part: &Part<'_>, internal: Record, data: &Data) -> Result<Data> {
        let _ = (part, internal, data);
        Err(Error::item("this engine has no leases here; revoke the lease in the source"))
    }

    /// Converts what the auth method needs to renew the token of a login.
    fn login(&self, part: &Part<'_>, login: &OldLogin) -> Result<Data> {
        let _ = (part, login);
        Err(Error::item("this mount has no logins here; revoke the token in the source"))
    }
}

/// What the source has stored about a login, in the lease of its token.
pub(crate) struct OldLogin {
    /// Vault's `InternalData`.
    pub(crate) internal: Data,
    /// The metadata of the token.
    pub(crate) metadata: Data,
    /// The alias, with `name` and `metadata`, or nothing.
    pub(crate) alias: Data,
    /// The groups of the user. The source keeps only those that belong to an external group.
    pub(crate) groups: Vec<String>,
    /// Time of the login.
    pub(crate) issued: jiff::Timestamp,
    /// The times and the alias of the token.
    pub(crate) terms: logical::Login,
}

/// Function that returns the backend of a mount in the result.
type Open = fn(&MountRecord) -> Result<Arc<dyn Backend>>;

/// A type of mount that can move.
#[derive(Clone, Copy)]
pub(crate) struct MountType {
    pub(crate) converter: &'static dyn Converter,
    pub(crate) open: Open,
}

/// Returns the built-in type with this name, if its mounts can move.
pub(crate) fn built_in(class: MountClass, name: &str) -> Option<MountType> {
    use MountClass::{Auth, Secret};

    let (converter, open): (&dyn Converter, Open) = match (class, name) {
        (Secret, "kv" | "generic") => (&engines::kv::Kv, engines::kv::open),
        (Secret, "aws") => (&engines::aws::Aws, |_| Ok(engine_aws::open())),
        (Secret, "database") => (&engines::database::Database, |_| Ok(engine_database::open())),
        (Secret, "pki") => (&engines::pki::Pki, |_| Ok(engine_pki::open())),
        (Secret, "ssh") => (&engines::ssh::Ssh, |_| Ok(engine_ssh::open())),
        (Secret, "totp") => (&engines::totp::Totp, |_| Ok(engine_totp::open())),
        (Secret, "transit") => (&engines::transit::Transit, |_| Ok(engine_transit::open())),
        (Auth, "approle") => (&auth::approle::AppRole, |_| Ok(auth_approle::open())),
        (Auth, "aws") => (&auth::aws::Aws, |_| Ok(auth_aws::open())),
        (Auth, "azure") => (&auth::azure::Azure, |_| Ok(auth_azure::open())),
        (Auth, "cert") => (&auth::cert::Cert, |_| Ok(auth_cert::open())),
        (Auth, "github") => (&auth::github::GitHub, |_| Ok(auth_github::open())),
        (Auth, "jwt" | "oidc") => (&auth::jwt::Jwt, |_| Ok(auth_jwt::open())),
        (Auth, "kubernetes") => (&auth::kubernetes::Kubernetes, |_| Ok(auth_kubernetes::open())),
        (Auth, "ldap") => (&auth::ldap::Ldap, |_| Ok(auth_ldap::open())),
        (Auth, "userpass") => (&auth::userpass::Userpass, |_| Ok(auth_userpass::open())),
        _ => return None,
    };
    Some(MountType { converter, open })
}
