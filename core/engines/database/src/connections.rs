//! The endpoints `config`, `reset` and `reload`, which manage connections.

use sdk::{
    Changes, Context, Data, Error, JsonSchema, NoRotation, Reply, Resource, Result, Routes, Writes,
    check_name, refuse_unused,
};
use serde::{Deserialize, Serialize};

use crate::{
    DatabaseEngine, Named,
    connection::{CONNECTIONS, Connection, Settings},
    details::Details,
    external::{LoginSettings, Verification},
    statements::Statements,
    time_limit::plugin_in_time,
    warnings,
};

/// Parameters of Vault's own plugins for logins through a cloud.
const CLOUD_LOGIN: [&str; 2] = ["auth_type", "service_account_json"];
/// Parameters of Vault for features of its paid edition.
const UNSUPPORTED: [&str; 6] = [
    "self_managed",
    "skip_static_role_import_rotation",
    "rotation_period",
    "rotation_policy",
    "rotation_schedule",
    "rotation_window",
];

#[derive(Deserialize, JsonSchema)]
struct Write {
    /// Name of the connection.
    name: String,
    #[serde(flatten)]
    settings: Changes<Settings>,
    #[serde(flatten)]
    details: Changes<Details>,
}

#[derive(JsonSchema, Serialize)]
struct Shown {
    /// Name of the database plugin.
    plugin_name: String,
    /// Version of the plugin.
    plugin_version: String,
    /// Whether to verify the connection before saving it.
    verify_connection: bool,
    /// Names of the roles that may use the connection.
    allowed_roles: Vec<String>,
    /// SQL statements that rotate the root user's password.
    root_credentials_rotate_statements: Statements,
    /// Name of the password policy for new passwords.
    password_policy: String,
    /// The other parameters, without passwords and keys.
    connection_details: ShownDetails,
    /// Always false, because the setting is not supported.
    skip_static_role_import_rotation: bool,
    #[serde(flatten)]
    rotation: NoRotation,
}

#[derive(JsonSchema, Serialize)]
struct ShownDetails {
    #[serde(flatten)]
    known: Details,
    #[serde(flatten)]
    of_plugin: Data,
}

#[derive(Deserialize, JsonSchema)]
struct Reload {
    /// Name of the database plugin.
    plugin_name: String,
}

#[derive(JsonSchema, Serialize)]
struct Reloaded {
    /// Names of the connections.
    connections: Vec<String>,
    /// Number of connections.
    count: usize,
}

pub(crate) fn routes(routes: &mut Routes<DatabaseEngine>) {
    routes.at("config", "Lists the connections.").list_records(Resource::new(CONNECTIONS));
    routes
        .at("config/:name", "Reads, writes and deletes the connection to a database.")
        // Policies for `tls_certificate` and `private_key` also apply to the combined parameter.
        .splitting(&[("tls_certificate_key", |both| {
            let parts = ["tls_certificate", "private_key"].map(|name| (name, both.clone()));
            (both != "").then(|| parts.into())
        })])
        .read(read)
        .write(write)
        .using_all_parameters_if(has_external_plugin)
        .lacks(&UNSUPPORTED)
        .tolerates(&["disable_automated_rotation"])
        // External plugins take these parameters. The handler rejects them for the others.
        .tolerates(&CLOUD_LOGIN)
        .delete(delete)
        // The deletion warns that the users of the connection stay valid.
        .revoking_nothing()
        .record_exists(Resource::new(CONNECTIONS))
        // A write or a deletion makes the node check its readiness again.
        .changing_dependencies();

    // Each cluster has its own sessions. `Writes::Local` runs these two handlers on its active
    // node.
    routes
        .at("reset/:name", "Closes a database connection and reconnects.")
        .write(reset)
        .writes(Writes::Local);
    routes
        .at("reload/:plugin_name", "Resets all connections that use a plugin.")
        .write(reload)
        .writes(Writes::Local);
}

async fn read(_: &DatabaseEngine, cx: Context<'_>, input: Named) -> Result<Reply<Shown>> {
    let Some(connection) = CONNECTIONS.get(cx.view, &input.name).await? else {
        return Ok(Reply::none());
    };

    let connection_url =
        if connection.is_external() { String::new() } else { connection.address()?.redacted };
    let of_plugin = connection.shown_parameters();
    let Connection { settings, details, .. } = connection;
    Reply::new(&Shown {
        plugin_name: settings.plugin_name,
        plugin_version: settings.plugin_version,
        verify_connection: settings.verify_connection,
        allowed_roles: settings.allowed_roles,
        root_credentials_rotate_statements: settings.root_rotation_statements,
        password_policy: settings.password_policy,
        connection_details: ShownDetails {
            known: Details { connection_url, ..details },
            of_plugin,
        },
        skip_static_role_import_rotation: false,
        rotation: NoRotation::default(),
    })
}

async fn write(engine: &DatabaseEngine, cx: Context<'_>, input: Write) -> Result<Reply> {
    check_name("the name of a connection", &input.name)?;

    let before = CONNECTIONS.get(cx.view, &input.name).await?;
    let has_password = input.details.has("password");
    let mut connection = Connection {
        settings: input.settings.apply(before.as_ref().map(|it| &it.settings))?,
        details: input.details.apply(before.as_ref().map(|it| &it.details))?,
        next_password: None,
        sent_passwords: Vec::new(),
        plugin_parameters: None,
        hashes_by_default: before.as_ref().is_none_or(|it| it.hashes_by_default),
    };

    match external_version(engine, &connection.settings, before.as_ref()).await? {
        Some(version) => {
            connection.settings.plugin_version = version;
            connection.use_plugin(before.as_ref(), &cx.request.data)?;
        }
        None => refuse_unused(
            &cx.request.data,
            &CLOUD_LOGIN,
            "the built-in plugins lack logins through a cloud",
        )?,
    }

    connection.validate()?;
    connection.check_socket(cx.mount)?;

    // A password from the request must work by itself. So copy the connection for the verification
    // before it gets the passwords of earlier rotations.
    let with_given_password = has_password.then(|| connection.clone());
    if let Some(before) = before {
        keep_rotation(&mut connection, before, has_password)?;
    }
    if let Some(parameters) =
        verify_settings(engine, cx, with_given_password.as_ref().unwrap_or(&connection)).await?
    {
        connection.set_parameters(parameters)?;
    }

    CONNECTIONS.put(cx.view, &input.name, &connection)?;
    warnings::of_connection(&connection)
}

/// Reports whether a write configures an external plugin, which gets all parameters.
async fn has_external_plugin(
    engine: &DatabaseEngine,
    cx: Context<'_>,
    input: Write,
) -> Result<bool> {
    let before = CONNECTIONS.get(cx.view, &input.name).await?;
    let settings = input.settings.apply(before.as_ref().map(|it| &it.settings))?;
    // Without a plugin, a misspelled `plugin_name` is the better explanation.
    if settings.plugin_name.is_empty() {
        return Ok(false);
    }
    Ok(external_version(engine, &settings, before.as_ref()).await?.is_some())
}

/// Returns the version of the external plugin that a connection gets, or `None` for a built-in one.
async fn external_version(
    engine: &DatabaseEngine,
    settings: &Settings,
    before: Option<&Connection>,
) -> Result<Option<String>> {
    if settings.plugin_name.is_empty() {
        return Err(Error::invalid("empty plugin name"));
    }

    // A connection keeps the kind of its plugin until a write names another plugin or version.
    if let Some(before) = before
        && before.settings.plugin_name == settings.plugin_name
        && before.settings.plugin_version == settings.plugin_version
    {
        return Ok(before.is_external().then(|| settings.plugin_version.clone()));
    }
    engine.pools.external.choose(settings).await
}

/// Logs in if `verify_connection` is set. An external plugin checks its parameters in any case, and
/// this function returns them as the plugin wants them stored.
async fn verify_settings(
    engine: &DatabaseEngine,
    cx: Context<'_>,
    connection: &Connection,
) -> Result<Option<Data>> {
    let verify = connection.settings.verify_connection;
    let trial = async {
        if connection.is_external() {
            return try_plugin(engine, connection).await;
        }
        if verify {
            engine.pools.working_password(connection).await?;
        }
        Ok(None)
    };

    // `once_at` limits the waiting requests by destination. With the path as the destination, an
    // operator can repair a connection even while its other requests hang.
    let tried = cx.once_at(cx.path, (LoginSettings::of(connection)?, verify), trial).await;
    tried.map(|stored| Option::clone(&stored)).map_err(|error| {
        let step = if connection.is_external() { "" } else { "error verifying connection: " };
        Error::invalid(format!("error creating database object: {step}{error}"))
    })
}

/// Sets an external plugin up. Returns the parameters that it wants stored, if there are any.
async fn try_plugin(engine: &DatabaseEngine, connection: &Connection) -> Result<Option<Data>> {
    let verify = connection.settings.verify_connection;
    let verification = if verify { Verification::Always } else { Verification::IfAmbiguous };
    // Without a login, the current password is enough.
    let tried = if verify { connection.clone() } else { connection.with_current_password_only() };

    let connecting = engine.pools.external.connect(&tried, verification);
    let connected = plugin_in_time(connecting, "cannot verify the connection").await?;
    Ok(Some(connected.parameters).filter(|it| !it.is_empty()))
}

/// Copies the passwords of earlier rotations from `before`, unless the connection now uses another
/// account. `has_password` says that the request sets the password.
fn keep_rotation(
    connection: &mut Connection,
    before: Connection,
    has_password: bool,
) -> Result<()> {
    // The engine does not know which parameters of a plugin name the host.
    let has_moved = !(connection.is_external()
        || before.is_external()
        || connection.address()?.shares_host_with(&before.address()?));
    if connection.details.username != before.details.username || (has_password && has_moved) {
        return Ok(());
    }

    connection.sent_passwords = before.sent_passwords;
    match before.next_password {
        // The new password cancels the unfinished rotation, but the database may already have the
        // password of that rotation.
        Some(next) if has_password => crate::root::remember_sent_password(connection, next),
        next => connection.next_password = next,
    }
    Ok(())
}

async fn delete(engine: &DatabaseEngine, cx: Context<'_>, input: Named) -> Result<Reply> {
    CONNECTIONS.delete(cx.view, &input.name)?;
    engine.pools.close(&input.name);
    Ok(Reply::none())
}

async fn reset(engine: &DatabaseEngine, cx: Context<'_>, input: Named) -> Result<Reply> {
    let connection = Connection::named(cx.view, &input.name).await?;
    engine.pools.close(&input.name);
    let login = engine.pools.working_password(&connection);
    cx.once_at(cx.path, LoginSettings::of(&connection)?, login).await?;
    Ok(Reply::none())
}

async fn reload(
    engine: &DatabaseEngine,
    cx: Context<'_>,
    input: Reload,
) -> Result<Reply<Reloaded>> {
    let view = logical::PeekView(cx.view);
    let mut connections = Vec::new();
    for name in CONNECTIONS.page(&view, "", 0).await?.keys {
        let found = CONNECTIONS.get(&view, &name).await?;
        if found.is_some_and(|it| it.settings.plugin_name == input.plugin_name) {
            engine.pools.close(&name);
            connections.push(name);
        }
    }
    Reply::new(&Reloaded { count: connections.len(), connections })
}
