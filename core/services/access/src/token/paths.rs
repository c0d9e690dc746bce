//! The endpoints of `auth/token`.

use std::sync::Arc;

use logical::{Auth, Call, Caller, Code, Error, PeekView, Reason, TokenType};
use sdk::{
    Context, Engine, Flag, FlagIndex, JsonSchema, Keys, Nothing, Outcome, PathAuth, Reply, Result,
    Routes, SignedSeconds, Warning, Writes,
};
use serde::Deserialize;

use crate::{
    Policies, TokenEntry, Tokens, TtlLimits, Wrapping, error,
    intent::Children,
    token::{
        create::{CreateInput, Relation},
        info::TokenInfo,
        remains::has_dependents,
        role::ROLES,
        role_paths::{self, RoleName},
    },
};

/// Time fields of a token lookup, which audit entries contain in clear text.
const TIMES: &[&str] = &["expire_time", "issue_time", "last_renewal"];

/// Backend of `auth/token`. Its view is the whole barrier.
pub(crate) struct TokenBackend {
    pub(crate) tokens: Arc<Tokens>,
    pub(crate) policies: Arc<Policies>,
    pub(crate) wrapping: Arc<Wrapping>,
}

/// The way in which a request identifies its target token.
#[derive(Clone, Copy)]
enum Target<'a> {
    /// The request names the token.
    Token(&'a str),
    /// The request is about the caller's own token.
    Own,
    /// The request names the accessor of the token.
    Accessor(&'a str),
}

/// Parameters that identify a token.
trait NamesToken: Send + Sync {
    fn target(&self) -> Target<'_>;
}

#[derive(Deserialize, JsonSchema)]
struct ByToken {
    /// Token.
    #[serde(default)]
    token: String,
}

#[derive(Deserialize, JsonSchema)]
struct ByAccessor {
    /// Accessor of the token.
    #[serde(default)]
    accessor: String,
}

#[derive(Deserialize, JsonSchema)]
struct Own {
    /// Has no effect: the request is about the caller's token.
    #[serde(default, rename = "token")]
    _token: String,
}

#[derive(Deserialize, JsonSchema)]
struct Renew<T> {
    #[serde(flatten)]
    named: T,
    /// Requested TTL. Defaults to the previous TTL, or the auth method's.
    #[serde(default)]
    increment: SignedSeconds,
}

#[derive(Deserialize, JsonSchema)]
struct CreateWithRole {
    #[serde(flatten)]
    role: RoleName,
    #[serde(flatten)]
    token: CreateInput,
}

impl NamesToken for ByToken {
    fn target(&self) -> Target<'_> {
        Target::Token(&self.token)
    }
}

impl NamesToken for ByAccessor {
    fn target(&self) -> Target<'_> {
        Target::Accessor(&self.accessor)
    }
}

impl NamesToken for Own {
    fn target(&self) -> Target<'_> {
        Target::Own
    }
}

impl NamesToken for Nothing {
    fn target(&self) -> Target<'_> {
        Target::Own
    }
}

/// Token that a request is about.
struct TargetToken {
    id: String,
    entry: TokenEntry,
    /// The token itself; empty if the request named its accessor.
    token: String,
}

impl Engine for TokenBackend {
    const HELP: &'static str = "Creates, looks up, renews and revokes tokens.";
    const FLAGS: &'static [Flag] = &[Flag::OnStandbys];

    fn routes(routes: &mut Routes<Self>) {
        routes
            .at("create", "Creates a child of the caller's token.")
            .write(Self::create_child)
            .writes(Writes::Local);
        routes
            .at("create-orphan", "Creates an orphan token.")
            .write(Self::create_orphan)
            .writes(Writes::Local);
        routes
            .at("create/:role_name", "Creates a token with the settings of a role.")
            .write(Self::create_with_role)
            .writes(Writes::Local);

        role_paths::routes(routes);

        routes
            .at("lookup-self", "Looks up the caller's token.")
            .flags(&[Flag::FollowsOwnToken])
            .read(Self::lookup::<Own>)
            .write(Self::lookup::<Own>)
            .writes(Writes::Nothing);
        routes
            .at("lookup", "Looks up a token.")
            .flags(&[Flag::FollowsNamedToken])
            .read(Self::lookup::<ByToken>)
            .write(Self::lookup::<ByToken>)
            .writes(Writes::Nothing);
        routes
            .at("lookup-accessor", "Looks up a token by accessor.")
            .write(Self::lookup::<ByAccessor>)
            .writes(Writes::Nothing);
        routes
            .at("accessors", "Lists the accessors of all tokens.")
            .auth(PathAuth::Sudo)
            .list(Self::accessors);

        routes
            .at("renew-self", "Renews the caller's token.")
            .flags(&[Flag::FollowsOwnToken])
            .write(Self::renew::<Own>)
            .ignoring_unknown_parameters()
            .writes(Writes::Local);
        routes
            .at("renew", "Renews a token.")
            .flags(&[Flag::FollowsNamedToken])
            .write(Self::renew::<ByToken>)
            .ignoring_unknown_parameters()
            .writes(Writes::Local);
        routes
            .at("renew-accessor", "Renews a token by accessor.")
            .write(Self::renew::<ByAccessor>)
            .ignoring_unknown_parameters()
            .writes(Writes::Local);

        // `using_reserve` lets a revocation use the space that a full storage backend keeps free.
        routes
            .at("revoke-self", "Revokes the caller's token and its children.")
            .flags(&[Flag::FollowsOwnToken])
            .write(Self::revoke::<Nothing>)
            .writes(Writes::Local)
            .using_reserve();
        routes
            .at("revoke", "Revokes a token and its children.")
            .flags(&[Flag::FollowsNamedToken])
            .write(Self::revoke::<ByToken>)
            .writes(Writes::Local)
            .using_reserve();
        routes
            .at("revoke-accessor", "Revokes a token and its children by accessor.")
            .write(Self::revoke::<ByAccessor>)
            .writes(Writes::Local)
            .using_reserve();
        routes
            .at("revoke-orphan", "Revokes a token. Its children become orphan tokens.")
            .flags(&[Flag::FollowsNamedToken])
            .write(Self::revoke_orphan)
            .writes(Writes::Local)
            .using_reserve();
        routes
            .at("revoke-entity", "Revokes the tokens of an entity and their children, in pages.")
            .reaches(&["revoke-accessor"])
            .auth(PathAuth::Sudo)
            .write(Self::revoke_entity)
            .writes(Writes::Local)
            .using_reserve();
        routes
            .at("tidy", "Accepted, but has no effect: the server cleans up tokens continuously.")
            .write(tidy)
            .writes(Writes::Local);
    }
}

/// Returns the flags of the endpoints of `auth/token`.
pub fn token_endpoint_flags() -> FlagIndex {
    FlagIndex::of::<TokenBackend>()
}

impl TokenBackend {
    async fn create_child(&self, cx: Context<'_>, input: CreateInput) -> Result<Reply> {
        self.issue(cx, input, None, Relation::Child).await
    }

    async fn create_orphan(&self, cx: Context<'_>, input: CreateInput) -> Result<Reply> {
        self.issue(cx, input, None, Relation::Orphan).await
    }

    async fn create_with_role(&self, cx: Context<'_>, input: CreateWithRole) -> Result<Reply> {
        let name = input.role.key()?;
        let role = ROLES.get(cx.view, name).await?;
        let role = role.ok_or_else(|| Error::invalid(format!("unknown role {name}")))?;

        let relation = if role.rules.orphan { Relation::Orphan } else { Relation::Child };
        self.issue(cx, input.token, Some(role), relation).await
    }

    async fn lookup<T: NamesToken>(&self, cx: Context<'_>, input: T) -> Result<Reply<TokenInfo>> {
        let target = input.target();
        let found = self.find(&cx, target).await?.ok_or_else(|| match target {
            Target::Own => Error::no_token(),
            Target::Token(_) => Error::new(Code::PermissionDenied, "bad token"),
            Target::Accessor(_) => error::invalid_accessor(),
        })?;

        let holder = self.tokens.holder(cx.view, &found.entry.entity_id).await?;
        let namespace = &self.tokens.namespace().path;
        let unlocks_secret = found.entry.renewal_secret.is_some();
        let granted =
            if found.entry.delegation.entity_only_refuses { &[] } else { holder.policies() };
        let info = TokenInfo::new(found.entry, found.token, namespace, granted, cx.now);
        let reply = Reply::new(&info)?.audited(TIMES, &["meta"]);
        Ok(reply.edit(|it| it.unlocks_secret = unlocks_secret))
    }

    async fn accessors(&self, cx: Context<'_>, _: Nothing) -> Result<Reply<Keys>> {
        self.tokens.accessors(cx.view, cx.now).await.map(Reply::keys)
    }

    async fn renew<T: NamesToken>(&self, cx: Context<'_>, input: Renew<T>) -> Result<Reply> {
        let target = require_named_token(input.named.target())?;
        let found = self.find(&cx, target).await?.ok_or_else(|| match target {
            Target::Own | Target::Token(_) => error::token_not_found(),
            Target::Accessor(_) => error::invalid_accessor(),
        })?;
        if found.entry.kind == TokenType::Batch {
            return Err(Error::invalid("batch tokens cannot be renewed"));
        }

        let increment = input.increment.or_zero();
        let renewed = self.tokens.renew(&cx, &found.id, &found.token, increment, limits(&cx));
        let renewed = match renewed.await? {
            Ok(renewed) => renewed,
            Err(refusal) => return Ok(Reply::none().edit(|it| it.refusal = Some(refusal.into()))),
        };

        let unlocks_secret = renewed.entry.renewal_secret.is_some();
        let auth = renewed.entry.auth(found.token.into(), renewed.ttl);
        Ok(with_token(auth, renewed.warnings).edit(|it| it.unlocks_secret = unlocks_secret))
    }

    async fn revoke<T: NamesToken>(&self, cx: Context<'_>, input: T) -> Result<Reply> {
        let target = require_named_token(input.target())?;
        let Some(found) = self.find_revocable(&cx, target).await? else {
            if self.revoke_ended(&cx, target).await? {
                return Ok(Reply::none().with_warning(crate::LEASES_FOLLOW));
            }
            return Ok(match target {
                // Clients expect exactly this warning in the body. The advice that `unmatched` adds
                // therefore goes into a header.
                Target::Accessor(_) => Reply::unmatched("accessor")
                    .with_warning(Warning::in_body("No token found with this accessor")),
                Target::Own | Target::Token(_) => Reply::unmatched("valid token"),
            });
        };

        let warning = self.confirm_root_revocation(&cx, &found, Children::Revoke).await?;
        self.tokens.revoke(cx.view, &found.id, cx.now).await?;
        revocation_reply(&cx, target, &found.id, warning).await
    }

    /// Revokes an invalid token that still has leases or children, and reports whether there was
    /// one.
    ///
    /// A hold of the cluster can pause the expiry of leases, so that such a token stays stored. The
    /// hold must not delay a revocation that a client requests.
    async fn revoke_ended(&self, call: &Call<'_>, target: Target<'_>) -> Result<bool> {
        let id = match target {
            Target::Accessor(accessor) => self.tokens.id_of_accessor(call.view, accessor).await?,
            Target::Token(text) => {
                Some(self.tokens.id_of_text(text.trim_end_matches(['\r', '\n'])))
            }
            Target::Own => None,
        };
        let Some(id) = id else { return Ok(false) };

        if !has_dependents(&PeekView(call.view), &id).await? {
            return Ok(false);
        }
        self.tokens.revoke(call.view, &id, call.now).await
    }

    async fn revoke_orphan(&self, cx: Context<'_>, input: ByToken) -> Result<Reply> {
        let target = require_named_token(input.target())?;
        if !self.has_sudo(&cx, caller(&cx)?).await? {
            return Err(error::needs_sudo("revoke and orphan"));
        }

        let Some(found) = self.find_revocable(&cx, target).await? else {
            return Ok(Reply::unmatched("valid token"));
        };

        let warning = self.confirm_root_revocation(&cx, &found, Children::Orphan).await?;
        self.tokens.revoke_orphan(cx.view, &found.id, cx.now).await?;
        revocation_reply(&cx, target, &found.id, warning).await
    }

    /// Returns the warning for the revocation of a root token. A client that can ask for confirmation
    /// gets an error instead, unless a second request would spend another use of its token.
    async fn confirm_root_revocation(
        &self,
        call: &Call<'_>,
        found: &TargetToken,
        children: Children,
    ) -> Result<Option<String>> {
        let warning = self.root_warning(call, &found.id, &found.entry, children).await;
        if let Some(text) = &warning {
            call.confirm(text)?;
        }
        Ok(warning)
    }

    /// Reads the token that a request revokes. Fails if the request names a credential that this
    /// endpoint cannot revoke, such as a batch token, so that the client does not take it for
    /// revoked.
    async fn find_revocable(
        &self,
        call: &Call<'_>,
        target: Target<'_>,
    ) -> Result<Option<TargetToken>> {
        let in_jwt = match target {
            Target::Token(text) => self.wrapping.token_in_jwt(text.trim()).await,
            Target::Own | Target::Accessor(_) => None,
        };
        let target = in_jwt.as_ref().map_or(target, |token| Target::Token(token.expose()));

        let found = self.find(call, target).await?;
        if let Some(found) = &found {
            if found.entry.kind == TokenType::Batch {
                return Err(Error::invalid("batch tokens cannot be revoked")
                    .with_reason(Reason::BatchTokenNotRevocable));
            }
        } else if let Target::Token(text) | Target::Accessor(text) = target {
            self.tokens.check_unmatched(call, text).await?;
        }

        Ok(found)
    }

    /// Reads the token that a request is about from the store.
    async fn find(&self, call: &Call<'_>, target: Target<'_>) -> Result<Option<TargetToken>> {
        let mut token = match target {
            Target::Accessor("") => {
                return Err(Error::listed(Code::InvalidRequest, "missing accessor"));
            }
            Target::Accessor(accessor) => {
                let found = self.tokens.by_accessor(call.view, accessor, call.now).await?;
                let token = String::new();
                return Ok(found.map(|(id, entry)| TargetToken { id, entry, token }));
            }
            Target::Own | Target::Token("") => {
                call.request.token.as_ref().map_or("", |token| token.expose().as_str())
            }
            Target::Token(named) => named,
        };

        // A token from a file ends in a line break, but a custom ID may really have one.
        let line = token.trim_end_matches(['\r', '\n']);
        let mut found = self.tokens.lookup(call.view, token, call.now).await?;
        if found.is_none() && line != token {
            token = line;
            found = self.tokens.lookup(call.view, token, call.now).await?;
        }

        let token = token.to_owned();
        Ok(found.map(|(id, entry)| TargetToken { id, entry, token }))
    }

    /// Reports whether the caller has `sudo` on the path of the request.
    pub(super) async fn has_sudo(&self, call: &Call<'_>, caller: &Caller) -> Result<bool> {
        let acl = self.policies.acl_of_caller(call.view, caller, call.now).await?;
        let capabilities = acl.capabilities(&call.request.path);
        Ok(capabilities.iter().any(|name| matches!(*name, "root" | "sudo")))
    }
}

/// Returns the reply to the revocation of a token, with a warning if secrets may outlast the request.
async fn revocation_reply(
    call: &Call<'_>,
    target: Target<'_>,
    id: &str,
    warning: Option<String>,
) -> Result<Reply> {
    let reply = Reply::none().with_warnings(warning);
    Ok(match has_dependents(&PeekView(call.view), id).await? {
        true => reply.with_warning(crate::LEASES_FOLLOW),
        // A logout is routine, and the holder of the token knows what it has requested.
        false if matches!(target, Target::Own) => reply,
        false => reply.with_warning(
            "Revoked the token. If it has requested orphan tokens, wrapping tokens or secrets \
             without a lease, such as certificates and secret IDs, they stay valid.",
        ),
    })
}

pub(super) fn caller<'a>(call: &Call<'a>) -> Result<&'a Caller> {
    call.caller.ok_or_else(Error::no_token)
}

pub(super) fn limits(call: &Call<'_>) -> TtlLimits {
    TtlLimits { default: call.mount.default_ttl, max: call.mount.max_ttl }
}

/// Checks that the request names a token. Otherwise a renewal or revocation would apply to the
/// token of the caller.
fn require_named_token(target: Target<'_>) -> Result<Target<'_>> {
    match target {
        Target::Token("") => Err(Error::invalid("missing token ID")),
        Target::Token(_) | Target::Own | Target::Accessor(_) => Ok(target),
    }
}

pub(super) fn with_token(auth: Auth, warnings: Vec<Warning>) -> Reply {
    Reply::none().edit(|response| response.auth = Some(Box::new(auth))).with_warnings(warnings)
}

/// Returns the response of `auth/token/tidy`. There is nothing to do, because intents delete all
/// records of revoked tokens.
async fn tidy(_: &TokenBackend, _: Context<'_>, _: Nothing) -> Result<Reply> {
    let text = "Tidy operation successfully started. Any information from the operation will be \
                printed to the server logs.";
    Ok(Reply::warning(text).with_outcome(Outcome::Accepted))
}
