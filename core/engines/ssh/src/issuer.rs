//! The stored issuers: the certificate authorities of a mount.

use std::sync::Arc;

use keypair::PrivateKey;
use sdk::{Collection, Error, Item, JsonSchema, Result, Sensitive, View};
use serde::{Deserialize, Serialize};

use crate::{certificate::Signer, private_key, public_key};

const ISSUERS: Item<Issuers> = Item::new("config/issuers");
const KEYS: Collection<IssuerKey> = Collection::new("issuer_key/");

/// The reference to the default issuer.
pub(crate) const DEFAULT: &str = "default";
/// Maximum number of issuers. One commit must be able to delete all, on any storage.
const ISSUERS_MAX: usize = 16;
/// Maximum length of the name of an issuer.
const NAME_BYTES_MAX: usize = 128;

#[derive(Clone, Deserialize, JsonSchema, Serialize)]
pub(crate) struct Issuer {
    /// ID of the issuer.
    pub(crate) issuer_id: String,
    /// Name of the issuer, which may be empty.
    pub(crate) issuer_name: String,
    /// Public key, as a line for sshd's TrustedUserCAKeys.
    pub(crate) public_key: String,
}

#[derive(Default, Deserialize, Serialize)]
pub(crate) struct Issuers {
    /// ID of the default issuer.
    pub(crate) default: Option<String>,
    pub(crate) all: Vec<Issuer>,
}

#[derive(Deserialize, Serialize)]
struct IssuerKey {
    /// The key in PEM, in any format that an import accepts.
    private_key: Sensitive,
}

impl TryFrom<IssuerKey> for Signer {
    type Error = Error;

    fn try_from(stored: IssuerKey) -> Result<Self> {
        let private = private_key::parse(&stored.private_key).map_err(Error::internal)?;
        Ok(Self { public: public_key::of_pair(&private)?, private })
    }
}

impl Issuer {
    /// Reads the private key.
    pub(crate) async fn signer(&self, view: &dyn View) -> Result<Arc<Signer>> {
        let signer = KEYS.get_parsed(view, &self.issuer_id).await?;
        signer.ok_or_else(|| Error::internal(format!("issuer {} has no key", self.issuer_id)))
    }
}

impl Issuers {
    pub(crate) async fn load(view: &dyn View) -> Result<Self> {
        ISSUERS.get_or_default(view).await
    }

    pub(crate) fn store(&self, view: &dyn View) -> Result<()> {
        ISSUERS.put(view, self)
    }

    /// Returns the issuer with this ID or name, or the default issuer for `default`.
    pub(crate) fn find(&self, reference: &str) -> Option<&Issuer> {
        let wanted = if reference == DEFAULT { self.default.as_deref()? } else { reference };
        let is_wanted = |it: &&Issuer| it.issuer_id == wanted || it.issuer_name == wanted;
        self.all.iter().find(is_wanted).filter(|_| !wanted.is_empty())
    }

    /// Works like [`find`](Self::find), and fails if there is no such issuer.
    pub(crate) fn get(&self, reference: &str) -> Result<&Issuer> {
        self.find(reference).ok_or_else(|| match reference {
            DEFAULT => Error::invalid(
                "no default issuer currently configured; write to config/ca or config/issuers",
            ),
            _ => Error::invalid(format!(
                "no issuer has the name or ID {reference:?}; list the path issuers to see all"
            )),
        })
    }

    /// Adds an issuer without a name, and stores its private key.
    pub(crate) fn add(
        &mut self,
        view: &dyn View,
        id: &str,
        key: &PrivateKey,
        line: String,
    ) -> Result<()> {
        if self.all.len() >= ISSUERS_MAX {
            let text = format!("a mount has at most {ISSUERS_MAX} issuers; delete one first");
            return Err(Error::invalid(text));
        }
        let pem = key.to_pkcs8_pem().map_err(Error::internal)?;
        KEYS.put(view, id, &IssuerKey { private_key: pem.as_str().to_owned().into() })?;
        let issuer_id = id.to_owned();
        self.all.push(Issuer { issuer_id, issuer_name: String::new(), public_key: line });
        Ok(())
    }

    /// Changes the name of an issuer. An empty name removes it.
    pub(crate) fn rename(&mut self, id: &str, name: &str) -> Result<()> {
        if !name.is_empty() {
            sdk::check_name("issuer_name", name)?;
        }
        if name.len() > NAME_BYTES_MAX || name.eq_ignore_ascii_case(DEFAULT) {
            return Err(Error::invalid(format!(
                "issuer_name must have at most {NAME_BYTES_MAX} bytes, and must not be \"default\""
            )));
        }
        if self.find(name).is_some_and(|other| other.issuer_id != id) {
            return Err(Error::invalid("issuer name already in use; choose another issuer_name"));
        }
        if let Some(issuer) = self.all.iter_mut().find(|it| it.issuer_id == id) {
            name.clone_into(&mut issuer.issuer_name);
        }
        Ok(())
    }

    /// Removes an issuer, and deletes its private key.
    pub(crate) fn remove(&mut self, view: &dyn View, id: &str) -> Result<()> {
        self.all.retain(|issuer| issuer.issuer_id != id);
        self.default.take_if(|default| default == id);
        KEYS.delete(view, id)
    }
}
