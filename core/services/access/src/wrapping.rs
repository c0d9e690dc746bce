//! Response wrapping: stores a response in the cubbyhole of a token that can be used once.

use std::{sync::Arc, time::Duration};

use crypto::Secret;
use jiff::Timestamp;
use logical::{Code, Error, Result, View, Wrap, WrapFormat, WrapInfo};

use crate::{
    MountLookup, TokenEntry, Tokens, json,
    wrapping::{
        details::{StoredResponse, WrapDetails},
        jwt::{Jwts, PublicPoint},
    },
};

pub(crate) mod details;
pub(crate) mod jwt;

/// Policy of wrapping tokens. Other tokens cannot have it.
pub const POLICY: &str = "response-wrapping";

/// Wraps and unwraps responses.
pub struct Wrapping {
    tokens: Arc<Tokens>,
    mounts: Arc<dyn MountLookup>,
    jwts: Jwts,
}

/// A response to wrap, and the options of its wrapping token.
#[derive(Clone, Copy, Debug)]
pub struct WrapRequest<'a> {
    /// Complete body of the response to wrap, without the final newline.
    pub body: &'a str,
    /// Whether the body is stored encrypted with the wrapping token.
    pub is_locked: bool,
    /// Path of the request whose response is wrapped.
    pub path: &'a str,
    /// Lifetime and format of the wrapping token.
    pub wrap: Wrap,
    /// Accessor of the token in the wrapped response, or empty.
    pub wrapped_accessor: &'a str,
    /// Address of the server for a wrapping token in JWT format, or empty.
    pub address: &'a str,
    /// Time of the request whose response is wrapped.
    pub now: Timestamp,
}

/// A valid wrapping token.
struct WrappingToken {
    text: Secret<String>,
    id: String,
    entry: TokenEntry,
}

impl Wrapping {
    /// Loads the key that signs JWTs, or creates one in a new store.
    pub async fn load(
        view: &dyn View,
        tokens: Arc<Tokens>,
        mounts: Arc<dyn MountLookup>,
    ) -> Result<Self> {
        Ok(Self { tokens, mounts, jwts: Jwts::load(view).await? })
    }

    /// Stores a response in the cubbyhole of a new wrapping token, and returns the token with its
    /// details.
    pub async fn wrap(&self, view: &dyn View, request: WrapRequest<'_>) -> Result<WrapInfo> {
        if matches!(request.wrap.format, WrapFormat::Jwt) {
            // A signature with P-521 is slow.
            logical::budget::spend(logical::budget::LARGE).await;
        }

        let details = WrapDetails {
            creation_ttl: request.wrap.ttl,
            creation_time: request.now,
            creation_path: request.path.to_owned(),
            wrapped_accessor: request.wrapped_accessor.to_owned(),
        };
        let info = self.store_response(view, request.body, request.is_locked, details).await?;

        let token = match request.wrap.format {
            WrapFormat::Token => info.token.clone(),
            WrapFormat::Jwt => self.jwts.sign(&info, request.address)?,
        };
        Ok(WrapInfo { token, ..info })
    }

    /// Returns the wrapping token in a JWT, or `None` if this server has not signed the JWT.
    pub async fn token_in_jwt(&self, token: &str) -> Option<Secret<String>> {
        if jwt::is_jwt(token) {
            logical::budget::spend(logical::budget::LARGE).await;
        }
        self.jwts.token_in_jwt(token)
    }

    /// Returns the public key that verifies wrapping tokens in JWT format.
    pub fn public_point(&self) -> PublicPoint {
        self.jwts.public_point()
    }

    /// Checks that a token wraps a response. The wrapping endpoints return the error before they
    /// check permissions. `token` is the one in the body of the request, or else the token of the
    /// request.
    pub async fn validate(&self, view: &dyn View, token: &str, now: Timestamp) -> Result<()> {
        if token.is_empty() {
            return Err(Error::new(
                Code::PermissionDenied,
                "error validating wrapping token: token is empty",
            ));
        }
        self.find(view, token, now).await.map(|_| ())
    }

    /// Returns the metadata of a wrapped response, without unwrapping it.
    pub async fn lookup(
        &self,
        view: &dyn View,
        token: &str,
        now: Timestamp,
    ) -> Result<WrapDetails> {
        let WrappingToken { entry, .. } = self.find(view, token, now).await?;
        self.read_details(view, &entry).await
    }

    /// Returns the body of a wrapped response, and revokes the wrapping token.
    pub async fn unwrap(
        &self,
        view: &dyn View,
        token: &str,
        now: Timestamp,
    ) -> Result<Secret<String>> {
        let WrappingToken { text, id, entry } = self.find(view, token, now).await?;
        let stored = self.read_response(view, &entry).await?;
        let body = stored.into_body(text.expose()).ok_or_else(invalid_token)?;

        self.tokens.revoke(view, &id, now).await?;
        Ok(body)
    }

    /// Moves a wrapped response to a new token with the initial lifetime of the old one.
    pub async fn rewrap(&self, view: &dyn View, token: &str, now: Timestamp) -> Result<WrapInfo> {
        let WrappingToken { text, id, entry } = self.find(view, token, now).await?;
        let stored = self.read_response(view, &entry).await?;
        let is_locked = stored.locked.is_some();
        let body = stored.into_body(text.expose()).ok_or_else(invalid_token)?;
        let details = self.read_details(view, &entry).await?;

        self.tokens.revoke(view, &id, now).await?;

        let details = WrapDetails { creation_time: now, ..details };
        self.store_response(view, body.expose(), is_locked, details).await
    }

    async fn store_response(
        &self,
        view: &dyn View,
        body: &str,
        is_locked: bool,
        details: WrapDetails,
    ) -> Result<WrapInfo> {
        let now = details.creation_time;
        let mut entry = TokenEntry::new(&details.creation_path, vec![POLICY.to_owned()], now);
        entry.explicit_max_ttl = details.creation_ttl;
        entry.num_uses = 1;
        // A lifetime below one second would be stored as zero, which means no expiry.
        entry.set_ttl(details.creation_ttl.max(Duration::from_secs(1)));
        let issued = self.tokens.issue(view, entry, None).await?;

        let key = |name| self.cubbyhole_key(&issued.entry, name);
        let token = is_locked.then_some(issued.token.expose().as_str());
        view.put_record(&key("response"), &StoredResponse::new(body, token)?)?;
        view.put_record(&key("wrapinfo"), &details)?;

        Ok(WrapInfo {
            token: issued.token.clone(),
            accessor: issued.entry.accessor.clone(),
            ttl: details.creation_ttl,
            creation_time: details.creation_time,
            creation_path: details.creation_path,
            wrapped_accessor: details.wrapped_accessor,
        })
    }

    /// Returns the ID and the entry of a wrapping token, which may be a JWT. Also finds a token
    /// whose only use the present request has counted already.
    async fn find(&self, view: &dyn View, token: &str, now: Timestamp) -> Result<WrappingToken> {
        let inside = self.token_in_jwt(token).await;
        let token = inside.as_ref().map_or(token, |token| token.expose());

        match self.tokens.lookup(view, token, now).await? {
            Some((id, entry)) if entry.policies.as_slice() == [POLICY] => {
                Ok(WrappingToken { text: Secret::new(token.to_owned()), id, entry })
            }
            Some(_) | None => Err(invalid_token()),
        }
    }

    async fn read_response(&self, view: &dyn View, entry: &TokenEntry) -> Result<StoredResponse> {
        let stored = json::get(view, &self.cubbyhole_key(entry, "response")).await?;
        stored.ok_or_else(invalid_token)
    }

    async fn read_details(&self, view: &dyn View, entry: &TokenEntry) -> Result<WrapDetails> {
        let details = json::get(view, &self.cubbyhole_key(entry, "wrapinfo")).await?;
        details.ok_or_else(invalid_token)
    }

    fn cubbyhole_key(&self, entry: &TokenEntry, name: &str) -> String {
        format!("{}{}/{name}", self.mounts.cubbyhole(), entry.cubbyhole_id)
    }
}

fn invalid_token() -> Error {
    Error::invalid("wrapping token is not valid or does not exist")
}
