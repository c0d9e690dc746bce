//! Tests of the choice of a proxy. They open no connections.

use super::*;

const KMS: &str = "https://kms.eu-west-1.amazonaws.com";

fn read(variables: &[(&str, &str)]) -> Result<Proxies> {
    let find = |name: &str| variables.iter().find(|(variable, _)| *variable == name);
    Proxies::from_environment(&|name| find(name).map(|(_, value)| (*value).to_owned()))
}

fn proxy(variables: &[(&str, &str)], url: &str) -> Option<String> {
    read(variables).unwrap().for_url(&url.parse().unwrap()).map(Url::to_string)
}

#[test]
fn exceptions_have_the_forms_that_vault_accepts() {
    for (list, url, is_direct) in [
        ("", KMS, false),
        ("*", KMS, true),
        ("amazonaws.com", KMS, true),
        (".amazonaws.com", KMS, true),
        ("*.amazonaws.com", KMS, true),
        ("a.example, *.AmazonAWS.com:443", KMS, true),
        ("kms.eu-west-1.amazonaws.com:443", KMS, true),
        ("kms.eu-west-1.amazonaws.com:8443", KMS, false),
        ("kms.example:8443", "https://KMS.example.:8443", true),
        ("aws.com", KMS, false),
        ("*.aws.com,.,:443", KMS, false),
        ("10.0.0.0/8", "https://10.1.2.3", true),
        ("10.0.0.0/8", "https://11.1.2.3", false),
        ("10.1.2.3:8443", "https://10.1.2.3:8443", true),
        ("10.1.2.3:8443", "https://10.1.2.3", false),
        ("2.3", "https://10.1.2.3", false),
        ("2001:db8::1", "https://[2001:db8::1]", true),
        ("[2001:db8::1]:443", "https://[2001:db8::1]", true),
        ("[2001:db8::1]:80", "https://[2001:db8::1]", false),
    ] {
        let found = proxy(&[("HTTPS_PROXY", "proxy:3128"), ("no_proxy", list)], url);
        assert_eq!(found.is_none(), is_direct, "{list} {url}");
    }
}

#[test]
fn local_services_need_no_exception() {
    for host in [
        "localhost:80",
        "127.0.0.2",
        "[::1]",
        "169.254.170.2",
        "[fd00:ec2::23]",
        "[::ffff:127.0.0.1]",
        "[fe80::1]",
    ] {
        assert_eq!(proxy(&[("ALL_PROXY", "proxy")], &format!("http://{host}")), None, "{host}");
    }
}

#[test]
fn the_scheme_selects_the_variable() {
    let variables = [("https_proxy", "https://u:canary@s"), ("ALL_PROXY", " all:1 ")];
    assert_eq!(proxy(&variables, KMS).unwrap(), "https://u:canary@s/");
    assert_eq!(proxy(&variables, "http://kms.example").unwrap(), "http://all:1/");
    assert_eq!(proxy(&[("HTTP_PROXY", "plain")], KMS), None);
    assert!(!format!("{:?}", read(&variables)).contains("canary"));
    for text in ["http://u:canary@", "ftp://u:canary@proxy"] {
        let error = read(&[("HTTPS_PROXY", text)]).unwrap_err().message;
        assert!(error.contains("HTTPS_PROXY") && !error.contains("canary"), "{error}");
    }
}

#[test]
fn a_socks_proxy_resolves_names_and_has_a_default_port() {
    for (given, used) in [
        ("socks5://u:p@s", "socks5h://u:p@s:1080"),
        ("socks5h://[::1]:9", "socks5h://[::1]:9"),
        ("socks4://s:9", "socks4a://s:9"),
    ] {
        assert_eq!(proxy(&[("ALL_PROXY", given)], KMS).unwrap(), used);
    }
}

#[test]
fn the_client_of_a_cgi_program_cannot_choose_the_proxy() {
    let variables = [("REQUEST_METHOD", "GET"), ("HTTP_PROXY", "forged"), ("http_proxy", "own")];
    assert_eq!(proxy(&variables[..2], "http://a.example"), None);
    assert_eq!(proxy(&variables, "http://a.example").unwrap(), "http://own/");
}
