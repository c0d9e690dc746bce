//! Intermediate CAs: their signing requests, and the certificates that an issuer gives them.

use sdk::{Context, Error, JsonSchema, Reply, Result, Warning};
use serde::{Deserialize, Serialize};

use super::{
    DEFAULT, Issuer, Issuers, Overrun, Records, Signer, Usage,
    keys::CaKey,
    request::{CaFields, ExportedKey, KeySource, Lifetime, NO_URLS, Names},
};
use crate::{
    Pki,
    output::Format,
    roles::check_texts,
    store,
    x509::{
        Certificate, Constraints, Csr, Extension, KeySpec, KeyUsage, Scheme, Subject, Template,
        Urls, oid,
    },
};

/// Maximum length of a subject key identifier.
const KEY_ID_BYTES_MAX: usize = 64;
const TAKEN_FROM_CSR: &str = "use_csr_values takes the names from the CSR, which lacks this one";

// `vault pki issue` and `vault pki reissue` send the same parameters to `intermediate/generate` and
// to `sign-intermediate`. So each endpoint accepts those of the other.

/// The parameters that only `intermediate/generate` uses.
pub(super) const OF_KEY: &[&str] =
    &["add_basic_constraints", "key_bits", "key_name", "key_ref", "key_type", "private_key_format"];
/// The parameters that only `sign-intermediate` uses, and that restrict nothing.
pub(super) const OF_CERTIFICATE: &[&str] =
    &["enforce_leaf_not_after_behavior", "issuer_name", "skid", "use_csr_values", "use_pss"];
/// The parameters with which `sign-intermediate` restricts a CA.
pub(super) const LIMITS: &[&str] = &[
    "excluded_dns_domains",
    "excluded_email_addresses",
    "excluded_ip_ranges",
    "excluded_uri_domains",
    "ext_key_usage",
    "ext_key_usage_oids",
    "max_path_length",
    "permitted_dns_domains",
    "permitted_email_addresses",
    "permitted_ip_ranges",
    "permitted_uri_domains",
];

#[derive(Default, Deserialize, JsonSchema)]
#[serde(default)]
pub(super) struct Generate {
    #[serde(flatten)]
    key: KeySource,
    #[serde(flatten)]
    names: Names,
    /// A request has no validity. Vault accepts these parameters, and clients send them.
    #[serde(flatten)]
    _lifetime: Lifetime,
    /// Whether the CSR requests a CA certificate. Active Directory Certificate Services requires
    /// this.
    add_basic_constraints: bool,
    /// Key usages to request in the CSR, such as `CertSign`.
    key_usage: Vec<String>,
    /// Hash size in bits for an RSA signature: 256 (the default), 384 or 512.
    signature_bits: i64,
    /// Format of the response.
    format: Format,
}

impl Generate {
    /// Returns the extensions that the CSR requests, without the alternative names.
    fn extensions(&self) -> Result<Vec<Extension>> {
        let mut extensions = Vec::new();
        if self.add_basic_constraints {
            extensions.extend(Constraints::Ca { path_length: None }.to_extension()?);
        }

        check_texts("key_usage", &self.key_usage)?;
        let usage = KeyUsage::from_names(&self.key_usage);
        if !usage.is_empty() {
            extensions.push(usage.to_extension()?);
        }
        Ok(extensions)
    }
}

#[derive(JsonSchema, Serialize)]
pub(super) struct Request {
    /// The CSR.
    csr: String,
    key_id: String,
    #[serde(flatten)]
    exported: ExportedKey,
}

pub(super) async fn generate(
    engine: &Pki,
    cx: Context<'_>,
    input: Generate,
) -> Result<Reply<Request>> {
    let subject = input.names.subject()?;
    let alt_names = input.names.alt_names()?;
    // This endpoint has no parameter `use_pss`.
    let scheme = Scheme::new(input.signature_bits, false)?;
    let extensions = input.extensions()?;

    let mut records = Records::load(cx.view).await?;
    let CaKey { record, key } = input.key.obtain(&cx, &mut records).await?;
    records.save_with_metrics(engine, &cx)?;

    let exported = input.key.export(&key, input.format)?;
    let csr = Csr { subject, public_key: key.public_key().to_vec(), alt_names, extensions };
    let der = cx.compute((csr, key, scheme), |(csr, key, scheme)| csr.sign(key, *scheme)).await?;
    let csr = exported.bundle(input.format, input.format.encode("CERTIFICATE REQUEST", &der));

    let reply = Reply::new(&Request { csr, key_id: record.id, exported })?;
    let times = ["ttl", "not_after", "not_before", "not_before_duration"];
    let limit = LIMITS.iter().chain(&times).find(|name| !sdk::is_omitted(&cx.request.data, name));
    let of_limit =
        limit.map(|name| format!("a CSR cannot set {name}; send it to sign-intermediate"));
    Ok(reply.with_warnings(KeyUsage::warnings(&input.key_usage)).with_warnings(of_limit))
}

pub(super) async fn cross_sign(
    engine: &Pki,
    cx: Context<'_>,
    mut input: Generate,
) -> Result<Reply<Request>> {
    "existing".clone_into(&mut input.key.exported);
    generate(engine, cx, input).await
}

#[derive(Default, Deserialize, JsonSchema)]
#[serde(default)]
pub(super) struct Sign {
    /// ID or name of the signing issuer. The default is the default issuer.
    issuer_ref: Option<String>,
    /// The CSR in PEM format.
    csr: String,
    /// Whether to take the subject, SANs and other extensions from the CSR.
    use_csr_values: bool,
    /// Subject key identifier in hexadecimal. The default is derived from the key.
    skid: String,
    /// Whether a certificate that would outlive the issuer is treated like a leaf, and not
    /// truncated.
    enforce_leaf_not_after_behavior: bool,
    /// Has no effect. Name the issuer in the mount that imports the certificate.
    #[serde(rename = "issuer_name")]
    _issuer_name: String,
    #[serde(flatten)]
    fields: CaFields,
}

#[derive(JsonSchema, Serialize)]
pub(super) struct Signed {
    certificate: String,
    issuing_ca: String,
    /// The new certificate, followed by the chain of the issuer.
    ca_chain: Vec<String>,
    serial_number: String,
    /// End of the validity period, in Unix seconds.
    expiration: i64,
}

pub(super) async fn sign(_: &Pki, cx: Context<'_>, input: Sign) -> Result<Reply<Signed>> {
    let signer = load_signer(&cx, input.issuer_ref.as_deref()).await?;
    let scheme = input.fields.scheme()?;
    let format = input.fields.format;
    let mut warnings = Vec::new();
    if signer.urls == Urls::default() {
        warnings.push(NO_URLS.into());
    }

    let template = input.template(&cx, &signer.issuer, &mut warnings)?;
    let certificate = signer.issue(&cx, template, scheme).await?;
    store::put(cx.view, &certificate, &signer.issuer.record.id)?;

    let chain = [&certificate.der].into_iter().chain(&signer.issuer.chain_der);
    let ca_chain: Vec<String> = chain.map(|der| format.certificate(der)).collect();
    let reply = Reply::new(&Signed {
        certificate: match format {
            Format::PemBundle => ca_chain.join("\n"),
            Format::Pem | Format::Der => format.certificate(&certificate.der),
        },
        issuing_ca: format.certificate(&signer.issuer.certificate.der),
        ca_chain,
        serial_number: certificate.serial.to_string(),
        expiration: certificate.not_after,
    })?;
    Ok(reply.with_warnings(warnings))
}

impl Sign {
    /// Returns the content of the new CA certificate, within the path length and the lifetime of
    /// `issuer`.
    fn template(
        mut self,
        cx: &Context<'_>,
        issuer: &Issuer,
        warnings: &mut Vec<Warning>,
    ) -> Result<Template> {
        let csr = Csr::from_pem("csr", &self.csr)?;
        let requested = Subject::of(&csr.subject);
        let names = &mut self.fields.names;
        if self.use_csr_values {
            sdk::refuse_unused(&cx.request.data, &names.missing_in(&csr), TAKEN_FROM_CSR)?;

            // Terraform and hvac require a common name, so another one is no error.
            if !names.common_name.is_empty() && names.common_name != requested.common_name {
                warnings
                    .push(format!("common_name has no effect, because {TAKEN_FROM_CSR}").into());
            }
        }

        if names.common_name.is_empty() {
            names.common_name = requested.common_name;
        }
        if names.serial_number.is_empty() {
            names.serial_number = requested.serial_number;
        }

        let mut template = self.fields.template(cx, path_length_below(issuer)?, warnings)?;
        template.subject_key_id = parse_key_id(&self.skid)?;
        template.public_key.clone_from(&csr.public_key);
        if self.use_csr_values {
            copy_csr_values(&mut template, csr);
        }

        let wanted = template.not_after;
        let overrun =
            if self.enforce_leaf_not_after_behavior { Overrun::Reject } else { Overrun::Truncate };
        template.not_after = issuer.limit_not_after(wanted, overrun)?;
        if template.not_after < wanted {
            warnings.push("the certificate is shortened, so it expires with its issuer".into());
        } else if wanted > issuer.certificate.not_after {
            warnings.push("the certificate outlives its issuer, and fails after that".into());
        }
        Ok(template)
    }
}

/// Copies the names and extensions of a CSR into the template, for `use_csr_values`. Extensions
/// that the operator's parameters have set take precedence.
fn copy_csr_values(template: &mut Template, csr: Csr) {
    let mut own_extensions: Vec<_> = template.extensions.iter().map(|it| it.extn_id).collect();
    own_extensions.push(oid::BASIC_CONSTRAINTS);
    if !template.subject_key_id.is_empty() {
        own_extensions.push(oid::SUBJECT_KEY_ID);
    }
    if !template.ext_key_usage.is_empty() {
        own_extensions.push(oid::EXT_KEY_USAGE);
    }
    let others = std::mem::take(&mut template.alt_names.others);
    if !others.is_empty() {
        own_extensions.push(oid::SUBJECT_ALT_NAME);
    }

    template.subject = csr.subject;
    template.alt_names = csr.alt_names;
    template.alt_names.others.extend(others);
    template
        .extensions
        .extend(csr.extensions.into_iter().filter(|it| !own_extensions.contains(&it.extn_id)));
}

/// Returns the path length that remains for a CA below an issuer.
fn path_length_below(issuer: &Issuer) -> Result<Option<u8>> {
    match issuer.certificate.constraints() {
        Constraints::Ca { path_length: Some(0) } => Err(Error::invalid(
            "signing certificate has a max path length of zero, and cannot issue further CA \
             certificates",
        )),
        Constraints::Ca { path_length: Some(length) } => Ok(Some(length - 1)),
        _ => Ok(None),
    }
}

fn parse_key_id(text: &str) -> Result<Vec<u8>> {
    let bytes = hex::decode(text.trim().replace(':', "")).ok();
    bytes.filter(|it| it.len() <= KEY_ID_BYTES_MAX).ok_or_else(|| {
        Error::invalid(format!("skid must be at most {KEY_ID_BYTES_MAX} bytes in hexadecimal"))
    })
}

async fn load_signer(cx: &Context<'_>, reference: Option<&str>) -> Result<Signer> {
    let issuers = Issuers::load(cx.view).await?;
    let reference = reference.filter(|it| !it.is_empty()).unwrap_or(DEFAULT);
    issuers.check_denials(cx, reference)?;
    Signer::load(cx.view, &issuers, reference, Usage::IssuingCertificates).await
}

#[derive(Default, Deserialize, JsonSchema)]
#[serde(default)]
pub(super) struct SelfIssued {
    /// ID or name of the signing issuer. The default is the default issuer.
    issuer_ref: Option<String>,
    /// A CA certificate in PEM format, whose subject is also its issuer.
    certificate: String,
    /// Whether the certificate's key type must match the signing issuer's.
    require_matching_certificate_algorithms: bool,
}

#[derive(JsonSchema, Serialize)]
pub(super) struct CrossSigned {
    certificate: String,
    issuing_ca: String,
}

/// Signs the certificate of another root CA with an issuer of this mount (cross-signing). The
/// serial number, the subject and the validity stay.
pub(super) async fn sign_self_issued(
    _: &Pki,
    cx: Context<'_>,
    input: SelfIssued,
) -> Result<Reply<CrossSigned>> {
    let given = Certificate::from_pem("certificate", &input.certificate)?;
    if !given.is_ca() {
        return Err(Error::invalid("given certificate is not a CA certificate"));
    }
    if given.subject != given.issuer {
        return Err(Error::invalid("given certificate is not self-issued"));
    }

    let signer = load_signer(&cx, input.issuer_ref.as_deref()).await?;
    let given_type = KeySpec::of_public(&given.public_key)?.kind;
    let issuer_type = KeySpec::of_public(&signer.issuer.certificate.public_key)?.kind;
    if given_type != issuer_type && input.require_matching_certificate_algorithms {
        return Err(Error::invalid(
            "the key of the certificate has another type than that of the issuer, and \
             require_matching_certificate_algorithms is true",
        ));
    }

    // The URLs of the signing issuer replace those of the given certificate.
    let mut extensions = given.extensions;
    let urls = [oid::AUTHORITY_INFO_ACCESS, oid::CRL_DISTRIBUTION_POINTS, oid::FRESHEST_CRL];
    extensions.retain(|it| !urls.contains(&it.extn_id));
    let template = Template {
        subject: given.subject,
        public_key: given.public_key,
        not_before: given.not_before,
        not_after: given.not_after,
        extensions,
        ..Template::default()
    };

    let signed =
        signer.issue_numbered(&cx, template, Scheme::default(), Some(given.serial)).await?;
    Reply::new(&CrossSigned { certificate: signed.pem(), issuing_ca: signer.issuer.pem.clone() })
}
