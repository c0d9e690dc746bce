//! The token with which the seal calls the transit server.

use http::HeaderValue;
use plugin_api::{Result, Settings, settings::invalid};
use watched::{Credential, Watched};

/// Maximum length of a token. Batch tokens with much metadata have a few KiB.
const TOKEN_BYTES_MAX: usize = 16 << 10;

/// The seal's token as the value of a header.
pub(crate) type Token = Watched<HeaderValue>;

/// Reads the setting `token`. Fails if its source has no token.
pub(crate) fn take(
    settings: &mut Settings,
    environment: &dyn Fn(&str) -> Option<String>,
) -> Result<Option<Token>> {
    let Some(token) = Credential::take(settings, "token", environment)? else { return Ok(None) };
    Watched::new(move |files| header(token.read(files).expose().trim())).map(Some)
}

/// Converts a token to a header value that debug output hides.
fn header(text: &str) -> Result<HeaderValue> {
    let is_token = (1..=TOKEN_BYTES_MAX).contains(&text.len())
        && text.bytes().all(|byte| byte.is_ascii_graphic());
    let mut header = match HeaderValue::from_str(text) {
        Ok(header) if is_token => header,
        _ => return invalid("token", "must contain a token and nothing else"),
    };

    header.set_sensitive(true);
    Ok(header)
}
