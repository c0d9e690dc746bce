//! The fuzzer's record of the open calls and objects of both sides. It panics if the tested channel
//! breaks a rule of the protocol.

use crate::{
    Error, ErrorKind,
    channel::{Body, Frame},
};

/// The numbers of open calls and objects, oldest first. A script may use a number several times.
#[derive(Default)]
pub(super) struct Ledger {
    /// Calls that the tested channel must answer.
    unanswered: Vec<u64>,
    /// Objects that the tested channel must release.
    unreleased: Vec<u64>,
    /// Calls of the tested channel that wait for an answer.
    pub(super) waiting: Vec<u64>,
    /// Objects of the tested channel that the script has not released.
    pub(super) exported: Vec<u64>,
}

impl Ledger {
    /// Records objects of the script that the tested channel receives, and must release later.
    pub(super) fn lend(&mut self, objects: &[u64]) {
        self.unreleased.extend(objects);
    }

    /// Notes a frame for the tested channel. The frame may break any rule.
    pub(super) fn note_sent(&mut self, frame: &Frame) {
        self.lend(objects_of(frame));

        match *frame {
            Frame::Call { call, .. } => self.unanswered.push(call),
            Frame::Answer { call, .. } => _ = remove(&mut self.waiting, call),
            Frame::Release { object } => _ = remove(&mut self.exported, object),
            Frame::Cancel { .. } => {}
        }
    }

    /// Notes a frame of the tested channel. Panics if the frame breaks a rule.
    pub(super) fn check_received(&mut self, frame: &Frame) {
        for &object in objects_of(frame) {
            assert!(!self.exported.contains(&object), "two objects have the number {object}");
            self.exported.push(object);
        }

        match *frame {
            Frame::Call { call, object, .. } => {
                assert!(
                    self.unreleased.contains(&object),
                    "the released object {object} is called"
                );
                assert!(!self.waiting.contains(&call), "two calls have the number {call}");
                self.waiting.push(call);
            }
            Frame::Answer { call, .. } => {
                assert!(remove(&mut self.unanswered, call), "call {call} is answered too often");
            }
            Frame::Cancel { call } => {
                assert!(remove(&mut self.waiting, call), "call {call} is cancelled after its end");
            }
            Frame::Release { object } => {
                assert!(remove(&mut self.unreleased, object), "{object} is released too often");
            }
        }
    }

    /// Returns the frames that end all calls, and release all objects of the tested channel.
    pub(super) fn closing_frames(&self) -> Vec<Frame> {
        let error = || Err(Error::new(ErrorKind::Unavailable, "the script has ended"));

        let answers = self.waiting.iter().map(|&call| Frame::Answer { call, result: error() });
        let cancels = self.unanswered.iter().map(|&call| Frame::Cancel { call });
        let releases = self.exported.iter().map(|&object| Frame::Release { object });
        answers.chain(cancels).chain(releases).collect()
    }

    /// Panics if the tested channel still owes an answer or a release.
    pub(super) fn check_settled(&self) {
        assert!(self.unanswered.is_empty(), "calls are never answered: {:?}", self.unanswered);
        assert!(self.unreleased.is_empty(), "objects are never released: {:?}", self.unreleased);
    }
}

fn objects_of(frame: &Frame) -> &[u64] {
    match frame {
        Frame::Call { body: Body { objects, .. }, .. }
        | Frame::Answer { result: Ok(Body { objects, .. }), .. } => objects,
        _ => &[],
    }
}

/// Removes a number once. Reports whether it was in the list.
fn remove(numbers: &mut Vec<u64>, number: u64) -> bool {
    let index = numbers.iter().position(|&other| other == number);
    index.map(|index| numbers.remove(index)).is_some()
}
