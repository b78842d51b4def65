//! A seeded generator of uneven history: a few huge accounts and rooms, many idle or removed ones, and undelivered messages.
//!
//! Accounts are numbered, and each `GROUP_SIZE` consecutive ones form a group of contacts with its own room. The first fifth of
//! the groups is *active*, and the lower a number, the busier the group or account. The others are idle and have written nothing.
//! The second fifth provides the newcomers and spammers of the scenario, and the third fifth has the undelivered messages.
//!
//! A message has one archive *row* for each *owner* that stores it: its sender and its recipient, or its room. A row with the
//! flag `debt` is owed to its owner until the owner's *watermark*, the position up to which clients have acknowledged, reaches
//! it.

use std::collections::HashMap;
use std::sync::Arc;

use anyhow::{Context, Result};
use bytes::Bytes;
use eider_storage::{
    AccountId, Cause, Commit, MessageKind, NewMessage, OwnerRow, Position, RoomSettings, RowFlags,
    StatusUpdate, Storage, Timestamp, Trust, Watermark,
};
use sqlx::PgConnection;

use crate::fuzz::Random;
use crate::load::client::localpart;
use crate::load::scenario::space::traffic::{text, zipf};
use crate::load::server::{Archive, Engine, HOST, Plan, ROOMS, Rosters, add_accounts};

/// The size of a group of contacts. The last account of each active group has been removed.
pub const GROUP_SIZE: u32 = 10;
pub const MONTH_US: i64 = 2_629_800_000_000;
const COMMIT_MESSAGES: usize = 500;

/// The size and age of a database. The same values give the same messages.
#[derive(Debug, Clone, Copy)]
pub struct History {
    pub seed: u64,
    /// Groups that write messages. Four times as many are idle.
    pub active_groups: u32,
    pub months: u32,
    pub messages: u32,
}

pub struct Message {
    pub at: Timestamp,
    pub xml: String,
    pub text: Option<String>,
    /// The bare JID of each owner, that of its peer, and the row's flags.
    pub rows: Vec<(String, String, RowFlags)>,
    /// The sender's nickname, if it was sent to a room.
    pub nick: Option<String>,
}

pub fn jid(account: u32) -> String {
    format!("{}@{HOST}", localpart(account))
}

pub fn room(group: u32) -> String {
    format!("r{group}@{ROOMS}")
}

/// A number below `end`, by Zipf's law: the lower a number, the more likely it is.
fn zipf_below(random: &mut Random, end: u32) -> u32 {
    zipf(random, f64::from(end + 1)) as u32 - 1
}

impl History {
    pub(super) fn plan(self) -> Plan {
        Plan {
            rosters: Rosters::Groups(GROUP_SIZE - 1),
            archive: Archive::On,
            engine: Engine::Postgres,
            ..Plan::accounts(5 * self.active_groups * GROUP_SIZE)
        }
    }

    /// The account that the scenario uses as a stranger who writes to this active group. It is the first account of an idle
    /// group. The next account is the spammer that writes to the same group.
    pub(super) fn newcomer(self, group: u32) -> u32 {
        (self.active_groups + group) * GROUP_SIZE
    }

    fn removed(self) -> impl Iterator<Item = String> {
        (1..=self.active_groups).map(|group| jid(group * GROUP_SIZE - 1))
    }

    fn message(self, random: &mut Random, at: Timestamp) -> Message {
        let group = zipf_below(random, self.active_groups);
        let member = zipf_below(random, GROUP_SIZE);
        let sender = group * GROUP_SIZE + member;
        let id = random.number();
        let roll = random.below(100);
        // Of 100 messages, 75 have a body and the others are receipts. 39 go to the group's room, and one to an idle account,
        // where it stays undelivered.
        let words = (roll < 75).then(|| text(random));
        let content = match &words {
            Some(words) => {
                format!("<body>{words}</body><markable xmlns='urn:xmpp:chat-markers:0'/>")
            }
            None => format!(
                "<received xmlns='urn:xmpp:receipts' id='{:x}'/>",
                random.number()
            ),
        };
        let (from, is_undelivered) = (jid(sender), roll == 0);
        let flags = |outgoing: bool| RowFlags {
            archived: true,
            debt: is_undelivered && !outgoing,
            outgoing,
        };
        let nick = (1..40).contains(&roll).then(|| localpart(sender));
        let (attributes, rows) = if let Some(nick) = &nick {
            (
                format!("type='groupchat' from='{}/{nick}'", room(group)),
                vec![(room(group), from, flags(false))],
            )
        } else {
            // The recipient is the sender's counterpart in the third fifth of the groups, or else another member of the sender's
            // group.
            let to = jid(if is_undelivered {
                sender + 2 * self.active_groups * GROUP_SIZE
            } else {
                group * GROUP_SIZE + (member + 1 + zipf_below(random, GROUP_SIZE - 1)) % GROUP_SIZE
            });
            let attributes = format!("type='chat' from='{from}/load' to='{to}'");
            (
                attributes,
                vec![
                    (from.clone(), to.clone(), flags(true)),
                    (to, from, flags(false)),
                ],
            )
        };
        let xml =
            format!("<message xmlns='jabber:client' {attributes} id='{id:x}'>{content}</message>");
        Message {
            at,
            xml,
            text: words,
            rows,
            nick,
        }
    }

    /// All messages, oldest first, evenly spread over the months before `now`.
    fn generate(self, now: Timestamp) -> impl Iterator<Item = Message> {
        let (mut random, count) = (Random::new(self.seed), i64::from(self.messages));
        let step = i64::from(self.months) * MONTH_US / count;
        (1..=count)
            .rev()
            .map(move |left| self.message(&mut random, Timestamp(now.0 - left * step)))
    }

    /// Creates the accounts, rosters and rooms, and returns the id of each address.
    async fn create_owners(
        self,
        storage: &Arc<dyn Storage>,
        now: Timestamp,
    ) -> Result<HashMap<String, AccountId>> {
        let (plan, mut owners) = (self.plan(), HashMap::<String, AccountId>::new());
        add_accounts(storage.clone(), &plan).await?;
        for account in 0..plan.accounts {
            let id = storage.account_id(HOST, &localpart(account)).await?;
            owners.insert(jid(account), id.context("an account is missing")?);
        }
        let settings = RoomSettings {
            config: Bytes::from_static(br#"{"is_open":true,"persistent":true}"#),
            subject: Bytes::new(),
            public: true,
            persistent: true,
        };
        for group in 0..plan.accounts / GROUP_SIZE {
            let room = room(group);
            let owner = jid(group * GROUP_SIZE);
            let name = room.split('@').next().unwrap_or_default();
            let id = storage
                .room_create(ROOMS, name, &settings, &owner, u32::MAX, now, &[])
                .await?;
            owners.insert(room, id);
        }
        // Accounts are trusted by default, and have no spam limits. Treat these two as self-registered: the newcomer long ago,
        // and the spammer just now, so that it gets the limits for new accounts.
        for group in 0..self.active_groups {
            let newcomer = self.newcomer(group);
            for (account, trust) in [
                (newcomer, Trust::ORDINARY),
                (newcomer + 1, Trust::NewSince(now)),
            ] {
                storage
                    .account_update(owners[&jid(account)], &StatusUpdate::Trust(trust), &[])
                    .await?;
            }
        }
        Ok(owners)
    }

    /// Fills Eider's database.
    ///
    /// At the end, the active accounts acknowledge everything, and the last account of each active group is removed. `sweep` then
    /// deletes the data of the removed accounts in batches, as maintenance would.
    pub async fn fill(self, storage: &Arc<dyn Storage>, now: Timestamp) -> Result<()> {
        let owners = self.create_owners(storage, now).await?;
        store(storage, &owners, self.generate(now), now).await?;
        let mut commit = empty_commit();
        for account in 0..self.active_groups * GROUP_SIZE {
            let owner = owners[&jid(account)];
            let acked_up_to = storage.archive_last_position(owner).await?;
            commit.watermarks.push((
                owner,
                Watermark {
                    acked_up_to,
                    acked_above: Vec::new(),
                },
            ));
        }
        storage.archive_commit(commit).await?;
        for account in self.removed() {
            storage
                .account_remove(owners[&account], &[], Cause::Request)
                .await?;
        }
        while storage.sweep(now).await? > 0 {}
        Ok(())
    }

    /// Writes the same messages into ejabberd's archive.
    pub(super) async fn fill_ejabberd(
        self,
        database: &mut PgConnection,
        now: Timestamp,
    ) -> Result<()> {
        let removed = Vec::from_iter(self.removed());
        let messages = self.generate(now).map(move |mut message| {
            message.rows.retain(|row| !removed.contains(&row.0));
            message
        });
        store_in_ejabberd(database, messages).await
    }
}

/// `is_compact` selects the current, compressed format of rows.
fn empty_commit() -> Commit {
    Commit {
        is_compact: true,
        ..Commit::default()
    }
}

/// Writes messages, oldest first, into Eider's archive with the calls that the server would have made.
///
/// The archive is partitioned by month. `prepare_ahead` creates a month's partition and closes the earlier ones, so no commit may
/// span two months.
pub async fn store(
    storage: &Arc<dyn Storage>,
    owners: &HashMap<String, AccountId>,
    messages: impl Iterator<Item = Message>,
    now: Timestamp,
) -> Result<()> {
    let (mut commit, mut month) = (empty_commit(), None::<String>);
    for message in messages {
        // The first seven characters of the date are `YYYY-MM`.
        let message_month = Some(eider_xmpp::datetime::format(message.at.0)[..7].to_owned());
        if !commit.is_empty()
            && (message_month != month || commit.messages.len() == COMMIT_MESSAGES)
        {
            storage
                .archive_commit(std::mem::replace(&mut commit, empty_commit()))
                .await?;
        }
        if message_month != month {
            storage.prepare_ahead(message.at).await?;
            month = message_month;
        }
        for (owner, peer, flags) in message.rows {
            commit.rows.push(OwnerRow {
                owner: owners[&owner],
                at: message.at,
                message: commit.messages.len(),
                own_bytes: None,
                peer,
                peer_resource: (!flags.outgoing).then(|| "load".to_owned()),
                flags,
                kind: if message.nick.is_some() {
                    MessageKind::Groupchat
                } else {
                    MessageKind::Chat
                },
                acked_up_to: Position(0),
            });
        }
        commit.messages.push(NewMessage {
            bytes: message.xml.into(),
            text: message.text,
        });
    }
    storage.archive_commit(commit).await?;
    storage.prepare_ahead(now).await?;
    Ok(())
}

/// Writes messages into ejabberd's archive.
pub async fn store_in_ejabberd(
    database: &mut PgConnection,
    messages: impl Iterator<Item = Message>,
) -> Result<()> {
    let sql =
        "COPY archive (username, timestamp, peer, bare_peer, xml, txt, kind, nick) FROM STDIN";
    let mut copy = database.copy_in_raw(sql).await?;
    let suffix = format!("@{HOST}");
    for Message {
        at,
        xml,
        text,
        rows,
        nick,
    } in messages
    {
        let kind = if nick.is_some() { "groupchat" } else { "chat" };
        let (at, text, nick) = (at.0, text.unwrap_or_default(), nick.unwrap_or_default());
        for (owner, peer, _) in &rows {
            let owner = owner.trim_end_matches(suffix.as_str());
            let line =
                format!("{owner}\t{at}\t{peer}/load\t{peer}\t{xml}\t{text}\t{kind}\t{nick}\n");
            copy.send(line.into_bytes()).await?;
        }
    }
    copy.finish().await?;
    Ok(())
}
