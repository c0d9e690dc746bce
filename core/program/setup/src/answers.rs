//! The answers that flags and the answer file give before the wizard asks anything.

use std::{collections::BTreeMap, fmt::Display, time::Duration};

use terminal::{Args, Failure, FlagType, Outcome, durations};

use super::{
    answer_file,
    answer_value::{AnswerValue, GivenAnswer},
    plan::Settings,
    questions::{
        self, AS_ORIGINAL, FIRST, IMPORTED, JOIN, JOIN_ADDRESS, Question, RESTORE, TEST_COPY,
        UNSEAL_KEYS_FILE, WITNESS,
    },
};

/// Maximum length of an answer, and of each of its elements.
const ANSWER_BYTES_MAX: usize = 64 << 10;
/// Maximum number of elements of a list or a map.
const ELEMENTS_MAX: usize = 64;

/// The given answers, by the name of their flag.
pub(super) struct Answers(BTreeMap<&'static str, GivenAnswer>);

impl Answers {
    /// Reads the answer file and the flags. A flag replaces the answer of the file, or adds to its
    /// map.
    pub(super) fn read(args: &Args) -> Outcome<Self> {
        let from_file = args.flags.text("answers").map(answer_file::read).transpose()?;
        let mut answers = Self(from_file.unwrap_or_default());
        for question in questions::ALL {
            answers.add_flag(args, question);
        }

        for question in questions::ALL {
            answers.check_form(question).map_err(|problem| answers.refuse(question, problem))?;
        }
        answers.check_role()?;
        Ok(answers)
    }

    /// Takes the answer to a question from its flag, if the flag is given.
    fn add_flag(&mut self, args: &Args, question: &Question) {
        let Some(text) = args.flags.text(question.flag) else { return };
        let value = match question.kind {
            FlagType::List => AnswerValue::List(
                args.flags.list(question.flag).into_iter().map(str::to_owned).collect(),
            ),
            FlagType::Pairs => {
                let mut map = self.map(question);
                let pairs = args.flags.pairs(question.flag).into_iter();
                map.extend(pairs.map(|(key, value)| (key.to_owned(), value.to_owned())));
                AnswerValue::Map(map)
            }
            _ => AnswerValue::Text(text.to_owned()),
        };

        let origin = format!("-{}", question.flag);
        self.0.insert(question.flag, GivenAnswer { value, origin });
    }

    /// Returns a text answer without the blanks around it. An empty answer counts as none.
    pub(super) fn text(&self, question: &Question) -> Option<&str> {
        self.exact(question).map(str::trim).filter(|text| !text.is_empty())
    }

    /// Returns a text answer unchanged, because blanks may belong to a password.
    pub(super) fn exact(&self, question: &Question) -> Option<&str> {
        match &self.0.get(question.flag)?.value {
            AnswerValue::Text(text) => Some(text),
            AnswerValue::List(_) | AnswerValue::Map(_) => None,
        }
    }

    /// Reports whether a boolean answer is given and true.
    pub(super) fn is(&self, question: &Question) -> bool {
        self.text(question).and_then(hcl::units::boolean).unwrap_or_default()
    }

    pub(super) fn duration(&self, question: &Question) -> Outcome<Option<Duration>> {
        let Some(text) = self.text(question) else { return Ok(None) };
        let seconds = durations::parse(text)
            .ok_or_else(|| self.refuse(question, "must be a time such as 90s"))?;
        Ok(Some(Duration::from_secs(seconds)))
    }

    pub(super) fn list(&self, question: &Question) -> &[String] {
        match self.0.get(question.flag).map(|answer| &answer.value) {
            Some(AnswerValue::List(list)) => list,
            _ => &[],
        }
    }

    pub(super) fn map(&self, question: &Question) -> Settings {
        match self.0.get(question.flag).map(|answer| &answer.value) {
            Some(AnswerValue::Map(map)) => map.clone(),
            _ => Settings::new(),
        }
    }

    /// Reports whether a question has an answer that is neither empty nor false.
    pub(super) fn has(&self, question: &Question) -> bool {
        match question.kind {
            FlagType::Bool => self.is(question),
            FlagType::List => !self.list(question).is_empty(),
            FlagType::Pairs => !self.map(question).is_empty(),
            _ => self.text(question).is_some(),
        }
    }

    /// Returns the error for a wrong answer, which begins with its flag or its line.
    pub(super) fn refuse(&self, question: &Question, problem: impl Display) -> Failure {
        match self.0.get(question.flag) {
            Some(answer) => Failure::Local(format!("{}: {problem}", answer.origin)),
            None => Failure::Local(format!("-{}: {problem}", question.flag)),
        }
    }

    /// Fails if one of these questions has an answer, so that no answer is ignored silently.
    pub(super) fn forbid(&self, questions: &[&Question], problem: &str) -> Outcome {
        match questions.iter().find(|question| self.has(question)) {
            Some(question) => Err(self.refuse(question, problem)),
            None => Ok(()),
        }
    }

    /// Checks the limits, and keeps control characters out of messages and paths.
    fn check_form(&self, question: &Question) -> Result<(), String> {
        let map = self.map(question);
        let list = self.list(question);
        if map.len() + list.len() > ELEMENTS_MAX {
            return Err(format!("has more than {ELEMENTS_MAX} elements; remove some"));
        }

        let text = self.text(question);
        let names = || list.iter().chain(map.keys()).map(String::as_str);
        let mut all = names().chain(text).chain(map.values().map(String::as_str));
        if all.any(|text| text.len() > ANSWER_BYTES_MAX) {
            return Err(format!("is longer than {ANSWER_BYTES_MAX} bytes; shorten it"));
        }

        // A pasted credential may contain line breaks.
        let mut lines = names().chain(text.filter(|_| question.flag != JOIN.flag));
        if lines.any(|line| line.contains(char::is_control)) {
            return Err("contains a line break or another control character; remove it".to_owned());
        }
        Ok(())
    }

    /// Fails if the answers contradict each other about the role of the node, or about its data.
    fn check_role(&self) -> Outcome {
        let is_credential_empty = self.exact(JOIN).is_some() && !self.has(JOIN);
        if is_credential_empty && !self.has(FIRST) && !self.has(JOIN_ADDRESS) {
            let problem = "the join token is empty; \"strongroom operator peer create\" \
                           prints a new one";
            return Err(self.refuse(JOIN, problem));
        }
        if self.has(FIRST) {
            let problem = "the first node joins no cluster; remove this answer or -first";
            self.forbid(&[JOIN, JOIN_ADDRESS, WITNESS], problem)?;
        }

        self.check_origin()?;
        self.check_way_to_join()
    }

    /// Checks the answers about existing data.
    fn check_origin(&self) -> Outcome {
        if self.exact(RESTORE).is_some() && !self.has(RESTORE) {
            return Err(self.refuse(RESTORE, "the path is empty; give a snapshot"));
        }
        if self.has(RESTORE) {
            self.forbid(&[IMPORTED], "a snapshot would replace the import; give only one of them")?;
        } else {
            self.forbid(&[AS_ORIGINAL, TEST_COPY], "needs -restore; remove this answer")?;
        }
        if self.has(TEST_COPY) {
            self.forbid(&[AS_ORIGINAL], "a test copy is no original; give only one of them")?;
        }
        if !self.has(FIRST) {
            self.forbid(
                &[RESTORE, IMPORTED],
                "only the first node gets data this way; add -first",
            )?;
        }
        Ok(())
    }

    /// Checks the answers with which a node gets into a cluster.
    fn check_way_to_join(&self) -> Outcome {
        if self.has(JOIN) {
            let problem = "the join token has the addresses; remove this answer or -join";
            self.forbid(&[JOIN_ADDRESS], problem)?;
        }
        if self.has(WITNESS) {
            let problem = "a witness has no access to the KMS key; use -join=JOIN_TOKEN instead";
            self.forbid(&[JOIN_ADDRESS], problem)?;
        }
        if self.text(JOIN) == Some("-") && self.text(UNSEAL_KEYS_FILE) == Some("-") {
            let problem = "-join already reads standard input; give a file for one of them";
            return Err(self.refuse(UNSEAL_KEYS_FILE, problem));
        }
        Ok(())
    }
}
