//! The rotation of the password with which the engine logs in. Afterwards, nobody else knows it.
//!
//! The new password is stored before a task sets it. Logins try each password that the database may
//! have. So neither a crash nor a delayed SQL statement can lock the engine out.

use sdk::{BackgroundCall, Code, Context, Error, Reply, Result, Routes, Sensitive, add_task};

use crate::{
    DatabaseEngine, Named, Task,
    change::{Action, Change},
    connection::{CONNECTIONS, Connection},
    details::given,
    external::LoginSettings,
    password,
};

/// Maximum number of stored passwords that rotations have sent to the database.
const SENT_MAX: usize = 4;

pub(crate) fn routes(routes: &mut Routes<DatabaseEngine>) {
    routes.at("rotate-root/:name", "Rotates a connection's root credentials.").write(start);
}

/// Stores a new password and the task that sets it. The response waits for that task.
async fn start(engine: &DatabaseEngine, cx: Context<'_>, input: Named) -> Result<Reply> {
    let mut connection = Connection::named(cx.view, &input.name).await?;
    // This fails if the connection's password cannot be rotated.
    own_user(&connection)?;

    // Find the password that the database has now. A rerun of the handler reuses the result.
    let login = engine.pools.working_password(&connection);
    let working = cx.once_at(cx.path, LoginSettings::of(&connection)?, login).await?;
    if let Some(unfinished) = connection.next_password.take() {
        remember_sent_password(&mut connection, unfinished);
    }
    // Many failed rotations must not push the valid password out of the list.
    if *working != connection.details.password {
        remember_sent_password(&mut connection, Sensitive::clone(&working));
    }

    let next = password::generate(cx.view, &connection.settings.password_policy).await?;
    connection.next_password = Some(next);
    CONNECTIONS.put(cx.view, &input.name, &connection)?;

    let task = format!("root-{}", input.name);
    add_task(cx.view, &task, &Task::RotateRoot(input.name))?;
    Ok(Reply::none().awaiting(task))
}

/// Sets the password in the database, and then makes it the password of the connection.
pub(crate) async fn finish(
    engine: &DatabaseEngine,
    call: BackgroundCall<'_>,
    name: &str,
) -> Result<()> {
    let Some(mut connection) = CONNECTIONS.get(call.view, name).await? else { return Ok(()) };
    let current = &connection.details.password;
    // After a failover, the task runs again and sets the same password. This undoes a delayed
    // statement of the previous active node.
    let rotated = connection.sent_passwords.iter().find(|sent| *sent == current);
    let Some(next) = connection.next_password.as_ref().or(rotated).cloned() else { return Ok(()) };
    let Ok(user) = own_user(&connection) else { return Ok(()) };

    let statements = &connection.settings.root_rotation_statements;
    let change = Change { action: Action::SetPassword(&next), user, statements };
    engine.pools.apply(name, &connection, &change).await?;
    if connection.next_password.take().is_none() {
        return Ok(());
    }

    connection.details.password = next.clone();
    // The new password must work by itself, because the operator's statements may not have set it.
    engine.pools.working_password(&connection.with_current_password_only()).await.map_err(|error| {
        let text = format!(
            "the new password of config/{name} does not work, so the previous one is kept; check \
             root_rotation_statements: {error}"
        );
        Error::new(Code::Upstream, text)
    })?;

    remember_sent_password(&mut connection, next);
    CONNECTIONS.put(call.view, name, &connection)
}

/// Records a password that the database may have received.
pub(crate) fn remember_sent_password(connection: &mut Connection, password: Sensitive) {
    connection.sent_passwords.retain(|sent| *sent != password);
    connection.sent_passwords.insert(0, password);
    connection.sent_passwords.truncate(SENT_MAX);
}

/// Returns the user whose password is rotated. Fails if logins would not use the new password.
fn own_user(connection: &Connection) -> Result<&str> {
    let user = given(&connection.details.username)
        .ok_or_else(|| refuse("no username in configuration; set username and password"))?;
    if connection.is_external() && connection.details.password.expose().is_empty() {
        return Err(refuse("no password in configuration; set username and password"));
    }

    let has_fixed_login = if connection.is_external() {
        connection.ignores_password()
    } else {
        let address = connection.address()?;
        address.has_own_password() || address.has_other_user(user)
    };
    if has_fixed_login {
        return Err(refuse("connection_url must log in with {{username}} and {{password}}"));
    }
    Ok(user)
}

fn refuse(why: &str) -> Error {
    Error::invalid(format!("unable to rotate root credentials: {why}"))
}
