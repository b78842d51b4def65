//! The step by which somebody changes their own state in a conversation.
//!
//! `life` is the running test sequence, whose model predicts whether a request `Must`, `May` or `MustNot` succeed. A step has
//! random arguments: `who` acts on `whom` or `room`, and the flag `on` selects `a` in `step.or(a, b)` and in a narrated
//! `[a|b]`. `require!` ends the step without an error unless its condition holds.
//!
//! `must_if(c)` is `Must` if `c` holds, and otherwise `May`. `step.via` says whether a client, the API or a command acts.

use super::*;

/// Mutes, pins, archives, reads or deletes the conversation of the newest message that may be in the person's list.
pub async fn arrange(life: &mut Life<'_>, step: Step) -> Result<()> {
    let who = step.who;
    let is_client = step.via == Via::Client;
    let model = &life.model;
    require!(is_local(who) && model.is_enabled(who) && step.via != Via::Command);
    require!(model.is_online(who) || !is_client);
    let mut values = model.messages.iter().rev();
    let listed = values
        .find(|(value, _)| model.expect(Sighting(who, Route::Conversations, **value)) != MustNot);
    let Some(chat) = listed.and_then(|(_, message)| message.conversation(who)) else {
        return Ok(());
    };
    let flag = step.choose(&["muted", "pinned", "archived", "read", "deleted"]);
    let is_on = step.on || flag == "deleted";
    let with = life.names.address(chat);
    let own = life.names.jid(who);
    life.narrate(&format!(
        "$actor sets {flag} to {is_on} in $who's conversation with {with}"
    ));
    // The other flags need an entry in the list.
    let verdict = must_if(matches!(flag, "muted" | "pinned"));
    if is_client {
        let xml = format!(
            "<conversation xmlns='urn:eider:conversations:0' jid='{with}' {flag}='{is_on}'/>"
        );
        require!(life.set(&own, &xml, verdict).await?);
    } else {
        let mut fields = json!({ "account": own, "with": with });
        fields[flag.replace("deleted", "delete")] = is_on.into();
        let is_accepted = life.try_administer("conversation-set", fields, "").await?;
        require!(life.judge(verdict, is_accepted)?);
    }
    if let ("deleted", Address::Person(other)) = (flag, chat) {
        life.model.delete_chat(who, other);
    }
    let now = life.model.now;
    let settings = life.model.accounts[who]
        .chat_settings
        .entry(chat)
        .or_default();
    match flag {
        "muted" => settings.is_muted = is_on,
        "pinned" => settings.is_pinned = is_on,
        "archived" => settings.archived = if is_on { now } else { 0 },
        "read" if is_on => {
            settings.read = now;
            settings.marked_unread = 0;
        }
        "read" => settings.marked_unread = now,
        _ => {
            *settings = ChatSettings {
                is_muted: settings.is_muted,
                deleted: now,
                ..ChatSettings::default()
            };
        }
    }
    Ok(())
}
