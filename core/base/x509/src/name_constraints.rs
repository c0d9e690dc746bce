//! Name constraints, with which an authority limits all names below it (RFC 5280, 4.2.1.10).

use std::{mem::discriminant, net::IpAddr};

use crate::{
    Certificate, GeneralName,
    der::{FIELD_0, PLAIN_0, fields, items, items_of, optional, text},
    name::shortened,
    oid,
};

/// Type of the `otherName` with an international e-mail address (RFC 9598).
const SMTP_UTF8_MAILBOX: &[u8] = &[0x2b, 6, 1, 5, 5, 7, 8, 9];
/// Type of the `otherName` with a user principal name of Windows.
const PRINCIPAL_NAME: &[u8] = &[0x2b, 6, 1, 4, 1, 0x82, 0x37, 20, 2, 3];

/// The name constraints of an authority.
#[derive(Clone, Debug)]
pub struct NameConstraints {
    permitted: Vec<Subtree>,
    excluded: Vec<Subtree>,
}

/// One permitted or excluded entry: a name, which stands for itself and the names below it.
#[derive(Clone, Debug)]
struct Subtree {
    base: GeneralName,
    /// Whether the subtree has a `minimum` or a `maximum`, which RFC 5280 forbids.
    has_distance: bool,
}

/// A name that name constraints forbid.
#[derive(Clone, Debug, PartialEq, thiserror::Error)]
#[error("the name {name:?} {problem}")]
pub struct Violation {
    name: String,
    problem: &'static str,
}

impl NameConstraints {
    /// Parses the value of the extension.
    pub fn parse(value: &[u8]) -> Option<Self> {
        let [permitted, excluded] = fields([FIELD_0, FIELD_0 + 1], value)?;
        Some(Self {
            permitted: optional(permitted, Subtree::parse_all)?.unwrap_or_default(),
            excluded: optional(excluded, Subtree::parse_all)?.unwrap_or_default(),
        })
    }

    /// Fails if a name is excluded, or lies outside the permitted names of its type.
    pub fn check(&self, names: &[GeneralName]) -> Result<(), Violation> {
        for name in names {
            // A name that cannot be compared counts as excluded, and as not permitted.
            let mut excluded = self.excluded.iter().filter(|it| it.applies_to(name));
            let mut permitted = self.permitted.iter().filter(|it| it.applies_to(name)).peekable();
            let problem =
                if excluded.any(|it| it.contains(name) != Some(false) || it.overlaps(name)) {
                    "is excluded by a name constraint"
                } else if permitted.peek().is_some()
                    && !permitted.any(|it| it.contains(name) == Some(true))
                {
                    "is not permitted by any name constraint"
                } else {
                    continue;
                };
            return Err(Violation { name: shortened(&name.to_string()), problem });
        }
        Ok(())
    }

    /// Returns the number of comparisons that one name needs at most.
    pub(crate) fn comparisons(&self) -> usize {
        self.permitted.len() + self.excluded.len()
    }
}

impl Certificate {
    /// Returns the names to which the constraints of the issuers apply. In the certificate at the
    /// end of a path, common names that look like host names count if there is no DNS name.
    pub fn constrained_names(&self, is_leaf: bool) -> Vec<GeneralName> {
        let mut names = self.alt_names();
        for name in &mut names {
            if let GeneralName::Other(id, value) = name
                && id.as_slice() == SMTP_UTF8_MAILBOX
            {
                *name = GeneralName::Email(text(value).unwrap_or_default());
            }
        }

        let subject = &self.subject;
        if is_leaf && !names.iter().any(|name| matches!(name, GeneralName::Dns(_))) {
            let hosts = subject.values(oid::COMMON_NAME).filter(|name| looks_like_host(name));
            names.extend(hosts.map(|host| GeneralName::Dns(host.to_owned())));
        }
        names
            .extend(subject.values(oid::EMAIL_ADDRESS).map(|it| GeneralName::Email(it.to_owned())));
        if !subject.is_empty() {
            names.push(GeneralName::Directory(subject.clone()));
        }
        names
    }
}

impl Subtree {
    fn parse_all(list: &[u8]) -> Option<Vec<Self>> {
        items_of(*list.first()?, list)?.into_iter().map(Self::parse).collect()
    }

    fn parse(value: &[u8]) -> Option<Self> {
        let parts = items(value)?;
        let (base, rest) = parts.split_first()?;
        // An explicit `minimum` of 0 is only the default.
        let has_distance = !matches!(rest, [] | [[PLAIN_0, 1, 0]]);
        Some(Self { base: GeneralName::parse(base)?, has_distance })
    }

    /// Reports whether a name has the type that this subtree restricts.
    fn applies_to(&self, name: &GeneralName) -> bool {
        match (&self.base, name) {
            (GeneralName::Other(own, _), GeneralName::Other(other, _)) => own == other,
            (GeneralName::Unsupported(own), GeneralName::Unsupported(other)) => own == other,
            (base, _) => discriminant(base) == discriminant(name),
        }
    }

    /// Reports whether a name lies in the subtree. Returns `None` if they cannot be compared.
    fn contains(&self, name: &GeneralName) -> Option<bool> {
        use GeneralName::{Directory, Dns, Email, Ip, Other, Uri};

        if self.has_distance {
            return None;
        }

        match (name, &self.base) {
            (Dns(host), Dns(base)) => contains_host(base, host),
            (Email(address), Email(base)) => contains_email(base, address),
            (Uri(uri), Uri(base)) => contains_uri(base, uri),
            (Ip(address), Ip(base)) => contains_ip(base, address),
            (Other(id, name), Other(_, base)) if id == PRINCIPAL_NAME => {
                contains_email(&principal_address(base)?, &principal_address(name)?)
            }
            (Directory(name), Directory(base)) => Some(name.starts_with(base)),
            _ => None,
        }
    }

    /// Reports whether a name also stands for one in the subtree: `*.example.com` for
    /// `secret.example.com`, or `::ffff:10.0.0.1` for `10.0.0.1`.
    fn overlaps(&self, name: &GeneralName) -> bool {
        if let (GeneralName::Dns(host), GeneralName::Dns(base)) = (name, &self.base) {
            let parents = host.strip_prefix("*.").zip(base.split_once('.'));
            return parents.is_some_and(|(own, (_, other))| strip_domain(own, other) == Some(""));
        }
        name.address().is_some_and(|it| self.contains(&it.to_canonical().into()) == Some(true))
    }
}

/// Reports whether a DNS name is `base` or lies below it. Returns `None` for a name that other
/// programs could cut short, for example at a null byte.
fn contains_host(base: &str, host: &str) -> Option<bool> {
    if !is_graphic(host) {
        return None;
    }
    Some(matches_host(host, base) || strip_domain(host, base).is_some_and(|it| it.ends_with('.')))
}

/// Reports whether an e-mail address matches `base`, which is a mailbox, a host or a domain.
/// Returns `None` for an address without a host, or one that other programs could cut short.
fn contains_email(base: &str, address: &str) -> Option<bool> {
    let (user, host) = address.rsplit_once('@')?;
    if address.contains(char::is_control) || !is_graphic(host) {
        return None;
    }

    let Some((base_user, base_host)) = base.rsplit_once('@') else {
        return Some(matches_host(host, base));
    };
    Some((base_user.is_empty() || base_user == user) && strip_domain(host, base_host) == Some(""))
}

/// Reports whether the host of a URI matches `base`. Returns `None` for a URI without a plain
/// domain, or one that other programs could cut short.
fn contains_uri(base: &str, uri: &str) -> Option<bool> {
    if uri.contains(char::is_control) {
        return None;
    }
    Some(matches_host(domain_of(uri)?, base))
}

/// Reports whether an IP address lies in `base`, which is a network followed by its mask. Returns
/// `None` if either has a length that fits neither IPv4 nor IPv6.
fn contains_ip(base: &[u8], address: &[u8]) -> Option<bool> {
    if !matches!(address.len(), 4 | 16) || !matches!(base.len(), 8 | 32) {
        return None;
    }

    let (network, mask) = base.split_at(base.len() / 2);
    let mut bytes = address.iter().zip(network).zip(mask);
    Some(address.len() == network.len() && bytes.all(|((a, b), mask)| (a ^ b) & mask == 0))
}

/// Returns a user principal name as an e-mail address. The user is converted to lower case, because
/// Windows ignores its case.
///
/// The host is not converted: Unicode would turn the Kelvin sign into the letter k, and so change
/// the host.
fn principal_address(value: &[u8]) -> Option<String> {
    let name = text(value)?;
    match name.rsplit_once('@') {
        Some((user, host)) => Some(format!("{}@{host}", user.to_lowercase())),
        None => Some(name),
    }
}

fn is_graphic(host: &str) -> bool {
    host.bytes().all(|it| it.is_ascii_graphic())
}

/// Reports whether `host` is `base`, or lies below a `base` that starts with a dot.
fn matches_host(host: &str, base: &str) -> bool {
    strip_domain(host, base)
        .is_some_and(|it| it.is_empty() || base.is_empty() || base.starts_with('.'))
}

/// Returns the part of `host` before `end`. Case and final dots do not matter.
fn strip_domain<'a>(host: &'a str, end: &str) -> Option<&'a str> {
    let host = host.trim_end_matches('.');
    let end = end.trim_end_matches('.');
    let (start, rest) = host.split_at_checked(host.len().checked_sub(end.len())?)?;
    rest.eq_ignore_ascii_case(end).then_some(start)
}

/// Returns the host of a URI, unless it is an IP address or programs could disagree about it.
fn domain_of(uri: &str) -> Option<&str> {
    let rest = uri.split_once(':')?.1.strip_prefix("//")?;
    let authority = rest.split(['/', '?', '#']).next().filter(|it| !it.contains('\\'))?;
    let host = authority.rsplit('@').next()?.split(':').next()?;
    let is_plain = host.bytes().all(|it| it.is_ascii_alphanumeric() || b"-_.*".contains(&it));
    (is_plain && !host.is_empty() && host.parse::<IpAddr>().is_err()).then_some(host)
}

/// Reports whether a common name has the form of a host name with at least two labels.
///
/// Unlike in OpenSSL, wildcards count, because clients match hosts against them. A name with a null
/// byte counts too, because a client may read the part before it as a host.
fn looks_like_host(name: &str) -> bool {
    let is_label = |label: &str| {
        !label.is_empty()
            && label.trim_matches('-') == label
            && label.bytes().all(|it| it.is_ascii_alphanumeric() || b"-_*".contains(&it))
    };
    name.contains('.')
        && (name.contains('\0') || name.trim_end_matches('.').split('.').all(is_label))
}
