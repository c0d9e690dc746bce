//! `login -method=radius`.

use super::{Method, attempt};

pub(super) const METHOD: Method = Method {
    name: "radius",
    help: "Logs in with a RADIUS username and password. Prompts for the password if omitted.\n\n    \
         $ strongroom login -method=radius username=me",
    login: attempt::with_password,
};
