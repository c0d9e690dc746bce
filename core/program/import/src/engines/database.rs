//! Converts the engine `database`: connections, roles, and the leases of dynamic users.
//!
//! Nothing here calls a database. `wal` reads the rotations that the source has not finished.

use async_trait::async_trait;
use engine_database::import::{self, StaticAccount};
use jiff::Timestamp;
use logical::{BUILT_IN_DATABASES, Data, FieldType, Program, ProgramKind};
use serde_json::Value;

use self::wal::Unfinished;
use crate::{
    Error, Result,
    converter::Converter,
    part::{Entry, Part},
    record::Record,
    report::ItemKind,
    shown,
    target::Target,
};

mod wal;

/// The parameters of the built-in plugins, apart from `username`.
const DETAILS: [&str; 14] = [
    "connection_url",
    "password",
    "username_template",
    "max_open_connections",
    "max_idle_connections",
    "max_connection_lifetime",
    "disable_escaping",
    "password_authentication",
    "tls_ca",
    "tls_certificate",
    "private_key",
    "tls_certificate_key",
    "tls_server_name",
    "tls_skip_verify",
];

/// The kinds of statements of a dynamic role: the stored name, and the parameter.
const DYNAMIC_STATEMENTS: [(&str, &str); 4] = [
    ("creation", "creation_statements"),
    ("revocation", "revocation_statements"),
    ("renewal", "renew_statements"),
    ("rollback", "rollback_statements"),
];

/// The plugin that serves a connection in the source.
struct OldPlugin {
    name: String,
    version: String,
}

pub(crate) struct Database;

#[async_trait(?Send)]
impl Converter for Database {
    async fn convert(&self, part: &Part<'_>) -> Result {
        let unfinished = &Unfinished::read(part).await?;
        part.each("config/", "config/", ItemKind::DatabaseConnection, async |entry, target| {
            connection(part, entry, target, unfinished).await
        })
        .await?;
        part.each("role/", "roles/", ItemKind::Role, async |entry, target| {
            dynamic_role(part, entry, target).await
        })
        .await?;
        part.each("static-role/", "static-roles/", ItemKind::StaticRole, async |entry, target| {
            static_role(part, entry, target, unfinished).await
        })
        .await
    }

    fn lease(&self, part: &Part<'_>, mut internal: Record, _: &Data) -> Result<Data> {
        let username: String = internal.take("username")?;
        let role: String = internal.take("role")?;
        let db_name: String = internal.take("db_name")?;
        let statements = internal.take("revocation_statements")?;
        if internal.take::<String>("secret_type")? != "creds"
            || username.is_empty()
            || db_name.is_empty()
        {
            return Err(Error::item("it names no user or no connection; revoke it in the source"));
        }
        internal.finish()?;

        check_connection(part, &db_name, "revoke the lease in the source")?;
        Ok(import::lease(username, role, db_name, statements)?)
    }
}

/// Takes the plugin of a connection. A pinned version replaces that of the connection.
fn take_plugin(part: &Part<'_>, config: &mut Record) -> Result<OldPlugin> {
    let name: String = config.take("plugin_name")?;
    let own_version: String = config.take("plugin_version")?;
    let pinned = crate::plugins::pinned(part, ProgramKind::Database, &name)?;
    Ok(OldPlugin { name, version: pinned.unwrap_or(own_version) })
}

/// Returns the version of the external plugin that serves a connection afterwards, if one does.
fn external_version(part: &Part<'_>, plugin: &OldPlugin) -> Result<Option<String>> {
    let name = plugin.name.as_str();
    let version = plugin.version.as_str();
    let is_built_in = version.is_empty() || version.contains("+builtin");
    if is_built_in && BUILT_IN_DATABASES.contains(&name) {
        return Ok(None);
    }

    let programs = part.run.options.programs.iter();
    let mut declared: Vec<_> =
        programs.filter(|it| it.kind == ProgramKind::Database && it.name == name).collect();
    declared.sort_by_key(|it| it.rank());
    let versions = declared.into_iter().map(|it| it.version.clone()).collect();

    import::choose_plugin(name, version, versions).map_err(|_| {
        let cause = format!("Strongroom lacks its plugin {}", shown(name));
        let version = Program::parse_version(version).unwrap_or_default();
        crate::plugins::missing(&cause, ProgramKind::Database, name, &version)
    })
}

/// Converts a connection without connecting to its database.
async fn connection(
    part: &Part<'_>,
    entry: Entry,
    target: &Target<'_>,
    unfinished: &Unfinished,
) -> Result {
    let mut config = entry.record()?;
    let plugin = take_plugin(part, &mut config)?;
    let external = external_version(part, &plugin)?;

    let details: Data = config.take("connection_details")?;
    let username = details.get("username").and_then(|name| name.as_str());
    let other_passwords = unfinished.root_passwords(&entry.name, username.unwrap_or_default());

    // OpenBao does not store this setting.
    let verifies = config.take::<Option<bool>>("verify_connection")?.unwrap_or(true);
    // The connection is written with `verify_connection` off, so that the backend does not connect.
    // `complete_connection` then restores the setting.
    config
        .set("plugin_name", plugin.name)
        .set("plugin_version", external.clone().unwrap_or(plugin.version))
        .set("verify_connection", false)
        .keep(&["allowed_roles", "password_policy"])
        .rename("root_credentials_rotate_statements", "root_rotation_statements")
        // This has no effect without a schedule, and a schedule stops the item.
        .ignore(&["disable_automated_rotation"]);

    if external.is_some() {
        part.note("External plugins serve some of its connections. The import has not run them.");
        import::store_external(target.view, &entry.name, config.finish()?, details)?;
    } else {
        let mut parameters = built_in_details(Record::new(details))?;
        parameters.extend(config.finish()?);
        target.write(&format!("config/{}", entry.name), parameters).await?;
    }
    Ok(import::complete_connection(target.view, &entry.name, verifies, other_passwords).await?)
}

/// Returns the `connection_details` of a built-in plugin as parameters of the endpoint.
fn built_in_details(mut details: Record) -> Result<Data> {
    if let Some(username) = details.take::<Option<String>>("username")? {
        details.set("username", username);
    }
    // The endpoint refuses this feature by name.
    if let Some(self_managed) = details.take::<Option<Value>>("self_managed")?
        && FieldType::Bool.convert(&self_managed) != Ok(false.into())
    {
        details.set("self_managed", self_managed);
    }
    // The source stores each unknown parameter, and Terraform sends these two.
    details.keep(&DETAILS).ignore(&["backend", "name"]);
    details.finish()
}

/// Fails if the source has this connection, and the connection stays behind. `remedy` ends the
/// error.
fn check_connection(part: &Part<'_>, name: &str, remedy: &str) -> Result {
    let key = format!("config/{name}");
    let Some(mut config) = part.record(&key)? else { return Ok(()) };
    let plugin = take_plugin(part, &mut config)?;
    if external_version(part, &plugin).is_ok() && !part.is_skipped(&key) {
        return Ok(());
    }
    Err(Error::item(format!("its connection {} does not move; {remedy}", shown(name))))
}

/// Converts the fields that both kinds of roles have, with the statements of these `kinds`.
fn common_role_fields(part: &Part<'_>, entry: &Entry, kinds: &[(&str, &str)]) -> Result<Record> {
    let mut role = entry.record()?;
    let db_name: String = role.take("db_name")?;
    check_connection(part, &db_name, "delete the role in the source")?;
    if role.take::<u32>("credential_type")? != 0 {
        return Err(Error::item(
            "its credential_type is not password, and Strongroom has no other",
        ));
    }

    convert_statements(&mut role, kinds)?;
    // `skip_import_rotation` acts only when a role is created.
    role.set("db_name", db_name)
        .keep(&["credential_config"])
        .ignore(&["name", "skip_import_rotation"]);
    Ok(role)
}

/// Makes a parameter of each of these `kinds` of statements.
fn convert_statements(role: &mut Record, kinds: &[(&str, &str)]) -> Result {
    let mut statements: Data = role.take("statements")?;
    // Early versions have misspelled two names, and Vault still reads them.
    statements.extend(role.take::<Data>("statments")?);
    if let Some(text) = statements.remove("creation_statments") {
        statements.insert("creation_statements".to_owned(), text);
    }

    let mut statements = Record::new(statements);
    for (field, parameter) in kinds {
        // Early versions have one text under the name of the parameter.
        let single: String = statements.take(parameter)?;
        let mut list: Vec<String> = statements.take(field)?;
        if list.is_empty() && !single.is_empty() {
            list.push(single);
        }
        role.set(parameter, list);
    }

    // Each kind of role never runs the statements of the other kind.
    statements.ignore(&["rotation"]).ignore(&DYNAMIC_STATEMENTS.map(|(field, _)| field));
    statements.finish().map(drop)
}

async fn dynamic_role(part: &Part<'_>, entry: Entry, target: &Target<'_>) -> Result {
    let mut role = common_role_fields(part, &entry, &DYNAMIC_STATEMENTS)?;
    role.duration("default_ttl", "default_ttl")?.duration("max_ttl", "max_ttl")?;
    target.write(&format!("roles/{}", entry.name), role.finish()?).await.map(drop)
}

/// Converts a static role with its password, and with the new password of an unfinished rotation.
async fn static_role(
    part: &Part<'_>,
    entry: Entry,
    target: &Target<'_>,
    unfinished: &Unfinished,
) -> Result {
    let mut role = common_role_fields(part, &entry, &[("rotation", "rotation_statements")])?;
    let mut account = role.take_record("static_account")?;
    let password: String = account.take("password")?;
    let Some(last_rotation) = time(&account.take::<String>("last_vault_rotation")?)? else {
        return Err(Error::item("it has no password yet; rotate the role in the source"));
    };

    let next: String = account.take("next_vault_rotation")?;
    let schedule: String = account.take("rotation_schedule")?;
    let next_rotation = time(&next)?;
    if !schedule.is_empty() && next_rotation.is_some() && !next.ends_with('Z') {
        part.note("After its next rotation, a rotation_schedule counts in UTC, not in local time.");
    }

    account
        .duration("rotation_period", "rotation_period")?
        .duration("rotation_window", "rotation_window")?
        .set("rotation_schedule", schedule)
        .keep(&["username"])
        // `schedule` is the parsed form of `rotation_schedule`.
        .ignore(&["schedule"]);
    let mut parameters = account.finish()?;
    parameters.extend(role.finish()?);

    let next_password = unfinished.role_password(&entry.name, last_rotation);
    let account =
        StaticAccount { password: password.into(), next_password, last_rotation, next_rotation };
    Ok(import::store_static_role(target.view, &entry.name, parameters, account).await?)
}

/// Parses a time of Go. Returns `None` for a missing time and for the zero time.
fn time(text: &str) -> Result<Option<Timestamp>> {
    if text.is_empty() {
        return Ok(None);
    }
    let time: Timestamp = text.parse().map_err(|_| Error::item("one of its times is invalid"))?;
    Ok(Some(time).filter(|time| time.as_second() > 0))
}
