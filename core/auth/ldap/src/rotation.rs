//! The rotation of `bindpass`, after which only the server knows the password.
//!
//! The new password is stored before a task sets it in the directory. Until the task has committed,
//! logins try both passwords. So no crash can lose the account. The task commits only after a bind
//! with the new password.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use ldap3::Mod;
use sdk::{
    BackgroundCall, Context, Error, Item, Nothing, PasswordPolicy, Reply, Result, Sensitive, View,
    add_task,
};

use crate::{
    LdapMethod,
    config::{CONFIG, Config, Schema},
    connection::{Connection, failed, isolated, one_value},
    directory::Directory,
};

/// The new password of an unfinished rotation.
pub(crate) const NEXT: Item<Sensitive> = Item::new("next-bindpass");
const TASK: &str = "rotate-root";
/// The capability by which a domain controller of Active Directory identifies itself.
const ACTIVE_DIRECTORY: &str = "1.2.840.113556.1.4.800";

/// The new password, if the directory has rejected it in the last attempt. A failed task stores
/// nothing, so only this node knows that. After a restart, the task finds out again.
#[derive(Default)]
pub(crate) struct RejectedPassword(Mutex<Option<Rejection>>);

struct Rejection {
    password: Sensitive,
    /// Whether a request is about to store another password.
    is_abandoned: bool,
}

impl RejectedPassword {
    fn lock(&self) -> MutexGuard<'_, Option<Rejection>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Reports whether the directory has rejected a password. If so, no later attempt sends it.
    fn abandon(&self, password: &Sensitive) -> bool {
        let mut known = self.lock();
        let rejection = known.as_mut().filter(|it| it.password == *password);
        rejection.map(|it| it.is_abandoned = true).is_some()
    }

    /// Begins an attempt with a password, whose outcome is then unknown. Fails for an abandoned one,
    /// because the storage may no longer have it when the directory accepts it.
    fn begin_attempt(&self, password: &Sensitive) -> Result<()> {
        let mut known = self.lock();
        if known.as_ref().is_some_and(|it| it.is_abandoned && it.password == *password) {
            return Err(failed("the server has rejected the new password; call rotate-root again"));
        }
        *known = None;
        Ok(())
    }
}

/// Stores a new password, unless the directory may have that of an unfinished rotation, and adds the
/// task that sets it. The response waits for that task.
pub(crate) async fn start(method: &LdapMethod, cx: Context<'_>, _: Nothing) -> Result<Reply> {
    let Some(config) = CONFIG.get(cx.view).await?.filter(Config::has_account) else {
        return Err(Error::invalid("the mount has no account; set binddn and bindpass first"));
    };
    if !config.binddn.contains('=') {
        let text = "a rotation needs the entry of the account; set binddn to its DN, not its name";
        return Err(Error::invalid(text));
    }

    // An invalid `rotation_url` must fail before a password is stored.
    Directory::try_from(config.clone())?.rotation_servers()?;
    let unfinished = NEXT.get(cx.view).await?;
    if unfinished.is_none_or(|it| method.rejected_password.abandon(&it)) {
        NEXT.put(cx.view, &generate(cx.view, &config.password_policy).await?)?;
    }
    add_task(cx.view, TASK, &Nothing {})?;
    Ok(Reply::none().awaiting(TASK))
}

async fn generate(view: &dyn View, policy: &str) -> Result<Sensitive> {
    if policy.is_empty() {
        // The prefix has the kinds of characters that password rules ask for. Active Directory also
        // refuses a password that contains a word of the account's name with 3 or more characters.
        let pairs = crypto::random::bytes::<20>().map(|byte| format!("-{byte:02x}"));
        return Ok(format!("Sr-0{}", pairs.concat()).into());
    }
    let found = PasswordPolicy::named(view, policy).await?.ok_or_else(|| {
        Error::invalid(format!("password_policy {policy:?} does not exist; create it first"))
    })?;
    Ok(found.generate().expose().clone().into())
}

/// Runs the task: sets the stored new password in the directory, and then makes it `bindpass`.
pub(crate) async fn run(method: &LdapMethod, call: BackgroundCall<'_>, _: Nothing) -> Result<()> {
    let directory = CONFIG.get_parsed::<Directory>(call.view).await?;
    let next = NEXT.get(call.view).await?;
    let (Some(directory), Some(next)) = (directory, next) else { return Ok(()) };

    method.rejected_password.begin_attempt(&next)?;
    if let Err(rejection) = isolated(set_password(Arc::clone(&directory), next.clone())).await? {
        *method.rejected_password.lock() = Some(Rejection { password: next, is_abandoned: false });
        return Err(rejection);
    }

    let mut config = directory.config.clone();
    config.bindpass = next;
    CONFIG.put(call.view, &config)?;
    NEXT.delete(call.view)
}

/// Sets the new password, unless an earlier attempt has done so, and verifies it with a bind. The
/// inner error is the directory's rejection of the password.
async fn set_password(directory: Arc<Directory>, next: Sensitive) -> Result<Result<()>> {
    let config = &directory.config;
    let connection = directory.connect_for_rotation().await?;
    // The new password is tried first, because Active Directory accepts the old one for an hour
    // after a change.
    if !connection.bind(&config.binddn, next.expose()).await? {
        if !connection.bind(&config.binddn, config.bindpass.expose()).await? {
            return Err(failed("the server refused binddn and bindpass; configure valid ones"));
        }
        if let Err(rejection) = write_password(&connection, config, next.expose()).await? {
            return Ok(Err(rejection));
        }
    }
    connection.close().await;

    // The check uses `url`: logins may use another server, and a directory may store an attribute
    // that binds ignore.
    let connection = directory.connect().await?;
    let is_accepted = connection.bind(&config.binddn, next.expose()).await?;
    connection.close().await;
    if is_accepted {
        return Ok(Ok(()));
    }
    Err(failed(
        "the server refuses the new password after the change, so the old one is kept; check \
         schema, or wait until the directory has replicated the change",
    ))
}

/// Writes the password attribute: `userPassword`, or `unicodePwd` in Active Directory. The inner
/// error is a rejection.
async fn write_password(
    connection: &Connection,
    config: &Config,
    next: &str,
) -> Result<Result<()>> {
    let dn = &config.binddn;
    if config.schema == Schema::Openldap && !is_active_directory(connection).await {
        let replace = Mod::Replace(b"userPassword".to_vec(), one_value(next));
        return connection.modify(dn, vec![replace]).await;
    }

    let name = || b"unicodePwd".to_vec();
    let quoted = |text: &str| {
        let bytes: Vec<u8> =
            format!("\"{text}\"").encode_utf16().flat_map(u16::to_le_bytes).collect();
        one_value(bytes)
    };

    // Deleting the old value and adding the new one is a change, which each account may make after
    // the minimum password age. Replacing the value is a reset, which ignores the age but needs a
    // permission.
    let as_change =
        vec![Mod::Delete(name(), quoted(config.bindpass.expose())), Mod::Add(name(), quoted(next))];
    let Err(refusal) = connection.modify(dn, as_change).await? else { return Ok(Ok(())) };
    let reset = connection.modify(dn, vec![Mod::Replace(name(), quoted(next))]).await?;
    Ok(reset.map_err(|_| {
        let remedy = "Active Directory needs TLS, and before the minimum password age also the \
                      permission to reset the password";
        Error::new(refusal.code, format!("{refusal}; {remedy}"))
    }))
}

/// Reports whether the server is Active Directory. By default, it stores `userPassword` as a readable
/// text that is not the password.
async fn is_active_directory(connection: &Connection) -> bool {
    const ATTRIBUTE: &str = "supportedCapabilities";
    let root = connection.read("", ATTRIBUTE, "url").await.unwrap_or_default();
    root.iter().flat_map(|it| it.texts(ATTRIBUTE)).any(|it| it == ACTIVE_DIRECTORY)
}
