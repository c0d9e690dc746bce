//! The texts for users whom the bindings refuse. Each names the command that ends the refusal.

use logical::Namespace;
use sdk::{Code, Error, MountInfo};

use crate::{
    bindings::{NAMES_MAX, Obstacle},
    directory::Person,
};

/// Writes the texts for one mount. Its path and namespace appear in the commands.
pub(crate) struct Remedies {
    mount: String,
    namespace_flag: String,
}

impl Remedies {
    pub(crate) fn new(namespace: &Namespace, mount: &MountInfo) -> Self {
        Self { mount: mount.path.clone(), namespace_flag: namespace.flag() }
    }

    /// Logs and returns the error for an obstacle.
    pub(crate) fn refuse(&self, person: &Person, obstacle: Obstacle) -> Error {
        let mut owner = None;
        let error = match obstacle {
            Obstacle::Taken { name, owner_dn, may_rebind } => {
                owner = Some(tracing::field::debug(owner_dn));
                Error::new(Code::PermissionDenied, self.taken(&name, may_rebind))
            }
            Obstacle::AliasTaken { alias, owner_dn } => {
                owner = Some(tracing::field::debug(owner_dn));
                Error::new(Code::PermissionDenied, self.alias_taken(&alias))
            }
            Obstacle::TooManyNames { unused } => Error::invalid(format!(
                "an account can have at most {NAMES_MAX} names; an administrator can release an \
                 unused one with \"{}\"",
                self.delete_command("bindings", &unused.unwrap_or_default())
            )),
        };

        tracing::warn!(mount = self.mount, dn = ?person.dn, owner, "refused a user: {}", error.public);
        error
    }

    /// Returns the text for a login name that is bound to another entry.
    fn taken(&self, name: &str, may_rebind: bool) -> String {
        let mut text =
            format!("permission denied: the name {name:?} is bound to another directory entry.");
        if may_rebind {
            let rebind = self.command("write", &[&self.path("rebind"), &username_argument(name)]);
            text += &format!(" If that entry was yours, an administrator can run \"{rebind}\".");
        }
        text += &format!(
            " To give the name to another person, an administrator renames or removes its entity \
             alias and its record in users/, and runs \"{}\".",
            self.delete_command("bindings", name)
        );
        text
    }

    /// Returns the text for an alias that is bound to another entry.
    fn alias_taken(&self, alias: &str) -> String {
        format!(
            "permission denied: the entity alias {alias:?} is bound to another directory entry. If \
             that entry still has this value of userattr, ask for one of your own in the directory. \
             If the value has passed to you, an administrator renames or removes the entity alias, \
             and runs \"{}\".",
            self.delete_command("bindings", alias)
        )
    }

    /// Returns the text for a login that would evade the restrictions of an unbound login name.
    pub(crate) fn unbound_name(&self, name: &str) -> String {
        let path = self.mount.trim_start_matches("auth/").trim_end_matches('/');
        let login = self.command(
            "login",
            &["-method=ldap", &format!("-path={path}"), &username_argument(name)],
        );
        format!(
            "permission denied: your directory entry also has the name {name:?}, which is bound to no \
             entry yet, and whose record in users/ or groups have restrictions. If someone else had \
             the name before you, ask an administrator to remove them. If it has always been yours, \
             log in once under that name with \"{login}\"."
        )
    }

    /// Returns the text for a login that would evade a record in `users/` that does not apply to it.
    pub(crate) fn unused_record(&self, name: &str, used: Option<&String>) -> String {
        let advice =
            used.map_or_else(String::new, |it| format!("add them to that of {it:?}, and "));
        format!(
            "permission denied: your directory entry has the name {name:?}, whose record in users/ \
             has restrictions, but does not apply to this login. An administrator can {advice}run \
             \"{}\". That also lifts them for any other person with this name.",
            self.delete_command("users", name)
        )
    }

    fn path(&self, endpoint: &str) -> String {
        format!("{}{endpoint}", self.mount)
    }

    fn delete_command(&self, folder: &str, name: &str) -> String {
        self.command("delete", &[&self.path(&format!("{folder}/{}", safe_argument(name)))])
    }

    /// Returns a command line of the CLI, with its arguments quoted for a shell.
    fn command(&self, verb: &str, arguments: &[&str]) -> String {
        let mut line = format!("strongroom {verb}{}", self.namespace_flag);
        for argument in arguments {
            // Plain arguments skip `shlex`, which would quote each one that contains `=`.
            let is_plain = argument.chars().all(|it| it.is_alphanumeric() || "-=/@._".contains(it));
            let quoted = shlex::try_quote(argument).unwrap_or_default();
            line.extend([" ", if is_plain { argument } else { &quoted }]);
        }
        line
    }
}

fn username_argument(name: &str) -> String {
    format!("username={}", safe_argument(name))
}

/// Returns a name, or a placeholder if the CLI would read it as a file or as another path. Users may
/// choose their names, and administrators paste the commands into a shell.
fn safe_argument(name: &str) -> &str {
    let is_safe = name.starts_with(char::is_alphanumeric)
        && !name.ends_with('/')
        && logical::path::check("name", name).is_ok();
    if is_safe { name } else { "NAME" }
}
