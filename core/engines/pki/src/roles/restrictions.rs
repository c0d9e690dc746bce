//! The fields of a role that a write must not loosen by omitting them.

use sdk::{Context, Result, Seconds};

use super::{NotAfterBound, Role};
use crate::x509::{self, KeyUsage};

/// Fails if a write that replaces the role `old` with `new` omits one of its restrictions.
pub(super) fn check(cx: &Context<'_>, old: &Role, new: &Role) -> Result<()> {
    let ttls = sdk::ttl_restrictions(cx.mount, [old.ttl, old.max_ttl], [new.ttl, new.max_ttl]);
    let all = ttls.into_iter().chain(of_validity(cx, old, new)).chain(of_names(old, new));
    cx.check_omissions(new, all.chain(of_signing(old, new)).chain(of_usages(old, new)))
}

fn of_validity(cx: &Context<'_>, old: &Role, new: &Role) -> [(&'static str, bool); 4] {
    let start = x509::parse_time("not_before", &old.not_before);
    let backdating = |role: &Role| match role.not_before_duration.0 {
        0 => Role::default().not_before_duration.0,
        seconds => seconds,
    };
    let or_mount = |own: Seconds, of_mount| if own.0 > 0 { own } else { Seconds::from(of_mount) };
    let bounds_end = match old.end_bound() {
        Ok(NotAfterBound::Forbid | NotAfterBound::Time(_)) => true,
        // The maximum TTL always limits the end.
        Ok(NotAfterBound::TtlLimited) => {
            or_mount(old.ttl, cx.mount.default_ttl) < or_mount(old.max_ttl, cx.mount.max_ttl)
        }
        Ok(NotAfterBound::Permit) | Err(_) => false,
    };

    [
        ("not_before", start.is_ok_and(|it| it > cx.now.as_second())),
        ("not_before_duration", backdating(new) > backdating(old)),
        ("not_after", !old.not_after.is_empty()),
        ("not_after_bound", bounds_end),
    ]
}

fn of_names(old: &Role, new: &Role) -> [(&'static str, bool); 10] {
    let has_new_form = new.cn_validations.iter().any(|it| !old.cn_validations.contains(it));
    [
        ("allow_localhost", !old.allow_localhost && new.allow_localhost),
        (
            "allow_wildcard_certificates",
            !old.allow_wildcard_certificates && new.allow_wildcard_certificates,
        ),
        ("allow_ip_sans", !old.allow_ip_sans && new.allow_ip_sans),
        ("allowed_ip_sans_cidr", !old.allowed_ip_sans_cidr.is_empty() && new.allow_ip_sans),
        ("enforce_hostnames", old.enforce_hostnames && !new.enforce_hostnames),
        ("require_cn", old.require_cn && !new.require_cn),
        ("cn_validations", has_new_form && old.cn_validations != ["disabled"]),
        ("serial_number_source", old.serial_number_source == "json"),
        ("use_csr_common_name", !old.use_csr_common_name && new.use_csr_common_name),
        ("use_csr_sans", !old.use_csr_sans && new.use_csr_sans),
    ]
}

fn of_signing(old: &Role, new: &Role) -> [(&'static str, bool); 4] {
    let has_same_type = old.key_type == new.key_type;
    let has_size = matches!(old.key_type.as_str(), "rsa" | "ec");
    [
        ("issuer_ref", old.issuer_ref != new.issuer_ref),
        ("key_type", old.key_type != "any" && !has_same_type),
        ("key_bits", has_same_type && has_size && new.key_bits < old.key_bits),
        // Without a lease, a certificate outlives the token that has requested it.
        ("generate_lease", old.generate_lease && !new.no_store),
    ]
}

/// A certificate without any key usage is valid for all, and so is one without any extended key usage.
fn of_usages(old: &Role, new: &Role) -> [(&'static str, bool); 7] {
    let [before, after] = [old, new].map(|role| KeyUsage::from_names(&role.key_usage));
    let has_more = new.key_usage.is_empty() || !before.contains(after);

    let allows_all = |role: &Role| role.extended_key_usages().is_ok_and(|it| it.is_empty());
    let (allowed_all, allows_all) = (allows_all(old), allows_all(new));
    let widens =
        |was_set: bool, is_set: bool| if was_set { allows_all } else { is_set && !allowed_all };

    [
        ("key_usage", !old.key_usage.is_empty() && has_more),
        ("server_flag", widens(old.server_flag, new.server_flag)),
        ("client_flag", widens(old.client_flag, new.client_flag)),
        ("code_signing_flag", old.code_signing_flag && allows_all),
        ("email_protection_flag", old.email_protection_flag && allows_all),
        ("ext_key_usage", !old.ext_key_usage.is_empty() && allows_all),
        ("ext_key_usage_oids", !old.ext_key_usage_oids.is_empty() && allows_all),
    ]
}
