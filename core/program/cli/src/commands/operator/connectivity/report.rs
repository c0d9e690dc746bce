//! The report of `operator connectivity`, as text for 80 columns and as a document.

use offline::checks::{Finding, Severity};
use serde_json::{Map, Value};
use terminal::{
    durations,
    show::{Document, table, text},
};

use crate::{commands::operator::members::ORDER, help::wrap};

/// Number of columns that the text may use.
const WIDTH: usize = 80;
const HEADER: [&str; 6] = ["Node", "Role", "Round Trip", "Clock", "Lag", "Result"];

type Object = Map<String, Value>;

/// A response of `sys/ha-status/connectivity`.
pub(super) struct Report {
    data: Object,
    nodes: Vec<Object>,
}

impl Report {
    pub(super) fn new(data: &Object) -> Self {
        let nodes = data.get("nodes").and_then(Value::as_array).into_iter().flatten();
        let nodes = nodes.filter_map(Value::as_object).cloned().collect();
        Self { data: data.clone(), nodes }
    }

    pub(super) fn is_connected(&self) -> bool {
        self.data.get("connected") == Some(&Value::Bool(true))
    }

    /// Reports whether the server expects the problems to end within seconds, so that waiting may
    /// help.
    pub(super) fn is_pending(&self) -> bool {
        self.data.get("pending") == Some(&Value::Bool(true))
    }

    pub(super) fn document(&self) -> Document {
        let nodes = self.nodes.iter().map(|node| Document::ordered(node, &ORDER)).collect();
        let field = |name: &str| Document::Leaf(self.data.get(name).cloned().unwrap_or_default());
        let members = [
            ("Nodes", Document::List(nodes)),
            ("Connected", Document::Leaf(self.is_connected().into())),
            ("FailureTolerance", field("failure_tolerance")),
            ("Survives", field("survives")),
            ("Problems", Document::Leaf(texts(self.data.get("problems")).into())),
            ("Conditions", field("conditions")),
            ("Notes", Document::Leaf(self.notes().into())),
            ("Findings", field("findings")),
        ];
        Document::Members(members.map(|(name, value)| (name.to_owned(), value)).into())
    }

    pub(super) fn text(&self) -> String {
        let mut parts = vec![self.overview()];

        let findings = findings(self.data.get("findings"));
        let mut failures: Vec<&Finding> = findings.iter().filter(|it| it.is_failure()).collect();
        // Each set of nodes gets one heading, in the order of the report.
        failures.sort_by_key(|it| findings.iter().position(|other| other.nodes == it.nodes));
        for group in failures.chunk_by(|first, second| first.nodes == second.nodes) {
            parts.extend(problem_section(group));
        }

        let warnings = findings.iter().filter(|it| it.severity == Severity::Warning);
        let warnings: Vec<String> = warnings.map(|it| printable(&it.sentence())).collect();
        parts.extend(section("Warnings", &warnings));
        parts.extend(section("Notes", &self.notes()));

        let survives = printable(&text::of_member(&self.data, "survives"));
        if !survives.is_empty() {
            parts.push(wrap(&survives, 0));
        }
        parts.push(match failures.len() {
            _ if self.is_connected() => "Connected".to_owned(),
            1 => "Not connected: 1 problem".to_owned(),
            count => format!("Not connected: {count} problems"),
        });
        parts.join("\n\n")
    }

    fn notes(&self) -> Vec<String> {
        texts(self.data.get("notes"))
    }

    /// Returns the table of the nodes. If it is too wide, each name gets a line of its own.
    fn overview(&self) -> String {
        let rows: Vec<Vec<String>> = self.nodes.iter().map(row).collect();
        let whole = table::with_header(&HEADER, rows.clone());
        if whole.lines().all(|line| line.chars().count() <= WIDTH) {
            return whole;
        }

        let values = rows.into_iter().map(|row| row.into_iter().skip(1).collect());
        let narrow = table::with_header(HEADER.get(1..).unwrap_or_default(), values);
        // The header and the dashed line have no name.
        let mut names = [None, None].into_iter().chain(self.nodes.iter().map(name).map(Some));
        let lines = narrow.lines().map(|line| match names.next().flatten() {
            Some(name) => format!("{name}\n    {line}"),
            None => format!("    {line}"),
        });
        lines.collect::<Vec<_>>().join("\n")
    }
}

fn row(node: &Object) -> Vec<String> {
    let of = |name| printable(&text::of_member(node, name));
    let role = match of("role").as_str() {
        "standby" if of("voter") == "false" => "non-voter".to_owned(),
        role => role.to_owned(),
    };

    let round_trip = node.get("round_trip_ms").and_then(Value::as_f64);
    let clock = node.get("clock_difference_ms").and_then(Value::as_i64);
    let readiness = node.get("readiness").and_then(|it| it.get("state")?.as_str());
    let result = match (texts(node.get("problems")).is_empty(), warnings(node).is_empty()) {
        (false, _) => "problem",
        (true, _) if readiness == Some("not-checked") => "not checked",
        (true, false) => "warning",
        (true, true) => "ok",
    };

    vec![
        name(node),
        role,
        round_trip.map(|time| format!("{time:.1}ms")).unwrap_or_default(),
        clock.map(clock_difference).unwrap_or_default(),
        of("lag"),
        result.to_owned(),
    ]
}

/// Formats a clock difference with its sign. From one second on, it is rounded to whole seconds.
fn clock_difference(millis: i64) -> String {
    let sign = if millis > 0 { "+" } else { "" };
    match millis {
        -999..=999 => format!("{sign}{millis}ms"),
        _ => format!("{sign}{}", durations::human(millis.saturating_add(500).div_euclid(1000))),
    }
}

fn name(node: &Object) -> String {
    printable(&text::of_member(node, "name"))
}

/// Returns the conditions of a node that have the severity of a warning.
fn warnings(node: &Object) -> Vec<Finding> {
    let mut all = findings(node.get("conditions"));
    all.retain(|condition| condition.severity == Severity::Warning);
    all
}

fn findings(list: Option<&Value>) -> Vec<Finding> {
    list.and_then(|list| serde_json::from_value(list.clone()).ok()).unwrap_or_default()
}

/// Formats a group of problems that concern the same nodes, under a heading with the names of these
/// nodes.
fn problem_section(group: &[&Finding]) -> Option<String> {
    let names = printable(&group.first()?.nodes.join(", "));
    let without_names = |it: &&Finding| printable(&Finding::clone(it).on("").sentence());
    let items: Vec<String> = group.iter().map(without_names).collect();
    section(if names.is_empty() { "The cluster" } else { &names }, &items)
}

/// Returns a heading with a list below it, or `None` if the list is empty.
fn section(heading: &str, items: &[String]) -> Option<String> {
    let item = |item: &String| wrap(item, 4).replacen("    ", "  * ", 1);
    let list: Vec<String> = items.iter().map(item).collect();
    (!list.is_empty()).then(|| format!("{}:\n{}", wrap(heading, 0), list.join("\n")))
}

fn texts(list: Option<&Value>) -> Vec<String> {
    let items = list.and_then(Value::as_array).into_iter().flatten();
    items.filter_map(Value::as_str).map(printable).collect()
}

/// Replaces control characters, because other nodes choose their names and errors.
fn printable(text: &str) -> String {
    text.replace(char::is_control, " ")
}
