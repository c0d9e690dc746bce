//! The endpoints `mfa/method`.

use sdk::{Changes, Context, Error, Flag, JsonSchema, Nothing, Reply, Result, Routes};
use serde::{Deserialize, Serialize};

use super::{
    blocked_users, keys,
    rules::{KEY_BYTES_MIN, Method, Rules, Settings},
};
use crate::{
    IdentityBackend,
    endpoints::{Listed, listed},
    store,
};

const NAME_BYTES_MAX: usize = 256;

#[derive(Deserialize, JsonSchema)]
struct ById {
    /// ID of the MFA method.
    method_id: String,
}

#[derive(Deserialize, JsonSchema)]
struct Write {
    /// ID of the method. Without one, the method with this name is updated, or a new one is
    /// created.
    #[serde(default)]
    method_id: String,
    /// Name of the method, which clients can use instead of its ID.
    #[serde(default)]
    method_name: String,
    #[serde(flatten)]
    changes: Changes<Settings>,
}

#[derive(JsonSchema, Serialize)]
struct Created {
    /// ID of the MFA method.
    method_id: String,
}

#[derive(JsonSchema, Serialize)]
struct Shown {
    /// ID of the MFA method.
    id: String,
    /// Name of the method, or empty.
    name: String,
    /// Always "totp".
    #[serde(rename = "type")]
    kind: &'static str,
    #[serde(flatten)]
    owner: Owner,
    #[serde(flatten)]
    settings: Settings,
}

/// The namespace of a method or an enforcement.
#[derive(JsonSchema, Serialize)]
pub(super) struct Owner {
    /// ID of the namespace.
    namespace_id: String,
    /// Path of the namespace.
    namespace_path: String,
}

impl Owner {
    pub(super) fn of(cx: Context<'_>) -> Self {
        let namespace = &cx.request.namespace;
        Self { namespace_id: namespace.id.to_string(), namespace_path: namespace.path.to_string() }
    }
}

pub(super) fn routes(routes: &mut Routes<IdentityBackend>) {
    routes.at("mfa/method", "Lists the MFA methods.").flags(&[Flag::OnStandbys]).list(list);
    routes
        .at("mfa/method/totp", "Lists and creates TOTP methods.")
        .flags(&[Flag::OnStandbys])
        .list(list)
        .write(write);
    routes
        .at("mfa/method/totp/:method_id", "Manages a TOTP method.")
        .flags(&[Flag::OnStandbys])
        .read(read)
        .write(write)
        // Terraform's provider repeats the ID under this name.
        .tolerates(&["uuid"])
        .delete(delete);

    let others = routes.at("mfa/method/duo", "Not supported: TOTP is the only MFA method type.");
    others
        .also_at("mfa/method/okta")
        .also_at("mfa/method/pingid")
        .hidden()
        .distinct()
        .list(none)
        .write(refuse);
    let others =
        routes.at("mfa/method/duo/:method_id", "Not supported: TOTP is the only MFA method type.");
    others.also_at("mfa/method/okta/:method_id").also_at("mfa/method/pingid/:method_id");
    others.hidden().distinct().read(none).write(refuse).delete(none);

    routes
        .at("mfa/method/:method_id", "Returns an MFA method.")
        .flags(&[Flag::OnStandbys])
        .read(read);
}

async fn none(_: &IdentityBackend, _: Context<'_>, _: Nothing) -> Result<Reply> {
    Ok(Reply::none())
}

async fn refuse(_: &IdentityBackend, cx: Context<'_>, _: Nothing) -> Result<Reply> {
    let kind = cx.path.split('/').nth(2).unwrap_or_default();
    Err(Error::invalid(format!("MFA with {kind} is not supported; use mfa/method/totp")))
}

fn shown(cx: Context<'_>, id: String, Method { name, settings }: Method) -> Shown {
    Shown { id, name, kind: "totp", owner: Owner::of(cx), settings }
}

async fn list(_: &IdentityBackend, cx: Context<'_>, _: Nothing) -> Result<Reply<Listed<Shown>>> {
    let methods = Rules::read(cx.view).await?.methods.into_iter();
    listed(methods.map(|(id, method)| (id.clone(), shown(cx, id, method))).collect())
}

async fn read(_: &IdentityBackend, cx: Context<'_>, input: ById) -> Result<Reply<Shown>> {
    let found = Rules::read(cx.view).await?.methods.remove_entry(&input.method_id);
    Reply::found(found.map(|(id, method)| shown(cx, id, method)))
}

async fn write(backend: &IdentityBackend, cx: Context<'_>, input: Write) -> Result<Reply<Created>> {
    let Write { method_id: given, method_name: name, changes } = input;
    let mut rules = Rules::read(cx.view).await?;
    let id = if given.is_empty() {
        rules.id_of(&name).cloned().unwrap_or_else(crypto::random::uuid)
    } else {
        given.clone()
    };

    let before = rules.methods.get(&id);
    // The client has chosen an ID that no method has. The write then creates a method with this ID.
    let is_new_id = before.is_none() && !given.is_empty();
    if is_new_id && keys::exist_for(cx.view, &id).await? {
        return Err(Error::invalid(
            "this method_id belongs to a deleted method, whose keys would become valid again; \
             leave it out to create a method",
        ));
    }

    let name = match before {
        Some(method) if name.is_empty() => method.name.clone(),
        Some(_) | None => name,
    };
    // As in Vault, a setting that the request leaves out gets its default.
    let mut settings: Settings = changes.apply(None)?;

    // An imported method keeps its value, so that Terraform and the UI can still change the method.
    let is_kept = before.is_some_and(|it| it.settings.key_size == settings.key_size);
    if settings.key_size < KEY_BYTES_MIN && !is_kept {
        return Err(Error::invalid(format!(
            "key_size must be at least {KEY_BYTES_MIN} bytes, because a shorter key is easier to \
             guess; leave it out to get the default"
        )));
    }

    let ends_enrolment = !settings.enable_self_enrollment
        && before.is_some_and(|it| it.settings.enable_self_enrollment);
    if let Some(before) = before {
        settings.validate()?;
        before.settings.check_omissions(&cx, &settings)?;
    }

    rules.set_method(id.clone(), name, settings)?;
    rules.store(cx.view)?;
    if is_new_id {
        return Ok(Reply::none().with_warning(
            "No MFA method had this ID, so one was created. If a deleted method had the ID, its \
             keys in child namespaces are valid again.",
        ));
    }

    let warning =
        if ends_enrolment { lockout_warning(backend, cx, rules, &id).await? } else { None };
    let reply = Reply::found(given.is_empty().then_some(Created { method_id: id }))?;
    Ok(reply.with_warnings(warning))
}

/// Returns a warning if the enforcements of a method lock users out under the new `rules`.
async fn lockout_warning(
    backend: &IdentityBackend,
    cx: Context<'_>,
    rules: Rules,
    id: &str,
) -> Result<Option<String>> {
    let Ok(mut lineage) = backend.identities.lineage(cx.view).await else {
        return Ok(Some(blocked_users::UNCHECKED.to_owned()));
    };

    // The first rules are those of this namespace. The check uses the new ones in their place.
    let Some(own) = lineage.0.first_mut() else { return Ok(None) };
    *own = rules.into();
    let Some(own) = lineage.0.first() else { return Ok(None) };

    let mut using = Vec::from_iter(own.enforcements.values().map(|it| &it.targets));
    using.retain(|it| it.mfa_method_ids.iter().any(|method| method == id));
    blocked_users::warning(backend, cx, &lineage, using).await
}

async fn delete(_: &IdentityBackend, cx: Context<'_>, input: ById) -> Result<Reply> {
    let mut rules = Rules::read(cx.view).await?;
    let mut all = rules.enforcements.iter();
    let using = all.find(|(_, found)| found.targets.mfa_method_ids.contains(&input.method_id));
    if let Some((name, _)) = using {
        let text =
            format!("the enforcement {name:?} still uses this method; change or delete it first");
        return Err(Error::invalid(text));
    }

    if rules.methods.remove(&input.method_id).is_some() {
        rules.store(cx.view)?;
    }
    Ok(Reply::none())
}

impl Rules {
    fn id_of(&self, name: &str) -> Option<&String> {
        let (id, _) =
            self.methods.iter().find(|(_, method)| !name.is_empty() && method.name == name)?;
        Some(id)
    }

    /// Checks a method, and adds or replaces it.
    pub(super) fn set_method(
        &mut self,
        id: String,
        name: String,
        mut settings: Settings,
    ) -> Result<()> {
        settings.validate()?;

        // A UUID has 36 characters. An imported ID may have a suffix.
        if !store::is_id(&id) || id.len() < 36 {
            return Err(Error::invalid(
                "method_id must be a UUID; leave it out to create a method",
            ));
        }

        if name.len() > NAME_BYTES_MAX || name.contains(char::is_control) {
            let text = format!(
                "method_name must have at most {NAME_BYTES_MAX} bytes, and no control characters"
            );
            return Err(Error::invalid(text));
        }

        if self.id_of(&name).is_some_and(|other| *other != id) {
            return Err(Error::invalid(format!("another method has the name {name:?} already")));
        }

        self.methods.insert(id, Method { name, settings });
        Ok(())
    }
}
