//! Twins: paths that reach the same object, so that a `deny` for one must hold for the others.
//!
//! An example is `sys/policy/NAME` and `sys/policies/acl/NAME`. Patterns that share a handler are
//! twins without any declaration. The methods here declare the exceptions, and the twins that have
//! other handlers. `docs/reference/access/policies.md` has the rules.
//!
//! A policy *closes* a pattern if it denies all its paths, as with `sys/policy/*`. A rule is
//! *explicit* if it names the requested endpoint, and does not match the denied path.
//!
//! [`derive()`] turns the declarations into [`Link`]s once. For each request, `twins_of` follows
//! the links, and builds the path of each twin.

use logical::{Data, Field, PathAuth, Pattern, Twin};

use crate::{Endpoint, Engine, params::schema::is_same_setting};

/// What an endpoint declares about its twins, and the result of [`derive()`].
#[derive(Default)]
pub(crate) struct Twins {
    /// Maps a pattern to a name for its object. Patterns with different names are no twins.
    object: Option<fn(&'static str) -> &'static str>,
    /// Whether the links to twins with the same handler are [`Strength::Strict`].
    is_strict: bool,
    /// The patterns that a policy can close without affecting their twins.
    closing_alone: Vec<&'static str>,
    links: Vec<Link>,
}

/// The fact that a `deny` for the pattern `to` also holds for some paths of an endpoint.
struct Link {
    from: Source,
    to: &'static str,
    strength: Strength,
    /// Whether a policy can close `to` without affecting this endpoint.
    closes_alone: bool,
}

/// The paths to which a [`Link`] applies.
#[derive(Clone, Copy)]
enum Source {
    /// All paths of the endpoint.
    All,
    /// The paths that this pattern of the endpoint serves. The twin has the same handler.
    Route(&'static str),
    /// The paths that match this pattern, which need not be one that the endpoint serves.
    Matching(&'static str),
}

/// How firmly a `deny` for the twin holds for the requested path.
#[derive(Clone, Copy, Eq, PartialEq)]
enum Strength {
    /// An explicit rule for the requested path makes an exception from the `deny`.
    Yielding,
    /// The `deny` has no such exception.
    Strict,
    /// The `deny` has no exception, and the twin also counts for `Grant::controls_twins`.
    Protecting,
}

impl<E: Engine> Endpoint<E> {
    /// Declares that each pattern has an object of its own, even if it shares a handler. An endpoint
    /// that Vault lacks needs either this or a twin, because policies for Vault do not know it.
    pub fn distinct(&mut self) -> &mut Self {
        self.acting_on(|pattern| pattern)
    }

    /// Declares that the handlers choose their object by the path. Patterns are twins only if
    /// `object` returns the same name for them.
    pub fn acting_on(&mut self, object: fn(&'static str) -> &'static str) -> &mut Self {
        self.twins.object = Some(object);
        self
    }

    /// Declares that a `deny` for a twin with the same handler holds even against an explicit rule.
    pub fn strict_twins(&mut self) -> &mut Self {
        self.twins.is_strict = true;
        self
    }

    /// Serves the endpoint under a deprecated pattern, which a policy can close alone.
    pub fn formerly_at(&mut self, pattern: &'static str) -> &mut Self {
        self.also_at(pattern).closing_alone(pattern).strict_twins()
    }

    /// Declares that a `deny` for all paths of a pattern closes only these paths. A `deny` that names
    /// an object in the last named segment still holds for the twins.
    pub fn closing_alone(&mut self, pattern: &'static str) -> &mut Self {
        self.twins.closing_alone.push(pattern);
        self
    }

    /// Declares that the endpoint does a part of what these patterns do. A `deny` for one of them
    /// holds for the endpoint, unless a rule allows the endpoint explicitly.
    pub fn part_of(&mut self, patterns: &[&'static str]) -> &mut Self {
        self.link(Source::All, patterns, Strength::Yielding)
    }

    /// Declares that the endpoint reaches what these patterns protect. A `deny` for one of them holds
    /// for the endpoint, but not the reverse.
    pub fn reaches(&mut self, patterns: &[&'static str]) -> &mut Self {
        self.info.has_protecting_twins = true;
        self.link(Source::All, patterns, Strength::Protecting)
    }

    /// Declares the same as [`reaches`](Self::reaches) for the paths that match `own`. These are some
    /// paths of the endpoint, or the entries of its list.
    pub fn reaches_from(&mut self, own: &'static str, patterns: &[&'static str]) -> &mut Self {
        self.link(Source::Matching(own), patterns, Strength::Strict)
    }

    fn link(&mut self, from: Source, patterns: &[&'static str], strength: Strength) -> &mut Self {
        self.info.has_twins = true;
        self.twins.links.extend(patterns.iter().map(|&to| Link {
            from,
            to,
            strength,
            closes_alone: false,
        }));
        self
    }

    /// Returns the pairs of an own pattern and its twin in `other`, which may be the same endpoint.
    fn pairs_with(&self, other: &Self) -> Vec<(Pattern, Pattern)> {
        let has = |handler| other.routes.iter().any(|route| route.handler == handler);
        // `shared` counts the operations whose handlers both endpoints have.
        let shared = self.routes.iter().filter(|route| has(route.handler)).count();
        let are_public = self.info.auth == PathAuth::None && other.info.auth == PathAuth::None;
        if shared == 0 || are_public {
            return Vec::new();
        }

        let are_twins = |&(from, to): &(Pattern, Pattern)| {
            from.0 != to.0
                && self.twins.object.map(|it| it(from.0)) == other.twins.object.map(|it| it(to.0))
                // A path such as `entity` shares a handler with `entity/id/:id`, but does not replace it.
                && (shared == self.routes.len() || from.names().count() <= to.names().count())
        };
        let pairs =
            self.patterns.iter().flat_map(|&from| other.patterns.iter().map(move |&to| (from, to)));
        pairs.filter(are_twins).collect()
    }

    /// Returns the twins of a path. `route` is the pattern of the endpoint that serves the path.
    pub(crate) fn twins_of(&self, route: Option<Pattern>, path: &str, given: &Data) -> Vec<Twin> {
        let (path, slash) = path.strip_suffix('/').map_or((path, ""), |bare| (bare, "/"));

        let mut twins = Vec::new();
        for link in &self.twins.links {
            let own = match link.from {
                Source::Matching(own) => Some(Pattern(own)),
                Source::All | Source::Route(_) => route.filter(|route| link.starts_at(*route)),
            };
            let Some(own) = own else { continue };

            let mut values = Vec::new();
            if !own.matches(path, |name, text| values.push((name, text))) {
                continue;
            }

            let start = link.empty_twin::<E>(own, &values);
            self.append_pattern(start, link.to, &values, given, &mut twins);
        }

        for twin in &mut twins {
            twin.path.push_str(slash);
        }
        twins
    }

    /// Appends the pattern `rest` to the path of a twin, and adds the results to `twins`.
    ///
    /// A named segment gets its text from the `values` of the requested path. If it has none, each
    /// parameter for it yields a twin. So does its default, because a handler may ignore the parameter.
    fn append_pattern(
        &self,
        mut twin: Twin,
        mut rest: &'static str,
        values: &[(&'static str, &str)],
        given: &Data,
        twins: &mut Vec<Twin>,
    ) {
        while !rest.is_empty() {
            let (segment, after) = rest.split_once('/').unwrap_or((rest, ""));
            rest = after;

            let Some(name) = Pattern(segment).names().next() else {
                append(&mut twin, segment);
                continue;
            };
            if let Some((_, text)) = values.iter().find(|it| it.0 == name) {
                append(&mut twin, text);
                continue;
            }

            // The requested path lacks this segment, so a parameter or a default chooses its text.
            twin.selectors.push(name);
            let default = E::SEGMENT_DEFAULTS.iter().find(|it| it.0 == name).map(|it| it.1);
            let fields = self.info.fields;
            for field in fields.iter().filter(|it| is_same_setting(fields, it, name)) {
                let Some(text) = parameter_text(field, given) else { continue };
                if text.is_empty() || default == Some(text.as_str()) {
                    continue;
                }

                // A parameter names the object here. No rule for the requested path can name that
                // object, so no rule is explicit enough for an exception.
                let mut chosen = Twin { explicit_segment: None, ..twin.clone() };
                if field.name != name {
                    // The parameter has another name than the segment. A policy may then close
                    // `sign/key/*` alone, so that clients must use the parameter `hash_algorithm`.
                    chosen.older_segments = Some(twin.path.split('/').count());
                }
                append(&mut chosen, &text);
                self.append_pattern(chosen, rest, values, given, twins);
            }

            let Some(default) = default else { return };
            append(&mut twin, default);
        }
        twins.push(twin);
    }
}

impl Link {
    /// Returns the twin for a path that matches `own`, whose named segments are `values`. The
    /// caller still has to append the twin's path.
    fn empty_twin<E: Engine>(&self, own: Pattern, values: &[(&'static str, &str)]) -> Twin {
        // A named segment that the twin's pattern lacks becomes a parameter.
        let parameters = values.iter().filter(|(name, text)| {
            let is_default = E::SEGMENT_DEFAULTS.iter().any(|it| it.0 == *name && it.1 == *text);
            !is_default && Pattern(self.to).names().all(|it| it != *name)
        });
        let older_segments = self
            .closes_alone
            .then(|| last_named_segment(self.to).unwrap_or_else(|| self.to.split('/').count()));
        let segment = self.endpoint_segment(own);

        Twin {
            path: String::new(),
            parameters: parameters.map(|&(name, text)| as_parameter(name, text)).collect(),
            selectors: Vec::new(),
            older_segments,
            explicit_segment: if self.strength == Strength::Yielding { segment } else { None },
            exempting_segment: if matches!(self.from, Source::Route(_)) { segment } else { None },
            is_protecting: self.strength == Strength::Protecting,
        }
    }

    /// Reports whether the link applies to all paths of the endpoint's pattern `route`.
    fn starts_at(&self, route: Pattern) -> bool {
        match self.from {
            Source::All => true,
            Source::Route(own) => own == route.0,
            Source::Matching(_) => false,
        }
    }

    /// Returns the index of the segment that an explicit rule for the pattern `own` spells out.
    fn endpoint_segment(&self, own: Pattern) -> Option<usize> {
        // A rule for `users/ada/*` is explicit enough beside a `deny` for `users/ada`.
        let is_below = own.0.strip_prefix(self.to).is_some_and(|rest| rest.starts_with('/'));
        last_literal_segment(if is_below { self.to } else { own.0 })
    }
}

impl Twins {
    /// Returns the patterns of a route's twins, or `None` if it has neither twins nor a declaration.
    pub(crate) fn of_pattern(&self, route: Pattern) -> Option<Vec<String>> {
        let links = self.links.iter().filter(|link| link.starts_at(route));
        let twins: Vec<_> = links.map(|link| link.to.to_owned()).collect();
        (!twins.is_empty() || self.object.is_some()).then_some(twins)
    }
}

/// Links all patterns of an engine that share a handler and act on the same object.
pub(crate) fn derive<E: Engine>(endpoints: &mut [Endpoint<E>]) {
    let pairs_of = |own: &Endpoint<E>| -> Vec<_> {
        endpoints.iter().flat_map(|other| own.pairs_with(other)).collect()
    };
    let pairs: Vec<_> = endpoints.iter().map(pairs_of).collect();
    let closing: Vec<_> =
        endpoints.iter().flat_map(|it| &it.twins.closing_alone).copied().collect();

    for (endpoint, pairs) in endpoints.iter_mut().zip(pairs) {
        let strength = if endpoint.twins.is_strict { Strength::Strict } else { Strength::Yielding };
        for (from, to) in pairs {
            endpoint.link(Source::Route(from.0), &[to.0], strength);
        }
        for link in &mut endpoint.twins.links {
            link.closes_alone = closing.contains(&link.to);
        }
    }
}

/// Returns the index of a pattern's last named segment.
fn last_named_segment(pattern: &str) -> Option<usize> {
    let segments = pattern.split('/').enumerate();
    segments.filter(|(_, it)| it.starts_with(':')).map(|(index, _)| index).max()
}

/// Returns the index of a pattern's last literal segment.
fn last_literal_segment(pattern: &str) -> Option<usize> {
    let segments = pattern.split('/').enumerate();
    segments.filter(|(_, it)| !it.starts_with(':')).map(|(index, _)| index).max()
}

/// Returns the value of a parameter as text, unless it is missing, invalid or `null`.
fn parameter_text(field: &Field, given: &Data) -> Option<String> {
    let value = field.decode(given.get(field.name)?, false).ok()??;
    if value.is_null() {
        return None;
    }
    Some(value.as_str().map_or_else(|| value.to_string(), str::to_owned))
}

/// Returns the parameter for a named segment. `random/:urlbytes` takes either a number or a source.
fn as_parameter(name: &'static str, text: &str) -> (&'static str, String) {
    let is_source = name == "urlbytes" && text.starts_with(char::is_alphabetic);
    (if is_source { "source" } else { name }, text.to_owned())
}

fn append(twin: &mut Twin, segment: &str) {
    if !twin.path.is_empty() && !segment.is_empty() {
        twin.path.push('/');
    }
    twin.path.push_str(segment);
}
