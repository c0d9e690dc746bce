//! Tests of the two ways to find the password in a URL.

use super::{ConnectionString, Escaping, parse};

/// Returns the parts of a URL that are not empty, or `malformed`.
fn parts(text: &str, escaping: Escaping) -> String {
    let Some(ConnectionString::Url(url)) = parse(text, escaping) else { return "malformed".into() };
    let all = url.parts().into_iter().chain(url.query.iter().copied());
    let given = all.filter(|(_, value)| !value.is_empty());
    given.map(|(name, value)| format!("{name}={value}")).collect::<Vec<_>>().join(" ")
}

#[test]
fn most_urls_have_one_meaning() {
    for (text, expected) in [
        ("postgresql://u:p%2F@h:1/d?a=b&", "user=u password=p%2F host=h port=1 dbname=d a=b"),
        ("postgres://u@v:p@q@a,[::1]:2", "user=u@v password=p@q host=a,::1 port=,2"),
        ("postgres://h/d?user=u@v", "host=h dbname=d user=u@v"),
        ("postgres://u@h/d?a=b@c", "user=u host=h dbname=d a=b@c"),
        ("postgres://h?a", "malformed"),
        ("postgres://[::1", "malformed"),
    ] {
        assert_eq!(parts(text, Escaping::Required), expected, "{text}");
        assert_eq!(parts(text, Escaping::Optional), expected, "{text}");
    }
}

#[test]
fn escaping_decides_where_a_password_ends() {
    for (text, required, optional) in [
        ("postgres://a:1/b@c", "malformed", "user=a password=1/b host=c"),
        (
            "postgres://a:1/b?c=d@e",
            "host=a port=1 dbname=b c=d@e",
            "user=a password=1/b?c=d host=e",
        ),
    ] {
        assert_eq!(parts(text, Escaping::Required), required, "{text}");
        assert_eq!(parts(text, Escaping::Optional), optional, "{text}");
    }
}
