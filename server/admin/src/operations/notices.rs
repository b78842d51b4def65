//! Operations on announcements, the message of the day and the welcome message.

use eider_core::messages::notices::Texts;
use eider_core::peers::messages;
use serde_json::{Value, json};

use super::{Context, Declaration, Entry, Operation, Placement};
use crate::protocol::{Count, Failure, FailureKind};

pub(super) const OPERATIONS: &[Entry] = &[
    Entry::of::<Announce>(),
    Entry::of::<NoticeShow>(),
    Entry::of::<MotdSet>(),
    Entry::of::<WelcomeSet>(),
];

/// The longest text, which every session of a host may get.
const TEXT_BYTES: usize = 8 * 1024;

inputs! {
    /// Sends a text to all available sessions of a host, and returns their number.
    pub struct Announce {
        /// The host.
        pub host: String,
        /// The announcement.
        pub text: String,
    }

    /// Shows a host's message of the day and welcome message.
    pub struct NoticeShow {
        /// The host.
        pub host: String,
    }

    /// Sets the message of the day and sends it to all available sessions, or deletes it.
    pub struct MotdSet {
        /// The host.
        pub host: String,
        /// The new text; without it, the message is deleted.
        pub text: Option<String>,
    }

    /// Sets or deletes the message that accounts get at their first login.
    pub struct WelcomeSet {
        /// The host.
        pub host: String,
        /// The new text; without it, the message is deleted.
        pub text: Option<String>,
    }
}

impl Operation for Announce {
    type Output = Count;
    const DECLARATION: Declaration = Declaration::changes("notices", "announce")
        .ad_hoc()
        .title("Send announcement")
        .success("The announcement was sent.");

    fn concerns(&self) -> Vec<&str> {
        vec![self.host.as_str()]
    }

    fn audit(&self) -> Value {
        json!({ "host": self.host })
    }

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        check(context, &self.host, Some(&self.text))?;
        announce(context, self.host, self.text).await
    }
}

impl Operation for NoticeShow {
    type Output = Texts;
    const DECLARATION: Declaration = Declaration::reads("notices", "notice-show").ad_hoc();

    fn concerns(&self) -> Vec<&str> {
        vec![self.host.as_str()]
    }

    fn audit(&self) -> Value {
        json!({ "host": self.host })
    }

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        context.require_host(&self.host)?;
        Ok(context.live()?.notices.of(&self.host))
    }
}

impl Operation for MotdSet {
    type Output = ();
    const DECLARATION: Declaration = Declaration::changes("notices", "motd-set")
        .on(Placement::Keeper)
        .ad_hoc()
        .title("Set message of the day")
        .success("The message of the day was changed.");

    fn concerns(&self) -> Vec<&str> {
        vec![self.host.as_str()]
    }

    fn audit(&self) -> Value {
        json!({ "host": self.host, "deleted": self.text.is_none() })
    }

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        check(context, &self.host, self.text.as_deref())?;
        let motd = self.text.clone();
        store(context, &self.host, move |texts| texts.motd = motd).await?;
        if let Some(text) = self.text {
            announce(context, self.host, text).await?;
        }
        Ok(())
    }
}

impl Operation for WelcomeSet {
    type Output = ();
    const DECLARATION: Declaration = Declaration::changes("notices", "welcome-set")
        .on(Placement::Keeper)
        .ad_hoc()
        .title("Set welcome message")
        .success("The welcome message was changed.");

    fn concerns(&self) -> Vec<&str> {
        vec![self.host.as_str()]
    }

    fn audit(&self) -> Value {
        json!({ "host": self.host, "deleted": self.text.is_none() })
    }

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        check(context, &self.host, self.text.as_deref())?;
        let welcome = self.text;
        store(context, &self.host, move |texts| texts.welcome = welcome).await
    }
}

/// Checks the host and the text, and that the server is running.
fn check(context: &Context, host: &str, text: Option<&str>) -> Result<(), Failure> {
    context.require_host(host)?;
    if text.is_some_and(|text| text.trim().is_empty() || text.len() > TEXT_BYTES) {
        let what = format!("the text must not be empty or longer than {TEXT_BYTES} bytes");
        return Err(Failure::new(FailureKind::Usage, what));
    }
    context.live()?;
    Ok(())
}

/// Sends the text to the host's available sessions on this member and on all others, and adds up their numbers.
async fn announce(context: &Context, host: String, text: String) -> Result<Count, Failure> {
    let live = context.live()?;
    let mut count = live.notices.announce(&host, &text);
    let message = messages::Announce { host, text };
    let outcomes = live.accounts.sessions.peers.ask_all_by_run(&message).await;
    count += context.answers(outcomes).await.into_iter().sum::<u64>();
    tracing::info!(host = message.host, count, "announcement sent by command");
    Ok(Count { count })
}

/// Changes a host's texts. It must run on the keeper, because the texts of all hosts are read and written as one database entry.
/// Other members are notified even after a failure, because the write may have been committed.
async fn store(
    context: &Context,
    host: &str,
    change: impl FnOnce(&mut Texts) + Send,
) -> Result<(), Failure> {
    let live = context.live()?;
    let stored = live.notices.change(host, change).await;
    let peers = &live.accounts.sessions.peers;
    let outcomes = peers.ask_all_by_run(&messages::NoticesChanged {}).await;
    // This reports the members that did not answer to the caller.
    context.answers(outcomes).await;
    Ok(stored?)
}
