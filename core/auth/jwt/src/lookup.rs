//! Finds the values of the claims that a role names.

use jose::Claims;
use serde_json::Value;

/// Returns a claim by its name, or by a JSON pointer if `name` begins with a slash.
pub(crate) fn find<'a>(claims: &'a Claims, name: &str) -> Option<&'a Value> {
    let value = match name.strip_prefix('/') {
        None => claims.0.get(name),
        Some(pointer) => {
            let (first, rest) = pointer.split_at(pointer.find('/').unwrap_or(pointer.len()));
            // In a JSON pointer, `~1` stands for `/`, and `~0` for `~` (RFC 6901).
            claims.0.get(&first.replace("~1", "/").replace("~0", "~"))?.pointer(rest)
        }
    };
    value.filter(|value| !value.is_null())
}

/// Returns the items of a list, or else the single value.
pub(crate) fn items(value: &Value) -> &[Value] {
    value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice)
}
