//! `sys/metrics` and `sys/config/state`: metrics and configuration of this server.

use sdk::{Context, Data, Flag, JsonSchema, Nothing, Reply, Result, Routes};
use serde::Deserialize;

use crate::{MetricsFormat, Services};

#[derive(Deserialize, JsonSchema)]
struct MetricsRequest {
    /// "prometheus" or "json" (default).
    #[serde(default)]
    format: String,
}

pub(crate) fn routes(routes: &mut Routes<Services>) {
    routes
        .at("metrics", "Returns the metrics of this process.")
        .flags(&[Flag::OnDrSecondaries, Flag::RelaysReads])
        .read(metrics);
    routes
        .at("config/state/sanitized", "Returns the configuration without its secrets.")
        .flags(&[Flag::OnDrSecondaries])
        .read(config);
}

async fn metrics(sys: &Services, cx: Context<'_>, input: MetricsRequest) -> Result<Reply> {
    let accept = cx.request.header("accept").unwrap_or_default();
    Ok(match MetricsFormat::choose(&input.format, accept) {
        Ok(format) => {
            let raw = sys.control.metrics(format)?;
            Reply::raw(raw.status, &raw.content_type, raw.body)
        }
        Err(other) => {
            Reply::raw(400, "text/plain", format!("metric response format {other:?} unknown"))
        }
    })
}

async fn config(sys: &Services, _: Context<'_>, _: Nothing) -> Result<Reply<Data>> {
    Ok(Reply::data(sys.control.config_state()))
}
