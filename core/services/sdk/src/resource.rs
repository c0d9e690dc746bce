//! Resources: records by name that clients read, write, patch, delete and list.

use logical::{Code, Error, Operation, Response, Result};
use schemars::JsonSchema;
use serde::Deserialize;

use crate::{
    Changes, Collection, Context, Endpoint, Engine, Keys, Nothing, Paging, Record, Reply, Routes,
    check_name, removals, routes::Route,
};

/// The records of a collection, with the rules for their names.
///
/// [`Routes::resource`] adds all endpoints for them. Some writes need the request, other records or
/// warnings. Such an endpoint has its own write handler, and takes the other operations from
/// methods such as [`Endpoint::read_record`].
pub struct Resource<T> {
    records: Collection<T>,
    validate: fn(&mut T) -> Result<()>,
    replaces: bool,
    ignores_case: bool,
    /// The start of the error for a wrong name, if names are checked.
    checked_as: Option<&'static str>,
}

#[derive(Deserialize, JsonSchema)]
#[serde(bound = "")]
#[schemars(bound = "T: JsonSchema")]
struct Write<T> {
    /// Name of the record.
    name: String,
    #[serde(flatten)]
    changes: Changes<T>,
}

impl<T: Record> Resource<T> {
    /// Declares a resource. A write changes the given fields and keeps the others.
    pub const fn new(records: Collection<T>) -> Self {
        Self {
            records,
            validate: |_| Ok(()),
            replaces: false,
            ignores_case: false,
            checked_as: None,
        }
    }

    /// Sets a check that runs before [`Routes::resource`] stores a record. It may also normalize the
    /// record.
    #[must_use]
    pub const fn validate(self, validate: fn(&mut T) -> Result<()>) -> Self {
        Self { validate, ..self }
    }

    /// Makes a write reset the fields that it does not give. A patch still keeps them.
    #[must_use]
    pub const fn replacing(self) -> Self {
        Self { replaces: true, ..self }
    }

    /// Stores and looks up names in lower case.
    #[must_use]
    pub const fn ignoring_case(self) -> Self {
        Self { ignores_case: true, ..self }
    }

    /// Makes each operation refuse the names that [`check_name`] refuses. `what` begins the error.
    #[must_use]
    pub const fn checking_names(self, what: &'static str) -> Self {
        Self { checked_as: Some(what), ..self }
    }

    /// Returns the name under which the collection has the record that a client names.
    pub fn key(self, name: &str) -> Result<String> {
        if let Some(what) = self.checked_as {
            check_name(what, name)?;
        }
        Ok(if self.ignores_case { name.to_lowercase() } else { name.to_owned() })
    }

    async fn write(self, cx: Context<'_>, input: Write<T>) -> Result<Response>
    where
        T: JsonSchema,
    {
        let name = self.key(&input.name)?;
        let before = self.records.get(cx.view, &name).await?;
        let mut record = match (cx.operation, before) {
            (Operation::Patch, Some(before)) => input.changes.patch(&before, &cx.request.data)?,
            (Operation::Patch, None) => {
                let text = "there is no record to patch; create it with a write first";
                return Err(Error::new(Code::NotFound, text));
            }
            _ if self.replaces => input.changes.apply(None)?,
            (_, before) => input.changes.apply(before.as_ref())?,
        };

        (self.validate)(&mut record)?;
        self.records.put(cx.view, &name, &record)?;
        Ok(Response::none())
    }
}

impl<T> Clone for Resource<T> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<T> Copy for Resource<T> {}

/// The operations of a resource. The name of a record is the only named segment of the pattern.
impl<E: Engine> Endpoint<E> {
    /// Handles lists with the names of the records.
    pub fn list_records<T: Record>(&mut self, resource: Resource<T>) -> &mut Self {
        self.add(Route::new::<Paging, Keys>(Operation::List, move |_, cx, values| {
            let paging = values.parse::<Paging>();
            Box::pin(async move {
                let paging = paging?;
                let page = resource.records.page(cx.view, &paging.after, paging.limit()).await?;
                Ok(Response::keys(page.keys))
            })
        }))
    }

    /// Lets policies distinguish the write that creates a record. See [`exists`](Self::exists).
    pub fn record_exists<T: Record>(&mut self, resource: Resource<T>) -> &mut Self {
        self.exists = Some(Box::new(move |_, target, values| {
            let name = resource.key(values.first_segment());
            Box::pin(async move { resource.records.contains(target.view, &name?).await })
        }));
        self.with_case_of(resource)
    }

    /// Handles reads with the stored record.
    pub fn read_record<T: Record + JsonSchema>(&mut self, resource: Resource<T>) -> &mut Self {
        self.add(Route::new::<Nothing, T>(Operation::Read, move |_, cx, values| {
            let name = resource.key(values.first_segment());
            Box::pin(async move {
                Ok(Reply::found(resource.records.get(cx.view, &name?).await?)?.into_response())
            })
        }))
        .with_case_of(resource)
    }

    /// Handles deletions, for records on which nothing else depends.
    pub fn delete_record<T: Record>(&mut self, resource: Resource<T>) -> &mut Self {
        self.add(Route::new::<Nothing, Nothing>(Operation::Delete, move |_, cx, values| {
            let name = resource.key(values.first_segment());
            Box::pin(
                async move { resource.records.delete(cx.view, &name?).map(|()| Response::none()) },
            )
        }))
        .with_case_of(resource)
    }

    /// Handles deletions of a login role, which also revoke its service tokens.
    pub(crate) fn delete_record_and_tokens<T: Record>(
        &mut self,
        resource: Resource<T>,
    ) -> &mut Self {
        self.add(Route::new::<Nothing, Nothing>(Operation::Delete, move |_, cx, values| {
            let name = resource.key(values.first_segment());
            Box::pin(async move {
                let name = name?;
                if resource.records.contains(cx.view, &name).await? {
                    removals::revoke_tokens(&cx, &name).await?;
                }
                resource.records.delete(cx.view, &name).map(|()| Response::none())
            })
        }))
        .with_case_of(resource)
    }

    /// Tells policies if the handlers ignore the case of names.
    fn with_case_of<T>(&mut self, resource: Resource<T>) -> &mut Self {
        self.info.ignores_case |= resource.ignores_case;
        self
    }
}

impl<E: Engine> Routes<E> {
    /// Adds the endpoints of a resource. `pattern` ends in `/:name`, and the path before that lists
    /// the names. The fields of `T` are the parameters. Returns the endpoint of the single records.
    pub fn resource<T: Record + JsonSchema>(
        &mut self,
        pattern: &'static str,
        help: &'static str,
        resource: Resource<T>,
    ) -> &mut Endpoint<E> {
        self.at(pattern.trim_end_matches("/:name"), "Lists the names.").list_records(resource);
        let endpoint = self.at(pattern, help).record_exists(resource).read_record(resource);
        for operation in [Operation::Update, Operation::Patch] {
            endpoint.add(Route::new::<Write<T>, Nothing>(operation, move |_, cx, values| {
                let input = values.parse();
                Box::pin(async move { resource.write(cx, input?).await })
            }));
        }
        endpoint.delete_record(resource)
    }
}
