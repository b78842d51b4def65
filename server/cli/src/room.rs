//! `eider room`: lists, creates, changes and destroys group chat rooms (XEP-0045).

use clap::{Args, Subcommand};
use eider_admin::operations::retraction::RoomRetract;
use eider_admin::operations::rooms::{
    AffiliationInfo, MuteInfo, OccupantInfo, RoomAffiliate, RoomAffiliations, RoomCreate,
    RoomDestroy, RoomInfo, RoomList, RoomMute, RoomOccupants, RoomSet, RoomShow, RoomUnmute,
};
use eider_admin::protocol::{Failure, FailureKind};

use crate::page::Page;
use crate::request::ask;
use crate::{Global, input, output};

/// Manage group chat rooms (MUC)
#[derive(Debug, Subcommand)]
pub enum Room {
    /// List rooms, including hidden ones
    List {
        /// List only the rooms of this host
        #[arg(long)]
        host: Option<String>,
        /// List only rooms whose address begins with this text
        #[arg(long)]
        prefix: Option<String>,
        /// List only rooms in which this user is an owner, admin, member or subscriber
        #[arg(long, value_name = "JID")]
        member: Option<String>,
        /// Continue after this room name, without @ and the service
        #[arg(long, value_name = "NAME", requires = "host")]
        after: Option<String>,
        /// The maximum number of rooms to list per host
        #[arg(long)]
        limit: Option<u32>,
    },
    /// Show a room with its settings, owners, admins, members and banned users
    Show {
        /// The room, for example team@conference.example.org
        room: String,
    },
    /// List a room's owners, admins, members and banned users; `eider room affiliate` changes them
    Affiliations {
        /// The room, for example team@conference.example.org
        room: String,
        #[command(flatten)]
        page: Page,
    },
    /// List the users who are in a room now
    Occupants {
        /// The room, for example team@conference.example.org
        room: String,
        #[command(flatten)]
        page: Page,
    },
    /// Create a persistent room; by default, it is members-only and unlisted
    Create {
        /// The room, for example team@conference.example.org
        room: String,
        /// The account that will own the room
        #[arg(long)]
        owner: String,
        #[command(flatten)]
        change: Change,
    },
    /// Change a room's configuration and affiliations
    Set {
        /// The room, for example team@conference.example.org
        room: String,
        #[command(flatten)]
        others: OtherAffiliations,
        #[command(flatten)]
        change: Change,
    },
    /// Change some of a room's affiliations, and show only those
    Affiliate {
        /// The room, for example team@conference.example.org
        room: String,
        #[command(flatten)]
        others: OtherAffiliations,
        #[command(flatten)]
        members: Members,
    },
    /// Mute a user in a room, whether or not the user is a member or is in the room now
    Mute {
        /// The room, for example team@conference.example.org
        room: String,
        /// The user's real address, on any server
        jid: String,
    },
    /// End a user's mute in a room
    Unmute {
        /// The room, for example team@conference.example.org
        room: String,
        /// The user's real address, on any server
        jid: String,
    },
    /// Retract all messages that a user has sent in rooms; if it is interrupted, run it again
    Retract(Retract),
    /// Delete a room's archived messages
    ClearHistory {
        /// The room, for example team@conference.example.org
        room: String,
    },
    /// Delete a room and its archive; the name of a persistent room is reserved for 30 days
    Destroy {
        /// The room, for example team@conference.example.org
        room: String,
        /// The address of a room that occupants should join instead
        #[arg(long)]
        to: Option<String>,
        /// The reason to show to occupants
        #[arg(long)]
        reason: Option<String>,
    },
}

/// The arguments that `eider room create` and `eider room set` share.
#[derive(Debug, Args)]
pub struct Change {
    /// Fields of the room's configuration form, for example `roomname="Our team" membersonly=1`
    fields: Vec<String>,
    #[command(flatten)]
    members: Members,
    /// A JSON object of up to 2,048 bytes, which the members' conversation lists carry; {} removes it
    #[arg(long, value_name = "JSON")]
    data: Option<String>,
}

/// The affiliations that only an existing room can be given.
#[derive(Debug, Default, Args)]
pub struct OtherAffiliations {
    /// Make an account an owner
    #[arg(long, value_name = "ACCOUNT")]
    owner: Vec<String>,
    /// Remove an account's affiliation; this also lifts a ban
    #[arg(long, value_name = "ACCOUNT")]
    none: Vec<String>,
}

/// The affiliations that a new room can be given too.
#[derive(Debug, Args)]
pub struct Members {
    /// Make an account an admin
    #[arg(long, value_name = "ACCOUNT")]
    admin: Vec<String>,
    /// Make an account, or all users of a domain, a member
    #[arg(long, value_name = "JID")]
    member: Vec<String>,
    /// Ban an account or a domain
    #[arg(long, value_name = "JID")]
    outcast: Vec<String>,
    /// Subscribe the named owners, admins and members (MUC/Sub), so that they get messages without joining
    #[arg(long)]
    subscribe: bool,
}

impl Change {
    fn fields(&self) -> Result<Vec<(String, String)>, Failure> {
        self.fields.iter().map(|text| field(text)).collect()
    }
}

impl Members {
    fn affiliations(&self, others: &OtherAffiliations) -> Vec<(String, String)> {
        let mut pairs = Vec::new();
        for (affiliation, jids) in [
            ("owner", others.owner.as_slice()),
            ("admin", self.admin.as_slice()),
            ("member", self.member.as_slice()),
            ("none", others.none.as_slice()),
            ("outcast", self.outcast.as_slice()),
        ] {
            pairs.extend(jids.iter().map(|jid| (jid.clone(), affiliation.to_owned())));
        }
        pairs
    }
}

/// The arguments of `eider room retract`.
#[derive(Debug, Args)]
pub struct Retract {
    /// The user's real address, on any server; the account need not exist any more
    sender: String,
    /// Retract only in the rooms of this host
    #[arg(long)]
    host: Option<String>,
    /// The reason to show to occupants
    #[arg(long)]
    reason: Option<String>,
}

pub async fn run(global: &Global, command: Room) -> Result<(), Failure> {
    match command {
        Room::List {
            host,
            prefix,
            member,
            after,
            limit,
        } => {
            let request = RoomList {
                host,
                prefix,
                member,
                after,
                limit,
            };
            list(global, &ask(global, request).await?);
        }
        Room::Show { room } => show_all(global, &ask(global, RoomShow { room }).await?),
        Room::Affiliations { room, page } => affiliations(global, room, &page).await?,
        Room::Occupants { room, page } => occupants(global, room, &page).await?,
        Room::Create {
            room,
            owner,
            change,
        } => {
            let request = RoomCreate {
                room,
                owner,
                fields: change.fields()?,
                affiliations: change.members.affiliations(&OtherAffiliations::default()),
                subscribe: change.members.subscribe.then_some(true),
                data: input::data(change.data.as_deref())?,
            };
            show(global, &ask(global, request).await?);
        }
        Room::Set {
            room,
            others,
            change,
        } => {
            let request = RoomSet {
                room,
                fields: change.fields()?,
                affiliations: change.members.affiliations(&others),
                subscribe: change.members.subscribe.then_some(true),
                data: input::data(change.data.as_deref())?,
            };
            show(global, &ask(global, request).await?);
        }
        Room::Affiliate {
            room,
            others,
            members,
        } => affiliate(global, room, &others, &members).await?,
        Room::Mute { room, jid } => show_mute(global, &ask(global, RoomMute { room, jid }).await?),
        Room::Unmute { room, jid } => {
            show_mute(global, &ask(global, RoomUnmute { room, jid }).await?);
        }
        Room::ClearHistory { room } => crate::clear_history::room(global, room).await?,
        Room::Retract(arguments) => retract(global, arguments).await?,
        Room::Destroy { room, to, reason } => {
            let request = RoomDestroy { room, to, reason };
            let info: RoomInfo = ask(global, request).await?;
            output::result(global, &info, format_args!("{} was destroyed", info.room));
        }
    }
    Ok(())
}

/// Like `show`, with the room's settings and data.
fn show_all(global: &Global, info: &RoomInfo) {
    show(global, info);
    if global.json {
        return;
    }
    for setting in &info.settings {
        let values = setting.values.join(",");
        output::one_line(format_args!("setting  {}={values}", setting.name));
    }
    if let Some(data) = &info.data {
        output::one_line(format_args!("data     {}", serde_json::json!(data)));
    }
}

fn show_mute(global: &Global, info: &MuteInfo) {
    let state = if info.muted { "muted" } else { "not muted" };
    let summary = format!("{} is {state} in {}", info.jid, info.room);
    output::result(global, info, summary);
}

async fn retract(global: &Global, arguments: Retract) -> Result<(), Failure> {
    let request = RoomRetract {
        sender: arguments.sender,
        host: arguments.host,
        reason: arguments.reason,
    };
    let done = ask(global, request).await?;
    let summary = format!(
        "{}: messages retracted: {}; rooms: {}",
        done.sender, done.messages, done.rooms
    );
    output::result(global, &done, summary);
    Ok(())
}

async fn affiliations(global: &Global, room: String, page: &Page) -> Result<(), Failure> {
    let (after, limit) = page.request();
    let all = ask(global, RoomAffiliations { room, after, limit }).await?;
    let all = page.cut(all, "affiliations", |one| &one.jid);
    if global.json {
        all.iter().for_each(output::json);
        return Ok(());
    }
    affiliations_table(all);
    Ok(())
}

async fn affiliate(
    global: &Global,
    room: String,
    others: &OtherAffiliations,
    members: &Members,
) -> Result<(), Failure> {
    let request = RoomAffiliate {
        room,
        affiliations: members.affiliations(others),
        subscribe: members.subscribe.then_some(true),
    };
    if request.affiliations.is_empty() {
        let hint = "give --owner, --admin, --member, --none or --outcast";
        return Err(Failure::new(FailureKind::Usage, "no affiliation is named").hint(hint));
    }

    let changed = ask(global, request).await?;
    if global.json {
        output::json(&changed);
    } else {
        affiliations_table(changed.affiliations);
    }
    Ok(())
}

fn affiliations_table(all: Vec<AffiliationInfo>) {
    let row = |one: AffiliationInfo| {
        let nick = one.nick.unwrap_or_default();
        let mute = if one.muted { "muted" } else { "" };
        vec![one.jid, one.affiliation, nick, mute.to_owned()]
    };
    let rows: Vec<_> = all.into_iter().map(row).collect();
    output::table(
        &["address", "affiliation", "nickname", ""],
        &rows,
        "no affiliations",
    );
}

async fn occupants(global: &Global, room: String, page: &Page) -> Result<(), Failure> {
    let (after, limit) = page.request();
    let all = ask(global, RoomOccupants { room, after, limit }).await?;
    let all = page.cut(all, "occupants", |one| &one.nick);
    if global.json {
        all.iter().for_each(output::json);
        return Ok(());
    }
    let row = |one: OccupantInfo| vec![one.nick, one.jid, one.role, one.affiliation];
    let rows: Vec<_> = all.into_iter().map(row).collect();
    output::table(
        &["nickname", "address", "role", "affiliation"],
        &rows,
        "no occupants",
    );
    Ok(())
}

fn field(text: &str) -> Result<(String, String), Failure> {
    let parts = text.split_once('=');
    let parts = parts.map(|(name, value)| (name.to_owned(), value.to_owned()));
    parts.ok_or_else(|| {
        let what = format!("\"{text}\" is not of the form FIELD=VALUE");
        Failure::new(FailureKind::Usage, what).hint("for example, write membersonly=1")
    })
}

fn list(global: &Global, rooms: &[RoomInfo]) {
    if global.json {
        return rooms.iter().for_each(output::json);
    }
    let kind = |room: &RoomInfo| match (room.public, room.persistent) {
        (true, true) => "",
        (false, true) => "hidden",
        (true, false) => "temporary",
        (false, false) => "hidden, temporary",
    };
    let row = |room: &RoomInfo| {
        let (address, name, created) = (room.room.clone(), room.name.clone(), room.created.clone());
        vec![address, name, created, kind(room).to_owned()]
    };
    let rows: Vec<_> = rooms.iter().map(row).collect();
    output::table(&["room", "name", "created", ""], &rows, "no rooms");
}

fn show(global: &Global, info: &RoomInfo) {
    if global.json {
        return output::json(info);
    }
    output::line(format_args!("room     {}", info.room));
    output::one_line(format_args!("name     {}", info.name));
    output::line(format_args!("created  {}", info.created));
    for (what, jids) in [
        ("owners ", &info.owners),
        ("admins ", &info.admins),
        ("members", &info.members),
        ("banned ", &info.banned),
    ] {
        output::line(format_args!("{what}  {}", jids.join(", ")));
    }
}
