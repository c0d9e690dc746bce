//! The content of a new certificate, and its encoding.

use sdk::{Error, JsonSchema, Result};
use serde::{Deserialize, Serialize};
use x509_cert::{
    der::{Any, Decode, Tag, asn1::OctetString},
    ext::pkix::{
        AccessDescription, AuthorityKeyIdentifier, BasicConstraints,
        certpolicy::{PolicyInformation, PolicyQualifierInfo},
        crl::dp::DistributionPoint,
        name::{DistributionPointName, GeneralName},
    },
    spki::SubjectPublicKeyInfoRef,
};

use super::{
    AltNames, Certificate, Extension, Key, KeyUsage, Name, Oid, Scheme, Serial, check_unique,
    encode, extension, field_tag, format_time, ia5, oid, time, wrap,
};

const CA_ISSUERS: Oid = Oid::new_unwrap("1.3.6.1.5.5.7.48.2");
const CPS: Oid = Oid::new_unwrap("1.3.6.1.5.5.7.2.1");
const USER_NOTICE: Oid = Oid::new_unwrap("1.3.6.1.5.5.7.2.2");

/// The extension "basic constraints".
#[derive(Clone, Copy, Debug, Default, Eq, PartialEq)]
pub(crate) enum Constraints {
    #[default]
    Absent,
    Leaf,
    /// `path_length` is the number of CAs that may follow below this one.
    Ca {
        path_length: Option<u8>,
    },
}

impl Constraints {
    pub(crate) fn to_extension(self) -> Result<Option<Extension>> {
        let (ca, path_len_constraint) = match self {
            Self::Absent => return Ok(None),
            Self::Leaf => (false, None),
            Self::Ca { path_length } => (true, path_length),
        };
        let value = BasicConstraints { ca, path_len_constraint };
        extension(oid::BASIC_CONSTRAINTS, true, &value).map(Some)
    }
}

/// A certificate policy. Empty qualifiers are left out.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Policy {
    pub(crate) oid: Oid,
    pub(crate) cps: String,
    pub(crate) notice: String,
}

/// The addresses at which clients find the issuer of a certificate, and its revocations.
#[derive(Clone, Debug, Default, Deserialize, JsonSchema, PartialEq, Serialize)]
#[serde(default)]
pub(crate) struct Urls {
    /// URLs of the issuer's certificate.
    pub(crate) issuing_certificates: Vec<String>,
    /// CRL distribution point URLs.
    pub(crate) crl_distribution_points: Vec<String>,
    /// Delta CRL distribution point URLs.
    pub(crate) delta_crl_distribution_points: Vec<String>,
    /// URLs of the OCSP responders.
    pub(crate) ocsp_servers: Vec<String>,
}

/// What a new certificate gets from its issuer.
pub(crate) struct Parent<'a> {
    pub(crate) name: &'a Name,
    pub(crate) key_id: Option<&'a [u8]>,
    pub(crate) key: &'a Key,
    pub(crate) urls: &'a Urls,
}

/// The content of a new certificate, without the parts that come from its issuer.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Template {
    pub(crate) subject: Name,
    /// The `SubjectPublicKeyInfo`.
    pub(crate) public_key: Vec<u8>,
    pub(crate) not_before: i64,
    pub(crate) not_after: i64,
    pub(crate) alt_names: AltNames,
    pub(crate) key_usage: KeyUsage,
    pub(crate) ext_key_usage: Vec<Oid>,
    pub(crate) policies: Vec<Policy>,
    pub(crate) constraints: Constraints,
    /// If empty, the identifier is derived from the key.
    pub(crate) subject_key_id: Vec<u8>,
    /// Further extensions. Each replaces the generated extension with its OID, except that the
    /// authority key identifier always comes from the issuer.
    pub(crate) extensions: Vec<Extension>,
}

impl Template {
    /// Encodes and signs the certificate. Blocks the thread if the key of `parent` is slow.
    pub(crate) fn sign(
        &self,
        serial: Serial,
        parent: &Parent<'_>,
        scheme: Scheme,
    ) -> Result<Certificate> {
        if self.not_after < self.not_before {
            return Err(Error::invalid(format!(
                "the certificate would expire at {}, before it becomes valid at {}; ask for a \
                 later end, or use an issuer that has not expired",
                format_time(self.not_after),
                format_time(self.not_before)
            )));
        }

        let extensions = self.all_extensions(parent)?;
        // These are the fields of `TBSCertificate`, in the order of RFC 5280, section 4.1.
        let fields: [&[u8]; 8] = [
            &wrap(field_tag(0), &[&encode(&x509_cert::Version::V3)?])?,
            &encode(&serial.to_number()?)?,
            &encode(&parent.key.algorithm(scheme)?)?,
            &encode(parent.name)?,
            &encode(&[time(self.not_before)?, time(self.not_after)?])?,
            &encode(&self.subject)?,
            &self.public_key,
            &wrap(field_tag(3), &[&encode(&extensions)?])?,
        ];
        let content = wrap(Tag::Sequence, &fields)?;

        Certificate::from_der(&parent.key.sign_and_wrap(scheme, &content)?)
    }

    /// Returns the generated extensions, and then those of the field `extensions`. The boolean
    /// argument of `extension` says whether an extension is critical.
    fn all_extensions(&self, parent: &Parent<'_>) -> Result<Vec<Extension>> {
        let mut all = Vec::with_capacity(8);
        if !self.key_usage.is_empty() {
            all.push(self.key_usage.to_extension()?);
        }
        if !self.ext_key_usage.is_empty() {
            all.push(extension(oid::EXT_KEY_USAGE, false, &self.ext_key_usage)?);
        }
        all.extend(self.constraints.to_extension()?);

        let own_id = if self.subject_key_id.is_empty() {
            octets(&key_id(&self.public_key)?)?
        } else {
            octets(&self.subject_key_id)?
        };
        all.push(extension(oid::SUBJECT_KEY_ID, false, &own_id)?);
        if let Some(id) = parent.key_id {
            let key_identifier = Some(octets(id)?);
            let value = AuthorityKeyIdentifier { key_identifier, ..Default::default() };
            all.push(extension(oid::AUTHORITY_KEY_ID, false, &value)?);
        }

        if !self.alt_names.is_empty() {
            // RFC 5280, 4.2.1.6: the extension is critical if it alone names the subject.
            all.push(self.alt_names.to_extension(self.subject.is_empty())?);
        }
        if !self.policies.is_empty() {
            let policies = self.policies.iter().map(policy).collect::<Result<Vec<_>>>()?;
            all.push(extension(oid::POLICIES, false, &policies)?);
        }
        parent.urls.add_extensions(&mut all)?;

        let given = self.extensions.iter().filter(|it| it.extn_id != oid::AUTHORITY_KEY_ID);
        all.retain(|it| given.clone().all(|given| given.extn_id != it.extn_id));
        all.extend(given.cloned());

        check_unique("the certificate", &all)?;
        Ok(all)
    }
}

impl Urls {
    fn add_extensions(&self, all: &mut Vec<Extension>) -> Result<()> {
        let mut access = Vec::new();
        for (access_method, urls) in
            [(oid::OCSP, &self.ocsp_servers), (CA_ISSUERS, &self.issuing_certificates)]
        {
            for url in urls {
                access.push(AccessDescription { access_method, access_location: uri(url)? });
            }
        }
        if !access.is_empty() {
            all.push(extension(oid::AUTHORITY_INFO_ACCESS, false, &access)?);
        }

        all.extend(distribution_points(
            oid::CRL_DISTRIBUTION_POINTS,
            &self.crl_distribution_points,
        )?);
        all.extend(distribution_points(oid::FRESHEST_CRL, &self.delta_crl_distribution_points)?);
        Ok(())
    }
}

/// Returns an extension that lists the URLs of CRLs, or `None` if there are no URLs.
pub(crate) fn distribution_points(oid: Oid, urls: &[String]) -> Result<Option<Extension>> {
    let mut points = Vec::new();
    for url in urls {
        let distribution_point = Some(DistributionPointName::FullName(vec![uri(url)?]));
        points.push(DistributionPoint { distribution_point, reasons: None, crl_issuer: None });
    }

    if points.is_empty() {
        return Ok(None);
    }
    extension(oid, false, &points).map(Some)
}

fn octets(bytes: &[u8]) -> Result<OctetString> {
    OctetString::new(bytes).map_err(Error::internal)
}

fn uri(url: &str) -> Result<GeneralName> {
    ia5("the URL", url).map(GeneralName::UniformResourceIdentifier)
}

/// Returns the identifier of a `SubjectPublicKeyInfo`, by the first method of RFC 5280, 4.2.1.2.
pub(crate) fn key_id(public_key: &[u8]) -> Result<[u8; 20]> {
    let info = SubjectPublicKeyInfoRef::from_der(public_key).map_err(Error::internal)?;
    Ok(crypto::hash::sha1(info.subject_public_key.raw_bytes()))
}

fn policy(policy: &Policy) -> Result<PolicyInformation> {
    let mut qualifiers = Vec::new();
    if !policy.cps.is_empty() {
        let cps = encode(&ia5("the CPS", &policy.cps)?)?;
        qualifiers.push(qualifier(CPS, &cps)?);
    }
    if !policy.notice.is_empty() {
        let notice = wrap(Tag::Sequence, &[&encode(&policy.notice)?])?;
        qualifiers.push(qualifier(USER_NOTICE, &notice)?);
    }

    let policy_qualifiers = if qualifiers.is_empty() { None } else { Some(qualifiers) };
    Ok(PolicyInformation { policy_identifier: policy.oid, policy_qualifiers })
}

fn qualifier(id: Oid, der: &[u8]) -> Result<PolicyQualifierInfo> {
    let value = Any::from_der(der).map_err(Error::internal)?;
    Ok(PolicyQualifierInfo { policy_qualifier_id: id, qualifier: Some(value) })
}
