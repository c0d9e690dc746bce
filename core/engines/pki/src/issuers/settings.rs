//! The settings of one issuer: `issuer/:issuer_ref`.

use sdk::{Changes, Context, Error, JsonSchema, Reply, Result};
use serde::{Deserialize, Serialize};

use super::{
    IssuerRecord, IssuerRef, Issuers, Records, Usage,
    fetch::{Public, find_for_client},
    records::NotAfterBehavior,
};
use crate::{
    Pki,
    urls::UrlSettings,
    x509::{Certificate, KeySpec, KeyType, Scheme, Urls},
};

/// Maximum number of issuers in a manual chain.
const CHAIN_MAX: usize = 32;

/// A value of `revocation_signature_algorithm`.
#[derive(Clone, Copy)]
pub(super) struct Algorithm {
    name: &'static str,
    key_type: KeyType,
    digest_bits: u16,
}

const ALGORITHMS: [Algorithm; 11] = [
    Algorithm::new("SHA256WithRSA", KeyType::Rsa, 256),
    Algorithm::new("SHA384WithRSA", KeyType::Rsa, 384),
    Algorithm::new("SHA512WithRSA", KeyType::Rsa, 512),
    Algorithm::new("SHA256WithRSAPSS", KeyType::Rsa, 256),
    Algorithm::new("SHA384WithRSAPSS", KeyType::Rsa, 384),
    Algorithm::new("SHA512WithRSAPSS", KeyType::Rsa, 512),
    Algorithm::new("ECDSAWithSHA256", KeyType::Ec, 256),
    Algorithm::new("ECDSAWithSHA384", KeyType::Ec, 384),
    Algorithm::new("ECDSAWithSHA512", KeyType::Ec, 512),
    Algorithm::new("Ed25519", KeyType::Ed25519, 0),
    Algorithm::new("PureEd25519", KeyType::Ed25519, 0),
];

impl Algorithm {
    const fn new(name: &'static str, key_type: KeyType, digest_bits: u16) -> Self {
        Self { name, key_type, digest_bits }
    }

    pub(super) fn scheme(self) -> Scheme {
        Scheme {
            bits: self.digest_bits,
            use_pss: self.name.ends_with("PSS"),
            overrides_curve: true,
        }
    }
}

/// Returns the algorithm with this name, in any case.
pub(super) fn signature_algorithm(name: &str) -> Option<Algorithm> {
    ALGORITHMS.into_iter().find(|it| it.name.eq_ignore_ascii_case(name))
}

/// Returns the name of the algorithm with which a key signs a certificate.
pub(super) fn algorithm_name(key: KeySpec, scheme: Scheme) -> String {
    let is_rsa = key.kind == KeyType::Rsa;
    // The digest of ECDSA follows the curve, and P-521 uses SHA-512.
    let digest_bits = if is_rsa { scheme.bits.max(256) } else { key.bits.min(512) };
    let use_pss = is_rsa && scheme.use_pss;

    let used = ALGORITHMS.into_iter().find(|it| {
        it.key_type == key.kind && it.digest_bits == digest_bits && it.scheme().use_pss == use_pss
    });
    used.map(|it| it.name.to_owned()).unwrap_or_default()
}

/// A write replaces all settings, and a patch only the given ones.
#[derive(Deserialize, JsonSchema, Serialize)]
#[serde(default)]
struct Settings {
    /// Name of the issuer, which is unique in the mount.
    issuer_name: String,
    /// Issuers that replace the computed chain. The first must be `self`.
    manual_chain: Vec<String>,
    /// What happens to a certificate that would outlive the issuer. With `err`, a leaf is rejected
    /// and a CA is truncated.
    leaf_not_after_behavior: NotAfterBehavior,
    /// Any of `read-only`, `issuing-certificates`, `crl-signing` and `ocsp-signing`.
    usage: Vec<String>,
    /// Algorithm for CRLs and OCSP, such as `SHA256WithRSAPSS`. Empty selects the key's default.
    revocation_signature_algorithm: String,
    #[serde(flatten)]
    urls: Urls,
    /// Whether the URLs may contain `{{issuer_id}}`, `{{cluster_path}}` and `{{cluster_aia_path}}`.
    enable_aia_url_templating: bool,
}

impl Default for Settings {
    fn default() -> Self {
        Self::of(&IssuerRecord { usage: Usage::ALL.to_vec(), ..IssuerRecord::default() })
    }
}

impl Settings {
    fn of(record: &IssuerRecord) -> Self {
        Self {
            issuer_name: record.name.clone(),
            manual_chain: record.manual_chain.clone(),
            leaf_not_after_behavior: record.leaf_not_after_behavior,
            usage: record.usage.iter().map(|it| it.name().to_owned()).collect(),
            revocation_signature_algorithm: record.revocation_signature_algorithm.clone(),
            urls: record.urls.urls.clone(),
            enable_aia_url_templating: record.urls.enable_templating,
        }
    }

    /// Checks the settings, and returns the record of the issuer with them.
    fn apply(self, before: &IssuerRecord, records: &Records) -> Result<IssuerRecord> {
        let certificate = Certificate::from_der(&before.certificate.0)?;
        let name = self.issuer_name.trim().to_owned();
        records.check_issuer_name(&before.id, &name)?;

        let urls =
            UrlSettings { urls: self.urls, enable_templating: self.enable_aia_url_templating };
        urls.validate()?;

        let algorithm = checked_algorithm(&self.revocation_signature_algorithm, &certificate)?;
        Ok(IssuerRecord {
            name,
            manual_chain: manual_chain(&self.manual_chain, &before.id, records)?,
            usage: usages(&self.usage, before, &certificate)?,
            leaf_not_after_behavior: self.leaf_not_after_behavior,
            revocation_signature_algorithm: algorithm.to_owned(),
            urls,
            ..before.clone()
        })
    }
}

/// Returns the standard spelling of an algorithm's name, if the algorithm suits the issuer's key.
fn checked_algorithm(name: &str, certificate: &Certificate) -> Result<&'static str> {
    if name.is_empty() {
        return Ok("");
    }

    let key_type = KeySpec::of_public(&certificate.public_key)?.kind;
    if let Some(algorithm) = signature_algorithm(name)
        && algorithm.key_type == key_type
    {
        return Ok(algorithm.name);
    }

    let suitable = ALGORITHMS.iter().filter(|it| it.key_type == key_type);
    let names: Vec<&str> = suitable.map(|it| it.name).collect();
    Err(Error::invalid(format!(
        "revocation_signature_algorithm does not suit the key of the issuer; use one of {}",
        names.join(", ")
    )))
}

/// Returns the IDs of the issuers in `manual_chain`, whose first must be the issuer itself.
fn manual_chain(references: &[String], own_id: &str, records: &Records) -> Result<Vec<String>> {
    if references.len() > CHAIN_MAX {
        let text = format!("manual_chain has more than {CHAIN_MAX} issuers; remove some");
        return Err(Error::invalid(text));
    }

    let mut ids = Vec::new();
    for reference in references {
        let is_self = ids.is_empty() && reference == "self";
        let id = if is_self { own_id } else { &records.issuer(reference)?.id };
        ids.push(id.to_owned());
    }

    match ids.first() {
        Some(first) if first != own_id => Err(Error::invalid(
            "expected first cert in chain to be a self-reference; start manual_chain with \"self\"",
        )),
        _ => Ok(ids),
    }
}

fn usages(
    names: &[String],
    issuer: &IssuerRecord,
    certificate: &Certificate,
) -> Result<Vec<Usage>> {
    let mut usages = vec![Usage::ReadOnly];
    for name in names {
        usages.push(checked_usage(name, issuer, certificate)?);
    }

    usages.sort();
    usages.dedup();
    Ok(usages)
}

/// Returns the usage with this name, if the issuer can have it.
fn checked_usage(name: &str, issuer: &IssuerRecord, certificate: &Certificate) -> Result<Usage> {
    let found = Usage::ALL.into_iter().find(|it| it.name().eq_ignore_ascii_case(name.trim()));
    let Some(usage) = found else {
        return Err(Error::invalid(
            "usage has an unknown value; use read-only, issuing-certificates, crl-signing or \
             ocsp-signing",
        ));
    };

    if usage == Usage::IssuingCertificates && issuer.revocation_time.is_some() {
        return Err(Error::invalid(
            "a revoked issuer cannot issue certificates; set usage without issuing-certificates",
        ));
    }
    if !usage.suits(certificate) {
        return Err(Error::invalid(
            "the certificate lacks the key usage CRLSign; set usage without crl-signing",
        ));
    }
    Ok(usage)
}

#[derive(Deserialize, JsonSchema)]
pub(super) struct Update {
    #[serde(flatten)]
    target: IssuerRef,
    #[serde(flatten)]
    changes: Changes<Settings>,
}

#[derive(JsonSchema, Serialize)]
pub(crate) struct Details {
    #[serde(flatten)]
    public: Public,
    /// ID of the key, or empty if the key is not in the mount.
    key_id: String,
    /// IDs of the chain that replaces the computed one.
    manual_chain: Option<Vec<String>>,
    leaf_not_after_behavior: NotAfterBehavior,
    /// The usages, separated by commas.
    usage: String,
    revocation_signature_algorithm: String,
    #[serde(flatten)]
    urls: Urls,
    enable_aia_url_templating: bool,
    revoked: bool,
    /// Revocation time, in Unix seconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    revocation_time: Option<i64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    revocation_time_rfc3339: Option<String>,
}

impl Details {
    pub(crate) fn of(issuer: &super::Issuer) -> Self {
        let record = &issuer.record;
        let settings = Settings::of(record);
        Self {
            public: Public::of(issuer),
            key_id: record.key_id.clone(),
            manual_chain: Some(settings.manual_chain).filter(|it| !it.is_empty()),
            leaf_not_after_behavior: settings.leaf_not_after_behavior,
            usage: settings.usage.join(","),
            revocation_signature_algorithm: settings.revocation_signature_algorithm,
            urls: settings.urls,
            enable_aia_url_templating: settings.enable_aia_url_templating,
            revoked: record.revocation_time.is_some(),
            revocation_time: record.revocation_time.map(|it| it.as_second()),
            revocation_time_rfc3339: record.revocation_time.map(|it| it.to_string()),
        }
    }
}

pub(super) async fn read(_: &Pki, cx: Context<'_>, input: IssuerRef) -> Result<Reply<Details>> {
    let issuers = Issuers::load(cx.view).await?;
    Reply::new(&Details::of(find_for_client(&issuers, &input.issuer_ref)?))
}

pub(super) async fn write(engine: &Pki, cx: Context<'_>, input: Update) -> Result<Reply<Details>> {
    let is_patch = cx.operation == logical::Operation::Patch;
    let mut records = Records::load(cx.view).await?;
    let before = records.issuer(&input.target.issuer_ref)?.clone();

    let settings = if is_patch {
        input.changes.patch(&Settings::of(&before), &cx.request.data)?
    } else {
        input.changes.apply(None)?
    };
    let after = settings.apply(&before, &records)?;
    let always_fails = before.leaf_not_after_behavior == NotAfterBehavior::AlwaysEnforceErr;
    let restrictions = [
        ("usage", after.usage.iter().any(|it| !before.usage.contains(it))),
        ("leaf_not_after_behavior", always_fails),
    ];
    cx.check_omissions(&Settings::of(&after), restrictions)?;

    // A caller must not escape a policy rule for the issuer's name by renaming the issuer.
    let folder = format!("{}issuer/", cx.mount.path);
    if after.name != before.name && cx.grant.depends_on_name(&folder, &before.name) {
        return Err(Error::denied());
    }

    for issuer in records.issuers.iter_mut().filter(|it| it.id == before.id) {
        issuer.clone_from(&after);
    }
    records.save_with_metrics(engine, &cx)?;

    let mut reply = Reply::new(&Details::of(Issuers::try_from(records)?.get(&before.id)?))?;
    if after.name != before.name {
        reply = warn_of_roles(&cx, &[&before.name], reply).await?;
    }
    after.urls.warn(cx.view, reply).await
}

pub(super) async fn delete(engine: &Pki, cx: Context<'_>, input: IssuerRef) -> Result<Reply> {
    let mut records = Records::load(cx.view).await?;
    // Vault answers with status 200, also for an unknown issuer.
    let mut reply = Reply::none().edit(|response| response.data = Some(sdk::Data::new()));
    let Ok(issuer) = records.issuer(&input.issuer_ref).cloned() else {
        return Ok(reply.with_warning(
            "No issuer matched, so nothing was deleted. Check the namespace and the spelling.",
        ));
    };

    if records.remove_issuer(&issuer.id) {
        reply = reply.with_warning(format!(
            "the deleted issuer {} was the default; select another one in config/issuers",
            issuer.id
        ));
    }
    records.save_with_metrics(engine, &cx)?;
    warn_of_roles(&cx, &[&issuer.id, &issuer.name], reply).await
}

/// Maximum number of roles that are searched for references to an issuer.
const ROLES_SEARCHED_MAX: usize = 100;

/// Adds a warning if roles name an issuer by one of these references, which no longer exist.
async fn warn_of_roles<T>(
    cx: &Context<'_>,
    references: &[&String],
    reply: Reply<T>,
) -> Result<Reply<T>> {
    let mut names = Vec::new();
    for (name, role) in crate::roles::ROLES.records(cx.view, "", ROLES_SEARCHED_MAX).await? {
        if !role.issuer_ref.is_empty() && references.contains(&&role.issuer_ref) {
            names.push(name);
        }
    }

    Ok(match names.is_empty() {
        true => reply,
        false => reply.with_warning(format!(
            "these roles name an issuer that no longer exists, so change their issuer_ref: {}",
            names.join(", ")
        )),
    })
}
