//! The columns of the matrix: the requests with which an operator tries to end a credential.

use serde_json::{Value, json};

use super::credential::{Credential, Request};

#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(super) enum Way {
    /// The endpoint that revokes, destroys or rotates this kind of credential.
    Own,
    /// A token revokes itself.
    Holder,
    Accessor,
    Lease,
    Prefix,
    Force,
    /// The revocation of the token that has requested the credential.
    Parent,
    /// The same with `revoke-orphan`.
    Orphan,
    /// Disabling the auth method of that token.
    Method,
    Expiry,
    /// The deletion of the role, user or OIDC client.
    Role,
    Unmount,
    Move,
    Namespace,
    DisableEntity,
    DeleteEntity,
}

impl Way {
    pub(super) const ALL: [Self; 16] = [
        Self::Own,
        Self::Holder,
        Self::Accessor,
        Self::Lease,
        Self::Prefix,
        Self::Force,
        Self::Parent,
        Self::Orphan,
        Self::Method,
        Self::Expiry,
        Self::Role,
        Self::Unmount,
        Self::Move,
        Self::Namespace,
        Self::DisableEntity,
        Self::DeleteEntity,
    ];

    /// Returns the request for a credential, or the reason why this way does not apply to it.
    pub(super) fn request(self, of: &Credential<'_>) -> Result<Request, &'static str> {
        let post = |path: &str, body: Value| (format!("POST {path}"), body);
        let delete = |path: &str| (format!("DELETE {path}"), Value::Null);
        let parent = of.parent.as_ref().ok_or("a login needs no token");
        let mount = of.mount.as_ref().ok_or("its mount is built in, and cannot be changed");
        let entity = of.entity.as_ref().ok_or("a root token has no entity and no login");
        let entity = entity.map(|id| format!("identity/entity/id/{id}"));
        Ok(match self {
            Self::Own => of.own.clone().ok_or("no endpoint revokes a single one")?,
            Self::Holder => {
                of.token().ok_or("it cannot authenticate a revocation")?;
                post("auth/token/revoke-self", json!({}))
            }
            Self::Accessor => of.by_accessor.clone().ok_or("it has no accessor")?,
            Self::Lease => {
                let id = of.lease.as_ref().ok_or("it has no lease")?;
                post("sys/leases/revoke", json!({"lease_id": id, "sync": true}))
            }
            Self::Prefix => {
                post(&format!("sys/leases/revoke-prefix/{}", of.path), json!({"sync": true}))
            }
            Self::Force => post(&format!("sys/leases/revoke-force/{}", of.path), json!({})),
            Self::Parent => post("auth/token/revoke", json!({"token": parent?})),
            Self::Orphan => post("auth/token/revoke-orphan", json!({"token": parent?})),
            Self::Method => parent.and(entity).map(|_| delete("sys/auth/parents"))?,
            Self::Expiry if of.kind == "aws-sts" => return Err("AWS alone checks the expiry"),
            // The test has advanced the clock, so there is nothing to send.
            Self::Expiry => Request::default(),
            Self::Role => delete(of.role.as_ref().ok_or("it has no role")?),
            Self::Unmount => delete(&mount_endpoint(mount?)),
            Self::Move => {
                post("sys/remount", json!({"from": mount?, "to": format!("{}-moved", mount?)}))
            }
            Self::Namespace if of.kind == "root-token" => {
                return Err("it is in the root namespace");
            }
            Self::Namespace => delete(&format!("sys/namespaces/{}", of.name)),
            Self::DisableEntity => post(&entity?, json!({"disabled": true})),
            Self::DeleteEntity => delete(&entity?),
        })
    }

    /// Sends the request. Returns the body and the warning header of the response.
    pub(super) async fn revoke(self, credential: &mut Credential<'_>) -> String {
        let (line, body) = self.request(credential).unwrap();
        let sender = match self {
            // A rotation keeps the key that clients have, so the key lasts for two periods.
            Self::Expiry if credential.kind == "aws-static" => {
                credential.wait_for_rotation().await;
                credential.world.advance_clock().await;
                return String::new();
            }
            Self::Expiry => return String::new(),
            Self::Holder => credential.admin.with_token(credential.token().unwrap()),
            Self::Namespace => credential.world.root.clone(),
            _ => credential.admin.clone(),
        };
        let reply = sender.call(&line, body.clone()).await;
        if self == Self::Move {
            assert!(reply.status.is_success(), "{}", reply.text);
            credential.mount = body["to"].as_str().map(str::to_owned);
        } else if self == Self::Unmount {
            assert!(reply.status.is_success(), "{}", reply.text);
            // A new mount at the same path must not bring the credential back.
            let path = mount_endpoint(credential.mount.as_ref().unwrap());
            sender.write(&path, json!({"type": credential.mount_type})).await;
        }
        format!("{} {}", reply.text.trim(), reply.header_warning().unwrap_or_default())
    }
}

/// Returns the path that enables and disables a mount.
pub(super) fn mount_endpoint(mount: &str) -> String {
    if mount.starts_with("auth/") { format!("sys/{mount}") } else { format!("sys/mounts/{mount}") }
}
