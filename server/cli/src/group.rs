//! `eider group`: lists and changes shared groups.

use clap::{Args, Subcommand};
use eider_admin::address::normal_form;
use eider_admin::operations::groups::{
    GroupAdd, GroupInfo, GroupList, GroupRemove, GroupSet, GroupShow, GroupSync,
};
use eider_admin::protocol::Failure;

use crate::request::ask;
use crate::{Global, output};

/// Manage shared groups, whose members are contacts of each other
#[derive(Debug, Subcommand)]
pub enum Group {
    /// List shared groups
    List {
        /// List only the groups of this host
        #[arg(long)]
        host: Option<String>,
        /// Continue after this name, without @ and the host
        #[arg(long, value_name = "NAME", requires = "host")]
        after: Option<String>,
        /// The maximum number of groups to list per host
        #[arg(long)]
        limit: Option<u32>,
    },
    /// Show a group with its members
    Show {
        /// The group's name and host, for example Sales@example.org
        group: String,
    },
    /// Create a group
    Add {
        /// The group's name and host, for example Sales@example.org
        group: String,
        /// Accounts of that host; at most 2,000
        members: Vec<String>,
        /// A room for the members, for example sales@conference.example.org; it is created if it does not exist
        #[arg(long)]
        room: Option<String>,
        /// Other groups whose members see this one, without @ and the host
        #[arg(long, value_name = "NAME", num_args = 1..)]
        shown_to: Vec<String>,
        /// Show the group to all accounts of its host
        #[arg(long)]
        everybody: bool,
    },
    /// Change the name, the members, the room or the visibility of a group
    Set(Set),
    /// Remove a group, and the contacts that only it made; its room stays
    Remove {
        /// The group's name and host, for example Sales@example.org
        group: String,
    },
    /// Read the groups from a host's directory now
    Sync {
        /// The host, for example example.org
        host: String,
    },
}

#[derive(Debug, Args)]
pub struct Set {
    /// The group's name and host, for example Sales@example.org
    group: String,
    /// Accounts that join the group
    #[arg(long, value_name = "ACCOUNT", num_args = 1..)]
    add: Vec<String>,
    /// Accounts that leave the group
    #[arg(long, value_name = "ACCOUNT", num_args = 1..)]
    remove: Vec<String>,
    /// A room for the members; it is created if it does not exist
    #[arg(long)]
    room: Option<String>,
    /// Take the members out of the group's room; the room itself stays
    #[arg(long, conflicts_with = "room")]
    no_room: bool,
    /// A new name, without @ and the host; the group keeps its room
    #[arg(long, value_name = "NAME")]
    rename: Option<String>,
    /// The other groups whose members see this one; give no name to remove them all
    #[arg(long, value_name = "NAME", num_args = 0..)]
    shown_to: Option<Vec<String>>,
    /// Show the group to all accounts of its host
    #[arg(long)]
    everybody: bool,
    /// Stop showing the group to all accounts
    #[arg(long, conflicts_with = "everybody")]
    not_everybody: bool,
}

pub async fn run(global: &Global, command: Group) -> Result<(), Failure> {
    match command {
        Group::List { host, after, limit } => {
            list(
                global,
                &ask(global, GroupList { host, after, limit }).await?,
            );
        }
        Group::Show { group } => {
            let info = ask(global, GroupShow { group }).await?;
            list(global, std::slice::from_ref(&info));
            output::remark(global, format_args!("\n{}", info.members.join("\n")));
            if !info.room_outsiders.is_empty() {
                let people = info.room_outsiders.join(", ");
                output::remark(global, format_args!("\nonly in its room: {people}"));
            }
        }
        Group::Add {
            group,
            members,
            room,
            shown_to,
            everybody,
        } => {
            let request = GroupAdd {
                group,
                members,
                room,
                shown_to,
                everybody,
            };
            list(global, &[ask(global, request).await?]);
        }
        Group::Set(set) => {
            let request = GroupSet {
                group: set.group,
                add: set.add,
                remove: set.remove,
                room: set.room,
                no_room: set.no_room,
                rename: set.rename,
                shown_to: set.shown_to,
                everybody: (set.everybody || set.not_everybody).then_some(set.everybody),
            };
            let removed = request.remove.clone();
            let info = ask(global, request).await?;
            warn_of_staying(&info, &removed);
            list(global, &[info]);
        }
        Group::Remove { group } => {
            ask(global, GroupRemove { group }).await?;
            output::remark(global, "the group was removed");
        }
        Group::Sync { host } => {
            let warnings = ask(global, GroupSync { host }).await?;
            warnings.iter().for_each(output::warn);
            output::remark(global, "the groups were read from the directory");
        }
    }
    Ok(())
}

/// Names those of the `removed` members who keep their place in the group's room.
fn warn_of_staying(info: &GroupInfo, removed: &[String]) {
    let Some(room) = &info.room else { return };
    for account in removed.iter().map(|one| normal_form(one)) {
        if info.room_outsiders.contains(&account) {
            output::warn(format_args!(
                "{account} stays in the room, as an owner or because the group did not give that membership; \
                 to end it, run: eider room set {room} --none {account}"
            ));
        }
    }
}

fn list(global: &Global, groups: &[GroupInfo]) {
    if global.json {
        return groups.iter().for_each(output::json);
    }
    let row = |one: &GroupInfo| {
        let source = if one.from_directory {
            "directory"
        } else {
            "administrator"
        };
        vec![
            one.group.clone(),
            source.to_owned(),
            one.size.to_string(),
            one.pending.to_string(),
            one.room.clone().unwrap_or_default(),
            if one.everybody {
                "everybody".to_owned()
            } else {
                one.shown_to.join(", ")
            },
            one.talks_to.clone().unwrap_or_default(),
        ]
    };
    let rows: Vec<_> = groups.iter().map(row).collect();
    output::table(
        &[
            "group",
            "managed by",
            "members",
            "pending",
            "room",
            "shown to",
            "talks to",
        ],
        &rows,
        "no shared groups",
    );
}
