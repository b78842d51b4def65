//! The shared groups of one host in memory, and the contacts that they give each account.
//!
//! These contacts are not stored in rosters, which would take a row for each pair. They are added whenever a roster is read.
//!
//! An account that sees a group has a `to` subscription with each person in it, who in turn has a `from` subscription. Only `to`
//! lists a contact in the roster. An item that clients do not see is *hidden*.
//!
//! Version 0.1 did store shared contacts in rosters. `own_item` reduces such an item to the user's own part, or to `None` if
//! nothing remains, and returns any other item unchanged.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::{Arc, OnceLock};

use eider_base::tasks;
use eider_storage::{
    AccountId, ContactPolicy, Error, GroupPerson, RosterItem, SharedGroup, Storage, Subscription,
};
use eider_xmpp::jid::BareJid;

use super::contacts::{Contact, state_of};
use super::legacy_shared_items::own_item;
use super::stored_state;
use super::subscription::State;
use crate::account::profile::without_bidi_controls;
use crate::account::user_search::name_on_card;

/// The most accounts outside all groups that see a group which is shown to everybody.
pub const VIEWERS_MAX: u32 = 20_000;

/// An unchanging copy of a host's groups.
#[derive(Debug, Default)]
pub struct HostGroups {
    /// The host's default contact policy.
    pub(crate) policy: ContactPolicy,
    /// The groups, without their members.
    groups: Vec<Arc<SharedGroup>>,
    /// In the order of their JIDs.
    people: Vec<Person>,
    circles: Vec<Circle>,
}

#[derive(Debug)]
struct Person {
    id: AccountId,
    jid: BareJid,
    name: Option<String>,
    /// A disabled account stays in its groups, but is nobody's shared contact.
    is_disabled: bool,
    /// The index of the person's circle in `HostGroups::circles`.
    circle: usize,
    /// The person as a [`Contact`] in each subscription state that a shared contact can have, so that all rosters can borrow
    /// them. Groups give `Both`, `To` or `From`. `From` becomes `FromPendingOut` while the account's own request to the person is
    /// unanswered.
    contacts: [Contact; 4],
}

/// A *circle*: the people who are in exactly the same groups, and therefore have the same contacts.
#[derive(Debug, Default)]
struct Circle {
    groups: Vec<Arc<SharedGroup>>,
    /// The same groups, as a set.
    own: GroupSet,
    /// The groups whose members this circle sees.
    visible: GroupSet,
    /// The index of each contact in `people`, and the subscriptions with it.
    shared_contacts: OnceLock<Box<[(u32, State)]>>,
    digest: OnceLock<u64>,
}

impl Circle {
    /// The names of the groups of `other` that this circle sees.
    fn sees<'a>(&'a self, other: &'a Circle) -> impl Iterator<Item = &'a String> {
        let all = other.own.indexes().zip(&other.groups);
        all.filter(|(index, _)| self.visible.contains(*index))
            .map(|(_, group)| &group.name)
    }

    fn state_with(&self, other: &Circle) -> State {
        let to = self.visible.overlaps(&other.own);
        let from = other.visible.overlaps(&self.own);
        State::new(to, from, false, false)
    }
}

/// Groups of one host, with a bit for each index in [`HostGroups::groups`]. A person can be in a thousand groups, each shown to a
/// thousand others, so comparing lists of names would take too long.
#[derive(Debug, Clone, Default)]
struct GroupSet(Vec<u64>);

impl GroupSet {
    fn insert(&mut self, index: usize) {
        self.0.resize(self.0.len().max(index / 64 + 1), 0);
        self.0[index / 64] |= 1 << (index % 64);
    }

    fn add_all(&mut self, other: &GroupSet) {
        self.0.resize(self.0.len().max(other.0.len()), 0);
        for (word, added) in self.0.iter_mut().zip(&other.0) {
            *word |= added;
        }
    }

    fn contains(&self, index: usize) -> bool {
        let word = self.0.get(index / 64);
        word.is_some_and(|word| word & (1 << (index % 64)) != 0)
    }

    fn overlaps(&self, other: &GroupSet) -> bool {
        self.0.iter().zip(&other.0).any(|(a, b)| a & b != 0)
    }

    /// In ascending order.
    fn indexes(&self) -> impl Iterator<Item = usize> {
        let words = self.0.iter().enumerate().filter(|(_, word)| **word != 0);
        let candidates = words.flat_map(|(at, _)| at * 64..(at + 1) * 64);
        candidates.filter(|index| self.contains(*index))
    }
}

/// Which groups the members of each group see.
struct Visibility {
    for_everybody: GroupSet,
    /// By the index of the group whose members are looking.
    for_members_of: Vec<GroupSet>,
}

impl Visibility {
    fn new(groups: &[Arc<SharedGroup>]) -> Visibility {
        let indexes: HashMap<&String, usize> =
            groups.iter().map(|group| &group.name).zip(0..).collect();
        let mut visibility = Visibility {
            for_everybody: GroupSet::default(),
            for_members_of: vec![GroupSet::default(); groups.len()],
        };
        for (index, group) in groups.iter().enumerate() {
            if group.everybody {
                visibility.for_everybody.insert(index);
            }
            visibility.for_members_of[index].insert(index);
            for viewer in group.shown_to.iter().filter_map(|name| indexes.get(name)) {
                visibility.for_members_of[*viewer].insert(index);
            }
        }
        visibility
    }

    /// The circle of the people who are in the groups with these ascending indexes.
    fn circle(&self, indexes: &[usize], groups: &[Arc<SharedGroup>]) -> Circle {
        let mut circle = Circle {
            visible: self.for_everybody.clone(),
            ..Circle::default()
        };
        for &index in indexes {
            circle.groups.push(groups[index].clone());
            circle.own.insert(index);
            circle.visible.add_all(&self.for_members_of[index]);
        }
        circle
    }
}

impl HostGroups {
    /// Reads a host's groups.
    ///
    /// # Errors
    /// If the database fails.
    pub async fn load(storage: &dyn Storage, host: &str) -> Result<Arc<HostGroups>, Error> {
        let groups = storage.group_list(host, "", u32::MAX).await?;
        // Accounts outside all groups are read only if they see a group.
        let others_max = if groups.iter().any(|group| group.everybody) {
            VIEWERS_MAX
        } else {
            0
        };
        let people = storage.group_people(host, others_max).await?;
        let policy = storage.host_policy(host).await?;
        let host = host.to_owned();
        let all = tasks::compute(move || HostGroups::new(&host, groups, people)).await;
        Ok(Arc::new(HostGroups { policy, ..all }))
    }

    fn new(host: &str, mut groups: Vec<SharedGroup>, people: Vec<GroupPerson>) -> HostGroups {
        let mut memberships = HashMap::<String, Vec<usize>>::new();
        for (index, group) in groups.iter_mut().enumerate() {
            // This count of members who still await a change must not make `differences` report the group as changed.
            group.pending = 0;
            for member in std::mem::take(&mut group.members) {
                memberships.entry(member).or_default().push(index);
            }
        }
        let groups = Vec::from_iter(groups.into_iter().map(Arc::new));
        let visibility = Visibility::new(&groups);
        let mut circles = HashMap::<Vec<usize>, usize>::new();
        let mut all = HostGroups {
            groups,
            ..HostGroups::default()
        };
        for GroupPerson {
            id,
            localpart,
            name,
            card,
            is_disabled,
        } in people
        {
            let Ok(jid) = BareJid::new(Some(localpart.as_str()), host) else {
                continue;
            };
            let own = memberships.remove(&localpart).unwrap_or_default();
            let circle = *circles.entry(own).or_insert_with_key(|own| {
                all.circles.push(visibility.circle(own, &all.groups));
                all.circles.len() - 1
            });
            let states = [State::Both, State::To, State::From, State::FromPendingOut];
            let contacts = states.map(|state| Contact {
                jid: jid.clone(),
                state,
                groups: Arc::default(),
            });
            all.people.push(Person {
                id,
                jid,
                // The name in the profile, or else the one in the account's entry in the user search (`card`).
                name: name
                    .or_else(|| name_on_card(&card))
                    .map(without_bidi_controls),
                is_disabled,
                circle,
                contacts,
            });
        }
        all.people
            .sort_unstable_by(|a, b| a.jid.as_str().cmp(b.jid.as_str()));
        all
    }

    fn position(&self, jid: &str) -> Option<usize> {
        self.people
            .binary_search_by(|person| person.jid.as_str().cmp(jid))
            .ok()
    }

    /// The shared contacts of the account with this bare JID. `None` if no group concerns it.
    pub fn view(self: &Arc<Self>, jid: &str) -> Option<View> {
        Some(View {
            person: self.position(jid)?,
            host: self.clone(),
        })
    }

    pub(super) fn views(self: &Arc<Self>) -> impl Iterator<Item = (AccountId, View)> {
        let people = self.people.iter().enumerate();
        people.map(move |(person, one)| {
            (
                one.id,
                View {
                    person,
                    host: self.clone(),
                },
            )
        })
    }

    /// The name under which an account is listed.
    pub fn name_of(&self, jid: &str) -> Option<&str> {
        self.people[self.position(jid)?].name.as_deref()
    }

    /// Whether the group with this name comes from the host's account source.
    pub fn is_from_directory(&self, name: &str) -> bool {
        let mut groups = self.groups.iter();
        groups.any(|group| group.from_directory && group.name == name)
    }

    fn is_disabled(&self, jid: &str) -> bool {
        self.position(jid)
            .is_some_and(|at| self.people[at].is_disabled)
    }

    /// The groups of an account, without their members.
    pub(crate) fn groups_of(&self, jid: &str) -> Option<&[Arc<SharedGroup>]> {
        Some(
            self.circles[self.people[self.position(jid)?].circle]
                .groups
                .as_slice(),
        )
    }

    pub(super) fn has_group_for_everybody(&self) -> bool {
        self.groups.iter().any(|group| group.everybody)
    }

    /// The JIDs of the people whose name, status or groups are different in `other`.
    pub(crate) fn differences(&self, other: &HostGroups) -> BTreeSet<String> {
        let theirs: HashMap<&String, &Arc<SharedGroup>> = other
            .groups
            .iter()
            .map(|group| (&group.name, group))
            .collect();
        let unchanged: HashSet<&String> = self
            .groups
            .iter()
            .filter(|group| theirs.get(&group.name) == Some(group))
            .map(|group| &group.name)
            .collect();
        let is_same =
            |a: &SharedGroup, b: &SharedGroup| a.name == b.name && unchanged.contains(&a.name);
        let differs = |jid: &&str| match self.groups_of(jid).zip(other.groups_of(jid)) {
            Some((own, their)) if own.len() == their.len() => {
                self.name_of(jid) != other.name_of(jid)
                    || self.is_disabled(jid) != other.is_disabled(jid)
                    || !own.iter().zip(their).all(|(a, b)| is_same(a, b))
            }
            _ => true,
        };
        let people = self.people.iter().chain(&other.people);
        let all = people.map(|person| person.jid.as_str());
        all.filter(differs).map(str::to_owned).collect()
    }
}

/// The contacts that shared groups give one account.
#[derive(Debug, Clone)]
pub struct View {
    host: Arc<HostGroups>,
    /// The index of the account in `host.people`.
    person: usize,
}

impl View {
    pub(crate) fn account(&self) -> AccountId {
        self.host.people[self.person].id
    }

    /// The name under which others see the account.
    pub fn name(&self) -> Option<&str> {
        self.host.people[self.person].name.as_deref()
    }

    /// Whether an older account is listed under the same name.
    pub fn has_older_namesake(&self) -> bool {
        let own = &self.host.people[self.person];
        self.host
            .people
            .iter()
            .any(|person| person.id.0 < own.id.0 && person.name == own.name)
    }

    fn circle(&self) -> &Circle {
        &self.host.circles[self.host.people[self.person].circle]
    }

    fn shared_contacts(&self) -> &[(u32, State)] {
        let own = self.circle();
        own.shared_contacts.get_or_init(|| {
            let states =
                Vec::from_iter(self.host.circles.iter().map(|other| own.state_with(other)));
            let enabled = (0..)
                .zip(&self.host.people)
                .filter(|(_, person)| !person.is_disabled);
            let all = enabled.map(|(index, person)| (index, states[person.circle]));
            all.filter(|(_, state)| *state != State::None).collect()
        })
    }

    /// `None` for the account itself. The list of contacts belongs to its whole circle, and so can include it.
    fn other_person(&self, &(index, state): &(u32, State)) -> Option<(&Person, State)> {
        (index as usize != self.person).then(|| (&self.host.people[index as usize], state))
    }

    fn find_shared(&self, jid: &str) -> Option<(&Person, State)> {
        let (shared_contacts, people) = (self.shared_contacts(), &self.host.people);
        let at = shared_contacts
            .binary_search_by(|(index, _)| people[*index as usize].jid.as_str().cmp(jid));
        self.other_person(&shared_contacts[at.ok()?])
    }

    /// The subscriptions with `jid` that come from groups.
    pub(crate) fn state(&self, jid: &str) -> State {
        self.find_shared(jid)
            .map_or(State::None, |(_, state)| state)
    }

    /// The names of the groups under which `jid` is listed.
    pub(super) fn labels(&self, jid: &str) -> impl Iterator<Item = &String> {
        let person = self.find_shared(jid).into_iter();
        person.flat_map(move |(person, _)| self.circle().sees(&self.host.circles[person.circle]))
    }

    /// The names of the groups on which the subscriptions with `jid` rest: those of either person that the other sees, and those
    /// to which they are shown.
    pub fn groups_behind(&self, jid: &str) -> Vec<&str> {
        let Some((person, _)) = self.find_shared(jid) else {
            return Vec::new();
        };

        let (own, other) = (self.circle(), &self.host.circles[person.circle]);
        let mut names = Vec::new();
        for (viewer, seen) in [(own, other), (other, own)] {
            let all = seen.own.indexes().zip(&seen.groups);
            for (_, group) in all.filter(|(index, _)| viewer.visible.contains(*index)) {
                names.push(group.name.as_str());
                let viewing = viewer.groups.iter().map(|one| &one.name);
                let viewing = viewing.filter(|name| group.shown_to.contains(name));
                names.extend(viewing.map(String::as_str));
            }
        }
        names.sort_unstable();
        names.dedup();
        names
    }

    /// A shared contact, with whom the account itself has the subscriptions `own`.
    pub(super) fn contact(&self, jid: &str, own: State) -> Option<&Contact> {
        let (person, shared) = self.find_shared(jid)?;
        person
            .contacts
            .iter()
            .find(|contact| contact.state == union(own, shared))
    }

    /// All shared contacts, without the account's own subscriptions.
    pub(crate) fn contacts(&self) -> impl Iterator<Item = &Contact> {
        let people = self
            .shared_contacts()
            .iter()
            .filter_map(move |link| self.other_person(link));
        people.filter_map(|(person, state)| {
            person
                .contacts
                .iter()
                .find(|contact| contact.state == state)
        })
    }

    /// A hash of the shared contacts, for the roster's version.
    pub(super) fn digest(&self) -> u64 {
        let own = self.circle();
        *own.digest.get_or_init(|| {
            let mut hasher = DefaultHasher::new();
            for (index, state) in self.shared_contacts() {
                let person = &self.host.people[*index as usize];
                (person.jid.as_str(), &person.name, state).hash(&mut hasher);
                own.sees(&self.host.circles[person.circle])
                    .for_each(|name| name.hash(&mut hasher));
            }
            hasher.finish()
        })
    }
}

/// Adds the subscriptions that come from groups to an account's own state.
pub(super) fn union(own: State, shared: State) -> State {
    State::new(
        own.to() || shared.to(),
        own.from() || shared.from(),
        own.pending_out(),
        own.pending_in(),
    )
}

/// The item for `jid` as clients see it. It is hidden if neither the user nor a group lists the contact.
pub(crate) fn merged_item(
    view: Option<&View>,
    jid: &str,
    stored: Option<RosterItem>,
) -> RosterItem {
    let absent = || RosterItem {
        jid: jid.to_owned(),
        hidden: true,
        ..RosterItem::default()
    };
    let mut item = stored.and_then(own_item).unwrap_or_else(absent);
    let Some((view, (person, shared))) = view.and_then(|view| Some((view, view.find_shared(jid)?)))
    else {
        return item;
    };
    let state = union(state_of(&item, false), shared);
    (item.subscription, item.ask) = (stored_state(state), state.pending_out());
    // A hidden item becomes visible if a group lets the account see the contact.
    item.hidden &= !shared.to();
    item.name = item.name.or_else(|| person.name.clone());
    let own_groups = item.groups.len();
    for label in view.circle().sees(&view.host.circles[person.circle]) {
        if !item.groups[..own_groups].contains(label) {
            item.groups.push(label.clone());
        }
    }
    item
}

/// A whole roster as clients see it, in JID order. Shared contacts are added until it has `items_max` items.
pub fn merged_roster(
    view: Option<&View>,
    stored: Vec<RosterItem>,
    items_max: u32,
) -> Vec<RosterItem> {
    let own = stored.into_iter().filter_map(own_item);
    let mut items: BTreeMap<String, Option<RosterItem>> =
        own.map(|item| (item.jid.clone(), Some(item))).collect();
    for contact in view.into_iter().flat_map(View::contacts) {
        if contact.state.to() && items.len() < items_max as usize {
            items.entry(contact.jid.as_str().to_owned()).or_default();
        }
    }
    let merged = items
        .into_iter()
        .map(|(jid, stored)| merged_item(view, &jid, stored));
    merged.filter(|item| !item.hidden).collect()
}

/// Reads a [`merged_roster`] from the database alone.
///
/// # Errors
/// If the database fails.
pub async fn read_roster(
    storage: &dyn Storage,
    account: &str,
    id: AccountId,
    items_max: u32,
) -> Result<Vec<RosterItem>, Error> {
    let host = account.rsplit('@').next().unwrap_or_default();
    let view = HostGroups::load(storage, host).await?.view(account);
    let stored = storage.roster_items(id).await?.items;
    Ok(merged_roster(view.as_ref(), stored, items_max))
}

/// Removes what a client has only repeated from a shared contact, so that the item follows later changes of the group.
pub(super) fn keep_own_part(view: &View, before: Option<RosterItem>, item: &mut RosterItem) {
    let (shared, own) = (
        merged_item(Some(view), &item.jid, None),
        merged_item(None, &item.jid, before),
    );
    item.name
        .take_if(|name| shared.name.as_ref() == Some(&*name));
    item.groups
        .retain(|name| own.groups.contains(name) || !shared.groups.contains(name));
    let is_empty =
        item.name.is_none() && item.groups.is_empty() && item.subscription == Subscription::None;
    // If the user has added nothing of her own to a contact that only a group lists, the stored item stays hidden. The contact
    // then leaves the roster with the group.
    item.hidden = is_empty && own.hidden && !shared.hidden;
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A thousand groups that are each shown to a thousand others. Person N is in all groups but group N.
    fn crowded_host() -> Arc<HostGroups> {
        let people = Vec::from_iter((0..300).map(|number| GroupPerson {
            id: AccountId(number),
            localpart: format!("p{number}"),
            name: None,
            card: Vec::new(),
            is_disabled: false,
        }));
        let others = Vec::from_iter((0..1_000).map(|number| format!("other{number}")));
        let group = |number: i64| SharedGroup {
            name: format!("g{number}"),
            shown_to: others.clone(),
            members: people
                .iter()
                .filter(|person| person.id.0 != number)
                .map(|person| person.localpart.clone())
                .collect(),
            ..SharedGroup::default()
        };
        let groups = (0..1_000).map(group).collect();
        Arc::new(HostGroups::new("h", groups, people))
    }

    /// Comparing the groups' names would take 10^11 steps.
    #[test]
    fn a_roster_is_computed_with_the_most_groups_and_viewers() {
        let host = crowded_host();
        let roster = merged_roster(host.view("p0@h").as_ref(), Vec::new(), 1_000);
        assert_eq!(roster.len(), 299);
        assert!(roster.iter().all(|item| item.groups.len() == 998));
        assert!(host.differences(&crowded_host()).is_empty());
    }
}
