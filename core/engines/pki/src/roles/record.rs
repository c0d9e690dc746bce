//! The stored record of a role, and the parts of a certificate that it determines.

use sdk::{Cidr, Error, JsonSchema, Result, Seconds};
use serde::{Deserialize, Serialize};

use crate::x509::{self, KeySpec, KeyType, KeyUsage, Oid, Policy, oid};

/// Vault's default of `key_usage`, which is the same for all types of keys.
const DEFAULT_KEY_USAGE: [&str; 3] = ["DigitalSignature", "KeyAgreement", "KeyEncipherment"];

/// A role. Its fields are also the parameters and the response of `roles/:name`.
#[derive(Clone, Deserialize, JsonSchema, Serialize)]
#[serde(default)]
pub(crate) struct Role {
    /// Name or ID of the issuer that signs the certificates.
    pub(crate) issuer_ref: String,
    /// TTL of a certificate if the request sets none. 0 means the mount's default.
    pub(crate) ttl: Seconds,
    /// Maximum TTL that `ttl` or `not_after` can request. 0 means the mount's maximum.
    pub(crate) max_ttl: Seconds,
    /// How far to backdate certificates. 0 means 30 seconds.
    pub(crate) not_before_duration: Seconds,
    /// Fixed start of the validity period, in RFC 3339 format.
    pub(crate) not_before: String,
    /// `permit`, `duration` or `forbid`. Regardless of the value, a request cannot set the start
    /// time.
    #[schemars(extend("x-ignores-null" = true))]
    pub(crate) not_before_bound: String,
    /// Fixed end of the validity period, in RFC 3339 format.
    pub(crate) not_after: String,
    /// Further limit for a requested `not_after`: `permit`, `forbid`, `ttl-limited`, or the latest time.
    pub(crate) not_after_bound: String,

    /// Whether any DNS name or email address is allowed.
    pub(crate) allow_any_name: bool,
    /// Whether `localhost` and `localdomain` are allowed.
    pub(crate) allow_localhost: bool,
    /// Domains to which `allow_bare_domains`, `allow_subdomains` and `allow_glob_domains` apply.
    pub(crate) allowed_domains: Vec<String>,
    /// Whether `allowed_domains` may contain templates such as `{{identity.entity.name}}`.
    pub(crate) allowed_domains_template: bool,
    /// Whether the value of a template may contain `*`.
    pub(crate) allow_globs_in_identity_templates: bool,
    /// Whether the entries of `allowed_domains` themselves are allowed.
    pub(crate) allow_bare_domains: bool,
    /// Whether subdomains of `allowed_domains` are allowed, including wildcards.
    pub(crate) allow_subdomains: bool,
    /// Whether `allowed_domains` may contain glob patterns. A `*` can match multiple labels.
    pub(crate) allow_glob_domains: bool,
    /// Whether a name may have a wildcard in its first label.
    pub(crate) allow_wildcard_certificates: bool,
    /// Not supported, and always false.
    pub(crate) allow_token_displayname: bool,
    /// Whether names and the domains of email addresses must be valid hostnames.
    pub(crate) enforce_hostnames: bool,
    /// Whether IP SANs are allowed.
    pub(crate) allow_ip_sans: bool,
    /// Allowed CIDR blocks for IP SANs. An empty list allows all.
    pub(crate) allowed_ip_sans_cidr: Vec<Cidr>,
    /// Allowed URI SANs, in which `*` is a wildcard.
    pub(crate) allowed_uri_sans: Vec<String>,
    /// Whether `allowed_uri_sans` may contain templates such as `{{identity.entity.name}}`.
    pub(crate) allowed_uri_sans_template: bool,
    /// Allowed other SANs, as `<oid>;UTF8:<value>` with `*` as a wildcard. A single `*` allows all.
    pub(crate) allowed_other_sans: Vec<String>,
    /// Allowed values of `serialNumber` in the subject, in which `*` is a wildcard.
    pub(crate) allowed_serial_numbers: Vec<String>,
    /// Source of `serialNumber` in the subject: `json` for the parameter, `json-csr` also for the CSR.
    pub(crate) serial_number_source: String,
    /// Allowed values of `UID` in the subject, in which `*` is a wildcard.
    pub(crate) allowed_user_ids: Vec<String>,
    /// Whether a common name is required.
    pub(crate) require_cn: bool,
    /// Allowed forms of the common name: `email` and `hostname`, or `disabled` for no check.
    pub(crate) cn_validations: Vec<String>,
    /// Whether the common name of a CSR takes precedence over the parameter.
    pub(crate) use_csr_common_name: bool,
    /// Whether the SANs in a CSR take precedence over the parameters.
    pub(crate) use_csr_sans: bool,

    /// Type of the keys: `rsa`, `ec`, `ed25519`, or `any` for a role that only signs CSRs.
    #[schemars(extend("x-ignores-null" = true))]
    pub(crate) key_type: String,
    /// Size of generated keys, and minimum key size for CSRs. 0 means 2048 or 256.
    pub(crate) key_bits: i64,
    /// Hash size in bits for an RSA issuer: 256, 384 or 512. 0 means 256.
    pub(crate) signature_bits: i64,
    /// Whether an RSA issuer signs with PSS.
    pub(crate) use_pss: bool,

    /// Key usages, such as `DigitalSignature`.
    pub(crate) key_usage: Vec<String>,
    /// Additional extended key usages, such as `TimeStamping`.
    pub(crate) ext_key_usage: Vec<String>,
    /// Additional extended key usages, as OIDs.
    pub(crate) ext_key_usage_oids: Vec<String>,
    /// Whether the certificates are valid for TLS servers.
    pub(crate) server_flag: bool,
    /// Whether the certificates are valid for TLS clients.
    pub(crate) client_flag: bool,
    /// Whether the certificates are valid for code signing.
    pub(crate) code_signing_flag: bool,
    /// Whether the certificates are valid for email protection.
    pub(crate) email_protection_flag: bool,
    /// Certificate policies: OIDs, or a JSON list of objects with `oid`, `cps` and `notice`.
    pub(crate) policy_identifiers: Vec<String>,
    /// Whether the certificates have the basic constraints extension, with `CA:FALSE`.
    pub(crate) basic_constraints_valid_for_non_ca: bool,

    /// Values of `C` in the subject.
    pub(crate) country: Vec<String>,
    /// Values of `ST` in the subject.
    pub(crate) province: Vec<String>,
    /// Values of `L` in the subject.
    pub(crate) locality: Vec<String>,
    /// Values of `street` in the subject.
    pub(crate) street_address: Vec<String>,
    /// Values of `postalCode` in the subject.
    pub(crate) postal_code: Vec<String>,
    /// Values of `O` in the subject.
    pub(crate) organization: Vec<String>,
    /// Values of `OU` in the subject.
    pub(crate) ou: Vec<String>,

    /// Whether each certificate gets a lease. Revoking the lease revokes the certificate.
    pub(crate) generate_lease: bool,
    /// Whether to skip storing certificates. They then cannot be listed, or revoked by serial
    /// number.
    pub(crate) no_store: bool,
}

/// The limit of a role for the end of a certificate's validity.
#[derive(Clone, Copy)]
pub(crate) enum NotAfterBound {
    /// A request may set any end within the maximum TTL.
    Permit,
    /// A request must not set the end.
    Forbid,
    /// The end of a request must be within the role's TTL.
    TtlLimited,
    /// No certificate ends after this time in Unix seconds.
    Time(i64),
}

/// An entry of `policy_identifiers` with qualifiers.
#[derive(Default, Deserialize, Serialize)]
pub(super) struct QualifiedPolicy {
    oid: String,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    cps: String,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    notice: String,
}

impl Default for Role {
    fn default() -> Self {
        Self {
            issuer_ref: "default".to_owned(),
            ttl: Seconds(0),
            max_ttl: Seconds(0),
            not_before_duration: Seconds(30),
            not_before: String::new(),
            not_before_bound: "permit".to_owned(),
            not_after: String::new(),
            not_after_bound: "permit".to_owned(),

            allow_any_name: false,
            allow_localhost: true,
            allowed_domains: Vec::new(),
            allowed_domains_template: false,
            allow_globs_in_identity_templates: false,
            allow_bare_domains: false,
            allow_subdomains: false,
            allow_glob_domains: false,
            allow_wildcard_certificates: true,
            allow_token_displayname: false,
            enforce_hostnames: true,
            allow_ip_sans: true,
            allowed_ip_sans_cidr: Vec::new(),
            allowed_uri_sans: Vec::new(),
            allowed_uri_sans_template: false,
            allowed_other_sans: Vec::new(),
            allowed_serial_numbers: Vec::new(),
            serial_number_source: "json-csr".to_owned(),
            allowed_user_ids: Vec::new(),
            require_cn: true,
            cn_validations: vec!["email".to_owned(), "hostname".to_owned()],
            use_csr_common_name: true,
            use_csr_sans: true,

            key_type: "rsa".to_owned(),
            key_bits: 0,
            signature_bits: 0,
            use_pss: false,

            key_usage: Self::default_key_usage(),
            ext_key_usage: Vec::new(),
            ext_key_usage_oids: Vec::new(),
            server_flag: true,
            client_flag: true,
            code_signing_flag: false,
            email_protection_flag: false,
            policy_identifiers: Vec::new(),
            basic_constraints_valid_for_non_ca: false,

            country: Vec::new(),
            province: Vec::new(),
            locality: Vec::new(),
            street_address: Vec::new(),
            postal_code: Vec::new(),
            organization: Vec::new(),
            ou: Vec::new(),

            generate_lease: false,
            no_store: false,
        }
    }
}

impl Role {
    /// Returns a role for TLS servers that allows all names and keys.
    pub(crate) fn verbatim() -> Self {
        Self {
            allow_any_name: true,
            enforce_hostnames: false,
            require_cn: false,
            key_type: "any".to_owned(),
            client_flag: false,
            ..Self::default()
        }
    }

    /// Returns the default of `key_usage`.
    pub(crate) fn default_key_usage() -> Vec<String> {
        DEFAULT_KEY_USAGE.map(str::to_owned).into()
    }

    /// Returns the key usage for a key. The default usages are reduced to those that the type of the
    /// key can have (RFC 3279, RFC 8813 and RFC 8410). Any other list is used unchanged.
    pub(crate) fn key_usage_for(&self, key: KeyType) -> KeyUsage {
        let usage = KeyUsage::from_names(&self.key_usage);
        let default_usage = KeyUsage::DIGITAL_SIGNATURE
            .with(KeyUsage::KEY_AGREEMENT)
            .with(KeyUsage::KEY_ENCIPHERMENT);
        if usage != default_usage {
            return usage;
        }

        match key {
            KeyType::Rsa => usage.without(KeyUsage::KEY_AGREEMENT),
            KeyType::Ec => usage.without(KeyUsage::KEY_ENCIPHERMENT),
            KeyType::Ed25519 => KeyUsage::DIGITAL_SIGNATURE,
        }
    }

    /// Returns the extended key usages from the flags, the names and the OIDs, without repetitions.
    pub(crate) fn extended_key_usages(&self) -> Result<Vec<Oid>> {
        let flags = [
            (self.server_flag, oid::SERVER_AUTH),
            (self.client_flag, oid::CLIENT_AUTH),
            (self.code_signing_flag, oid::CODE_SIGNING),
            (self.email_protection_flag, oid::EMAIL_PROTECTION),
        ];
        let flagged = flags.into_iter().filter_map(|(is_set, usage)| is_set.then_some(usage));
        let named = self.ext_key_usage.iter().filter_map(|name| x509::ext_key_usage(name.trim()));
        let numbered =
            self.ext_key_usage_oids.iter().map(|text| x509::parse_oid("ext_key_usage_oids", text));

        let mut usages = Vec::new();
        for usage in flagged.chain(named).map(Ok).chain(numbered) {
            let usage = usage?;
            if !usages.contains(&usage) {
                usages.push(usage);
            }
        }
        Ok(usages)
    }

    /// Returns the certificate policies.
    pub(crate) fn policies(&self) -> Result<Vec<Policy>> {
        self.policy_identifiers.iter().map(|entry| parse_policy(entry)).collect()
    }

    /// Returns the limit for the end of the validity.
    pub(crate) fn end_bound(&self) -> Result<NotAfterBound> {
        match self.not_after_bound.as_str() {
            "" | "permit" => Ok(NotAfterBound::Permit),
            "forbid" => Ok(NotAfterBound::Forbid),
            "ttl-limited" => Ok(NotAfterBound::TtlLimited),
            time => x509::parse_time("not_after_bound", time).map(NotAfterBound::Time).map_err(|_| {
                Error::invalid(
                    "not_after_bound must be \"permit\", \"forbid\", \"ttl-limited\", or a time \
                     such as 2030-01-31T00:00:00Z",
                )
            }),
        }
    }

    /// Checks the public key of a CSR against the role, and returns its type.
    pub(crate) fn check_key(&self, public_key: &[u8]) -> Result<KeyType> {
        let key = KeySpec::of_public(public_key)?;
        if self.key_type == "any" {
            return Ok(key.kind);
        }

        if self.key_type != key.kind.as_str() {
            return Err(Error::invalid(format!("role requires keys of type {}", self.key_type)));
        }
        if key.kind != KeyType::Ed25519 && i64::from(key.bits) < self.key_bits {
            return Err(Error::invalid(format!(
                "role requires a minimum of a {}-bit key, but CSR's key is {} bits",
                self.key_bits, key.bits
            )));
        }
        Ok(key.kind)
    }
}

/// Parses an entry of `policy_identifiers`, which is a JSON object or only an OID.
fn parse_policy(entry: &str) -> Result<Policy> {
    let QualifiedPolicy { oid, cps, notice } = match serde_json::from_str(entry) {
        Ok(qualified) => qualified,
        Err(_) => QualifiedPolicy { oid: entry.to_owned(), ..QualifiedPolicy::default() },
    };

    if !cps.is_ascii() {
        return Err(Error::invalid("policy_identifiers: cps must be a URL in ASCII"));
    }
    Ok(Policy { oid: x509::parse_oid("policy_identifiers", &oid)?, cps, notice })
}
