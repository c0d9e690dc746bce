//! The rule for a URL without TLS beside a CA or a client certificate.
//!
//! Whoever writes a certificate expects TLS, so the two contradict each other. Callers do not apply
//! the rule to a certificate from an environment variable, or to one that serves another endpoint.

/// Reports whether a URL begins with `http://`.
pub fn is_http(url: &str) -> bool {
    url.trim().split_once("://").is_some_and(|(scheme, _)| scheme.eq_ignore_ascii_case("http"))
}

/// Fails if `url` begins with `http://` although a certificate is set. `url_name` and `certificate`
/// are the names of the two settings. The error omits the URL, which may contain a secret.
pub fn check(url_name: &str, url: &str, certificate: Option<&str>) -> Result<(), String> {
    match certificate {
        Some(certificate) if is_http(url) => Err(format!(
            "{certificate} asks for TLS, but {url_name} has http://; write https://, or remove \
             {certificate} to connect without encryption"
        )),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::check;

    #[test]
    fn only_a_certificate_beside_http_is_rejected() {
        for url in ["http://canary", " HTTP://canary"] {
            let error = check("address", url, Some("ca")).unwrap_err();
            assert!(error.contains("remove ca") && !error.contains("canary"), "{error}");
            check("address", url, None).unwrap();
        }
        for url in ["https://a", "a:1", "unix:///http://a", ""] {
            check("address", url, Some("ca")).unwrap();
        }
    }
}
