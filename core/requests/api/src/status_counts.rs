//! The metric `vault_core_response_status_code`: the number of API responses by status.

use std::sync::OnceLock;

use metrics::{Counter, counter};

use crate::response::HttpResponse;

/// Counters by status code. Looking up a metric by its labels would allocate for each response.
static COUNTERS: [OnceLock<Counter>; 600] = [const { OnceLock::new() }; 600];

/// Counts the response to a request for this URL path.
pub(crate) fn record(path: &str, response: &HttpResponse) {
    // Any client can choose the status of `sys/health`, and could thus raise the error rate.
    if response.is_health_report || !path.starts_with("/v1/") {
        return;
    }

    let code = response.status.as_u16();
    let register = || {
        let labels = [("code", code.to_string()), ("type", format!("{}xx", code / 100))];
        counter!("vault.core.response_status_code", &labels)
    };
    if let Some(counter) = COUNTERS.get(usize::from(code)) {
        counter.get_or_init(register).increment(1);
    }
}
