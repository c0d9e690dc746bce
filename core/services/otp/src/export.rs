//! A key in the forms that authenticator apps read.

use base64::{Engine as _, prelude::BASE64_STANDARD};
use sdk::{Context, JsonSchema, Result};
use serde::Serialize;

use crate::{Key, barcode, otpauth};

/// Maximum width of a QR code, in pixels.
pub const QR_SIZE_MAX: u16 = 2048;

/// A key for an authenticator app.
#[derive(JsonSchema, Serialize)]
pub struct Exported {
    /// The key with its settings, as an otpauth URL.
    url: String,
    /// The URL as a QR code: a PNG image in base64.
    #[serde(skip_serializing_if = "Option::is_none")]
    barcode: Option<String>,
}

impl Exported {
    /// Exports a key with a QR code of `size` pixels, or without one if that is 0.
    pub async fn new(cx: Context<'_>, key: &Key, size: u16) -> Result<Self> {
        let url = otpauth::format(&key.settings, &key.key);
        let mut exported = Self { url: url.expose().to_owned(), barcode: None };
        if size > 0 {
            let image = cx.compute((url, size), |(url, size)| barcode::png(url.expose(), *size));
            exported.barcode = Some(BASE64_STANDARD.encode(image.await?.as_slice()));
        }
        Ok(exported)
    }

    /// Replaces a missing QR code by an empty text, as Vault does for MFA.
    #[must_use]
    pub fn with_barcode_field(self) -> Self {
        Self { barcode: Some(self.barcode.unwrap_or_default()), ..self }
    }
}
