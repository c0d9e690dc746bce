//! Format of request and response entries.

use std::{collections::BTreeMap, time::Duration};

use jiff::Timestamp;
use logical::{Code, Data, Error, ErrorDetails, MfaUser, Raw, Request, Response, WrapInfo};

pub(crate) use crate::entry::format::EntryFormat;
use crate::{
    AuditedMount, AuditedRequest, AuditedResult,
    entry::{
        auth::client_id,
        format::{HashingRules, elided},
        path::SpecialParameters,
    },
    json::{self, ObjectWriter},
};

mod auth;
mod error;
mod format;
mod names;
mod path;
#[cfg(test)]
mod tests;

/// Names of request headers in lower case, and whether their values are hashed.
pub(crate) type Headers = BTreeMap<String, bool>;

/// Fields that the audit entries of a request and its response have in common, so that values are
/// hashed once.
pub(crate) struct SharedFields {
    /// Value of the field `auth`, as JSON.
    auth: Vec<u8>,
    /// Text of an audit entry's object `request` up to the optional mount accessor.
    head: Vec<u8>,
    /// Text of the field `mount_accessor` of the object `request`.
    accessor: Vec<u8>,
    /// JSON text of the audit entry's object `request` after the mount accessor.
    tail: Vec<u8>,
}

/// Whether the object `request` of an audit entry has the field `mount_accessor`.
#[derive(Clone, Copy)]
enum MountAccessor {
    Shown,
    Omitted,
}

impl MountAccessor {
    /// The entry of a request has the accessor only for a write.
    fn in_request_entry(info: &AuditedRequest<'_>) -> Self {
        if info.operation.writes() { Self::Shown } else { Self::Omitted }
    }

    /// The entry of a response has the accessor also if the request has reached the mount.
    fn in_response_entry(info: &AuditedRequest<'_>) -> Self {
        if info.permission.granted() { Self::Shown } else { Self::in_request_entry(info) }
    }
}

/// Typical length of the audit entry of a request, in bytes.
const CAPACITY: usize = 1024;

/// Maximum size of a raw body that an entry has in plain text. A CRL can exceed what a device takes.
const PLAIN_BODY_BYTES_MAX: usize = 32 << 10;

impl EntryFormat {
    /// Formats the fields that the audit entries of a request and its response have in common.
    pub(crate) fn shared_fields(
        &self,
        info: &AuditedRequest<'_>,
        headers: &Headers,
    ) -> SharedFields {
        let token = info.request.token.as_ref().map_or("", |token| token.expose().as_str());
        let token = self.secret(token);
        let accessor = self.accessor(info.caller.map_or("", |caller| &caller.accessor));

        SharedFields {
            auth: self.auth(info, &token, &accessor),
            head: head(info),
            accessor: mount_accessor(info),
            tail: self.tail(info, headers, &token, &accessor),
        }
    }

    /// Formats the audit entry of a request.
    pub(crate) fn request(
        &self,
        info: &AuditedRequest<'_>,
        parts: &SharedFields,
        error: Option<&Error>,
        now: Timestamp,
    ) -> Vec<u8> {
        let mut out = Vec::with_capacity(CAPACITY);
        let mut entry = begin(&mut out, "request", now);

        entry.json("auth", &parts.auth);
        parts.write_request(&mut entry, MountAccessor::in_request_entry(info));
        if let Some(error) = error {
            entry.text("error", &self.error(info, error));
        }

        entry.end();
        out.push(b'\n');
        out
    }

    /// Formats the audit entry of a response.
    pub(crate) fn response(
        &self,
        info: &AuditedRequest<'_>,
        parts: &SharedFields,
        outcome: &AuditedResult<'_>,
        now: Timestamp,
    ) -> Vec<u8> {
        let mut out = Vec::with_capacity(2 * CAPACITY);
        let mut entry = begin(&mut out, "response", now);

        let issued = outcome.result.ok().and_then(|response| response.auth.as_ref());
        match (info.caller, issued) {
            (Some(_), _) => entry.json("auth", &parts.auth),
            (None, Some(auth)) => self.write_new_token(entry.key("auth"), auth, outcome.issued_to),
            (None, None) => entry.json("auth", NO_TOKEN),
        }

        // This user is not in `auth`, because readers of the log would assume a completed login.
        if let Some(user) = outcome.mfa {
            write_mfa_user(entry.key("mfa"), user);
        }

        parts.write_request(&mut entry, MountAccessor::in_response_entry(info));

        let object = entry.key("response");
        match outcome.result {
            Ok(response) => self.write_response_object(object, info, response, outcome.issued_to),
            Err(error) => {
                self.write_failure(object, info, error);
                entry.text("error", &self.error(info, error));
            }
        }

        entry.end();
        out.push(b'\n');
        out
    }

    /// Formats the response entry of a request that a standby leaves to the active node.
    pub(crate) fn forwarded(parts: &SharedFields, now: Timestamp) -> Vec<u8> {
        let mut out = Vec::with_capacity(CAPACITY);
        let mut entry = begin(&mut out, "response", now);

        entry.json("auth", &parts.auth);
        parts.write_request(&mut entry, MountAccessor::Shown);
        entry.json("forwarded", b"true");

        entry.end();
        out.push(b'\n');
        out
    }

    /// Formats an audit entry that tests a new audit device.
    pub(crate) fn test_entry(now: Timestamp) -> Vec<u8> {
        let mut out = Vec::with_capacity(CAPACITY);
        let mut entry = begin(&mut out, "request", now);
        entry.json("auth", NO_TOKEN);

        let mut request = ObjectWriter::begin(entry.key("request"));
        request.text("id", &crypto::random::uuid());
        request.text("operation", "update");
        request.json("namespace", br#"{"id":"root"}"#);
        request.text("path", "sys/audit/test");
        request.end();

        entry.end();
        out.push(b'\n');
        out
    }

    /// Formats the last fields of `request` in an audit entry, after the fields about the mount.
    fn tail(
        &self,
        info: &AuditedRequest<'_>,
        headers: &Headers,
        token: &[u8],
        accessor: &[u8],
    ) -> Vec<u8> {
        let request = info.request;
        let mut out = Vec::with_capacity(CAPACITY / 2);
        let mut tail = ObjectWriter::resume(&mut out);

        if let Some(mount) = &info.mount {
            tail.text("mount_running_version", mount.running_version);
            tail.text("mount_class", mount.class);
        }
        tail.json("client_token", token);
        tail.json("client_token_accessor", accessor);

        write_namespace(&mut tail, request);
        tail.text("path", &self.path(&request.path));
        if let Some(parent) = info.parent {
            tail.text("parent_id", &parent.id);
            tail.text("parent_path", &self.path(&parent.path));
        }

        if !request.data.is_empty() {
            self.write_request_data(tail.key("data"), info);
        }

        tail.text("remote_address", &request.peer.address.ip().to_string());
        tail.number("remote_port", i64::from(request.peer.address.port()));
        tail.seconds("wrap_ttl", request.wrap.map_or(Duration::ZERO, |wrap| wrap.ttl));
        self.add_headers(&mut tail, info, headers);
        let serial = request.peer.certificate_serial.as_deref();
        tail.text("client_certificate_serial_number", serial.unwrap_or_default());

        tail.end();
        out
    }

    /// Writes the parameters of a request.
    fn write_request_data(&self, out: &mut Vec<u8>, info: &AuditedRequest<'_>) {
        let request = info.request;
        let keys = info.mount.as_ref().map_or(&[][..], |mount| mount.non_hmac_request_keys);
        let SpecialParameters { plain, hashed } = path::special_parameters(&request.path);
        let rules = HashingRules {
            exempt_top_fields: keys,
            plain_fields: plain,
            hashed_fields: hashed,
            is_settings: are_settings(info),
        };

        self.write_object(out, &request.data, rules, |name, value| {
            names::is_hidden(info, name, value)
        });
    }

    /// Writes the field `headers`, unless the request has none of the audited headers.
    fn add_headers(&self, tail: &mut ObjectWriter<'_>, info: &AuditedRequest<'_>, shown: &Headers) {
        let mut sent = shown
            .iter()
            .map(|(name, hmac)| (name, *hmac, header_values(info, name)))
            .filter(|(_, _, values)| !values.is_empty())
            .peekable();
        if sent.peek().is_none() {
            return;
        }

        let mut members = ObjectWriter::begin(tail.key("headers"));
        for (name, hmac, values) in sent {
            json::array(members.name(name), &values, |out, value| {
                if hmac && !self.raw {
                    json::hashed(out, &self.hmac, value);
                } else {
                    json::string(out, value);
                }
            });
        }
        members.end();
    }

    fn write_response_object(
        &self,
        out: &mut Vec<u8>,
        info: &AuditedRequest<'_>,
        response: &Response,
        issued_to: &str,
    ) {
        let mut object = ObjectWriter::begin(out);

        if let Some(auth) = &response.auth
            && response.wrap_info.is_none()
        {
            self.write_new_token(object.key("auth"), auth, issued_to);
        }

        // The same hash is in each request to `sys/mfa/validate`, and so links both steps.
        let requirement = response.mfa_requirement.as_ref();
        if let Some(id) = requirement.and_then(|it| it.get("mfa_request_id")?.as_str()) {
            self.text(object.key("mfa_request_id"), id);
        }

        write_mount_fields(&mut object, info);

        match &response.wrap_info {
            // The entry of the unwrap request contains the wrapped response.
            Some(wrap) => self.write_wrap_info(object.key("wrap_info"), wrap),
            None => self.write_response_content(&mut object, info, response),
        }
        object.end();
    }

    /// Writes the lease, the data and the warnings of a response that is not wrapped.
    fn write_response_content(
        &self,
        object: &mut ObjectWriter<'_>,
        info: &AuditedRequest<'_>,
        response: &Response,
    ) {
        if response.lease.is_some() || !response.lease_id.is_empty() {
            let mut secret = ObjectWriter::begin(object.key("secret"));
            secret.text("lease_id", &response.lease_id);
            secret.end();
        }

        match (&response.raw, response.members()) {
            (Some(raw), _) => self.write_raw_data(object.key("data"), raw),
            (None, Some(Ok(data))) if !data.is_empty() => {
                self.write_response_data(object.key("data"), info, response, &data);
            }
            // The client gets this text, so the entry has it too, as one hashed value.
            (None, Some(Err(text))) => {
                let mut data = ObjectWriter::begin(object.key("data"));
                self.text(data.key("json"), text);
                data.end();
            }
            (None, Some(Ok(_)) | None) => {}
        }

        if response.warnings.has_body() {
            self.warnings(object.key("warnings"), info, &response.warnings.body());
        }
    }

    /// Writes a raw response with the member names of Vault. Its status shows a refusal.
    fn write_raw_data(&self, out: &mut Vec<u8>, raw: &Raw) {
        let mut data = ObjectWriter::begin(out);
        data.text("http_content_type", &raw.content_type);

        let is_plain = raw.body.is_empty() || (self.raw && raw.body.len() <= PLAIN_BODY_BYTES_MAX);
        if is_plain && let Ok(text) = std::str::from_utf8(&raw.body) {
            data.text("http_raw_body", text);
        } else {
            data.text("http_raw_body", &self.hash_bytes(&raw.body));
        }

        data.number("http_status_code", i64::from(raw.status));
        data.end();
    }

    fn write_response_data(
        &self,
        out: &mut Vec<u8>,
        info: &AuditedRequest<'_>,
        response: &Response,
        data: &Data,
    ) {
        let keys = info.mount.as_ref().map_or(&[][..], |mount| mount.non_hmac_response_keys);
        let Response { audit_plain: plain, audit_hashed: hashed, .. } = response;
        let rules = HashingRules {
            exempt_top_fields: keys,
            plain_fields: plain,
            hashed_fields: hashed,
            is_settings: are_settings(info),
        };

        if self.elide_lists && info.operation.lists() {
            // The numbers of an elided list are counts, not secrets.
            self.write_data(out, &elided(data), HashingRules { is_settings: true, ..rules });
        } else {
            self.write_data(out, data, rules);
        }
    }

    /// Writes the object `response` of a request that has failed.
    fn write_failure(&self, out: &mut Vec<u8>, info: &AuditedRequest<'_>, error: &Error) {
        let mut object = ObjectWriter::begin(out);
        write_mount_fields(&mut object, info);

        let details = error.source.as_ref().and_then(|it| it.downcast_ref::<ErrorDetails>());
        if let Some(sent) = details.and_then(|it| it.data.as_ref()) {
            let mut data = Data::new();
            data.insert("data".to_owned(), sent.clone());
            data.insert("error".to_owned(), error.public.clone().into());
            self.write_response_data(object.key("data"), info, &Response::none(), &data);
        } else if !error.public.is_empty() && has_error_in_data(info, error) {
            let mut data = ObjectWriter::begin(object.key("data"));
            self.text(data.key("error"), &error.public);
            data.end();
        }

        object.end();
    }

    fn write_wrap_info(&self, out: &mut Vec<u8>, info: &WrapInfo) {
        let mut wrap = ObjectWriter::begin(out);
        wrap.seconds("ttl", info.ttl);
        wrap.json("token", &self.secret(info.token.expose()));
        wrap.json("accessor", &self.accessor(&info.accessor));
        wrap.text("creation_time", &info.creation_time.to_string());
        wrap.text("creation_path", &self.path(&info.creation_path));
        wrap.json("wrapped_accessor", &self.accessor(&info.wrapped_accessor));
        wrap.end();
    }
}

impl SharedFields {
    /// Writes the field `request` of an entry.
    fn write_request(&self, entry: &mut ObjectWriter<'_>, accessor: MountAccessor) {
        let out = entry.key("request");
        out.extend_from_slice(&self.head);
        if matches!(accessor, MountAccessor::Shown) {
            out.extend_from_slice(&self.accessor);
        }
        out.extend_from_slice(&self.tail);
    }
}

/// Value of `auth` in the audit entry for a request without a token.
const NO_TOKEN: &[u8] = br#"{"token_type":"default"}"#;

/// Begins an audit entry with its time and its type, `request` or `response`.
fn begin<'o>(out: &'o mut Vec<u8>, kind: &str, now: Timestamp) -> ObjectWriter<'o> {
    let mut entry = ObjectWriter::begin(out);
    entry.text("time", &now.to_string());
    entry.text("type", kind);
    entry
}

/// Formats the first fields of `request` in an audit entry, up to the accessor of the mount.
fn head(info: &AuditedRequest<'_>) -> Vec<u8> {
    let mut out = Vec::with_capacity(CAPACITY / 4);
    let mut head = ObjectWriter::begin(&mut out);

    head.text("id", &info.request.id);
    if let Some(caller) = info.caller {
        head.text("client_id", &client_id(caller));
    }
    head.text("operation", info.operation.name());
    if let Some(AuditedMount { path, kind, .. }) = info.mount {
        head.text("mount_point", path);
        head.text("mount_type", kind);
    }

    out
}

/// Formats the field `mount_accessor` of `request`. The result is empty if the path has no mount.
fn mount_accessor(info: &AuditedRequest<'_>) -> Vec<u8> {
    let mut out = Vec::new();
    if let Some(mount) = &info.mount {
        ObjectWriter::resume(&mut out).text("mount_accessor", mount.accessor);
    }
    out
}

/// Returns the values of a request header, also if the engine may not see them.
fn header_values<'a>(info: &AuditedRequest<'a>, name: &str) -> Vec<&'a str> {
    let all = info.request.headers.iter().chain(info.withheld_headers);
    let named = all.filter(|(sent, _)| sent.eq_ignore_ascii_case(name));
    named.map(|(_, value)| value.as_str()).collect()
}

fn write_mfa_user(out: &mut Vec<u8>, user: &MfaUser) {
    let mut mfa = ObjectWriter::begin(out);
    mfa.text("display_name", &user.display_name);
    mfa.text("entity_id", &user.entity_id);
    mfa.json("passed", if user.has_passed { "true" } else { "false" }.as_bytes());
    mfa.end();
}

fn write_namespace(tail: &mut ObjectWriter<'_>, request: &Request) {
    let mut namespace = ObjectWriter::begin(tail.key("namespace"));
    namespace.text("id", &request.namespace.id);
    namespace.text("path", &request.namespace.path);
    namespace.end();
}

/// Reports whether numbers in the data are settings of the server, such as a time to live. In other
/// data, numbers may be secrets of clients.
fn are_settings(info: &AuditedRequest<'_>) -> bool {
    info.mount.is_some_and(|mount| mount.has_settings)
        && !path::has_client_secrets(&info.request.path)
}

fn write_mount_fields(object: &mut ObjectWriter<'_>, info: &AuditedRequest<'_>) {
    let Some(mount) = &info.mount else { return };

    object.text("mount_point", mount.path);
    object.text("mount_type", mount.kind);
    if matches!(MountAccessor::in_response_entry(info), MountAccessor::Shown) {
        object.text("mount_accessor", mount.accessor);
    }
    object.text("mount_running_plugin_version", mount.running_version);
    object.text("mount_class", mount.class);
}

/// Reports whether the audit entry has the error text in `response.data`. The text is left out if a
/// permitted request to a mount fails with one of the codes below.
fn has_error_in_data(info: &AuditedRequest<'_>, error: &Error) -> bool {
    let unhandled = matches!(
        error.code,
        Code::UnsupportedPath
            | Code::UnsupportedOperation
            | Code::Internal
            | Code::Conflict
            | Code::Unavailable
    );
    !(unhandled && info.mount.is_some() && info.permission.granted())
}
