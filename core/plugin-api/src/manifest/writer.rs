//! Writes a manifest at compile time, where `serde_json` cannot run.

use std::borrow::Cow;

use crate::{Declaration, Properties, Setting, WrapMode};

/// The first `N` bytes of a manifest, for [`export!`](crate::export).
pub struct Writer<const N: usize> {
    /// JSON text of the manifest.
    pub bytes: [u8; N],
    /// Length of the whole manifest. A first pass with `N = 0` finds the `N` of the second.
    pub length: usize,
}

impl<const N: usize> Writer<N> {
    /// Writes the JSON object `manifest`, with the declaration as its last field.
    pub const fn new(manifest: &str, declaration: Option<Declaration>) -> Self {
        let mut out = Self { bytes: [0; N], length: 0 };
        out.raw(manifest);
        let Some(declaration) = declaration else { return out };

        // Overwrites the closing brace.
        out.length -= 1;
        out.raw(r#","strongroom:declaration":{"checks_required":true,"wrap_mode":"#);
        out.string(match declaration.wrap_mode {
            WrapMode::Direct => "direct",
            WrapMode::Envelope => "envelope",
            WrapMode::Anonymous => "anonymous",
        });
        out.key("reject_unknown_settings").boolean(declaration.reject_unknown_settings);
        if let Some(calls) = declaration.max_concurrent_calls {
            out.key("max_concurrent_calls").number(calls.get());
        }
        if let Some(may_retry) = declaration.retry_rejected_credentials {
            out.key("retry_rejected_credentials").boolean(may_retry);
        }
        out.key("properties").properties(&declaration.properties);
        out.key("settings").settings(declaration.settings);
        out.raw("}}");
        out
    }

    const fn properties(&mut self, properties: &Properties) {
        self.raw(r#"{"placement":"#);
        self.string(properties.placement.name());
        self.key("directory_setting").optional(properties.directory_setting);
        self.key("subdirectory").optional(properties.subdirectory);
        self.key("spare_directory").optional(properties.spare_directory);
        self.key("group_commit").boolean(properties.group_commit);
        self.key("lock_by_default").boolean(properties.lock_by_default);
        self.key("own_key_checks").boolean(properties.own_key_checks);
        self.raw("}");
    }

    const fn settings(&mut self, mut settings: &[Setting]) {
        self.raw("[");
        while let [setting, rest @ ..] = settings {
            self.raw(r#"{"name":"#);
            self.string(text(&setting.name));
            self.key("help").string(text(&setting.help));
            if let Some(default) = &setting.default {
                self.key("default").string(text(default));
            }

            self.key("required").boolean(setting.is_required);
            self.key("asked").boolean(setting.is_asked);
            self.key("secret").boolean(setting.is_secret);
            self.key("credential").boolean(setting.is_credential);
            self.key("resolve").boolean(setting.is_resolved);
            if let Some(value_type) = setting.value_type {
                self.key("type").string(value_type.name());
            }

            self.raw(if rest.is_empty() { "}" } else { "}," });
            settings = rest;
        }
        self.raw("]");
    }

    /// Begins a field that is not the first of its object.
    const fn key(&mut self, name: &str) -> &mut Self {
        self.raw(",");
        self.string(name);
        self.raw(":");
        self
    }

    const fn boolean(&mut self, value: bool) {
        self.raw(if value { "true" } else { "false" });
    }

    const fn number(&mut self, value: u32) {
        if value >= 10 {
            self.number(value / 10);
        }
        self.push(b'0' + (value % 10) as u8);
    }

    const fn optional(&mut self, value: Option<&str>) {
        match value {
            Some(value) => self.string(value),
            None => self.raw("null"),
        }
    }

    /// Writes a JSON string. Control characters become spaces.
    const fn string(&mut self, value: &str) {
        self.raw("\"");
        let mut bytes = value.as_bytes();
        while let [byte, rest @ ..] = bytes {
            match *byte {
                b'"' => self.raw("\\\""),
                b'\\' => self.raw("\\\\"),
                ..b' ' => self.raw(" "),
                other => self.push(other),
            }
            bytes = rest;
        }
        self.raw("\"");
    }

    /// Writes text without escaping it.
    const fn raw(&mut self, json: &str) {
        let mut bytes = json.as_bytes();
        while let [byte, rest @ ..] = bytes {
            self.push(*byte);
            bytes = rest;
        }
    }

    /// Counts a byte, and stores it if it is among the first `N`.
    const fn push(&mut self, byte: u8) {
        if let Some((_, [next, ..])) = self.bytes.split_at_mut_checked(self.length) {
            *next = byte;
        }
        self.length += 1;
    }
}

#[allow(clippy::ptr_arg, reason = "a constant function cannot dereference a Cow")]
const fn text<'a>(value: &'a Cow<'_, str>) -> &'a str {
    match value {
        Cow::Borrowed(text) => text,
        Cow::Owned(text) => text.as_str(),
    }
}
