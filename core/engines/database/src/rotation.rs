//! The record of a static role, and the rotation of its password.
//!
//! A rotation stores the new password and a task. The task sets the password in the database, and
//! then makes it the current one. So the storage always has the password that the database has.

use std::time::Duration;

use jiff::Timestamp;
use logical::{AHEAD_MAX, PeekView, is_ahead};
use sdk::{
    BackgroundCall, Code, Collection, Error, JsonSchema, Resource, Result, Seconds, Sensitive,
    View, add_task,
};
use serde::{Deserialize, Serialize};

use crate::{
    DatabaseEngine, Task, after,
    change::{Action, Change},
    connection::Connection,
    credential::Credential,
    details::given,
    password,
    pool::Pools,
    schedule::Schedule,
    statements::Statements,
};

pub(crate) const STATIC_ROLES: Collection<StaticRole> = Collection::new("static-role/");
/// The static roles, as clients name them.
pub(crate) const RESOURCE: Resource<StaticRole> = Resource::new(STATIC_ROLES);

/// Folder with an empty entry `<seconds>-<role>` for each planned rotation, the earliest first.
const DUE: &str = "due/";

/// Pause before a rotation that could not start is tried again.
const RETRY_TIME: Duration = Duration::from_secs(60);

#[derive(Default, Deserialize, Serialize)]
#[serde(default)]
pub(crate) struct StaticRole {
    pub(crate) settings: Settings,
    /// The current password. It is missing until the first rotation is finished.
    pub(crate) password: Option<Sensitive>,
    /// The password of an unfinished rotation.
    pub(crate) next_password: Option<Sensitive>,
    pub(crate) last_rotation: Option<Timestamp>,
    pub(crate) next_rotation: Option<Timestamp>,
    /// The time of the role's entry in [`DUE`]. A role with an unfinished rotation has none, unless
    /// the database has rejected its password.
    due: Option<Timestamp>,
}

#[derive(Clone, Default, Deserialize, JsonSchema, Serialize)]
#[serde(default)]
pub(crate) struct Settings {
    /// Name of the connection.
    #[schemars(extend("x-ignores-null" = true))]
    pub(crate) db_name: String,
    /// Name of the existing user. It cannot be changed.
    #[schemars(extend("x-ignores-null" = true))]
    pub(crate) username: String,
    /// SQL statements that set the password, instead of the default one.
    pub(crate) rotation_statements: Statements,
    #[serde(flatten)]
    pub(crate) timing: Timing,
    #[serde(flatten)]
    pub(crate) credential: Credential,
}

#[derive(Clone, Default, Deserialize, JsonSchema, PartialEq, Serialize)]
#[serde(default)]
pub(crate) struct Timing {
    /// Time between rotations, at least 5 seconds.
    #[serde(skip_serializing_if = "is_zero")]
    pub(crate) rotation_period: Seconds,
    /// Rotation schedule as a five-field cron expression in UTC, instead of rotation_period.
    #[serde(skip_serializing_if = "String::is_empty")]
    #[schemars(extend("x-stands-for" = "rotation_period"))]
    pub(crate) rotation_schedule: String,
    /// How long after its scheduled time a rotation may start; at least one hour.
    #[serde(skip_serializing_if = "is_zero")]
    pub(crate) rotation_window: Seconds,
}

// === impl Settings ===

impl Settings {
    /// Fails if the connection logs in as the user of the role. A later write of the connection can
    /// cause that too, so each rotation checks it.
    pub(crate) fn check_user(&self, connection: &Connection) -> Result<()> {
        let user = self.username.as_str();
        if connection.user()? == user || given(&connection.details.username) == Some(user) {
            return Err(Error::invalid(
                "username is the user of the connection, which would lose its password; use \
                 rotate-root for that user",
            ));
        }
        Ok(())
    }
}

// === impl StaticRole ===

impl StaticRole {
    /// Plans the first rotation after `start`. The caller stores the role.
    pub(crate) fn plan(&mut self, view: &dyn View, name: &str, start: Timestamp) -> Result<()> {
        self.next_rotation = self.first_after(start)?;
        self.set_due(view, name, self.next_rotation)
    }

    /// Returns the first time after `start` at which the period or the schedule asks for a
    /// rotation.
    fn first_after(&self, start: Timestamp) -> Result<Option<Timestamp>> {
        let timing = &self.settings.timing;
        Ok(match timing.rotation_schedule.as_str() {
            "" => Some(after(start, timing.rotation_period.into())),
            schedule => Schedule::parse(schedule)?.next(start),
        })
    }

    /// Reports whether the next rotation is later than the settings allow, as after a wrong clock.
    fn is_planned_too_late(&self, now: Timestamp) -> bool {
        let latest = self.first_after(after(now, AHEAD_MAX.unsigned_abs())).ok().flatten();
        self.due.zip(latest).is_some_and(|(due, latest)| due > latest)
    }

    /// Reports whether the role has an entry in the folder of planned rotations.
    pub(crate) const fn is_planned(&self) -> bool {
        self.due.is_some()
    }

    /// Moves or removes the role's entry in the folder of planned rotations.
    pub(crate) fn set_due(
        &mut self,
        view: &dyn View,
        name: &str,
        due: Option<Timestamp>,
    ) -> Result<()> {
        if let Some(before) = std::mem::replace(&mut self.due, due) {
            view.delete(&due_key(name, before))?;
        }
        put_due(view, name, due)
    }

    /// Returns the time from which to plan again, if a due rotation must not start now.
    ///
    /// There are two such cases. A clock that was behind has planned the rotation too early, or the
    /// `rotation_window` is over.
    fn replan_from(&self, now: Timestamp) -> Option<Timestamp> {
        // A rotation that is long overdue suggests a jump of the clock. Without a jump, the
        // rotation starts even if `last_rotation` suggests a later time, because that stored time
        // may be wrong.
        let has_jumped = self.due.is_some_and(|due| is_ahead(now, due));
        if has_jumped
            && let Some(last) = self.last_rotation
            && last <= now
            && self.first_after(last).is_ok_and(|next| next > Some(now))
        {
            return Some(last);
        }

        let window = self.settings.timing.rotation_window;
        let is_missed =
            window.0 > 0 && self.next_rotation.is_some_and(|next| after(next, window.into()) < now);
        if is_missed { Some(now) } else { None }
    }
}

/// Stores a role with a new password and its task, and returns the name of the task.
pub(crate) async fn start(
    view: &dyn View,
    name: &str,
    role: StaticRole,
    connection: &Connection,
) -> Result<String> {
    role.settings.check_user(connection)?;
    let policy = role.settings.credential.policy(connection);
    let password = password::generate(view, policy).await?;
    start_with(view, name, role, password)
}

/// Stores a role with this new password and its task, and returns the name of the task.
pub(crate) fn start_with(
    view: &dyn View,
    name: &str,
    mut role: StaticRole,
    password: Sensitive,
) -> Result<String> {
    role.next_password = Some(password);
    role.set_due(view, name, None)?;
    STATIC_ROLES.put(view, name, &role)?;
    let task = format!("role-{name}");
    add_task(view, &task, &Task::RotateRole(name.to_owned()))?;
    Ok(task)
}

/// Sets the password of a role in the database, and plans the next rotation.
pub(crate) async fn finish(
    engine: &DatabaseEngine,
    call: BackgroundCall<'_>,
    name: &str,
) -> Result<()> {
    let Some(mut role) = STATIC_ROLES.get(call.view, name).await? else { return Ok(()) };
    // After a failover, the task runs again and sets the same password. This undoes a delayed
    // statement of the previous active node.
    let Some(password) = role.next_password.as_ref().or(role.password.as_ref()) else {
        return Ok(());
    };

    let Settings { db_name, username, rotation_statements: statements, .. } = &role.settings;
    let connection = Connection::named(&PeekView(call.view), db_name).await?;
    role.settings.check_user(&connection)?;
    let change = Change { action: Action::SetPassword(password), user: username, statements };
    engine.rejections.check(name, password)?;
    if let Err(failed) = engine.pools.attempt(db_name, &connection, &change).await {
        if failed.is_rejection && role.next_password.is_some() {
            engine.rejections.record(name, password, &failed.error, call.now);
        }
        return Err(failed.error);
    }

    if let Some(next) = role.next_password.take() {
        try_password(&engine.pools, &connection, name, &role, &next).await?;
        role.password = Some(next);
        role.last_rotation = Some(call.now);
        role.plan(call.view, name, call.now)?;
        STATIC_ROLES.put(call.view, name, &role)?;
    }
    Ok(())
}

/// Fails if the statements of a role have succeeded, but have left the previous password in place.
///
/// A refusal of the new password alone proves nothing, because the database may admit the user only
/// from other hosts. The default statement needs no trial.
async fn try_password(
    pools: &Pools,
    connection: &Connection,
    name: &str,
    role: &StaticRole,
    next: &Sensitive,
) -> Result<()> {
    let Settings { username, rotation_statements, .. } = &role.settings;
    if rotation_statements.is_empty() || pools.accepts(connection, username, next).await {
        return Ok(());
    }

    if let Some(previous) = &role.password
        && pools.accepts(connection, username, previous).await
    {
        let text = format!(
            "the new password of static-roles/{name} does not work, so the previous one is kept; \
             check rotation_statements"
        );
        return Err(Error::new(Code::Upstream, text));
    }

    tracing::warn!(
        role = name,
        "cannot log in with the new password of a static role; if its user may log in from this \
         server, check rotation_statements"
    );
    Ok(())
}

/// Starts as many of the due rotations as fit into one commit.
pub(crate) async fn start_due(engine: &DatabaseEngine, call: BackgroundCall<'_>) -> Result<()> {
    let BackgroundCall { view, now, .. } = call;
    // Each role changes three keys.
    let mut room = view.writes_max() / 3;
    room -= engine.rejections.plan_rotations(view, room.div_ceil(2)).await?;
    if room == 0 {
        return Ok(());
    }

    for key in view.list(DUE, "", room).await?.keys {
        let Some((seconds, name)) = key.split_once('-') else { continue };
        let Ok(seconds) = seconds.parse::<i64>() else { continue };
        if seconds > now.as_second() {
            break;
        }
        room = room.saturating_sub(1);

        // The list is not checked by the commit, so only the record of the role counts.
        match Error::unless_damaged(STATIC_ROLES.get(view, name).await)? {
            Some(Some(role)) if role.due.is_some_and(|due| due.as_second() == seconds) => {
                start_if_due(call, name, role).await?;
            }
            // The role is deleted, or has another due time now.
            Some(role) => move_entry(view, &key, name, role.and_then(|role| role.due))?,
            // A damaged role must not stop the rotations of the others.
            None => {
                let retry = retry_time(call, name, "its record is damaged; delete the role");
                move_entry(view, &key, name, Some(retry))?;
            }
        }
    }

    if room > 0 { correct_plans(engine, call, room).await } else { Ok(()) }
}

/// Starts the rotation of a role if its time has come, or plans it again if it must not start.
async fn start_if_due(call: BackgroundCall<'_>, name: &str, mut role: StaticRole) -> Result<()> {
    if role.due > Some(call.now) {
        return Ok(());
    }

    if let Some(start) = role.replan_from(call.now) {
        role.plan(call.view, name, start)?;
        return STATIC_ROLES.put(call.view, name, &role);
    }
    start_or_postpone(call, name, role).await
}

/// Replaces the entry `key` in [`DUE`] by one for the time `due`, or by none.
fn move_entry(view: &dyn View, key: &str, name: &str, due: Option<Timestamp>) -> Result<()> {
    view.delete(&format!("{DUE}{key}"))?;
    put_due(view, name, due)
}

/// Writes the entry of a role in [`DUE`], if it has a time.
fn put_due(view: &dyn View, name: &str, due: Option<Timestamp>) -> Result<()> {
    let Some(due) = due else { return Ok(()) };
    view.put(&due_key(name, due), "{}".into())
}

/// Plans rotations again that a wrong clock has put too far ahead. Each call examines the next
/// `count` roles.
async fn correct_plans(
    engine: &DatabaseEngine,
    call: BackgroundCall<'_>,
    count: usize,
) -> Result<()> {
    let BackgroundCall { view, now, .. } = call;
    let plan_cursor = engine.plan_cursor.lock().clone();
    let keys = view.list(DUE, &plan_cursor, count).await?.keys;

    // After a page that is not full, the next search begins at the first entry again.
    let cursor = engine.plan_cursor.clone();
    let last = keys.get(count - 1).cloned();
    view.on_commit(Box::new(move || *cursor.lock() = last.unwrap_or_default()));

    for (_, name) in keys.iter().filter_map(|key| key.split_once('-')) {
        // A commit can check only a few reads. So peek first, and read only the roles that will
        // change.
        let seen = STATIC_ROLES.get(&PeekView(view), name).await.ok().flatten();
        if seen.is_some_and(|role| role.is_planned_too_late(now))
            && let Some(mut role) = STATIC_ROLES.get(view, name).await?
            && role.is_planned_too_late(now)
        {
            role.plan(view, name, now)?;
            STATIC_ROLES.put(view, name, &role)?;
        }
    }
    Ok(())
}

/// Starts a rotation. A role with wrong settings is postponed, so that it does not block others.
async fn start_or_postpone(call: BackgroundCall<'_>, name: &str, role: StaticRole) -> Result<()> {
    let view = call.view;
    let started = match Connection::for_role(&PeekView(view), &role.settings.db_name, name).await {
        Ok(connection) => start(view, name, role, &connection).await,
        Err(error) => Err(error),
    };
    let error = match started {
        Err(error) if error.code == Code::InvalidRequest || error.damaged_key().is_some() => {
            error.with_cause()
        }
        other => return other.map(drop),
    };

    let retry = retry_time(call, name, &error);
    let Some(mut role) = STATIC_ROLES.get(view, name).await? else { return Ok(()) };
    role.set_due(view, name, Some(retry))?;
    STATIC_ROLES.put(view, name, &role)
}

/// Logs why a rotation cannot start, and returns the time of the next attempt.
fn retry_time(call: BackgroundCall<'_>, name: &str, error: &str) -> Timestamp {
    tracing::error!(
        mount = call.mount.path,
        role = name,
        error,
        "cannot rotate the password of a static role, retrying in {} s",
        RETRY_TIME.as_secs()
    );
    after(call.now, RETRY_TIME)
}

/// Returns the key in [`DUE`]. The time is padded, so that a listing has the earliest first.
fn due_key(name: &str, time: Timestamp) -> String {
    format!("{DUE}{:012}-{name}", time.as_second())
}

fn is_zero(duration: &Seconds) -> bool {
    duration.0 == 0
}
