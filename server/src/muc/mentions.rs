//! XEP-0452: finds the members that a message mentions, and notifies those who are not in the room.

use std::collections::BTreeSet;

use eider_xmpp::jid::{BareJid, Jid};
use eider_xmpp::payload::{hints, mentions, references};
use eider_xmpp::stanza::Stanza;

use super::absent_members::{Missed, WhoWasAway};
use super::nick;
use super::room::{Notification, Room};
use crate::account::push::is_unspaced;

/// Accounts that one message mentions, at most: each costs the server a message.
const MENTIONED_MAX: usize = 50;
/// Words of one message, and what stands between them, that are compared with nicks.
const PARTS_MAX: usize = 1_000;
/// The same of one nick.
const NICK_PARTS_MAX: usize = 24;

/// Splits a text into words and the gaps between them. In scripts without spaces, each character counts as a word.
fn parts(text: &str) -> impl Iterator<Item = &str> {
    let mut rest = text;
    std::iter::from_fn(move || {
        let first = rest.chars().next()?;
        let end = if is_unspaced(first) {
            Some(first.len_utf8())
        } else {
            rest.find(|c: char| c.is_alphanumeric() != first.is_alphanumeric() || is_unspaced(c))
        };
        let (part, more) = rest.split_at(end.unwrap_or(rest.len()));
        rest = more;
        Some(part)
    })
}

impl Room {
    /// Who belongs to the room, may be away and is mentioned: by a reference (XEP-0372) to its address or to an occupant's, or
    /// by its reserved nick as a word of the text, as people do whose clients know no references.
    pub(super) fn mentioned(&self, message: &Stanza) -> BTreeSet<&str> {
        let mut found = BTreeSet::new();
        for jid in references::mentioned(message).take(MENTIONED_MAX) {
            found.extend(self.referred(&jid));
        }
        if self.lacks_a_nick()
            && let Some(text) = hints::body_text(message)
        {
            self.named(&text, &mut found);
        }
        found
    }

    /// Whether anybody is not inside by the nick that it has reserved: else no text has to be looked at.
    fn lacks_a_nick(&self) -> bool {
        let mut nicks = self.affiliations.nicks_from("");
        nicks.any(|(key, account)| {
            let there = self.occupants.get(key);
            there.is_none_or(|there| there.account.as_str() != account)
        })
    }

    fn referred(&self, jid: &Jid) -> Option<&str> {
        let account = match jid.resource() {
            Some(nick) if jid.bare() == self.jid => self.affiliations.holder(&nick::key(nick)?)?,
            _ => jid.bare_str(),
        };
        self.affiliations.member(account)
    }

    /// Adds whose reserved nick stands in a text, alone or in several words.
    fn named<'a>(&'a self, text: &str, found: &mut BTreeSet<&'a str>) {
        let keys = parts(text).take(PARTS_MAX);
        let keys: Vec<String> = keys.map(nick::fold).collect();
        for (at, first) in keys.iter().enumerate() {
            if first.trim().is_empty() {
                continue;
            }
            let mut words = String::new();
            for part in keys[at..].iter().take(NICK_PARTS_MAX) {
                words.push_str(part);
                let key = words.trim();
                match self.affiliations.nicks_from(key).next() {
                    Some((nick, account)) if nick == key => {
                        found.extend(self.affiliations.member(account));
                    }
                    Some((nick, _)) if nick.starts_with(key) => {}
                    _ => break,
                }
                if found.len() >= MENTIONED_MAX {
                    return;
                }
            }
        }
    }
}

/// Sends a message on to who is mentioned in it and was away, where the room's owner wants that.
pub struct Notices;

impl WhoWasAway for Notices {
    fn said(&self, missed: &Missed<'_>) -> Vec<Notification> {
        if !missed.room.config.forwards_mentions {
            return Vec::new();
        }
        let accounts = missed.mentioned().into_iter();
        let accounts: Vec<BareJid> = accounts
            .filter_map(|account| BareJid::parse(account).ok())
            .collect();
        if accounts.is_empty() {
            return Vec::new();
        }
        let said = missed.message.rewrite().to(missed.room().clone()).build();
        let notice = mentions::fragment(&said, missed.at.0);
        let recipients = accounts.iter();
        recipients
            .map(|account| Notification {
                parties: missed.room.parties_of_mention(missed.message, account),
                ..missed.room.notification(account.to_jid(), None, &notice)
            })
            .collect()
    }
}
