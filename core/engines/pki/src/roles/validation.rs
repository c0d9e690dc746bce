//! The checks of a role before it is stored.

use sdk::{Changes, Data, Error, Result};
use serde_json::Value;

use super::{Role, record::QualifiedPolicy};
use crate::x509::{self, KeySpec, KeyUsage, OtherName, Scheme, Subject};

/// Maximum number of entries in a list of a role or of a request.
const ENTRIES_MAX: usize = 1000;
/// Maximum length of a name or a pattern.
pub(crate) const TEXT_BYTES_MAX: usize = 1024;

/// Checks the number and the length of the texts of a parameter. Control characters are refused,
/// because a program in C may end a name at a zero byte.
pub(crate) fn check_texts<T: AsRef<str>>(field: &str, texts: &[T]) -> Result<()> {
    let has = |flaw: fn(&str) -> bool| texts.iter().any(|text| flaw(text.as_ref()));
    let flaw = if texts.len() > ENTRIES_MAX {
        format!("has {} entries, the limit is {ENTRIES_MAX}", texts.len())
    } else if has(|text| text.len() > TEXT_BYTES_MAX) {
        format!("has a value of more than {TEXT_BYTES_MAX} bytes; shorten it")
    } else if has(|text| text.contains(char::is_control)) {
        "contains a control character; remove it".to_owned()
    } else {
        return Ok(());
    };
    Err(Error::invalid(format!("{field} {flaw}")))
}

/// Reads `policy_identifiers` if it is a text with a JSON list, which must not be split at its commas.
pub(super) fn read_policy_list(request: &Data, changes: &mut Changes<Role>) -> Result<()> {
    let text = request.get("policy_identifiers").and_then(Value::as_str);
    let Some(text) = text.filter(|text| text.trim_start().starts_with('[')) else { return Ok(()) };

    let policies: Vec<QualifiedPolicy> = serde_json::from_str(text).map_err(|_| {
        Error::invalid(
            "policy_identifiers must be OIDs, or a JSON list of objects with the texts \"oid\", \
             \"cps\" and \"notice\"",
        )
    })?;

    let entries: Result<Vec<String>, _> = policies.iter().map(serde_json::to_string).collect();
    changes.set("policy_identifiers", entries.map_err(Error::internal)?);
    Ok(())
}

impl Role {
    /// Checks the role and fills in its defaults. Returns warnings.
    pub(super) fn validate(&mut self) -> Result<Vec<String>> {
        self.check_sizes()?;
        self.check_times()?;
        self.check_name_rules()?;
        self.normalize_cn_validations()?;
        // Building these parts of a certificate shows that their settings are valid.
        self.extended_key_usages()?;
        self.policies()?;
        self.subject().to_name()?;
        Scheme::new(self.signature_bits, self.use_pss)?;

        if self.key_type != "any" {
            let key = KeySpec::new(&self.key_type, self.key_bits)?;
            // Terraform sends 2048 also for Ed25519, and expects to read it back.
            if self.key_bits == 0 {
                self.key_bits = key.bits.into();
            }
        }
        if self.issuer_ref.is_empty() {
            "default".clone_into(&mut self.issuer_ref);
        }

        let mut warnings = self.unknown_usages();
        warnings.extend(self.unused_domains_warning());
        if self.no_store && self.generate_lease {
            self.generate_lease = false;
            warnings.push("generate_lease is turned off, because no_store is set.".to_owned());
        }
        Ok(warnings)
    }

    /// Returns a warning if the other settings make `allowed_domains` irrelevant.
    fn unused_domains_warning(&self) -> Option<String> {
        if self.allowed_domains.is_empty() {
            return None;
        }

        let uses_domains =
            self.allow_bare_domains || self.allow_subdomains || self.allow_glob_domains;
        let why = if self.allow_any_name {
            "allow_any_name is set"
        } else if !uses_domains {
            "allow_bare_domains, allow_subdomains and allow_glob_domains are false"
        } else {
            return None;
        };
        Some(format!("allowed_domains has no effect, because {why}"))
    }

    /// Returns the attributes that the subjects of all certificates have.
    pub(crate) fn subject(&self) -> Subject {
        Subject {
            country: distinct(&self.country),
            province: distinct(&self.province),
            locality: distinct(&self.locality),
            street_address: distinct(&self.street_address),
            postal_code: distinct(&self.postal_code),
            organization: distinct(&self.organization),
            ou: distinct(&self.ou),
            ..Subject::default()
        }
    }

    /// Returns a warning for each key usage that is unknown. Vault accepts such names too.
    pub(crate) fn unknown_usages(&self) -> Vec<String> {
        let extended =
            self.ext_key_usage.iter().filter(|it| x509::ext_key_usage(it.trim()).is_none());
        let extended = extended.filter_map(|name| KeyUsage::warning(name));
        KeyUsage::warnings(&self.key_usage).chain(extended).collect()
    }

    /// Checks the limits of all lists.
    pub(crate) fn check_sizes(&self) -> Result<()> {
        let lists = [
            ("allowed_domains", &self.allowed_domains),
            ("allowed_uri_sans", &self.allowed_uri_sans),
            ("allowed_other_sans", &self.allowed_other_sans),
            ("allowed_serial_numbers", &self.allowed_serial_numbers),
            ("allowed_user_ids", &self.allowed_user_ids),
            ("key_usage", &self.key_usage),
            ("ext_key_usage", &self.ext_key_usage),
            ("ext_key_usage_oids", &self.ext_key_usage_oids),
            ("policy_identifiers", &self.policy_identifiers),
            ("country", &self.country),
            ("province", &self.province),
            ("locality", &self.locality),
            ("street_address", &self.street_address),
            ("postal_code", &self.postal_code),
            ("organization", &self.organization),
            ("ou", &self.ou),
        ];
        for (field, list) in lists {
            check_texts(field, list)?;
        }

        if self.allowed_ip_sans_cidr.len() > ENTRIES_MAX {
            let text = format!("allowed_ip_sans_cidr has more than {ENTRIES_MAX} entries");
            return Err(Error::invalid(text));
        }
        check_texts("issuer_ref", &[&self.issuer_ref])?;
        check_texts("key_type", &[&self.key_type])
    }

    fn check_times(&self) -> Result<()> {
        if self.max_ttl.0 > 0 && self.ttl > self.max_ttl {
            return Err(Error::invalid("\"ttl\" value must be less than \"max_ttl\" value"));
        }

        for (field, time) in [("not_before", &self.not_before), ("not_after", &self.not_after)] {
            if !time.is_empty() {
                x509::parse_time(field, time)?;
            }
        }

        if !matches!(self.not_before_bound.as_str(), "permit" | "duration" | "forbid") {
            let text = "not_before_bound must be \"permit\", \"duration\" or \"forbid\"";
            return Err(Error::invalid(text));
        }
        self.end_bound().map(drop)
    }

    fn check_name_rules(&self) -> Result<()> {
        if self.allow_token_displayname {
            let text = "allow_token_displayname is not supported; use allowed_domains_template";
            return Err(Error::invalid(text));
        }
        if !matches!(self.serial_number_source.as_str(), "" | "json" | "json-csr") {
            return Err(Error::invalid("serial_number_source must be \"json\" or \"json-csr\""));
        }
        if self.allowed_other_sans != ["*"] {
            for pattern in &self.allowed_other_sans {
                OtherName::parse("allowed_other_sans", pattern)?;
            }
        }
        Ok(())
    }

    fn normalize_cn_validations(&mut self) -> Result<()> {
        if self.cn_validations.is_empty() {
            self.cn_validations = Self::default().cn_validations;
        }
        self.cn_validations.iter_mut().for_each(|form| form.make_ascii_lowercase());

        let forms: Vec<&str> = self.cn_validations.iter().map(String::as_str).collect();
        match forms.as_slice() {
            ["disabled" | "email" | "hostname"] | ["email", "hostname"] | ["hostname", "email"] => {
                Ok(())
            }
            _ => Err(Error::invalid(
                "cn_validations must be \"email\", \"hostname\" or both, or \"disabled\" alone",
            )),
        }
    }
}

/// Returns the trimmed values in their order, without empty and repeated ones.
fn distinct(values: &[String]) -> Vec<String> {
    let mut kept: Vec<String> = Vec::new();
    for value in values.iter().map(|value| value.trim()) {
        if !value.is_empty() && !kept.iter().any(|earlier| earlier == value) {
            kept.push(value.to_owned());
        }
    }
    kept
}
