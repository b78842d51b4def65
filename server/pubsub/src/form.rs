//! The data forms (XEP-0004) of XEP-0060: node configuration, metadata, subscription options and subscription approval.

use std::collections::BTreeSet;

use eider_storage::PubsubRelation;
use eider_xmpp::element::Element;
use eider_xmpp::jid::BareJid;
use eider_xmpp::payload::data_forms::{Field as FormField, FieldKind, Form, FormKind};
use eider_xmpp::payload::data_validate;
use eider_xmpp::{datetime, ns};

use crate::Problem;
use crate::collections::{CHILDREN, COLLECTION, Hierarchy};
use crate::config::{Field, Kind, METADATA, NODE_TYPE, NodeConfig, Submitted};
use crate::dispatch::Node;
use crate::subscriptions::{Options, SubscriptionType};

const ALLOW: &str = "pubsub#allow";
/// The field that names a node.
pub const NODE: &str = "pubsub#node";
const SUBSCRIBER: &str = "pubsub#subscriber_jid";
const SUBID: &str = "pubsub#subid";
/// XEP-0248 §6.1: options of a subscription to a collection.
pub(crate) const SUBSCRIPTION_TYPE: &str = "pubsub#subscription_type";
pub(crate) const DEPTH: &str = "pubsub#subscription_depth";
/// The options of `pubsub#language`.
const LANGUAGES: &str =
    "ar cs da de el en es fa fi fr he hi hu id it ja ko nb nl pl pt ro ru sv tr uk vi zh";

/// The names and values of submitted fields, without FORM_TYPE.
pub(crate) type Fields = Vec<(String, Vec<String>)>;

/// Borrows the fields in the shape that [`NodeConfig`] expects.
pub(crate) fn submitted(fields: &Fields) -> Vec<Submitted<'_>> {
    let mut borrowed = Vec::with_capacity(fields.len());
    for (var, values) in fields {
        borrowed.push((var.as_str(), values.iter().map(String::as_str).collect()));
    }
    borrowed
}

/// Parses a submitted form, or returns `None` if it was cancelled. A wrong FORM_TYPE is refused. A missing one is accepted,
/// because some clients omit it.
pub(crate) fn submission(x: &Element, form_type: &str) -> Result<Option<Fields>, Problem> {
    let form = Form::parse(x).map_err(|_| Problem::Malformed("invalid data form"))?;
    match form.kind {
        FormKind::Cancel => return Ok(None),
        FormKind::Submit => {}
        FormKind::Form | FormKind::Result => {
            return Err(Problem::Malformed("the form must have the type submit"));
        }
    }
    if form.form_type().is_some_and(|found| found != form_type) {
        return Err(Problem::Malformed("the form has the wrong FORM_TYPE"));
    }
    let named = form
        .fields
        .into_iter()
        .filter_map(|field| Some((field.var?, field.values)));
    Ok(Some(named.filter(|(var, _)| var != "FORM_TYPE").collect()))
}

/// XEP-0060 §7.1.5: the preconditions of a publication.
pub(crate) fn preconditions(options: Option<&Element>) -> Result<Fields, Problem> {
    let Some(x) = options else {
        return Ok(Vec::new());
    };
    Ok(submission(x, ns::PUBSUB_PUBLISH_OPTIONS)?.unwrap_or_default())
}

fn kind(field: &Field) -> FieldKind {
    match field.kind {
        Kind::Boolean => FieldKind::Boolean,
        Kind::Text => FieldKind::TextSingle,
        Kind::Groups => FieldKind::ListMulti,
        Kind::Jids => FieldKind::JidMulti,
        Kind::List(_) | Kind::Language => FieldKind::ListSingle,
    }
}

fn form_field(field: &Field, config: &NodeConfig, groups: &BTreeSet<String>) -> FormField {
    let shown = FormField::new(field.var, kind(field))
        .label(field.label)
        .values((field.get)(config));
    let mut options: BTreeSet<String> = match field.kind {
        Kind::List(words) => return words.iter().fold(shown, |shown, word| shown.option(*word)),
        Kind::Groups => groups.clone(),
        Kind::Language => LANGUAGES.split(' ').map(str::to_owned).collect(),
        _ => return shown,
    };
    options.extend(shown.values.iter().cloned());
    options.into_iter().fold(shown, FormField::option)
}

/// XEP-0060 §8.2.2: the node configuration form. `hierarchy` is `None` for PEP, which has no collections. `groups` are the
/// requester's roster groups.
pub(crate) fn configuration(
    config: &NodeConfig,
    hierarchy: Option<&Hierarchy>,
    groups: &BTreeSet<String>,
) -> Element {
    let form = configuration_fields(config, hierarchy, groups).to_element();
    // The lists of groups and languages are only suggestions, so mark them as accepting other values too (XEP-0122).
    let open = config
        .fields()
        .filter(|field| matches!(field.kind, Kind::Groups | Kind::Language));
    open.fold(form, |form, field| data_validate::open(&form, field.var))
}

fn configuration_fields(
    config: &NodeConfig,
    hierarchy: Option<&Hierarchy>,
    groups: &BTreeSet<String>,
) -> Form {
    let mut form = Form::typed(FormKind::Form, ns::PUBSUB_NODE_CONFIG);
    for field in config.fields() {
        form = form.with(match field.var {
            // PEP has only leaf nodes, and a collection cannot become a leaf.
            NODE_TYPE if hierarchy.is_none() || config.is_collection() => {
                let own = config.node_type.as_str();
                FormField::new(NODE_TYPE, FieldKind::ListSingle)
                    .label(field.label)
                    .value(own)
                    .option(own)
            }
            _ => form_field(field, config, groups),
        });
    }
    let Some(hierarchy) = hierarchy else {
        return form;
    };
    let collection = FormField::new(COLLECTION, FieldKind::TextMulti)
        .label("Parent collection")
        .values(hierarchy.collection.clone());
    let children = config.is_collection().then(|| {
        FormField::new(CHILDREN, FieldKind::TextMulti)
            .label("Child nodes")
            .values(hierarchy.children.clone())
    });
    let hierarchy_fields = [collection].into_iter().chain(children);
    hierarchy_fields.fold(form, Form::with)
}

/// XEP-0060 §8.2.5.3: the current configuration as a result form, for the notification of a change.
pub(crate) fn result(config: &NodeConfig) -> Element {
    let empty = Form::typed(FormKind::Result, ns::PUBSUB_NODE_CONFIG);
    config
        .fields()
        .fold(empty, |form, field| form.with(reported(field, config)))
        .to_element()
}

fn reported(field: &Field, config: &NodeConfig) -> FormField {
    FormField::new(field.var, kind(field)).values((field.get)(config))
}

/// XEP-0060 §5.4: a node's metadata.
pub(crate) fn metadata(node: &Node, owners: &[BareJid]) -> Element {
    let (config, created_at) = (&node.config, node.created_at);
    let owners = owners.iter().map(|owner| owner.as_str().to_owned());
    // The first owner is reported as the creator.
    let creator = owners.clone().take(1);
    let mut form = Form::typed(FormKind::Result, ns::PUBSUB_META_DATA)
        .with(FormField::new("pubsub#owner", FieldKind::JidMulti).values(owners))
        .with(FormField::new("pubsub#creator", FieldKind::JidSingle).values(creator))
        .with(
            FormField::new("pubsub#creation_date", FieldKind::TextSingle)
                .value(datetime::format_millis(created_at.0)),
        )
        .with(
            FormField::new("pubsub#num_subscribers", FieldKind::TextSingle)
                .value(node.subscriptions.to_string()),
        );
    for field in config
        .fields()
        .filter(|field| METADATA.contains(&field.var))
    {
        form = form.with(reported(field, config));
    }
    form.to_element()
}

/// XEP-0060 §6.3.3: the form for a subscription's options.
pub(crate) fn subscription_options(options: &Options, is_collection: bool) -> Element {
    let deliver = FormField::new("pubsub#deliver", FieldKind::Boolean)
        .label("Receive notifications")
        .value(if options.deliver { "1" } else { "0" });
    let expire = FormField::new("pubsub#expire", FieldKind::TextSingle)
        .label("Expiry time of the subscription")
        .values(options.ends_at.map(|end| datetime::format_millis(end.0)));
    let form = Form::typed(FormKind::Form, ns::PUBSUB_SUBSCRIBE_OPTIONS)
        .with(deliver)
        .with(expire);
    if !is_collection {
        return form.to_element();
    }
    let type_field = FormField::new(SUBSCRIPTION_TYPE, FieldKind::ListSingle)
        .label("Notify about items, nodes or all")
        .value(options.told.as_str());
    let depth = options.depth.map(|depth| depth.to_string());
    let depth = FormField::new(DEPTH, FieldKind::TextSingle)
        .label("Depth of the subscription (a number of levels or 'all')")
        .value(depth.as_deref().unwrap_or("all"));
    let type_field = SubscriptionType::WORDS
        .iter()
        .fold(type_field, |type_field, word| type_field.option(*word));
    form.with(type_field).with(depth).to_element()
}

/// XEP-0060 §8.6: the form that asks an owner to approve a subscription.
pub(crate) fn authorization(subscription: &PubsubRelation) -> Element {
    let id = Some(subscription.subid.as_str()).filter(|id| !id.is_empty());
    let id = id.map(|id| FormField::new(SUBID, FieldKind::Hidden).value(id));
    let form = Form::typed(FormKind::Form, ns::PUBSUB_SUBSCRIBE_AUTHORIZATION)
        .title("Subscription request")
        .instructions("Allow or refuse this subscription to your node.")
        .with(
            FormField::new(NODE, FieldKind::TextSingle)
                .label("Node")
                .value(subscription.node.as_str()),
        )
        .with(
            FormField::new(SUBSCRIBER, FieldKind::JidSingle)
                .label("Subscriber")
                .value(subscription.jid.as_str()),
        )
        .with(
            FormField::new(ALLOW, FieldKind::Boolean)
                .label("Allow")
                .value("false"),
        );
    id.into_iter().fold(form, Form::with).to_element()
}

/// XEP-0060 §8.7.2: the form in which an owner selects the node whose pending requests to retrieve.
pub(crate) fn pending_form(nodes: Vec<String>, is_complete: bool) -> Element {
    let node = FormField::new(NODE, FieldKind::ListSingle).label("Node");
    let node = nodes.into_iter().fold(node, FormField::option);
    let form = Form::typed(FormKind::Form, ns::PUBSUB_SUBSCRIBE_AUTHORIZATION).with(node);
    if is_complete {
        return form.to_element();
    }
    let form = form.instructions(
        "You own too many nodes to list them all. You can also enter the name of a node.",
    );
    data_validate::open(&form.to_element(), NODE)
}

/// An owner's answer to [`authorization`].
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Reply {
    /// The owner cancelled the form, so the request stays pending.
    Later,
    /// The owner approved or denied the request.
    Decided {
        node: String,
        subscriber: String,
        allow: bool,
    },
}

/// Parses an owner's answer. Returns `None` for any other form.
pub(crate) fn authorization_reply(x: &Element) -> Option<Reply> {
    let form = Form::parse(x).ok()?;
    if form.form_type() != Some(ns::PUBSUB_SUBSCRIBE_AUTHORIZATION) {
        return None;
    }
    match form.kind {
        FormKind::Cancel => Some(Reply::Later),
        FormKind::Submit => Some(Reply::Decided {
            node: form.value(NODE)?.to_owned(),
            subscriber: form.value(SUBSCRIBER)?.to_owned(),
            allow: form.boolean(ALLOW)?,
        }),
        FormKind::Form | FormKind::Result => None,
    }
}
