//! XEP-0045 §17.4: the IQs that a room forwards from one occupant to another, and their responses.
//!
//! The room remembers each request, so that it gets one answer even if its recipient leaves. That memory ends when the room moves
//! to another cluster member. The id of a forwarded request therefore has all that is needed to pass the response back.

use std::collections::{HashSet, VecDeque};
use std::sync::Arc;

use aws_lc_rs::hmac;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use eider_core::sessions::SessionHandle;
use eider_xmpp::error::StanzaCondition;
use eider_xmpp::jid::Jid;
use eider_xmpp::stanza::{Stanza, error_reply};

use crate::room::{Effect, Effects, Incoming, Room};
use crate::{nick, refuse};

/// Maximum number of unanswered requests between occupants, and of responses to requests from before the room was loaded.
const FORWARDED_MAX: usize = 1_000;

struct Request {
    number: u64,
    recipient: Jid,
    by: Incoming,
}

pub struct ForwardedRequests {
    /// Those that wait for an answer, the oldest first.
    requests: VecDeque<Request>,
    /// The numbers of this load's requests. They begin at random, and so differ from those of earlier loads.
    numbers: std::ops::Range<u64>,
    /// The numbers of earlier loads' requests that have been answered.
    answered: HashSet<u64>,
}

impl Default for ForwardedRequests {
    fn default() -> Self {
        let first = u64::from_le_bytes(eider_base::random::bytes()) >> 1;
        ForwardedRequests {
            requests: VecDeque::new(),
            numbers: first..first,
            answered: HashSet::new(),
        }
    }
}

impl Effects {
    /// Answers on the recipient's behalf (RFC 6121 §8.5.3.2.1).
    fn fail_request(&mut self, by: &Incoming) {
        let error = refuse(StanzaCondition::ServiceUnavailable);
        let reply = error_reply(&by.stanza, &error);
        self.0
            .extend(reply.map(|reply| Effect::Respond(by.from.clone(), reply)));
    }
}

impl Room {
    /// The id of a forwarded request. Its tag identifies the two clients without revealing them.
    fn forwarded_id(&self, number: u64, requester: &Jid, recipient: &Jid, id: &str) -> String {
        let signed = format!("{}\0{number}\0{requester}\0{recipient}\0{id}", self.jid);
        let tag = hmac::sign(&self.ids.occupants, signed.as_bytes());
        let tag = URL_SAFE_NO_PAD.encode(&tag.as_ref()[..12]);
        format!("{number:x}.{tag}.{id}")
    }

    /// Forwards a request to a client, from the requester's occupant address.
    pub(crate) fn forward(
        &mut self,
        input: &Incoming,
        from: Jid,
        to: &Arc<SessionHandle>,
        out: &mut Effects,
    ) {
        let number = self.forwarded.numbers.end;
        self.forwarded.numbers.end += 1;
        let own_id = input.stanza.id().unwrap_or_default();
        let id = self.forwarded_id(number, &input.from.full, &to.full, &own_id);
        let forwarded = input.stanza.rewrite().from(from).to(to.full.clone());
        out.send(to, forwarded.id(&id).build());

        if self.forwarded.requests.len() == FORWARDED_MAX
            && let Some(oldest) = self.forwarded.requests.pop_front()
        {
            out.fail_request(&oldest.by);
        }
        self.forwarded.requests.push_back(Request {
            number,
            recipient: to.full.clone(),
            by: input.clone(),
        });
    }

    /// Fails the requests that were forwarded to clients that have since left.
    pub(crate) fn fail_orphaned_requests(&mut self, out: &mut Effects) {
        let occupants = &self.occupants;
        self.forwarded.requests.retain(|request| {
            let is_occupant = occupants.with_jid(&request.recipient).is_some();
            if !is_occupant {
                out.fail_request(&request.by);
            }
            is_occupant
        });
    }

    /// Forwards a client's response to the requester.
    pub(crate) fn forward_response(&mut self, input: &Incoming, out: &mut Effects) {
        let id = input.stanza.id().unwrap_or_default();
        let number = id.split('.').next().unwrap_or_default();
        let Ok(number) = u64::from_str_radix(number, 16) else {
            return;
        };

        let request = if self.forwarded.numbers.contains(&number) {
            self.take_request(number, &input.from.full)
        } else {
            self.earlier_request(number, &id, input)
        };
        if let Some((requester, address, id)) = request {
            let response = input.stanza.rewrite().id(&id).from(address);
            let response: Stanza = response.to(requester.full.clone()).build();
            out.0.push(Effect::Respond(requester, response));
        }
    }

    /// The requester, and the address and id that it has used.
    fn take_request(
        &mut self,
        number: u64,
        recipient: &Jid,
    ) -> Option<(Arc<SessionHandle>, Jid, String)> {
        let requests = &mut self.forwarded.requests;
        let is_answered = |one: &Request| one.number == number && one.recipient == *recipient;
        let by = requests.remove(requests.iter().position(is_answered)?)?.by;
        let id = by.stanza.id().unwrap_or_default().into_owned();
        Some((by.from, by.stanza.to()?.clone(), id))
    }

    /// Like `take_request`, for a request from before the room was loaded.
    fn earlier_request(
        &mut self,
        number: u64,
        forwarded_id: &str,
        response: &Incoming,
    ) -> Option<(Arc<SessionHandle>, Jid, String)> {
        let id = forwarded_id.splitn(3, '.').nth(2)?;
        let address = self.occupants.of(response.from.key)?.jid.to_jid();
        let key = nick::key(response.stanza.to()?.resource()?)?;
        let clients = self.occupants.get(&key)?.clients.iter();
        let has_asked = |client: &&Arc<SessionHandle>| {
            self.forwarded_id(number, &client.full, &response.from.full, id) == forwarded_id
        };
        let requester = clients
            .map(|client| &client.handle)
            .find(has_asked)?
            .clone();

        let answered = &mut self.forwarded.answered;
        let is_first = answered.len() < FORWARDED_MAX && answered.insert(number);
        is_first.then(|| (requester, address, id.to_owned()))
    }
}
