//! The interface between the steps of a move and the features that it tests.

use futures_util::{FutureExt, future::LocalBoxFuture};

use super::{Api, Seen};
use crate::support::Variables;

/// A group of features. Its value is what clients hold, such as tokens, and the services they use.
pub(crate) trait Area: Sized + 'static {
    /// Fills Vault. Other areas use the same server.
    async fn fill(vault: &Api) -> Self;

    /// Makes calls without side effects, whose responses must be equal before and after the move.
    async fn observe(&self, api: &Api, seen: &Seen);

    /// Uses the data in Strongroom, after all areas have observed it.
    async fn after(&self, strongroom: &Api);

    /// Returns environment variables that Strongroom needs.
    fn variables(&self) -> Variables {
        Variables::new()
    }

    /// Returns texts that the report of the import must have.
    fn reported(&self) -> &'static [&'static str] {
        &[]
    }

    /// Adds items that cannot move to a Vault that no area has filled.
    async fn unmovable(_vault: &Api) -> Vec<Unmovable> {
        Vec::new()
    }
}

/// An item that stops the import.
pub(crate) struct Unmovable {
    /// The path as the report shows it, and as `-skip` takes it.
    pub(crate) path: String,
    /// A part of the reason in the report.
    pub(crate) reason: &'static str,
}

impl Unmovable {
    pub(crate) fn new(path: impl Into<String>, reason: &'static str) -> Self {
        Self { path: path.into(), reason }
    }
}

/// The areas of a test.
pub(crate) type Areas = Vec<NamedArea>;

/// The functions of an [`Area`] that need no value of it.
pub(crate) struct NamedArea {
    pub(super) name: &'static str,
    pub(super) fill: fn(&Api) -> LocalBoxFuture<'_, Box<dyn Filled>>,
    pub(super) unmovable: fn(&Api) -> LocalBoxFuture<'_, Vec<Unmovable>>,
}

pub(crate) fn area<A: Area>(name: &'static str) -> NamedArea {
    NamedArea {
        name,
        fill: |api| A::fill(api).map(|it| Box::new(it) as Box<dyn Filled>).boxed_local(),
        unmovable: |api| A::unmovable(api).boxed_local(),
    }
}

/// The methods of an [`Area`], as a trait object.
pub(super) trait Filled {
    fn observe<'a>(&'a self, api: &'a Api, seen: &'a Seen) -> LocalBoxFuture<'a, ()>;
    fn after<'a>(&'a self, api: &'a Api) -> LocalBoxFuture<'a, ()>;
    fn variables(&self) -> Variables;
    fn reported(&self) -> &'static [&'static str];
}

impl<A: Area> Filled for A {
    fn observe<'a>(&'a self, api: &'a Api, seen: &'a Seen) -> LocalBoxFuture<'a, ()> {
        Area::observe(self, api, seen).boxed_local()
    }

    fn after<'a>(&'a self, api: &'a Api) -> LocalBoxFuture<'a, ()> {
        Area::after(self, api).boxed_local()
    }

    fn variables(&self) -> Variables {
        Area::variables(self)
    }

    fn reported(&self) -> &'static [&'static str] {
        Area::reported(self)
    }
}
