//! Converts `sys/config/ui/headers`. The source stores all headers in one entry.

use std::collections::BTreeMap;

use logical::Code;

use crate::{Result, part::Part, report::ItemKind, shown, target::Target};

pub(super) async fn convert(part: &Part<'_>) -> Result {
    part.each("sys/uiconfig", "config/ui/headers", ItemKind::Setting, async |entry, target| {
        let mut record = entry.record()?;
        let headers: BTreeMap<String, Vec<String>> = record.take("headers")?;
        record.finish()?;

        for (name, values) in headers {
            header(part, &name, &values, target).await?;
        }
        Ok(())
    })
    .await
}

/// Stores one header of the web UI. A header that the server rejects gets only a note.
async fn header(part: &Part<'_>, name: &str, values: &[String], target: &Target<'_>) -> Result {
    match sys::import::ui_header(target.view, name, values).await {
        // Such a header protects nothing, so it does not stop the import.
        Err(error) if error.code == Code::InvalidRequest => {
            part.note(&format!("The header {} of the web UI stays behind: {error}.", shown(name)));
        }
        stored => stored?,
    }

    if name.eq_ignore_ascii_case("content-security-policy") {
        part.note(
            "The Content-Security-Policy of sys/config/ui/headers no longer replaces the policy of \
             the web UI. Browsers enforce both.",
        );
    }
    Ok(())
}
