//! The rules of a role for the names of users and hosts in certificates.

use std::collections::BTreeSet;

use logical::Caller;
use sdk::{Error, Result, Templates};
use ssh_key::certificate::CertType;

use crate::{
    limits::check_text,
    role::{Role, items},
};

/// Maximum number of principals. OpenSSH refuses a certificate with more.
const PRINCIPALS_MAX: usize = 256;
const TEMPLATE_RULE: &str = "the token's entity needs a value for it, without \"*\" and \"?\", and \
                             without blanks at its ends; a value with \",\" needs \
                             allow_commas_in_identity_templates in the role";

/// The field of a role that lists the allowed principals for one type of certificate.
struct AllowList<'a> {
    field: &'static str,
    text: &'a str,
    has_templates: bool,
}

impl<'a> AllowList<'a> {
    fn of(role: &'a Role, cert_type: CertType) -> Self {
        match cert_type {
            CertType::User => Self {
                field: "allowed_users",
                text: &role.allowed_users,
                has_templates: role.ca.allowed_users_template,
            },
            CertType::Host => Self {
                field: "allowed_domains",
                text: &role.ca.allowed_domains,
                has_templates: role.ca.allowed_domains_template,
            },
        }
    }
}

/// Returns the sorted principals of a certificate, and fails unless the role allows all of them.
pub(crate) fn resolve(
    role: &Role,
    caller: Option<&Caller>,
    cert_type: CertType,
    requested: &str,
) -> Result<Vec<String>> {
    let mut names: BTreeSet<String> = items(requested).map(str::to_owned).collect();
    if names.is_empty() && cert_type == CertType::User && !role.default_user.is_empty() {
        let templates = Templates::new(caller);
        let default = fill(role, &templates, &role.default_user, role.ca.default_user_template);
        templates.check_size()?;
        names = items(&default.unwrap_or_default()).map(str::to_owned).collect();
        // A failed template must not lead to a certificate for all users.
        if names.is_empty() {
            let text = format!("default_user of the role cannot be filled in: {TEMPLATE_RULE}");
            return Err(Error::invalid(text));
        }
    }

    if names.is_empty() && !role.ca.allow_empty_principals {
        return Err(Error::invalid(
            "empty valid principals not allowed by role; set valid_principals",
        ));
    }
    if names.len() > PRINCIPALS_MAX {
        let text = format!("valid_principals must have at most {PRINCIPALS_MAX} names");
        return Err(Error::invalid(text));
    }

    names.iter().try_for_each(|name| check_text("a name in valid_principals", name))?;
    check_allowed(role, caller, cert_type, &names)?;
    Ok(names.into_iter().collect())
}

/// Fails unless the role allows each name to this caller.
fn check_allowed(
    role: &Role,
    caller: Option<&Caller>,
    cert_type: CertType,
    names: &BTreeSet<String>,
) -> Result<()> {
    let list = AllowList::of(role, cert_type);
    // Only a literal "*" in the role allows all names. The value of a template cannot.
    if list.text == "*" {
        return Ok(());
    }

    let templates = Templates::new(caller);
    let filled: Vec<_> =
        items(list.text).map(|item| fill(role, &templates, item, list.has_templates)).collect();
    templates.check_size()?;

    // The value of a template may be a list itself.
    let entries: Vec<&str> = filled.iter().flatten().flat_map(|text| items(text)).collect();
    for name in names {
        if !entries.iter().any(|entry| entry_allows(role, cert_type, entry, name)) {
            return Err(not_allowed(name, list.field, &filled));
        }
    }
    Ok(())
}

/// Reports whether one entry of an [`AllowList`] allows a name.
fn entry_allows(role: &Role, cert_type: CertType, entry: &str, name: &str) -> bool {
    match cert_type {
        CertType::User => name == entry,
        CertType::Host if name == entry => role.ca.allow_bare_domains,
        CertType::Host => role.ca.allow_subdomains && is_subdomain(name, entry),
    }
}

/// Returns the error for a rejected name. `filled` has the items of `field`, with `None` for each
/// template that has failed.
fn not_allowed(name: &str, field: &str, filled: &[Option<String>]) -> Error {
    let refusal = format!("{name} is not a valid value for valid_principals");
    Error::invalid(if filled.is_empty() {
        format!("role is not configured to allow any principals; set its {field}")
    } else if filled.contains(&None) {
        format!("{refusal}; a template in {field} cannot be filled in: {TEMPLATE_RULE}")
    } else {
        refusal
    })
}

fn is_subdomain(name: &str, domain: &str) -> bool {
    let labels = name.strip_suffix(domain).and_then(|rest| rest.strip_suffix('.'));
    labels.is_some_and(|labels| !labels.is_empty())
}

/// Fills in the templates of a text. Users may control their metadata, so a value must not contain
/// the wildcards of OpenSSH (CVE-2026-126311), nor add names to a list (CVE-2026-71543). Lists
/// are trimmed, so a value with blanks at its ends would become the name of another user.
fn fill(role: &Role, templates: &Templates<'_>, text: &str, has_templates: bool) -> Option<String> {
    let is_allowed = |value: &str| {
        !value.contains(['*', '?'])
            && value.trim() == value
            && (role.ca.allow_commas_in_identity_templates || !value.contains(','))
    };
    if has_templates { templates.fill(text, is_allowed) } else { Some(text.to_owned()) }
}
