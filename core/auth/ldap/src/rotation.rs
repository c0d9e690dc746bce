//! The rotation of `bindpass`, after which only the server knows the password.
//!
//! The new password is stored before a task sets it in the directory. Until the task has committed,
//! logins try both passwords. So no crash can lose the account. The task commits only after a bind
//! with the new password.

use std::sync::Arc;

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

/// Stores a new password, unless an unfinished rotation has one, and adds the task that sets it.
/// The response waits for that task.
pub(crate) async fn start(_: &LdapMethod, cx: Context<'_>, _: Nothing) -> Result<Reply> {
    let Some(config) = CONFIG.get(cx.view).await?.filter(Config::has_account) else {
        return Err(Error::invalid("the mount has no account; set binddn and bindpass first"));
    };
    if !config.binddn.contains('=') {
        let text = "a rotation needs the entry of the account; set binddn to its DN, not its name";
        return Err(Error::invalid(text));
    }

    // An invalid `rotation_url` must fail before a password is stored.
    Directory::try_from(config.clone())?.rotation_servers()?;
    if NEXT.get(cx.view).await?.is_none() {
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
pub(crate) async fn run(_: &LdapMethod, call: BackgroundCall<'_>, _: Nothing) -> Result<()> {
    let directory = CONFIG.get_parsed::<Directory>(call.view).await?;
    let next = NEXT.get(call.view).await?;
    let (Some(directory), Some(next)) = (directory, next) else { return Ok(()) };

    isolated(set_password(Arc::clone(&directory), next.clone())).await?;
    let mut config = directory.config.clone();
    config.bindpass = next;
    CONFIG.put(call.view, &config)?;
    NEXT.delete(call.view)
}

/// Sets the new password, unless an earlier attempt has done so, and verifies it with a bind.
async fn set_password(directory: Arc<Directory>, next: Sensitive) -> Result<()> {
    let config = &directory.config;
    let connection = directory.connect_for_rotation().await?;
    // The new password is tried first, because Active Directory accepts the old one for an hour
    // after a change.
    if !connection.bind(&config.binddn, next.expose()).await? {
        if !connection.bind(&config.binddn, config.bindpass.expose()).await? {
            return Err(failed("the server refused binddn and bindpass; configure valid ones"));
        }
        write_password(&connection, config, next.expose()).await?;
    }
    connection.close().await;

    // The check uses `url`: logins may use another server, and a directory may store an attribute
    // that binds ignore.
    let connection = directory.connect().await?;
    let is_accepted = connection.bind(&config.binddn, next.expose()).await?;
    connection.close().await;
    if is_accepted {
        return Ok(());
    }
    Err(failed(
        "the server refuses the new password after the change, so the old one is kept; check \
         schema, or wait until the directory has replicated the change",
    ))
}

/// Writes the password attribute: `userPassword`, or `unicodePwd` in Active Directory.
async fn write_password(connection: &Connection, config: &Config, next: &str) -> Result<()> {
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
    let Err(refusal) = connection.modify(dn, as_change).await else { return Ok(()) };
    connection.modify(dn, vec![Mod::Replace(name(), quoted(next))]).await.map_err(|_| {
        let remedy = "Active Directory needs TLS, and before the minimum password age also the \
                      permission to reset the password";
        Error::new(refusal.code, format!("{refusal}; {remedy}"))
    })
}

/// Reports whether the server is Active Directory. By default, it stores `userPassword` as a readable
/// text that is not the password.
async fn is_active_directory(connection: &Connection) -> bool {
    const ATTRIBUTE: &str = "supportedCapabilities";
    let root = connection.read("", ATTRIBUTE, "url").await.unwrap_or_default();
    root.iter().flat_map(|it| it.texts(ATTRIBUTE)).any(|it| it == ACTIVE_DIRECTORY)
}
