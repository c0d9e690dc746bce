//! Fixed calls for the model, which replace the value of one key with larger and smaller ones.
//!
//! They cross each threshold of a storage in both directions, with any seed.

use super::{Expect, FOLDER_BYTES, Step, random::fitted};
use crate::storage::{
    Setup,
    sizes::{Value, Values, edges},
};

/// Name of the key whose value changes.
const NAME: &str = "d/k";

/// A kind of call that changes a value. A storage may have separate code for each.
#[derive(Clone, Copy)]
enum Way {
    Alone,
    /// The write checks its own key.
    Checked,
    /// The batch also writes another key.
    InBatch,
    /// The batch first writes a large value to the same key.
    Twice,
}

struct Sweep<'a> {
    setup: &'a Setup<'a>,
    values: &'a Values,
    steps: Vec<Step>,
}

/// Returns the calls of the case `S09`.
pub(in crate::storage) fn steps(setup: &Setup<'_>, values: &Values) -> Vec<Step> {
    let mut sweep = Sweep { setup, values, steps: Vec::new() };
    if setup.is_quick() {
        let lengths = [0, 4_096, values.max, values.half(), 1].into_iter();
        lengths.for_each(|length| sweep.write(Way::Alone, Some(length), Expect::Holds));
        return sweep.steps;
    }

    let growing = (0..=values.max.max(1).ilog2()).map(|exponent| 1 << exponent);
    for length in growing.chain(edges(values.max).into_iter().rev()) {
        sweep.write(Way::Alone, Some(length), Expect::Holds);
    }

    sweep.jump(Way::Alone);
    if setup.caps.checks || setup.factory.own_key_checks() {
        sweep.jump(Way::Checked);
    }
    if setup.caps.atomic_batch() {
        sweep.jump(Way::InBatch);
        sweep.jump(Way::Twice);
    }
    sweep.steps
}

impl Sweep<'_> {
    /// Adds changes between the extreme sizes and no value. The instances take turns.
    fn jump(&mut self, way: Way) {
        let [max, half, one, empty] = [self.values.max, self.values.half(), 1, 0].map(Some);
        for length in [max, max, half, one, max, empty, half, None, max, None, half, max, one, None]
        {
            self.write(way, length, Expect::Holds);
            self.steps.push(Step::List { folder: "d/".into(), after: "".into(), limit: 0 });

            // A storage may write the chunks of a value before it evaluates the checks.
            if let (Way::Checked, true) = (way, length == max) {
                self.write(way, max, Expect::Outdated);
                self.write(way, one, Expect::Opposite);
            }
            self.steps.push(Step::SwitchInstance);
        }
    }

    /// Adds a write of a value with this length, or a deletion, and a read.
    fn write(&mut self, way: Way, length: Option<usize>, expect: Expect) {
        let number = self.steps.len();
        let value = |offset: usize, length: usize| {
            Some(Value::numbered(2 * number + offset, length.min(self.values.max)))
        };

        let mut writes = match way {
            Way::Alone | Way::Checked => Vec::new(),
            Way::InBatch => vec![("d/other".into(), value(1, 10))],
            Way::Twice => vec![(NAME.into(), value(1, self.values.half()))],
        };
        writes.push((NAME.into(), length.and_then(|length| value(0, length))));

        // With `own_key_checks` alone, only a put may have a check.
        let may_check = self.setup.caps.checks || length.is_some();
        let is_checked = matches!(way, Way::Checked) && may_check;
        let checks = if is_checked { vec![(NAME.into(), expect)] } else { Vec::new() };

        let prefix_bytes = self.setup.prefix.len() + FOLDER_BYTES;
        self.steps.push(fitted(&self.setup.caps, prefix_bytes, checks, writes));
        self.steps.push(Step::Get(NAME.into()));
    }
}
