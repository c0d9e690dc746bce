//! The endpoints of static roles, each of which owns the password of an existing user.

use sdk::{Changes, Code, Context, Error, JsonSchema, Reply, Result, Routes, Seconds, check_name};
use serde::{Deserialize, Serialize};

use crate::{
    DatabaseEngine, Named,
    connection::Connection,
    roles::{self, NAME_IN_USE, ROLES},
    rotation::{self, RESOURCE, STATIC_ROLES, Settings, StaticRole, Timing},
    schedule::Schedule,
    username,
};

/// The warning for a client that revokes the leases of this path or mount.
const REVOCATION_WARNING: &str = "The passwords of static roles have no lease. They stay valid \
    until they are changed.";

/// The shortest `rotation_period`. The node looks for due rotations at this interval.
const PERIOD_MIN: Seconds = Seconds(5);
const WINDOW_MIN: Seconds = Seconds(3600);

#[derive(Deserialize, JsonSchema)]
struct Write {
    /// Name of the static role.
    name: String,
    #[serde(flatten)]
    changes: Changes<Settings>,
}

#[derive(JsonSchema, Serialize)]
struct Shown {
    #[serde(flatten)]
    settings: Settings,
    /// Time of the last rotation.
    #[serde(skip_serializing_if = "Option::is_none")]
    last_vault_rotation: Option<String>,
    /// Always false: a new role rotates its password immediately.
    skip_import_rotation: bool,
}

#[derive(JsonSchema, Serialize)]
struct Credentials {
    /// Database username.
    username: String,
    /// Current password of the user.
    password: String,
    /// Time until the next rotation.
    ttl: Seconds,
    /// Time of the last rotation.
    last_vault_rotation: String,
    #[serde(flatten)]
    timing: Timing,
}

pub(crate) fn routes(routes: &mut Routes<DatabaseEngine>) {
    routes.at("static-roles", "Lists the static roles.").list_records(RESOURCE);
    routes
        .at("static-roles/:name", "Reads, writes and deletes a static role.")
        .read(read)
        .write(write)
        .lacks(&["password", "self_managed_password", "skip_import_rotation"])
        .delete(delete)
        // The deletion warns that the role's password stays valid.
        .revoking_nothing()
        .record_exists(RESOURCE);
    routes
        .at("static-creds/:name", "Returns a static role's current credentials.")
        .survives_revocation(REVOCATION_WARNING)
        .read(credentials);
    routes.at("rotate-role/:name", "Rotates a static role's password.").write(rotate);
}

async fn read(_: &DatabaseEngine, cx: Context<'_>, input: Named) -> Result<Reply<Shown>> {
    Reply::found(STATIC_ROLES.get(cx.view, &input.name).await?.map(|role| Shown {
        settings: role.settings,
        last_vault_rotation: role.last_rotation.map(|time| time.to_string()),
        skip_import_rotation: false,
    }))
}

async fn write(engine: &DatabaseEngine, cx: Context<'_>, input: Write) -> Result<Reply> {
    let Write { name, changes } = input;
    check_name("a role name", &name)?;
    if ROLES.contains(cx.view, &name).await? {
        return Err(Error::invalid(NAME_IN_USE));
    }

    let mut role = STATIC_ROLES.get(cx.view, &name).await?.unwrap_or_default();
    let settings = changed(&role.settings, changes)?;
    let connection = Connection::for_role(cx.view, &settings.db_name, &name).await?;
    connection.check_socket(cx.mount)?;
    settings.check_user(&connection)?;

    let has_new_timing = settings.timing != role.settings.timing;
    let has_moved = settings.db_name != role.settings.db_name;
    role.settings = settings;
    // A new role, or one with another connection, needs a password first. A write also repeats a
    // rotation that has failed, for example because of a wrong statement.
    if has_moved || role.next_password.is_some() {
        return start_rotation(engine, cx, &name, role, &connection).await;
    }

    if has_new_timing {
        let last = role.last_rotation.unwrap_or(cx.now);
        let has_period = role.settings.timing.rotation_period.0 > 0;
        role.plan(cx.view, &name, if has_period { last } else { cx.now })?;
    }
    STATIC_ROLES.put(cx.view, &name, &role)?;
    Ok(Reply::none())
}

/// Returns the settings of a role after a write, and checks them.
fn changed(before: &Settings, changes: Changes<Settings>) -> Result<Settings> {
    // A period replaces a schedule, and a schedule replaces a period.
    let mut kept = before.clone();
    if changes.has("rotation_period") {
        kept.timing = Timing::default();
    } else if changes.has("rotation_schedule") {
        kept.timing.rotation_period = Seconds(0);
    }
    let mut settings = changes.apply(Some(&kept))?;
    validate(&mut settings, &before.username)?;
    Ok(settings)
}

/// Checks the settings of a role, and adds defaults. `former_user` is empty for a new role.
pub(crate) fn validate(settings: &mut Settings, former_user: &str) -> Result<()> {
    if settings.db_name.is_empty() {
        return Err(Error::invalid("database name is a required field"));
    }
    if settings.username.is_empty() {
        return Err(Error::invalid("username is a required field to create a static account"));
    }
    if !former_user.is_empty() && settings.username != former_user {
        let text = "cannot update static account username; delete the role, and create it again";
        return Err(Error::invalid(text));
    }

    username::check(&settings.username)
        .map_err(|why| Error::invalid(format!("username: {why}")))?;
    settings.credential.validate()?;
    settings.rotation_statements.check("rotation_statements")?;
    check_timing(&settings.timing)
}

fn check_timing(timing: &Timing) -> Result<()> {
    let has_period = timing.rotation_period.0 > 0;
    let has_schedule = !timing.rotation_schedule.is_empty();

    match (has_period, has_schedule) {
        (true, false) => check_period(timing),
        (false, true) => check_schedule(timing),
        (false, false) => Err(Error::invalid(
            "one of rotation_schedule or rotation_period must be provided to create a static account",
        )),
        (true, true) => Err(Error::invalid(
            "mutually exclusive fields rotation_period and rotation_schedule were both specified; \
             only one of them can be provided",
        )),
    }
}

fn check_period(timing: &Timing) -> Result<()> {
    if timing.rotation_period < PERIOD_MIN {
        return Err(Error::invalid("rotation_period must be 5 seconds or more"));
    }
    if timing.rotation_window.0 > 0 {
        return Err(Error::invalid("rotation_window is invalid with use of rotation_period"));
    }
    Ok(())
}

fn check_schedule(timing: &Timing) -> Result<()> {
    if timing.rotation_window.0 > 0 && timing.rotation_window < WINDOW_MIN {
        return Err(Error::invalid("rotation_window must be 3600 seconds or more"));
    }
    Schedule::parse(&timing.rotation_schedule).map(drop)
}

async fn delete(_: &DatabaseEngine, cx: Context<'_>, input: Named) -> Result<Reply> {
    match Error::unless_damaged(STATIC_ROLES.get(cx.view, &input.name).await)? {
        Some(None) => return Ok(Reply::none()),
        Some(Some(mut role)) => role.set_due(cx.view, &input.name, None)?,
        // The planned rotation of a damaged role is deleted when it is due.
        None => {}
    }
    STATIC_ROLES.delete(cx.view, &input.name)?;
    Ok(Reply::none())
}

async fn credentials(
    _: &DatabaseEngine,
    cx: Context<'_>,
    input: Named,
) -> Result<Reply<Credentials>> {
    let role = STATIC_ROLES.get(cx.view, &input.name).await?;
    let role = role.ok_or_else(|| roles::unknown(&input.name))?;
    // This fails if the connection no longer allows the role.
    Connection::for_role(cx.view, &role.settings.db_name, &input.name).await?;
    let (Some(password), Some(last)) = (role.password, role.last_rotation) else {
        let text = "the first rotation of this role is not finished; the server log has the cause";
        return Err(Error::new(Code::Upstream, text));
    };

    let is_rotating = role.next_password.is_some();
    let next = if is_rotating { cx.now } else { role.next_rotation.unwrap_or(cx.now) };
    // The TTL is rounded to the nearest second.
    let milliseconds = next.as_millisecond() - cx.now.as_millisecond();
    Reply::new(&Credentials {
        username: role.settings.username,
        password: password.expose().to_owned(),
        ttl: Seconds(u64::try_from((milliseconds + 500) / 1000).unwrap_or(0)),
        last_vault_rotation: last.to_string(),
        timing: role.settings.timing,
    })
}

async fn rotate(engine: &DatabaseEngine, cx: Context<'_>, input: Named) -> Result<Reply> {
    let role = STATIC_ROLES.get(cx.view, &input.name).await?;
    let role = role.ok_or_else(|| Error::invalid("no static role found for role name"))?;
    let connection = Connection::for_role(cx.view, &role.settings.db_name, &input.name).await?;
    start_rotation(engine, cx, &input.name, role, &connection).await
}

/// Stores a rotation that the request waits for. Stores nothing if the database does not answer.
async fn start_rotation(
    engine: &DatabaseEngine,
    cx: Context<'_>,
    name: &str,
    role: StaticRole,
    connection: &Connection,
) -> Result<Reply> {
    let Settings { db_name, username, rotation_statements, .. } = &role.settings;
    let lookup = engine.pools.has_user(db_name, connection, username);
    let exists = *cx.once_at(db_name, (db_name.clone(), username.clone()), lookup).await?;
    // The statements of a role may create its user.
    if exists == Some(false) && rotation_statements.is_empty() {
        return Err(Error::invalid(format!(
            "the database has no user {username:?}; create it first, or correct username"
        )));
    }
    Ok(Reply::none().awaiting(rotation::start(cx.view, name, role, connection).await?))
}
