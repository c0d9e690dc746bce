//! Health checks of issuers, their CRLs and their certificates.

use std::time::Duration;

use jiff::Timestamp;
use terminal::Failure;
use x509::{Certificate, Crl, der::format_time};

use super::{
    mount::{Checked, Mount, Status, Stop, is_set},
    settings::Settings,
};
use crate::commands::pki::{certificate, der, key_info, text, texts};

/// An issuer of the checked mount.
pub(super) struct Authority {
    /// The path below the mount.
    endpoint: String,
    certificate: Certificate,
    has_key: bool,
}

impl Authority {
    pub(super) fn is_root(&self) -> bool {
        self.certificate.is_issued_by(&self.certificate)
    }
}

/// Returns the issuers of the mount, which must have one.
pub(super) fn all(mount: &Mount<'_>) -> Checked<Vec<Authority>> {
    let failed = |text: String| Stop::Failed(Failure::Remote(text));
    let list = mount.list("issuers")?;

    let mut all = Vec::new();
    for id in texts(&list, "keys") {
        let endpoint = format!("issuer/{id}");
        let data = mount.read(&format!("{endpoint}/json"))?;
        let certificate = certificate(text(&data, "certificate"))
            .ok_or_else(|| failed(format!("The issuer {id} has no readable certificate")))?;
        let has_key = !key_info(&list, id, "key_id").is_empty();
        all.push(Authority { endpoint, certificate, has_key });
    }

    if all.is_empty() {
        return Err(failed("The mount has no issuer; generate or import one first".to_owned()));
    }
    Ok(all)
}

/// Reports for each issuer how soon it expires, with the most severe status whose limit applies.
pub(super) fn expiry(mount: &Mount<'_>, settings: &Settings) -> Checked {
    for issuer in all(mount)? {
        let end = *issuer.certificate.validity.end();
        let left =
            Duration::from_secs((end - Timestamp::now().as_second()).try_into().unwrap_or(0));
        let kind = if issuer.is_root() { "root" } else { "intermediate" };
        let is_due =
            |it: &Status| left <= settings.duration(&format!("{kind}_expiry_{}", it.name()));
        let status =
            [Status::Critical, Status::Warning, Status::Informational].into_iter().find(is_due);

        let name = issuer.certificate.subject.label();
        let time = format_time(end);

        let message = match status {
            None => format!("{name} is valid until {time}."),
            Some(_) if left.is_zero() => {
                format!("{name} has expired at {time}. Replace or delete it.")
            }
            Some(_) => format!("{name} expires at {time}. Create its successor."),
        };
        mount.report(status.unwrap_or(Status::Ok), &issuer.endpoint, message);
    }
    Ok(())
}

/// Reports each CRL and delta CRL of which the configured percentage of the lifetime has passed.
pub(super) fn crl_expiry(mount: &Mount<'_>, settings: &Settings) -> Checked {
    let config = mount.optional(mount.read("config/crl"))?.unwrap_or_default();
    let now = Timestamp::now().as_second();

    // An issuer without a key is only a link in a chain, and has no CRL in this mount.
    for issuer in all(mount)?.iter().filter(|it| it.has_key) {
        for (kind, setting) in [("crl", "crl"), ("crl/delta", "delta_crl")] {
            let endpoint = format!("{}/{kind}", issuer.endpoint);
            let Some(bytes) = der(text(&*mount.read(&endpoint)?, "crl")) else { continue };
            let times = Crl::parse(&bytes).and_then(|it| Some((it.this_update, it.next_update?)));
            let Some((start, end)) = times else {
                let message = "The CRL has no readable time of expiry. Read crl/rotate.";
                mount.report(Status::Warning, &endpoint, message);
                continue;
            };

            let percent = u64::try_from((now - start) * 100 / (end - start).max(1)).unwrap_or(0);
            let is_due = percent >= settings.number(&format!("{setting}_expiry_pct_critical"));
            let (status, advice) = match (is_due, is_set(&config, "disable")) {
                (false, _) => (Status::Ok, ""),
                (true, true) => (Status::Informational, " CRLs are disabled in config/crl."),
                (true, false) => {
                    (Status::Critical, " Read crl/rotate, and set auto_rebuild in config/crl.")
                }
            };
            let message = format!("The CRL is valid until {}.{advice}", format_time(end));
            mount.report(status, &endpoint, message);
        }
    }
    Ok(())
}

/// Reports each root whose key is in the server's storage.
pub(super) fn hardware(mount: &Mount<'_>, _: &Settings) -> Checked {
    for root in all(mount)?.iter().filter(|it| it.is_root() && it.has_key) {
        let message = "The key of this root is in the server's storage. To keep it in an HSM, \
                       create the root outside, and let it sign an intermediate.";
        mount.report(Status::Informational, &root.endpoint, message);
    }
    Ok(())
}

/// Reports each root that has directly signed a leaf certificate. Examines at most `certs_to_fetch`
/// certificates.
pub(super) fn leaves(mount: &Mount<'_>, settings: &Settings) -> Checked {
    let mut roots = all(mount)?;
    roots.retain(Authority::is_root);
    if roots.is_empty() {
        return Ok(());
    }

    let list = mount.list("certs")?;
    let count = usize::try_from(settings.number("certs_to_fetch")).unwrap_or(usize::MAX);
    for serial in texts(&list, "keys").into_iter().take(count) {
        let leaf = certificate(text(&*mount.read(&format!("cert/{serial}"))?, "certificate"));
        let Some(leaf) = leaf.filter(|it| !it.is_authority()) else { continue };
        // A reported root leaves the list, so that it is reported only once.
        for root in roots.extract_if(.., |root| leaf.is_issued_by(&root.certificate)) {
            let message = format!(
                "This root has signed the leaf certificate {serial}. Issue from an intermediate, \
                 which is easier to replace."
            );
            mount.report(Status::Warning, &root.endpoint, message);
        }
    }

    mount.otherwise_ok("certs", "No root has signed one of the examined leaf certificates.");
    Ok(())
}
