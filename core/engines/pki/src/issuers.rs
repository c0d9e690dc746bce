//! Issuers and their keys: the certificates with which a mount signs.

mod defaults;
pub(crate) mod denials;
mod expiry;
mod fetch;
mod import;
mod intermediate;
mod keys;
mod loaded;
pub(crate) mod moved;
mod records;
mod request;
mod root;
mod settings;
mod signer;

use sdk::{JsonSchema, PathAuth, Routes, Writes};
use serde::Deserialize;

pub use self::expiry::expiring_issuers;
pub(crate) use self::{
    expiry::ExpiryGauges,
    keys::delete_keys,
    loaded::{Issuer, Issuers, Overrun},
    records::{IssuerRecord, Records, Usage},
    settings::Details as IssuerDetails,
    signer::Signer,
};
use crate::Pki;

/// The reference to the default issuer or key.
const DEFAULT: &str = "default";

/// The issuer in the path of a request.
#[derive(Deserialize, JsonSchema)]
struct IssuerRef {
    /// ID or name of the issuer, or `default`.
    issuer_ref: String,
}

pub(crate) fn routes(routes: &mut Routes<Pki>) {
    public_routes(routes);
    creation_routes(routes);
    key_routes(routes);
    management_routes(routes);
    signing_routes(routes);
}

/// Declares the endpoints that change or delete issuers. `revoking_nothing` makes a deletion warn
/// that certificates stay valid.
fn management_routes(routes: &mut Routes<Pki>) {
    routes
        .at("issuer/:issuer_ref", "Manages an issuer's name, usages, chain and URLs.")
        .read(settings::read)
        .write(settings::write)
        .patch(settings::write)
        .lacks(&[
            "disable_critical_extension_checks",
            "disable_name_checks",
            "disable_name_constraint_checks",
            "disable_path_length_checks",
        ])
        .delete(settings::delete)
        .revoking_nothing();
    routes
        .at("config/issuers", "Selects the default issuer.")
        .read(defaults::read_issuer)
        .write(defaults::write_issuer);

    routes
        .at("root/replace", "Makes another issuer the default.")
        // With `part_of`, a `deny` for the listed paths also blocks this endpoint, unless a rule
        // allows it explicitly.
        .part_of(&["config/issuers"])
        .write(defaults::replace_root);
    routes
        .at("root", "Deletes all issuers and keys.")
        .delete(root::delete)
        .revoking_nothing()
        .auth(PathAuth::Sudo);
}

/// Declares the endpoints that sign the certificates of other CAs.
fn signing_routes(routes: &mut Routes<Pki>) {
    routes
        .at("root/sign-intermediate", "Signs an intermediate CA's CSR.")
        .also_at("issuer/:issuer_ref/sign-intermediate")
        .splitting(crate::csr_names::SPLIT)
        .listing_together(crate::csr_names::PARAMETERS)
        .survives_revocation(crate::REVOCATION_WARNING)
        .write(intermediate::sign)
        .tolerates(intermediate::OF_KEY)
        .writes(Writes::Local);

    let help = "Signs a self-issued CA certificate without validating its content.";
    routes
        .at("root/sign-self-issued", help)
        .write(intermediate::sign_self_issued)
        .writes(Writes::Nothing)
        .auth(PathAuth::Sudo);
    routes
        .at("issuer/:issuer_ref/sign-self-issued", help)
        .write(intermediate::sign_self_issued)
        .writes(Writes::Nothing);
}

/// Declares the endpoints that need no token. None of them has an operation that writes.
fn public_routes(routes: &mut Routes<Pki>) {
    let open = PathAuth::None;
    routes.at("issuers", "Lists the issuers.").list(fetch::list).auth(open);
    routes.at("ca", "Returns the default issuer in DER.").read(fetch::default_der).auth(open);
    routes
        .at("ca/pem", "Returns the default issuer in PEM format.")
        .read(fetch::default_pem)
        .auth(open);
    routes.at("cert/ca", "Returns the default issuer.").read(fetch::default_issuer).auth(open);

    let help = "Returns the chain of the default issuer.";
    routes.at("ca_chain", help).read(fetch::chain_pem).auth(open);
    routes.at("cert/ca_chain", help).read(fetch::default_issuer).auth(open);

    let help = "Returns the certificate of an issuer.";
    routes.at("issuer/:issuer_ref/json", help).read(fetch::json).auth(open);
    routes.at("issuer/:issuer_ref/der", help).read(fetch::der).auth(open);
    routes.at("issuer/:issuer_ref/pem", help).read(fetch::pem).auth(open);
}

/// Declares the endpoints that generate or import issuers.
fn creation_routes(routes: &mut Routes<Pki>) {
    routes
        .at("root/generate/:exported", "Generates a self-signed root CA.")
        .also_at("issuers/generate/root/:exported")
        .write(root::generate);
    let help = "Generates a self-signed root CA, named `next` by default.";
    routes
        .at("root/rotate/:exported", help)
        .part_of(&["root/generate/:exported", "issuers/generate/root/:exported"])
        .write(root::rotate);

    routes
        .at("intermediate/generate/:exported", "Generates a CSR for an intermediate CA.")
        .also_at("issuers/generate/intermediate/:exported")
        .write(intermediate::generate)
        .tolerates(intermediate::OF_CERTIFICATE)
        .tolerates(intermediate::LIMITS);
    let help = "Generates a CSR for an existing key.";
    routes
        .at("intermediate/cross-sign", help)
        .part_of(&["intermediate/generate/existing", "issuers/generate/intermediate/existing"])
        .write(intermediate::cross_sign)
        .tolerates(intermediate::OF_CERTIFICATE);

    routes
        .at("config/ca", "Imports issuers and keys.")
        .also_at("issuers/import/bundle")
        .write(import::bundle);
    routes
        .at("intermediate/set-signed", "Imports issuer certificates. Private keys are rejected.")
        .also_at("issuers/import/cert")
        .write(import::certificates);
}

fn key_routes(routes: &mut Routes<Pki>) {
    routes.at("keys", "Lists the keys.").list(keys::list);
    routes
        .at("keys/generate/internal", "Generates a key. Only `exported` returns the private key.")
        // The three paths act differently, so a `deny` for one does not block the others.
        .distinct()
        .also_at("keys/generate/exported")
        .also_at("keys/generate/kms")
        .write(keys::generate);
    routes.at("keys/import", "Imports a key.").write(keys::import);
    routes
        .at("key/:key_ref", "Manages a key. The private key is never returned.")
        .read(keys::read)
        .write(keys::rename)
        .delete(keys::delete);
    routes
        .at("config/keys", "Selects the default key.")
        .read(defaults::read_key)
        .write(defaults::write_key);
}
