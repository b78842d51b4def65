//! Steps that write vCards, PEP items, assigned profiles and pubsub nodes.
//!
//! `life` is the running test sequence, whose model predicts whether a request `Must`, `May` or `MustNot` succeed. A step has
//! random arguments: `who` acts on `whom` or `room`, and the flag `on` selects `a` in `step.or(a, b)` and in a narrated
//! `[a|b]`. `require!` ends the step without an error unless its condition holds.
//!
//! The *diary* is a made-up PEP node. `must_if(c)` is `Must` if `c` holds, and otherwise `May`.
//!
//! The model keeps a `Profile` for each value, under the number of the step that wrote it (`model.now`). From these it later
//! decides who may see the value. Its flag `is_in_card` says that an avatar must also be shown in its owner's vCard. That is
//! required only if the avatar was published as `open`, and the owner has not used `restrict` since.

use aws_lc_rs::digest::SHA1_FOR_LEGACY_USE_ONLY as SHA1;
use base64::{Engine as _, engine::general_purpose::STANDARD};

use super::*;

const METADATA: &str = "urn:xmpp:avatar:metadata";
const ACCESS: [&str; 3] = ["open", "presence", "whitelist"];

/// Records the value of the current step as the owner's `field`. The owner's earlier values of the fields in `replaces` are no
/// longer current.
fn record(model: &mut Model, owner: Person, field: Field, replaces: &[Field]) {
    for old in model.profiles.values_mut().filter(|old| old.owner == owner) {
        old.is_current &= !replaces.contains(&old.field);
    }
    let profile = Profile {
        owner,
        field,
        is_current: true,
        past_readers: BTreeSet::new(),
        is_in_card: model.accounts[owner].access.get(&field) == Some(&"open"),
    };
    model.profiles.insert(model.now, profile);
}

fn access_form(form_type: &str, access: &str) -> String {
    let fields = [("pubsub#access_model", access)];
    form(&format!("{PUBSUB}#{form_type}"), &fields)
}

/// Writes a vCard without a photo, perhaps with the name that is assigned to somebody else on the host.
pub async fn card(life: &mut Life<'_>, step: Step) -> Result<()> {
    let who = step.who;
    let names = life.names;
    require!(life.model.is_online(who));
    let mut xml = format!("<DESC>{}</DESC>", names.value(life.model.now));
    // `pick` is a random number, so about half of the steps try to use another account's name, which the server may refuse.
    let stolen = life.steal_name(|one| HOST[one] == HOST[who] && step.pick.is_multiple_of(2));
    let with = stolen
        .as_ref()
        .map_or("", |_| " with $whom's assigned name");
    life.narrate(&format!("$who writes a vCard{with}"));
    let field = step.or("FN", "NICKNAME");
    xml.extend(
        stolen
            .iter()
            .map(|name| format!("<{field}>{name}</{field}>")),
    );
    let xml = format!("<vCard xmlns='vcard-temp'>{xml}</vCard>");
    let verdict = must_if(stolen.is_none());
    require!(life.set(&names.jid(who), &xml, verdict).await?);
    // `Note` is the text in the vCard. A vCard without a photo also removes the avatar.
    let replaced = [Field::Note, Field::Avatar];
    record(&mut life.model, who, Field::Note, &replaced);
    Ok(())
}

/// The PEP nodes of the avatar or the diary. An avatar has two, for its data and its metadata (XEP-0084).
fn nodes(step: Step) -> impl Iterator<Item = &'static str> {
    let data = pep_node(step.or(Field::Avatar, Field::Diary));
    [data].into_iter().chain(step.on.then_some(METADATA))
}

/// Sets the access model of the avatar or the diary in the model. If it has been published before, its nodes exist, and are
/// reconfigured too.
async fn set_access(life: &mut Life<'_>, step: Step) -> Result<()> {
    let field = step.or(Field::Avatar, Field::Diary);
    let access = step.choose(&ACCESS);
    let old = life.model.accounts[step.who].access.insert(field, access);
    for node in nodes(step).filter(|_| old.is_some()) {
        let form = access_form("node_config", access);
        let xml = format!("<configure node='{node}'>{form}</configure>");
        let xml = format!("<pubsub xmlns='{PUBSUB}#owner'>{xml}</pubsub>");
        life.set(&life.names.jid(step.who), &xml, Must).await?;
    }
    Ok(())
}

/// Publishes an avatar or a diary entry with a random access model.
pub async fn publish(life: &mut Life<'_>, step: Step) -> Result<()> {
    let field = step.or(Field::Avatar, Field::Diary);
    let access = step.choose(&ACCESS);
    require!(life.model.is_online(step.who));
    life.narrate(&format!("$who publishes [an avatar|a diary] as {access}"));
    set_access(life, step).await?;
    let text = life.names.value(life.model.now);
    // An avatar's id is the SHA-1 of its image. The value has twelve characters, so it also serves as the Base64 form of a
    // nine-byte image.
    let id = step.or(hex_digest(&SHA1, &STANDARD.decode(&text)?), "one".into());
    let info = format!("<info id='{id}' bytes='9' type='image/png'/>");
    let data = format!("<data xmlns='{}'>{text}</data>", pep_node(field));
    let metadata = format!("<metadata xmlns='{METADATA}'>{info}</metadata>");
    let form = access_form("publish-options", access);
    for (node, payload) in nodes(step).zip([data, metadata]) {
        let item = format!("<publish node='{node}'><item id='{id}'>{payload}</item></publish>");
        let options = format!("<publish-options>{form}</publish-options>");
        let xml = format!("<pubsub xmlns='{PUBSUB}'>{item}{options}</pubsub>");
        life.set(&life.names.jid(step.who), &xml, Must).await?;
    }
    record(&mut life.model, step.who, field, &[field]);
    Ok(())
}

/// Changes the access model of a published avatar or diary to a random one, which may also be more open.
pub async fn restrict(life: &mut Life<'_>, step: Step) -> Result<()> {
    let field = step.or(Field::Avatar, Field::Diary);
    let access = step.choose(&ACCESS);
    require!(life.model.is_online(step.who) && life.model.profile(step.who, field).is_some());
    life.narrate(&format!("$who changes the [avatar|diary] to {access}"));
    for profile in life.model.profiles.values_mut() {
        profile.is_in_card &= profile.owner != step.who;
    }
    set_access(life, step).await
}

/// An administrator assigns an account's display name or email address.
pub async fn assign(life: &mut Life<'_>, step: Step) -> Result<()> {
    let who = step.who;
    let jid = life.names.jid(step.who);
    require!(is_local(who) && life.model.exists(who));
    life.narrate("$admin assigns $who's [display name|email address]");
    let (field, key) = step.or((Field::Name, "name"), (Field::Email, "email"));
    let text = life.names.value(life.model.now) + step.or("", "@mail.example");
    record(&mut life.model, who, field, &[field]);
    let fields = json!({ "account": jid, key: text });
    let command = format!("user profile {jid} --{key} {text}");
    life.administer("profile-set", fields, &command).await
}

/// Creates a node on the host's pubsub service. Its name is the value.
pub async fn node(life: &mut Life<'_>, step: Step) -> Result<()> {
    require!(is_local(step.who) && life.model.is_online(step.who));
    let access = step.or(step.choose(&["whitelist", "authorize"]), "open");
    life.narrate(&format!("$who creates a pubsub node as {access}"));
    let field = step.or(Field::PrivateNode, Field::OpenNode);
    record(&mut life.model, step.who, field, &[]);
    let form = access_form("node_config", access);
    let xml = format!("<create node='{}'/>", life.names.value(life.model.now));
    let xml = format!("<pubsub xmlns='{PUBSUB}'>{xml}<configure>{form}</configure></pubsub>");
    let service = format!("pubsub.{}", HOST[step.who].domain());
    life.set(&service, &xml, Must).await.map(drop)
}
