//! XEP-0060 §6.5: retrieving items.
//!
//! A request can select items by their `ids`, or only the newest `max_items`. It can also have a paging request (`set`,
//! XEP-0059), which picks one page of the selected items. The page is chosen from the items' *heads*, which are their ids, sizes
//! and times, oldest first. Payloads are read only for that page.

use std::collections::HashMap;
use std::ops::Range;

use eider_storage::{PubsubItemHead, Timestamp};
use eider_xmpp::element::Element;
use eider_xmpp::ns;
use eider_xmpp::payload::pubsub::Items;
use eider_xmpp::payload::rsm::{Position, Request};

use crate::config::Amount;
use crate::dispatch::Node;
use crate::notify::{item_element, last_item_message};
use crate::paging::ALL;
use crate::{Answer, Call, Engine, Problem, paging};

/// The maximum size of the payloads in one answer. At least one item is always sent.
const MAX_ANSWER_BYTES: u64 = 256 * 1024;

impl Engine {
    /// §6.5: returns the requested items of a node. Items that are requested by id come in the order of the request.
    ///
    /// A requester with several subscriptions must name one by its `subid`. This is waived if they all have the same options.
    ///
    /// With `max_items`, only that many of the newest heads are read. If there is no paging request, one extra head is read to
    /// see whether there are older items, and the page is the last `max_items` heads. The answer describes its page in a result
    /// set if the client is paging, or if items were left out.
    pub(crate) async fn items(&self, call: &Call<'_>, request: &Items) -> Result<Answer, Problem> {
        let (node, rights) = self.node(call, &request.node).await?;
        rights.may_retrieve(&node.config)?;
        match rights.check_subid(request.subid.as_deref()) {
            // A client that merely repeated its subscription request does not know that it has several subscriptions.
            Err(Problem::SubidRequired)
                if self.has_identical_subscriptions(call, &node.name).await? => {}
            other => other?,
        }
        if !node.config.persist_items {
            return Err(Problem::Unsupported("persistent-items"));
        }
        let service = call.service.as_str();
        let mut requested = request.set.as_ref().map(paging::read).transpose()?;
        let mut newest_count = request.max_items.filter(|_| request.ids.is_empty());
        // A client that pages back from the newest items may repeat `max_items`, which is then the page size.
        if let Some(page) = &mut requested
            && matches!(page.position, Position::Before(_))
        {
            page.max = page.max.or(newest_count.take());
        }
        // The number of heads to read, including the extra one that shows whether there are older items.
        let limit = newest_count.map_or(ALL, |count| {
            count.saturating_add(u32::from(requested.is_none()))
        });
        let mut heads = self
            .storage
            .pubsub_item_heads(service, &node.name, limit)
            .await?;
        if !request.ids.is_empty() {
            heads = with_ids(heads, &request.ids);
        }
        heads.retain(|item| !has_expired(&node, item.at, call.now));
        // If the extra head was found, even older items may exist. They count towards the index and total in the answer.
        let mut older_count = 0;
        if requested.is_none() && heads.len() == limit as usize {
            let count = self.storage.pubsub_item_count(node.id).await?;
            older_count = (count as usize).saturating_sub(heads.len());
        }

        // Clients do not page through their read positions, so they get the newest if not all fit.
        let wants_newest = newest_count.is_some() || node.name == ns::DISPLAYED;
        let page = requested.unwrap_or(Request {
            max: newest_count,
            position: if wants_newest {
                Position::Last
            } else {
                Position::First
            },
            until: None,
        });
        let range = range_that_fits(&heads, &page)?;
        let (start, shown) = (older_count + range.start, &heads[range]);
        let set = (request.set.is_some() || shown.len() < heads.len())
            .then(|| paging::result_set(shown, |item| &item.id, start, older_count + heads.len()));
        let ids: Vec<String> = shown.iter().map(|head| head.id.clone()).collect();
        let shown = self
            .storage
            .pubsub_items_by_id(service, &node.name, &ids)
            .await?;
        let content = shown
            .iter()
            .map(|item| item_element(item, &node.config, ns::PUBSUB));
        let items = Element::new("items", ns::PUBSUB)
            .with_attr("node", node.name.as_str())
            .with_children(content);
        let shown = [items].into_iter().chain(set);
        Ok(Answer::with_payload(ns::PUBSUB, shown))
    }

    /// A notification with the node's newest item. `None` if there is no item, or if it has expired.
    pub(crate) async fn last_item_notification(
        &self,
        call: &Call<'_>,
        node: &Node,
    ) -> Result<Option<Element>, Problem> {
        let service = call.service.as_str();
        let newest = self.storage.pubsub_items(service, &node.name, 1).await?;
        let item = newest
            .first()
            .filter(|item| !has_expired(node, item.at, call.now));
        Ok(item.map(|item| last_item_message(call.service, &(call.token)(), node, item)))
    }
}

/// Whether an item published at `at` has expired.
pub(crate) fn has_expired(node: &Node, at: Timestamp, now: Timestamp) -> bool {
    match node.config.item_expire {
        Amount::Max => false,
        Amount::Of(seconds) => at < now.minus_seconds(u64::from(seconds)),
    }
}

/// The requested page as a range of `heads`. If its payloads exceed `MAX_ANSWER_BYTES`, it is shortened at the far end in the
/// direction of paging, so that the next page continues without a gap.
fn range_that_fits(heads: &[PubsubItemHead], page: &Request) -> Result<Range<usize>, Problem> {
    let range = paging::range(heads, |item| &item.id, page)?;
    let sizes = heads[range.clone()].iter().map(|item| &item.bytes);
    let min_len = range.len().min(1);
    Ok(if page.is_backwards() {
        range.end - count_within(sizes.rev(), MAX_ANSWER_BYTES).max(min_len)..range.end
    } else {
        range.start..range.start + count_within(sizes, MAX_ANSWER_BYTES).max(min_len)
    })
}

/// The heads with these ids, in that order.
fn with_ids(heads: Vec<PubsubItemHead>, ids: &[String]) -> Vec<PubsubItemHead> {
    let mut by_id: HashMap<_, _> = heads
        .into_iter()
        .map(|head| (head.id.clone(), head))
        .collect();
    ids.iter().filter_map(|id| by_id.remove(id)).collect()
}

/// The length of the longest prefix whose sum is within the limit.
fn count_within<'a>(sizes: impl Iterator<Item = &'a u64>, limit: u64) -> usize {
    let sums = sizes.scan(0u64, |sum, size| {
        *sum = sum.saturating_add(*size);
        Some(*sum)
    });
    sums.take_while(|sum| *sum <= limit).count()
}
