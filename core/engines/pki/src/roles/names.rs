//! The rules that decide whether a role allows a name.
//!
//! DNS names and the role's domains are compared in one spelling: in ASCII and in lower case. A
//! trailing dot is part of a name, so the role's domain needs one too.

use std::{borrow::Cow, net::IpAddr};

use logical::Caller;
use sdk::glob;

use super::Role;
use crate::x509::OtherName;

/// Maximum length of a host name without its trailing dot (RFC 1035).
const HOST_BYTES_MAX: usize = 253;
/// Maximum length of a label of a host name.
const LABEL_BYTES_MAX: usize = 63;

/// The client whose entity fills the templates of a role. The default has no entity.
#[derive(Clone, Copy, Default)]
pub(crate) struct Requester<'a>(pub(crate) Option<&'a Caller>);

/// The rules of a role for one client.
pub(crate) struct NameRules<'a> {
    role: &'a Role,
    /// The allowed domains with their templates filled, in ASCII and in lower case.
    domains: Vec<String>,
    /// The allowed URIs with their templates filled.
    uris: Vec<Cow<'a, str>>,
}

/// A DNS name or an e-mail address, in lower case.
struct Parts<'a> {
    whole: &'a str,
    /// The name without the mailbox of an address, and without a first label that has a wildcard.
    base: &'a str,
    /// The first label, if it has a wildcard.
    wildcard: Option<&'a str>,
}

impl Role {
    /// Reports whether the role allows a DNS name or an e-mail address.
    pub(crate) fn allows_name(&self, requester: &Requester<'_>, name: &str) -> bool {
        NameRules::new(self, *requester).is_ok_and(|rules| rules.allows_name(name))
    }

    /// Reports whether the role allows an IP address.
    pub(crate) fn allows_ip(&self, address: IpAddr) -> bool {
        let networks = &self.allowed_ip_sans_cidr;
        self.allow_ip_sans
            && (networks.is_empty() || networks.iter().any(|it| it.contains(address)))
    }

    /// Reports whether the role allows an alternative name of the type `otherName`.
    pub(crate) fn allows_other_name(&self, name: &OtherName) -> bool {
        if self.allowed_other_sans == ["*"] {
            return true;
        }

        self.allowed_other_sans.iter().any(|pattern| {
            OtherName::parse("allowed_other_sans", pattern)
                .is_ok_and(|pattern| pattern.oid == name.oid && glob(&pattern.value, &name.value))
        })
    }

    /// Reports whether the role allows a value of `serialNumber` in the subject.
    pub(crate) fn allows_serial_number(&self, value: &str) -> bool {
        self.allowed_serial_numbers.iter().any(|pattern| glob(pattern, value))
    }

    /// Reports whether the role allows a value of `UID` in the subject.
    pub(crate) fn allows_user_id(&self, value: &str) -> bool {
        let mut patterns = self.allowed_user_ids.iter();
        patterns.any(|pattern| pattern.eq_ignore_ascii_case(value) || glob(pattern, value))
    }
}

impl<'a> NameRules<'a> {
    /// Fills the templates of a role. An entry whose template has no value allows nothing.
    pub(crate) fn new(role: &'a Role, requester: Requester<'_>) -> sdk::Result<Self> {
        let templates = sdk::Templates::new(requester.0);

        let domains = role
            .allowed_domains
            .iter()
            .filter(|domain| !domain.is_empty())
            .filter_map(|domain| fill_domain(role, &templates, domain))
            .collect();
        let uris = role
            .allowed_uri_sans
            .iter()
            .filter_map(|uri| fill_uri(role, &templates, uri))
            .collect();

        templates.check_size()?;
        Ok(Self { role, domains, uris })
    }

    /// Reports whether the role allows a common name.
    pub(crate) fn allows_common_name(&self, name: &str) -> bool {
        let has = |form: &str| self.role.cn_validations.iter().any(|it| it == form);
        let form = if name.contains('@') { "email" } else { "hostname" };
        has("disabled") || (has(form) && self.allows_name(name))
    }

    /// Reports whether the role allows a DNS name or an e-mail address.
    pub(crate) fn allows_name(&self, name: &str) -> bool {
        let role = self.role;
        let name = comparable(name);
        let Some(name) = Parts::of(&name) else { return false };
        if name.wildcard.is_some() && !role.allow_wildcard_certificates {
            return false;
        }
        if role.enforce_hostnames && !name.has_valid_host() {
            return false;
        }

        role.allow_any_name
            || (role.allow_localhost && self.is_local(&name))
            || self.domains.iter().any(|domain| self.covers(domain, &name))
    }

    /// Reports whether `allow_localhost` applies to a name.
    fn is_local(&self, name: &Parts<'_>) -> bool {
        ["localhost", "localdomain"]
            .into_iter()
            .any(|domain| name.is(domain) || (self.role.allow_subdomains && name.is_below(domain)))
    }

    /// Reports whether one entry of `allowed_domains` allows a name.
    fn covers(&self, domain: &str, name: &Parts<'_>) -> bool {
        let role = self.role;
        (role.allow_bare_domains && name.is(domain))
            || (role.allow_subdomains && name.is_below(domain))
            || (role.allow_glob_domains && domain.contains('*') && glob(domain, name.whole))
    }

    /// Reports whether the role allows a URI.
    pub(crate) fn allows_uri(&self, uri: &str) -> bool {
        self.uris
            .iter()
            .any(|pattern| pattern == "*" || pattern == uri || uri_matches(pattern, uri))
    }
}

/// Returns an entry of `allowed_domains` for one client, in the spelling for comparisons.
fn fill_domain(role: &Role, templates: &sdk::Templates<'_>, entry: &str) -> Option<String> {
    if !role.allowed_domains_template {
        return Some(comparable(entry));
    }
    fill(role, templates, entry).map(|filled| comparable(&filled))
}

/// Returns an entry of `allowed_uri_sans` for one client, or `None` if it allows nothing.
fn fill_uri<'a>(
    role: &Role,
    templates: &sdk::Templates<'_>,
    entry: &'a str,
) -> Option<Cow<'a, str>> {
    let filled = if role.allowed_uri_sans_template {
        Cow::Owned(fill(role, templates, entry)?)
    } else {
        Cow::Borrowed(entry)
    };
    let host = authority(entry).and_then(|it| fill(role, templates, it));
    if filled == entry {
        return Some(filled);
    }

    // A value from a template must neither end the host early, for example with "/", nor lead into
    // another folder with "..".
    let keeps_host = host.is_none_or(|host| authority(&filled) == Some(host.as_str()));
    if keeps_host && !leaves_folder(&filled) { Some(filled) } else { None }
}

/// Fills a template. Returns `None` if a value is missing, or has a `*` that the role forbids.
fn fill(role: &Role, templates: &sdk::Templates<'_>, template: &str) -> Option<String> {
    templates.fill(template, |value| role.allow_globs_in_identity_templates || !value.contains('*'))
}

impl<'a> Parts<'a> {
    /// Splits a name. Returns `None` for a form that no role allows.
    fn of(whole: &'a str) -> Option<Self> {
        if whole.contains(char::is_control) {
            return None;
        }

        if let Some((mailbox, base)) = whole.split_once('@') {
            let is_valid = !mailbox.is_empty() && !base.is_empty() && !base.contains(['@', '*']);
            return is_valid.then_some(Self { whole, base, wildcard: None });
        }

        if !whole.contains('*') {
            return Some(Self { whole, base: whole, wildcard: None });
        }

        // RFC 6125 allows one wildcard, and only in the first label.
        let (label, base) = whole.split_once('.').unwrap_or((whole, ""));
        let is_valid = label.matches('*').count() == 1 && !base.contains('*');
        is_valid.then_some(Self { whole, base, wildcard: Some(label) })
    }

    fn has_valid_host(&self) -> bool {
        is_host_name(if self.wildcard.is_some() { self.whole } else { self.base })
    }

    /// Reports whether this is the domain itself, or an email address in it.
    fn is(&self, domain: &str) -> bool {
        self.whole == domain || (self.wildcard.is_none() && self.base == domain)
    }

    /// Reports whether this is a subdomain of `domain`, or a wildcard such as `*.domain`.
    fn is_below(&self, domain: &str) -> bool {
        let labels = self.base.strip_suffix(domain).and_then(|rest| rest.strip_suffix('.'));
        labels.is_some_and(|labels| !labels.is_empty())
            || (self.wildcard.is_some() && self.base == domain)
    }
}

/// Returns a DNS name or an e-mail address with its international labels in Punycode. Returns `None`
/// if the result would not be ASCII.
pub(crate) fn to_ascii(name: &str) -> Option<Cow<'_, str>> {
    if name.is_ascii() {
        return Some(Cow::Borrowed(name));
    }

    let (mailbox, host) = name.split_at_checked(name.find('@').map_or(0, |at| at + 1))?;
    let labels = host.split('.').map(label_to_ascii).collect::<Option<Vec<_>>>()?;
    mailbox.is_ascii().then(|| Cow::Owned(format!("{mailbox}{}", labels.join("."))))
}

/// Encodes a label, unless IDNA would change more than its case. IDNA drops invisible characters,
/// and maps others to letters, dots and wildcards. Such a name would look like another one.
fn label_to_ascii(label: &str) -> Option<Cow<'_, str>> {
    if label.is_ascii() {
        return Some(Cow::Borrowed(label));
    }

    let encoded = idna::domain_to_ascii_strict(label).ok()?;
    let is_exact =
        encoded.starts_with("xn--") && idna::domain_to_unicode(&encoded).0 == label.to_lowercase();
    is_exact.then_some(Cow::Owned(encoded))
}

/// Returns the spelling in which names are compared. A text that is no DNS name stays Unicode.
fn comparable(name: &str) -> String {
    to_ascii(name).as_deref().unwrap_or(name).to_ascii_lowercase()
}

/// Reports whether a text is a host name in ASCII. Its first label may have one wildcard.
pub(crate) fn is_host_name(name: &str) -> bool {
    let name = name.strip_suffix('.').unwrap_or(name);
    name.len() <= HOST_BYTES_MAX
        && name.split('.').enumerate().all(|(position, label)| is_label(position, label))
}

fn is_label(position: usize, label: &str) -> bool {
    let wildcards_max = usize::from(position == 0);
    (1..=LABEL_BYTES_MAX).contains(&label.len())
        && label.bytes().all(|it| it.is_ascii_alphanumeric() || it == b'-' || it == b'*')
        && label.matches('*').count() <= wildcards_max
        && !label.starts_with('-')
        && !label.ends_with('-')
}

/// Reports whether a URI matches a pattern with `*`. A plain match is not enough, because
/// `https://*.example.com` would allow `https://other.org/.example.com`.
fn uri_matches(pattern: &str, uri: &str) -> bool {
    let has_same_host = match (authority(pattern), authority(uri)) {
        (None | Some("*"), _) => true,
        (Some(wanted), Some(given)) => {
            glob(wanted, given) && wanted.matches('@').count() == given.matches('@').count()
        }
        (Some(_), None) => false,
    };
    glob(pattern, uri) && has_same_host && !leaves_folder(uri)
}

/// Reports whether the path of a URI has the segment `..` in any spelling.
fn leaves_folder(uri: &str) -> bool {
    let path = uri.split(['?', '#']).next().unwrap_or(uri).to_ascii_lowercase().replace("%2e", ".");
    path.split(['/', '\\']).any(|segment| segment == "..")
}

/// Returns the user, host and port of a URI.
fn authority(uri: &str) -> Option<&str> {
    uri.split_once(':')?.1.strip_prefix("//")?.split(['/', '?', '#', '\\']).next()
}
