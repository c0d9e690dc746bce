//! Tests of valid and invalid paths of secrets.

use super::{PATH_BYTES_MAX, folder, secret, writable};

fn check(path: &str, secret: Option<&str>, below: Option<&str>) {
    assert_eq!(writable(path).ok(), secret, "{path:?} as a secret");
    assert_eq!(folder(path).ok().as_deref(), below, "{path:?} as a folder");
}

#[test]
fn invalid_paths_are_rejected() {
    check("a", Some("a"), Some("a/"));
    check("a/b", Some("a/b"), Some("a/b/"));
    check("a..b", Some("a..b"), Some("a..b/"));
    check("a/", None, Some("a/"));
    check("", None, Some(""));
    check("/", None, Some(""));
    check("/a", None, None);
    check("a//b", None, None);
    check("a//", None, None);
    check("a/./b", None, None);
    check("..", None, None);
    check("a\0b", None, None);
}

#[test]
fn path_length_is_limited() {
    let longest = "x".repeat(PATH_BYTES_MAX);
    assert_eq!(writable(&longest).ok(), Some(longest.as_str()));
    let longer = "x".repeat(PATH_BYTES_MAX + 1);
    assert!(writable(&longer).is_err());
    assert!(folder(&longer).is_err());
}

#[test]
fn folder_paths_name_no_secret() {
    assert_eq!(secret("a/").ok(), Some(None));
    assert_eq!(secret("").ok(), Some(None));
    assert!(secret("a//b").is_err());
}
