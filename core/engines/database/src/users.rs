//! Dynamic users: the endpoint `creds`, and the renewal and revocation of its leases.
//!
//! One commit stores the lease and the task that creates the user. So no user exists without a
//! lease. A revocation drops the user before it removes the lease.
//!
//! An external plugin chooses the name itself, so it creates the user before the lease is stored.
//! That happens in a second, *detached* call of the handler, which no conflict repeats.

use std::time::Duration;

use jiff::Timestamp;
use logical::{LateSecret, NewDatabaseUser, PeekView};
use sdk::{
    BackgroundCall, Code, Collection, Context, Error, JsonSchema, LeaseCall, LeaseTerms, Leased,
    Reply, Result, Routes, Sensitive, View, Writes, add_task,
};
use serde::{Deserialize, Serialize};

use crate::{
    DatabaseEngine, Named, Task, after,
    change::{Action, Change},
    connection::{CONNECTIONS, Connection},
    password,
    roles::{self, ROLES, Role},
    statements::Statements,
    username::Inputs,
};

/// For each user, the time until which its creation may still run. This is local data.
const RESERVED: Collection<Timestamp> = Collection::new("users/");

/// Time limit for the creation of a user. After this time, no request waits for the user, and its
/// lease has ended.
const CREATION_TIME: Duration = Duration::from_secs(120);

/// Time by which a user outlives its lease, because the clock of the database may differ.
const GRACE_TIME: Duration = Duration::from_secs(5);

/// The record of a lease.
#[derive(Clone, Deserialize, Serialize)]
pub(crate) struct User {
    pub(crate) username: String,
    pub(crate) role: String,
    pub(crate) db_name: String,
    /// The statements that drop the user if its role is deleted.
    pub(crate) revocation_statements: Statements,
}

/// The task that creates a user.
#[derive(Deserialize, Serialize)]
pub(crate) struct Creation {
    pub(crate) db_name: String,
    username: String,
    password: Sensitive,
    statements: Statements,
    expiration: Timestamp,
    /// Whether the default statement of renewals also sets the first expiry time.
    limits_validity: bool,
    /// Time after which the task does nothing.
    deadline: Timestamp,
}

/// Whether a template gives another name each time for the same inputs.
#[derive(Clone, Copy, PartialEq)]
enum Naming {
    Fixed,
    Random,
}

#[derive(JsonSchema, Serialize)]
struct Issued {
    /// Name of the new user.
    username: String,
    /// Password of the new user.
    password: String,
}

impl User {
    fn new(username: String, role_name: &str, role: &Role) -> Self {
        Self {
            username,
            role: role_name.to_owned(),
            db_name: role.db_name.clone(),
            revocation_statements: role.revocation_statements.clone(),
        }
    }

    /// Returns the name of the user's record in [`RESERVED`], which its tasks share. So the task of
    /// a revocation replaces an unfinished creation.
    fn key(&self) -> String {
        let name = format!("{}/{}", self.db_name, self.username);
        format!("user-{}", hex::encode(crypto::hash::sha256(name.as_bytes())))
    }

    /// Returns the role of the user, unless it is deleted or now belongs to another database.
    async fn role(&self, view: &dyn View) -> Result<Option<Role>> {
        Ok(ROLES.get(view, &self.role).await?.filter(|role| role.db_name == self.db_name))
    }
}

impl Leased for User {
    type Engine = DatabaseEngine;

    const KIND: &'static str = "creds";

    fn destination(&self) -> &str {
        &self.db_name
    }

    async fn renew(
        self,
        engine: &DatabaseEngine,
        call: LeaseCall<'_>,
        increment: Duration,
    ) -> Result<LeaseTerms> {
        let view = PeekView(call.view);
        let role = self.role(&view).await?.ok_or_else(|| {
            Error::invalid(format!(
                "could not find role with name {:?} for this database; request a new user",
                self.role
            ))
        })?;
        let connection = Connection::for_role(&view, &self.db_name, &self.role).await?;

        let increment = if increment.is_zero() {
            default_ttl(&role, call.mount.default_ttl)
        } else {
            increment
        };
        let end = after(call.issued, max_ttl(&role, call.mount.max_ttl));
        let expiration = after(after(call.now, increment).min(end), GRACE_TIME);

        if connection.renews_users()? {
            let change = Change {
                action: Action::Renew(expiration),
                user: &self.username,
                statements: &role.renew_statements,
            };
            engine.pools.apply(&self.db_name, &connection, &change).await?;
        }
        Ok(terms(&role, increment))
    }

    async fn revoke(mut self, engine: &DatabaseEngine, call: LeaseCall<'_>) -> Result<()> {
        let view = PeekView(call.view);
        if let Some(role) = self.role(&view).await? {
            self.revocation_statements = role.revocation_statements;
        }
        let connection = CONNECTIONS.get(&view, &self.db_name).await?.ok_or_else(|| {
            let text = format!(
                "failed to find entry for connection with name: {:?}; write it again, or force \
                 the revocation and drop the user {:?} yourself",
                self.db_name, self.username
            );
            Error::new(Code::Upstream, text)
        })?;

        let change = Change {
            action: Action::Drop,
            user: &self.username,
            statements: &self.revocation_statements,
        };
        engine.pools.apply(&self.db_name, &connection, &change).await?;
        if connection.is_external() {
            return Ok(());
        }

        // A creation may still reach the database later, so a task drops the user again.
        let local = call.view.local();
        let key = self.key();
        RESERVED.delete(&local, &key)?;
        add_task(&local, &key, &Task::DropUser(self))
    }
}

pub(crate) fn routes(routes: &mut Routes<DatabaseEngine>) {
    routes.at("creds/:name", "Generates dynamic credentials.").read(issue).writes(Writes::Local);
    routes.lease::<User>();
}

async fn issue(engine: &DatabaseEngine, cx: Context<'_>, input: Named) -> Result<Reply<Issued>> {
    let role = ROLES.get(cx.view, &input.name).await?.ok_or_else(|| roles::unknown(&input.name))?;
    let connection = Connection::for_role(cx.view, &role.db_name, &input.name).await?;
    connection.check_socket(cx.mount)?;
    if connection.is_external() {
        return issue_by_plugin(engine, cx, &input.name, &role, &connection).await;
    }
    // A detached call means that an external plugin served the connection in the first call.
    if cx.memo.is_detached() {
        return Err(Error::new(Code::Upstream, "the connection has changed; retry the request"));
    }
    if role.creation_statements.is_empty() {
        return Err(Error::invalid(
            "empty creation statements; set creation_statements of the role",
        ));
    }

    let password = password::generate(cx.view, role.credential.policy(&connection)).await?;
    let display_name = cx.caller.map_or("", |caller| caller.display_name.as_str());
    let inputs = Inputs { display_name, role_name: &input.name, now: cx.now };
    let user = User::new(connection.new_username(inputs)?, &input.name, &role);
    let naming = if connection.new_username(inputs)? == user.username {
        Naming::Fixed
    } else {
        Naming::Random
    };
    check_unused(engine, cx, &connection, &user, naming).await?;

    let creation = Creation {
        db_name: role.db_name.clone(),
        username: user.username.clone(),
        password: password.clone(),
        statements: role.creation_statements.clone(),
        expiration: first_expiration(cx, &role),
        limits_validity: role.renew_statements.is_empty(),
        deadline: after(cx.now, CREATION_TIME),
    };
    let local = cx.view.local();
    let key = user.key();
    RESERVED.put(&local, &key, &creation.deadline)?;
    add_task(&local, &key, &Task::CreateUser(creation))?;

    let issued = Issued { username: user.username.clone(), password: password.expose().to_owned() };
    Reply::new(&issued)?.awaiting(key).with_lease(&user, terms(&role, role.default_ttl.into()))
}

/// Lets an external plugin create a user. The first call only asks the node for the detached call.
async fn issue_by_plugin(
    engine: &DatabaseEngine,
    cx: Context<'_>,
    role_name: &str,
    role: &Role,
    connection: &Connection,
) -> Result<Reply<Issued>> {
    if !cx.memo.is_detached() {
        return Ok(Reply::pending());
    }

    let password = password::generate(cx.view, role.credential.policy(connection)).await?;
    let order = NewDatabaseUser {
        display_name: cx.caller.map_or("", |caller| caller.display_name.as_str()),
        role: role_name,
        password: password.expose(),
        expiration: first_expiration(cx, role),
        statements: &role.creation_statements.0,
        rollback_statements: &role.rollback_statements.0,
        memo: cx.memo,
    };

    let created = engine.pools.external.create(&role.db_name, connection, order).await;
    // The plugin may still create the user after this call has failed. The node then waits for the
    // name, and revokes that user.
    if let Some(name) = cx.memo.take_late::<String>() {
        let unnamed = User::new(String::new(), role_name, role);
        cx.memo.set_late::<LateSecret>(Box::pin(async move {
            let username = name.await?;
            sdk::lease_data(&User { username, ..unnamed }).map(Some)
        }));
    }

    let username = created?;
    let user = User::new(username.clone(), role_name, role);
    let issued = Issued { username, password: password.expose().to_owned() };
    Reply::new(&issued)?.with_lease(&user, terms(role, role.default_ttl.into()))
}

/// Returns the time after which the database should refuse a new user whose lease is not renewed.
fn first_expiration(cx: Context<'_>, role: &Role) -> Timestamp {
    let ttl = default_ttl(role, cx.mount.default_ttl);
    after(after(cx.now, ttl.min(max_ttl(role, cx.mount.max_ttl))), GRACE_TIME)
}

/// Fails if a user of this name exists or is being created, because the revocation of the new lease
/// would drop that user.
async fn check_unused(
    engine: &DatabaseEngine,
    cx: Context<'_>,
    connection: &Connection,
    user: &User,
    naming: Naming,
) -> Result<()> {
    let reserved = RESERVED.get(&cx.view.local(), &user.key()).await?;
    let lookup = engine.pools.has_user(&user.db_name, connection, &user.username);

    let why = match *cx.once_at(&user.db_name, user.key(), lookup).await? {
        Some(true) => "exists already",
        _ if reserved.is_some_and(|until| until > cx.now) => "is being created already",
        None if naming == Naming::Fixed => {
            "may exist, because the connection cannot read mysql.user"
        }
        Some(false) | None => return Ok(()),
    };
    Err(Error::invalid(format!(
        "the database user {:?} {why}; use the function random in username_template",
        user.username
    )))
}

/// Creates a user, unless an earlier attempt has done so.
pub(crate) async fn create(
    engine: &DatabaseEngine,
    call: BackgroundCall<'_>,
    creation: Creation,
) -> Result<()> {
    if call.now > creation.deadline {
        return Ok(());
    }
    let Creation { db_name, username, password, statements, expiration, limits_validity, .. } =
        creation;
    let connection = Connection::named(&PeekView(call.view), &db_name).await?;
    let action = Action::Create { password: &password, expiration, limits_validity };
    let change = Change { action, user: &username, statements: &statements };
    engine.pools.apply(&db_name, &connection, &change).await
}

/// Drops a user whose creation has reached the database after the revocation.
pub(crate) async fn drop_leftover(
    engine: &DatabaseEngine,
    call: BackgroundCall<'_>,
    user: User,
) -> Result<()> {
    let Some(connection) = CONNECTIONS.get(&PeekView(call.view), &user.db_name).await? else {
        return Ok(());
    };
    let statements = &user.revocation_statements;
    let change = Change { action: Action::DropIfExists, user: &user.username, statements };
    engine.pools.apply(&user.db_name, &connection, &change).await
}

fn terms(role: &Role, ttl: Duration) -> LeaseTerms {
    LeaseTerms { ttl, max_ttl: role.max_ttl.into(), renewable: true, ..LeaseTerms::default() }
}

fn default_ttl(role: &Role, of_mount: Duration) -> Duration {
    if role.default_ttl.0 == 0 { of_mount } else { role.default_ttl.into() }
}

fn max_ttl(role: &Role, of_mount: Duration) -> Duration {
    if role.max_ttl.0 == 0 { of_mount } else { of_mount.min(role.max_ttl.into()) }
}
