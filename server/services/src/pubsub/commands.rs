//! XEP-0060 §8.7: the service's only ad-hoc command (XEP-0050), with which owners retrieve pending subscription requests.

use std::sync::Arc;

use eider_pubsub::pending::REQUESTS_MAX;
use eider_pubsub::{Call, NODE_FIELD, Problem};
use eider_xep::pep::token;
use eider_xep::{Answer, Request};
use eider_xmpp::element::Element;
use eider_xmpp::ns;
use eider_xmpp::payload::commands::{Action, Error, NoteKind, Reply, Request as CommandRequest};
use eider_xmpp::payload::data_forms::Form;
use eider_xmpp::payload::disco::{Identity, Info, Item, items};

use super::requests::Shared;

const GET_PENDING: &str = "http://jabber.org/protocol/pubsub#get-pending";
const NAME: &str = "Get pending subscription requests";
const MORE: &str = "More requests may be waiting. Answer these, then run the command again.";

fn refused(problem: &Problem) -> Answer {
    Err(problem.to_error())
}

impl Shared {
    /// Runs the command. It keeps no state, so a client can submit the form without requesting it first.
    pub(super) async fn command(self: &Arc<Self>, request: &Request) -> Answer {
        let asked = CommandRequest::parse(&request.payload).map_err(Error::to_error)?;
        if asked.node != GET_PENDING {
            return Err(Error::NoSuchCommand.to_error());
        }
        if !request.set || matches!(asked.action, Action::Prev | Action::Next) {
            return Err(Error::BadAction.to_error());
        }
        let form = asked.form.as_ref().map(Form::parse).transpose();
        let form = form.map_err(|_| Error::BadPayload.to_error())?;
        let id = asked.session_id.unwrap_or_else(token);
        let reply = |status, actions, form, note| {
            let reply = Reply {
                node: GET_PENDING,
                session_id: &id,
                status,
                actions,
                form,
                note,
            };
            Ok(Some(reply.into_element()))
        };
        if asked.action == Action::Cancel {
            return reply("canceled", &[], None, None);
        }
        let session = request.session.as_deref();
        let call = self.call(&request.to, &request.from, session, true);
        let engine = self.pep.engine();
        let Some(form) = form else {
            return match engine.pending_nodes_form(&call).await {
                Ok(form) => reply("executing", &[Action::Complete], Some(form), None),
                Err(problem) => refused(&problem),
            };
        };
        let Some(node) = form.value(NODE_FIELD) else {
            return Err(Error::BadPayload.to_error());
        };
        let answer = match engine.pending(&call, node).await {
            Ok(answer) => answer,
            Err(problem) => return refused(&problem),
        };
        let note = (answer.notices.len() == REQUESTS_MAX).then_some((NoteKind::Info, MORE));
        let this = self.clone();
        request
            .afterwards
            .set(async move { this.send(answer.notices, false).await });
        reply("completed", &[], None, note)
    }

    /// XEP-0050 §2.2: lists the command if the requester has owner rights on any node.
    pub(super) async fn command_list(&self, call: &Call<'_>) -> Result<Element, Problem> {
        let may_use = match self.pep.engine().pending_nodes_form(call).await {
            Ok(_) => true,
            Err(Problem::Forbidden) => false,
            Err(problem) => return Err(problem),
        };
        let command = may_use.then(|| Item {
            node: Some(GET_PENDING.to_owned()),
            name: Some(NAME.to_owned()),
            ..Item::new(call.service.to_jid())
        });
        Ok(items(Some(ns::COMMANDS), command))
    }
}

/// XEP-0050 §2.2: disco#info for the command list or the command. Returns `None` for other nodes.
pub(super) fn command_info(node: &str) -> Option<Element> {
    let identity = match node {
        ns::COMMANDS => Identity::new("automation", "command-list"),
        GET_PENDING => Identity::new("automation", "command-node").named(NAME),
        _ => return None,
    };
    let info = Info {
        node: Some(node.to_owned()),
        identities: vec![identity],
        features: vec![ns::COMMANDS.into(), ns::DATA_FORMS.into()],
        ..Info::default()
    };
    Some(info.to_element())
}
