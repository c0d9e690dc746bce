//! `login -method=userpass`.

use super::{Method, attempt};

pub(super) const METHOD: Method = Method {
    name: "userpass",
    help: "Logs in with a username and password.

    $ strongroom login -method=userpass username=me

Arguments:

    username=NAME    The username. The default is LOGNAME or USER.
    password=TEXT    The password. The command asks for it if it is not given.
    mount=PATH       The path of the auth method, like -path.",
    login: attempt::with_password,
};
