//! The first screen of an app: one request for the conversation list (XEP-0430), beside the 701 requests that it replaces.

use anyhow::{Context, Result, ensure};

use super::actions::{BODY, MUC, expect, mam_query, ping, send};
use super::history::{APP_ROOMS, app_contact, app_room, jid};
use super::{Cost, History, Service, Setup, TIMEOUT, WARM_UP};
use crate::load::client::{Features, shown};
use crate::load::connection::Connection;
use crate::load::postgres::SETTINGS;
use crate::load::scanner::attribute;
use crate::load::scenario::{Run, failed};
use crate::load::server::Kind;

const CHATS: u32 = 200;
const INBOX: &str = "<iq type='get' id='i'><inbox xmlns='urn:xmpp:inbox:1'>\
    <set xmlns='http://jabber.org/protocol/rsm'><max>30</max></set></inbox></iq>";
const VISITS: u32 = 30;

/// Requests the first 30 conversations, and returns the number of all.
async fn inbox(client: &mut Connection) -> Result<u32> {
    client.push_stanza(INBOX);
    let end = expect(client, "<fin").await?;
    Ok(attribute(&end, "total")
        .with_context(|| shown(&end))?
        .parse()?)
}

/// Requests the roster, joins each room, and reads the latest message and a count of each conversation, in batches.
async fn separate_requests(client: &mut Connection) -> Result<()> {
    let mut requests = vec![(
        "<iq type='get' id='r'><query xmlns='jabber:iq:roster'/></iq>".to_owned(),
        "<iq",
    )];
    let join = format!("<x xmlns='{MUC}'><history maxstanzas='0'/></x>");
    for room in (0..APP_ROOMS).map(app_room) {
        requests.push((
            format!("<presence to='{room}/user'>{join}</presence>"),
            "<subject",
        ));
    }
    let chats = (0..CHATS).map(|number| (jid(0), Some(app_contact(number))));
    for (archive, with) in chats.chain((0..APP_ROOMS).map(|number| (app_room(number), None))) {
        for paging in ["<max>1</max><before/>", "<max>0</max>"] {
            let field = with.as_deref().map(|with| ("with", with));
            requests.push((mam_query(&archive, field, paging), "<fin"));
        }
    }
    for batch in requests
        .chunk_by(|a, b| a.1 == b.1)
        .flat_map(|alike| alike.chunks(50))
    {
        for (request, _) in batch {
            client.push_stanza(request);
        }
        for (_, answer) in batch {
            expect(client, answer).await?;
        }
    }
    Ok(())
}

/// The costs of the first visit, of a visit after three new messages, and of the separate requests.
async fn visit(service: &Service) -> Result<[Cost; 3]> {
    let (clients, mut costs) = (&service.clients[0], <[Cost; 3]>::default());
    let (mut user, mut contact) = (
        clients.login(0, Features::ALL).await?,
        clients.login(1, Features::ALL).await?,
    );
    for _ in 0..WARM_UP {
        inbox(&mut contact).await?;
    }
    for number in 0..=VISITS {
        for message in 0..3 {
            send(&mut contact, &jid(0), &format!("{number}-{message}"), BODY).await?;
        }
        ping(&mut contact).await?;
        ping(&mut user).await?;
        tokio::time::sleep(super::SETTLE_TIME).await;
        let before = service.exact_cpu();
        let total = inbox(&mut user).await?;
        costs[usize::from(number > 0)].add(before, service.exact_cpu(), 1);
        ensure!(
            total >= service.history.app_chats,
            "only {total} conversations"
        );
    }
    if service.history.app_chats == CHATS {
        let before = service.cpu();
        separate_requests(&mut user).await?;
        costs[2].add(before, service.cpu(), 1);
    }
    Ok(costs)
}

async fn compare(run: &mut Run<'_>, setup: Setup) -> Result<()> {
    for (size, months, app_chats) in [("200 chats", 1, CHATS), ("2000, 5 years", 60, 10 * CHATS)] {
        let messages = 20 * (app_chats + APP_ROOMS);
        let history = History {
            seed: run.options.day.day_seed,
            active_groups: 1,
            months,
            messages,
            app_chats,
        };
        for kind in run.options.kinds() {
            let binary = match kind {
                Kind::Eider => None,
                Kind::Other => Some(run.site.other.as_path()),
                Kind::Prosody | Kind::Ejabberd => continue,
            };
            let service = Service::eider(setup, history, "", &SETTINGS, binary).await?;
            let costs = tokio::time::timeout(10 * TIMEOUT, visit(&service)).await??;
            let name = format!("{}, {size}", kind.name());
            let works = ["first visit", "repeated visit", "701 requests"];
            for (work, mut cost) in works.into_iter().zip(costs) {
                if cost.count > 0 {
                    run.report.add(cost.row(setup, work, &name));
                }
            }
        }
    }
    Ok(())
}

pub async fn measure(run: &mut Run<'_>) -> Result<()> {
    for setup in run.options.day.day_setups.clone() {
        if let Err(error) = Box::pin(compare(run, setup)).await {
            failed("first screen", &format!("{setup:?}"), &error);
        }
    }
    Ok(())
}
