//! `token revoke -entity`: revokes all tokens of an entity.

use client::ApiRequest;
use serde::Deserialize;
use serde_json::{Value, json};
use terminal::{Args, Failure, Outcome, out, show};

use crate::session::Session;

/// One page of the response of `auth/token/revoke-entity`.
#[derive(Deserialize)]
struct RevokedPage {
    entity_id: String,
    entity_name: String,
    tokens: Vec<RevokedToken>,
    /// Value of `after` for the next request; empty on the last page.
    next: String,
}

#[derive(Deserialize)]
struct RevokedToken {
    accessor: String,
    display_name: String,
    path: String,
}

pub(super) fn revoke(args: &Args, entity: &str) -> Outcome {
    let flags = &args.flags;
    if !args.arguments.is_empty() || flags.is("self") || flags.is("accessor") || flags.has("mode") {
        let text = "-entity cannot be used with an argument, -self, -accessor or -mode";
        return Err(Failure::local(text));
    }
    if entity.is_empty() {
        return Err(Failure::local("-entity is empty; give the name or ID of an entity"));
    }

    let session = Session::open(args)?;
    let dry_run = flags.is("dry-run");
    let mut context = "Error revoking the entity's tokens";
    let mut after = String::new();
    let mut count = 0;

    let RevokedPage { entity_id, entity_name, .. } = loop {
        let body = json!({ "entity": entity, "dry_run": dry_run, "after": after });
        let page = request_page(&session, context, body)?;

        count += page.tokens.len();
        for RevokedToken { accessor, display_name, path } in &page.tokens {
            // The holder may have chosen these names, so they must not control the terminal.
            out::line(&format!(
                "{accessor}  {}  {}",
                display_name.escape_debug(),
                path.escape_debug()
            ));
        }

        if page.next.is_empty() {
            break page;
        }
        after = page.next;
        context = "Error before all tokens were examined, so run the command again";
    };

    let result = if dry_run { "Dry run: would revoke" } else { "Success! Revoked" };
    out::line(&format!(
        "{result} {count} token(s) of entity {entity_name:?} ({entity_id}), and their child tokens"
    ));
    Ok(())
}

fn request_page(session: &Session, context: &str, body: Value) -> Outcome<RevokedPage> {
    let reply = session.request(context, &ApiRequest::put("auth/token/revoke-entity", body))?;

    serde_json::from_value(Value::Object(show::data(&reply))).map_err(|_| {
        Failure::remote("The response is unreadable, so tokens may remain. Leave out -wrap-ttl.")
    })
}
