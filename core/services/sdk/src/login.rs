//! Logins. Only an [`AuthMethod`] can declare one.

use logical::{
    Code, Data, Error, Login, LoginTerms, Operation, PathAuth, Refusal, Response, Result, Writes,
};
use serde::Deserialize;

mod automation;
mod limits;
mod lockout;
mod roles;
mod token_params;

pub use self::{
    automation::{NoAutomation, NoAwsAutomation, NoRotation, WithUnset},
    limits::LoginLimit,
    lockout::Lockout,
    roles::{RoleWrite, WithOldNames},
    token_params::{OldTokenParams, Subject, TokenChoice, TokenParams},
};
use crate::{
    Context, Endpoint, Engine, Handler, Input, Nothing, Record, Renewal, removals, routes::Route,
};

/// Member of a token's stored data that holds the session.
const SESSION: &str = "session";

/// An engine whose logins issue tokens.
pub trait AuthMethod: Engine {
    /// What the method keeps with a token for its renewals, such as the name of the user.
    type Session: Record;

    /// Checks that the user may keep the token, and returns the new terms of the token.
    fn renew(
        &self,
        cx: Renewal<'_>,
        session: Self::Session,
    ) -> impl Future<Output = Result<LoginTerms>> + Send;
}

/// The result of a login. Both variants commit the writes of the handler.
/// [`TokenParams::accept`] creates the verdict for a user who has proved their identity.
pub enum Verdict<S> {
    /// The node issues a token.
    Accepted(Box<Accepted<S>>),
    /// The client gets an error.
    Refused(Refusal),
}

/// An accepted login.
pub struct Accepted<S> {
    /// The token, and the alias and groups of the user.
    pub login: Login,
    /// What [`AuthMethod::renew`] gets back.
    pub session: S,
}

impl<S: Record> Verdict<S> {
    /// Refuses a login.
    pub fn refused(code: Code, text: impl Into<String>) -> Self {
        Self::Refused(Refusal::new(code, text))
    }

    /// Refuses a login without a reason, for a user who is locked out or in the wrong network.
    pub fn denied() -> Self {
        let Error { code, reason, public, .. } = Error::no_token();
        Self::Refused(Refusal { code, reason, text: public.into_owned() })
    }

    /// Declares that names which differ only in case stand for different users and groups. The node
    /// then rejects the login if an alias has one of its names in another spelling.
    #[must_use]
    pub fn case_sensitive(mut self) -> Self {
        if let Self::Accepted(accepted) = &mut self {
            accepted.login.is_case_sensitive = true;
        }
        self
    }

    /// Adds the history of the user's name, so that the user does not get the entity of a deleted one.
    #[must_use]
    pub fn with_name_history(mut self, history: Option<logical::NameHistory>) -> Self {
        if let Self::Accepted(accepted) = &mut self {
            accepted.login.name_history = history;
        }
        self
    }

    /// `counter` is the mount's counter of removals from before the login.
    fn into_response(self, counter: u64) -> Result<Response> {
        Ok(match self {
            Self::Refused(refusal) => {
                Response { refusal: Some(Box::new(refusal)), ..Response::none() }
            }
            Self::Accepted(accepted) => {
                limits::check(&accepted.login)?;
                let mut internal = session_data(&accepted.session)?;
                removals::stamp(&mut internal, counter);

                let login = Login { internal, ..accepted.login };
                Response { login: Some(Box::new(login)), ..Response::none() }
            }
        })
    }
}

/// Returns the data that a token stores, so that [`AuthMethod::renew`] gets this session.
pub fn session_data(session: &impl Record) -> Result<Data> {
    let session = serde_json::to_value(session).map_err(Error::internal)?;
    Ok(Data::from_iter([(SESSION.to_owned(), session)]))
}

/// Returns a text field of the session in the result of [`session_data`].
pub(crate) fn session_field<'d>(data: &'d Data, field: &str) -> Option<&'d str> {
    data.get(SESSION)?.get(field)?.as_str()
}

impl<E: AuthMethod> Endpoint<E> {
    /// Handles writes as logins. The endpoint needs no token. It writes only local data, unless
    /// [`writes`](Self::writes) follows.
    pub fn login<I: Input, H>(&mut self, handler: H) -> &mut Self
    where
        H: for<'a> Handler<'a, E, Context<'a>, I, Verdict<E::Session>>,
    {
        self.login_on(Operation::Update, handler)
    }

    /// Handles reads as logins, for a protocol that demands this. See [`login`](Self::login).
    pub fn login_by_read<I: Input, H>(&mut self, handler: H) -> &mut Self
    where
        H: for<'a> Handler<'a, E, Context<'a>, I, Verdict<E::Session>>,
    {
        self.login_on(Operation::Read, handler)
    }

    fn login_on<I: Input, H>(&mut self, operation: Operation, handler: H) -> &mut Self
    where
        H: for<'a> Handler<'a, E, Context<'a>, I, Verdict<E::Session>>,
    {
        let handler = crate::routes::leak(handler);
        let mut route = Route::new::<I, Nothing>(operation, move |engine, cx, values| {
            let input = values.parse::<I>();
            Box::pin(async move {
                // The counter is read before the user or role, so no removal can slip between them.
                let counter =
                    if E::LOGIN_OWNER.is_some() { removals::counter(cx.view).await? } else { 0 };
                handler.call(engine, cx, input?).await?.into_response(counter)
            })
        });
        route.renew_login = Some(|engine, cx| Box::pin(renew(engine, cx)));
        self.auth(PathAuth::None).add(route).writes(Writes::Local).ignoring_unknown_parameters()
    }
}

async fn renew<E: AuthMethod>(method: &E, cx: Renewal<'_>) -> Result<LoginTerms> {
    let session = cx.internal.get(SESSION).and_then(|it| E::Session::deserialize(it).ok());
    let session = session.ok_or_else(|| Error::internal("the session of a token is corrupt"))?;
    method.renew(cx, session).await
}
