//! The ad-hoc commands that edit a host's lists of addresses (XEP-0133 §4.11, §4.12 and §4.29).

use eider_config::HostOptions;
use eider_xep::commands::Outcome;
use eider_xmpp::payload::data_forms::{Field, FieldKind, Form};

use super::client::{Client, Submission};
use crate::hosts::HostSource;
use crate::operations::hosts::{HostSet, HostShow};

/// One of a host's address lists, and the form field that edits it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct List {
    /// The name of the host option that stores the list.
    option: &'static str,
    var: &'static str,
    label: &'static str,
}

pub(super) const ADMINS: List = List {
    option: "admins",
    var: "adminjids",
    label: "Administrators",
};
pub(super) const BLOCKLIST: List = List {
    option: "blocklist",
    var: "blacklistjids",
    label: "Blocked addresses and domains",
};
pub(super) const ALLOWLIST: List = List {
    option: "allowlist",
    var: "whitelistjids",
    label: "Allowed addresses and domains; an empty list allows all",
};

impl List {
    pub(super) fn field(self) -> Field {
        Field::new(self.var, FieldKind::JidMulti).label(self.label)
    }

    /// Fills the form with the current entries.
    pub(super) async fn prefill(self, client: &Client, host: String, mut form: Form) -> Form {
        let show = HostShow {
            host,
            check: false,
            no_usage: true,
        };
        let Ok(mut details) = client.call(show).await else {
            return form.instructions(
                "The current list cannot be read. Submitting this form replaces it.",
            );
        };
        let entries = details.options.remove(self.option).unwrap_or_default();
        if let Some(field) = form.fields.last_mut() {
            field.values = serde_json::from_value(entries).unwrap_or_default();
        }
        match details.info.source {
            HostSource::File => form.instructions(
                "This list is in the server's configuration file, and cannot be changed here.",
            ),
            HostSource::Database => form,
        }
    }

    /// Replaces the list.
    pub(super) async fn submit(self, submission: &Submission<'_>) -> Result<Outcome, Outcome> {
        if submission.form.field(self.var).is_none() {
            return Err(Outcome::Failed(format!(
                "the form lacks the field {}",
                self.var
            )));
        }
        let mut entries = submission.values(self.var).to_vec();
        entries.retain(|entry| !entry.trim().is_empty());
        let options = HostOptions::from([(self.option.to_owned(), entries.into())]);
        let host = submission.host();
        submission.client.call(HostSet { host, options }).await?;
        Ok(Outcome::Done("The list has been changed.".to_owned()))
    }
}
