//! Closes a node of a standalone service to those whom the contact policies of all its owners exclude, as in a room.
//!
//! Their subscriptions and affiliations stay, and work again when a policy changes. PEP needs none of this, because an account's
//! own policy applies to its address.

use std::collections::{BTreeSet, HashMap};

use eider_storage::PubsubRelation;
use eider_xmpp::jid::{BareJid, Jid};

use crate::access::Affiliation;
use crate::dispatch::Node;
use crate::recipients::{Recipient, Subject};
use crate::{Call, Engine, Problem};

/// The users of the service's own host are exempt, so that an owner from another host cannot keep them out. So are its
/// administrators.
pub fn is_exempt_from_policies(service: &str, admins: &[BareJid], entity: &Jid) -> bool {
    let host = service.split_once('.').map(|(_, host)| host);
    host == Some(entity.domain()) || admins.iter().any(|one| one.as_str() == entity.bare_str())
}

impl Call<'_> {
    /// Whether the owners' policies can exclude the entity from a node of this service.
    pub(crate) fn is_outsider(&self, entity: &Jid) -> bool {
        self.authority.is_standalone()
            && !is_exempt_from_policies(self.service.as_str(), &self.authority.admins, entity)
    }
}

impl Engine {
    /// Whether the owners among a node's `affiliations` exclude an outsider.
    pub(crate) async fn excludes(
        &self,
        affiliations: &[PubsubRelation],
        outsider: &BareJid,
    ) -> Result<bool, Problem> {
        let owners = affiliations
            .iter()
            .filter(|row| row.state == Affiliation::Owner.as_str());
        let owners: BTreeSet<String> = owners.map(|row| row.jid.clone()).collect();
        Ok(self.audience.owners_exclude(&owners, outsider).await?)
    }

    /// Refuses to give rights to somebody whom the requester's own policy excludes. As an owner, that person would open the node.
    pub(crate) async fn check_grant(
        &self,
        call: &Call<'_>,
        entity: &Jid,
        affiliation: Affiliation,
    ) -> Result<(), Problem> {
        let is_grant = !matches!(affiliation, Affiliation::None | Affiliation::Outcast);
        if !is_grant || !call.is_outsider(entity) {
            return Ok(());
        }
        let requester = BTreeSet::from([call.from.bare_str().to_owned()]);
        let entity = entity.bare();
        if self.audience.owners_exclude(&requester, &entity).await? {
            return Err(Problem::Forbidden);
        }
        Ok(())
    }

    /// Leaves out the addresses that the node's owners exclude. The requester's own rights have been checked before.
    pub(crate) async fn without_excluded(
        &self,
        call: &Call<'_>,
        node: &Node,
        addresses: Vec<Jid>,
    ) -> Result<Vec<Jid>, Problem> {
        let mut admitted = Vec::new();
        for jid in addresses {
            let needs_check = jid.bare_str() != call.from.bare_str() && call.is_outsider(&jid);
            if !needs_check || !self.rights(call, node, &jid).await?.is_banned() {
                admitted.push(jid);
            }
        }
        Ok(admitted)
    }

    /// The addresses in a page of recipients that the owners of the event's node exclude.
    pub(crate) async fn excluded_recipients(
        &self,
        service: &str,
        admins: &[BareJid],
        subject: &Subject,
        page: &[Recipient],
    ) -> Result<BTreeSet<String>, Problem> {
        let owners = subject.owners.iter();
        let owners: BTreeSet<String> = owners.map(|owner| owner.as_str().to_owned()).collect();
        // A policy depends only on the domain.
        let mut verdicts: HashMap<String, bool> = HashMap::new();
        let mut excluded = BTreeSet::new();
        for recipient in page {
            let Ok(jid) = Jid::parse(recipient.jid()) else {
                continue;
            };
            if is_exempt_from_policies(service, admins, &jid) {
                continue;
            }
            let known = verdicts.get(jid.domain()).copied();
            let is_excluded = if let Some(known) = known {
                known
            } else {
                let bare = jid.bare();
                let verdict = self.audience.owners_exclude(&owners, &bare).await?;
                verdicts.insert(jid.domain().to_owned(), verdict);
                verdict
            };
            if is_excluded {
                excluded.insert(recipient.jid().to_owned());
            }
        }
        Ok(excluded)
    }
}
