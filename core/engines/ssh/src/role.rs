//! The stored role, and the checks of its fields.

use std::collections::BTreeMap;

use keypair::Digest;
use logical::{MountInfo, network::IpNet};
pub(crate) use sdk::comma_separated as items;
use sdk::{Collection, Data, Error, JsonSchema, Paging, Result, Seconds, View};
use serde::{Deserialize, Serialize};

use crate::{certificate::Options, issuer::DEFAULT, key_lengths::KeyLengths, limits};

pub(crate) const ROLES: Collection<Role> = Collection::new("roles/");

/// Maximum size of a role as JSON.
const ROLE_BYTES_MAX: usize = 256 * 1024;

#[derive(Default, Deserialize, JsonSchema, Serialize)]
#[serde(default)]
pub(crate) struct Role {
    /// What the role issues: "ca" for certificates, or "otp" for one-time passwords.
    pub(crate) key_type: String,
    /// Username to use if the request specifies none.
    #[schemars(extend("format" = "comma-separated"))]
    pub(crate) default_user: String,
    /// Allowed usernames, separated by commas, or "*" for all.
    #[schemars(extend("format" = "comma-separated"))]
    pub(crate) allowed_users: String,
    /// TTL to use if the request specifies none. Defaults to the mount's setting.
    pub(crate) ttl: Seconds,
    /// Maximum TTL. Defaults to the mount's setting.
    pub(crate) max_ttl: Seconds,
    #[serde(flatten)]
    pub(crate) otp: OtpSettings,
    #[serde(flatten)]
    pub(crate) ca: CaSettings,
}

/// The fields of a role for one-time passwords.
#[derive(Default, Deserialize, JsonSchema, Serialize)]
#[serde(default)]
pub(crate) struct OtpSettings {
    /// CIDR blocks for which OTPs are issued, separated by commas.
    #[schemars(extend("format" = "comma-separated"))]
    pub(crate) cidr_list: String,
    /// CIDR blocks for which no OTPs are issued, separated by commas.
    #[schemars(extend("format" = "comma-separated"))]
    pub(crate) exclude_cidr_list: String,
    /// SSH port of the hosts, returned with each OTP. The default is 22.
    pub(crate) port: u16,
}

/// The fields of a role for certificates.
#[derive(Default, Deserialize, JsonSchema, Serialize)]
#[serde(default)]
pub(crate) struct CaSettings {
    /// Whether the role signs certificates for users.
    pub(crate) allow_user_certificates: bool,
    /// Whether the role signs certificates for hosts.
    pub(crate) allow_host_certificates: bool,
    /// Whether default_user may contain identity templates.
    pub(crate) default_user_template: bool,
    /// Whether allowed_users may contain identity templates.
    pub(crate) allowed_users_template: bool,
    /// Allowed domains for host certificates, separated by commas, or "*" for all.
    #[schemars(extend("format" = "comma-separated"))]
    pub(crate) allowed_domains: String,
    /// Whether allowed_domains may contain identity templates.
    pub(crate) allowed_domains_template: bool,
    /// Whether the value of a template may be a list of users or domains.
    pub(crate) allow_commas_in_identity_templates: bool,
    /// Whether host certificates may use the domains in allowed_domains themselves.
    pub(crate) allow_bare_domains: bool,
    /// Whether host certificates may use subdomains of allowed_domains.
    pub(crate) allow_subdomains: bool,
    /// Whether a certificate may have no principals. It can then be valid for all users or hosts.
    pub(crate) allow_empty_principals: bool,
    /// Critical options that a request may set, separated by commas. Empty allows all.
    #[schemars(extend("format" = "comma-separated"))]
    pub(crate) allowed_critical_options: String,
    /// Critical options of every certificate. A request can only add others.
    pub(crate) default_critical_options: Options,
    /// Extensions that a request may set, separated by commas, or "*" for all.
    #[schemars(extend("format" = "comma-separated"))]
    pub(crate) allowed_extensions: String,
    /// Extensions to use if the request specifies none.
    pub(crate) default_extensions: Options,
    /// Whether the values of default_extensions may contain identity templates.
    pub(crate) default_extensions_template: bool,
    /// Whether a request may set key_id.
    pub(crate) allow_user_key_ids: bool,
    /// Key ID of certificates, with {{token_display_name}}, {{role_name}} and {{public_key_hash}}.
    pub(crate) key_id_format: String,
    /// Accepted key types, each with its sizes in bits. Empty accepts all keys.
    #[schemars(with = "Data")]
    pub(crate) allowed_user_key_lengths: KeyLengths,
    /// Signature algorithm of an RSA issuer: rsa-sha2-256 (the default) or rsa-sha2-512.
    pub(crate) algorithm_signer: String,
    /// How far to backdate certificates. The default is 30 s.
    pub(crate) not_before_duration: Option<Seconds>,
    /// Name or ID of the issuer, or "default".
    pub(crate) issuer_ref: String,
}

impl Role {
    /// Reports whether the role issues certificates.
    pub(crate) fn is_ca(&self) -> bool {
        self.key_type == "ca"
    }

    /// Checks the fields, fills in defaults, and drops the fields of the other type of role.
    pub(crate) fn validate(&mut self) -> Result<()> {
        if sdk::encode("role", self)?.len() > ROLE_BYTES_MAX {
            let text = format!("a role has at most {ROLE_BYTES_MAX} bytes; shorten its lists");
            return Err(Error::invalid(text));
        }

        let Networks { included, excluded } = self.otp.networks()?;
        self.key_type.make_ascii_lowercase();
        match self.key_type.as_str() {
            "" => return Err(Error::invalid("missing key type; set key_type to ca or otp")),
            "otp" if self.default_user.is_empty() => {
                return Err(Error::invalid("missing default user; set default_user"));
            }
            "otp" => {
                limits::check_text("default_user", &self.default_user)?;
                self.otp.port = if self.otp.port == 0 { 22 } else { self.otp.port };
                self.ca = CaSettings::default();
            }
            // Networks would have no effect on certificates. Only a network that restricts nothing,
            // such as `0.0.0.0/0`, is accepted.
            "ca" if !excluded.is_empty() || included.iter().any(|it| it.prefix_len() > 0) => {
                return Err(Error::invalid(
                    "cidr_list and exclude_cidr_list do not restrict certificates; leave them \
                     out, and set source-address in default_critical_options",
                ));
            }
            "ca" => {
                self.ca.validate()?;
                self.otp = OtpSettings::default();
            }
            _ => return Err(Error::invalid("invalid key type; set key_type to ca or otp")),
        }

        if self.max_ttl.0 > 0 && self.ttl > self.max_ttl {
            return Err(Error::invalid(
                "\"ttl\" value must be less than \"max_ttl\" when both are specified",
            ));
        }
        Ok(())
    }

    /// Returns the lifetime of a credential in seconds. A `requested` lifetime of 0 is the default.
    pub(crate) fn lifetime(&self, requested: Seconds, mount: &MountInfo) -> Result<u64> {
        let or_mount =
            |own: Seconds, of_mount| if own.0 > 0 { own } else { Seconds::from(of_mount) };
        let Seconds(max) = or_mount(self.max_ttl, mount.max_ttl);
        match requested.0 {
            0 => Ok(or_mount(self.ttl, mount.default_ttl).0.min(max)),
            ttl if ttl <= max => Ok(ttl),
            _ => Err(Error::invalid(format!("ttl is larger than maximum allowed {max}"))),
        }
    }
}

/// The parsed `cidr_list` and `exclude_cidr_list` of a role.
pub(crate) struct Networks {
    pub(crate) included: Vec<IpNet>,
    pub(crate) excluded: Vec<IpNet>,
}

impl OtpSettings {
    /// Returns the included and the excluded networks.
    pub(crate) fn networks(&self) -> Result<Networks> {
        Ok(Networks {
            included: parse_networks("cidr_list", &self.cidr_list)?,
            excluded: parse_networks("exclude_cidr_list", &self.exclude_cidr_list)?,
        })
    }
}

fn parse_networks(field: &str, list: &str) -> Result<Vec<IpNet>> {
    items(list).map(logical::network::parse).collect::<Result<_, _>>().map_err(|_| {
        Error::invalid(format!(
            "failed to validate {field}: give networks like 10.0.0.0/8, separated by commas"
        ))
    })
}

impl CaSettings {
    fn validate(&mut self) -> Result<()> {
        if !self.allow_user_certificates && !self.allow_host_certificates {
            return Err(Error::invalid(
                "Either 'allow_user_certificates' or 'allow_host_certificates' must be set to 'true'",
            ));
        }
        for field in [&mut self.algorithm_signer, &mut self.issuer_ref] {
            if field.is_empty() {
                field.push_str(DEFAULT);
            }
        }
        self.not_before_duration.get_or_insert(Seconds(30));
        self.rsa_digest()?;
        limits::check_text("key_id_format", &self.key_id_format)?;
        limits::check_options("default_critical_options", &self.default_critical_options)?;
        limits::check_options("default_extensions", &self.default_extensions)
    }

    /// Returns the hash algorithm with which an RSA issuer signs.
    pub(crate) fn rsa_digest(&self) -> Result<Digest> {
        match self.algorithm_signer.as_str() {
            DEFAULT | "rsa-sha2-256" => Ok(Digest::Sha256),
            "rsa-sha2-512" => Ok(Digest::Sha512),
            _ => Err(Error::invalid(
                "algorithm_signer must be default, rsa-sha2-256 or rsa-sha2-512; ssh-rsa uses \
                 SHA-1, which OpenSSH refuses in certificates",
            )),
        }
    }
}

/// Reads a page of the roles. The commit does not check them, because their number has no limit.
pub(crate) async fn page(view: &dyn View, paging: &Paging) -> Result<BTreeMap<String, Role>> {
    Ok(BTreeMap::from_iter(ROLES.records(view, &paging.after, paging.limit()).await?))
}
