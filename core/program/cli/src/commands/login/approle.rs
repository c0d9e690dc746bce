//! `login -method=approle`.

use super::{Method, attempt};

pub(super) const METHOD: Method = Method {
    name: "approle",
    help: "Logs in with a role ID and, if the role requires one, a secret ID.

    $ strongroom login -method=approle role_id=@role-id secret_id=@secret-id

Arguments:

    role_id=ID      The role ID.
    secret_id=ID    A secret ID of the role. @FILE reads a file, and - standard input.
    mount=PATH      The path of the auth method, like -path.",
    login: attempt::with_fields,
};
