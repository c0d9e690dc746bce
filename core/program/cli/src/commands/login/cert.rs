//! `login -method=cert`.

use super::{Method, attempt};

pub(super) const METHOD: Method = Method {
    name: "cert",
    help: "Logs in with a TLS client certificate. Pass it with -client-cert and -client-key.

    $ strongroom login -method=cert -client-cert=cert.pem -client-key=key.pem

Arguments:

    name=ROLE     The role. The default is the first role that matches the certificate.
    mount=PATH    The path of the auth method, like -path.",
    login: attempt::with_fields,
};
