//! Directories: the paths below which clients find ACME, each with one role and one issuer.

use std::sync::Arc;

use sdk::{Endpoint, Routes, View};
use serde_json::{Value, json};

use super::{
    config::{Config, DefaultPolicy, EabPolicy, NO_CLUSTER_PATH, usable_role},
    problem::{Cause, Result},
};
use crate::{
    Pki,
    issuers::{Issuers, Signer, Usage},
    roles::Role,
    urls::Cluster,
};

/// Returns the patterns of an endpoint in the four kinds of directories.
macro_rules! patterns {
    ($endpoint:literal) => {
        [
            concat!("acme/", $endpoint),
            concat!("roles/:role/acme/", $endpoint),
            concat!("issuer/:issuer_ref/acme/", $endpoint),
            concat!("issuer/:issuer_ref/roles/:role/acme/", $endpoint),
        ]
    };
}
pub(super) use patterns;

/// Adds an endpoint with its [`patterns`].
pub(super) fn add<'a>(
    routes: &'a mut Routes<Pki>,
    [first, others @ ..]: [&'static str; 4],
    help: &'static str,
) -> &'a mut Endpoint<Pki> {
    others.into_iter().fold(routes.at(first, help), Endpoint::also_at)
}

/// The parts of a request path. The role and the issuer come only from the path, never from
/// parameters.
#[derive(Clone, Copy)]
pub(super) struct Location<'a> {
    issuer: Option<&'a str>,
    role: Option<&'a str>,
    /// The path of the directory, such as `roles/web/acme/`.
    pub(super) directory: &'a str,
    /// The rest of the path, such as `new-order`.
    pub(super) endpoint: &'a str,
}

impl<'a> Location<'a> {
    /// Splits a path that matches one of the [`patterns`].
    pub(super) fn of(path: &'a str) -> Self {
        let mut rest = path;
        let issuer = take_name(&mut rest, "issuer/");
        let role = take_name(&mut rest, "roles/");

        let endpoint = rest.strip_prefix("acme/").unwrap_or(rest);
        let directory = path.strip_suffix(endpoint).unwrap_or(path);
        Self { issuer, role, directory, endpoint }
    }
}

/// Removes `<folder><name>/` from the start of a path, and returns the name.
fn take_name<'a>(path: &mut &'a str, folder: &str) -> Option<&'a str> {
    let (name, rest) = path.strip_prefix(folder)?.split_once('/')?;
    *path = rest;
    Some(name)
}

/// A directory that the settings allow.
pub(super) struct Directory {
    pub(super) config: Config,
    /// The path in the mount, with a final slash. Accounts and keys belong to one such path.
    pub(super) path: String,
    /// The URL of `path`.
    base: String,
    pub(super) role: Arc<Role>,
    pub(super) signer: Signer,
}

impl Directory {
    /// Loads the role and the issuer of a directory.
    pub(super) async fn open(view: &dyn View, config: Config, at: Location<'_>) -> Result<Self> {
        let cluster = Cluster::load(view).await?;
        if cluster.path.is_empty() {
            return Cause::Malformed.fail(NO_CLUSTER_PATH);
        }

        let malformed = |error| Cause::Malformed.for_invalid_input(error);
        let role = match at.role.map_or(config.default_policy()?, DefaultPolicy::Role) {
            DefaultPolicy::SignVerbatim => Arc::new(Role::verbatim()),
            DefaultPolicy::Role(name) if config.allows_role(name) => {
                usable_role(view, name).await.map_err(malformed)?
            }
            DefaultPolicy::Role(_) => {
                return Cause::Unauthorized
                    .fail("specified role not allowed by ACME policy; see allowed_roles");
            }
            DefaultPolicy::Forbid => {
                return Cause::Unauthorized.fail(
                    "default directory not allowed by ACME policy; use the directory of a role, or \
                     set default_directory_policy to role:NAME",
                );
            }
        };

        let issuers = Issuers::load(view).await?;
        let reference = at.issuer.unwrap_or(&role.issuer_ref);
        let signer = Signer::load(view, &issuers, reference, Usage::IssuingCertificates).await;
        let signer = signer.map_err(malformed)?;
        if !config.allows_issuer(&issuers, &signer.issuer.record.id) {
            return Cause::Unauthorized
                .fail("specified issuer not allowed by ACME policy; see allowed_issuers");
        }

        let base = format!("{}/{}", cluster.path.trim_end_matches('/'), at.directory);
        Ok(Self { config, path: at.directory.to_owned(), base, role, signer })
    }

    /// Returns the URL of an endpoint of the directory.
    pub(super) fn url(&self, endpoint: &str) -> String {
        format!("{}{endpoint}", self.base)
    }

    /// Returns the document from which a client learns all other URLs.
    pub(super) fn to_json(&self) -> Value {
        json!({
            "newNonce": self.url("new-nonce"),
            "newAccount": self.url("new-account"),
            "newOrder": self.url("new-order"),
            "revokeCert": self.url("revoke-cert"),
            "keyChange": self.url("key-change"),
            "meta": { "externalAccountRequired": self.config.eab_policy != EabPolicy::NotRequired },
        })
    }
}
