//! A model that outlives instances of the storage, for the cases that restart something.

use plugin_api::{Storage, Version, Write};

use super::{Model, Name, Step, random::Generator};
use crate::{
    case::Verdict,
    storage::{
        Setup,
        sizes::{Value, Values},
    },
};

/// Names whose values change their size in each round. A storage that serves from memory reads its
/// own format only when it opens, so some names have special characters.
const ROTATING: [&str; 6] = ["one", "two", "é日本𝄞", " a\t=\"\\\n,%2F ", "d/e/five", "six"];
/// Maximum length of a value in a quick run, in bytes.
const QUICK_VALUE_MAX: usize = 100_000;

/// Rounds of writes, and the data that they must leave.
pub(in crate::storage) struct Workload {
    model: Model,
    generator: Generator,
    /// Number of random calls in a round.
    calls: usize,
    round: usize,
}

impl Workload {
    /// Creates a workload below the prefix of a case.
    pub(in crate::storage) fn new(setup: &Setup<'_>) -> Self {
        let max = setup.caps.max_value_bytes.min(setup.pick(QUICK_VALUE_MAX, usize::MAX));
        let values = Values::new(setup.seed, max);
        let generator = Generator::new(setup, setup.seed, values.max);
        let model = Model::new(setup.key("data/"), values);
        Self { model, generator, calls: setup.sized(0, 80), round: 0 }
    }

    /// Makes random calls, and then changes the size of each rotating value.
    pub(in crate::storage) async fn write(&mut self, storage: &dyn Storage) -> Verdict {
        let mut steps = self.generator.steps(self.calls);
        let single = |write| Step::Apply { checks: Vec::new(), writes: vec![write] };
        steps.extend(self.rotation().into_iter().map(single));
        self.model.run([storage; 2], &steps).await
    }

    /// Returns the writes of a round, which the caller must have applied before the next comparison.
    pub(in crate::storage) fn delegate(&mut self) -> Vec<Write> {
        let writes = self.rotation();
        for (Name(name), value) in &writes {
            self.model.set(name, *value, Version::NONE);
        }
        self.model.batch(&writes)
    }

    /// Fails the case unless the storage has exactly the written data. `moment` describes the time
    /// of the comparison, such as "after a crash".
    pub(in crate::storage) async fn compare(
        &mut self,
        storage: &dyn Storage,
        moment: &str,
    ) -> Verdict {
        self.model.compare(storage, moment).await
    }

    /// Returns writes that give each rotating name the next length. So from the second round on,
    /// values shrink, grow, vanish and return.
    fn rotation(&mut self) -> Vec<(Name, Option<Value>)> {
        let values = &self.model.values;
        let [max, half, one, empty] = [values.max, values.half(), 1, 0].map(Some);
        let lengths = [half, None, empty, max, one, max].into_iter().cycle().skip(self.round);
        self.round += 1;

        let numbers = self.round * ROTATING.len()..;
        let value = |(number, length): (usize, Option<usize>)| {
            length.map(|length| Value::numbered(number, length))
        };
        ROTATING.into_iter().map(Name::from).zip(numbers.zip(lengths).map(value)).collect()
    }
}
