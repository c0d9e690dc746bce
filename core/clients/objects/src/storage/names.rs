//! The names of objects for storage keys. This is a stored format.
//!
//! A key is the name of its object, as in Vault, with two exceptions:
//!
//! - A segment that a service would change, refuse or list out of order is *escaped*: it begins with
//!   `!!`, and has `!XX` for each byte of a special character. The other names with `!!` belong to
//!   the storage itself.
//! - In [`Layout::Marked`], each folder ends in `.~`.

use object_store::path::Path;

/// Maximum length of an object's name in all three services.
pub(super) const NAME_BYTES_MAX: usize = 1024;
/// Maximum number of segments in the name of an Azure blob.
const SEGMENTS_MAX: usize = 254;
/// Start of an escaped segment.
pub(super) const ESCAPED: &str = "!!";
/// End of a marked folder. Among segments that are not escaped, it sorts exactly like `/`.
const MARK: &str = ".~";

/// The rules for names in a bucket.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(super) enum Layout {
    /// Vault's names, for GCS and for data that Vault has written to S3.
    Plain,
    /// Vault's names. Azure drops final dots, takes `\` for `/`, and may sort by UTF-16.
    Azure,
    /// Names for S3. Services on a file system, such as SeaweedFS, lose the object `a` when they get
    /// `a/b`, and sort the folder `a/` before `a-b`. A mark at each folder avoids both.
    Marked,
}

/// The conversion between storage keys and the names of objects in one bucket.
pub(super) struct Names {
    root: String,
    layout: Layout,
}

impl Names {
    pub(super) fn new(root: &str, layout: Layout) -> Self {
        Self { root: root.to_owned(), layout }
    }

    /// Returns the length up to which each key without an escaped segment has an object.
    pub(super) fn key_bytes_max(&self) -> usize {
        let room = NAME_BYTES_MAX - self.root.len();
        // A key can have a segment for every two bytes. Azure limits the number of segments, and a
        // mark adds two bytes to each.
        match self.layout {
            Layout::Plain => room,
            Layout::Azure => room.min(2 * (SEGMENTS_MAX - self.root.matches('/').count())),
            Layout::Marked => room / 2,
        }
    }

    /// Returns an object of the storage itself. No key has this object, and no listing shows it.
    pub(super) fn internal(&self, name: &str) -> Path {
        Path::parse(format!("{}{ESCAPED}{name}", self.root)).unwrap_or_default()
    }

    /// Returns the object of a key, or `None` if its name is too long.
    pub(super) fn object(&self, key: &str) -> Option<Path> {
        let (prefix, leaf) = key.split_at(key.rfind('/').map_or(0, |slash| slash + 1));
        let name = self.folder(prefix) + &self.encode(leaf);
        Path::parse(&name).ok().filter(|_| name.len() <= NAME_BYTES_MAX)
    }

    /// Returns the start of the names of all objects in a folder. `prefix` is empty or ends in `/`.
    pub(super) fn folder(&self, prefix: &str) -> String {
        let mut name = self.root.clone();
        for segment in prefix.split_terminator('/') {
            name.extend([self.encode(segment).as_str(), self.mark(), "/"]);
        }
        name
    }

    /// Returns the entry of a listing for the last segment of an object or a folder. Returns `None`
    /// if the segment belongs to no key.
    pub(super) fn child(&self, stored: &str, is_folder: bool) -> Option<String> {
        let stored = if is_folder { stored.strip_suffix(self.mark())? } else { stored };
        let segment = match stored.strip_prefix(ESCAPED) {
            Some(escaped) => unescape(escaped).filter(|it| self.encode(it) == stored)?,
            None => stored.to_owned(),
        };
        (!segment.is_empty()).then(|| if is_folder { segment + "/" } else { segment })
    }

    /// Returns a prefix of `after` from which a listing can start. The objects of all later names
    /// sort after this prefix, except the escaped ones.
    pub(super) fn lower_bound<'a>(&self, after: &'a str) -> &'a str {
        let segment = after.split('/').next().unwrap_or_default();
        let end = self.first_special(segment).unwrap_or(segment.len());

        // MinIO rejects a listing that starts after the segment `.` or `..`.
        segment.get(..end).unwrap_or_default().trim_end_matches('.')
    }

    fn mark(&self) -> &'static str {
        if self.layout == Layout::Marked { MARK } else { "" }
    }

    /// Returns the position of the first character for which a segment must be escaped.
    fn first_special(&self, segment: &str) -> Option<usize> {
        let following = segment.chars().skip(1).map(Some).chain([None]);

        for ((position, c), next) in segment.char_indices().zip(following) {
            if self.is_special(c, next) {
                return Some(position);
            }
        }
        None
    }

    /// Reports whether a segment must be escaped if it has the character `c` before `next`.
    fn is_special(&self, c: char, next: Option<char>) -> bool {
        match (self.layout, c) {
            // XML cannot contain these characters.
            (_, '\u{fffe}' | '\u{ffff}') => true,
            (Layout::Azure | Layout::Marked, '\\') | (Layout::Azure, '\u{e000}'..) => true,
            (Layout::Azure, '.') => next.is_none(),
            // Such a segment would look like a marked folder, or sort after it.
            (Layout::Marked, '.') => next.is_some_and(|next| next >= '~'),
            _ => c.is_control(),
        }
    }

    /// Returns the stored form of a segment, which is escaped if necessary.
    fn encode(&self, segment: &str) -> String {
        if !segment.starts_with(ESCAPED) && self.first_special(segment).is_none() {
            return segment.to_owned();
        }

        let mut name = ESCAPED.to_owned();
        for c in segment.chars() {
            if c.is_control() || matches!(c, '!' | '.' | '\\' | '\u{e000}'..) {
                name.extend(c.to_string().bytes().map(|byte| format!("!{byte:02X}")));
            } else {
                name.push(c);
            }
        }
        name
    }
}

/// Replaces each `!XX` with its byte. Returns `None` if the text is malformed.
fn unescape(text: &str) -> Option<String> {
    let mut parts = text.split('!');
    let mut bytes = parts.next()?.as_bytes().to_vec();

    for part in parts {
        let (digits, rest) = part.split_at_checked(2)?;
        bytes.push(u8::from_str_radix(digits, 16).ok()?);
        bytes.extend_from_slice(rest.as_bytes());
    }
    String::from_utf8(bytes).ok()
}
