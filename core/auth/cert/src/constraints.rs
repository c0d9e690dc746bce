//! The names and extensions that a role demands of a client's certificate.

use sdk::{Error, JsonSchema, Result, glob};
use serde::{Deserialize, Serialize};
use x509::{
    Certificate, Oid,
    der::text,
    oid::{ORGANIZATION, ORGANIZATIONAL_UNIT},
};

use crate::certificates::AltNames;

/// Maximum number of items in a list of a role, and the maximum length of an item.
const ITEMS_MAX: usize = 1000;
const ITEM_BYTES_MAX: usize = 2048;

/// A list of a role. As in Vault, a list that was never written is shown as `null`.
pub(crate) type List = Option<Vec<String>>;

/// The constraints of a role. A certificate must meet each list that is not empty.
#[derive(Default, Deserialize, JsonSchema, Serialize)]
#[serde(default)]
pub(crate) struct Constraints {
    /// Glob patterns. At least one must match the common name, a DNS SAN or an email SAN.
    allowed_names: List,
    /// Glob patterns. At least one must match the common name.
    allowed_common_names: List,
    /// Glob patterns. At least one must match a DNS SAN.
    allowed_dns_sans: List,
    /// Glob patterns. At least one must match an email SAN.
    allowed_email_sans: List,
    /// Glob patterns. At least one must match a URI SAN.
    allowed_uri_sans: List,
    /// Glob patterns. At least one must match an organizational unit.
    allowed_organizational_units: List,
    /// Glob patterns. At least one must match an organization.
    allowed_organizations: List,
    /// Extensions that must all match, as `OID:pattern`, or as `hex:OID:pattern` for the DER bytes.
    required_extensions: List,
}

impl Constraints {
    pub(crate) fn validate(&self) -> Result<()> {
        for (field, list) in [
            ("allowed_names", &self.allowed_names),
            ("allowed_common_names", &self.allowed_common_names),
            ("allowed_dns_sans", &self.allowed_dns_sans),
            ("allowed_email_sans", &self.allowed_email_sans),
            ("allowed_uri_sans", &self.allowed_uri_sans),
            ("allowed_organizational_units", &self.allowed_organizational_units),
            ("allowed_organizations", &self.allowed_organizations),
            ("required_extensions", &self.required_extensions),
        ] {
            check_size(field, list)?;
        }

        if self.required_extensions.iter().flatten().any(|it| Requirement::parse(it).is_none()) {
            return Err(Error::invalid(
                "required_extensions has an invalid item; write each like 1.3.6.1.4.1.9:value",
            ));
        }
        Ok(())
    }

    /// Returns the name of the first constraint that a certificate does not meet. `names` are the
    /// certificate's alternative names.
    pub(crate) fn unmet(&self, client: &Certificate, names: &AltNames) -> Option<&'static str> {
        let subject = &client.subject;
        let common_name = [subject.common_name()];
        let dns = || names.dns.iter().map(String::as_str);
        let emails = || names.emails.iter().map(String::as_str);
        let uris = names.uris.iter().map(String::as_str);
        let units = subject.values(ORGANIZATIONAL_UNIT);
        let organizations = subject.values(ORGANIZATION);
        let mut extensions = self.required_extensions.iter().flatten();

        let results = [
            (
                "allowed_names",
                allows(&self.allowed_names, dns().chain(emails()).chain(common_name)),
            ),
            ("allowed_common_names", allows(&self.allowed_common_names, common_name.into_iter())),
            ("allowed_dns_sans", allows(&self.allowed_dns_sans, dns())),
            ("allowed_email_sans", allows(&self.allowed_email_sans, emails())),
            ("allowed_uri_sans", allows(&self.allowed_uri_sans, uris)),
            ("allowed_organizational_units", allows(&self.allowed_organizational_units, units)),
            ("allowed_organizations", allows(&self.allowed_organizations, organizations)),
            ("required_extensions", extensions.all(|it| has_extension(client, it))),
        ];
        results.into_iter().find(|(_, is_met)| !is_met).map(|(field, _)| field)
    }
}

pub(crate) fn check_size(field: &str, list: &List) -> Result<()> {
    let items = list.as_deref().unwrap_or_default();
    if items.len() > ITEMS_MAX || items.iter().any(|item| item.len() > ITEM_BYTES_MAX) {
        return Err(Error::invalid(format!(
            "{field} can have at most {ITEMS_MAX} items of at most {ITEM_BYTES_MAX} bytes"
        )));
    }
    Ok(())
}

/// Returns the text of an extension, if the certificate has it. As in Vault, a value that is no
/// ASN.1 string counts as empty.
pub(crate) fn extension_text(client: &Certificate, id: Oid) -> Option<String> {
    client.extension(id).map(|value| text(value).unwrap_or_default())
}

/// Reports whether a list is empty, or one of its glob patterns matches one of the names.
fn allows<'a>(patterns: &List, mut names: impl Iterator<Item = &'a str>) -> bool {
    let patterns = patterns.as_deref().unwrap_or_default();
    patterns.is_empty() || names.any(|name| patterns.iter().any(|pattern| glob(pattern, name)))
}

/// An item of `required_extensions`.
struct Requirement<'a> {
    id: Oid,
    pattern: &'a str,
    /// Whether the pattern applies to the DER bytes in hex, instead of the text.
    is_hex: bool,
}

impl<'a> Requirement<'a> {
    fn parse(item: &'a str) -> Option<Self> {
        let without_prefix = item.strip_prefix("hex:");
        let (id, pattern) = without_prefix.unwrap_or(item).split_once(':')?;
        Some(Self { id: Oid::new(id).ok()?, pattern, is_hex: without_prefix.is_some() })
    }
}

/// Reports whether a certificate meets one item of `required_extensions`.
fn has_extension(client: &Certificate, item: &str) -> bool {
    let Some(Requirement { id, pattern, is_hex }) = Requirement::parse(item) else { return false };
    if is_hex {
        let value = client.extension(id);
        value.is_some_and(|value| glob(&pattern.to_ascii_lowercase(), &hex::encode(value)))
    } else {
        extension_text(client, id).is_some_and(|it| glob(pattern, &it))
    }
}
