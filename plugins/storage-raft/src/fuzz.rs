//! Entry points for the fuzzers in `tests/fuzz`.

use bytes::Bytes;
use prost::Message;

pub use crate::log::fuzz::{log_segment, log_segment_seeds};
use crate::{
    codec,
    command::{Change, Command},
    message::{Append, Candidacy, MemberList, Reply, ReplyBody, Request, RequestBody},
    types::{Entry, Membership, Payload},
};

/// Decodes a request and a reply of another node, with the commands and members in them.
pub fn message(data: &[u8]) {
    if let Ok(RequestBody::Append(append)) = Request::parse(Bytes::copy_from_slice(data)) {
        append.entries.into_iter().map(Entry::from).for_each(decode_command);
    }
    if let Ok(Reply { body: Some(ReplyBody::Members(list)), .. }) = Reply::decode(data) {
        Membership::from(list.members).voter_ids().for_each(drop);
    }
}

/// Returns valid inputs for [`message`].
pub fn message_seeds() -> Vec<Vec<u8>> {
    let vote = codec::Vote { term: 1, node: "a".to_owned(), committed: true };
    let last = Some(codec::LogId { term: 1, index: 1 });
    let append = Append {
        vote: vote.clone(),
        previous: last,
        entries: entries(),
        committed: last,
        ..Append::default()
    };

    let messages = [
        Request::encode(RequestBody::Append(append)),
        Request::encode(RequestBody::Vote(Candidacy { vote, last, is_transfer: true })),
        Reply::encode(ReplyBody::Members(MemberList {
            log_id: last,
            members: members(),
            leader_last: last,
            process: Some(1),
        })),
    ];
    messages.map(Into::into).into()
}

pub(crate) fn decode_command(entry: Entry) {
    if let Payload::Normal(command) = entry.payload {
        command.decode().ok();
    }
}

/// Returns log entries of all kinds.
pub(crate) fn entries() -> Vec<codec::Entry> {
    let value = Bytes::from_static(b"value");
    let checks = vec![plugin_api::Check::Absent("a".to_owned())];
    let writes = vec![plugin_api::Write::Put("a".to_owned(), value.clone())];
    let changes = [
        Change::Apply { checks, writes },
        Change::Stage { import: 1, entries: vec![("a".to_owned(), value)] },
        Change::Import { import: 1, entries: 1 },
    ];

    let first = codec::Entry { term: 1, index: 0, command: None, membership: Some(members()) };
    let commands = (1..).zip(changes).map(|(index, change)| command_entry(index, change));
    [first].into_iter().chain(commands).collect()
}

fn command_entry(index: u64, change: Change) -> codec::Entry {
    codec::Entry { term: 1, index, command: Some(Command::encode(change).0), membership: None }
}

fn members() -> codec::Membership {
    let member = codec::Member { id: "a".to_owned(), ..Default::default() };
    let voters = codec::Voters { ids: vec!["a".to_owned()] };
    codec::Membership { voters: vec![voters], members: vec![member] }
}
