//! The endpoints that issue certificates to clients: `issue`, `sign` and `sign-verbatim`.

mod identity;
mod reply;
mod validity;
mod verbatim;

use std::{net::IpAddr, sync::Arc};

use sdk::{Context, Error, JsonSchema, Reply, Result, Routes, Seconds, Writes};
use serde::Deserialize;

pub(crate) use self::reply::CertificateLease;
use self::{
    identity::{Identity, Names},
    reply::Issued,
    validity::Validity,
};
use crate::{
    Pki, REVOCATION_WARNING, csr_names,
    issuers::{Issuers, Overrun, Signer, Usage},
    output::{Format, KeyFormat},
    roles::{self, Requester, Role},
    x509::{AltNames, Certificate, Constraints, Csr, Key, KeySpec, KeyType, Scheme, Template, oid},
};

/// The parameters of all three endpoints.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(default)]
struct Order {
    /// Name of the role.
    role: String,
    /// Name or ID of the issuer. It counts only in the path; otherwise the role chooses the issuer.
    issuer_ref: String,
    #[serde(flatten)]
    names: Names,
    /// TTL of the certificate. The role limits it.
    ttl: Seconds,
    /// End of the validity period in RFC 3339 format, instead of `ttl`. The role limits it.
    #[schemars(extend("x-stands-for" = "ttl"))]
    not_after: String,
    /// Encoding of the certificates and the key in the response.
    format: Format,
    /// Structure of the private key in the response.
    private_key_format: KeyFormat,
    /// Whether `ca_chain` omits self-signed certificates.
    remove_roots_from_chain: bool,
}

#[derive(Deserialize, JsonSchema)]
struct Sign {
    /// The CSR in PEM format.
    #[serde(default)]
    csr: String,
    #[serde(flatten)]
    order: Order,
}

/// The names for which an ACME client has proved its control.
pub(crate) struct Verified {
    /// One of the other names, or empty.
    pub(crate) common_name: String,
    pub(crate) dns: Vec<String>,
    pub(crate) ips: Vec<IpAddr>,
}

/// Adds the endpoints and the kind of their leases.
pub(crate) fn routes(routes: &mut Routes<Pki>) {
    routes
        .at("issue/:role", "Generates a private key and a certificate that the role allows.")
        .also_at("issuer/:issuer_ref/issue/:role")
        // A `deny` for all paths with an issuer does not block the path without one.
        .closing_alone("issuer/:issuer_ref/issue/:role")
        .survives_revocation(REVOCATION_WARNING)
        .write(issue)
        .lacks(&["cert_metadata"])
        .writes(Writes::Local);

    routes
        .at("sign/:role", "Signs a CSR, subject to the role's restrictions.")
        .also_at("issuer/:issuer_ref/sign/:role")
        .closing_alone("issuer/:issuer_ref/sign/:role")
        .splitting(csr_names::SPLIT)
        .listing_together(csr_names::PARAMETERS)
        .survives_revocation(REVOCATION_WARNING)
        .write(sign)
        .lacks(&["cert_metadata"])
        .writes(Writes::Local);

    routes
        .at("sign-verbatim", "Signs a CSR verbatim, with all its names and extensions.")
        .also_at("sign-verbatim/:role")
        .also_at("issuer/:issuer_ref/sign-verbatim")
        .also_at("issuer/:issuer_ref/sign-verbatim/:role")
        .splitting(csr_names::SPLIT)
        .listing_together(csr_names::PARAMETERS)
        .survives_revocation(REVOCATION_WARNING)
        .write(verbatim::sign)
        .lacks(&["cert_metadata"])
        .writes(Writes::Local);

    routes.lease::<CertificateLease>();
}

/// Signs a certificate for verified names, and does not store it. Only the key comes from the CSR.
/// The validity ends at `not_after_max` at the latest.
pub(crate) async fn sign_verified(
    cx: &Context<'_>,
    role: &Role,
    signer: &Signer,
    csr: &Csr,
    names: Verified,
    not_after_max: i64,
) -> Result<Arc<Certificate>> {
    let key = role.check_key(&csr.public_key)?;
    let alt_names = AltNames { dns: names.dns, ips: names.ips, ..AltNames::default() };
    let identity = Identity { common_name: names.common_name, alt_names, ..Identity::default() };
    identity.check(role, Requester::default())?;

    // An ACME client sends neither `ttl` nor `not_after`, and gets no warnings.
    let validity = Validity::requested(cx, role, Seconds(0), "", &mut Vec::new())?;
    let wanted = validity.not_after.min(not_after_max);
    // ACME clients cannot ask for a shorter time. So a certificate that would outlive its issuer is
    // shortened, even if `leaf_not_after_behavior` is `err`.
    let not_after = signer.issuer.limit_not_after(wanted, Overrun::Truncate)?;
    let validity = Validity { not_after, ..validity }.checked(cx, role, signer)?;

    let template = template(role, identity, validity, key)?;
    let template = Template { public_key: csr.public_key.clone(), ..template };
    signer.issue(cx, template, scheme(role)?).await
}

async fn issue(_: &Pki, cx: Context<'_>, order: Order) -> Result<Reply<Issued>> {
    let role = roles::get(cx.view, &order.role).await?;
    if role.key_type == "any" {
        let text = "role key type \"any\" not allowed for issuing certificates, only signing";
        return Err(Error::invalid(text));
    }
    let spec = KeySpec::new(&role.key_type, role.key_bits)?;
    let signer = order.signer(&cx, &role).await?;

    let mut warnings = Vec::new();
    let identity = order.names.resolve(&role, None, &mut warnings)?;
    identity.check(&role, Requester(cx.caller))?;
    let validity = Validity::requested(&cx, &role, order.ttl, &order.not_after, &mut warnings)?;
    let validity = validity.checked(&cx, &role, &signer)?;
    let template = template(&role, identity, validity, spec.kind)?;

    // The key comes last, so that a refused request costs no generation.
    let key = Key::generate(&cx, spec).await?;
    let template = Template { public_key: key.public_key().to_vec(), ..template };
    let certificate = signer.issue(&cx, template, scheme(&role)?).await?;

    let issued = Issued::new(&order, &signer, &certificate, Some(&*key))?;
    issued.store_and_reply(&cx, &role, &signer, &certificate, warnings)
}

async fn sign(_: &Pki, cx: Context<'_>, input: Sign) -> Result<Reply<Issued>> {
    let order = &input.order;
    let role = roles::get(cx.view, &order.role).await?;
    let csr = input.parse_csr()?;
    let signer = order.signer(&cx, &role).await?;
    let key = role.check_key(&csr.public_key)?;

    let mut warnings = Vec::new();
    let identity = order.names.resolve(&role, Some(&csr), &mut warnings)?;
    identity.check(&role, Requester(cx.caller))?;
    if role.use_csr_sans {
        let missing = order.names.missing_alt_names(&identity.alt_names);
        let why = "the role has use_csr_sans, and the CSR lacks this name";
        sdk::refuse_unused(&cx.request.data, &missing, why)?;
    }
    if csr.extensions.iter().any(|extension| extension.extn_id == oid::BASIC_CONSTRAINTS) {
        let text = "specified CSR contained a Basic Constraints extension that was ignored during \
                    issuance";
        warnings.push(text.to_owned());
    }

    let validity = Validity::requested(&cx, &role, order.ttl, &order.not_after, &mut warnings)?;
    let validity = validity.checked(&cx, &role, &signer)?;
    let template = template(&role, identity, validity, key)?;
    let template = Template { public_key: csr.public_key, ..template };
    let certificate = signer.issue(&cx, template, scheme(&role)?).await?;

    let issued = Issued::new(order, &signer, &certificate, None)?;
    issued.store_and_reply(&cx, &role, &signer, &certificate, warnings)
}

impl Order {
    /// Loads the issuer that signs. Policies control the path, so a parameter cannot choose it.
    async fn signer(&self, cx: &Context<'_>, role: &Role) -> Result<Signer> {
        let is_in_path = cx.path.starts_with("issuer/");
        let reference = if is_in_path { &self.issuer_ref } else { &role.issuer_ref };
        let issuers = Issuers::load(cx.view).await?;

        // Fail rather than sign with another issuer than the client expects. With a role, `default`
        // asks for nothing, because it is the default of the parameter.
        let has_role = !self.role.is_empty();
        let names_issuer = match self.issuer_ref.as_str() {
            "" => false,
            "default" => !has_role,
            _ => true,
        };
        if names_issuer && !is_in_path {
            let wanted = issuers.get(&self.issuer_ref)?;
            if !issuers.find(reference).is_some_and(|it| Arc::ptr_eq(it, wanted)) {
                let chosen = if has_role { "that of the role" } else { "the default one" };
                return Err(Error::invalid(format!(
                    "issuer_ref names another issuer than {chosen}; write to issuer/REF/{}",
                    cx.path
                )));
            }
        }

        // A role may use an issuer that the caller's policies deny, because the role's author has
        // chosen it. But no role limits what `sign-verbatim` signs, so there the denial always
        // applies.
        if is_in_path || cx.path.starts_with("sign-verbatim") {
            issuers.check_denials(cx, reference)?;
        }
        Signer::load(cx.view, &issuers, reference, Usage::IssuingCertificates).await
    }
}

impl Sign {
    fn parse_csr(&self) -> Result<Csr> {
        if self.csr.is_empty() {
            return Err(Error::invalid("\"csr\" is empty"));
        }
        Csr::from_pem("csr", &self.csr)
    }
}

/// Returns a certificate of a role, without its public key.
fn template(role: &Role, identity: Identity, validity: Validity, key: KeyType) -> Result<Template> {
    let (subject, alt_names) = identity.into_parts(role)?;
    Ok(Template {
        subject,
        alt_names,
        not_before: validity.not_before,
        not_after: validity.not_after,
        key_usage: role.key_usage_for(key),
        ext_key_usage: role.extended_key_usages()?,
        policies: role.policies()?,
        constraints: match role.basic_constraints_valid_for_non_ca {
            true => Constraints::Leaf,
            false => Constraints::Absent,
        },
        ..Template::default()
    })
}

fn scheme(role: &Role) -> Result<Scheme> {
    Scheme::new(role.signature_bits, role.use_pss)
}
