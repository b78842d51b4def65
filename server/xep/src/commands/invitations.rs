//! XEP-0401: Ad-hoc Account Invitation Generation

use std::sync::Arc;

use eider_config::Feature;
use eider_core::account::invitations::{
    Error, Invitation, Invitations, Kind, LinkRequest, NewInvitation,
};
use eider_core::sessions::SessionHandle;
use eider_storage::Creator;
use eider_xmpp::datetime;
use eider_xmpp::payload::data_forms::{Field, FieldKind, Form, FormKind};
use futures_util::future::BoxFuture;

use super::{Command, Outcome};
use crate::preauth::stanza_error;
use crate::{Request, Spec, Status};

pub(crate) const SPEC: Spec = Spec {
    number: 401,
    name: "Ad-hoc Account Invitation Generation",
    version: "0.6.0",
    status: Status::Complete,
    note: "only administrators may invite, unless a host allows it for all accounts",
    features: &[],
    switch: Some(Feature::Commands),
};

const ROOM: &str = "room";
const USES: &str = "uses";
const USES_MAX: &str = "uses-max";
const VALID_HOURS: &str = "valid-hours";
const USERNAME: &str = "username";
const SUBSCRIPTION: &str = "roster-subscription";

/// The two commands of §3, and Eider's own for a link that includes a room.
pub fn commands(invitations: &Arc<Invitations>) -> Vec<Box<dyn Command>> {
    vec![
        Box::new(Invite(invitations.clone())),
        Box::new(InviteToRoom(invitations.clone())),
        Box::new(CreateAccount(invitations.clone())),
    ]
}

/// The requester's session, unless it is remote or anonymous.
fn user(request: &Request) -> Option<&SessionHandle> {
    let session = request.session.as_deref();
    session.filter(|session| session.account.is_some())
}

async fn may_invite(invitations: &Invitations, request: &Request) -> bool {
    let user = user(request).filter(|user| user.bare.domain() == request.to.domain());
    match user {
        Some(user) => invitations.may_invite(&user.bare, user.peer()).await,
        None => false,
    }
}

fn outcome(created: Result<Invitation, Error>) -> Outcome {
    let invitation = match created {
        Ok(invitation) => invitation,
        Err(error) => return Outcome::Refused(stanza_error(&error)),
    };
    let field = |var, label, value: String| {
        Field::new(var, FieldKind::TextSingle)
            .label(label)
            .value(value)
    };
    let mut form = Form::typed(FormKind::Result, "urn:xmpp:invite#invitation").with(field(
        "uri",
        "Link for XMPP clients",
        invitation.uri,
    ));
    if let Some(link) = invitation.link {
        form = form.with(field("landing-url", "Link to share", link));
    }
    let expires = datetime::format_seconds(invitation.expires.0);
    Outcome::Found(form.with(field("expire", "Valid until", expires)))
}

/// §5.1: invites someone to become a contact, with a new account if needed.
struct Invite(Arc<Invitations>);

impl Command for Invite {
    fn node(&self) -> &'static str {
        "urn:xmpp:invite#invite"
    }

    fn name(&self) -> &'static str {
        "Invite a Contact"
    }

    fn is_allowed<'a>(&'a self, request: &'a Request) -> BoxFuture<'a, bool> {
        Box::pin(may_invite(&self.0, request))
    }

    fn form(&self) -> Option<Form> {
        None
    }

    fn run<'a>(&'a self, request: &'a Request, _: &'a Form) -> BoxFuture<'a, Outcome> {
        Box::pin(async move {
            let address = user(request).and_then(SessionHandle::peer);
            outcome(
                self.0
                    .invite(&request.from.bare(), address, LinkRequest::default())
                    .await,
            )
        })
    }
}

/// Like [`Invite`], but also invites into a room, and can admit several people. It is a separate command because clients
/// expect no form from that one.
struct InviteToRoom(Arc<Invitations>);

impl Command for InviteToRoom {
    fn node(&self) -> &'static str {
        "urn:eider:invite#room"
    }

    fn name(&self) -> &'static str {
        "Invite a Contact to a Group Chat"
    }

    fn is_allowed<'a>(&'a self, request: &'a Request) -> BoxFuture<'a, bool> {
        Box::pin(may_invite(&self.0, request))
    }

    fn form(&self) -> Option<Form> {
        let room = Field::new(ROOM, FieldKind::JidSingle)
            .label("Address of the group chat")
            .required();
        let uses = Field::new(USES, FieldKind::TextSingle)
            .label("Number of people")
            .value("1");
        Some(
            Form::new(FormKind::Form)
                .title(self.name())
                .with(room)
                .with(uses),
        )
    }

    fn prefill<'a>(&'a self, request: &'a Request, form: Form) -> BoxFuture<'a, Form> {
        Box::pin(async move {
            let hours = Field::new(VALID_HOURS, FieldKind::TextSingle)
                .label("Hours for which the link is valid")
                .value(request.config.invitations.valid_hours.to_string());
            let form = form.with(hours);

            let inviter = request.from.bare();
            let address = user(request).and_then(SessionHandle::peer);
            // The limit is only a hint here. It is checked when the form is submitted.
            match self.0.allowance(&inviter, address).await {
                Ok(allowance) => form.with(
                    Field::new(USES_MAX, FieldKind::Hidden).value(allowance.uses.to_string()),
                ),
                Err(_) => form,
            }
        })
    }

    fn run<'a>(&'a self, request: &'a Request, form: &'a Form) -> BoxFuture<'a, Outcome> {
        Box::pin(async move {
            if form.kind == FormKind::Cancel {
                return Outcome::Done("No invitation was created.".to_owned());
            }

            let inviter = request.from.bare();
            let address = user(request).and_then(SessionHandle::peer);
            let link = LinkRequest {
                room: Some(form.value(ROOM).unwrap_or_default().trim()),
                uses: form.value(USES).unwrap_or_default(),
                valid_hours: form.value(VALID_HOURS).unwrap_or_default(),
            };
            outcome(self.0.invite(&inviter, address, link).await)
        })
    }
}

/// §5.4: invites someone to create an account.
struct CreateAccount(Arc<Invitations>);

impl Command for CreateAccount {
    fn node(&self) -> &'static str {
        "urn:xmpp:invite#create-account"
    }

    fn name(&self) -> &'static str {
        "Invite to a New Account"
    }

    fn is_allowed<'a>(&'a self, request: &'a Request) -> BoxFuture<'a, bool> {
        Box::pin(async move {
            let host = request.to.domain();
            user(request).is_some_and(|user| self.0.may_manage(host, &user.bare, user.peer()))
        })
    }

    fn form(&self) -> Option<Form> {
        let name = Field::new(USERNAME, FieldKind::TextSingle);
        let subscription = Field::new(SUBSCRIPTION, FieldKind::Boolean);
        let form = Form::new(FormKind::Form)
            .title(self.name())
            .with(name.label("User name (if empty, the invitee chooses it)"))
            .with(subscription.label("Add the new account to my contacts"));
        Some(form)
    }

    fn run<'a>(&'a self, request: &'a Request, form: &'a Form) -> BoxFuture<'a, Outcome> {
        Box::pin(async move {
            if form.kind == FormKind::Cancel {
                return Outcome::Done("No invitation was created.".to_owned());
            }
            let (inviter, name) = (request.from.bare(), form.value(USERNAME).map(str::trim));
            let Some(id) = user(request).and_then(|user| user.account) else {
                return outcome(Err(Error::NotAllowed));
            };
            let new = NewInvitation {
                creator: Creator::account(inviter.as_str(), id),
                kind: Kind::Account,
                host: request.to.domain(),
                name: name.filter(|name| !name.is_empty()),
                inviter: (form.boolean(SUBSCRIPTION) == Some(true)).then_some(&inviter),
                valid_for: None,
            };
            outcome(self.0.create(new).await)
        })
    }
}
