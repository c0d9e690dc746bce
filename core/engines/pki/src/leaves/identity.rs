//! The names of a certificate. They are collected from the parameters and the CSR first, and then
//! checked in one place, so the source of a name cannot change its check.

use std::net::IpAddr;

use sdk::{Error, JsonSchema, Result};
use serde::Deserialize;

use crate::{
    roles::{NameRules, Requester, Role, TEXT_BYTES_MAX, check_texts, is_host_name, to_ascii},
    x509::{AltNames, Csr, Name, OtherName, Subject},
};

/// Maximum number of alternative names in a certificate.
const ALT_NAMES_MAX: usize = 1000;

/// The names that a request gives as parameters.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(default)]
pub(super) struct Names {
    /// Common name of the subject. Also added as a SAN if it is a hostname or an address.
    common_name: String,
    /// Whether to exclude the common name from the SANs.
    exclude_cn_from_sans: bool,
    /// Additional DNS and email SANs, separated by commas.
    #[schemars(extend("format" = "comma-separated"))]
    alt_names: String,
    /// IP SANs.
    ip_sans: Vec<String>,
    /// URI SANs.
    uri_sans: Vec<String>,
    /// Other SANs, as `<oid>;UTF8:<value>`.
    other_sans: Vec<String>,
    /// Value of `serialNumber` in the subject. This is not the serial number of the certificate.
    serial_number: String,
    /// Values of `UID` in the subject.
    user_ids: Vec<String>,
}

/// All names of a certificate that the client chooses.
#[derive(Default)]
pub(super) struct Identity {
    pub(super) common_name: String,
    pub(super) serial_number: String,
    pub(super) user_ids: Vec<String>,
    pub(super) alt_names: AltNames,
}

impl Names {
    /// Combines the parameters with the names of a CSR, as the role prescribes.
    pub(super) fn resolve(
        &self,
        role: &Role,
        csr: Option<&Csr>,
        warnings: &mut Vec<String>,
    ) -> Result<Identity> {
        let mut identity = self.subject(role, csr);
        if identity.common_name.is_empty() && role.require_cn {
            return Err(Error::invalid(
                "the common_name field is required, or must be provided in a CSR with \
                 \"use_csr_common_name\" set to true, unless \"require_cn\" is set to false",
            ));
        }
        check_texts("common_name", &[&identity.common_name])?;

        identity.alt_names = match csr {
            Some(csr) if role.use_csr_sans => csr.alt_names.clone(),
            _ => self.alt_names()?,
        };
        identity.alt_names.others.extend(self.other_names()?);
        if !self.exclude_cn_from_sans {
            identity.add_common_name();
        }

        if csr.is_some() {
            self.warn_of_overrides(role, warnings);
        }
        if std::mem::take(&mut identity.alt_names.has_unsupported) {
            warnings.push("Alternative names of unsupported types in the CSR are left out.".into());
        }
        Ok(identity)
    }

    /// Parses `other_sans`.
    pub(super) fn other_names(&self) -> Result<Vec<OtherName>> {
        check_texts("other_sans", &self.other_sans)?;
        self.other_sans.iter().map(|text| OtherName::parse("other_sans", text)).collect()
    }

    /// Returns the parameters with an alternative name that is not among `names`.
    pub(super) fn missing_alt_names(&self, names: &AltNames) -> Vec<&'static str> {
        names.lacks(&self.alt_names, &self.ip_sans, &self.uri_sans)
    }

    /// Returns the parameters with an attribute that `subject` lacks, apart from the common name.
    pub(super) fn missing_attributes(&self, subject: &Name) -> Vec<&'static str> {
        let serial_number = self.serial_number.clone();
        let user_ids = self.user_ids.clone();
        Subject { serial_number, user_ids, ..Subject::default() }.missing_in(subject)
    }

    /// Adds Vault's warning if the common name of a CSR takes precedence. It is no error, because
    /// Terraform and hvac require the parameter.
    pub(super) fn warn_of_overrides(&self, role: &Role, warnings: &mut Vec<String>) {
        if role.use_csr_common_name && !self.common_name.is_empty() {
            let text = "the common_name field was provided but the role is set with \
                        \"use_csr_common_name\" set to true";
            warnings.push(text.to_owned());
        }
    }

    /// Returns the attributes of the subject, each from the parameters or from the CSR.
    fn subject(&self, role: &Role, csr: Option<&Csr>) -> Identity {
        let of_csr = csr.map(|csr| Subject::of(&csr.subject)).unwrap_or_default();
        let has_csr_name = role.use_csr_common_name && !of_csr.common_name.is_empty();
        let has_csr_serial = self.serial_number.is_empty() && role.serial_number_source != "json";

        Identity {
            common_name: if has_csr_name { of_csr.common_name } else { self.common_name.clone() },
            serial_number: if has_csr_serial {
                of_csr.serial_number
            } else {
                self.serial_number.clone()
            },
            user_ids: if self.user_ids.is_empty() {
                of_csr.user_ids
            } else {
                self.user_ids.clone()
            },
            alt_names: AltNames::default(),
        }
    }

    fn alt_names(&self) -> Result<AltNames> {
        let given: Vec<&str> = sdk::comma_separated(&self.alt_names).collect();
        check_texts("alt_names", &given)?;
        check_texts("ip_sans", &self.ip_sans)?;
        check_texts("uri_sans", &self.uri_sans)?;

        let mut names = AltNames { uris: self.uri_sans.clone(), ..AltNames::default() };
        for name in given {
            match to_ascii(name) {
                Some(address) if address.contains('@') => names.emails.push(address.into_owned()),
                Some(host) if is_host_name(&host) => names.dns.push(host.into_owned()),
                _ => return Err(not_a_name(name)),
            }
        }

        for text in &self.ip_sans {
            let address: IpAddr = text.parse().map_err(|_| {
                Error::invalid(format!("the value \"{text}\" is not a valid IP address"))
            })?;
            names.ips.push(address);
        }
        Ok(names)
    }
}

impl Identity {
    /// Checks every name against the role.
    pub(super) fn check(&self, role: &Role, requester: Requester<'_>) -> Result<()> {
        self.check_forms()?;
        let rules = NameRules::new(role, requester)?;

        if !self.common_name.is_empty() && !rules.allows_common_name(&self.common_name) {
            return refuse("common name", &self.common_name);
        }
        if !self.serial_number.is_empty() && !role.allows_serial_number(&self.serial_number) {
            return refuse("serial_number", &self.serial_number);
        }

        let names = &self.alt_names;
        if let Some(name) = names.dns.iter().find(|name| !rules.allows_name(name)) {
            return refuse("subject alternate name", name);
        }
        if let Some(address) = names.emails.iter().find(|name| !rules.allows_name(name)) {
            return refuse("email address", address);
        }
        if let Some(name) = names.others.iter().find(|name| !role.allows_other_name(name)) {
            return refuse("other SAN", &format!("{};UTF8:{}", name.oid, name.value));
        }
        if let Some(address) = names.ips.iter().find(|address| !role.allows_ip(**address)) {
            return refuse("IP Subject Alternative Name", address);
        }
        if let Some(uri) = names.uris.iter().find(|uri| !rules.allows_uri(uri)) {
            return refuse("URI Subject Alternative Name", uri);
        }

        match self.user_ids.iter().find(|id| !role.allows_user_id(id)) {
            Some(id) => Err(Error::invalid(format!("user_id {id} is not allowed by this role"))),
            None => Ok(()),
        }
    }

    /// Returns the subject with the attributes of the role, and the alternative names.
    pub(super) fn into_parts(self, role: &Role) -> Result<(Name, AltNames)> {
        let Self { common_name, serial_number, user_ids, mut alt_names } = self;
        for names in [&mut alt_names.dns, &mut alt_names.emails] {
            names.sort();
            names.dedup();
        }

        let subject = Subject { common_name, serial_number, user_ids, ..role.subject() };
        Ok((subject.to_name()?, alt_names))
    }

    /// Adds the common name to the alternative names, if it has the form of one.
    fn add_common_name(&mut self) {
        match to_ascii(&self.common_name) {
            Some(name) if is_email_address(&name) => self.alt_names.emails.push(name.into_owned()),
            Some(name) if name != "*" && is_host_name(&name) => {
                self.alt_names.dns.push(name.into_owned());
            }
            _ => {}
        }
    }

    /// Checks the limits, and that each name has the form of its type. Without this, the rule for
    /// email addresses would allow the DNS name `other.org@example.com`.
    fn check_forms(&self) -> Result<()> {
        let AltNames { dns, emails, uris, ips, others, .. } = &self.alt_names;
        let count = dns.len() + emails.len() + uris.len() + ips.len() + others.len();
        if count > ALT_NAMES_MAX {
            let text =
                format!("the request has {count} alternative names, the limit is {ALT_NAMES_MAX}");
            return Err(Error::invalid(text));
        }

        check_texts("serial_number", &[&self.serial_number])?;
        check_texts("user_ids", &self.user_ids)?;
        check_texts("other_sans", &others.iter().map(|it| &it.value).collect::<Vec<_>>())?;
        check_texts("alt_names", dns)?;
        check_texts("alt_names", emails)?;

        let wrong_dns = dns.iter().find(|name| !is_visible_ascii(name) || name.contains('@'));
        if let Some(name) = wrong_dns.or_else(|| emails.iter().find(|name| !is_email_address(name)))
        {
            return Err(not_a_name(name));
        }

        if !uris.iter().all(|uri| is_visible_ascii(uri) && uri.len() <= TEXT_BYTES_MAX) {
            return Err(Error::invalid(format!(
                "a URI must have 1 to {TEXT_BYTES_MAX} visible ASCII characters; write other \
                 characters with percent signs"
            )));
        }
        Ok(())
    }
}

/// Reports whether a text is not empty, and has only visible ASCII characters.
fn is_visible_ascii(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_graphic())
}

fn is_email_address(text: &str) -> bool {
    is_visible_ascii(text) && text.contains('@')
}

fn refuse(kind: &str, name: &dyn std::fmt::Display) -> Result<()> {
    Err(Error::invalid(format!("{kind} {name} not allowed by this role")))
}

fn not_a_name(name: &str) -> Error {
    Error::invalid(format!(
        "subject alternate name {name} is not a valid DNS name or e-mail address and cannot be \
         included as a SAN"
    ))
}
