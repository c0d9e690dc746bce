//! `login -method=jwt`.

use super::{Method, attempt};

pub(super) const METHOD: Method = Method {
    name: "jwt",
    help: "Logs in with a JWT issued by another service.\n\n    \
           $ strongroom login -method=jwt role=app jwt=@token\n\n\
           jwt=<string>\n    The token. \"@FILE\" reads a file, and \"-\" standard input.\n\n\
           role=<string>\n    A role of type jwt. The default is the mount's default_role.",
    login: attempt::with_fields,
};
