//! Sends the messages of hooks whose target is a JID, and the notices for inviters, in the way that operations send messages.

use std::sync::Arc;

use eider_core::account::invitations::NoticeSender;
use eider_core::hooks::HostMessageSender;
use eider_services::acting::Actor;
use eider_xmpp::error::{ErrorType, StanzaCondition, StanzaError};
use eider_xmpp::jid::BareJid;
use eider_xmpp::stanza::Stanza;
use futures_util::FutureExt as _;

use crate::commands::Answers;
use crate::socket::Starting;

/// Returns the function that sends these messages. It waits until the server has started.
pub fn courier(answers: Starting) -> HostMessageSender {
    Arc::new(move |from, stanza| send(answers.clone(), from, stanza).boxed())
}

/// Returns the function that sends notices to inviters. It also waits until the server has started.
pub fn notice_sender(answers: Starting) -> NoticeSender {
    Arc::new(move |stanza| send_notice(answers.clone(), stanza).boxed())
}

fn actor(answers: &Answers) -> Option<Arc<dyn Actor>> {
    match answers {
        Answers::Everything(commands) => Some(commands.live.as_ref()?.actor.clone()),
        _ => None,
    }
}

async fn actor_after_start(mut answers: Starting) -> Option<Arc<dyn Actor>> {
    let started = answers.wait_for(|answers| actor(answers).is_some());
    let current = started.await.ok()?;
    actor(&current)
}

async fn send_notice(answers: Starting, stanza: Stanza) -> Result<(), StanzaError> {
    match actor_after_start(answers).await {
        Some(actor) => actor.send_notice(&stanza).await,
        None => Err(StanzaError::new(StanzaCondition::ResourceConstraint).kind(ErrorType::Wait)),
    }
}

async fn send(answers: Starting, from: BareJid, stanza: Stanza) -> Result<(), String> {
    let actor = actor_after_start(answers).await;
    let actor = actor.ok_or("the server is not running")?;
    let sent = actor.act(&from, &stanza, None).await;
    sent.map_err(|error| format!("the message was refused: {error}"))
}
