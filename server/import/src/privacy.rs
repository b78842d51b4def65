//! Converts a privacy list (XEP-0016) to records, for the servers that keep the block list in an account's default list.

use eider_xmpp::{Element, ns};

use crate::Record;

/// The children of an item, each of which names a kind of stanza (XEP-0016 §2.1).
pub(crate) const STANZAS: [&str; 4] = ["iq", "message", "presence-in", "presence-out"];

/// An item of a privacy list.
pub(crate) struct Rule<'a> {
    /// `jid`, `group` or `subscription`. It is empty if the rule applies to everybody.
    pub kind: &'a str,
    pub value: &'a str,
    pub action: &'a str,
    pub order: Option<i64>,
    /// Those of [`STANZAS`] that the rule is limited to. It is empty if the rule applies to all stanzas.
    pub stanzas: Vec<&'a str>,
}

impl Rule<'_> {
    /// The record for the block list, if the rule blocks an address completely.
    pub fn block(&self) -> Option<Record> {
        let blocks = self.kind == "jid" && self.action == "deny" && self.stanzas.is_empty();
        blocks.then(|| Record::Blocked {
            jid: self.value.to_owned(),
        })
    }

    fn item(&self, order: usize) -> Element {
        let mut item = Element::new("item", ns::PRIVACY);
        if !self.kind.is_empty() {
            item = item
                .with_attr("type", self.kind)
                .with_attr("value", self.value);
        }
        let child = |name: &&str| Element::new((*name).to_owned(), ns::PRIVACY);
        item.with_attr("action", self.action)
            .with_attr("order", order.to_string())
            .with_children(self.stanzas.iter().map(child))
    }
}

/// A default list with only complete blocks becomes the block list. Any other list stays a privacy list, unless it is empty.
pub(crate) fn records(name: &str, is_default: bool, mut rules: Vec<Rule<'_>>) -> Vec<Record> {
    if (is_default || rules.is_empty())
        && let Some(blocks) = rules.iter().map(Rule::block).collect()
    {
        return blocks;
    }

    // Orders must be unique, but ejabberd gives every blocked address 0.
    rules.sort_by_key(|rule| rule.order);
    let items = rules.iter().zip(1..).map(|(rule, order)| rule.item(order));
    let list = Element::new("list", ns::PRIVACY)
        .with_attr("name", name)
        .with_children(items);
    let mut xml = String::new();
    list.write(&mut xml, "");
    vec![Record::PrivacyList {
        name: name.to_owned(),
        is_default,
        xml,
    }]
}
