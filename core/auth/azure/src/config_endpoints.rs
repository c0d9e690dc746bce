//! The endpoints that manage the configuration of a mount.

use sdk::{Changes, Context, Error, NoAutomation, Nothing, Reply, Result, WithUnset, WriteTarget};

use crate::{
    Azure,
    config::{CONFIG, Config},
    roles,
    tenant::Tenant,
};

pub(crate) async fn exists(_: &Azure, target: WriteTarget<'_>, _: Nothing) -> Result<bool> {
    Ok(CONFIG.get(target.view).await?.is_some())
}

pub(crate) async fn read(
    _: &Azure,
    cx: Context<'_>,
    _: Nothing,
) -> Result<Reply<WithUnset<Config, NoAutomation>>> {
    let shown = CONFIG.get(cx.view).await?.map(Config::with_delays_in_nanoseconds);
    Reply::found(shown.map(WithUnset::new))
}

pub(crate) async fn write(_: &Azure, cx: Context<'_>, changes: Changes<Config>) -> Result<Reply> {
    let config = changes.apply(CONFIG.get(cx.view).await?.as_ref())?;
    config.check_delays()?;
    // `Tenant::new` validates the settings, and sends no request.
    let tenant = Tenant::new(config.clone())?;
    let mut reply = Reply::none();
    if roles::any_binds_resource(cx.view).await? {
        reply = tenant.check_resource_bounds(cx.mount, reply)?;
    }

    CONFIG.put(cx.view, &config)?;
    Ok(reply)
}

pub(crate) async fn delete(_: &Azure, cx: Context<'_>, _: Nothing) -> Result<Reply> {
    CONFIG.delete(cx.view)?;
    Ok(Reply::none())
}

pub(crate) async fn rotate(_: &Azure, _: Context<'_>, _: Nothing) -> Result<Reply> {
    Err(Error::invalid("rotate-root is not supported; write a new client_secret to config"))
}
