//! The steps of protocol scripts; `tests/scripts/README.md` says what each does.
//!
//! `who` names a client, as `account/resource`.

use super::checks;
use super::client::{Client, Received, SASL, SM, TIMEOUT, Transport};
use super::parse::Step;
use super::run::{PASSWORD, Run};
use super::xml;
use super::{component, database, elsewhere, sasl2};
use anyhow::{Context, Result, bail, ensure};
use std::time::Duration;

/// How long a client that is not logged in listens before it counts as silence.
const SILENCE: Duration = Duration::from_millis(300);

pub async fn step(run: &mut Run<'_>, step: &Step) -> Result<()> {
    let words: Vec<&str> = step.words.iter().map(String::as_str).collect();
    match words.as_slice() {
        ["account", ..] => Ok(()),
        ["friends", a, b] => make_friends(run, a, b).await,
        ["everyone", "settles"] => run.settle().await,
        ["wait", ms, "ms"] => {
            tokio::time::sleep(Duration::from_millis(ms.parse()?)).await;
            Ok(())
        }
        ["the", "server", "restarts"] => tokio::task::block_in_place(|| {
            let server = run.server();
            server.terminate()?;
            server.run()
        }),
        [
            "the",
            "server",
            "restarts",
            "after",
            "eider",
            arguments @ ..,
        ] => {
            tokio::task::block_in_place(|| run.server().terminate())?;
            command(run, arguments, &step.body, false).await?;
            tokio::task::block_in_place(|| run.server().run())
        }
        ["the", "server", "crashes"] => tokio::task::block_in_place(|| {
            run.server().kill();
            run.server().run()
        }),
        ["the", "configuration", "becomes"] => reconfigure(run, step).await,
        ["the", "server", "has", "stored"] => {
            let query = String::from_utf8(run.fill(&step.body)?)?;
            database::wait_for_row(run.servers[0], &query).await
        }
        ["the", "server", "has", "logged"] => wait_for_log_line(run, step).await,
        ["the", "server", "has", "refused", "by", limit] => expect_refusal_metric(run, limit).await,
        ["eider", "refuses", arguments @ ..] => command(run, arguments, &step.body, true).await,
        ["eider", "eventually", arguments @ ..] => wait_for_output(run, arguments, step).await,
        ["eider", arguments @ ..] => command(run, arguments, &step.body, false).await,
        [who, "has", "only", "SCRAM-SHA-1", "keys"] => {
            let user = &run.values[&format!("{who}.user")];
            database::keep_only_sha1(run.servers[0], user).await
        }
        [who, "is", "asked", "by", other] => checks::asked(run, who, other, true).await,
        [who, "is", "not", "asked", "by", other] => checks::asked(run, who, other, false).await,
        [who, action @ ..] if who.contains('/') => client_step(run, who, action, step).await,
        _ => bail!("no such step"),
    }
}

/// Merges the block into the configuration of the server, or of each member, and reloads it.
async fn reconfigure(run: &Run<'_>, step: &Step) -> Result<()> {
    let mut changes = step.body.clone();
    for (name, value) in &run.values {
        changes = changes.replace(&format!("{{{name}}}"), value);
    }
    for server in run.servers {
        server.change_config(&changes)?;
        server.command(&["reload".to_owned()], "").await?;
    }
    Ok(())
}

async fn client_step(run: &mut Run<'_>, who: &str, action: &[&str], step: &Step) -> Result<()> {
    match action {
        ["logs", "in"] => log_in(run, who, &[]).await,
        ["logs", "in", "with", options @ ..] => log_in(run, who, options).await,
        ["resumes", old] => resume(run, who, old, None).await,
        ["resumes", old, "with", "h", h] => resume(run, who, old, Some(h.parse()?)).await,
        ["authenticates", "with", how @ ..] => sasl2::authenticates(run, who, how, step).await,
        ["upgrades", "to", mechanism] => sasl2::upgrades(run, who, mechanism).await,
        ["acknowledges"] | ["stops", "acknowledging"] => {
            acknowledge(run.client(who)?, action == ["acknowledges"]).await
        }
        ["takes", "a", "connection"] => component::takes(run, who).await,
        ["connects", "as", "component"] => component::connects(run, who, &[]).await,
        ["connects", "as", "component", "with", options @ ..] => {
            component::connects(run, who, options).await
        }
        ["connects"] => elsewhere::connects(run, who, &[]).await,
        ["connects", "with", options @ ..] => elsewhere::connects(run, who, options).await,
        ["takes", "a", "stream"] => elsewhere::takes(run, who, &[], step).await,
        ["takes", "a", "stream", "with", options @ ..] => {
            elsewhere::takes(run, who, options, step).await
        }
        ["takes", "a", "header"] => {
            let features = String::from_utf8(run.fill(&step.body)?)?;
            elsewhere::takes_header(run.client(who)?, &features).await
        }
        [how @ ("answers" | "ignores"), "pings"] => {
            run.client(who)?.answers_pings = *how == "answers";
            Ok(())
        }
        ["opens"] => run.client(who)?.open().await,
        // WebSocket and BOSH connections already use TLS.
        ["starts", "tls"] if run.client(who)?.is_secure() => Ok(()),
        ["starts", "tls"] => run.client(who)?.start_tls().await,
        ["sends"] => {
            let bytes = fill_and_record(run, step, "")?;
            run.client(who)?.send(&bytes).await
        }
        ["sends", times, "times"] => {
            let mut bytes = Vec::new();
            for turn in 0..times.parse()? {
                run.values.insert("turn".to_owned(), u32::to_string(&turn));
                bytes.extend(run.fill(&step.body)?);
            }
            fill_and_record(run, step, &format!("{times} x "))?;
            run.client(who)?.send(&bytes).await
        }
        ["trickles"] => {
            let bytes = fill_and_record(run, step, "byte by byte ")?;
            run.client(who)?.trickle(&bytes).await
        }
        ["gets", what @ ..] => gets(run, who, what, step).await,
        ["finds"] => {
            for expected in run.block(step)? {
                run.expect(who, &expected, true).await?;
            }
            Ok(())
        }
        ["and", other, "share", count, "messages"] => {
            checks::share(run, [who, other], count.parse()?).await
        }
        ["has", "features"] => checks::has_features(run, who, step),
        ["has", "not", "got"] => checks::has_not_got(run, who, step).await,
        ["sees", other, "as", state @ ..] => checks::sees(run, who, other, state).await,
        ["closes"] => run.client(who)?.close().await,
        ["drops"] => cut(run, who),
        _ => bail!("no such step"),
    }
}

/// Drops the connection, and notes how many stanzas the client has handled.
fn cut(run: &mut Run<'_>, who: &str) -> Result<()> {
    let client = run.client(who)?;
    client.cut();
    let h = client.management.h.to_string();
    run.values.insert(format!("{who}.h"), h);
    Ok(())
}

/// Acknowledges what has come and answers requests from now on, or stops answering them (XEP-0198 §4).
async fn acknowledge(client: &mut Client, sends_acks: bool) -> Result<()> {
    client.management.sends_acks = sends_acks;
    if sends_acks {
        let answer = format!("<a xmlns='{SM}' h='{}'/>", client.management.h);
        client.send(answer.as_bytes()).await?;
    }
    Ok(())
}

/// Fills in a sending step's block, and records it for the report.
fn fill_and_record(run: &mut Run<'_>, step: &Step, how: &str) -> Result<Vec<u8>> {
    let bytes = run.fill(&step.body)?;
    let note = format!("{how}{}", step.body.replace('\n', ""));
    run.exchange.sent.push(note);
    Ok(bytes)
}

async fn gets(run: &mut Run<'_>, who: &str, what: &[&str], step: &Step) -> Result<()> {
    if let ["nothing" | "header" | "end" | "cut"] | ["stream", "error", _] = what {
        let outcome = gets_no_stanza(run, who, what).await;
        if outcome.is_ok() {
            run.exchange.got.push(what.join(" "));
        }
        return outcome;
    }
    match what {
        [] => {
            for expected in run.block(step)? {
                run.expect(who, &expected, false).await?;
            }
            Ok(())
        }
        ["in", "any", "order"] => {
            let wanted = run.block(step)?;
            run.expect_set(who, wanted).await
        }
        ["error", condition] => expect_error(run, who, None, condition).await,
        ["error", kind, condition] => expect_error(run, who, Some(kind), condition).await,
        ["failure", condition] => {
            let expected = format!("<failure xmlns='{SASL}'>...<{condition}/></failure>");
            run.expect(who, &xml::parse_all(&expected)?[0], false).await
        }
        ["SASL2", "failure", condition] => {
            let ns = sasl2::NS;
            let expected =
                format!("<failure xmlns='{ns}'>...<{condition} xmlns='{SASL}'/></failure>");
            run.expect(who, &xml::parse_all(&expected)?[0], false).await
        }
        _ => bail!("no such step"),
    }
}

async fn gets_no_stanza(run: &mut Run<'_>, who: &str, what: &[&str]) -> Result<()> {
    match what {
        ["nothing"] => expect_nothing(run, who).await,
        ["header"] => match run.client(who)?.read(TIMEOUT).await? {
            Received::Header(_) => Ok(()),
            other => bail!("got {other:?}"),
        },
        ["end"] => expect_close(run.client(who)?, true).await,
        ["cut"] => expect_close(run.client(who)?, false).await,
        ["stream", "error", condition] => expect_stream_error(run.client(who)?, condition).await,
        _ => bail!("no such step"),
    }
}

async fn expect_nothing(run: &mut Run<'_>, who: &str) -> Result<()> {
    run.barrier().await?;
    let client = run.client(who)?;
    if !client.bound {
        return match client.read(SILENCE).await? {
            Received::Silence => Ok(()),
            other => bail!("got {other:?}"),
        };
    }
    match client.queue.iter().find(|node| node.ns != SM) {
        None => Ok(()),
        Some(node) => bail!("got {node}"),
    }
}

/// Waits for the connection to close. If `wants_end` is set, the last data must be a single
/// `</stream:stream>`, and otherwise there must be none.
async fn expect_close(client: &mut Client, wants_end: bool) -> Result<()> {
    let mut has_end = false;
    client.bound = false;
    loop {
        match client.read(TIMEOUT).await? {
            Received::Cut => break,
            more if has_end => bail!("received after the closing tag: {more:?}"),
            Received::End => has_end = true,
            Received::Node(node) if node.is("error", xml::STREAMS) => bail!("got {node}"),
            Received::Node(node) => client.queue.push_back(node),
            other => bail!("expected the end, got {other:?}"),
        }
    }
    ensure!(
        has_end == wants_end,
        "closing tag: {has_end}, expected: {wants_end}"
    );
    Ok(())
}

/// Skips stanzas until this stream error, and then expects the stream to close.
async fn expect_stream_error(client: &mut Client, condition: &str) -> Result<()> {
    const NS: &str = "urn:ietf:params:xml:ns:xmpp-streams";
    client.bound = false;
    loop {
        let node = match client.receive(TIMEOUT).await? {
            Received::Node(node) => node,
            Received::Header(_) => continue,
            other => bail!("expected stream error {condition}, got {other:?}"),
        };
        if node.is("error", xml::STREAMS) {
            ensure!(node.child(condition, NS).is_some(), "got {node}");
            break;
        }
    }
    expect_close(client, true).await
}

/// Checks that the next stanza is this error.
async fn expect_error(
    run: &mut Run<'_>,
    who: &str,
    kind: Option<&str>,
    condition: &str,
) -> Result<()> {
    const NS: &str = "urn:ietf:params:xml:ns:xmpp-stanzas";
    let node = loop {
        match run.client(who)?.receive(TIMEOUT).await? {
            Received::Node(node) if node.ns == SM => {}
            Received::Node(node) => break node,
            other => bail!("expected error {condition}, got {other:?}"),
        }
    };
    ensure!(node.attr("type") == Some("error"), "not an error: {node}");
    let error = node
        .child("error", xml::CLIENT)
        .with_context(|| format!("got {node}"))?;
    ensure!(
        error.child(condition, NS).is_some(),
        "another error: {node}"
    );
    if kind.is_some() {
        ensure!(error.attr("type") == kind, "another type of error: {node}");
    }
    run.exchange.got.push(node.summary());
    Ok(())
}

/// The options of a login.
struct Login {
    presence: Option<String>,
    /// Whether to discard the stanzas that all clients have received by the end of the login.
    settle: bool,
    carbons: bool,
    roster: bool,
    /// Stream management: whether to request resumption, and whether to answer `<r/>`.
    management: Option<(bool, bool)>,
    direct: bool,
    sends_from: bool,
    /// The stage at which the login stops.
    until: String,
}

impl Login {
    fn parse(options: &[&str]) -> Result<Self> {
        let mut login = Self {
            presence: Some("<presence/>".to_owned()),
            settle: true,
            carbons: false,
            roster: false,
            management: None,
            direct: false,
            sends_from: false,
            until: "online".to_owned(),
        };
        let joined = options.join(" ");
        for option in joined
            .split(',')
            .map(str::trim)
            .filter(|option| !option.is_empty())
        {
            let words: Vec<&str> = option.split_whitespace().collect();
            match words.as_slice() {
                ["no", "presence"] => login.presence = None,
                ["priority", n] => {
                    login.presence = Some(format!("<presence><priority>{n}</priority></presence>"));
                }
                ["watch"] => login.settle = false,
                ["carbons"] => login.carbons = true,
                ["roster"] => login.roster = true,
                ["direct", "tls"] => login.direct = true,
                ["from"] => login.sends_from = true,
                // `silent` does not answer `<r/>`, and `plain` does not request resumption.
                ["sm"] => login.management = Some((true, true)),
                ["silent", "sm"] => login.management = Some((true, false)),
                ["plain", "sm"] => login.management = Some((false, true)),
                ["silent", "plain", "sm"] => login.management = Some((false, false)),
                ["until", level] => (*level).clone_into(&mut login.until),
                _ => bail!("no such option: {option}"),
            }
        }
        Ok(login)
    }
}

pub async fn log_in(run: &mut Run<'_>, who: &str, options: &[&str]) -> Result<()> {
    let login = Login::parse(options)?;
    let (account, resource) = who.split_once('/').context("no resource")?;
    let user = run.values[&format!("{account}.user")].clone();
    let transport = match run.transport {
        Transport::Starttls if login.direct => Transport::Direct,
        transport => transport,
    };
    let mut client = run.connect(transport, who, &user).await?;
    let outcome = negotiate(&mut client, resource, &login).await;
    run.values.insert(who.to_owned(), client.jid.clone());
    // A partial login has no ID. Keep the previous session's, which the script may still resume.
    if !client.management.id.is_empty() {
        let id = client.management.id.clone();
        run.values.insert(format!("{who}.sm"), id);
    }
    run.clients.insert(who.to_owned(), client);
    outcome?;
    if login.settle && login.until == "online" {
        run.settle().await
    } else {
        Ok(())
    }
}

async fn negotiate(client: &mut Client, resource: &str, login: &Login) -> Result<()> {
    client.sends_from = login.sends_from;
    if login.until == "connected" {
        return Ok(());
    }
    client.open().await?;
    if login.until == "opened" {
        return Ok(());
    }
    if !client.is_secure() {
        client.start_tls().await?;
    }
    if login.until == "secured" {
        return Ok(());
    }
    let password = client.password.clone();
    client.authenticate(&password).await?;
    if login.until == "authenticated" {
        return Ok(());
    }
    client.bind(resource).await?;
    if let Some((resume, sends_acks)) = login.management {
        client.enable_sm(resume, sends_acks).await?;
    }
    if login.carbons {
        client
            .ask("set", "carbons", "<enable xmlns='urn:xmpp:carbons:2'/>")
            .await?;
    }
    if login.roster {
        client
            .ask("get", "roster", "<query xmlns='jabber:iq:roster'/>")
            .await?;
    }
    if let Some(presence) = &login.presence {
        client.send(presence.as_bytes()).await?;
        let own = client.jid.clone();
        client
            .until(|node| node.name == "presence" && node.attr("from") == Some(&own))
            .await?;
    }
    Ok(())
}

/// Logs in with a new connection and takes over the session of `old` (XEP-0198 §5).
async fn resume(run: &mut Run<'_>, who: &str, old: &str, h: Option<u32>) -> Result<()> {
    let mut old_client = run.clients.remove(old).context("nothing to resume")?;
    old_client.cut();
    let (account, resource) = who.split_once('/').context("no resource")?;
    let user = run.values[&format!("{account}.user")].clone();
    let mut client = run.connect(run.transport, who, &user).await?;
    let login = Login::parse(&["until", "authenticated"])?;
    negotiate(&mut client, resource, &login).await?;
    let mut management = old_client.management.clone();
    management.h = h.unwrap_or(management.h);
    let (id, h) = (xml::escape(&management.id), management.h);
    client
        .send(format!("<resume xmlns='{SM}' previd='{id}' h='{h}'/>").as_bytes())
        .await?;
    let answer = client.until(|node| node.ns == SM).await?;
    client.jid = old_client.jid;
    client.queue.extend(old_client.queue);
    if answer.name == "resumed" {
        client.management = management;
        client.bound = true;
        let server_h = answer.attr("h").unwrap_or_default().to_owned();
        run.values.insert(format!("{who}.told"), server_h);
    }
    run.values.insert(who.to_owned(), client.jid.clone());
    run.clients.insert(who.to_owned(), client);
    ensure!(answer.name == "resumed", "not resumed: {answer}");
    Ok(())
}

/// Makes two accounts see each other's presence.
async fn make_friends(run: &mut Run<'_>, a: &str, b: &str) -> Result<()> {
    let mut pair = Vec::new();
    for name in [a, b] {
        let user = run.values[&format!("{name}.user")].clone();
        let mut client = run.connect(run.transport, name, &user).await?;
        let login = Login::parse(&["no", "presence"])?;
        negotiate(&mut client, "friends", &login).await?;
        pair.push(client);
    }
    let jids = [run.values[a].clone(), run.values[b].clone()];
    let handshake = [
        (0, "subscribe"),
        (1, "subscribed"),
        (1, "subscribe"),
        (0, "subscribed"),
    ];
    for (sender, kind) in handshake {
        let to = &jids[1 - sender];
        pair[sender]
            .send(format!("<presence type='{kind}' to='{to}'/>").as_bytes())
            .await?;
        pair[sender].barrier().await?;
        pair[1 - sender].barrier().await?;
    }
    for mut client in pair {
        client.close().await?;
    }
    Ok(())
}

/// Waits until one line in the log of a server contains every line of the block.
async fn wait_for_log_line(run: &Run<'_>, step: &Step) -> Result<()> {
    let wanted = String::from_utf8(run.fill(&step.body)?)?;
    let fits = |line: &str| wanted.lines().all(|part| line.contains(part));
    let began = std::time::Instant::now();
    while !run
        .servers
        .iter()
        .any(|server| server.log_of_run().lines().any(fits))
    {
        ensure!(began.elapsed() < TIMEOUT, "no such line in the log");
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    Ok(())
}

/// Checks that a server's metrics count a refusal by this limit.
async fn expect_refusal_metric(run: &Run<'_>, limit: &str) -> Result<()> {
    let line = format!("eider_refused_total{{limit=\"{limit}\"}} ");
    for server in run.servers {
        let metrics = server.metrics().await?;
        if metrics.lines().any(|found| found.starts_with(&line)) {
            return Ok(());
        }
    }
    bail!("nothing was refused by {limit}")
}

/// Waits until a command shows the lines of the block.
async fn wait_for_output(run: &mut Run<'_>, arguments: &[&str], step: &Step) -> Result<()> {
    let began = std::time::Instant::now();
    loop {
        let outcome = command(run, arguments, &step.body, false).await;
        if outcome.is_ok() || began.elapsed() > TIMEOUT {
            return outcome;
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

/// Runs an `eider` command, which must fail exactly if `fails` is set. Its output must contain
/// `lines`, ignoring column alignment.
async fn command(run: &mut Run<'_>, arguments: &[&str], lines: &str, fails: bool) -> Result<()> {
    let mut expanded = Vec::new();
    for argument in arguments {
        expanded.push(String::from_utf8(run.fill(argument)?)?);
    }
    let input = format!("{PASSWORD}\n");
    let output = match run.server().command(&expanded, &input).await {
        Ok(output) if fails => bail!("the command has succeeded: {output}"),
        Err(error) if fails => error.to_string(),
        output => output?,
    };
    let normalize = |text: &str| text.split_whitespace().collect::<Vec<_>>().join(" ");
    for line in lines.lines() {
        // A line with a name that is not known yet must match a whole line, from which the name takes its value.
        let Ok(expanded) = run.fill(line) else {
            let captured = output.lines().find_map(|printed| {
                let mut values = run.values.clone();
                super::pattern::fits(&normalize(line), &normalize(printed), &mut values)
                    .then_some(values)
            });
            run.values = captured.with_context(|| format!("{line} is not in {output}"))?;
            continue;
        };
        let line = normalize(&String::from_utf8(expanded)?);
        let is_printed = output
            .lines()
            .any(|printed| normalize(printed).contains(&line));
        ensure!(is_printed, "{line} is not in {output}");
    }
    Ok(())
}
