//! The format of an input: a step in each line, with `|` between its fields.
//!
//! ```text
//! call|CALL|OBJECT|METHOD|NANOSECONDS|BODY   answer|CALL|BODY   fail|CALL|KIND|TEXT
//! cancel|CALL   release|OBJECT   use|OBJECT|METHOD   abandon   run
//! ```
//!
//! A body is `JSON|OBJECT,OBJECT,…|BLOB|BLOB|…`. The number `-1` means the newest open call or object
//! of the tested channel, and `-2` the one before. A frame after `>` arrives while a call is delivered.

use std::{collections::VecDeque, time::Duration};

use super::ledger::Ledger;
use crate::{
    Bytes, Error, ErrorKind,
    channel::{Body, Frame},
};

/// Longer scripts are cut, which also limits the depth of nested frames.
const LINES_MAX: usize = 48;

/// What the script does next.
pub(super) enum Step {
    /// Sends a frame to the tested channel.
    Send(Frame),
    /// Lets a proxy of the tested channel call an object of the script, in a new task.
    Use {
        object: u64,
        method: String,
    },
    /// Aborts the newest task of a proxy.
    Abandon,
    RunTasks,
}

pub(super) struct Line(Vec<u8>);

/// The remaining fields of a line. A missing field is empty.
struct Fields<'a>(VecDeque<&'a [u8]>);

pub(super) fn lines(input: &[u8]) -> VecDeque<Line> {
    let lines = input.split(|&byte| byte == b'\n').take(LINES_MAX);
    lines.map(|line| Line(line.to_vec())).collect()
}

// === impl Line ===

impl Line {
    /// Reports whether the line starts with `>`. Its frame is then sent during the delivery of a
    /// call, like the answer of an immediate method.
    pub(super) fn is_immediate(&self) -> bool {
        self.0.starts_with(b">")
    }

    /// Parses the line. An unknown step lets the tasks run.
    pub(super) fn step(&self, ledger: &Ledger) -> Step {
        let line = self.0.strip_prefix(b">").unwrap_or(&self.0);
        let mut fields = Fields(line.split(|&byte| byte == b'|').collect());

        Step::Send(match fields.bytes() {
            b"call" => Frame::Call {
                call: fields.number(),
                object: fields.number_among(&ledger.exported),
                method: fields.text(),
                timeout: Duration::from_nanos(fields.number()),
                body: fields.body(),
            },
            b"answer" => {
                let call = fields.number_among(&ledger.waiting);
                Frame::Answer { call, result: Ok(fields.body()) }
            }
            b"fail" => {
                let call = fields.number_among(&ledger.waiting);
                let kind = ErrorKind::from_number(fields.number() as i32);
                Frame::Answer { call, result: Err(Error::new(kind, fields.text())) }
            }
            b"cancel" => Frame::Cancel { call: fields.number() },
            b"release" => Frame::Release { object: fields.number_among(&ledger.exported) },
            b"use" => return Step::Use { object: fields.number(), method: fields.text() },
            b"abandon" => return Step::Abandon,
            _ => return Step::RunTasks,
        })
    }
}

// === impl Fields ===

impl<'a> Fields<'a> {
    fn bytes(&mut self) -> &'a [u8] {
        self.0.pop_front().unwrap_or_default()
    }

    fn text(&mut self) -> String {
        String::from_utf8_lossy(self.bytes()).into_owned()
    }

    fn number(&mut self) -> u64 {
        self.text().parse().unwrap_or_default()
    }

    /// Reads a number. A negative number counts from the end of `open`.
    fn number_among(&mut self, open: &[u64]) -> u64 {
        let text = self.text();
        let number = match text.strip_prefix('-') {
            Some(age) => age.parse().ok().and_then(|age| open.get(open.len().checked_sub(age)?)),
            None => return text.parse().unwrap_or_default(),
        };
        number.copied().unwrap_or_default()
    }

    fn body(&mut self) -> Body {
        let json = Bytes::copy_from_slice(self.bytes());
        let objects = self.text().split(',').filter_map(|number| number.parse().ok()).collect();
        let blobs = self.0.drain(..).map(Bytes::copy_from_slice).collect();
        Body { json, blobs, objects }
    }
}

// === the seeds ===

const NODE: &str = r#"{"id":"a","address":"a:1","fingerprint":"ab"}"#;
const SETTINGS: &str = r#"{"settings":{"path":"p"},"address":"a:1"}"#;
const MEMBERS: &str = r#"[{"node":NODE,"leader":true,"voter":true,"candidate":"non_voter","last_contact":{"secs":1,"nanos":5},"last_index":7}]"#;

/// Scripts that call a clustered backend. Each follows the call that opens the backend.
const BACKEND_CALLS: &[&str] = &[
    "call|2|-1|membership\ncall|3|-1|has_split_brain\ncall|4|-1|problem\ncall|5|-1|progress",
    "call|2|-1|witnesses\ncall|3|-1|restart_alone\ncall|4|-1|set_witness|9|true\nrelease|-1",
    "call|2|-1|set_description|9||8\n>answer|-1|||node",
    "call|2|-1|bootstrap|18446744073709551615\nrun\ncancel|2\ncall|3|-1|transfer_leadership",
    "call|2|-1|join|9|[NODE]\ncall|3|-1|add|9|{\"node\":NODE,\"candidate\":\"voter\"}",
    "call|2|-1|remove|9|\"a\"\ncall|3|-1|promote|9|\"a\"\ncall|4|-1|demote|9|\"a\"",
    "call|2|-1|members\ncall|3|-1|take_over|9|true\ncall|4|-1|probe|9|\"a\"",
    "call|2|-1|preview_take_over\ncall|3|-1|export\nrun\ncall|4|-1|next",
    "call|2|-1|import|9||8\nrun\nanswer|-1|||key|value\nrun\nanswer|-1",
];

/// Scripts that call the server's transport. Each follows the call that passes the transport.
const TRANSPORT_CALLS: &[&str] = &[
    "call|1|-1|generate_key\ncall|2|-1|start|9||8|key\nrun\nanswer|-1\nrun\nanswer|-1|NODE|9",
    "call|1|-1|connect|9|NODE\nrun\ncall|2|-2|send|9|||a\ncall|3|-2|send|9|||\ncall|4|-1|receive",
];

const OTHER_SCRIPTS: &[&str] = &[
    "call|1|0|inspect|9|SETTINGS\ncall|2|0|account|9|SETTINGS\ncall|3|0|open_existing|9|SETTINGS",
    "use|0|open_existing\nrun\nanswer|-1|null|8",
    "use|0|open_existing\nrun\nanswer|-1|CAPABILITIES",
    "use|0|inspect\nrun\n>answer|-1|CAPABILITIES",
    "use|0|account\nrun\n>answer|-1|{\"database\":{\"user\":\"u\",\"hosts\":[[\"h\",1]]}}",
    "use|7|membership\nrun\n>answer|-1|\"member\"\n>answer|-1|\"the disk is full\"",
    "use|7|progress\nrun\n>answer|-1|{\"term\":1,\"committed\":3,\"applied\":2}\n>fail|-1|12|no",
    "use|7|has_split_brain\nuse|8|witnesses\nrun\n>answer|-1|true\n>answer|-1\n>answer|-1|[\"a\"]",
    "use|7|restart_alone\nuse|8|set_witness\nrun\n>answer|-1\n>answer|-1\n>answer|-1",
    "use|7|set_description\nrun\n>answer|-1\ncall|1|-1|describe",
    "use|7|members\nrun\nanswer|-1|MEMBERS",
    "use|7|bootstrap\nrun\nabandon\nrun\nanswer|1||8",
    "use|7|take_over\nuse|8|preview_take_over\nrun\nanswer|-2|NODE\nanswer|-1|NODE|9",
    "use|7|probe\nrun\nanswer|-1|{\"round_trip\":{\"secs\":0,\"nanos\":1},\"unreachable\":[[\"b\",\"down\"]]}||node",
    "use|7|export\nrun\nanswer|-1||8\nrun\nanswer|-1|||key|value\nrun\nanswer|-1",
    "use|7|import\nrun\ncall|1|-1|next\nrun\nfail|-1|7|full",
    "use|7|generate_key\nrun\n>answer|-1|||key",
    "use|7|start\nrun\n>answer|-1|\"ab\"\ncall|1|-1|serve|9|\"ab\"|8,9\nrun\nanswer|-1|||a\nrun\nanswer|-1",
    "use|7|connect\nrun\nanswer|-1|\"ab\"|8,9\nrun\nanswer|-1|||a\nrun\nanswer|-1\nrun\nanswer|-1",
];

/// Returns valid scripts for the methods of all objects, and for each kind of answer.
pub fn seeds() -> Vec<Vec<u8>> {
    let backend = "call|1|0|open_clustered|9|SETTINGS|7\nrun\n";
    let transport = "use|0|open_clustered\nrun\n";
    let capabilities = serde_json::to_string(&crate::Capabilities::basic()).unwrap();

    let mut scripts: Vec<String> = OTHER_SCRIPTS.iter().map(|&script| script.into()).collect();
    scripts.extend(BACKEND_CALLS.iter().map(|calls| format!("{backend}{calls}")));
    scripts.extend(TRANSPORT_CALLS.iter().map(|calls| format!("{transport}{calls}")));

    let with_values = |script: String| {
        let script = script.replace("MEMBERS", MEMBERS).replace("NODE", NODE);
        script.replace("SETTINGS", SETTINGS).replace("CAPABILITIES", &capabilities).into_bytes()
    };
    scripts.into_iter().map(with_values).collect()
}
