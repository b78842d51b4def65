//! XEP-0045 §6.4 to §6.6, §17.4: IQ requests to a room, including service discovery, and those that it forwards to occupants.

use eider_storage::Timestamp;
use eider_xmpp::element::Element;
use eider_xmpp::error::{StanzaCondition, StanzaError};
use eider_xmpp::jid::Jid;
use eider_xmpp::ns;
use eider_xmpp::payload::data_forms::{Field, FieldKind, Form, FormKind};
use eider_xmpp::payload::disco::{Identity, Info, Item, items};
use eider_xmpp::stanza::IqType;

use crate::access::Refusal;
use crate::affiliation::Entry;
use crate::channel::{ADMINS_WRITE, EVERYBODY};
use crate::config::HIDE_HISTORY;
use crate::room::{AccountRequest, Effect, Effects, Incoming, Room};
use crate::{pseudonyms, refuse};

impl Room {
    /// Handles an IQ to the room or to an occupant.
    pub(crate) fn iq(
        &mut self,
        input: &Incoming,
        now: Timestamp,
        out: &mut Effects,
    ) -> Result<(), StanzaError> {
        let set = match input.stanza.iq_type() {
            Ok(IqType::Get) => false,
            Ok(IqType::Set) => true,
            _ => {
                self.forward_response(input, out);
                return Ok(());
            }
        };
        let payload = input.stanza.children().next().map(|child| child.element());
        let query = payload.ok_or_else(|| refuse(StanzaCondition::BadRequest))?;
        if let Some(nick) = input.stanza.to().and_then(Jid::resource) {
            return self.forward_request(input, &query, nick, out);
        }
        match (query.ns(), set) {
            (ns::DISCO_INFO, false) => {
                out.result(input, Some(self.info(input, query.attr("node"))?));
                Ok(())
            }
            (ns::DISCO_ITEMS, false) => {
                let node = query.attr("node");
                let shown: Vec<Item> = match node {
                    Some(ns::COMMANDS) => self.commands(input).collect(),
                    Some(_) => Vec::new(),
                    None => self.occupant_items(input).collect(),
                };
                out.result(input, Some(items(node, shown)));
                Ok(())
            }
            (ns::PING, false) => {
                out.result(input, None);
                Ok(())
            }
            (ns::MUC_ADMIN, false) => self.show_list(input, &query, out),
            (ns::MUC_ADMIN, true) => self.change_list(input, &query, out),
            (ns::MUC_OWNER, set) => self.owner_request(input, &query, set, now, out),
            (ns::REGISTER, set) => self.register(input, &query, set, out),
            (ns::MUC_SUB, set) if self.limits.subscriptions => {
                self.subscription_request(input, &query, set, out)
            }
            (ns::MAM, _) => self.query_archive(input, out),
            (ns::COMMANDS, true) => self.command(input, &query, out),
            // Version 0.2 of XEP-0425 wraps the request in a fastening (XEP-0422).
            (ns::MODERATION | ns::FASTENING, true) => self.moderate(input, &query, now, out),
            (ns::VCARD, set) => self.card(input, &query, set, out),
            _ => Err(refuse(StanzaCondition::ServiceUnavailable)),
        }
    }

    /// §6.5: lists the occupants whose presence the requester gets.
    fn occupant_items(&self, input: &Incoming) -> impl Iterator<Item = Item> {
        let requester = self.occupants.with_jid(&input.from.full);
        let requester = requester.filter(|(_, client)| client.handle.key == input.from.key);
        let shown = (requester.into_iter()).flat_map(|(own, client)| self.known_by(own, client));
        shown.map(|one| Item {
            name: Some(one.nick().to_owned()),
            ..Item::new(one.jid.clone())
        })
    }

    /// Handles an archive query. XEP-0313 knows only the error `forbidden`.
    fn query_archive(&self, input: &Incoming, out: &mut Effects) -> Result<(), StanzaError> {
        if !self.is_archived() {
            return Err(refuse(StanzaCondition::ServiceUnavailable));
        }
        match self.access().read(&input.from.bare, self.is_inside(input)) {
            Ok(()) => {}
            Err(Refusal::NoPublicLog) => return Err(Refusal::NoPublicLog.into()),
            Err(_) => return Err(refuse(StanzaCondition::Forbidden)),
        }
        out.0
            .push(Effect::Archive(input.clone(), self.visible_senders(input)));
        Ok(())
    }

    /// §17.4: forwards a request to an occupant's client, or to its account for avatars and keys. Neither side learns a real JID.
    fn forward_request(
        &mut self,
        input: &Incoming,
        query: &Element,
        nick: &str,
        out: &mut Effects,
    ) -> Result<(), StanzaError> {
        let Some(requester) = self.occupants.of(input.from.key) else {
            let is_disco = matches!(query.ns(), ns::DISCO_INFO | ns::DISCO_ITEMS);
            return Err(refuse(if is_disco {
                StanzaCondition::BadRequest
            } else {
                StanzaCondition::NotAcceptable
            }));
        };
        let target = self.addressee(input, nick)?;
        // XEP-0410 §3.3: the room answers a self-ping itself.
        if query.is("ping", ns::PING) && target.account == input.from.bare {
            out.result(input, None);
            return Ok(());
        }
        if !self.config.open_queries && target.account != input.from.bare {
            return Err(refuse(StanzaCondition::NotAllowed));
        }
        if matches!(query.ns(), ns::VCARD | ns::PUBSUB) {
            let is_pseudonym = !self.sees_jids(requester.role) && target.account != input.from.bare;
            if is_pseudonym && !pseudonyms::may_ask(query) {
                let text = "this room hides addresses, so only avatars can be read through it";
                return Err(refuse(StanzaCondition::Forbidden).text(text));
            }
            out.0.push(Effect::Account(Box::new(AccountRequest {
                input: input.clone(),
                account: target.account.clone(),
                occupant: requester.jid.to_jid(),
                shows_jids: self.config.shows_jids,
                is_pseudonym,
            })));
            return Ok(());
        }
        // Prefer the newest client that is connected. The others are waiting for their sessions to be resumed.
        let clients = target.clients.iter().rev();
        let connected = clients.clone().find(|client| client.handle.has_stream());
        let client = connected.unwrap_or_else(|| target.newest());
        let (from, to) = (requester.jid.to_jid(), client.handle.clone());
        self.forward(input, from, &to, out);
        Ok(())
    }

    /// §6.4, §7.12: answers `disco#info` about the room, the requester's reserved nickname, or a command.
    fn info(&self, input: &Incoming, node: Option<&str>) -> Result<Element, StanzaError> {
        match node {
            None => Ok(self.disco_info()),
            Some("x-roomuser-item") => {
                let entry = self.affiliations.get(input.from.bare.as_str());
                let nick = entry.and_then(Entry::reserved_nick);
                let identity = nick.map(|nick| Identity::new("conference", "text").named(nick));
                Ok(Info {
                    node: node.map(str::to_owned),
                    identities: identity.into_iter().collect(),
                    ..Info::default()
                }
                .to_element())
            }
            // §18.1.1: the room allows all namespaces.
            Some(ns::MUC_TRAFFIC) => Err(refuse(StanzaCondition::ServiceUnavailable)),
            Some(node) => {
                let command = self.command_info(input, node);
                let command = command.ok_or_else(|| refuse(StanzaCondition::ItemNotFound))?;
                Ok(command.to_element())
            }
        }
    }

    fn disco_info(&self) -> Element {
        let config = &self.config;
        let named = if config.name.is_empty() {
            self.jid.localpart().unwrap_or_default()
        } else {
            &config.name
        };
        let either = |condition, yes, no| if condition { yes } else { no };
        let mut features = vec![
            ns::MUC,
            ns::MUC_STABLE_ID,
            ns::MUC_SELF_PING,
            ns::OCCUPANT_ID,
            ns::STANZA_ID,
            ns::DISCO_INFO,
            ns::DISCO_ITEMS,
            ns::PING,
            ns::COMMANDS,
            ns::HATS,
            ns::MODERATION,
            ns::MODERATION_0,
            ns::RETRACTION,
            ns::RETRACTION_TOMBSTONE,
            ns::VCARD,
            either(config.public, "muc_public", "muc_hidden"),
            either(config.persistent, "muc_persistent", "muc_temporary"),
            either(config.members_only, "muc_membersonly", "muc_open"),
            either(config.is_moderated(), "muc_moderated", "muc_unmoderated"),
            either(config.shows_jids, "muc_nonanonymous", "muc_semianonymous"),
            either(
                config.password.is_some(),
                "muc_passwordprotected",
                "muc_unsecured",
            ),
        ];
        if self.is_archived() {
            features.extend([ns::MAM, ns::MAM_EXTENDED]);
        }
        features.extend(
            (self.limits.subscriptions && config.open_subscriptions).then_some(ns::MUC_SUB),
        );
        features.extend(config.registration.then_some(ns::REGISTER));
        features.extend(config.forwards_mentions.then_some(ns::MENTIONS));
        Info {
            node: None,
            identities: vec![Identity::new("conference", "text").named(named)],
            features: features.into_iter().map(Into::into).collect(),
            forms: vec![self.room_info()],
        }
        .to_element()
    }

    /// §16.5.4: the form in the room's `disco#info`. The subject is omitted, because only occupants may see it (§14.4).
    fn room_info(&self) -> Form {
        let config = &self.config;
        let field = |var, value: String| Field::new(var, FieldKind::TextSingle).value(value);
        let mut form = Form::typed(FormKind::Result, ns::MUC_ROOM_INFO)
            .with(field(
                "muc#roominfo_description",
                config.description.clone(),
            ))
            .with(field(
                "muc#roominfo_occupants",
                self.occupants.len().to_string(),
            ))
            .with(field("muc#maxhistoryfetch", self.history_max().to_string()))
            .with(field(
                "muc#roominfo_slow_mode_duration",
                config.slow_mode_seconds.to_string(),
            ));
        if let Some(hash) = self.hats_hash() {
            form = form.with(field("hats#hash", hash));
        }
        if !config.avatars.is_empty() {
            let hashes = Field::new("muc#roominfo_avatarhash", FieldKind::TextMulti);
            form = form.with(hashes.values(config.avatars.clone()));
        }
        for (var, value) in [
            ("muc#roominfo_lang", &config.language),
            ("muc#roomconfig_pubsub", &config.pubsub),
            // Movim reads this name, which ejabberd uses.
            ("muc#roominfo_pubsub", &config.pubsub),
        ] {
            if !value.is_empty() {
                form = form.with(field(var, value.clone()));
            }
        }
        // Clients read these settings here, because only owners get the configuration form.
        for (var, is_on) in [
            ("muc#roominfo_subjectmod", config.open_subject),
            ("muc#roomconfig_changesubject", config.open_subject),
            (
                "muc#roomconfig_allowinvites",
                config.open_invitations || !config.members_only,
            ),
        ] {
            let value = if is_on { "1" } else { "0" };
            form = form.with(Field::new(var, FieldKind::Boolean).value(value));
        }
        for (var, is_on) in [
            (HIDE_HISTORY, config.hides_history),
            ("x-muc#roomconfig_reservednick", config.reserved_nicks),
            (ADMINS_WRITE, config.admins_write),
            (EVERYBODY, config.includes_everybody),
        ] {
            if is_on {
                form = form.with(Field::new(var, FieldKind::Boolean).value("1"));
            }
        }
        let private = Field::new("muc#roomconfig_allowpm", FieldKind::ListSingle);
        form.with(private.value(config.private_messages.as_str()))
            .with(field("muc#roomconfig_roomname", config.name.clone()))
    }
}
