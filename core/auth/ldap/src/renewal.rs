//! Renewals, which bind as the user again.
//!
//! The token store keeps the password of a login encrypted with its token. See
//! [`logical::Login::renewal_secret`].

use logical::Refusal;
use sdk::{AuthMethod, Code, Error, LoginTerms, Renewal, RenewalOutcome, Result, View};
use serde::{Deserialize, Serialize};

use crate::{
    LdapMethod,
    bindings::{Binding, Records, Standing},
    config::Config,
    directory::{Member, Person, Recheck},
    grants::{Grants, group_aliases},
    login, mappings, names,
};

const REJECTED: &str = "the directory has rejected the password of the login, not renewing; log in \
    again. The password may have changed, or the user may be deleted, disabled or locked";
const NO_USER: &str = "the user is deleted or does not match userfilter, not renewing";
const UNBOUND: &str = "permission denied: a name of the user cannot be bound to the directory \
    entry, not renewing; log in again to see the remedy";

/// What is stored with a token.
#[derive(Default, Deserialize, Serialize)]
#[serde(default)]
pub(crate) struct Session {
    pub(crate) username: String,
    /// See [`crate::account::id`]. Imported tokens and those of releases up to 0.3.0 have none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) entry: Option<String>,
    pub(crate) dn: String,
    /// Unused. Release 0.6.0 takes a session without this field for corrupt.
    pub(crate) password_changed: String,
    /// Unused, like `password_changed`.
    pub(crate) groups_hash: String,
    /// The alias of another entry, whose entity the login has got through a stored share.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) shared_alias: Option<String>,
    /// The ID of the account that had `shared_alias` at the login.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) alias_owner: Option<String>,
}

impl Session {
    pub(crate) fn of(config: &Config, member: &Member, binding: &Binding) -> Self {
        let alias_owner = match &binding.alias.standing {
            Standing::Shared { owner_id, .. } => Some(owner_id.clone()),
            Standing::Own | Standing::Taken { .. } => None,
        };

        Self {
            username: mappings::folded(config, &member.typed),
            entry: Some(member.person.id.clone()),
            dn: member.person.dn.clone(),
            shared_alias: alias_owner.is_some().then(|| binding.alias.name.clone()),
            alias_owner,
            ..Self::default()
        }
    }

    /// Reports whether the token is that of an entry. Without bindings, the servers may show
    /// different IDs, so the DN suffices.
    async fn is_of(&self, view: &dyn View, config: &Config, person: &Person) -> Result<bool> {
        let Some(id) = &self.entry else { return Ok(false) };
        let has_dn = config.disable_name_bindings && person.dn.eq_ignore_ascii_case(&self.dn);
        if *id == person.id || has_dn {
            return Ok(true);
        }

        Ok(Records::new(view).account_of(person).await?.is_some_and(|it| it.has_id(id)))
    }

    /// Reports whether the account still has the right to the alias of the token.
    fn may_keep_entity(&self, binding: &Binding) -> bool {
        match (&self.shared_alias, &binding.alias.standing) {
            (None, Standing::Own | Standing::Shared { .. }) => true,
            (Some(alias), Standing::Shared { owner_id, .. }) => {
                self.alias_owner.as_ref() == Some(owner_id)
                    && names::is_same_alias(alias, &binding.alias.name)
            }
            (Some(_), Standing::Own) | (_, Standing::Taken { .. }) => false,
        }
    }
}

impl AuthMethod for LdapMethod {
    type Session = Session;

    async fn renew(&self, cx: Renewal<'_>, session: Session) -> Result<LoginTerms> {
        let unextended = |outcome| Ok(LoginTerms { outcome, ..LoginTerms::default() });
        let Some(password) = cx.token.secret else {
            return unextended(RenewalOutcome::SecretMissing);
        };

        let question = login::question(cx.view, session.username.clone()).await?;
        let config = &question.directory.config;
        let password = password.expose().clone().into();
        let checking = self.rejected_at_renewals.recheck(question.clone(), password);
        let checked = cx.once(question.clone(), checking).await?;

        let member = match &*checked {
            Recheck::Rejected => {
                let refusal = Refusal::new(Code::InvalidRequest, REJECTED);
                return unextended(RenewalOutcome::SecretRejected(refusal));
            }
            Recheck::Accepted(member) if session.is_of(cx.view, config, &member.person).await? => {
                member
            }
            Recheck::Accepted(_) | Recheck::NoUser => return Err(Error::invalid(NO_USER)),
        };

        let binding = Binding::of(cx.view, config, member, cx.now).await?.ok();
        let binding = binding.filter(|it| session.may_keep_entity(it));
        let binding = binding.ok_or_else(|| Error::new(Code::PermissionDenied, UNBOUND))?;

        let rights = Grants { config, member, binding: &binding }.rights(cx.view).await?;
        let terms = config.token.renew(&cx, &rights.policies)?;
        Ok(LoginTerms { groups: Some(group_aliases(rights.groups)), ..terms })
    }
}
