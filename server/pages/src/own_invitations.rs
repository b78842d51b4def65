//! The account page's sections for invitations: the form for a new link, the new link, and the list of open ones.

use std::net::IpAddr;

use axum::http::StatusCode;
use eider_core::account::invitations::{Allowance, Error, LinkRequest};
use eider_core::presence::InvitableRoom;
use eider_storage::{AccountId, InvitationRecord};
use eider_xmpp::jid::BareJid;

use crate::html::{Html, html};
use crate::language::Texts;
use crate::layout::Problem;
use crate::request::Form;
use crate::{Pages, form_time, invite, layout};

/// The fields for a new link.
pub async fn fields(
    pages: &Pages,
    texts: &Texts,
    inviter: &BareJid,
    peer: IpAddr,
) -> Result<Html, Error> {
    let invitations = &pages.parts.invitations;
    let rooms = invitations.rooms(inviter).await?;
    let allowance = invitations.allowance(inviter, Some(peer)).await?;
    Ok(html!(
        "<p>{hint}</p>{room}{limits}",
        hint = texts.invite_hint,
        room = room_field(texts, rooms),
        limits = limit_fields(texts, allowance),
    ))
}

fn room_field(texts: &Texts, mut rooms: Vec<InvitableRoom>) -> Html {
    if rooms.is_empty() {
        return Html::default();
    }

    rooms.sort_by_cached_key(|room| room.name.to_lowercase());
    let options = Html::from_iter(rooms.iter().map(|room| {
        html!(
            "<option value='{jid}'>{name}</option>",
            jid = room.jid.as_str(),
            name = room.name
        )
    }));
    html!(
        "<label>{label}<select name='room'><option value=''>{none}</option>{options}</select></label>",
        label = texts.invite_to_room,
        none = texts.no_room,
        options = options,
    )
}

fn limit_fields(texts: &Texts, allowance: Allowance) -> Html {
    html!(
        "<label>{people}<input type='number' name='uses' value='1' min='1' max='{uses}' required></label>\
         <label>{validity}<input type='number' name='hours' value='{hours}' min='1' max='{hours}' required></label>",
        people = texts.number_of_people,
        // With no place left, the submitted form explains the limit.
        uses = allowance.uses.max(1).to_string(),
        validity = texts.valid_for_hours,
        hours = allowance.valid_hours.to_string(),
    )
}

/// Creates an invitation from the submitted [`fields`], and returns the section that shows it. A form creates only one.
pub async fn create(
    pages: &Pages,
    texts: &Texts,
    (inviter, id): (&BareJid, AccountId),
    peer: IpAddr,
    form: &Form,
) -> Result<Html, Problem> {
    let invitations = &pages.parts.invitations;
    let explain = |error| invite::explain(texts, error);
    let _turn = pages.locks.lock(id).await;
    let links = invitations.own_links(id).await.map_err(explain)?;
    if links
        .iter()
        .any(|link| form_time::precedes(form, link.created_at))
    {
        return Err(Problem::new(StatusCode::CONFLICT, &texts.already_created));
    }

    let request = LinkRequest {
        room: Some(form.get("room")).filter(|room| !room.is_empty()),
        uses: form.get("uses"),
        valid_hours: form.get("hours"),
    };
    let created = invitations.invite(inviter, Some(peer), request).await;
    let invitation = created.map_err(explain)?;

    let link = invitation.link.as_ref().unwrap_or(&invitation.uri);
    Ok(html!(
        "<section><p>{send}</p><p class='copy'>{link}</p>{code}<p><small>{validity}</small></p></section>",
        send = texts.send_link,
        link = link,
        code = layout::qr_code(&texts.qr_code, link),
        validity = invite::validity(texts, &invitation),
    ))
}

/// Revokes one of the account's links, and returns the confirmation. One that is gone is no error, so the form can be resent.
pub async fn revoke(
    pages: &Pages,
    texts: &Texts,
    account: AccountId,
    id: &str,
) -> Result<Html, Error> {
    pages.parts.invitations.revoke_own(account, id).await?;
    Ok(html!(
        "<section role='status'><p>{text}</p></section>",
        text = texts.invitation_revoked
    ))
}

/// The section that lists the account's open links, if there are any. `form` puts the fields of one into a form that revokes it.
pub async fn list(
    pages: &Pages,
    texts: &Texts,
    inviter: &BareJid,
    account: AccountId,
    form: impl Fn(Html) -> Html,
) -> Result<Html, Error> {
    let invitations = &pages.parts.invitations;
    let links = invitations.own_links(account).await?;
    if links.is_empty() {
        return Ok(Html::default());
    }

    let rooms = invitations.rooms(inviter).await?;
    let item = |link: &InvitationRecord| {
        html!(
            "<li>{form}</li>",
            form = form(describe(texts, link, &rooms))
        )
    };
    let body = html!(
        "<ul class='devices'>{items}</ul>",
        items = Html::from_iter(links.iter().map(item))
    );
    Ok(layout::section(&texts.open_invitations, body))
}

fn describe(texts: &Texts, link: &InvitationRecord, rooms: &[InvitableRoom]) -> Html {
    let room = rooms.iter().find(|room| Some(room.id) == link.terms.room);
    let name: &str = match room {
        Some(room) => &room.name,
        None => texts.no_room.as_ref(),
    };
    html!(
        "<input type='hidden' name='invitation' value='{id}'><p><b>{name}</b><br><small>{uses}<br>{validity}</small></p>",
        id = link.id,
        name = name,
        uses = texts.uses_left.with("number", link.terms.extra_uses + 1),
        validity = texts
            .valid_for_several
            .with("time", layout::time(link.expires_at)),
    )
}
