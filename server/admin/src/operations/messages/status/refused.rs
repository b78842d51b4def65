//! Collects a message's recent refusals from all members, and leaves out what the caller must not learn.

use eider_core::peers::payload::RefusedMessage;
use eider_core::peers::{FeatureLevel, messages};
use eider_storage::Timestamp;

use super::search::Search;
use super::{Finding, MessageState};
use crate::protocol::Failure;

/// One refusal can have two records: where it was decided, and where the error reached the client. Within this time, the first is
/// preferred, because it has the reason.
const SAME_REFUSAL_MICROSECONDS: i64 = 5_000_000;

impl Search<'_> {
    /// The newest refusal, unless `stored` shows that a later attempt has succeeded.
    pub(super) async fn refused(
        &mut self,
        stored: Option<&Finding>,
    ) -> Result<Option<Finding>, Failure> {
        let mut records = self.records().await?;
        records.retain(|record| match (stored, &self.with) {
            (Some(stored), _) => supersedes(record, stored),
            (None, Some(with)) => record.from == with.as_str() || record.to == with.as_str(),
            (None, None) => true,
        });

        let rank = |record: &RefusedMessage| {
            record.at + i64::from(record.reason.is_some()) * SAME_REFUSAL_MICROSECONDS
        };
        let visible = records
            .into_iter()
            .filter_map(|record| self.visible_part(record));
        Ok(visible.max_by_key(rank).map(finding))
    }

    /// Any member can have refused the message, because homes move and remote servers connect to all members.
    async fn records(&mut self) -> Result<Vec<RefusedMessage>, Failure> {
        let context = self.context;
        let accounts = &context.live()?.accounts;
        let (address, id) = (self.subject.address.clone(), self.id.clone());
        let mut records = accounts.cache.refusals.find(address.as_str(), &id);

        let peers = &accounts.sessions.peers;
        let mut is_complete = peers.all_support(FeatureLevel::V0_7);
        if is_complete {
            let request = messages::RecentRefusals { address, id };
            let outcomes = peers.ask_all_by_run(&request).await;
            is_complete = outcomes.iter().all(|(_, outcome)| outcome.is_some());
            records.extend(context.answers(outcomes).await.into_iter().flatten());
        }
        if !is_complete {
            let what = "the refusals on other members, because a member has an older version or did not answer";
            self.note_not_searched(what.to_owned());
        }
        Ok(records)
    }

    /// The side that has decided may see the whole record. The sender's side otherwise sees only the error that it has got.
    fn visible_part(&self, mut record: RefusedMessage) -> Option<RefusedMessage> {
        if record.is_by_recipient && !self.administers(&record.to) {
            record.reason = None;
            record.condition.as_ref()?;
        } else if record.is_by_recipient {
            return Some(record);
        }
        self.administers(&record.from).then_some(record)
    }
}

/// Whether a refusal came after the message was stored, as when a remote server returns it. A stored copy also settles an error
/// that has left the outcome open.
fn supersedes(record: &RefusedMessage, stored: &Finding) -> bool {
    (&record.from, &record.to) == (&stored.from, &stored.to)
        && record.at >= stored.at.0
        && !record.may_have_arrived
}

fn finding(record: RefusedMessage) -> Finding {
    let (state, mut explanation) = match (record.may_have_arrived, &record.reason) {
        (true, _) => (
            MessageState::Unknown,
            "Eider could not confirm it, and has found no stored copy.".to_owned(),
        ),
        (false, Some(reason)) => (MessageState::Refused, format!("It was refused: {reason}.")),
        (false, None) => (MessageState::Refused, "It was refused.".to_owned()),
    };
    if let Some(condition) = &record.condition {
        explanation += &format!(" The error is {condition}");
        match &record.text {
            Some(text) => explanation += &format!(": \"{text}\"."),
            None => explanation.push('.'),
        }
    }
    Finding {
        state,
        explanation,
        from: record.from,
        to: record.to,
        at: Timestamp(record.at),
        condition: record.condition,
    }
}
