//! The methods and enforcements of a namespace. They are one record, so a login needs one read.

use std::{collections::BTreeMap, sync::Arc};

use bytes::Bytes;
use futures_util::future::BoxFuture;
use logical::{Parse, PeekView};
use otp::{Key, QR_SIZE_MAX, SECRET_BYTES_MAX};
use sdk::{Context, Error, Item, JsonSchema, Result, Seconds, StoredFeature, View};
use serde::{Deserialize, Serialize};

use super::keys::Keys;
use crate::{Identities, Profile};

/// The features that need a newer data format.
pub const FEATURES: &[StoredFeature] = &[
    // A release that reads only format 1 would ignore enforcements, and ask for no code.
    StoredFeature {
        name: "an MFA login enforcement",
        format: 2,
        prefix: RULES_KEY,
        is_used: |_, value| {
            StoredFeature::field(value, "enforcements").as_object().is_some_and(|it| !it.is_empty())
        },
    },
];

const RULES_KEY: &str = "mfa/rules";
const RULES: Item<Rules> = Item::new(RULES_KEY);

/// Maximum size of the record.
const RULES_BYTES_MAX: usize = 256 << 10;
/// Maximum number of the methods, and of the enforcements, of a namespace.
const ITEMS_MAX: usize = 128;
/// Number of wrong guesses in a row that a method permits by default.
const GUESSES_DEFAULT: u32 = 5;
/// Maximum number of wrong guesses in a row that a method can permit.
const GUESSES_MAX: u32 = 1000;
/// Minimum length of a new key, from RFC 4226, section 4.
pub(super) const KEY_BYTES_MIN: usize = 16;

/// A function that reads the rules of the ancestors of a namespace, those of the parent first.
pub type ReadRules = Box<dyn Fn() -> BoxFuture<'static, Result<Vec<Arc<Rules>>>> + Send + Sync>;

/// The MFA settings of one namespace.
#[derive(Default, Deserialize, Serialize)]
#[serde(default)]
pub struct Rules {
    /// The methods, by ID.
    pub(super) methods: BTreeMap<String, Method>,
    /// The enforcements, by name.
    pub(super) enforcements: BTreeMap<String, Enforcement>,
}

#[derive(Clone, Deserialize, Serialize)]
pub(super) struct Method {
    pub(super) name: String,
    pub(super) settings: Settings,
}

/// The settings of a method. A key keeps those that it was created with.
#[derive(Clone, Deserialize, JsonSchema, Serialize)]
#[serde(default)]
pub(super) struct Settings {
    /// Name of the service, which authenticator apps show.
    pub(super) issuer: String,
    /// Time after which the code changes. The default is 30 s.
    pub(super) period: Seconds,
    /// Hash algorithm: SHA1 (the default), SHA256 or SHA512.
    pub(super) algorithm: String,
    /// Length of a code: 6 (the default) or 8.
    pub(super) digits: u32,
    /// Number of periods by which a code may be early or late: 0 or 1 (the default).
    pub(super) skew: u64,
    /// Length of a key in bytes, at least 16. The default is 20.
    pub(super) key_size: usize,
    /// Width of the QR code in pixels, or 0 for no QR code. The default is 200.
    pub(super) qr_size: u64,
    /// Number of consecutive failed attempts after which the user must wait. The default is 5.
    pub(super) max_validation_attempts: u32,
    /// Whether users who are not yet enrolled may enroll at login, with only their first factor.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(super) enable_self_enrollment: bool,
}

#[derive(Clone, Deserialize, Serialize)]
pub(super) struct Enforcement {
    pub(super) id: String,
    pub(super) targets: Targets,
}

/// The logins that need a second factor. One match is enough.
#[derive(Clone, Default, Deserialize, JsonSchema, Serialize)]
#[serde(default)]
pub(super) struct Targets {
    /// IDs of the MFA methods. The user must pass one of them.
    pub(super) mfa_method_ids: Vec<String>,
    /// Accessors of the auth methods that require MFA.
    pub(super) auth_method_accessors: Vec<String>,
    /// Auth method types that require MFA, including in descendant namespaces.
    pub(super) auth_method_types: Vec<String>,
    /// IDs of the groups whose direct and indirect members must use MFA.
    pub(super) identity_group_ids: Vec<String>,
    /// IDs of the entities that must use MFA.
    pub(super) identity_entity_ids: Vec<String>,
}

/// The rules of a namespace, followed by those of its ancestors.
pub(super) struct Lineage(pub(super) Vec<Arc<Rules>>);

impl Rules {
    /// Reads the rules for a change.
    pub(super) async fn read(view: &dyn View) -> Result<Self> {
        Ok(RULES.get(view).await?.unwrap_or_default())
    }

    pub(super) fn store(&self, view: &dyn View) -> Result<()> {
        let bytes = serde_json::to_vec(self).map_err(Error::internal)?.len();
        if self.methods.len().max(self.enforcements.len()) > ITEMS_MAX || bytes > RULES_BYTES_MAX {
            return Err(Error::invalid(format!(
                "a namespace has at most {ITEMS_MAX} MFA methods and {ITEMS_MAX} enforcements, with \
                 {RULES_BYTES_MAX} bytes in all; name groups instead of entities"
            )));
        }

        RULES.put(view, self)
    }
}

impl Parse for Rules {
    fn parse(key: &str, value: Bytes) -> Result<Self> {
        sdk::decode(key, &value)
    }
}

impl Default for Settings {
    fn default() -> Self {
        let otp::Settings { issuer, period, algorithm, digits, .. } = otp::Settings::default();
        Self {
            issuer,
            period,
            algorithm,
            digits,
            skew: 1,
            key_size: 20,
            qr_size: 200,
            max_validation_attempts: GUESSES_DEFAULT,
            enable_self_enrollment: false,
        }
    }
}

impl Settings {
    /// Checks the settings, and gives the algorithm its usual spelling.
    pub(super) fn validate(&mut self) -> Result<()> {
        let mut shared = self.for_app("");
        shared.validate()?;
        self.algorithm = shared.algorithm;

        if self.max_validation_attempts == 0 {
            self.max_validation_attempts = GUESSES_DEFAULT;
        }

        self.flaw().map_or(Ok(()), |text| Err(Error::invalid(text)))
    }

    /// Describes the first setting that is out of range.
    fn flaw(&self) -> Option<String> {
        if self.skew > 1 {
            return Some("skew must be 0 or 1".to_owned());
        }
        if !(1..=SECRET_BYTES_MAX).contains(&self.key_size) {
            return Some(format!(
                "key_size must be greater than zero, and at most {SECRET_BYTES_MAX}"
            ));
        }
        if self.qr_size > QR_SIZE_MAX.into() {
            return Some(format!("qr_size must be at most {QR_SIZE_MAX}"));
        }
        if self.max_validation_attempts > GUESSES_MAX {
            return Some(format!("max_validation_attempts must be at most {GUESSES_MAX}"));
        }

        self.issuer.is_empty().then(|| "issuer must be set".to_owned())
    }

    /// Fails if a write that replaces these settings with `new` omits a stricter one.
    pub(super) fn check_omissions(&self, cx: &Context<'_>, new: &Self) -> Result<()> {
        let restrictions = [
            ("max_validation_attempts", self.max_validation_attempts < new.max_validation_attempts),
            ("skew", self.skew < new.skew),
            ("period", self.period < new.period),
            ("digits", self.digits > new.digits),
            ("key_size", self.key_size > new.key_size),
            ("algorithm", self.algorithm != new.algorithm),
        ];
        cx.check_omissions(new, restrictions)
    }

    /// Returns a new key for an entity. The key is long enough even if an imported method asks for less.
    pub(super) fn generate(&self, entity_id: &str) -> Key {
        let size = self.key_size.max(KEY_BYTES_MIN);
        let key = otp::encode_secret(crypto::random::secret(size).expose());
        Key { key, skew: self.skew, settings: self.for_app(entity_id) }
    }

    /// Returns the settings that an authenticator app needs, with this account name.
    fn for_app(&self, account: &str) -> otp::Settings {
        let Self { issuer, period, algorithm, digits, .. } = self.clone();
        otp::Settings { issuer, account_name: account.to_owned(), period, algorithm, digits }
    }
}

impl Targets {
    /// Reports whether the enforcement applies to a login at the auth method with this accessor and
    /// type. An entity also matches by the IDs of the entities that were merged into it.
    pub(super) fn matches(&self, accessor: &str, kind: &str, profile: Option<&Profile>) -> bool {
        lists(&self.auth_method_accessors, accessor)
            || lists(&self.auth_method_types, kind)
            || profile.is_some_and(|profile| self.names_entity_or_group(profile))
    }

    fn names_entity_or_group(&self, Profile { entity, groups, .. }: &Profile) -> bool {
        let mut entity_ids = entity.merged_ids.iter().chain([&entity.id]);
        entity_ids.any(|id| lists(&self.identity_entity_ids, id))
            || groups.iter().any(|group| lists(&self.identity_group_ids, &group.id))
    }
}

fn lists(items: &[String], wanted: &str) -> bool {
    items.iter().any(|item| item == wanted)
}

impl Lineage {
    /// Reports whether any of the namespaces has an enforcement.
    pub(super) fn has_enforcements(&self) -> bool {
        self.0.iter().any(|rules| !rules.enforcements.is_empty())
    }

    /// Reports whether an enforcement names an entity or one of its groups.
    fn names(&self, profile: &Profile) -> bool {
        let mut enforcements = self.0.iter().flat_map(|rules| rules.enforcements.values());
        enforcements.any(|it| it.targets.names_entity_or_group(profile))
    }

    /// Returns the method with an ID, from the namespace at `distance` or from one of its
    /// ancestors. The distance 0 is this namespace, and 1 is its parent.
    pub(super) fn method(&self, id: &str, distance: usize) -> Option<&Method> {
        self.0.iter().skip(distance).find_map(|rules| rules.methods.get(id))
    }
}

impl Identities {
    /// Reports whether an enforcement names an entity or one of its groups.
    pub async fn enforces_mfa_on(&self, view: &dyn View, profile: &Profile) -> Result<bool> {
        Ok(self.lineage(&self.mount_view(view)?).await?.names(profile))
    }

    /// Reports whether an entity has a key, or an enforcement names it or one of its groups. Takes
    /// the view of the identity mount.
    pub(crate) async fn has_mfa(&self, view: &dyn View, profile: &Profile) -> Result<bool> {
        let is_named = self.lineage(view).await?.names(profile);
        Ok(is_named || !Keys::of(view, &profile.entity).await?.is_empty())
    }

    /// Sets the source of the ancestors' rules, whose enforcements hold in this namespace too.
    pub fn inherit_mfa(&self, read: ReadRules) {
        // A namespace never changes its parent.
        drop(self.inherited_mfa.set(read));
    }

    /// Returns the rules of the namespace, followed by those of its ancestors.
    pub async fn mfa_rules(&self, view: &dyn View) -> Result<Vec<Arc<Rules>>> {
        Ok(self.lineage(&self.mount_view(view)?).await?.0)
    }

    /// Works like [`mfa_rules`](Self::mfa_rules) with the view of the identity mount.
    pub(super) async fn lineage(&self, view: &dyn View) -> Result<Lineage> {
        let view: &dyn View = &PeekView(view);
        let mut all = vec![view.get_parsed::<Rules>(RULES_KEY).await?.unwrap_or_default()];
        if let Some(read) = self.inherited_mfa.get() {
            all.extend(read().await?);
        }
        Ok(Lineage(all))
    }
}
