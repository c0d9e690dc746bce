//! The endpoint `sign-verbatim`, which copies the subject and the extensions of a CSR.

use std::collections::BTreeSet;

use sdk::{Context, Error, JsonSchema, Reply, Result};
use serde::Deserialize;
use x509_cert::{
    der::Decode as _,
    ext::{
        Extension,
        pkix::{BasicConstraints, ExtendedKeyUsage},
    },
};

use super::{Identity, Issued, Sign, Validity, scheme, template};
use crate::{
    Pki,
    roles::{self, Role},
    x509::{Csr, Template, oid},
};

#[derive(Deserialize, JsonSchema)]
pub(super) struct Verbatim {
    #[serde(flatten)]
    sign: Sign,
    /// Key usages, if the CSR has none.
    #[serde(default = "Role::default_key_usage")]
    key_usage: Vec<String>,
    /// Names of extended key usages, if the CSR has none.
    #[serde(default)]
    ext_key_usage: Vec<String>,
    /// OIDs of extended key usages, if the CSR has none.
    #[serde(default)]
    ext_key_usage_oids: Vec<String>,
    /// Hash size in bits for an RSA issuer: 256, 384 or 512. 0 means 256.
    #[serde(default)]
    signature_bits: i64,
    /// Whether an RSA issuer signs with PSS.
    #[serde(default)]
    use_pss: bool,
}

pub(super) async fn sign(_: &Pki, cx: Context<'_>, input: Verbatim) -> Result<Reply<Issued>> {
    let order = &input.sign.order;
    // Policies control the path, so a parameter cannot choose a role and its issuer. The paths with
    // a role have two or four segments, and the others have one or three.
    let has_role = cx.path.split('/').count().is_multiple_of(2);
    let named = match order.role.as_str() {
        "" => Role::default().into(),
        _ if !has_role => {
            return Err(Error::invalid("role must be in the path; write to sign-verbatim/ROLE"));
        }
        name => roles::get(cx.view, name).await?,
    };

    let csr = input.sign.parse_csr()?;
    let role = input.role(&named, has_leaf_constraints(&csr)?);
    role.check_sizes()?;

    let signer = order.signer(&cx, &role).await?;
    let key = role.check_key(&csr.public_key)?;

    let mut warnings = role.unknown_usages();
    order.names.warn_of_overrides(&role, &mut warnings);
    let validity = Validity::requested(&cx, &role, order.ttl, &order.not_after, &mut warnings)?;
    let validity = validity.checked(&cx, &role, &signer)?;

    let mut missing = order.names.missing_alt_names(&csr.alt_names);
    missing.extend(order.names.missing_attributes(&csr.subject));
    let why = "sign-verbatim takes the names from the CSR, which lacks this one";
    sdk::refuse_unused(&cx.request.data, &missing, why)?;

    let Csr { subject, public_key, mut alt_names, mut extensions } = csr;
    let others = order.names.other_names()?;
    // The server writes these two extensions itself. With `other_sans`, it also builds the
    // alternative names again.
    let replaced = [oid::BASIC_CONSTRAINTS, oid::AUTHORITY_KEY_ID];
    extensions.retain(|extension| !replaced.contains(&extension.extn_id));
    if !others.is_empty() {
        extensions.retain(|extension| extension.extn_id != oid::SUBJECT_ALT_NAME);
    }
    alt_names.others.extend(others);

    let defaults = template(&role, Identity::default(), validity, key)?;
    let overridden = overridden_usages(&defaults, &extensions)?;
    sdk::refuse_unused(&cx.request.data, &overridden, "the CSR asks for other usages")?;

    let template = Template { subject, public_key, alt_names, extensions, ..defaults };
    let certificate = signer.issue(&cx, template, scheme(&role)?).await?;

    let issued = Issued::new(order, &signer, &certificate, None)?;
    issued.store_and_reply(&cx, &role, &signer, &certificate, warnings)
}

impl Verbatim {
    /// Returns the role of the request. The named role only sets the issuer, the times and the storage.
    fn role(&self, named: &Role, has_constraints: bool) -> Role {
        Role {
            issuer_ref: named.issuer_ref.clone(),
            ttl: named.ttl,
            max_ttl: named.max_ttl,
            not_before_duration: named.not_before_duration,
            not_after_bound: named.not_after_bound.clone(),
            generate_lease: named.generate_lease,
            no_store: named.no_store,
            key_usage: self.key_usage.clone(),
            ext_key_usage: self.ext_key_usage.clone(),
            ext_key_usage_oids: self.ext_key_usage_oids.clone(),
            signature_bits: self.signature_bits,
            use_pss: self.use_pss,
            server_flag: false,
            basic_constraints_valid_for_non_ca: has_constraints,
            ..Role::verbatim()
        }
    }
}

/// Returns the parameters for usages that an extension of the CSR replaces with other usages.
fn overridden_usages(wanted: &Template, extensions: &[Extension]) -> Result<Vec<&'static str>> {
    let of_csr = |id| extensions.iter().find(|it| it.extn_id == id).map(|it| &it.extn_value);
    let mut names = Vec::new();
    if let Some(usages) = of_csr(oid::KEY_USAGE)
        && *usages != wanted.key_usage.to_extension()?.extn_value
    {
        names.push("key_usage");
    }

    if let Some(usages) = of_csr(oid::EXT_KEY_USAGE) {
        let usages =
            ExtendedKeyUsage::from_der(usages.as_bytes()).map(|it| it.0).unwrap_or_default();
        if BTreeSet::from_iter(&usages) != BTreeSet::from_iter(&wanted.ext_key_usage) {
            names.extend(["ext_key_usage", "ext_key_usage_oids"]);
        }
    }
    Ok(names)
}

/// Reports whether a CSR asks for `CA:FALSE`. Fails if it asks to become an authority.
fn has_leaf_constraints(csr: &Csr) -> Result<bool> {
    let found = csr.extensions.iter().find(|it| it.extn_id == oid::BASIC_CONSTRAINTS);
    match found.map(|extension| BasicConstraints::from_der(extension.extn_value.as_bytes())) {
        None => Ok(false),
        Some(Ok(constraints)) if !constraints.ca => Ok(true),
        Some(Ok(_)) => Err(Error::invalid(
            "refusing to accept CSR with Basic Constraints extension setting isCA=true; use \
             root/sign-intermediate for an authority",
        )),
        Some(Err(_)) => Err(Error::invalid("csr has a malformed Basic Constraints extension")),
    }
}
