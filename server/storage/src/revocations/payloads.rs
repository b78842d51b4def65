//! Small edits of stored pubsub items.

use quick_xml::events::{BytesStart, Event};
use quick_xml::{Reader, Writer};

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

    /// The start tag of the payload's outermost element.
    pub(super) fn root(&self) -> Option<BytesStart<'_>> {
        match Reader::from_str(&self.payload).read_event() {
            Ok(Event::Start(tag) | Event::Empty(tag)) => Some(tag),
            _ => None,
        }
    }

    /// Plans to replace each start tag with the result of `edit`, or to drop its element. A damaged payload stays as it is.
    pub(super) fn edit(&self, plan: &mut Plan, edit: impl Fn(BytesStart) -> Option<BytesStart>) {
        let new = edited(&self.payload, edit).ok();
        let Some(new) = new.filter(|new| new != self.payload.as_bytes()) else {
            return;
        };

        // The triggers count only inserted and deleted items. A payload that another member has just published stays.
        let growth = new.len() as i64 - self.payload.len() as i64;
        let old = self.payload.clone().into_bytes();
        let text = "UPDATE pubsub_node SET bytes = bytes + $4 WHERE id = $1
                    AND EXISTS (SELECT 1 FROM pubsub_item i WHERE i.node = $1 AND i.id = $2 AND i.payload = $3)";
        plan.add(statement!(text, self.node, self.id, old.clone(), growth));
        let text =
            "UPDATE pubsub_item SET payload = $4 WHERE node = $1 AND id = $2 AND payload = $3";
        plan.add(statement!(text, self.node, self.id, old, new));
    }
}

fn edited(
    xml: &str,
    edit: impl Fn(BytesStart) -> Option<BytesStart>,
) -> quick_xml::Result<Vec<u8>> {
    let (mut reader, mut writer) = (Reader::from_str(xml), Writer::new(Vec::new()));
    loop {
        match reader.read_event()? {
            Event::Eof => return Ok(writer.into_inner()),
            Event::Start(tag) => match edit(tag.borrow()) {
                Some(new) => writer.write_event(Event::Start(new))?,
                None => _ = reader.read_to_end(tag.name())?,
            },
            Event::Empty(tag) => {
                if let Some(new) = edit(tag) {
                    writer.write_event(Event::Empty(new))?;
                }
            }
            other => writer.write_event(other)?,
        }
    }
}

/// An attribute's value, still escaped, if `tag` starts an element with this name.
pub(super) fn attribute(tag: &BytesStart, element: &str, name: &str) -> Option<String> {
    let found = tag.try_get_attribute(name).ok()??;
    (tag.local_name().as_ref() == element).then(|| found.value.into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_edit_drops_whole_elements_and_keeps_all_other_bytes() {
        let list = "<list name='\"a\" id=1'><device id='1'/><device id='1'><b/></device>&lt;<device id='12'/></list>";
        let new = edited(list, |tag| {
            (attribute(&tag, "device", "id").as_deref() != Some("1")).then_some(tag)
        });
        let expected = "<list name='\"a\" id=1'>&lt;<device id='12'/></list>";
        assert_eq!(new.expect("it is XML"), expected.as_bytes());
    }
}
