//! A product's backend, which calls `message-send` at any member, and repeats a request with its `Idempotency-Key` until it
//! succeeds. Every archive must have each of its messages exactly once.
//!
//! Some recipients have a sleeping phone. Such a conversation continues only when a notification has shown its last message, so
//! that no later message can hide a lost notification.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use eider_storage::{AccountId, RoomFound, Storage, Timestamp};
use raft_store::random::{Random as _, Seeded};
use serde_json::{Value, json};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::run::Options;
use super::sleepers::{self, PushService};
use super::verdict::{Verdict, bodies};
use crate::harness::{Cluster, Server};
use crate::load::server::HOST;

/// The number of senders, of recipients and of rooms.
const PARTIES: u32 = 3;
/// Shorter than a freeze, so that a request is repeated while an earlier attempt can still run.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);
const RETRY_PAUSE: Duration = Duration::from_millis(250);
/// Longer than any fault, with the recovery after it.
const ANNOUNCE_TIMEOUT: Duration = Duration::from_secs(120);
/// After the last fault, each conversation has this long to finish its last message.
const END_TIMEOUT: Duration = Duration::from_secs(180);

/// The HTTP API of all members.
struct Api {
    members: Vec<Arc<Server>>,
    token: String,
}

impl Api {
    /// Calls an operation before the first fault.
    async fn set_up(&self, name: &str, arguments: Value) -> Result<()> {
        let answer = self.members[0].api(&self.token, name, arguments).await?;
        ensure!(answer.status == 200, "{name}: {}", answer.body);
        Ok(())
    }

    async fn add_user(&self, name: &str) -> Result<String> {
        let account = format!("{name}@{HOST}");
        let new = json!({ "account": account, "password": crate::load::scram::PASSWORD });
        self.set_up("user-add", new).await.map(|()| account)
    }

    async fn add_room(&self, name: &str, owner: &str, member: &str) -> Result<String> {
        let room = format!("{name}@conference.{HOST}");
        let new = json!({
            "room": room, "owner": owner, "fields": [["membersonly", "1"]], "affiliations": [[member, "member"]],
        });
        self.set_up("room-create", new).await.map(|()| room)
    }

    /// Sends a message, and returns how often the request was repeated.
    async fn send(&self, key: &str, message: &Value, random: &Seeded) -> Result<u32> {
        let bearer = format!("Bearer {}", self.token);
        let headers = [
            ("authorization", bearer.as_str()),
            ("content-type", "application/json"),
            ("idempotency-key", key),
        ];
        let body = message.to_string();
        let mut repeats = 0;
        loop {
            let member = &self.members[random.below(self.members.len() as u64) as usize];
            let request = member.http("POST", "/api/v1/message-send", &headers, &body);
            if let Ok(Ok(answer)) = timeout(REQUEST_TIMEOUT, request).await {
                if answer.status == 200 {
                    return Ok(repeats);
                }
                let is_temporary =
                    matches!(answer.status, 503 | 504) || !answer.header("retry-after").is_empty();
                ensure!(is_temporary, "{key} failed permanently: {}", answer.body);
            }
            repeats += 1;
            sleep(RETRY_PAUSE).await;
        }
    }
}

/// The messages from one sender to a user or a room. Each is sent once the previous one has succeeded.
#[derive(Default)]
struct Conversation {
    /// `None` for the host.
    from: Option<String>,
    to: String,
    /// Whether each message must be announced to a phone.
    wakes_phone: bool,
    sent: u32,
    repeats: u32,
}

impl Conversation {
    fn new(from: Option<&str>, to: &str) -> Conversation {
        Conversation {
            from: from.map(str::to_owned),
            to: to.to_owned(),
            ..Conversation::default()
        }
    }

    fn with_phone(from: &str, to: &str) -> Conversation {
        Conversation {
            wakes_phone: true,
            ..Conversation::new(Some(from), to)
        }
    }

    /// The start of its texts, which a number follows. A text is also its request's key.
    fn prefix(&self) -> String {
        format!("{}/{}/", self.from.as_deref().unwrap_or(HOST), self.to)
    }

    async fn run(mut self, shared: Arc<Shared>, random: Seeded) -> Result<Conversation> {
        while !shared.stop.load(Ordering::Relaxed) {
            let text = format!("{}{}", self.prefix(), self.sent);
            let message = json!({ "from": self.from, "to": self.to, "body": text });
            self.repeats += shared.api.send(&text, &message, &random).await?;
            self.sent += 1;
            if self.wakes_phone {
                let announced = timeout(ANNOUNCE_TIMEOUT, shared.push.until_announced(&text)).await;
                announced.with_context(|| format!("no notification has shown {text}"))?;
            }
            sleep(Duration::from_millis(random.below(2 * shared.pause_ms + 1))).await;
        }
        Ok(self)
    }

    /// Compares the archive of `owner` with what was sent.
    async fn judge(&self, owner: &str, storage: &dyn Storage, verdict: &mut Verdict) -> Result<()> {
        let prefix = self.prefix();
        let mut counts = vec![0; self.sent as usize];
        for body in bodies(storage, archive_of(storage, owner).await?).await? {
            if let Some(number) = body.strip_prefix(&prefix) {
                counts[number.parse::<usize>()?] += 1;
            }
        }
        for (number, count) in counts.into_iter().enumerate() {
            let finding = format!("the archive of {owner} has {prefix}{number} {count} times");
            match count {
                0 => verdict.missing += verdict.report(finding),
                1 => {}
                _ => verdict.archive_duplicates += verdict.report(finding),
            }
        }
        Ok(())
    }
}

async fn archive_of(storage: &dyn Storage, jid: &str) -> Result<AccountId> {
    let (name, domain) = jid.split_once('@').context("no localpart")?;
    if let Some(account) = storage.account_id(domain, name).await? {
        return Ok(account);
    }
    match storage.room_find(domain, name, Timestamp(0)).await? {
        Some(RoomFound::Room(room, ..)) => Ok(room.id),
        _ => bail!("{jid} is gone"),
    }
}

/// What all conversations use.
struct Shared {
    api: Api,
    push: PushService,
    /// The average pause after a message.
    pause_ms: u64,
    stop: AtomicBool,
}

/// The running backend.
pub struct Backend {
    shared: Arc<Shared>,
    running: JoinSet<Result<Conversation>>,
    ended: Vec<Conversation>,
}

impl Backend {
    /// Creates its accounts and rooms, and starts sending, if the options ask for it.
    pub async fn begin(
        options: &Options,
        cluster: &Cluster,
        push: Option<PushService>,
    ) -> Result<Option<Backend>> {
        let Some(push) = push else {
            return Ok(None);
        };
        let api = Api {
            members: cluster.members.clone(),
            token: cluster.members[0].token("backend --scope all").await?,
        };
        let mut chats = Vec::new();
        for number in 0..PARTIES {
            let shop = api.add_user(&format!("shop{number}")).await?;
            let buyer = api.add_user(&format!("buyer{number}")).await?;
            let room = api
                .add_room(&format!("orders{number}"), &shop, &buyer)
                .await?;
            chats.push(Conversation::new(Some(&shop), &buyer));
            chats.push(Conversation::new(None, &buyer));
            chats.push(Conversation::new(Some(&shop), &room));

            let name = format!("sleeper{number}");
            let sleeper = api.add_user(&name).await?;
            let room = api
                .add_room(&format!("news{number}"), &shop, &sleeper)
                .await?;
            sleepers::register(&cluster.members[0], &name).await?;
            chats.push(Conversation::with_phone(&shop, &sleeper));
            chats.push(Conversation::with_phone(&buyer, &sleeper));
            chats.push(Conversation::with_phone(&shop, &room));
        }
        let shared = Arc::new(Shared {
            api,
            push,
            pause_ms: chats.len() as u64 * 1_000 / u64::from(options.rate.max(1)),
            stop: AtomicBool::new(false),
        });
        let mut running = JoinSet::new();
        for conversation in chats {
            let random = options.random(&conversation.prefix());
            running.spawn(conversation.run(shared.clone(), random));
        }
        Ok(Some(Backend {
            shared,
            running,
            ended: Vec::new(),
        }))
    }

    /// Waits until each conversation has finished its current message.
    pub async fn end(&mut self) -> Result<()> {
        self.shared.stop.store(true, Ordering::Relaxed);
        let running = std::mem::take(&mut self.running);
        let ended = timeout(END_TIMEOUT, running.join_all()).await;
        let ended = ended.context("a request of the backend never succeeds")?;
        self.ended = ended.into_iter().collect::<Result<_>>()?;
        Ok(())
    }

    /// Compares the archives with what was sent, and adds the differences to the verdict.
    pub async fn judge(&self, verdict: &mut Verdict, storage: &dyn Storage) -> Result<()> {
        let sent: u32 = self.ended.iter().map(|chat| chat.sent).sum();
        let repeats: u32 = self.ended.iter().map(|chat| chat.repeats).sum();
        println!("    the backend sent {sent} messages, and repeated a request {repeats} times");
        for chat in &self.ended {
            ensure!(chat.sent > 0, "nothing was sent to {}", chat.to);
            chat.judge(&chat.to, storage, verdict).await?;
            if let Some(from) = chat
                .from
                .as_ref()
                .filter(|_| chat.to.ends_with(&format!("@{HOST}")))
            {
                chat.judge(from, storage, verdict).await?;
            }
        }
        Ok(())
    }
}
