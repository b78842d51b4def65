//! A group message to 49 sleeping phones with direct push, with and without the badge. Each member is in 30 groups.
//!
//! The *badge* is the total of unread messages, which a notification can carry. A group is a members-only room.

use std::collections::HashSet;
use std::time::Duration;

use anyhow::{Result, ensure};
use serde_json::{Value, json};
use tokio::time::{sleep, timeout};

use super::history::jid;
use super::{Cost, History, Service, Setup, TIMEOUT, WARM_UP};
use crate::harness::{WEBHOOK_SECRET, Webhook};
use crate::load::client::Features;
use crate::load::postgres::SETTINGS;
use crate::load::scenario::{Run, failed};
use crate::load::server::{HOST, ROOMS};

const GROUPS: u32 = 30;
const AUTHOR: u32 = 0;
/// Accounts that are idle in the history.
const MEMBERS: std::ops::Range<u32> = 51..100;
const MESSAGES: u32 = 15;
/// Longer than the least time between two notifications for a device, and than the delay before the server deletes its record
/// of a sent notification.
const PAUSE: Duration = Duration::from_millis(1_100);

/// A service whose backend writes to groups.
struct Product {
    service: Service,
    token: String,
    push_service: Webhook,
    has_badge: bool,
    /// The cost of the first notification for each phone, for which its conversation list is read.
    first: Cost,
    later: Cost,
}

fn group(number: u32) -> String {
    format!("group{}@{ROOMS}", number % GROUPS)
}

impl Product {
    async fn start(setup: Setup, history: History, has_badge: bool) -> Result<Product> {
        let push_service = Webhook::start().await?;
        let options = format!(
            "[[push.services]]\nkind = 'webhook'\nurl = '{}'\nkey = '{WEBHOOK_SECRET}'\ninclude = ['sender', 'text'{}]",
            push_service.url,
            if has_badge { ", 'badge'" } else { "" }
        );
        let service = Service::eider(setup, history, &options, &SETTINGS, None).await?;
        let product = Product {
            token: service.servers[0].token("backend --scope all").await?,
            service,
            push_service,
            has_badge,
            first: Cost::default(),
            later: Cost::default(),
        };
        let members = Vec::from_iter(MEMBERS.map(|member| (jid(member), "member")));
        for number in 0..GROUPS {
            let room = json!({
                "room": group(number), "owner": jid(AUTHOR), "fields": [["membersonly", "1"]], "affiliations": members,
            });
            product.call("room-create", room).await?;
            product.send(number, "Welcome").await?;
        }
        for member in MEMBERS {
            product.register_phone(member).await?;
        }
        Ok(product)
    }

    async fn call(&self, operation: &str, arguments: Value) -> Result<()> {
        let server = &self.service.servers[0];
        let answer = server.api(&self.token, operation, arguments).await?;
        ensure!(answer.status == 200, "{operation}: {}", answer.body);
        Ok(())
    }

    async fn send(&self, number: u32, text: &str) -> Result<()> {
        let message = json!({ "from": jid(AUTHOR), "to": group(number), "body": text });
        self.call("message-send", message).await
    }

    async fn register_phone(&self, member: u32) -> Result<()> {
        let mut phone = self.service.clients[0]
            .login(member, Features::LOGIN)
            .await?;
        let enable = format!(
            "<iq type='set' id='e'><enable xmlns='urn:xmpp:push:0' jid='{HOST}' node='phone'>\
             <x xmlns='jabber:x:data' type='submit'><field var='service'><value>webhook</value></field>\
             <field var='device_id'><value>phone{member}</value></field></x></enable></iq>"
        );
        phone.ask(&enable).await?;
        phone.close().await
    }

    /// Sends a message, and measures until each phone has been notified with the right badge.
    async fn announce(&mut self, number: u32) -> Result<()> {
        let before = self.service.exact_cpu();
        self.send(number, "Are we still meeting for lunch?").await?;
        // Nobody reads anything: each group has its welcome message, and this is message `number + 1` since then.
        let badge = self.has_badge.then_some(u64::from(GROUPS + number + 1));
        let mut notified = HashSet::new();
        while notified.len() < MEMBERS.len() {
            let push = self.push_service.call().await?.answer(200, "");
            // An alert that has left without its badge is followed by one.
            let is_last = if self.has_badge {
                push["notification"]["badge"].is_u64()
            } else {
                push["notification"]["type"] == "message"
            };
            if is_last {
                let is_right = push["notification"]["badge"].as_u64() == badge;
                ensure!(is_right, "the badge is not {badge:?}: {push}");
                notified.insert(push["device_id"].to_string());
            }
        }
        sleep(PAUSE).await;
        match number {
            0 => self.first.add(before, self.service.exact_cpu(), 1),
            1..WARM_UP => {}
            _ => self.later.add(before, self.service.exact_cpu(), 1),
        }
        Ok(())
    }
}

async fn compare(run: &mut Run<'_>, setup: Setup) -> Result<()> {
    let history = History {
        seed: run.options.day.day_seed,
        active_groups: 2,
        months: 1,
        messages: 1,
        app_chats: 0,
    };
    let mut plain = Product::start(setup, history, false).await?;
    let mut badged = Product::start(setup, history, true).await?;
    for number in 0..WARM_UP + MESSAGES {
        timeout(TIMEOUT, plain.announce(number)).await??;
        timeout(TIMEOUT, badged.announce(number)).await??;
    }
    for row in [
        plain.first.row(setup, "first message", "without badge"),
        badged.first.row(setup, "first message", "with badge"),
        plain.later.row(setup, "later message", "without badge"),
        badged.later.row(setup, "later message", "with badge"),
    ] {
        run.report.add(row);
    }
    Ok(())
}

pub async fn measure(run: &mut Run<'_>) -> Result<()> {
    for setup in run.options.day.day_setups.clone() {
        if let Err(error) = Box::pin(compare(run, setup)).await {
            failed("badge", &format!("{setup:?}"), &error);
        }
    }
    Ok(())
}
