//! Recognises the nicknames that a room imposes while it shows real JIDs: addresses (`earlier_pseudonyms.rs`) and assigned names
//! (`own_names.rs`). They end when it becomes anonymous, because the new occupant id would tie them to the user's next pseudonym.

use std::collections::HashMap;

use eider_core::account::assigned_names::is_own;
use eider_storage::{Error, RoomAffiliation, RoomOccupant, RoomSettings, Storage};
use eider_xmpp::jid::{BareJid, FullJid};
use eider_xmpp::stanza::Stanza;

use crate::access::is_of_same_host;
use crate::affiliation::Affiliations;
use crate::change::Update;
use crate::importing::config_of;
use crate::moderation::has_occupant_id;
use crate::room::Room;

const ACCOUNTS_PER_QUERY: usize = 1_000;

/// Assigned names by bare JID. A room does not record which nicknames it has imposed, so they are read when it becomes anonymous.
#[derive(Clone, Default)]
pub struct AssignedNames(pub(crate) HashMap<String, String>);

impl AssignedNames {
    /// Reads the names of those among `accounts` who are of the room's host.
    async fn read(
        storage: &dyn Storage,
        room: &BareJid,
        mut accounts: Vec<BareJid>,
    ) -> Result<AssignedNames, Error> {
        accounts.retain(|account| is_of_same_host(room, account));

        let mut names = HashMap::new();
        for batch in accounts.chunks(ACCOUNTS_PER_QUERY) {
            let user = |account: &BareJid| account.localpart().unwrap_or_default().to_owned();
            let users: Vec<String> = batch.iter().map(user).collect();
            let records = storage.account_logins(batch[0].domain(), &users).await?;
            for (account, record) in batch.iter().zip(records) {
                if let Some(name) = record.and_then(|record| record.assigned_name) {
                    names.insert(account.as_str().to_owned(), name);
                }
            }
        }
        Ok(AssignedNames(names))
    }

    /// Whether a nickname is the account's address or assigned name, with or without a number. A user name is her own choice.
    pub(crate) fn is_imposed(&self, nick: &str, account: &str) -> bool {
        if nick.split(' ').next() == Some(account) {
            return true;
        }
        let Some(name) = self.0.get(account) else {
            return false;
        };
        BareJid::parse(account)
            .is_ok_and(|jid| jid.localpart() != Some(nick) && is_own(name, &jid, nick))
    }
}

impl Affiliations {
    /// The accounts that have a nickname before or after a change with these rows.
    fn accounts_with_nicks(&self, rows: &[RoomAffiliation]) -> Vec<BareJid> {
        let old = self.notified().filter(|(_, entry)| entry.nick.is_some());
        let new = rows.iter().filter(|row| row.nick.is_some());
        let jids = old
            .map(|(jid, _)| jid)
            .chain(new.map(|row| row.jid.as_str()));
        jids.filter_map(|jid| BareJid::parse(jid).ok()).collect()
    }

    /// Extends the rows of a change, so that a random nickname replaces each imposed one that is reserved.
    pub(crate) fn end_imposed_nicks(&self, names: &AssignedNames, rows: &mut Vec<RoomAffiliation>) {
        self.reserve_neutral_nicks_if(rows, |jid, entry| {
            entry
                .reserved_nick()
                .is_some_and(|nick| names.is_imposed(nick, jid))
        });
    }
}

/// Adds the end of the imposed nicknames to the result of [`change_stored`](crate::change_stored), if the room becomes anonymous.
///
/// # Errors
/// If the database fails.
pub async fn end_stored_imposed_nicks(
    storage: &dyn Storage,
    room: &BareJid,
    before: &RoomSettings,
    after: &RoomSettings,
    known: &[RoomAffiliation],
    rows: &mut Vec<RoomAffiliation>,
) -> Result<(), Error> {
    if config_of(after).conceals_jids(&config_of(before)) {
        let known = Affiliations::new(known);
        let accounts = known.accounts_with_nicks(rows);
        let names = AssignedNames::read(storage, room, accounts).await?;
        known.end_imposed_nicks(&names, rows);
    }
    Ok(())
}

impl Room {
    /// Adds the assigned names to a change that makes the room anonymous.
    pub(crate) async fn add_assigned_names(
        &self,
        storage: &dyn Storage,
        update: &mut Update,
    ) -> Result<(), Error> {
        if let Update::Config(after, ranks) = update
            && after.conceals_jids(&self.config)
        {
            let mut accounts = self.affiliations.accounts_with_nicks(&ranks.affiliations);
            accounts.extend(self.occupants.iter().map(|(_, one)| one.account.clone()));
            ranks.assigned_names = AssignedNames::read(storage, &self.jid, accounts).await?;
        }
        Ok(())
    }

    /// Whether the room is anonymous, but has shown real JIDs. It then stores each client's presence with the occupant id.
    pub(crate) fn has_become_anonymous(&self) -> bool {
        !self.config.shows_jids && self.config.anonymity_changes > 0
    }

    /// Whether the room may have become anonymous after it stored this client, while the server was stopped.
    pub(crate) fn may_predate_anonymity(&self, stored: &RoomOccupant, account: &BareJid) -> bool {
        self.has_become_anonymous()
            && !Stanza::parse_stored(stored.presence.clone())
                .is_ok_and(|presence| has_occupant_id(&presence, &self.occupant_id(account)))
    }

    /// The assigned names that may have been imposed on stored clients. Usually there are no such clients, and nothing is read.
    pub(crate) async fn names_of_stored(
        &self,
        storage: &dyn Storage,
        clients: &[RoomOccupant],
    ) -> Result<AssignedNames, Error> {
        let mut accounts = Vec::new();
        for stored in clients {
            if let Ok(client) = FullJid::parse(&stored.jid)
                && self.may_predate_anonymity(stored, &client.bare())
            {
                accounts.push(client.bare());
            }
        }
        AssignedNames::read(storage, &self.jid, accounts).await
    }
}
