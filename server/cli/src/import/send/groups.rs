//! Sends shared groups. The server has a mark for each *entry* that an import has put into a group: the group itself, a member, a
//! viewer, a policy, or the room of a directory's group. An entry that has a mark and is missing was removed on Eider, and stays
//! out. `absent.rs` removes members.

use std::collections::{BTreeSet, HashMap};

use eider_admin::operations::contact_policies::{ContactPolicySet, ContactPolicyShow};
use eider_admin::operations::groups::{GroupAdd, GroupInfo, GroupSet, GroupShow};
use eider_admin::operations::import::{
    ImportDirectoryGroup, ImportGroupMark, ImportGroupMarked, ImportOutcome, ImportSkip,
    member_entry,
};
use eider_admin::protocol::{Failure, FailureKind};
use eider_import::record::{DEFAULT_POLICY, DirectoryGroup, Viewers};
use eider_import::staging::{Cursor, Staged};
use eider_import::{Kind, Owner, Record};

use super::{Sender, is_refusal, refused};

const GROUP: &str = "group";
const EVERYBODY: &str = "everybody";
const VIEWER: &str = "viewer ";

fn viewer_entries(groups: &[String], everybody: bool) -> BTreeSet<String> {
    let groups = groups.iter().map(|name| format!("{VIEWER}{name}"));
    groups
        .chain(everybody.then(|| EVERYBODY.to_owned()))
        .collect()
}

fn room_entry(room: &str) -> String {
    format!("room {room}")
}

fn policy_entry(talks_to: &str) -> String {
    format!("policy {talks_to}")
}

impl Sender<'_> {
    async fn marked(
        &self,
        host: &str,
        name: &str,
        entries: Vec<String>,
    ) -> Result<BTreeSet<String>, Failure> {
        let request = ImportGroupMarked {
            host: host.to_owned(),
            name: name.to_owned(),
            entries,
        };
        Ok(self.ask(&request).await?.into_iter().collect())
    }

    /// Creates a shared group, or adds its new members. `None` if it was imported before, and no longer exists.
    pub(super) async fn send_group(
        &self,
        host: &str,
        name: &str,
        members: &[String],
        room: Option<String>,
    ) -> Result<Option<ImportOutcome>, Failure> {
        let group = format!("{name}@{host}");
        let members = Vec::from_iter(members.iter().map(|name| format!("{name}@{host}")));
        let mut mark = ImportGroupMark {
            host: host.to_owned(),
            name: name.to_owned(),
            set: members.iter().map(|jid| member_entry(jid)).collect(),
            clear: Vec::new(),
            room: room
                .clone()
                .filter(|room| self.rooms.borrow().contains(room)),
        };
        mark.set.push(GROUP.to_owned());

        let show = GroupShow {
            group: group.clone(),
        };
        let changed = match self.ask(&show).await {
            Ok(present) => {
                // It may have other members on Eider, or have given up the room on purpose.
                if let Some(room) = room.filter(|room| present.room.as_ref() != Some(room)) {
                    warn_of_room(&group, &room, "the group exists already");
                }
                self.add_members(host, name, present, members).await
            }
            Err(failure) if failure.kind == FailureKind::NotFound => {
                let marked = self.marked(host, name, vec![GROUP.to_owned()]).await?;
                if !marked.is_empty() && !self.job.import.recreate {
                    return Ok(None);
                }
                let added = self.add_group(group, members, room).await;
                added.map(|_| ImportOutcome {
                    stored: vec![0],
                    ..ImportOutcome::default()
                })
            }
            Err(failure) => Err(failure),
        };
        match changed {
            Ok(outcome) => self.ask(&mark).await.map(|()| Some(outcome)),
            Err(failure) if is_refusal(&failure) => {
                Ok(Some(refused(format!("{name}: {}", failure.what))))
            }
            Err(failure) => Err(failure),
        }
    }

    /// Adds the members that an existing group lacks, unless they were removed on Eider.
    async fn add_members(
        &self,
        host: &str,
        name: &str,
        present: GroupInfo,
        mut members: Vec<String>,
    ) -> Result<ImportOutcome, Failure> {
        members.retain(|jid| !present.members.contains(jid));
        let entries = members.iter().map(|jid| member_entry(jid)).collect();
        let marked = self.marked(host, name, entries).await?;

        let mut outcome = ImportOutcome::default();
        let mut change = GroupSet::of(present.group);
        for jid in members {
            if marked.contains(&member_entry(&jid)) {
                let reason = format!(
                    "{jid} was removed from the group {name} on Eider, and is not added again"
                );
                outcome.notes.push(ImportSkip { index: 0, reason });
            } else {
                change.add.push(jid);
            }
        }
        if !change.add.is_empty() {
            self.ask(&change).await?;
            outcome.stored.push(0);
        }
        Ok(outcome)
    }

    /// Applies the changes on the old server to who sees a group. `names` has the imported groups by their old ids. Returns false
    /// if the server refuses that.
    pub(super) async fn show_group(
        &self,
        host: &Owner,
        name: &str,
        viewers: &Viewers,
        names: &HashMap<String, String>,
    ) -> Result<bool, Failure> {
        let group = format!("{name}@{}", host.host);
        let mut shown_to = Vec::new();
        for id in &viewers.groups {
            match names.get(id) {
                Some(name) => shown_to.push(name.clone()),
                None => crate::output::warn(format_args!(
                    "{group} is no longer shown to the group {id}, which was not imported"
                )),
            }
        }
        let wanted = viewer_entries(&shown_to, viewers.everybody);
        let show = GroupShow {
            group: group.clone(),
        };
        let present = self.ask(&show).await?;
        let before = viewer_entries(&present.shown_to, present.everybody);
        let entries = before.union(&wanted).cloned().collect();
        let marked = self.marked(&host.host, name, entries).await?;

        let is_whole = !self
            .staging
            .borrow()
            .unread_kinds(host)?
            .contains(&Kind::Group);
        let mut clear = Vec::new();
        if is_whole {
            clear.extend(marked.difference(&wanted).cloned());
        }
        let mut after = before.clone();
        after.retain(|entry| !clear.contains(entry));
        after.extend(wanted.difference(&marked).cloned());
        if after != before {
            let shown_to = after.iter().filter_map(|entry| entry.strip_prefix(VIEWER));
            let everybody = after.contains(EVERYBODY);
            let change = GroupSet {
                shown_to: Some(shown_to.map(str::to_owned).collect()),
                everybody: (everybody != present.everybody).then_some(everybody),
                ..GroupSet::of(group)
            };
            match self.ask(&change).await {
                Err(failure) if failure.kind == FailureKind::Usage => {
                    crate::output::warn(format_args!("{}: {}", change.group, failure.what));
                    return Ok(false);
                }
                result => drop(result?),
            }
        }

        let mark = ImportGroupMark {
            host: host.host.clone(),
            name: name.to_owned(),
            set: Vec::from_iter(wanted),
            clear,
            room: None,
        };
        self.ask(&mark).await.map(|()| true)
    }

    /// Sends the default contact policies of a host and its groups, which restrict the accounts that come later.
    pub(super) async fn send_default_policies(&self, host: &Staged) -> Result<(), Failure> {
        let mut cursor = Cursor::new(host, Kind::Setting..=Kind::Setting);
        while !cursor.is_done() {
            let (records, origins) = self.staging.borrow().batch(&mut cursor)?;
            for (record, origin) in records.into_iter().zip(origins) {
                let Record::Setting { name, value } = record else {
                    continue;
                };
                let group = name.strip_prefix(DEFAULT_POLICY).unwrap_or_default();
                let outcome = match self.send_policy(&host.owner.host, group, value).await {
                    Err(failure) if is_refusal(&failure) => refused(failure.what),
                    result => result?,
                };
                self.record_outcome(&host.owner, &[origin], &outcome)?;
            }
        }
        Ok(())
    }

    /// Creates a directory's group if needed, and gives it its room. `None` if it was imported before, and no longer exists.
    pub(super) async fn send_directory_group(
        &self,
        host: &str,
        group: &DirectoryGroup,
    ) -> Result<Option<ImportOutcome>, Failure> {
        let name = group.name.as_str();
        let show = GroupShow {
            group: format!("{name}@{host}"),
        };
        let was_imported = !self
            .marked(host, name, vec![GROUP.to_owned()])
            .await?
            .is_empty();
        if was_imported && !self.job.import.recreate {
            match self.ask(&show).await {
                Err(failure) if failure.kind == FailureKind::NotFound => return Ok(None),
                result => drop(result?),
            }
        }

        let create = ImportDirectoryGroup {
            host: host.to_owned(),
            name: name.to_owned(),
            entry_id: group.entry_id.clone(),
        };
        let is_created = match self.ask(&create).await {
            Err(failure) if is_refusal(&failure) => {
                return Ok(Some(refused(format!("{name}: {}", failure.what))));
            }
            result => result?,
        };
        let mut mark = ImportGroupMark {
            host: host.to_owned(),
            name: name.to_owned(),
            set: vec![GROUP.to_owned()],
            clear: Vec::new(),
            room: None,
        };
        let present = self.ask(&show).await?;
        self.follow_room(&present, group.room.as_deref(), is_created, &mut mark)
            .await?;
        self.ask(&mark).await?;
        Ok(Some(ImportOutcome {
            stored: Vec::from_iter(is_created.then_some(0)),
            ..ImportOutcome::default()
        }))
    }

    /// Gives a directory's group the room that it has on the old server, if any, and adds the change to `mark`. A change on Eider
    /// stays. The room keeps its imported members until the directory has answered.
    async fn follow_room(
        &self,
        present: &GroupInfo,
        room: Option<&str>,
        is_created: bool,
        mark: &mut ImportGroupMark,
    ) -> Result<(), Failure> {
        let wanted = room.map(room_entry);
        let current = present.room.as_deref().map(room_entry);
        let entries = current.iter().chain(&wanted).cloned().collect();
        let marked = self.marked(&mark.host, &mark.name, entries).await?;
        let warn = |reason: &str| {
            if let Some(room) = room {
                warn_of_room(&present.group, room, reason);
            }
        };

        if current != wanted {
            let is_removed =
                !is_created && wanted.as_ref().is_some_and(|entry| marked.contains(entry));
            if is_removed
                || current
                    .as_ref()
                    .is_some_and(|entry| !marked.contains(entry))
            {
                warn("its room was changed on Eider");
                return Ok(());
            }
            if room.is_some_and(|room| !self.rooms.borrow().contains(room)) {
                warn("the room was not imported");
                return Ok(());
            }
            let change = GroupSet {
                room: room.map(str::to_owned),
                no_room: room.is_none(),
                ..GroupSet::of(present.group.clone())
            };
            match self.ask(&change).await {
                Err(failure) if is_refusal(&failure) => {
                    warn(&failure.what);
                    return Ok(());
                }
                result => drop(result?),
            }
            mark.clear.extend(current);
        }
        mark.set.extend(wanted);
        Ok(())
    }

    /// Sets the default policy of the group `name`, or of the host if that is empty, unless it was set on Eider.
    async fn send_policy(
        &self,
        host: &str,
        name: &str,
        talks_to: String,
    ) -> Result<ImportOutcome, Failure> {
        let current = if name.is_empty() {
            let show = ContactPolicyShow {
                host: host.to_owned(),
            };
            Some(self.ask(&show).await?.talks_to).filter(|text| text != "everyone")
        } else {
            let show = GroupShow {
                group: format!("{name}@{host}"),
            };
            self.ask(&show).await?.talks_to
        };
        let wanted = policy_entry(&talks_to);
        let current = current.as_deref().map(policy_entry);
        let entries = current.iter().cloned().chain([wanted.clone()]).collect();
        let marked = self.marked(host, name, entries).await?;

        let mut outcome = ImportOutcome::default();
        if marked.contains(&wanted) {
            return Ok(outcome);
        }
        if current.as_ref() != Some(&wanted) {
            if current
                .as_ref()
                .is_some_and(|entry| !marked.contains(entry))
            {
                let reason = "a default contact policy was set or changed on Eider, which keeps its own version";
                return Ok(refused(reason.to_owned()));
            }
            let group = (!name.is_empty()).then(|| name.to_owned());
            let set = ContactPolicySet {
                host: host.to_owned(),
                group,
                talks_to,
            };
            self.ask(&set).await?;
            outcome.stored.push(0);
        }
        let mark = ImportGroupMark {
            host: host.to_owned(),
            name: name.to_owned(),
            set: vec![wanted],
            clear: Vec::from_iter(current),
            room: None,
        };
        self.ask(&mark).await.map(|()| outcome)
    }

    /// Creates a group. It gets its room only if that was imported too, because another room may have the same address.
    async fn add_group(
        &self,
        group: String,
        members: Vec<String>,
        room: Option<String>,
    ) -> Result<GroupInfo, Failure> {
        let mut add = GroupAdd {
            members,
            ..GroupAdd::of(group)
        };
        let Some(room) = room else {
            return self.ask(&add).await;
        };
        let mut reason = "the room was not imported".to_owned();
        if self.rooms.borrow().contains(&room) {
            add.room = Some(room.clone());
            match self.ask(&add).await {
                Err(failure) if is_refusal(&failure) => reason = failure.what,
                result => return result,
            }
        }
        warn_of_room(&add.group, &room, &reason);
        add.room = None;
        self.ask(&add).await
    }
}

fn warn_of_room(group: &str, room: &str, reason: &str) {
    crate::output::warn(format_args!(
        "{group} does not get its room {room}: {reason}; see `eider group set --room`"
    ));
}
