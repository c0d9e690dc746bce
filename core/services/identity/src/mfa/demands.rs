//! The enforcements that apply to a login, and the codes that satisfy them.

use std::{collections::BTreeMap, sync::Arc};

use logical::{Code, Error, PeekView, Result, View};
use serde_json::{Value, json};

use super::{
    codes::Codes,
    keys::{Guess, Keys},
    pending::PendingLogin,
    rules::{Lineage, Method},
};
use crate::{Identities, Profile};

/// Maximum number of codes of one login. Each code is checked in a separate commit, after which the
/// request runs again, and a request has a limited number of attempts.
const CODES_MAX: usize = 8;

/// The second factors that a login must show because of one entity, and the keys of that entity.
pub(super) struct Demands {
    pub(super) profile: Arc<Profile>,
    /// Whether the login gets this entity. Otherwise the entity belongs to another name of the
    /// user, and may be that of a different person with the same name.
    is_own: bool,
    pub(super) keys: Keys,
    pub(super) enforcements: Vec<Requirement>,
}

/// An enforcement that applies to a login. A code for one of its methods satisfies it.
pub(super) struct Requirement {
    /// Name of the enforcement, with one `../` for each step to the namespace that defines it.
    pub(super) name: String,
    methods: Vec<OfferedMethod>,
}

/// A method of a [`Requirement`].
struct OfferedMethod {
    id: String,
    method: Method,
}

/// The code with which a client tries to satisfy an enforcement.
pub(super) struct ChosenGuess<'a> {
    /// Name of the enforcement.
    pub(super) enforcement: &'a str,
    pub(super) guess: Guess,
}

// === impl Requirement ===

impl Requirement {
    fn offers(&self, method_id: &str) -> bool {
        self.methods.iter().any(|offered| offered.id == method_id)
    }

    /// Reports whether one of the methods has a key in `keys`.
    fn has_key_in(&self, keys: &Keys) -> bool {
        self.first_with_key(keys).is_some()
    }

    fn first_with_key(&self, keys: &Keys) -> Option<&OfferedMethod> {
        self.methods.iter().find(|offered| keys.get(&offered.id).is_some())
    }

    /// Returns the error for a request that has no usable code for this enforcement.
    fn unsatisfied(&self, keys: &Keys) -> Error {
        let why = match self.first_with_key(keys) {
            Some(OfferedMethod { id, .. }) => {
                format!("the request has no code for the method {id}")
            }
            None if self.methods.is_empty() => "its methods were deleted".to_owned(),
            None => {
                "the entity has no key for its methods; ask an administrator for one".to_owned()
            }
        };
        refusal(&self.name, why)
    }
}

// === impl Demands ===

impl Demands {
    /// Reports whether the enforcement with this name applies.
    pub(super) fn has_enforcement(&self, name: &str) -> bool {
        self.enforcements.iter().any(|required| required.name == name)
    }

    /// Returns the method with an ID, if one of the enforcements offers it.
    pub(super) fn method(&self, id: &str) -> Option<&Method> {
        let mut methods = self.enforcements.iter().flat_map(|required| &required.methods);
        methods.find(|offered| offered.id == id).map(|offered| &offered.method)
    }

    /// Reports whether the user may create a key for a method during this login.
    ///
    /// The user must have no key for any method of the enforcements that offer this method.
    /// Otherwise the first factor alone could bypass the existing key.
    pub(super) fn may_enrol(&self, id: &str) -> bool {
        self.may_enrol_after(id, None)
    }

    /// Works like [`may_enrol`](Self::may_enrol), but ignores the keys that have accepted the guess
    /// with this ID. The present request has already passed those keys, or has just created them.
    fn may_enrol_after(&self, id: &str, guess: Option<&str>) -> bool {
        let mut offering =
            self.enforcements.iter().filter(|required| required.offers(id)).peekable();
        if !self.is_own || offering.peek().is_none() {
            return false;
        }

        // No offered method may have an earlier key, and the method `id` must allow
        // self-enrollment.
        offering.flat_map(|required| &required.methods).all(|offered| {
            let key = self.keys.get(&offered.id);
            key.is_none_or(|key| guess.is_some_and(|guess| key.has_accepted(guess)))
                && (offered.id != id || offered.method.settings.enable_self_enrollment)
        })
    }

    /// Reports whether the entity has a key for each enforcement.
    fn has_keys(&self) -> bool {
        self.enforcements.iter().all(|required| required.has_key_in(&self.keys))
    }

    /// Reports whether these demands are at least as strict as `other`. They must have each
    /// enforcement of `other`, and a key for each enforcement for which `other` has a key.
    fn covers(&self, other: &Self) -> bool {
        other.enforcements.iter().all(|required| {
            self.has_enforcement(&required.name)
                && (required.has_key_in(&self.keys) || !required.has_key_in(&other.keys))
        })
    }

    /// Returns the field `mfa_constraints` of the response.
    pub(super) fn constraints(&self) -> Value {
        let entry = |required: &Requirement| (required.name.clone(), self.constraint(required));
        Value::Object(self.enforcements.iter().map(entry).collect())
    }

    /// Describes the methods of one enforcement. The methods that the user can use come first.
    fn constraint(&self, required: &Requirement) -> Value {
        let mut sorted = Vec::from_iter(&required.methods);
        sorted.sort_by_key(|OfferedMethod { id, .. }| {
            (self.keys.get(id).is_none(), !self.may_enrol(id))
        });

        let described = sorted.into_iter().map(|offered| self.describe(offered));
        json!({"any": Vec::from_iter(described)})
    }

    fn describe(&self, OfferedMethod { id, method }: &OfferedMethod) -> Value {
        let mut entry = json!({"type": "totp", "id": id, "uses_passcode": true});

        if let Some(members) = entry.as_object_mut() {
            if !method.name.is_empty() {
                members.insert("name".to_owned(), method.name.as_str().into());
            }
            if self.may_enrol(id) {
                members.insert("self_enrollment_enabled".to_owned(), true.into());
            }
        }

        entry
    }

    /// Chooses one code for each enforcement. A new key comes last, so that it is stored only after
    /// all other factors were accepted.
    pub(super) fn guesses(
        &self,
        pending: &PendingLogin,
        codes: &Codes,
        guess_id: &str,
    ) -> Result<Vec<ChosenGuess<'_>>> {
        let mut chosen = BTreeMap::new();
        for required in &self.enforcements {
            let mut methods = required.methods.iter();
            let guess = methods.find_map(|offered| self.guess(offered, pending, codes, guess_id));
            let guess = guess.ok_or_else(|| required.unsatisfied(&self.keys))?;

            let order = (guess.new_key.is_some(), guess.method.clone());
            chosen.insert(order, ChosenGuess { enforcement: &required.name, guess });
        }

        if chosen.len() > CODES_MAX {
            return Err(Error::invalid(format!(
                "a login can need at most {CODES_MAX} codes; remove enforcements"
            )));
        }

        Ok(chosen.into_values().collect())
    }

    /// Returns the guess for a method, if the client has sent a code and a key can check that code.
    fn guess(
        &self,
        OfferedMethod { id, method }: &OfferedMethod,
        pending: &PendingLogin,
        codes: &Codes,
        guess_id: &str,
    ) -> Option<Guess> {
        let new_key = pending.new_keys.get(id).cloned();
        let is_usable = self.keys.get(id).is_some()
            || (new_key.is_some() && self.may_enrol_after(id, Some(guess_id)));
        if !is_usable {
            return None;
        }

        let code = codes.of(id, method)?;
        Some(Guess {
            id: guess_id.to_owned(),
            entity: self.profile.entity.id.clone(),
            method: id.clone(),
            code: code.to_owned(),
            wrong_max: method.settings.max_validation_attempts,
            new_key,
        })
    }

    /// Logs and returns the error for a login that would evade a restriction of this entity.
    fn evaded(&self, pending: &PendingLogin, restriction: &str) -> Error {
        match self.profile.entity.alias(&pending.accessor) {
            Some(alias) => alias.evaded(&pending.namespace_flag, restriction),
            None => Error::denied(),
        }
    }
}

// === impl Identities ===

impl Identities {
    /// Returns what a login must show, or `None` if no enforcement applies. If the user has several
    /// entities, the strictest one counts, with its keys.
    pub(super) async fn demands(
        &self,
        view: &dyn View,
        lineage: &Lineage,
        pending: &PendingLogin,
    ) -> Result<Option<Demands>> {
        let Some(profile) = self.profile_in_mount(view, &pending.login.entity_id).await? else {
            return match matching_enforcements(lineage, pending, None).first() {
                Some(required) => {
                    Err(refusal(&required.name, "the login has no entity".to_owned()))
                }
                None => Ok(None),
            };
        };

        let mut all = Vec::from_iter(self.demands_of(view, lineage, pending, profile).await?);
        for id in &pending.other_entities {
            let Some(other) = self.profile_in_mount(view, id).await? else { continue };
            if other.entity.disabled {
                return Err(Error::denied());
            }
            all.extend(self.demands_of(view, lineage, pending, other).await?);
        }

        strictest(all, pending)
    }

    /// Returns the demands of one entity, or `None` if no enforcement applies to that entity.
    async fn demands_of(
        &self,
        view: &dyn View,
        lineage: &Lineage,
        pending: &PendingLogin,
        profile: Arc<Profile>,
    ) -> Result<Option<Demands>> {
        let after = self.profile_after(view, &profile, pending.link()).await?;
        let mut enforcements = matching_enforcements(lineage, pending, Some(&*after));

        // An enforcement also counts if this login would remove the user from the group that it
        // names. Otherwise the first factor alone could end it, for example with a role that
        // reports no groups.
        let mut ending = matching_enforcements(lineage, pending, Some(&*profile));
        ending.retain(|old| enforcements.iter().all(|new| new.name != old.name));
        if enforcements.is_empty() && ending.is_empty() {
            return Ok(None);
        }

        let keys = Keys::of(&PeekView(view), &profile.entity).await?;
        // An ending enforcement counts only if the user has a key for it. Otherwise a user without
        // a key could never complete a login and leave the group.
        ending.retain(|required| required.has_key_in(&keys));
        enforcements.extend(ending);

        let is_own = profile.entity.has_id(&pending.login.entity_id);
        Ok((!enforcements.is_empty()).then_some(Demands { profile, is_own, keys, enforcements }))
    }
}

/// Returns the first demands that [cover](Demands::covers) all others, or `None` if `all` is empty.
/// Fails if no demands cover all others. Also fails if the result belongs to another entity than
/// that of the login, and that entity lacks a key.
fn strictest(mut all: Vec<Demands>, pending: &PendingLogin) -> Result<Option<Demands>> {
    let Some(last) = all.last() else { return Ok(None) };
    let position = all.iter().position(|one| all.iter().all(|other| one.covers(other)));
    let position = position.ok_or_else(|| last.evaded(pending, "needs other MFA methods"))?;

    let demands = all.swap_remove(position);
    if !demands.is_own && !demands.has_keys() {
        return Err(demands.evaded(pending, "needs MFA and has no key"));
    }

    Ok(Some(demands))
}

/// Returns the enforcements of the namespace and of its ancestors that match a login.
fn matching_enforcements(
    lineage: &Lineage,
    pending: &PendingLogin,
    profile: Option<&Profile>,
) -> Vec<Requirement> {
    let mut all = Vec::new();

    for (distance, rules) in lineage.0.iter().enumerate() {
        let offer = |id: &String| {
            Some(OfferedMethod { id: id.clone(), method: lineage.method(id, distance)?.clone() })
        };

        for (name, enforcement) in &rules.enforcements {
            if enforcement.targets.matches(&pending.accessor, &pending.kind, profile) {
                let methods = enforcement.targets.mfa_method_ids.iter().filter_map(offer).collect();
                all.push(Requirement { name: "../".repeat(distance) + name, methods });
            }
        }
    }

    all
}

/// Returns the error for a login that does not satisfy an enforcement.
pub(super) fn refusal(enforcement: &str, why: String) -> Error {
    let text = format!("permission denied: failed to satisfy enforcement {enforcement}: {why}");
    Error::new(Code::PermissionDenied, text)
}
