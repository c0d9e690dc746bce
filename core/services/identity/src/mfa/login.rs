//! The second factor of a login: in its header, or in a later request to `sys/mfa/validate`.

use std::{collections::BTreeMap, sync::Arc};

use jiff::Timestamp;
use logical::{Code, Error, Login, Memo, MfaUser, PeekView, Result, View};
use otp::Key;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::{
    keys::{Guess, Keys},
    rules::{Lineage, Method},
};
use crate::{Change, Identities, Link, Profile, change::Work, tickets::Tickets};

pub(super) const PENDING: Tickets<PendingLogin> = Tickets::new("mfa/pending/", 8);

/// Maximum number of the codes of one login. Each needs an attempt of the request.
const CODES_MAX: usize = 8;
/// Number of characters from which a text cannot be a code.
const CODE_CHARS_MAX: usize = 9;

/// A login whose first factor was accepted.
#[derive(Clone, Default, Deserialize, Serialize)]
pub struct PendingLogin {
    /// The terms of the token, with its entity.
    pub login: Login,
    /// Path of the login within its namespace.
    pub path: String,
    /// Accessor of the auth method.
    pub accessor: String,
    /// Type of the auth method.
    pub kind: String,
    /// Names of the enforcements that applied at the first step.
    pub(super) enforcements: Vec<String>,
    /// The keys of self-enrolment, by the ID of their method.
    #[serde(default)]
    pub(super) new_keys: BTreeMap<String, Key>,
    /// ID and external groups of the user's alias at the first step.
    #[serde(default)]
    alias: Option<AliasState>,
    /// IDs of the entities that the user has under other names in this auth method.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) other_entities: Vec<String>,
    /// The [`logical::Namespace::flag`] for the remedy of a conflict with `other_entities`.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub(crate) namespace_flag: String,
}

type AliasState = (String, BTreeMap<String, String>);

/// The codes of a client, each with the ID or the name of its method.
pub struct Codes(Vec<(String, String)>);

/// What a login must show.
pub(super) struct Demands {
    pub(super) profile: Arc<Profile>,
    /// Whether the login gets this entity. Another one may be a namesake's.
    is_own: bool,
    pub(super) keys: Keys,
    /// The name of each enforcement that applies, and its methods with their IDs.
    pub(super) enforcements: Vec<(String, Vec<(String, Method)>)>,
}

/// Key in the memo of the ID of a request's guesses.
#[derive(PartialEq)]
struct GuessId;

/// Key in the memo of a request whose codes were all accepted.
#[derive(PartialEq)]
struct Passed;

/// Key in the memo of a request's [`MfaUser`].
#[derive(PartialEq)]
struct User;

impl PendingLogin {
    /// Describes a login at the auth method with this accessor and type.
    pub fn new(login: Login, path: &str, accessor: &str, kind: &str) -> Self {
        let [path, accessor, kind] = [path, accessor, kind].map(str::to_owned);
        Self { login, path, accessor, kind, ..Self::default() }
    }

    /// Names the user in the audit entry of the response, whatever the result of the request is.
    pub(super) fn note_user(&self, memo: &Memo) {
        let (display_name, entity_id) =
            (self.login.display_name.clone(), self.login.entity_id.clone());
        memo.insert(User, MfaUser { display_name, entity_id, has_passed: false });
    }

    fn alias_in(&self, profile: &Profile) -> Option<AliasState> {
        let alias = profile.entity.aliases.iter().find(|it| it.mount_accessor == self.accessor)?;
        Some((alias.id.clone(), alias.groups.clone()))
    }

    pub(crate) fn has_alias(&self, name: &str) -> bool {
        self.login.alias.as_ref().is_some_and(|it| it.name == name)
    }

    pub(crate) fn link(&self) -> Option<Link> {
        Link::of_login(&self.accessor, &self.login)
    }
}

impl Codes {
    /// Takes pairs of a method and a code. Only one spelling of a code is compared and counted.
    pub fn new<'a>(pairs: impl IntoIterator<Item = (&'a str, &'a str)>) -> Self {
        let clean = |(method, text): (&str, &str)| {
            let text = text.trim().strip_prefix("passcode=").unwrap_or(text);
            let code = text.chars().filter(|it| !it.is_whitespace()).take(CODE_CHARS_MAX);
            (method.trim().to_owned(), code.collect())
        };
        Self(pairs.into_iter().map(clean).collect())
    }

    /// Reads the values of the header `X-Vault-MFA`. A proxy may have joined them with commas.
    pub fn of_headers<'a>(values: impl IntoIterator<Item = &'a str>) -> Self {
        let items = values.into_iter().flat_map(|value| value.split(','));
        Self::new(items.map(|item| item.rsplit_once(':').unwrap_or((item, ""))))
    }

    /// Reports whether the client has named no method.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    fn of(&self, id: &str, method: &Method) -> Option<&str> {
        let is_for = |name: &String| name == id || (!name.is_empty() && *name == method.name);
        self.0.iter().find(|(name, code)| is_for(name) && !code.is_empty()).map(|it| it.1.as_str())
    }
}

impl Demands {
    /// Reports whether the user may create a key for a method now. With a key for any method of an
    /// enforcement, the first factor alone must not be enough.
    pub(super) fn may_enrol(&self, id: &str) -> bool {
        self.may_enrol_after(id, None)
    }

    /// Works like [`may_enrol`](Self::may_enrol), but allows keys that have accepted this guess.
    fn may_enrol_after(&self, id: &str, guess: Option<&str>) -> bool {
        let lists = self.enforcements.iter().map(|(_, methods)| methods);
        let mut named = lists.filter(|methods| methods.iter().any(|it| it.0 == id)).peekable();
        self.is_own
            && named.peek().is_some()
            && named.flatten().all(|(other, method)| {
                self.keys.get(other).is_none_or(|key| guess.is_some_and(|it| key.has_accepted(it)))
                    && (other != id || method.settings.enable_self_enrollment)
            })
    }

    /// Reports whether the entity has a key for each enforcement.
    fn has_keys(&self) -> bool {
        let mut lists = self.enforcements.iter().map(|(_, methods)| methods);
        lists.all(|methods| methods.iter().any(|it| self.keys.get(&it.0).is_some()))
    }

    /// Reports whether these demands have each enforcement of `other`, and a key where it has one.
    fn covers(&self, other: &Self) -> bool {
        other.enforcements.iter().all(|(name, methods)| {
            let has_key = |keys: &Keys| methods.iter().any(|it| keys.get(&it.0).is_some());
            self.enforcements.iter().any(|it| it.0 == *name)
                && (has_key(&self.keys) || !has_key(&other.keys))
        })
    }

    /// Returns the member `mfa_constraints`. The methods that the user can use come first.
    fn constraints(&self) -> Value {
        let describe = |(id, method): &(String, Method)| {
            let mut entry = json!({"type": "totp", "id": id, "uses_passcode": true});
            let name = (!method.name.is_empty()).then(|| ("name", method.name.as_str().into()));
            let enrolment = self.may_enrol(id).then_some(("self_enrollment_enabled", true.into()));
            if let Some(members) = entry.as_object_mut() {
                members.extend(
                    name.into_iter().chain(enrolment).map(|(it, value)| (it.to_owned(), value)),
                );
            }
            entry
        };
        let constraint = |(name, methods): &(String, Vec<(String, Method)>)| {
            let mut sorted = Vec::from_iter(methods);
            sorted.sort_by_key(|(id, _)| (self.keys.get(id).is_none(), !self.may_enrol(id)));
            (name.clone(), json!({"any": Vec::from_iter(sorted.into_iter().map(describe))}))
        };
        Value::Object(self.enforcements.iter().map(constraint).collect())
    }

    /// Chooses one code for each enforcement. A new key comes last, so that it is stored only after
    /// all other factors were accepted.
    fn guesses(
        &self,
        pending: &PendingLogin,
        codes: &Codes,
        id: &str,
    ) -> Result<Vec<(&str, Guess)>> {
        let mut all = BTreeMap::new();
        for (name, methods) in &self.enforcements {
            let guess = |(method, found): &(String, Method)| {
                let new_key = pending.new_keys.get(method).cloned();
                let is_usable = self.keys.get(method).is_some()
                    || (new_key.is_some() && self.may_enrol_after(method, Some(id)));
                Some(Guess {
                    id: id.to_owned(),
                    entity: self.profile.entity.id.clone(),
                    method: method.clone(),
                    code: codes.of(method, found).filter(|_| is_usable)?.to_owned(),
                    wrong_max: found.settings.max_validation_attempts,
                    new_key,
                })
            };
            let guess = methods.iter().find_map(guess).ok_or_else(|| {
                refusal(
                    name,
                    match methods.iter().find(|(id, _)| self.keys.get(id).is_some()) {
                        Some((id, _)) => format!("the request has no code for the method {id}"),
                        None if methods.is_empty() => "its methods were deleted".to_owned(),
                        None => {
                            "the entity has no key for its methods; ask an administrator for one"
                                .to_owned()
                        }
                    },
                )
            })?;
            all.insert((guess.new_key.is_some(), guess.method.clone()), (name.as_str(), guess));
        }
        if all.len() > CODES_MAX {
            return Err(Error::invalid(format!(
                "a login can need at most {CODES_MAX} codes; remove enforcements"
            )));
        }
        Ok(all.into_values().collect())
    }
}

fn refusal(enforcement: &str, why: String) -> Error {
    let text = format!("permission denied: failed to satisfy enforcement {enforcement}: {why}");
    Error::new(Code::PermissionDenied, text)
}

pub(super) fn unknown_request() -> Error {
    Error::invalid(
        "invalid request ID; it has expired or belongs to another namespace, so log in again",
    )
}

impl Identities {
    /// Gives a login its entity, and applies the enforcements. Returns `None` if the login may get its
    /// token, and else the member `mfa_requirement` of the response. May fail with a [`Change`] as
    /// its prerequisite.
    ///
    /// The groups and the metadata of an alias give rights to existing tokens. So they change only
    /// when the login has passed all its factors.
    pub async fn admit_login(
        &self,
        view: &dyn View,
        memo: &Memo,
        pending: &mut PendingLogin,
        codes: &Codes,
        now: Timestamp,
    ) -> Result<Option<Value>> {
        let mount = &self.mount_view(view)?;
        let lineage = self.lineage(mount).await?;
        pending.login.entity_id.clear();
        if let Some(link) = pending.link() {
            link.check()?;
            let link = if lineage.has_enforcements() { link.bare() } else { link };
            let entity = self.link(view, memo, link).await?;
            pending.login.entity_id =
                entity.filter(|it| !it.disabled).ok_or_else(Error::no_token)?.id;
        }
        if !lineage.has_enforcements() {
            return Ok(None);
        }
        if let Some(demands) = self.demands(mount, &lineage, pending).await? {
            pending.note_user(memo);
            if codes.is_empty() {
                let enforcements = demands.enforcements.iter().map(|it| it.0.clone()).collect();
                let own = self.profile_in_mount(mount, &pending.login.entity_id).await?;
                let alias = own.and_then(|profile| pending.alias_in(&profile));
                let pending = PendingLogin { enforcements, alias, ..pending.clone() };
                let id = PENDING.issue(mount, &demands.profile.entity.id, pending, now).await?;
                let constraints = demands.constraints();
                return Ok(Some(json!({"mfa_request_id": id, "mfa_constraints": constraints})));
            }
            verify(&demands, memo, pending, codes, now)?;
        }
        self.update_alias(view, memo, pending).await.map(|()| None)
    }

    /// Checks the codes for a pending login, which then ends. May fail like
    /// [`admit_login`](Self::admit_login).
    pub async fn validate_mfa(
        &self,
        view: &dyn View,
        memo: &Memo,
        id: &str,
        codes: &Codes,
        now: Timestamp,
    ) -> Result<PendingLogin> {
        let mount = &self.mount_view(view)?;
        let pending = PENDING.take(mount, id, now).await?.ok_or_else(unknown_request)?;
        pending.note_user(memo);
        let profile = self.profile_in_mount(mount, &pending.login.entity_id).await?;
        let profile = profile.filter(|it| !it.entity.disabled).ok_or_else(Error::denied)?;
        // An earlier attempt of this request may have ended a membership, and so an enforcement.
        if !has_passed(memo) {
            let lineage = self.lineage(mount).await?;
            let demands = self.demands(mount, &lineage, &pending).await?.filter(|found| {
                let applies = |name: &String| found.enforcements.iter().any(|it| it.0 == *name);
                pending.enforcements.iter().all(applies)
            });
            let changed =
                || Error::invalid("the enforcements of this login have changed; log in again");
            let demands = demands.ok_or_else(changed)?;
            if self.is_outdated(mount, &pending, &profile).await? {
                return Err(Error::invalid("the groups of this user have changed; log in again"));
            }
            verify(&demands, memo, &pending, codes, now)?;
        }
        self.update_alias(view, memo, &pending).await?;
        Ok(pending)
    }

    /// Reports whether the user's alias has left the entity since the first step, or has got other
    /// groups than this login has reported. Nothing shows which of the two reports is newer.
    async fn is_outdated(
        &self,
        view: &dyn View,
        pending: &PendingLogin,
        profile: &Arc<Profile>,
    ) -> Result<bool> {
        let Some((id, before)) = &pending.alias else { return Ok(false) };
        let Some((_, groups)) = pending.alias_in(profile).filter(|it| it.0 == *id) else {
            return Ok(true);
        };
        let after = self.profile_after(view, profile, pending.link()).await?;
        Ok(groups != *before && !Arc::ptr_eq(&after, profile))
    }

    /// Stores the groups and the metadata that a login has reported.
    async fn update_alias(&self, view: &dyn View, memo: &Memo, login: &PendingLogin) -> Result<()> {
        let Some(link) = login.link() else { return Ok(()) };
        self.link(view, memo, Link { creates: false, ..link }).await.map(drop)
    }

    /// Returns what a login must show, or `None` if no enforcement applies. If the user has several
    /// entities, the strictest one counts, with its keys.
    pub(super) async fn demands(
        &self,
        view: &dyn View,
        lineage: &Lineage,
        pending: &PendingLogin,
    ) -> Result<Option<Demands>> {
        let Some(profile) = self.profile_in_mount(view, &pending.login.entity_id).await? else {
            return match applying(lineage, pending, None).first() {
                Some((name, _)) => Err(refusal(name, "the login has no entity".to_owned())),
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

        let evaded = |demands: &Demands, restriction| {
            let alias = demands.profile.entity.alias(&pending.accessor);
            alias.map_or_else(Error::denied, |it| it.evaded(&pending.namespace_flag, restriction))
        };
        let Some(last) = all.last() else { return Ok(None) };
        let strictest = all.iter().position(|one| all.iter().all(|other| one.covers(other)));
        let strictest = strictest.ok_or_else(|| evaded(last, "needs other MFA methods"))?;

        let demands = all.swap_remove(strictest);
        if !demands.is_own && !demands.has_keys() {
            return Err(evaded(&demands, "needs MFA and has no key"));
        }
        Ok(Some(demands))
    }

    async fn demands_of(
        &self,
        view: &dyn View,
        lineage: &Lineage,
        pending: &PendingLogin,
        profile: Arc<Profile>,
    ) -> Result<Option<Demands>> {
        let after = self.profile_after(view, &profile, pending.link()).await?;
        let mut enforcements = applying(lineage, pending, Some(&*after));
        // The first factor alone must not end an enforcement, as with a role that reports no groups.
        let mut ending = applying(lineage, pending, Some(&*profile));
        ending.retain(|(name, _)| enforcements.iter().all(|it| it.0 != *name));
        if enforcements.is_empty() && ending.is_empty() {
            return Ok(None);
        }
        let keys = Keys::of(&PeekView(view), &profile.entity).await?;
        // A former member without a key could never leave the group.
        ending.retain(|(_, methods)| methods.iter().any(|it| keys.get(&it.0).is_some()));
        enforcements.extend(ending);

        let is_own = profile.entity.has_id(&pending.login.entity_id);
        Ok((!enforcements.is_empty()).then_some(Demands { profile, is_own, keys, enforcements }))
    }
}

/// Returns the user whose second factor a request has asked for or checked, if there is one.
pub fn user_of_request(memo: &Memo) -> Option<MfaUser> {
    let user: MfaUser = memo.get(&User)?;
    Some(MfaUser { has_passed: has_passed(memo), ..user })
}

fn has_passed(memo: &Memo) -> bool {
    memo.get::<_, ()>(&Passed).is_some()
}

fn applying(
    lineage: &Lineage,
    pending: &PendingLogin,
    profile: Option<&Profile>,
) -> Vec<(String, Vec<(String, Method)>)> {
    let mut all = Vec::new();
    for (distance, rules) in lineage.0.iter().enumerate() {
        for (name, enforcement) in &rules.enforcements {
            if enforcement.targets.matches(&pending.accessor, &pending.kind, profile) {
                let method =
                    |id: &String| Some((id.clone(), lineage.method(id, distance)?.clone()));
                let methods = enforcement.targets.mfa_method_ids.iter().filter_map(method);
                all.push(("../".repeat(distance) + name, methods.collect()));
            }
        }
    }
    all
}

/// Has each code checked by a commit of its own, so that a wrong one counts whatever the request does.
fn verify(
    demands: &Demands,
    memo: &Memo,
    pending: &PendingLogin,
    codes: &Codes,
    now: Timestamp,
) -> Result<()> {
    let id = memo.get(&GuessId).unwrap_or_else(|| {
        let id = crypto::random::base62(22);
        memo.insert(GuessId, id.clone());
        id
    });
    for (enforcement, guess) in demands.guesses(pending, codes, &id)? {
        let change = Change(Work::Guess(Box::new(guess.clone())));
        if !change.is_confirmed(memo) {
            return Err(Error::needs(change));
        }
        if let Some(why) = guess.objection(&demands.keys, now)? {
            return Err(refusal(enforcement, why.to_string()).with_reason(why.reason));
        }
    }
    memo.insert(Passed, ());
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::PendingLogin;

    #[test]
    fn a_stored_login_with_several_names_opens() {
        let stored = r#"{"login":{"alias_candidates":[{"name":"ada"}],"path":"login/ada"},
            "path":"auth/ldap/login/ada","accessor":"auth_ldap_1","kind":"ldap",
            "enforcements":["all"],"new_keys":{},"alias":null,"other_entities":["second"]}"#;
        let pending: PendingLogin = serde_json::from_str(stored).unwrap();
        assert_eq!(pending.other_entities, ["second"]);
        assert_eq!(pending.login.alias_candidates[0].name, "ada");
        assert_eq!(pending.login.path.as_deref(), Some("login/ada"));
    }
}
