//! The secrets engine `pki`, a certificate authority with the API of Vault's engine.
//!
//! Issuers, keys and roles are shared data. Certificates, revocations and the state of ACME are
//! local data, so each cluster issues and revokes without its primary. See `docs/secrets/pki.md`.

mod acme;
mod crl;
mod csr_names;
pub mod import;
mod issuers;
mod leaves;
mod output;
mod roles;
mod store;
mod urls;
mod x509;

use sdk::{BackgroundCall, Engine, RecoveryRules, Result, Routes};
use serde::{Deserialize, Serialize};

pub use crate::{acme::AddressRules, issuers::expiring_issuers};

/// The warning for a client that revokes the leases of an issuing path, or of the mount.
const REVOCATION_WARNING: &str = "Only certificates with a lease (generate_lease) are revoked. \
    All certificates stay valid for clients that get no new CRL or OCSP response from the mount.";

/// The engine of one mount.
#[derive(Default)]
pub struct Pki {
    acme: acme::State,
    crls: crl::Cache,
    ocsp_permits: crl::OcspPermits,
    counts: crl::CountGauges,
    expiry: issuers::ExpiryGauges,
}

/// Work that continues after a request.
#[derive(Deserialize, Serialize)]
#[serde(rename_all = "snake_case")]
enum Task {
    /// IDs of private keys that remain to be deleted.
    DeleteKeys(Vec<String>),
    Crl(crl::Task),
}

/// Returns the backend of a new mount.
pub fn open() -> std::sync::Arc<dyn sdk::Backend> {
    sdk::backend(Pki::default())
}

impl Engine for Pki {
    const HELP: &'static str = "Issues and revokes X.509 certificates. Generate or import an \
                                issuer first, and then write a role that defines what it may sign.";
    const FLAGS: &'static [sdk::Flag] = &[sdk::Flag::OnStandbys];
    const SEGMENT_DEFAULTS: &'static [(&'static str, &'static str)] = &[("issuer_ref", "default")];

    const RECOVERY: RecoveryRules = RecoveryRules {
        // The one-time keys for new ACME accounts may be spent by now.
        skipped_local_data: &[acme::EAB_FOLDER],
        warning: Some(
            "Certificate revocations after the snapshot are missing, so those certificates count as \
             valid again. The same applies to ACME accounts, and to all revocations on performance \
             secondaries. Revoke them again.",
        ),
        ..RecoveryRules::DEFAULT
    };
    const TASKS_FREE_SPACE: bool = true;

    fn routes(routes: &mut Routes<Self>) {
        issuers::routes(routes);
        urls::routes(routes);
        crl::routes(routes);
        acme::routes(routes);
        roles::routes(routes);
        leaves::routes(routes);
        store::routes(routes);
        routes.internal_task(run);
    }

    /// Reports whether a path uses an issuer or key, which a policy may deny under another
    /// reference.
    fn has_other_names(path: &str) -> bool {
        ["issuer/", "key/", "root/sign-", "sign-verbatim"]
            .into_iter()
            .any(|it| path.starts_with(it))
    }

    fn selectors(_path: &str, _data: &logical::Data) -> &'static [&'static str] {
        &["issuer_ref"]
    }

    async fn check_other_names(call: logical::Call<'_>) -> Result<()> {
        issuers::denials::check_path(call).await
    }

    async fn periodic(&self, call: BackgroundCall<'_>) -> Result<()> {
        let peeked = logical::PeekView(call.view);
        self.expiry.set(call.mount, &*issuers::Issuers::load(&peeked).await?);
        crl::periodic(self, call).await
    }

    async fn close(&self) {
        self.expiry.clear();
        self.counts.clear();
    }
}

async fn run(_: &Pki, call: BackgroundCall<'_>, task: Task) -> Result<()> {
    match task {
        Task::DeleteKeys(ids) => issuers::delete_keys(call.view, ids),
        Task::Crl(crl::Task::Tidy) => crl::tidy_step(call).await,
    }
}
