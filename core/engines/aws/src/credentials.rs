//! The endpoints `creds` and `sts`, which serve all types of credentials.

use sdk::{Context, Error, Reply, Result, Routes, Writes};

use crate::{
    AwsEngine,
    api::Api,
    order::{Issued, Order},
    roles::{CredentialType, IssuingPath, ROLES},
    sts, users,
};

pub(crate) fn routes(routes: &mut Routes<AwsEngine>) {
    for (pattern, help) in [
        ("creds/:name", "Generates dynamic credentials."),
        ("sts/:name", "Generates dynamic credentials, like creds/<name>."),
    ] {
        let endpoint = routes.at(pattern, help);
        endpoint
            .survives_revocation(sts::REVOCATION_WARNING)
            .read(issue)
            .writes(Writes::Local)
            .write(issue)
            // Terraform's provider also sends the region in which it tries the credentials.
            .tolerates(&["region"])
            .writes(Writes::Local);
    }
    routes.lease::<users::User>();
    routes.lease::<sts::Session>();
}

/// Issues the type of credentials that the role specifies.
///
/// For an IAM user, the node calls this handler twice. The first call stores the lease and the task
/// that creates the user. The second call is *detached* (no conflict repeats it), and creates the
/// access key.
async fn issue(engine: &AwsEngine, cx: Context<'_>, order: Order) -> Result<Reply<Issued>> {
    let api = Api::of(engine, cx.mount, cx.view).await?;
    if cx.memo.is_detached() {
        return users::create_key(&api, cx).await;
    }

    let role = ROLES.get(cx.view, &order.name).await?.ok_or_else(|| {
        Error::invalid(format!("Role {:?} not found; write it at roles/ first", order.name))
    })?;
    let path = if cx.path.starts_with("sts/") { IssuingPath::Sts } else { IssuingPath::Creds };
    match role.credential_type(path)? {
        CredentialType::IamUser => users::begin(&api, cx, order.name, role.settings).await,
        kind => sts::issue(&api, cx, kind, &role.settings, &order).await,
    }
}
