//! The endpoints below a role that read, set or reset one of its settings. With them, a policy can
//! allow the change of a single setting.

use sdk::{
    Cidr, Code, Context, Endpoint, Error, JsonSchema, PolicyNames, Record, Reply, Result, Routes,
    Seconds,
};
use serde::{Deserialize, Serialize};

use crate::{
    AppRole,
    network::Network,
    role::{Named, ROLES, Role, Settings},
};

/// One setting of a role, as a JSON object with one member.
trait Field: Record + JsonSchema {
    /// Name of the parameter.
    const NAME: &'static str;

    fn get(settings: &Settings) -> Self;

    fn set(self, settings: &mut Settings);
}

/// Defines a [`Field`]. The arguments are the new type, the name and type of its parameter, and the
/// path of the value in [`Settings`].
macro_rules! field {
    ($type:ident, $(#[$meta:meta])* $name:ident: $value:ty, $($place:ident).+) => {
        #[derive(Deserialize, JsonSchema, Serialize)]
        struct $type {
            $(#[$meta])*
            $name: $value,
        }

        impl Field for $type {
            const NAME: &'static str = stringify!($name);

            fn get(settings: &Settings) -> Self {
                Self { $name: Clone::clone(&settings.$($place).+) }
            }

            fn set(self, settings: &mut Settings) {
                settings.$($place).+ = self.$name;
            }
        }
    };
}

field! { BindSecretId,
    /// Whether login requires a secret ID.
    bind_secret_id: bool, bind_secret_id
}
field! { BoundCidrList,
    /// Older name of `secret_id_bound_cidrs`.
    #[schemars(extend("x-stands-for" = "secret_id_bound_cidrs"))]
    bound_cidr_list: Option<Vec<Network>>, secret_id_bound_cidrs
}
field! { LocalSecretIds,
    /// Whether secret IDs are local to this cluster.
    local_secret_ids: bool, local_secret_ids
}
field! { Period,
    /// Renewal period for periodic tokens; 0 for non-periodic tokens.
    #[schemars(extend("x-aliases" = ["period"]))]
    token_period: Seconds, token.token_period
}
field! { Policies,
    /// Policies to attach to issued tokens.
    #[schemars(extend("x-aliases" = ["policies"]))]
    token_policies: PolicyNames, token.token_policies
}
field! { SecretIdBoundCidrs,
    /// CIDR blocks from which clients may log in.
    secret_id_bound_cidrs: Option<Vec<Network>>, secret_id_bound_cidrs
}
field! { SecretIdNumUses,
    /// Number of times each new secret ID can be used; 0 for no limit.
    secret_id_num_uses: u32, secret_id_num_uses
}
field! { SecretIdTtl,
    /// TTL of each new secret ID; 0 for no limit.
    secret_id_ttl: Seconds, secret_id_ttl
}
field! { TokenBoundCidrs,
    /// CIDR blocks from which the tokens may be used; empty for all.
    token_bound_cidrs: Vec<Cidr>, token.token_bound_cidrs
}
field! { TokenMaxTtl,
    /// Maximum TTL of issued tokens, including renewals; 0 for the mount's maximum.
    token_max_ttl: Seconds, token.token_max_ttl
}
field! { TokenNumUses,
    /// Maximum number of uses of a token; 0 for no limit.
    token_num_uses: u32, token.token_num_uses
}
field! { TokenTtl,
    /// TTL of issued tokens; 0 for the mount's default.
    token_ttl: Seconds, token.token_ttl
}

#[derive(Deserialize, JsonSchema)]
struct Set<F> {
    #[serde(flatten)]
    name: Named,
    #[serde(flatten)]
    field: F,
}

#[derive(JsonSchema, Serialize)]
struct Shown<F> {
    #[serde(flatten)]
    field: F,
    /// Older name of `token_period`. Only returned if it was set.
    #[serde(skip_serializing_if = "Option::is_none")]
    period: Option<Seconds>,
    /// Older name of `token_policies`. Only returned if it was set.
    #[serde(skip_serializing_if = "Option::is_none")]
    policies: Option<PolicyNames>,
}

pub(crate) fn routes(routes: &mut Routes<AppRole>) {
    let help = "Reads, sets or resets one setting of a role.";
    add_handlers::<BindSecretId>(routes.at("role/:role_name/bind-secret-id", help));
    add_handlers::<BoundCidrList>(
        routes
            .at("role/:role_name/bound-cidr-list", help)
            .part_of(&["role/:role_name/secret-id-bound-cidrs"]),
    );
    add_handlers::<Period>(routes.at("role/:role_name/period", help));
    add_handlers::<Policies>(routes.at("role/:role_name/policies", help));
    add_handlers::<SecretIdBoundCidrs>(
        routes
            .at("role/:role_name/secret-id-bound-cidrs", help)
            .part_of(&["role/:role_name/bound-cidr-list"]),
    );
    add_handlers::<SecretIdNumUses>(routes.at("role/:role_name/secret-id-num-uses", help));
    add_handlers::<SecretIdTtl>(routes.at("role/:role_name/secret-id-ttl", help));
    add_handlers::<TokenBoundCidrs>(routes.at("role/:role_name/token-bound-cidrs", help));
    add_handlers::<TokenMaxTtl>(routes.at("role/:role_name/token-max-ttl", help));
    add_handlers::<TokenNumUses>(routes.at("role/:role_name/token-num-uses", help));
    add_handlers::<TokenTtl>(routes.at("role/:role_name/token-ttl", help));

    routes
        .at("role/:role_name/local-secret-ids", "Shows whether a role has local secret IDs.")
        .ignoring_case()
        .read(read::<LocalSecretIds>);
}

/// Adds the handlers that read, set and reset the setting `F`.
fn add_handlers<F: Field>(endpoint: &mut Endpoint<AppRole>) {
    // A policy that denies the whole role also denies this endpoint, unless it allows it
    // explicitly.
    endpoint.part_of(&["role/:role_name"]);
    endpoint.ignoring_case().read(read::<F>).write(write::<F>).delete(reset::<F>);
}

async fn read<F: Field>(_: &AppRole, cx: Context<'_>, name: Named) -> Result<Reply<Shown<F>>> {
    let Some(role) = ROLES.get(cx.view, &name.key()?).await? else { return Ok(Reply::none()) };
    let mut shown = Shown { field: F::get(&role.settings), period: None, policies: None };
    // `role.old` has the values that a client has set under their deprecated names.
    if F::NAME == Period::NAME {
        shown.period = role.old.period;
    }
    if F::NAME == Policies::NAME {
        shown.policies = role.old.policies;
    }

    let reply = Reply::new(&shown)?;
    if F::NAME == BoundCidrList::NAME {
        let warning = "\"bound_cidr_list\" is an older name of \"secret_id_bound_cidrs\"";
        return Ok(reply.with_warning(warning));
    }
    Ok(reply)
}

async fn write<F: Field>(_: &AppRole, cx: Context<'_>, input: Set<F>) -> Result<Reply> {
    let role = ROLES.get(cx.view, &input.name.key()?).await?;
    let mut role = role.ok_or_else(|| input.name.missing(Code::NotFound))?;
    input.field.set(&mut role.settings);

    // A request that forgets the parameter must not remove the restriction.
    let sets_networks = [BoundCidrList::NAME, SecretIdBoundCidrs::NAME].contains(&F::NAME);
    if sets_networks && role.settings.networks().is_empty() {
        return Err(Error::invalid(format!("missing {}", F::NAME)));
    }

    store(&cx, role)
}

async fn reset<F: Field>(_: &AppRole, cx: Context<'_>, name: Named) -> Result<Reply> {
    let Some(mut role) = ROLES.get(cx.view, &name.key()?).await? else { return Ok(Reply::none()) };
    F::get(&Settings::default()).set(&mut role.settings);
    store(&cx, role)
}

/// Stores a changed role, and updates the copies that it shows under deprecated parameter names.
fn store(cx: &Context<'_>, mut role: Role) -> Result<Reply> {
    role.old.update(&role.settings.token, &cx.request.data);
    role.store(cx.view)?;
    Ok(Reply::none())
}
