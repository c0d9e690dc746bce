//! The files of the web UI, embedded in the program. The crate `api` serves them.
//!
//! The files come from `dist/`, which `build.mjs` generates from the TypeScript in `web/`.

use std::{borrow::Cow, io::Write, sync::OnceLock};

use flate2::{Compression, write::GzEncoder};
use sha2::{Digest, Sha256};

/// Content security policy under which the UI runs.
pub const CONTENT_SECURITY_POLICY: &str = "default-src 'none'; script-src 'self'; \
    style-src 'self'; img-src 'self' data:; connect-src 'self'; base-uri 'none'; \
    form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; \
    trusted-types 'none'";

/// Maximum number of folders between `/ui/` and a page. The limit bounds the memory for pages.
const DEPTH_MAX: usize = 16;

const INDEX: &str = include_str!("../dist/index.html");

/// Name, media type and content of the files to which the page refers.
static ASSETS: [(&str, &str, &[u8]); 3] = [
    ("app.js", "text/javascript; charset=utf-8", include_bytes!("../dist/app.js")),
    ("app.css", "text/css; charset=utf-8", include_bytes!("../dist/app.css")),
    ("icon.svg", "image/svg+xml", include_bytes!("../dist/icon.svg")),
];

/// A file of the UI.
#[derive(Debug)]
pub struct File {
    /// Value of the header `Content-Type`.
    pub media_type: &'static str,
    /// Value of the header `ETag`. The tag is weak, because both encodings have it.
    pub etag: String,
    content: Cow<'static, [u8]>,
    gzip: OnceLock<Option<Vec<u8>>>,
}

impl File {
    fn new(media_type: &'static str, content: Cow<'static, [u8]>) -> Self {
        let etag = format!("W/\"{:.32}\"", hex::encode(Sha256::digest(&content)));
        Self { media_type, etag, content, gzip: OnceLock::new() }
    }

    /// Returns the uncompressed content.
    pub fn content(&self) -> &[u8] {
        &self.content
    }

    /// Returns the content in the format gzip. The first call compresses it, which takes some
    /// milliseconds.
    pub fn gzip(&self) -> Option<&[u8]> {
        let compress = || {
            let mut encoder = GzEncoder::new(Vec::new(), Compression::best());
            encoder.write_all(&self.content).and_then(|()| encoder.finish()).ok()
        };
        self.gzip.get_or_init(compress).as_deref()
    }
}

/// Returns the file for the part of a URL path after `/ui/`, which must not be percent-decoded.
///
/// Each path that names no asset gets the page, because identity providers send browsers to paths
/// such as `vault/auth/oidc/oidc/callback`. Returns `None` for a path with too many folders.
pub fn find(path: &str) -> Option<&'static File> {
    static FILES: [OnceLock<File>; 3] = [const { OnceLock::new() }; 3];
    static PAGES: [OnceLock<File>; DEPTH_MAX + 1] = [const { OnceLock::new() }; DEPTH_MAX + 1];
    let asset = ASSETS.iter().zip(&FILES).find(|((name, ..), _)| *name == path);
    if let Some(((_, media_type, content), file)) = asset {
        return Some(file.get_or_init(|| File::new(media_type, Cow::Borrowed(content))));
    }
    let depth = path.matches('/').count();
    Some(PAGES.get(depth)?.get_or_init(|| page(depth)))
}

/// Returns the page for a URL that is `depth` folders below `/ui/`. Its references are relative,
/// because the server does not know the path prefix of a proxy.
fn page(depth: usize) -> File {
    let mut text = INDEX.to_owned();
    if depth > 0 {
        for (name, ..) in &ASSETS {
            text = text.replace(&format!("./{name}"), &format!("{}{name}", "../".repeat(depth)));
        }
    }
    File::new("text/html; charset=utf-8", Cow::Owned(text.into_bytes()))
}

#[cfg(test)]
mod tests;
