//! `sys/wrapping`: stores responses behind single-use tokens, and returns them.

use logical::{Call, Error, Field, FieldType, Fields, Operation, Path, PathAuth, Response, Result};
use serde_json::json;

use crate::{Services, unwrapped};

const TOKEN_FIELDS: &[Field] =
    &[Field::new("token", FieldType::String, "Wrapping token. Default: the token of the request.")];

pub(crate) fn paths() -> Vec<Path<Services>> {
    vec![
        Path::new("wrapping/wrap")
            .free_form()
            .help("Wraps the parameters of the request.")
            .on(Operation::Update, |_, call, _| Box::pin(async move { wrap(&call) })),
        Path::new("wrapping/unwrap")
            .fields(TOKEN_FIELDS)
            .taking_wrapping_token()
            .help("Returns a wrapped response. The wrapping token becomes invalid.")
            .on(Operation::Read, |sys, call, fields| Box::pin(unwrap(sys, call, fields)))
            .on(Operation::Update, |sys, call, fields| Box::pin(unwrap(sys, call, fields))),
        Path::new("wrapping/lookup")
            .fields(TOKEN_FIELDS)
            .taking_wrapping_token()
            .auth(PathAuth::None)
            .help("Returns the path and creation time of a wrapped response.")
            .on(Operation::Read, |sys, call, fields| Box::pin(lookup(sys, call, fields)))
            .on(Operation::Update, |sys, call, fields| Box::pin(lookup(sys, call, fields))),
        Path::new("wrapping/pubkey")
            .auth(PathAuth::None)
            .help("Returns the public key that verifies wrapping tokens in JWT format.")
            .on(Operation::Read, |sys, _, _| Box::pin(async { Ok(public_key(sys)) })),
        Path::new("wrapping/rewrap")
            .fields(TOKEN_FIELDS)
            .taking_wrapping_token()
            .help("Moves a wrapped response to a new wrapping token.")
            .on(Operation::Read, |sys, call, fields| Box::pin(rewrap(sys, call, fields)))
            .on(Operation::Update, |sys, call, fields| Box::pin(rewrap(sys, call, fields))),
    ]
}

/// Returns the wrapping token: the parameter `token`, or else the token of the request.
fn token<'a>(call: &'a Call<'_>, fields: &'a Fields) -> &'a str {
    match fields.str("token") {
        "" => call.request.token.as_ref().map_or("", |token| token.expose()),
        token => token,
    }
}

fn wrap(call: &Call<'_>) -> Result<Response> {
    if call.request.wrap.is_none() {
        return Err(Error::invalid("endpoint requires response wrapping to be used"));
    }
    Ok(Response::data(call.request.data.clone()))
}

async fn unwrap(sys: &Services, call: Call<'_>, fields: Fields) -> Result<Response> {
    let token = token(&call, &fields);
    let body = sys.wrapping.unwrap(call.view, token, call.now).await?;
    Ok(unwrapped::response(&body))
}

async fn lookup(sys: &Services, call: Call<'_>, fields: Fields) -> Result<Response> {
    let token = token(&call, &fields);
    sys.wrapping.validate(call.view, token, call.now).await?;
    let info = sys.wrapping.lookup(call.view, token, call.now).await?;
    Ok(Response { audit_plain: &["creation_time"], ..Response::data(info.data()) })
}

fn public_key(sys: &Services) -> Response {
    let point = sys.wrapping.public_point();
    Response::json(json!({ "jwt_curve": "p521", "jwt_x": point.x, "jwt_y": point.y }))
}

async fn rewrap(sys: &Services, call: Call<'_>, fields: Fields) -> Result<Response> {
    let token = token(&call, &fields);
    let info = sys.wrapping.rewrap(call.view, token, call.now).await?;
    Ok(Response { wrap_info: Some(Box::new(info)), ..Response::none() })
}
