//! Steps in which people make grants (`grants.rs`), and in which they gain and lose the rights behind them.

use super::*;

/// A host can have eight added hooks, of which the site takes one. Paused hooks stay until the end of the life.
const MAX_HOOKS: usize = 7;

fn record(life: &mut Life<'_>, thing: Thing, secret: impl Into<String>) {
    life.model.grants.push(Grant {
        thing,
        maker: life.step.who,
        secret: secret.into(),
        made: life.model.now,
        lasts: Must,
    });
}

/// A user makes one of everything that needs no administrator, and gets a reset link.
pub async fn equip(life: &mut Life<'_>, step: Step) -> Result<()> {
    let who = step.who;
    let site = life.site;
    require!(is_local(who) && life.model.is_online(who));
    require!(!life.model.holds(who, Thing::Password));
    life.narrate("$who gets a login token, a device password, a reset link and an invitation");
    let jid = life.names.jid(who);
    let password = life.password(who);

    let token = site.new_login_token(&jid, &password).await?;
    let ticket = site.page_login(&jid, &password).await?;
    let form = format!("ticket={ticket}&action=add_password&name={DEVICE}");
    let page = site.account_page(&form).await?;
    let device_password = between(&page, "id='device-password'>", &['<'])?;
    let account = json!({ "account": jid });
    let reset = site.api(Host::A, "invitation-reset", account).await?;
    record(life, Thing::Password, password);
    record(life, Thing::LoginToken, token);
    record(life, Thing::PageLogin, ticket);
    record(life, Thing::DevicePassword, device_password);
    record(life, Thing::ResetLink, link_token_in(&reset.body)?);

    let xml = "<command xmlns='http://jabber.org/protocol/commands' node='urn:xmpp:invite#invite' action='execute'/>";
    let verdict = life.model.may_invite(who).into();
    require!(life.set(HOST[who].domain(), xml, verdict).await?);
    let invitation = link_token_in(&life.answer)?;
    record(life, Thing::Invitation, invitation);
    Ok(())
}

/// An administrator logs in to the console and creates an API token, with which a program makes everything else.
pub async fn delegate(life: &mut Life<'_>, step: Step) -> Result<()> {
    let who = step.who;
    let model = &life.model;
    let hooks = model.grants.iter().filter(|one| one.thing == Thing::Hook);
    require!(model.is_admin[who] && model.is_enabled(who) && !model.holds(who, Thing::ApiToken));
    require!(hooks.count() < MAX_HOOKS);
    life.narrate(
        "$who creates an API token, which makes a token, an invitation, a hook and a console login",
    );
    let site = life.site;
    let server = &site.members[0];
    let host = HOST[who].domain();
    let name = life.message_id(life.model.now);

    let jid = life.names.jid(who);
    let form = format!("account={jid}&password={}", life.password(who));
    let login = server.http("POST", "/console/login", &[], &form).await?;
    let cookie = login.cookie()?;
    let headers = [("cookie", cookie.as_str())];
    let form = format!("name={name}&scopes=all&hosts={host}");
    let page = server.http("POST", "/console/run/token-add", &headers, &form);
    let page = page.await?.body;
    let mut words = page.split(|c: char| !c.is_ascii_alphanumeric() && !"-_".contains(c));
    let token = words.find(|word| word.starts_with("eider_") && word.len() > 40);
    let token = token.with_context(|| format!("no token in {page}"))?;

    let make = async |operation: &str, arguments: Value| {
        let answer = server.api(token, operation, arguments).await?;
        ensure!(answer.status == 200, "{operation}: {}", answer.body);
        anyhow::Ok(answer.json()["result"].take())
    };
    let mut rights = json!({ "scopes": ["accounts:read"], "hosts": [host] });
    let link = make("console-link", rights.clone()).await?;
    let link = link["path"].as_str().and_then(|path| path.split_once('?'));
    let (path, form) = link.context("no link")?;
    let login = server.http("POST", path, &[], form).await?;
    rights["name"] = format!("{name}-child").into();
    let child = make("token-add", rights).await?;
    let child = child["token"].as_str().context("no token")?;
    let invitation = make("invitation-create", json!({ "host": host })).await?;
    let invitation = link_token_in(&invitation.to_string())?;
    let hook = json!({ "name": name, "host": host, "events": ["report"], "url": site.hook_url });
    make("hook-add", hook).await?;

    record(life, Thing::ConsoleLogin, cookie);
    record(life, Thing::ApiToken, token);
    record(life, Thing::TokenConsoleLogin, login.cookie()?);
    record(life, Thing::ChildToken, child);
    record(life, Thing::TokenInvitation, invitation);
    record(life, Thing::Hook, name);
    Ok(())
}

/// Makes `who` an administrator of their host, or ends that.
pub async fn promote(life: &mut Life<'_>, step: Step) -> Result<()> {
    require!(is_local(step.who) && life.model.exists(step.who));
    require!(std::mem::replace(&mut life.model.is_admin[step.who], step.on) != step.on);
    life.narrate("$who [becomes|is no longer] an administrator");
    set_admins(life, HOST[step.who]).await
}

/// Gives a host the administrators that the model has.
pub async fn set_admins(life: &Life<'_>, host: Host) -> Result<()> {
    let is_admin = |one: &usize| life.model.is_admin[*one] && life.model.exists(*one);
    let admins = LOCALS.filter(|one| HOST[*one] == host).filter(is_admin);
    let admins = Vec::from_iter(admins.map(|one| life.names.jid(one)));
    let fields = json!({ "host": host.domain(), "options": { "admins": admins } });
    life.site.call(host, "host-set", fields).await
}

/// Takes the right to invite from the users of `who`'s host, or returns it.
pub async fn inviting(life: &mut Life<'_>, step: Step) -> Result<()> {
    let host = HOST[step.who];
    require!(is_local(step.who));
    let only_admins = &mut life.model.only_admins_invite[host as usize];
    require!(std::mem::replace(only_admins, step.on) != step.on);
    life.narrate(&format!(
        "on host {host:?}, [only administrators|all accounts] may invite"
    ));
    let options = json!({ "invitations": step.or("admins", "accounts") });
    let fields = json!({ "host": host.domain(), "options": options });
    life.site.call(host, "host-set", fields).await
}

/// An administrator sets a new password. That ends the logins, and nothing else.
pub async fn password(life: &mut Life<'_>, step: Step) -> Result<()> {
    let who = step.who;
    require!(is_local(who) && life.model.is_enabled(who));
    life.narrate("the API sets a new password for $who");
    let model = &mut life.model;
    model.accounts[who].password_since = model.now;
    model.end_grants(who, MustNot, Thing::is_login);
    model.end_grants(who, May, Thing::is_session);
    model.log_out(who, Status::Offline);

    let fields = json!({ "account": life.names.jid(who), "password": life.password(who) });
    life.site.call(Host::A, "user-passwd", fields).await?;
    life.await_closed_sessions(who).await?;
    life.register_phone(who).await
}

/// Revokes the API token of `who`, or else logs out the device that has the login token and the device password.
pub async fn revoke(life: &mut Life<'_>, step: Step) -> Result<()> {
    let who = step.who;
    let site = life.site;
    let is_token = |one: &&Grant| one.maker == who && one.thing == Thing::ApiToken;
    if let Some(token) = life.model.grants.iter().rfind(is_token)
        && token.lasts == Must
    {
        let fields = json!({ "name": life.message_id(token.made), "host": HOST[who].domain() });
        life.narrate("the API revokes $who's API token");
        life.model.end_grants(who, MustNot, Thing::depends_on_token);
        return site.call(Host::A, "token-remove", fields).await;
    }

    require!(life.model.is_enabled(who) && life.model.holds(who, Thing::DevicePassword));
    life.narrate("the API logs out $who's spare device");
    let is_on_device = |thing| matches!(thing, Thing::LoginToken | Thing::DevicePassword);
    life.model.end_grants(who, MustNot, is_on_device);
    let jid = life.names.jid(who);
    let query = format!("client-list?account={jid}");
    let list = site.api(Host::A, &query, Value::Null).await?.json();
    let clients = list["result"].as_array().context("no clients")?;
    for client in clients.iter().filter(|client| client["device"] == DEVICE) {
        let fields = json!({ "account": jid, "revoke": client["id"] });
        site.call(Host::A, "client-revoke", fields).await?;
    }
    Ok(())
}
