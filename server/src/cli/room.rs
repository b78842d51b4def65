//! `eider room`: group chats.

use clap::Subcommand;

use super::request::ask;
use super::{Global, output};
use crate::admin::protocol::{Failure, FailureKind, Request};
use crate::admin::rooms::{RoomInfo, RoomRequest};

/// Group chats
#[derive(Debug, Subcommand)]
pub enum Room {
    /// Lists rooms, hidden ones too
    List {
        /// Of this host alone
        #[arg(long)]
        host: Option<String>,
    },
    /// Shows one room and who belongs to it
    Show {
        /// The room, as coven@conference.example.org
        room: String,
    },
    /// Makes a room that stays when everybody has left
    Create {
        /// The room
        room: String,
        /// The account that owns it
        #[arg(long)]
        owner: String,
    },
    /// Changes a room: who belongs to it, and what its owners see in its form
    Set {
        /// The room
        room: String,
        /// Fields with their values, as roomname="A Dark Cave" membersonly=1
        fields: Vec<String>,
        /// Makes an account an owner
        #[arg(long, value_name = "ACCOUNT")]
        owner: Vec<String>,
        /// Makes an account an admin
        #[arg(long, value_name = "ACCOUNT")]
        admin: Vec<String>,
        /// Makes an account, or all users of a domain, a member
        #[arg(long, value_name = "JID")]
        member: Vec<String>,
        /// Takes an account off every list
        #[arg(long, value_name = "ACCOUNT")]
        none: Vec<String>,
        /// Bans an account or a domain
        #[arg(long, value_name = "JID")]
        outcast: Vec<String>,
    },
    /// Deletes a room and its archive; the name of a persistent room is reserved for 30 days
    Destroy {
        /// The room
        room: String,
        /// Where people shall go instead
        #[arg(long)]
        to: Option<String>,
        /// What they are told
        #[arg(long)]
        reason: Option<String>,
    },
}

/// Runs the subcommand.
///
/// # Errors
/// Why it was not done.
pub async fn run(global: &Global, command: Room) -> Result<(), Failure> {
    let about = Request::Room;
    match command {
        Room::List { host } => {
            let rooms: Vec<RoomInfo> = ask(global, about(RoomRequest::List { host })).await?;
            list(global, &rooms);
        }
        Room::Show { room } => {
            let info: RoomInfo = ask(global, about(RoomRequest::Show { room })).await?;
            show(global, &info);
        }
        Room::Create { room, owner } => {
            let info: RoomInfo = ask(global, about(RoomRequest::Create { room, owner })).await?;
            show(global, &info);
        }
        Room::Set {
            room,
            fields,
            owner,
            admin,
            member,
            none,
            outcast,
        } => {
            let all = [
                ("owner", owner),
                ("admin", admin),
                ("member", member),
                ("none", none),
                ("outcast", outcast),
            ];
            let of = |(affiliation, jids): (&str, Vec<String>)| {
                let affiliation = affiliation.to_owned();
                jids.into_iter().map(move |jid| (jid, affiliation.clone()))
            };
            let request = RoomRequest::Set {
                room,
                fields: fields
                    .iter()
                    .map(|text| field(text))
                    .collect::<Result<_, _>>()?,
                affiliations: all.into_iter().flat_map(of).collect(),
            };
            let info: RoomInfo = ask(global, about(request)).await?;
            show(global, &info);
        }
        Room::Destroy { room, to, reason } => {
            let request = about(RoomRequest::Destroy { room, to, reason });
            let info: RoomInfo = ask(global, request).await?;
            match global.json {
                true => output::json(&info),
                false => output::line(format_args!("{} is no more", info.room)),
            }
        }
    }
    Ok(())
}

fn field(text: &str) -> Result<(String, String), Failure> {
    let parts = text.split_once('=');
    let parts = parts.map(|(name, value)| (name.to_owned(), value.to_owned()));
    parts.ok_or_else(|| {
        let what = format!("\"{text}\" is no field with a value");
        Failure::new(FailureKind::Usage, what).hint("write it as membersonly=1")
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
        let (address, name, made) = (room.room.clone(), room.name.clone(), room.created.clone());
        vec![address, name, made, kind(room).to_owned()]
    };
    let rows: Vec<_> = rooms.iter().map(row).collect();
    output::table(&["room", "name", "made", ""], &rows, "no rooms");
}

fn show(global: &Global, info: &RoomInfo) {
    if global.json {
        return output::json(info);
    }
    output::line(format_args!("room     {}", info.room));
    output::line(format_args!("name     {}", info.name));
    output::line(format_args!("made     {}", info.created));
    for (what, jids) in [
        ("owners ", &info.owners),
        ("admins ", &info.admins),
        ("members", &info.members),
        ("banned ", &info.banned),
    ] {
        output::line(format_args!("{what}  {}", jids.join(", ")));
    }
}
