//! Converts an access control list to JSON, for user interfaces.

use serde_json::{Map, Value, json};

use crate::{
    Acl, Capability, Parameters,
    acl::{Table, permissions::Permissions},
};

impl Acl {
    /// Returns the data of `sys/internal/ui/resultant-acl`.
    ///
    /// With limits, each pattern shows the capabilities that all lists have on it. A limit's
    /// pattern appears only where the own rules grant something, because the holder of a token must
    /// not learn the other rules of its creator.
    pub fn resultant(&self) -> Value {
        if self.limits.is_empty() {
            return self.own_resultant();
        }

        // Patterns already begin with the path of their namespace.
        let unprefixed = |list: &Self| Self { prefix: String::new(), ..list.clone() };
        let limits = self.limits.iter().map(unprefixed).collect();
        let whole = Self { limits, ..unprefixed(self) };

        let each = self.resultant_of_each();
        let shown = |kind, end| whole.intersect_rules(&each, kind, end);
        json!({
            "exact_paths": shown("exact_paths", ""), "glob_paths": shown("glob_paths", "*"),
            "root": false, "wildcard_paths": shown("wildcard_paths", ""),
        })
    }

    /// Returns all own rules and all rules of each limit, in the format of
    /// [`resultant`](Self::resultant).
    pub fn resultant_of_each(&self) -> Vec<Value> {
        self.lists().map(Self::own_resultant).collect()
    }

    /// Returns the rules of one `kind` in `each`, with the capabilities that all lists have. `end`
    /// is the part of their patterns that the format omits.
    fn intersect_rules(&self, each: &[Value], kind: &str, end: &str) -> Map<String, Value> {
        let mut shown = Map::new();

        for (index, rules) in each.iter().enumerate() {
            for (pattern, rule) in rules.get(kind).and_then(Value::as_object).into_iter().flatten()
            {
                // A pattern serves as an example path, because a wildcard matches its own character.
                let path = format!("{pattern}{end}");
                if index > 0 && self.own_capabilities(&path) == [Capability::Deny.name()] {
                    continue;
                }

                let mut rule = rule.as_object().cloned().unwrap_or_default();
                rule.insert("capabilities".to_owned(), json!(self.capabilities(&path)));
                shown.entry(pattern).or_insert(Value::Object(rule));
            }
        }
        shown
    }

    fn own_resultant(&self) -> Value {
        let Table::Rules(rules) = &*self.table else { return json!({ "root": true }) };

        let mut exact: Vec<_> = rules.layers().flat_map(|layer| &layer.exact).collect();
        exact.sort_by_key(|(path, _)| path.as_str());
        let exact: Map<_, _> =
            exact.into_iter().map(|(path, found)| (path.clone(), show(found))).collect();

        let glob: Map<_, _> = rules
            .layers()
            .flat_map(|layer| layer.prefixes.iter())
            .map(|(path, found)| (path.to_owned(), show(found)))
            .collect();

        let wildcard: Map<_, _> = rules
            .layers()
            .flat_map(|layer| &layer.patterns)
            .map(|(pattern, found)| (pattern.source(), show(found)))
            .collect();

        json!({
            "exact_paths": exact, "glob_paths": glob, "root": false, "wildcard_paths": wildcard,
        })
    }
}

fn show(permissions: &Permissions) -> Value {
    let restrictions = &permissions.restrictions;
    let mut out = Map::new();
    let mut put = |name: &str, value: Value| out.insert(name.to_owned(), value);

    if !restrictions.allowed_parameters.0.is_empty() {
        put("allowed_parameters", parameters(&restrictions.allowed_parameters));
    }
    put("capabilities", json!(permissions.set.names()));
    if !restrictions.denied_parameters.0.is_empty() {
        put("denied_parameters", parameters(&restrictions.denied_parameters));
    }

    if let Some(ttl) = restrictions.max_wrapping_ttl {
        put("max_wrapping_ttl", json!(ttl.as_secs()));
    }
    if let Some(ttl) = restrictions.min_wrapping_ttl {
        put("min_wrapping_ttl", json!(ttl.as_secs()));
    }

    if let Some(limit) = restrictions.pagination_limit {
        put("pagination_limit", json!(limit));
    }
    if !restrictions.required_parameters.is_empty() {
        put("required_parameters", json!(restrictions.required_parameters));
    }

    Value::Object(out)
}

fn parameters(parameters: &Parameters) -> Value {
    json!(parameters.0)
}
