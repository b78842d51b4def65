//! Small edits of stored pubsub items. This crate has no XML parser, and relies on how the server writes elements: without
//! prefixes, with attributes in single quotes, and with every other `<` escaped.

use std::ops::Range;

use super::Plan;
use crate::sql::{Sql, statement};
use crate::{Error, Timestamp};

pub(super) struct Item {
    node: i64,
    pub id: String,
    pub payload: String,
    pub at: Timestamp,
}

impl Item {
    pub(super) async fn all<S: Sql + ?Sized>(
        sql: &S,
        service: &str,
        node: &str,
    ) -> Result<Vec<Item>, Error> {
        let text = "SELECT n.id, i.id, i.payload, i.at FROM pubsub_node n JOIN pubsub_item i ON i.node = n.id
                    WHERE n.service = $1 AND n.node = $2";
        let rows = sql.select(statement!(text, service, node)).await?;
        rows.all(|row| {
            Ok(Item {
                node: row.get(0)?,
                id: row.get(1)?,
                payload: String::from_utf8(row.get(2)?).unwrap_or_default(),
                at: row.get(3)?,
            })
        })
    }

    /// The payload, split before each `<`.
    pub(super) fn tags(&self) -> impl Iterator<Item = &str> {
        self.payload.split('<').skip(1)
    }

    /// Plans to replace each of the [`Item::tags`] with the result of `edit`, or to drop it.
    pub(super) fn edit(&self, plan: &mut Plan, edit: impl Fn(&str) -> Option<String>) {
        let new = String::from_iter(self.tags().filter_map(edit).map(|tag| format!("<{tag}")));
        if new == self.payload {
            return;
        }

        // The triggers count only inserted and deleted items. A payload that another member has just published stays.
        let growth = new.len() as i64 - self.payload.len() as i64;
        let old = self.payload.clone().into_bytes();
        let text = "UPDATE pubsub_node SET bytes = bytes + $4 WHERE id = $1
                    AND EXISTS (SELECT 1 FROM pubsub_item i WHERE i.node = $1 AND i.id = $2 AND i.payload = $3)";
        plan.add(statement!(text, self.node, self.id, old.clone(), growth));
        let text =
            "UPDATE pubsub_item SET payload = $4 WHERE node = $1 AND id = $2 AND payload = $3";
        plan.add(statement!(text, self.node, self.id, old, new.into_bytes()));
    }
}

/// The position of an attribute's value, if `tag` starts an element with this name.
pub(super) fn attribute(tag: &str, element: &str, name: &str) -> Option<Range<usize>> {
    let mut rest = tag.strip_prefix(element)?;
    loop {
        let (key, quoted) = rest.strip_prefix(' ')?.split_once("='")?;
        let (value, after) = quoted.split_once('\'')?;
        if key == name {
            let start = tag.len() - quoted.len();
            return Some(start..start + value.len());
        }
        rest = after;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_and_texts_are_not_taken_for_attributes() {
        for (tag, expected) in [
            ("conference name='a> jid=' jid='b'/>", Some("b")),
            ("conference name='a'> jid='b'", None),
            ("conferences jid='b'/>", None),
            ("/conference>", None),
        ] {
            let found = attribute(tag, "conference", "jid");
            assert_eq!(found.map(|value| &tag[value]), expected, "{tag}");
        }
    }
}
