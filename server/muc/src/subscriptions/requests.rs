//! The requests of MUC/Sub: subscribing, unsubscribing, and listing the subscriptions of a room or an account.
//!
//! A subscription is stored in the account's row of the room's affiliations. Its *nodes* are the kinds of event that it gets,
//! such as messages or subject changes.
//!
//! A change takes several steps, because `Room` does no I/O. `subscription_request` checks what the room knows, and adds an
//! `Effect::Store` to the effects that the room's task carries out. The task runs `check_new_subscribers`, which reads the
//! database, and stores the row. The room then applies the change in memory, updates the account's sessions, and answers.

use eider_base::errors::storage_error;
use eider_core::spec::{Component, Target};
use eider_storage::RoomAffiliation;
use eider_xep::archive::Senders;
use eider_xep::{Access, Answer, Request, Route, handler, request_kind};
use eider_xmpp::element::Element;
use eider_xmpp::error::{ErrorType, StanzaCondition, StanzaError};
use eider_xmpp::jid::{BareJid, Jid};
use eider_xmpp::ns;
use eider_xmpp::payload::muc::sub::{self, Nodes};
use eider_xmpp::payload::muc::{Affiliation, Role};
use eider_xmpp::stanza::{Kind, Stanza, iq_result};

use super::nick_conflict;
use crate::change::{Change, RankChanges, Update};
use crate::presence::nick_is_fixed;
use crate::room::{Effect, Effects, Incoming, Room};
use crate::service::{Rooms, Shared};
use crate::{nick, refuse};

/// Clients cannot give an account more subscriptions than this.
const PER_ACCOUNT_MAX: usize = 1_000;

/// The nickname in a request to subscribe, or `None` for any other stanza.
pub(crate) fn subscribing_nick(stanza: &Stanza) -> Option<String> {
    let is_set = stanza.kind() == Kind::Iq && request_kind(stanza) == Some(true);
    let subscribe = stanza.find("subscribe", ns::MUC_SUB).filter(|_| is_set)?;
    subscribe.attr("nick").map(String::from)
}

/// The element that describes the subscription in a row.
fn describe(name: &'static str, jid: Option<&str>, row: &RoomAffiliation) -> Element {
    let nodes = Nodes(row.subscription.unwrap_or_default().nodes);
    sub::element(name, jid, row.nick.as_deref()).with_children(nodes.elements())
}

impl Room {
    /// Handles an IQ in the namespace of MUC/Sub. `set` is true for an IQ set, and false for a get. The `jid` attribute names the
    /// account to change, which is the requester's own by default.
    pub(crate) fn subscription_request(
        &self,
        input: &Incoming,
        query: &Element,
        set: bool,
        out: &mut Effects,
    ) -> Result<(), StanzaError> {
        let is_admin = self.affiliations.of(&input.from.bare) >= Affiliation::Admin;
        let named = query.attr("jid").map(Jid::parse).transpose();
        let named = named.map_err(|_| refuse(StanzaCondition::JidMalformed))?;
        let account = named.map_or_else(|| input.from.bare.clone(), |jid| jid.bare());
        if account != input.from.bare
            && (!is_admin
                || self.affiliations.of(&account) > self.affiliations.of(&input.from.bare))
        {
            let text = "only admins and owners can change the subscriptions of others, up to their own rank";
            return Err(refuse(StanzaCondition::Forbidden).text(text));
        }
        match (query.name(), set) {
            ("subscribe", true) => {
                let mut nick = query.attr("nick").unwrap_or_default().to_owned();
                if account == input.from.bare {
                    nick = self.nick_to_reserve(input, &nick)?;
                }
                let row = self.subscribe(&account, &nick, query, is_admin)?;
                let result = describe("subscribe", None, &row);
                out.0.push(store(input, account, row, Some(result)));
            }
            ("unsubscribe", true) if self.subscription(account.as_str()).is_none() => {
                out.result(input, None)
            }
            ("unsubscribe", true) => {
                let row = self.affiliations.unsubscribed(account.as_str());
                out.0.push(store(input, account, row, None));
            }
            // Admins, occupants and subscribers may list the subscribers.
            ("subscriptions", false) if is_admin || self.is_inside(input) => {
                out.result(input, Some(self.subscribers(input)))
            }
            ("subscriptions", false) => return Err(refuse(StanzaCondition::Forbidden)),
            _ => return Err(refuse(StanzaCondition::BadRequest)),
        }
        Ok(())
    }

    /// Checks a `<subscribe/>`, and returns the account's new row. `by_admin` is whether the requester is an admin or an owner,
    /// who needs no password and may change a fixed nickname.
    fn subscribe(
        &self,
        account: &BareJid,
        nick: &str,
        query: &Element,
        by_admin: bool,
    ) -> Result<RoomAffiliation, StanzaError> {
        if !self.config.open_subscriptions {
            let text = "this room does not allow subscriptions; join it instead";
            return Err(refuse(StanzaCondition::NotAllowed).text(text));
        }
        let is_new = self.subscription(account.as_str()).is_none();
        let knows_password =
            by_admin || !is_new || self.config.password.as_deref() == query.attr("password");
        self.access().enter(account, knows_password)?;
        let is_full = self.affiliations.subscribers.len() >= self.limits.occupants as usize;
        if is_new && is_full && !self.config.includes_everybody {
            let full = refuse(StanzaCondition::ServiceUnavailable).kind(ErrorType::Wait);
            return Err(full.limit("room_occupants").text("the room is full"));
        }
        let nodes = Nodes::parse(query.children().filter_map(|event| event.attr("node")));
        let row = self.affiliations.subscribed(account, nick, nodes)?;
        // The nickname must not be another account's current one. `nick::key` gives similar nicknames the same key.
        let occupant = row
            .nick
            .as_deref()
            .and_then(nick::key)
            .and_then(|key| self.occupants.get(&key));
        if occupant.is_some_and(|occupant| occupant.account != *account) {
            return Err(nick_conflict(nick));
        }
        let old = self.affiliations.get(account.as_str());
        let is_renamed = old.is_some_and(|old| old.nick.is_some() && old.nick != row.nick);
        if is_renamed && !by_admin && (self.config.reserved_nicks || !self.config.nick_changes) {
            return Err(nick_is_fixed());
        }
        Ok(row)
    }

    /// The list of subscribers. It has their JIDs only if the requester may see the real senders of all messages.
    fn subscribers(&self, input: &Incoming) -> Element {
        let shows_jids = self.visible_senders(input) == Senders::All;
        // The list names absent members, as the member list does. A requester who has not joined counts as a visitor.
        let requester = self.rank_of(input);
        let is_barred = self.config.shows_jids
            && requester.affiliation < Affiliation::Member
            && !self
                .config
                .member_list
                .has(requester.role.max(Role::Visitor));
        let shows_others = !is_barred && !self.is_from_hidden_member(input);
        let mut rows: Vec<_> = self
            .affiliations
            .subscribers
            .iter()
            .filter(|jid| shows_others || jid.as_str() == input.from.bare.as_str())
            .filter_map(|jid| self.affiliations.row(jid))
            .collect();
        // The order of JIDs would hint at who is behind a nickname.
        rows.sort_by(|one, other| one.nick.cmp(&other.nick));
        let list = rows
            .iter()
            .map(|row| describe("subscription", shows_jids.then_some(row.jid.as_str()), row));
        Element::new("subscriptions", ns::MUC_SUB).with_children(list)
    }
}

/// The effect that stores an account's new row, and answers the request with `result`. `Change::Set` is the write to the
/// database, here without new room settings. `RankChanges` is the same change for the room's memory, in the form that all changes
/// of affiliations use. Its `then` runs afterwards: it updates the account's sessions, and only then sends the reply.
fn store(
    input: &Incoming,
    account: BareJid,
    row: RoomAffiliation,
    result: Option<Element>,
) -> Effect {
    let reply = (input.from.clone(), iq_result(&input.stanza, result));
    let ranks = RankChanges {
        affiliations: vec![row.clone()],
        by: Some(input.clone()),
        then: vec![Effect::Subscribed(vec![account], Some(reply))],
        is_subscription: true,
        ..RankChanges::default()
    };
    Effect::Store(
        Change::Set(None, vec![row]),
        Box::new(Update::RankChanges(ranks)),
    )
}

impl Shared {
    /// Refuses a new subscription if the requester may not add that account, if it is not a local account whose host allows
    /// subscriptions, or if it has too many. All other changes pass. These checks need the database.
    pub(crate) async fn check_new_subscribers(
        &self,
        room: &Room,
        ranks: &RankChanges,
    ) -> Result<(), StanzaError> {
        // Other changes of affiliations come here too. Only one built by `store` is a subscription, with its request in `by`.
        let (true, Some(by), Some(row)) =
            (ranks.is_subscription, &ranks.by, ranks.affiliations.first())
        else {
            return Ok(());
        };
        // An existing subscriber is only changing or ending its subscription.
        if room.subscription(&row.jid).is_some() {
            return Ok(());
        }
        let failed = |error: eider_storage::Error| storage_error(&error);
        let account =
            BareJid::parse(&row.jid).map_err(|_| refuse(StanzaCondition::JidMalformed))?;
        self.check_new_member(room, by, account.clone()).await?;
        if !self.may_subscribe(&account)
            || self
                .cache
                .load_local(&account)
                .await
                .map_err(failed)?
                .is_none()
        {
            let text = "only accounts of this server can subscribe, if their host allows it (option rooms.subscriptions)";
            return Err(refuse(StanzaCondition::NotAllowed).text(text));
        }
        if self.subscriptions_of(&account).await.map_err(failed)?.len() >= PER_ACCOUNT_MAX {
            let text = format!(
                "an account can have at most {PER_ACCOUNT_MAX} subscriptions; end one first"
            );
            return Err(refuse(StanzaCondition::ResourceConstraint).text(text));
        }
        Ok(())
    }
}

impl Rooms {
    pub(crate) fn subscriptions_route(&self) -> Route {
        Route {
            target: Target::Component(Component::Rooms),
            ns: ns::MUC_SUB,
            name: "subscriptions",
            access: Access::Anyone,
            switch: None,
            handler: handler(self, |this, request| async move {
                this.list_subscriptions(&request).await
            }),
        }
    }

    /// The IQ with which a client, before its initial presence, declines the messages that it has missed in subscribed rooms.
    pub(crate) fn skip_replay_route(&self) -> Route {
        Route {
            target: Target::Account,
            ns: ns::EIDER_MUC_SUB,
            name: "skip-replay",
            access: Access::Own,
            switch: None,
            handler: handler(self, |this, request| async move {
                let session = request.session.as_ref().filter(|_| request.set);
                let session = session.ok_or_else(|| refuse(StanzaCondition::BadRequest))?;
                let skipped = this.skip_replay(session).await;
                skipped
                    .map(|()| None)
                    .map_err(|error| storage_error(&error))
            }),
        }
    }

    /// Lists the requester's subscriptions on one service.
    async fn list_subscriptions(&self, request: &Request) -> Answer {
        if request.set {
            return Err(refuse(StanzaCondition::BadRequest));
        }
        let all = self.0.subscriptions_of(&request.from.bare()).await;
        let all = all.map_err(|error| storage_error(&error))?;
        let here = all
            .iter()
            .filter(|(room, _)| room.domain() == request.to.as_str());
        let list =
            here.map(|(room, one)| describe("subscription", Some(room.as_str()), &one.entry));
        Ok(Some(
            Element::new("subscriptions", ns::MUC_SUB).with_children(list),
        ))
    }
}
