//! The stored form of a role, and its index by the role ID.

use std::sync::Arc;

use crypto::{Hmac, random};
use sdk::{
    Collection, Error, JsonSchema, OldTokenParams, Resource, Result, Seconds, Sensitive,
    TokenParams, View,
};
use serde::{Deserialize, Serialize};

use crate::network::{self, Network};

/// The roles, by their names in lower case.
pub(crate) const ROLES: Collection<Role> = Collection::new("role/");
/// The roles as an API resource, which checks a name from a request and converts it to a key.
pub(crate) const RESOURCE: Resource<Role> =
    Resource::new(ROLES).ignoring_case().checking_names("a role name");
/// The names of the roles, by the hashes of their role IDs.
const ROLE_ID_INDEX: Collection<String> = Collection::new("role_id/");
/// The names of the roles with local secret IDs, by [`Role::folder`]. With this index, each cluster
/// finds its local secret IDs whose role was deleted.
pub(crate) const LOCAL_ROLES: Collection<String> = Collection::new("local_role/");

/// Maximum length of a role ID or a secret ID.
pub(crate) const ID_BYTES_MAX: usize = 4096;

#[derive(Default, Deserialize, Serialize)]
pub(crate) struct Role {
    pub(crate) name: String,
    pub(crate) role_id: String,
    /// Key for the HMACs of the role's name and secret IDs. A re-created role gets a new key, so
    /// the secret IDs of its predecessor do not work.
    pub(crate) hmac_key: Sensitive,
    pub(crate) settings: Settings,
    /// Token settings that a client has set under their deprecated names. A read shows them.
    #[serde(default)]
    pub(crate) old: OldTokenParams,
}

/// The settings of a role that clients read and write.
#[derive(Deserialize, JsonSchema, Serialize)]
#[serde(default)]
pub(crate) struct Settings {
    /// Whether login requires a secret ID; true by default.
    pub(crate) bind_secret_id: bool,
    /// Keeps secret IDs local to this cluster. Can only be set when the role is created.
    // hvac sends the other name.
    #[schemars(extend("x-aliases" = ["enable_local_secret_ids"]))]
    pub(crate) local_secret_ids: bool,
    /// CIDR blocks from which clients may log in; empty for all.
    #[schemars(extend("x-aliases" = ["bound_cidr_list"]))]
    pub(crate) secret_id_bound_cidrs: Option<Vec<Network>>,
    /// Number of times each new secret ID can be used; 0 for no limit.
    pub(crate) secret_id_num_uses: u32,
    /// TTL of each new secret ID; 0 for no limit.
    pub(crate) secret_id_ttl: Seconds,
    #[serde(flatten)]
    pub(crate) token: TokenParams,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            bind_secret_id: true,
            local_secret_ids: false,
            secret_id_bound_cidrs: None,
            secret_id_num_uses: 0,
            secret_id_ttl: Seconds(0),
            token: TokenParams::default(),
        }
    }
}

impl Settings {
    /// Returns the networks from which clients may log in.
    pub(crate) fn networks(&self) -> &[Network] {
        self.secret_id_bound_cidrs.as_deref().unwrap_or_default()
    }

    /// Reports whether networks restrict the logins or their tokens.
    pub(crate) fn has_networks(&self) -> bool {
        !self.networks().is_empty() || !self.token.token_bound_cidrs.is_empty()
    }

    fn validate(&self) -> Result<()> {
        self.token.validate()?;
        network::check_length("secret_id_bound_cidrs", self.networks())?;
        if !self.bind_secret_id && !self.has_networks() {
            return Err(Error::invalid(
                "at least one constraint should be enabled on the role: set bind_secret_id, \
                 secret_id_bound_cidrs or token_bound_cidrs",
            ));
        }
        Ok(())
    }
}

impl Role {
    /// Creates a role with the default settings. It has no role ID yet.
    pub(crate) fn new(name: String) -> Self {
        Self { name, hmac_key: random::uuid().into(), ..Self::default() }
    }

    /// Returns the name of the storage folder with the role's secret IDs: the HMAC of the role's
    /// name.
    pub(crate) fn folder(&self) -> String {
        self.hmac().sign_hex(self.name.as_bytes())
    }

    fn hmac(&self) -> Hmac {
        Hmac::new(self.hmac_key.expose().as_bytes())
    }

    /// Changes the role ID and its index. The caller then stores the role.
    pub(crate) async fn set_role_id(&mut self, view: &dyn View, role_id: &str) -> Result<()> {
        let role_id = checked_id("role_id", role_id)?;
        if name_of(view, role_id).await?.is_some_and(|name| *name != self.name) {
            return Err(Error::invalid("role_id already in use; choose another one"));
        }

        if !self.role_id.is_empty() {
            ROLE_ID_INDEX.delete(view, &index_key(&self.role_id))?;
        }
        role_id.clone_into(&mut self.role_id);
        ROLE_ID_INDEX.put(view, &index_key(role_id), &self.name)
    }

    /// Checks the settings, and stores the role.
    pub(crate) fn store(&self, view: &dyn View) -> Result<()> {
        self.settings.validate()?;
        if self.settings.local_secret_ids {
            LOCAL_ROLES.put(view, &self.folder(), &self.name)?;
        }
        ROLES.put(view, &self.name, self)
    }

    /// Deletes the role, but not the records of its secret IDs.
    pub(crate) fn delete(&self, view: &dyn View) -> Result<()> {
        if self.settings.local_secret_ids {
            LOCAL_ROLES.delete(view, &self.folder())?;
        }
        ROLE_ID_INDEX.delete(view, &index_key(&self.role_id))?;
        ROLES.delete(view, &self.name)
    }
}

/// A role with the values that each login derives from it. It is cached while the role is
/// unchanged.
pub(crate) struct PreparedRole {
    pub(crate) role: Role,
    pub(crate) folder: String,
    hmac: Hmac,
}

impl TryFrom<Role> for PreparedRole {
    type Error = Error;

    fn try_from(role: Role) -> Result<Self> {
        Ok(Self { folder: role.folder(), hmac: role.hmac(), role })
    }
}

impl PreparedRole {
    pub(crate) async fn get(view: &dyn View, name: &str) -> Result<Option<Arc<Self>>> {
        ROLES.get_parsed(view, name).await
    }

    /// Returns the HMAC under which a secret ID of the role is stored.
    pub(crate) fn hash(&self, secret_id: &str) -> String {
        self.hmac.sign_hex(secret_id.as_bytes())
    }
}

/// The name of a role in the path of a request.
#[derive(Deserialize, JsonSchema)]
pub(crate) struct Named {
    /// Name of the role. Case-insensitive.
    role_name: String,
}

impl Named {
    /// Returns the name under which the role is stored.
    pub(crate) fn key(&self) -> Result<String> {
        RESOURCE.key(&self.role_name)
    }

    /// Returns the error for a role that does not exist.
    pub(crate) fn missing(&self, code: sdk::Code) -> Error {
        Error::new(code, format!("role {:?} does not exist", self.role_name))
    }
}

/// Deletes a role whose record is corrupt, with its index entries. Otherwise its role ID would lead
/// to a later role with the same name. Its secret IDs stay stored, but no role has their HMAC key.
pub(crate) async fn delete_damaged(view: &dyn View, name: &str) -> Result<()> {
    for (key, owner) in ROLE_ID_INDEX.records(view, "", 0).await? {
        if owner == name {
            ROLE_ID_INDEX.delete(view, &key)?;
        }
    }
    ROLES.delete(view, name)
}

/// Returns the name of the role with this role ID.
pub(crate) async fn name_of(view: &dyn View, role_id: &str) -> Result<Option<Arc<String>>> {
    ROLE_ID_INDEX.get_cached(view, &index_key(role_id)).await
}

fn index_key(role_id: &str) -> String {
    crypto::sha256_hex(role_id.as_bytes())
}

/// Removes the blanks, line ends and byte order mark that a value from a file has.
pub(crate) fn trim(text: &str) -> &str {
    text.trim_matches(|it: char| it.is_whitespace() || it == '\u{feff}')
}

/// Returns the trimmed ID in the parameter `field`, unless it is empty or too long.
pub(crate) fn checked_id<'a>(field: &str, text: &'a str) -> Result<&'a str> {
    let id = trim(text);
    match id.len() {
        0 => Err(Error::invalid(format!("missing {field}"))),
        1..=ID_BYTES_MAX => Ok(id),
        length => {
            Err(Error::invalid(format!("{field} has {length} bytes, the limit is {ID_BYTES_MAX}")))
        }
    }
}
