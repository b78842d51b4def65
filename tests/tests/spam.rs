//! A spam wave with the default limits reaches a bounded number of people, and the commands of docs/users/spam.md clean it up.
//!
//! Accounts that have just registered themselves are *new*, and have three daily limits: the strangers per account, the messages
//! per stranger, and the strangers of all new accounts together, called the *shared limit*. Accounts from `add_accounts` are
//! trusted, and have none.
//!
//! `user list --limited-after` selects the accounts that sent text to more strangers than their own limit allows. An attempt
//! that the shared limit refuses still counts towards that own limit, so every spammer of a wave is selected.
//!
//! With `EIDER_TESTS_LONG=1`, 50 accounts send 1,000 messages each. Otherwise the wave is small, and the limits on strangers
//! are lowered to match.

use anyhow::{Result, ensure};
use eider_tests::harness::{Cluster, Kind, Server};
use eider_tests::scripts::client::{Client, TIMEOUT, Transport};
use futures_util::future::try_join_all;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};

const CONFIG: &str = "hosts = [{ name = 'localhost', registration = true }]
registration.accounts_per_address_per_hour = 0";
const PASSWORD: &str = "long-enough";
const SPAM: &str = "cheap pills";
/// The default of `spam.new_messages_per_stranger`.
const MESSAGES_PER_STRANGER: usize = 10;
/// The messages that a spammer sends before it reads the answers.
const BURST: usize = 50;

struct Wave {
    /// The number of spammers.
    accounts: usize,
    /// The number of messages that each spammer sends.
    messages: usize,
    /// The number of people that each spammer writes to in turn. Each spammer starts with a different person.
    targets: usize,
    /// The number of accounts that the spammers choose from.
    people: usize,
    /// `spam.all_new_strangers_per_day`.
    shared_limit: usize,
    config: String,
}

impl Wave {
    fn chosen() -> Wave {
        match std::env::var_os("EIDER_TESTS_LONG").is_some_and(|value| value == "1") {
            true => Wave {
                accounts: 50,
                messages: 1_000,
                targets: 50,
                people: 500,
                shared_limit: 200,
                config: CONFIG.to_owned(),
            },
            false => Wave {
                accounts: 4,
                messages: 60,
                targets: 4,
                people: 8,
                shared_limit: 5,
                config: format!(
                    "{CONFIG}\nspam = {{ new_strangers_per_day = 2, all_new_strangers_per_day = 5 }}"
                ),
            },
        }
    }

    /// Registers the spammer with this number and sends its spam. Returns the number of messages that were not refused.
    async fn send(&self, server: &Server, number: usize) -> Result<usize> {
        let mut client = register(server, &format!("spammer{number}")).await?;
        for n in 0..self.messages {
            let person = (number * self.people / self.accounts + n % self.targets) % self.people;
            say(&mut client, &format!("person{person}"), SPAM).await?;
            if n % BURST == 0 {
                client.barrier().await?;
            }
        }
        let refused = refusals(&mut client).await?;
        Ok(self.messages - refused)
    }
}

async fn log_in(server: &Server, name: &str) -> Result<Client> {
    Client::log_in(Transport::Direct, server, (name, PASSWORD), "phone").await
}

async fn register(server: &Server, name: &str) -> Result<Client> {
    let mut client = Client::connect(server, name, true).await?;
    client.open().await?;
    let query = format!(
        "<query xmlns='jabber:iq:register'><username>{name}</username><password>{PASSWORD}</password></query>"
    );
    let answer = client.ask("set", "register", &query).await?;
    ensure!(answer.summary() == "iq result", "{answer}");
    log_in(server, name).await
}

async fn say(client: &mut Client, to: &str, text: &str) -> Result<()> {
    let message = format!("<message to='{to}@localhost' type='chat'><body>{text}</body></message>");
    client.send(message.as_bytes()).await
}

/// The number of the client's messages that were refused since the last call.
async fn refusals(client: &mut Client) -> Result<usize> {
    client.barrier().await?;
    let answers = std::mem::take(&mut client.queue);
    for answer in &answers {
        ensure!(
            answer.summary() == "message error wait policy-violation",
            "{answer}"
        );
    }
    Ok(answers.len())
}

/// The spam in a person's archive, which also has the messages that wait for the next login.
async fn spam_of(server: &Server, person: usize) -> Result<usize> {
    let mut client = log_in(server, &format!("person{person}")).await?;
    let query = "<query xmlns='urn:xmpp:mam:2'><set xmlns='http://jabber.org/protocol/rsm'><max>50</max></set></query>";
    let end = client.ask("set", "archive", query).await?;
    ensure!(end.summary() == "iq result", "{end}");
    let count = client
        .queue
        .iter()
        .filter(|one| one.to_string().contains(SPAM))
        .count();
    client.close().await?;
    Ok(count)
}

async fn people_with_spam(server: &Server, people: usize) -> Result<usize> {
    let counts = stream::iter(0..people).map(|person| spam_of(server, person));
    let counts: Vec<usize> = counts.buffered(4).try_collect().await?;
    Ok(counts.into_iter().filter(|count| *count > 0).count())
}

async fn eider(server: &Server, command: &str, input: &str) -> Result<String> {
    let arguments: Vec<String> = command.split(' ').map(str::to_owned).collect();
    server.command(&arguments, input).await
}

/// Checks the other filters of `user list`, and that `user disable -` also reads addresses from standard input.
async fn select_and_disable(server: &Server) -> Result<()> {
    for (filter, expected) in [
        ("--created-after 1d --source local", "newcomer@localhost\n"),
        ("--created-before 1d", ""),
        ("--login-before 1d", ""),
        ("--source ldap", ""),
    ] {
        let list = format!("user list --prefix newcomer {filter} --names");
        assert_eq!(eider(server, &list, "").await?, expected, "{filter}");
    }
    let names = "friend@localhost\nnewcomer@localhost\n";
    eider(server, "user disable -", names).await?;
    let list = "user list --disabled-by administrator --names";
    assert_eq!(eider(server, list, "").await?, names);
    Ok(())
}

/// Sends the wave and cleans it up. The steps are spread over `servers`, to show that the limits hold across a cluster.
async fn run(wave: &Wave, servers: &[&Server]) -> Result<()> {
    let server = |n: usize| servers[n % servers.len()];
    let mut people = Vec::from_iter((0..wave.people).map(|n| format!("person{n}")));
    people.push("friend".to_owned());
    server(0).add_accounts(&people, PASSWORD).await?;
    let mut newcomer = register(server(1), "newcomer").await?;

    let spammers = (0..wave.accounts).map(|n| wave.send(server(n), n));
    let accepted: usize = try_join_all(spammers).await?.into_iter().sum();
    let reached = people_with_spam(server(2), wave.people).await?;
    let sent = wave.accounts * wave.messages;
    println!(
        "{accepted} of {sent} messages were accepted, for {reached} of {} people",
        wave.people
    );
    // The shared limit counts pairs of a spammer and a person, and each pair uses up its messages. Several spammers can write
    // to the same person, so fewer people may be reached.
    assert_eq!(accepted, wave.shared_limit * MESSAGES_PER_STRANGER);
    assert!((1..=wave.shared_limit).contains(&reached), "{reached}");
    say(&mut newcomer, "friend", "hello").await?;
    assert_eq!(refusals(&mut newcomer).await?, 1);

    // The login is recorded in the background.
    let recorded = async {
        let list = "user list --prefix newcomer --login-after 1d --names";
        while eider(server(0), list, "").await?.is_empty() {
            tokio::time::sleep(TIMEOUT / 100).await;
        }
        anyhow::Ok(())
    };
    tokio::time::timeout(TIMEOUT, recorded).await??;

    // Without `--names` the list is a table, whose lines are not addresses. `user remove` must refuse it as a whole.
    let table = eider(server(0), "user list --limited-after 1d", "").await?;
    let refused = eider(server(0), "user remove --retract -", &table).await;
    assert!(refused.is_err_and(|error| error.to_string().contains("nothing was changed")));
    let names = eider(server(0), "user list --limited-after 1d --names", "").await?;
    assert_eq!(names.lines().count(), wave.accounts, "{names}");
    eider(server(1), "user remove --retract -", &names).await?;

    assert_eq!(
        eider(server(2), "user list --prefix spammer --names", "").await?,
        ""
    );
    // The removal has withdrawn the undelivered spam and freed the shared limit, which refused the newcomer's message above.
    assert_eq!(people_with_spam(server(0), wave.people).await?, 0);
    say(&mut newcomer, "friend", "hello").await?;
    assert_eq!(refusals(&mut newcomer).await?, 0);
    select_and_disable(server(1)).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_wave_is_bounded_and_cleaned_up_on_one_server() -> Result<()> {
    let wave = Wave::chosen();
    let server = Server::start(Kind::Eider, &wave.config)?;
    run(&wave, &[&server]).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_wave_is_bounded_and_cleaned_up_on_three_members() -> Result<()> {
    let wave = Wave::chosen();
    let cluster = Cluster::start(3, &wave.config)?;
    cluster.await_balanced()?;
    let members: Vec<&Server> = cluster.members.iter().map(|member| &**member).collect();
    run(&wave, &members).await
}

#[tokio::test]
async fn honest_newcomers_are_neither_silenced_nor_selected() -> Result<()> {
    let limits = "spam = { new_strangers_per_day = 2, all_new_strangers_per_day = 2 }";
    let server = Server::start(Kind::Eider, &format!("{CONFIG}\n{limits}"))?;
    let people = ["bert", "carl", "dora"].map(str::to_owned);
    server.add_accounts(&people, PASSWORD).await?;
    // Addresses without an account count towards the sender's own limit, which the third exceeds, but not towards the shared
    // one.
    let mut guesser = register(&server, "guesser").await?;
    for name in ["nobody1", "nobody2", "nobody3"] {
        say(&mut guesser, name, SPAM).await?;
    }
    guesser.barrier().await?;

    // Anna exceeds the messages per stranger, and then her own limit with a contact request to a third person. Neither selects
    // her as a spammer, because the first concerns only one person and the second has no text.
    let mut anna = register(&server, "anna").await?;
    for _ in 0..=MESSAGES_PER_STRANGER {
        say(&mut anna, "bert", "hello").await?;
    }
    assert_eq!(refusals(&mut anna).await?, 1);
    for name in &people {
        let request = format!("<presence type='subscribe' to='{name}@localhost' id='{name}'/>");
        anna.send(request.as_bytes()).await?;
    }
    let refusal = anna
        .until(|node| node.attr("type") == Some("error"))
        .await?;
    assert_eq!(refusal.attr("id"), Some("dora"));
    let selected = eider(&server, "user list --limited-after 1d --names", "").await?;
    assert_eq!(selected, "guesser@localhost\n");

    // Anna's two strangers have used up the shared limit. `check` reports that, and so does the log at the next refusal.
    let shares = server.json_rows(&["user", "strangers", "localhost"])?;
    assert_eq!(
        shares,
        [serde_json::json!({ "account": "anna@localhost", "strangers": 2 })]
    );
    let findings = server.json_rows(&["check", "--no-dns"])?;
    ensure!(findings.iter().any(|one| one["id"] == "spam-shared-limit"));
    say(&mut register(&server, "late").await?, "bert", "hello").await?;
    crate::commands::logged(&server, "used up spam.all_new_strangers_per_day", 1).await
}
