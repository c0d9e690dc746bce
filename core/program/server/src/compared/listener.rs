//! The compared settings of listeners. Their number, order and addresses do not count.

use std::collections::BTreeSet;

use config::{
    Bind, CertificateHeader, ClientCertificates, ForwardedFor, HttpTimeouts, ListenerStanza,
    MetricsSettings, ProxyProtocol, Redaction, RequestLimits, ResponseHeaders, StatusPattern,
    TlsSettings,
};
use logical::duration;

use super::Values;

/// Adds the settings of a listener, if it serves the API over the network.
pub(super) fn add(values: &mut Values, stanza: &ListenerStanza) {
    #[rustfmt::skip]
    let ListenerStanza {
        bind, tls, limits, timeouts, forwarded_for, certificate_header, proxy_protocol,
        response_headers, require_request_header, disable_unauthed_rekey_endpoints,
        disable_unauthed_generate_root_endpoints, disable_replication_status_endpoints,
        redaction: Redaction { addresses, cluster_name, version },
        metrics: MetricsSettings { unauthenticated, only, disallowed, path: _ },
        cluster_address: _, key_vault: _, location: _,
    } = stanza;
    if *only || matches!(bind, Bind::Unix(_)) {
        return;
    }

    "listener.".clone_into(&mut values.prefix);
    add!(values: require_request_header, disable_replication_status_endpoints);
    add!(values: disable_unauthed_rekey_endpoints, disable_unauthed_generate_root_endpoints);
    values.add("redact_addresses", addresses);
    values.add("redact_cluster_name", cluster_name);
    values.add("redact_version", version);
    values.add("unauthenticated_metrics_access", unauthenticated);
    values.add("disallow_metrics", disallowed);
    let headers = response_headers.iter().flat_map(header_names);
    values.add("custom_response_headers", sorted(headers));

    values.add("tls_disable", tls.is_none());
    if let Some(tls) = tls {
        add_tls(values, tls);
    }

    add_limits(values, limits, timeouts);
    add_proxy_headers(values, forwarded_for.as_ref(), certificate_header.as_ref());
    let behavior = match proxy_protocol {
        None => "missing",
        Some(ProxyProtocol::UseAlways) => "use_always",
        Some(ProxyProtocol::AllowAuthorized(_)) => "allow_authorized",
        Some(ProxyProtocol::DenyUnauthorized(_)) => "deny_unauthorized",
    };
    values.add("proxy_protocol_behavior", behavior);
}

fn add_tls(values: &mut Values, tls: &TlsSettings) {
    #[rustfmt::skip]
    let TlsSettings {
        min_version, max_version, cipher_suites, key_exchanges, client_certificates, client_ca_file,
        certificate: _, auto_reload: _,
    } = tls;

    values.add("tls_min_version", format!("{min_version:?}").to_lowercase());
    values.add("tls_max_version", format!("{max_version:?}").to_lowercase());
    values.add("tls_cipher_suites", sorted(cipher_suites.iter().cloned()));
    values.add("tls_key_exchange_preferences", sorted(key_exchanges.iter().cloned()));

    let is_required = *client_certificates == ClientCertificates::Required;
    values.add("tls_require_and_verify_client_cert", is_required);
    values.add("tls_disable_client_certs", *client_certificates == ClientCertificates::Ignored);
    values.add_presence("tls_client_ca_file", client_ca_file.is_some());
}

fn add_limits(values: &mut Values, limits: &RequestLimits, timeouts: &HttpTimeouts) {
    let RequestLimits {
        max_request_size,
        max_request_duration,
        max_request_json_memory,
        max_request_json_strings,
        max_json_depth,
        max_json_string_value_length,
        max_json_object_entry_count,
        max_json_array_element_count,
        max_json_token,
        max_token_header_size,
    } = limits;
    add!(values: max_request_size, max_request_json_memory, max_request_json_strings);
    add!(values: max_json_depth, max_json_string_value_length, max_json_object_entry_count);
    add!(values: max_json_array_element_count, max_json_token, max_token_header_size);
    values.add("max_request_duration", duration::text(*max_request_duration));

    let HttpTimeouts { read_header, read, write, idle } = *timeouts;
    let all = [("read_header", read_header), ("read", read), ("write", write), ("idle", idle)];
    for (name, time) in all {
        values.add(&format!("http_{name}_timeout"), duration::text(time.unwrap_or_default()));
    }
}

fn add_proxy_headers(
    values: &mut Values,
    address: Option<&ForwardedFor>,
    certificate: Option<&CertificateHeader>,
) {
    values.add_presence("x_forwarded_for_authorized_addrs", address.is_some());
    if let Some(address) = address {
        let ForwardedFor { authorized: _, hop_skips, reject_not_present, reject_not_authorized } =
            address;
        values.add("x_forwarded_for_hop_skips", hop_skips);
        values.add("x_forwarded_for_reject_not_present", reject_not_present);
        values.add("x_forwarded_for_reject_not_authorized", reject_not_authorized);
    }

    let header = match certificate {
        // The last two fields follow from other settings.
        Some(CertificateHeader { name, decoders, proxies: _, allows_direct_clients: _ }) => {
            let decoders = format!("{decoders:?}").to_uppercase();
            values.add("x_forwarded_for_client_cert_header_decoders", decoders);
            name.to_lowercase()
        }
        None => "missing".to_owned(),
    };
    values.add("x_forwarded_for_client_cert_header", header);
}

/// Returns the names of custom headers with their statuses. The values may name the node.
fn header_names(ResponseHeaders { status, headers }: &ResponseHeaders) -> Vec<String> {
    let status = match status {
        StatusPattern::Default => String::new(),
        StatusPattern::Class(class) => format!(" for {class}xx"),
        StatusPattern::Exact(code) => format!(" for {code}"),
    };
    headers.iter().map(|(name, _)| name.to_lowercase() + &status).collect()
}

/// Returns the distinct items as a sorted list in brackets, or `missing` if there are none.
fn sorted(items: impl Iterator<Item = String>) -> String {
    let items = Vec::from_iter(items.collect::<BTreeSet<_>>());
    if items.is_empty() { "missing".to_owned() } else { format!("[{}]", items.join(", ")) }
}
