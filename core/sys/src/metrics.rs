//! `sys/metrics` and `sys/config/state`: metrics and configuration of this server.

use logical::{Call, Field, FieldType, Fields, Operation, Path, Raw, Response, Result};

use crate::{MetricsFormat, Services};

const FORMAT: &[Field] =
    &[Field::new("format", FieldType::String, "\"prometheus\" or \"json\" (default).")];

pub(crate) fn paths() -> Vec<Path<Services>> {
    vec![
        Path::new("metrics")
            .fields(FORMAT)
            .help("Returns the metrics of this process.")
            .on(Operation::Read, |sys, call, fields| {
                Box::pin(async move { metrics(sys, &call, &fields) })
            }),
        Path::new("config/state/sanitized")
            .help("Returns the configuration without its secrets.")
            .on(Operation::Read, |sys, _, _| {
                Box::pin(async { Ok(Response::data(sys.control.config_state())) })
            }),
    ]
}

fn metrics(sys: &Services, call: &Call<'_>, fields: &Fields) -> Result<Response> {
    let accept = call.request.header("accept").unwrap_or_default();
    let raw = match MetricsFormat::choose(fields.str("format"), accept) {
        Ok(format) => sys.control.metrics(format)?,
        Err(other) => Raw {
            status: 400,
            content_type: "text/plain".to_owned(),
            body: format!("metric response format {other:?} unknown").into(),
        },
    };
    Ok(Response { raw: Some(Box::new(raw)), ..Response::none() })
}
