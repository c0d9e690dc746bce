//! The trait of secrets engines and auth methods.

use logical::{BackgroundCall, Call, Flag, LoginAttempt, Operation, RecoveryRules, Result, View};
use serde::Serialize;

use crate::{Nothing, Reply, Routes, encode};

/// A secrets engine or an auth method. Each mount has one value of this type.
///
/// The value holds no stored state: another node may have changed the storage. A handler reads what
/// it needs from its view, with `get_parsed` if parsing is expensive.
pub trait Engine: Send + Sync + Sized + 'static {
    /// What the engine does, in a few sentences for `path-help`.
    const HELP: &'static str;

    /// The flags that all endpoints have. An engine whose answers never depend on the node names
    /// [`Flag::OnStandbys`] here.
    const FLAGS: &'static [Flag] = &[];

    /// Whether logins use roles, which [`login_role`](Self::login_role) finds.
    const HAS_LOGIN_ROLES: bool = false;

    /// The field of a login's session that names its user or role. An auth method sets it if
    /// [removals](crate::removals) revoke its tokens.
    const LOGIN_OWNER: Option<&'static str> = None;

    /// Whether [`periodic`](Self::periodic) runs every 5 s. It must then ask no other system.
    const HAS_SHORT_PERIOD: bool = false;

    /// The values that handlers assume for named segments that a path lacks. They complete the paths
    /// of twins, such as `issuer/default/sign-verbatim` for `sign-verbatim`.
    const SEGMENT_DEFAULTS: &'static [(&'static str, &'static str)] = &[];

    /// Whether a last segment `:name*` that ends in a slash is a folder, and never names an object.
    const HAS_FOLDERS: bool = false;

    /// Whether the engine has the routes of KV version 2, such as `data/` and `destroy/`. A `deny`
    /// for a secret then covers several of them.
    const HAS_KV_ROUTES: bool = false;

    /// How a mount is recovered from a snapshot.
    const RECOVERY: RecoveryRules = RecoveryRules::DEFAULT;

    /// Whether all tasks free space. They may then use the disk space that a full storage backend
    /// keeps in reserve.
    const TASKS_FREE_SPACE: bool = false;

    /// The warning for a deletion that has found nothing to delete. Auth methods always warn.
    const IF_ABSENT: Option<&'static str> = None;

    /// The credentials that the engine rotates in other systems. A restore warns if it discards one.
    const ROTATED_CREDENTIALS: &'static [logical::RotatedCredential] = &[];

    /// Declares the endpoints. The first pattern that matches a path handles the request. This
    /// function runs once in the life of the server.
    fn routes(routes: &mut Routes<Self>);

    /// Returns the stored name of the role that a login would use, for the quotas of roles. The
    /// function checks no credentials and asks no other system. The default is the parameter `role`.
    fn login_role(
        &self,
        login: LoginAttempt<'_>,
    ) -> impl Future<Output = Result<Option<String>>> + Send {
        std::future::ready(Ok(Self::HAS_LOGIN_ROLES.then(|| login.role_parameter()).flatten()))
    }

    /// Returns the names under which an auth method keeps the lockout and the tokens of the user
    /// who logs in as `name`. The canonical name comes first. The list is empty if the method uses
    /// names exactly as clients write them.
    fn user_names(
        &self,
        view: &dyn View,
        name: &str,
    ) -> impl Future<Output = Result<Vec<String>>> + Send {
        let _ = (view, name);
        async { Ok(Vec::new()) }
    }

    /// Does regular maintenance. The active node calls this about once a minute for each mount.
    fn periodic(&self, call: BackgroundCall<'_>) -> impl Future<Output = Result<()>> + Send {
        let _ = call;
        async { Ok(()) }
    }

    /// Returns a name for the system that an encoded task calls, if the mount has several. Each name
    /// gets its own queue. The function only reads `view`.
    fn task_destination(
        &self,
        task: &[u8],
        view: &dyn View,
    ) -> impl Future<Output = Result<Option<String>>> + Send {
        let _ = (task, view);
        async { Ok(None) }
    }

    /// Fails if a task would replace or delete a credential that others use. This runs before the commit
    /// of a write that awaits the task, or else before the task runs in the background. The engine must
    /// declare [`ROTATED_CREDENTIALS`](Self::ROTATED_CREDENTIALS).
    fn check_rotation(
        check: logical::RotationCheck<'_>,
    ) -> impl Future<Output = Result<logical::RotationWarnings>> + Send {
        let _ = check;
        async { Ok(logical::RotationWarnings::default()) }
    }

    /// Returns the state of each external plugin that the mount uses. Must not block.
    fn plugin_states(&self) -> Vec<logical::PluginState> {
        Vec::new()
    }

    /// Returns what the mount needs from its node, so that other nodes can check it before a failover.
    /// The function only reads `view`.
    fn dependencies(
        &self,
        view: &dyn View,
        mount: &logical::MountInfo,
    ) -> impl Future<Output = Result<Vec<logical::Dependency>>> + Send {
        let _ = (view, mount);
        async { Ok(Vec::new()) }
    }

    /// Ends the connections to other systems. The node calls this when the mount is removed or
    /// opened anew, and when the node stops being active.
    fn close(&self) -> impl Future<Output = ()> + Send {
        async {}
    }

    /// Reports whether a request needs `sudo` although its endpoint does not always need it.
    fn needs_sudo(path: &str, operation: Operation) -> bool {
        let _ = (path, operation);
        false
    }

    /// Fails if a policy denies the object in the path under another name, which only the engine
    /// knows. This runs before each handler, if the caller has a rule with `deny`.
    fn check_other_names(call: Call<'_>) -> impl Future<Output = Result<()>> + Send {
        let _ = call;
        async { Ok(()) }
    }

    /// Reports whether a path acts on one object that has several names. The checks of these names then
    /// also apply the parameter constraints and wrapping limits of their rules.
    fn has_other_names(_path: &str) -> bool {
        false
    }

    /// Returns the parameters of a request that only name its object. The rules for the
    /// [other names](Self::has_other_names) of the object need not list them.
    fn selectors(_path: &str, _data: &logical::Data) -> &'static [&'static str] {
        &[]
    }

    /// Answers an authorized request before its endpoint is looked up, for a rule that holds for
    /// many endpoints. `None` passes the request on.
    fn intercept(call: &Call<'_>) -> Option<Result<Reply<Nothing>>> {
        let _ = call;
        None
    }
}

/// Stores a task for the handler that was declared with [`Routes::task`]. The node runs the task
/// after the commit, and repeats it until it succeeds, also after a restart or a failover.
///
/// Use tasks to change other systems, and for writes that do not fit into one commit. `name` is a
/// single key segment. An open task with the same name is replaced.
pub fn add_task<T: Serialize>(view: &dyn View, name: &str, task: &T) -> Result<()> {
    view.add_intent(name, encode(name, task)?)
}
