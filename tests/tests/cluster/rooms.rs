//! An occupant stays in its room when the room's move to another member goes wrong, and after a restore.

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use eider_tests::harness::Cluster;
use eider_tests::scripts::client::{Client, TIMEOUT};
use eider_tests::scripts::run::PASSWORD;
use sqlx::{Connection as _, PgConnection};

use super::homes::{pin, resume_session, users_at};
use super::{authenticated, command, log_in};

const ROOM: &str = "hall@conference.localhost";
const ROOM_HOME: usize = 0;
const OCCUPANT_HOME: usize = 1;

struct OccupiedRoom {
    occupant: Client,
    database: PgConnection,
    cluster: Cluster,
}

impl OccupiedRoom {
    async fn start() -> Result<Self> {
        let cluster = Cluster::start(2, "")?;
        pin(&cluster, ROOM, ROOM_HOME).await?;

        let users = users_at(&cluster, OCCUPANT_HOME, 1).await?;
        let member = &cluster.members[OCCUPANT_HOME];
        member.add_accounts(&users, PASSWORD).await?;
        let mut occupant = log_in(member, &users[0], PASSWORD).await?;
        let join = format!(
            "<presence to='{ROOM}/t'><x xmlns='http://jabber.org/protocol/muc'/></presence>"
        );
        occupant.send(join.as_bytes()).await?;

        let mut room = OccupiedRoom {
            occupant,
            database: PgConnection::connect(&cluster.dsn).await?,
            cluster,
        };
        room.await_row("SELECT 1 FROM room_occupant").await?;
        Ok(room)
    }

    async fn sql(&mut self, sql: &'static str) -> Result<()> {
        sqlx::raw_sql(sql).execute(&mut self.database).await?;
        Ok(())
    }

    async fn await_row(&mut self, query: &'static str) -> Result<()> {
        let began = Instant::now();
        while sqlx::query(query)
            .fetch_optional(&mut self.database)
            .await?
            .is_none()
        {
            ensure!(began.elapsed() < TIMEOUT, "no result for {query}");
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        Ok(())
    }

    /// Makes the occupant inactive, and returns a second client of its account that has joined since.
    async fn hold_back_a_presence(&mut self) -> Result<Client> {
        let inactive = b"<inactive xmlns='urn:xmpp:csi:0'/>";
        self.occupant.send(inactive).await?;
        self.occupant.barrier().await?;

        let (member, user) = (&self.cluster.members[OCCUPANT_HOME], &self.occupant.user);
        let mut second = authenticated(member, user, PASSWORD).await?;
        second.bind("second").await?;
        let join = format!(
            "<presence to='{ROOM}/u'><x xmlns='http://jabber.org/protocol/muc'/></presence>"
        );
        second.send(join.as_bytes()).await?;
        second.until(|node| node.name == "message").await?;
        Ok(second)
    }

    async fn send(&mut self, id: &str) -> Result<()> {
        let message =
            format!("<message to='{ROOM}' type='groupchat' id='{id}'><body>{id}</body></message>");
        self.occupant.send(message.as_bytes()).await
    }

    async fn expect_reply(&mut self, id: &str, kind: &str) -> Result<()> {
        let reply = self
            .occupant
            .until(|node| node.attr("id") == Some(id))
            .await?;
        ensure!(reply.attr("type") == Some(kind), "{reply}");
        Ok(())
    }
}

/// A move is also cancelled when its target fails.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_message_that_waited_for_a_cancelled_move_is_accepted() -> Result<()> {
    let mut room = OccupiedRoom::start().await?;
    let target = room.cluster.id_of(OCCUPANT_HOME).await?;

    // A closing room writes its occupants only if it has held something back from one of them.
    let _second = room.hold_back_a_presence().await?;
    // The lock stops the move after the room has closed, and before its slot has another home.
    room.sql("BEGIN; LOCK TABLE room_occupant").await?;
    let start_move = format!("cluster pin {ROOM} {target}");
    command(&room.cluster.members[ROOM_HOME], &start_move, "").await?;
    room.await_row(
        "SELECT 1 FROM pg_locks WHERE relation = 'room_occupant'::regclass AND NOT granted",
    )
    .await?;

    room.send("during").await?;
    pin(&room.cluster, ROOM, ROOM_HOME).await?;
    room.sql("COMMIT").await?;
    room.expect_reply("during", "groupchat").await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_occupant_can_write_as_soon_as_the_new_home_can_load_the_room() -> Result<()> {
    let mut room = OccupiedRoom::start().await?;

    room.sql("ALTER TABLE room_affiliation RENAME TO hidden")
        .await?;
    pin(&room.cluster, ROOM, OCCUPANT_HOME).await?;
    room.send("during").await?;
    room.expect_reply("during", "error").await?;

    room.sql("ALTER TABLE hidden RENAME TO room_affiliation")
        .await?;
    room.send("after").await?;
    room.expect_reply("after", "groupchat").await
}

/// One room has a message, and the other has an empty archive.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restore_removes_nobody_from_a_room() -> Result<()> {
    let rooms = [ROOM, "quiet@conference.localhost"];
    let message = |room: &str, id: &str| {
        format!("<message to='{room}' type='groupchat' id='{id}'><body>hi</body></message>")
    };
    let cluster = Cluster::start(1, "")?;
    let server = &cluster.members[0];
    server.add_accounts(&["anna".to_owned()], PASSWORD).await?;
    let mut anna = log_in(server, "anna", PASSWORD).await?;
    anna.enable_sm(true, true).await?;
    for room in rooms {
        command(
            server,
            &format!("room create {room} --owner anna@localhost"),
            "",
        )
        .await?;
        let join = format!(
            "<presence to='{room}/t'><x xmlns='http://jabber.org/protocol/muc'/></presence>"
        );
        anna.send(join.as_bytes()).await?;
        anna.until(|node| node.name == "message").await?;
    }
    anna.send(message(ROOM, "before").as_bytes()).await?;
    anna.until(|node| node.attr("id") == Some("before")).await?;

    server.terminate()?;
    let backup = server.directory.join("backup");
    command(server, &format!("backup {}", backup.display()), "").await?;
    let dsn = cluster.database.database("restored")?;
    server.change_config(&format!("storage.dsn = '{dsn}'"))?;
    command(server, &format!("restore --adopt {}", backup.display()), "").await?;
    server.run()?;

    let (mut anna, _) = resume_session(server, "anna", &anna).await?;
    // A client that has caught up gets its own presence, and so does one that is removed.
    for _ in rooms {
        let own = anna.until(|node| node.name == "presence").await?;
        ensure!(own.attr("type").is_none(), "{own}");
    }
    for room in rooms {
        anna.send(message(room, room).as_bytes()).await?;
        let echo = anna.until(|node| node.attr("id") == Some(room)).await?;
        ensure!(echo.attr("type") == Some("groupchat"), "{echo}");
    }
    Ok(())
}
