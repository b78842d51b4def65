//! The programs that the server calls: a push service, the hook of host B, a `room_join` filter, and a bot's hook.

use super::*;
use crate::harness::Webhook;

/// What the programs share with the running test.
#[derive(Default)]
pub struct Records {
    pub notifications: Vec<Value>,
    pub hook_events: Vec<String>,
    pub bot_events: Vec<String>,
    /// The filter refuses every request that names one of these addresses.
    pub filtered: Vec<String>,
}

pub type SharedRecords = Arc<parking_lot::Mutex<Records>>;

pub async fn serve_bot(mut webhook: Webhook, records: SharedRecords) {
    loop {
        if let Ok(call) = webhook.call().await {
            let event = call.answer(200, "");
            records.lock().bot_events.push(event.to_string());
        }
    }
}

/// One URL serves all but the bot.
pub async fn serve(mut webhook: Webhook, records: SharedRecords) {
    loop {
        let Ok(call) = webhook.call().await else {
            continue;
        };
        let text = call.event.to_string();
        let mut records = records.lock();
        let is_allowed = !records.filtered.iter().any(|jid| text.contains(jid));
        match call.event["type"].as_str() {
            None => records.notifications.push(call.event.clone()),
            Some("filter.room_join") => {}
            Some(_) => records.hook_events.push(text),
        }
        call.answer(200, &json!({ "allow": is_allowed }).to_string());
    }
}
