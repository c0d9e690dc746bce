//! The second factor of a login: in its header, or in a later request to `sys/mfa/validate`.

use std::sync::Arc;

use jiff::Timestamp;
use logical::{Error, Memo, MfaUser, Result, View};
use sdk::LockedText;
use serde_json::{Value, json};

use super::{
    codes::Codes,
    demands::{ChosenGuess, Demands, refusal},
    pending::{MfaUserKey, PENDING, PendingLogin, unknown_request},
};
use crate::{Change, Identities, Link, Profile, change::Work};

/// Memo key for the random ID of a request's guesses. The memo lasts across all attempts of a
/// request.
#[derive(PartialEq)]
struct GuessId;

/// Memo key that is present once all codes of a request were accepted.
#[derive(PartialEq)]
struct Passed;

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
            // With enforcements, the groups and the metadata are stored only by `update_alias`
            // below.
            let link = if lineage.has_enforcements() { link.alias_only() } else { link };
            let entity = self.link(view, memo, link).await?;
            let entity = entity.filter(|entity| !entity.disabled).ok_or_else(Error::no_token)?;
            pending.login.entity_id.clone_from(&entity.id);
            pending.login.entity_epoch = entity.epoch(&entity.id);
        }

        if !lineage.has_enforcements() {
            return Ok(None);
        }

        if let Some(demands) = self.demands(mount, &lineage, pending).await? {
            pending.note_user(memo);
            if codes.is_empty() {
                return self.ask_for_codes(mount, pending, &demands, now).await.map(Some);
            }
            verify(&demands, memo, pending, codes, now)?;
        }

        self.update_alias(view, memo, pending).await?;
        Ok(None)
    }

    /// Stores a login until its codes arrive, and returns the member `mfa_requirement`.
    async fn ask_for_codes(
        &self,
        mount: &dyn View,
        pending: &PendingLogin,
        demands: &Demands,
        now: Timestamp,
    ) -> Result<Value> {
        let enforcements = demands.enforcements.iter().map(|it| it.name.clone()).collect();
        let own = self.profile_in_mount(mount, &pending.login.entity_id).await?;
        let alias = own.and_then(|profile| pending.alias_state_in(&profile));
        let stored = PendingLogin { enforcements, alias, ..pending.clone() };

        let id = PENDING.issue(mount, &demands.profile.entity.id, stored, now).await?;
        if let Some(secret) = &pending.login.renewal_secret {
            let locked = LockedText::lock(secret.expose(), &id)?;
            PENDING.change(mount, &id, now, |it| it.renewal_secret = Some(locked)).await?;
        }

        let constraints = demands.constraints();
        Ok(json!({"mfa_request_id": id, "mfa_constraints": constraints}))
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
        let mut pending = PENDING.take(mount, id, now).await?.ok_or_else(unknown_request)?;
        pending.login.renewal_secret = pending.renewal_secret.take().and_then(|it| it.unlock(id));
        pending.note_user(memo);

        let profile = self.profile_in_mount(mount, &pending.login.entity_id).await?;
        let profile = profile.filter(|it| !it.entity.disabled).ok_or_else(Error::denied)?;

        // These checks are skipped once an earlier attempt of this request has passed them. That
        // attempt may have changed the user's groups, and so ended an enforcement.
        if !has_passed(memo) {
            let demands = self.unchanged_demands(mount, &pending).await?;
            if self.is_outdated(mount, &pending, &profile).await? {
                return Err(Error::invalid("the groups of this user have changed; log in again"));
            }
            verify(&demands, memo, &pending, codes, now)?;
        }

        self.update_alias(view, memo, &mut pending).await?;
        Ok(pending)
    }

    /// Returns the demands of a pending login. Fails if an enforcement of its first step has ended.
    async fn unchanged_demands(&self, mount: &dyn View, pending: &PendingLogin) -> Result<Demands> {
        let lineage = self.lineage(mount).await?;
        let demands = self.demands(mount, &lineage, pending).await?;

        demands
            .filter(|demands| pending.enforcements.iter().all(|name| demands.has_enforcement(name)))
            .ok_or_else(|| {
                Error::invalid("the enforcements of this login have changed; log in again")
            })
    }

    /// Reports whether a pending login conflicts with a change since its first step.
    ///
    /// Either the user's alias has left the entity, or its groups have changed and differ from
    /// those of this login. In the second case, nothing shows which list of groups is newer.
    async fn is_outdated(
        &self,
        view: &dyn View,
        pending: &PendingLogin,
        profile: &Arc<Profile>,
    ) -> Result<bool> {
        let Some((id, before)) = &pending.alias else { return Ok(false) };
        let Some((_, groups)) =
            pending.alias_state_in(profile).filter(|(present, _)| present == id)
        else {
            return Ok(true);
        };

        // `profile_after` returns the same `Arc` if this login would not change the groups.
        let after = self.profile_after(view, profile, pending.link()).await?;
        Ok(groups != *before && !Arc::ptr_eq(&after, profile))
    }

    /// Stores the groups and the metadata that a login has reported. That may start a new epoch.
    /// Fails if the alias has left the entity whose factors were checked.
    async fn update_alias(
        &self,
        view: &dyn View,
        memo: &Memo,
        pending: &mut PendingLogin,
    ) -> Result<()> {
        let Some(link) = pending.link() else { return Ok(()) };
        let entity = self.link(view, memo, Link { creates: false, ..link }).await?;

        let login = &mut pending.login;
        let entity = entity
            .filter(|it| it.has_id(&login.entity_id))
            .ok_or_else(|| Error::invalid("the entity of this user has changed; log in again"))?;

        login.entity_epoch = entity.epoch(&login.entity_id);
        Ok(())
    }
}

/// Returns the user whose second factor a request has asked for or checked, if there is one.
pub fn user_of_request(memo: &Memo) -> Option<MfaUser> {
    let user: MfaUser = memo.get(&MfaUserKey)?;
    Some(MfaUser { has_passed: has_passed(memo), ..user })
}

fn has_passed(memo: &Memo) -> bool {
    memo.get::<_, ()>(&Passed).is_some()
}

/// Returns the ID of a request's guesses, which is the same in all attempts of the request.
fn guess_id(memo: &Memo) -> String {
    memo.get(&GuessId).unwrap_or_else(|| {
        let id = crypto::random::base62(22);
        memo.insert(GuessId, id.clone());
        id
    })
}

/// Checks the codes of a login. Fails with a [`Change`] as its prerequisite until each code was
/// checked in a separate commit. So a wrong code counts, although its request fails.
fn verify(
    demands: &Demands,
    memo: &Memo,
    pending: &PendingLogin,
    codes: &Codes,
    now: Timestamp,
) -> Result<()> {
    let id = guess_id(memo);

    for ChosenGuess { enforcement, guess } in demands.guesses(pending, codes, &id)? {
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
