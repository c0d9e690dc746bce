//! Health checks of the mount's settings, of tidying, and of ACME.

use std::time::Duration;

use jiff::Timestamp;
use serde_json::Value;

use super::{
    issuers::{self, Authority},
    mount::{Checked, Mount, Status, is_set},
    settings::{self, Settings},
};
use crate::commands::pki::{text, texts};

/// A setting of a mount that lists the fields which the audit log shows in plain text.
struct Audited {
    setting: &'static str,
    /// The public fields, separated by spaces.
    public: &'static str,
    /// The secret fields, separated by spaces.
    secret: &'static str,
}

const AUDITED: [Audited; 2] = [
    Audited {
        setting: "audit_non_hmac_request_keys",
        public: "csr certificate issuer_ref common_name alt_names other_sans ip_sans uri_sans ttl \
                 not_after serial_number key_type private_key_format ou organization country \
                 locality province street_address postal_code permitted_dns_domains \
                 policy_identifiers ext_key_usage_oids",
        secret: "private_key pem_bundle",
    },
    Audited {
        setting: "audit_non_hmac_response_keys",
        public: "certificate issuing_ca serial_number error ca_chain",
        secret: "private_key pem_bundle",
    },
];

/// Checks that the audit log shows the public fields in plain text, and hashes the secret ones.
pub(super) fn audit(mount: &Mount<'_>, settings: &Settings) -> Checked {
    let tune = mount.read("tune")?;
    for Audited { setting, public, secret } in AUDITED {
        let plain = texts(&tune, setting);
        let counts = |field: &&str| !settings.lists("ignored_parameters", field);
        for field in public.split(' ').filter(counts).filter(|it| !plain.contains(it)) {
            let message =
                format!("The audit log hides {field}, which is public. Add it to {setting}.");
            mount.report(Status::Informational, "tune", message);
        }
        for field in secret.split(' ').filter(counts).filter(|it| plain.contains(it)) {
            let message =
                format!("The audit log shows {field}, which is secret. Remove it from {setting}.");
            mount.report(Status::Warning, "tune", message);
        }
    }

    mount.otherwise_ok("tune", "The audit log shows the public fields, and hides the secret ones.");
    Ok(())
}

fn has_header(tune: &Value, setting: &str, header: &str) -> bool {
    texts(tune, setting).iter().any(|it| it.eq_ignore_ascii_case(header))
}

/// Checks that the mount allows the headers with which clients cache CRLs and issuers.
pub(super) fn cache_headers(mount: &Mount<'_>, _: &Settings) -> Checked {
    let tune = mount.read("tune")?;
    if !has_header(&tune, "passthrough_request_headers", "If-Modified-Since")
        || !has_header(&tune, "allowed_response_headers", "Last-Modified")
    {
        let message = "Clients download unchanged CRLs again. Add If-Modified-Since to \
                       passthrough_request_headers, and Last-Modified to allowed_response_headers.";
        mount.report(Status::Informational, "tune", message);
    }
    mount.otherwise_ok("tune", "Clients can ask whether a CRL or an issuer has changed.");
    Ok(())
}

/// Returns the worst status whose limit is exceeded. `exceeds` gets the name of a limit's setting:
/// `<prefix>_critical` or `<prefix>_warning`.
fn severity(prefix: &str, exceeds: impl Fn(&str) -> bool) -> Option<Status> {
    let mut statuses = [Status::Critical, Status::Warning].into_iter();
    statuses.find(|status| exceeds(&format!("{prefix}_{}", status.name())))
}

/// Checks that automatic tidying is enabled, and that its interval and its pause are short enough.
pub(super) fn auto_tidy(mount: &Mount<'_>, settings: &Settings) -> Checked {
    const ENDPOINT: &str = "config/auto-tidy";
    let config = mount.read(ENDPOINT)?;
    if !is_set(&config, "enabled") {
        let message = "Nothing removes expired certificates automatically. Set enabled=true.";
        mount.report(Status::Informational, ENDPOINT, message);
        return Ok(());
    }

    for name in ["interval_duration", "pause_duration"] {
        let time = config.get(name).and_then(settings::duration).unwrap_or_default();
        if let Some(status) = severity(name, |limit| time > settings.duration(limit)) {
            mount.report(status, ENDPOINT, format!("Tidying may fall behind. Shorten {name}."));
        }
    }
    mount.otherwise_ok(ENDPOINT, "The mount is tidied automatically.");
    Ok(())
}

/// Checks that the last tidy is recent, and has not stopped early.
pub(super) fn last_tidy(mount: &Mount<'_>, settings: &Settings) -> Checked {
    const ADVICE: &str = "Write to tidy, and enable config/auto-tidy.";
    let status = mount.read("tidy-status")?;
    let is_running = text(&status, "state") == "Running";
    let time = text(&status, if is_running { "time_started" } else { "time_finished" });

    let (status, message) = match time.parse::<Timestamp>() {
        Err(_) => (Status::Critical, format!("No tidy has finished on this mount. {ADVICE}")),
        Ok(last) => {
            let age = Duration::try_from(Timestamp::now().duration_since(last)).unwrap_or_default();
            match severity("last_run", |limit| age > settings.duration(limit)) {
                Some(status) => (status, format!("The last tidy was at {last:.0}. {ADVICE}")),
                None if matches!(text(&status, "state"), "Cancelled" | "Error") => {
                    (Status::Warning, format!("The last tidy stopped before its end. {ADVICE}"))
                }
                None => (Status::Ok, format!("The last tidy was at {last:.0}.")),
            }
        }
    };
    mount.report(status, "tidy-status", message);
    Ok(())
}

/// Checks the number of stored certificates.
pub(super) fn count(mount: &Mount<'_>, settings: &Settings) -> Checked {
    let count = texts(&*mount.list("certs")?, "keys").len() as u64;
    let status = severity("count", |limit| count >= settings.number(limit));
    let advice = if status.is_some() { " Tidy the mount, or set no_store in roles." } else { "" };
    let message = format!("Number of stored certificates: {count}.{advice}");
    mount.report(status.unwrap_or(Status::Ok), "certs", message);
    Ok(())
}

/// Suggests ACME for a mount with an intermediate. If ACME is enabled, checks that its URL has
/// HTTPS.
pub(super) fn acme(mount: &Mount<'_>, _: &Settings) -> Checked {
    const ENDPOINT: &str = "config/acme";
    if is_set(&*mount.read(ENDPOINT)?, "enabled") {
        if !text(&*mount.read("config/cluster")?, "path").starts_with("https://") {
            let message = "ACME clients need HTTPS. Set path to the https:// URL of this mount.";
            mount.report(Status::Warning, "config/cluster", message);
        }
        mount.otherwise_ok(ENDPOINT, "ACME is enabled.");
    } else if issuers::all(mount)?.iter().all(Authority::is_root) {
        mount.report(Status::NotApplicable, ENDPOINT, "The mount has only roots.");
    } else {
        let message = "With ACME, clients could renew their certificates. Set enabled=true.";
        mount.report(Status::Informational, ENDPOINT, message);
    }
    Ok(())
}

pub(super) fn acme_headers(mount: &Mount<'_>, _: &Settings) -> Checked {
    if !is_set(&*mount.read("config/acme")?, "enabled") {
        mount.report(Status::NotApplicable, "config/acme", "ACME is disabled.");
        return Ok(());
    }

    let tune = mount.read("tune")?;
    let mut missing = vec!["Replay-Nonce", "Link", "Location"];
    missing.retain(|header| !has_header(&tune, "allowed_response_headers", header));
    if !missing.is_empty() {
        let message = format!("ACME needs {} in allowed_response_headers.", missing.join(", "));
        mount.report(Status::Warning, "tune", message);
    }
    mount.otherwise_ok("tune", "The mount allows the response headers of ACME.");
    Ok(())
}
