//! The stored form of a role, and the index that finds the roles for a certificate.

use std::collections::BTreeSet;

use bytes::Bytes;
use sdk::{Collection, Error, JsonSchema, Resource, Result, TokenParams, View, WithOldNames};
use serde::{Deserialize, Serialize};
use x509::Oid;

use crate::{
    constraints::{Constraints, List, check_size},
    ocsp_settings::OcspSettings,
};

/// The roles, by their names in lower case.
pub(crate) const ROLES: Collection<Stored> = Collection::new("cert/");
/// The roles as an API resource, which checks a name from a request and converts it to a key.
pub(crate) const RESOURCE: Resource<Stored> =
    Resource::new(ROLES).ignoring_case().checking_names("a name");

/// Folder of the index. It has the empty entry `<lookup key>/<role>` for each trusted certificate.
const INDEX: &str = "index/";

/// Maximum length of the certificates in one field, and of the display name.
const PEM_BYTES_MAX: usize = 128 << 10;
const DISPLAY_NAME_BYTES_MAX: usize = 1024;

#[derive(Default, Deserialize, JsonSchema, Serialize)]
#[serde(default)]
pub(crate) struct Role {
    /// Trusted CA certificates in PEM format. If the first is not a CA, only that certificate is
    /// trusted.
    #[schemars(extend("x-ignores-null" = true))]
    pub(crate) certificate: String,
    /// Display name of the tokens. The default is the name of the role.
    pub(crate) display_name: String,
    #[serde(flatten)]
    pub(crate) constraints: Constraints,
    /// OIDs of the extensions whose values are added to the token's metadata.
    pub(crate) allowed_metadata_extensions: List,
    #[serde(flatten)]
    pub(crate) ocsp: OcspSettings,
    #[serde(flatten)]
    pub(crate) token: TokenParams,
}

/// A role as it is stored and shown.
pub(crate) type Stored = WithOldNames<Role>;

#[derive(Deserialize, JsonSchema)]
pub(crate) struct Named {
    /// Name of the role or CRL. Case-insensitive.
    name: String,
}

impl Named {
    pub(crate) fn key(&self) -> Result<String> {
        RESOURCE.key(&self.name)
    }
}

impl Role {
    pub(crate) fn validate(&self) -> Result<()> {
        for (field, text, limit) in [
            ("certificate", &self.certificate, PEM_BYTES_MAX),
            ("ocsp_ca_certificates", &self.ocsp.ocsp_ca_certificates, PEM_BYTES_MAX),
            ("display_name", &self.display_name, DISPLAY_NAME_BYTES_MAX),
        ] {
            sdk::check_size(field, text.len(), limit, "bytes")?;
            // A read of the role would show the key.
            if text.replace('\0', "").contains("PRIVATE KEY-----") {
                return Err(Error::invalid(format!("{field} contains a private key; remove it")));
            }
        }

        check_size("allowed_metadata_extensions", &self.allowed_metadata_extensions)?;
        if self.allowed_metadata_extensions.iter().flatten().any(|it| Oid::new(it).is_err()) {
            return Err(Error::invalid(
                "allowed_metadata_extensions has an invalid item; write each like 1.3.6.1.4.1.9",
            ));
        }
        self.constraints.validate()?;
        self.ocsp.validate()?;
        self.token.validate()
    }
}

/// Returns the names of the roles that the index has for a lookup key.
pub(crate) async fn indexed(view: &dyn View, key: &str) -> Result<Vec<String>> {
    Ok(view.list(&format!("{INDEX}{key}/"), "", 0).await?.keys)
}

/// Replaces the entries of a role in the index. `old` and `new` are the role's lookup keys before
/// and after a change.
pub(crate) fn index(
    view: &dyn View,
    name: &str,
    old: &BTreeSet<String>,
    new: &BTreeSet<String>,
) -> Result<()> {
    // A later write must be able to replace all entries in one commit.
    let limit = (view.writes_max() / 2).saturating_sub(1);
    if new.len() > limit {
        return Err(Error::invalid(format!(
            "certificate has over {limit} authorities; spread them over several roles"
        )));
    }

    for key in old.difference(new) {
        view.delete(&format!("{INDEX}{key}/{name}"))?;
    }
    // All keys are written, not only the added ones: an earlier release may have omitted some.
    for key in new {
        view.put(&format!("{INDEX}{key}/{name}"), Bytes::from_static(b"{}"))?;
    }
    Ok(())
}
