//! Detects the servers that are too old to replace or recover data as a command asks.

use client::{ApiRequest, Reason};
use serde_json::Value;
use terminal::{Args, Failure, Outcome};

use crate::session::Session;

/// Checks that the server can honor `-reject-losses`. Call it before sending `request`, which
/// replaces data.
///
/// Older releases ignore that parameter and save nothing. So with the flag, this fails unless the
/// help of the endpoint at `path` lists the parameter.
pub(crate) fn check_saves_first(
    args: &Args,
    session: &Session,
    request: &ApiRequest,
    path: &str,
) -> Outcome {
    // `-output-curl-string` and `-output-policy` must print the main request, and not the one for
    // help.
    session.print_all(std::slice::from_ref(request))?;
    if !args.flags.is("reject-losses") {
        return Ok(());
    }

    let request = ApiRequest::get(path).query("help", "1");
    let help = session.request("Error checking that the server saves its data first", &request)?;

    let schemas = help.member("openapi").and_then(|it| it.pointer("/components/schemas"));
    let mut schemas = schemas.and_then(Value::as_object).into_iter().flatten();
    if schemas.any(|(_, schema)| schema.pointer("/properties/reject_losses").is_some()) {
        return Ok(());
    }

    Err(Failure::remote(
        "The server is too old to save its data first, so its data was not replaced. Upgrade it, \
         or run \"strongroom operator snapshot save\" and leave out -reject-losses.",
    ))
}

/// Explains the error of a server without `snapshot-recover`, which takes the snapshot for JSON.
pub(crate) fn recover_remedy(error: &client::Error) -> Option<&'static str> {
    (error.reason() == Reason::InvalidJson)
        .then_some("\nThe server is too old for this command. Upgrade all nodes first.")
}
