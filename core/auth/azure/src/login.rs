//! Logins, and the renewal of their tokens.

use std::collections::BTreeMap;

use jose::Jwt;
use sdk::{
    Alias, AuthMethod, Context, Error, JsonSchema, LoginTerms, Renewal, Result, Sensitive, Subject,
    Verdict,
};
use serde::{Deserialize, Serialize};

use crate::{
    Azure,
    config::CONFIG,
    placement::{Names, Placement},
    roles::ROLES,
    tenant::{LEEWAY, Token},
};

#[derive(Default, Deserialize, JsonSchema)]
#[serde(default)]
pub(crate) struct Credentials {
    /// Name of the role.
    role: String,
    /// Microsoft Entra access token for the configured resource.
    jwt: Sensitive,
    #[serde(flatten)]
    names: Names,
}

/// The data that is stored with a token. A renewal compares it with the role again.
#[derive(Deserialize, Serialize)]
pub(crate) struct Session {
    pub(crate) role: String,
    pub(crate) object_id: String,
    pub(crate) groups: Vec<String>,
    pub(crate) placement: Placement,
    /// Whether the token is imported. Its groups and its location are then unknown.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_imported: bool,
}

/// Verifies an access token, and compares its identity with the role. If the role restricts the
/// Azure resource, Resource Manager must also confirm where the client runs.
pub(crate) async fn login(
    azure: &Azure,
    cx: Context<'_>,
    given: Credentials,
) -> Result<Verdict<Session>> {
    if given.jwt.expose().is_empty() {
        return Err(Error::invalid("jwt is required"));
    }
    if given.role.is_empty() {
        return Err(Error::invalid("role is required"));
    }

    let name = given.role.to_lowercase();
    let role = ROLES.get(cx.view, &name).await?;
    let role = role.ok_or_else(|| Error::invalid(format!("invalid role name {:?}", given.role)))?;
    let role = role.settings;

    let names = &given.names;
    names.validate()?;
    let jwt = Jwt::parse(given.jwt.expose())?;
    let tenant = azure.tenant(CONFIG.get_or_default(cx.view).await?)?;
    // `once_at` and `once` keep the result of a remote call for a rerun of this handler.
    let token =
        cx.once_at(tenant.destination(&jwt), tenant.config.clone(), tenant.verify(&jwt)).await?;
    token.claims.check_times(cx.now, LEEWAY)?;
    role.admit_identity(&token.object_id, &token.groups)?;

    let placement = if role.binds_resource() {
        if names.subscription_id.is_empty() || names.resource_group_name.is_empty() {
            return Err(Error::invalid("subscription_id and resource_group_name are required"));
        }
        // This check comes first, so that the server reads only resources that the role could
        // admit.
        role.admit_names(names)?;
        let confirming = names.confirm(&token, tenant.manager(cx.mount)?);
        Placement::clone(&*cx.once(tenant.config.clone(), confirming).await?)
    } else {
        Placement { names: names.in_claims(&token), location: String::new() }
    };
    role.admit_placement(&placement)?;

    let subject = subject(&name, &token, &placement.names);
    let session = Session {
        role: name,
        object_id: token.object_id.clone(),
        groups: token.groups.clone(),
        placement,
        is_imported: false,
    };
    Ok(role.token.accept(&cx, subject, session))
}

/// Returns the user of a login. Its alias is the object ID, and its metadata has the confirmed
/// names.
fn subject(role: &str, token: &Token, names: &Names) -> Subject {
    let application = ("app_id", token.claims.text("appid").unwrap_or_default());
    let facts = names.fields().into_iter().chain([application]).filter(|(_, it)| !it.is_empty());
    let mut metadata: BTreeMap<String, String> =
        facts.map(|(key, value)| (key.to_owned(), value.to_owned())).collect();
    let alias = Alias { name: token.object_id.clone(), metadata: metadata.clone() };
    metadata.insert("role".to_owned(), role.to_owned());

    let group = |name: &String| Alias { name: name.clone(), ..Alias::default() };
    let groups = token.groups.iter().map(group).collect();
    Subject { alias, metadata, groups, ..Subject::named(&token.object_id) }
}

impl AuthMethod for Azure {
    type Session = Session;

    async fn renew(&self, cx: Renewal<'_>, session: Session) -> Result<LoginTerms> {
        let Some(role) = ROLES.get(cx.view, &session.role).await? else {
            let text = format!("role {} does not exist during renewal", session.role);
            return Err(Error::invalid(text));
        };

        if session.is_imported {
            role.settings.admit_principal(&session.object_id)?;
            role.settings.admit_names(&session.placement.names)?;
        } else {
            role.settings.admit_identity(&session.object_id, &session.groups)?;
            role.settings.admit_placement(&session.placement)?;
        }
        role.settings.token.renew(&cx, &[])
    }
}
