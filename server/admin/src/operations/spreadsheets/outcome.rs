//! The result of an import, which is also its preview.

use eider_spreadsheet::SkippedRow;
use serde::{Deserialize, Serialize};

/// The changes of an import.
#[derive(Debug, Clone, Default, Serialize, Deserialize, utoipa::ToSchema)]
pub struct ImportedUsers {
    /// The rows that change something.
    pub changes: Vec<ImportedUser>,
    /// The number of other rows.
    pub unchanged: u64,
    /// The names of the groups that are created.
    pub new_groups: Vec<String>,
    /// The headings of the columns that are not used.
    pub ignored_columns: Vec<String>,
    /// The rows that are not imported, such as footers, and disabled, erased and banned people.
    #[serde(default)]
    pub skipped: Vec<SkippedRow>,
    /// Warnings that the administrator should check.
    #[serde(default)]
    pub warnings: Vec<String>,
    /// With `match_groups`, the existing groups that differ from the list.
    #[serde(default)]
    pub groups: Vec<GroupChange>,
    /// With `match_groups`, the enabled accounts that the list lacks or marks as disabled, except administrators.
    #[serde(default)]
    pub leavers: Vec<Leaver>,
    /// The accounts that are changed or created again because of a row that could be another person's. They need `confirm_names`.
    #[serde(default)]
    pub possible_namesakes: Vec<String>,
    /// Without `match_groups`, whether the people of a group are listed in another one. The import then needs `confirm_adding`.
    #[serde(default)]
    pub looks_like_new_year: bool,
}

/// The changes for one row.
#[derive(Debug, Clone, Serialize, Deserialize, utoipa::ToSchema)]
pub struct ImportedUser {
    /// Its line in the file.
    pub line: u64,
    /// The account's bare JID.
    pub account: String,
    /// Whether the account is created.
    pub is_new: bool,
    /// Its display name, if that changes.
    pub name: Option<String>,
    /// Its name in the list.
    #[serde(default)]
    pub listed_name: String,
    /// The groups that it joins.
    pub joins: Vec<String>,
    /// The groups that it leaves, by their names before the import.
    #[serde(default)]
    pub leaves: Vec<String>,
}

/// The effect of a list on an existing group.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum GroupChangeKind {
    /// It keeps its name and its room.
    Update,
    /// It is listed under another name, and keeps its room.
    Rename,
    /// Other people are listed under its name. It gets a new name, and they do not get its room.
    Retire,
    /// It is not listed, but some of its members are. They leave it.
    Unlisted,
    /// Neither it nor any member is listed. Its name in `confirm_leavers` disables its members.
    Absent,
}

impl GroupChangeKind {
    /// Whether `confirm_proposed` covers this kind. The others must be confirmed by name, because a list need not cover the
    /// whole host.
    pub(super) fn is_proposed(self) -> bool {
        matches!(self, Self::Update | Self::Rename | Self::Retire)
    }
}

/// The change of an existing group.
#[derive(Debug, Clone, Serialize, Deserialize, utoipa::ToSchema)]
pub struct GroupChange {
    /// Its name before the import, for `confirm_groups`.
    pub group: String,
    /// The effect of the list on it.
    pub kind: GroupChangeKind,
    /// Its new name.
    pub becomes: Option<String>,
    /// The number of accounts that join it.
    pub joining: u64,
    /// The number of accounts that leave it.
    pub leaving: u64,
    /// Whether the change is made.
    pub is_confirmed: bool,
}

impl GroupChange {
    /// The change in a sentence.
    pub fn describe(&self) -> String {
        let Self {
            group,
            joining,
            leaving,
            ..
        } = self;
        let new = self.becomes.as_deref().unwrap_or_default();
        let counts = format!("{joining} joining, {leaving} leaving");
        match self.kind {
            GroupChangeKind::Update => format!("{group} keeps its name: {counts}"),
            GroupChangeKind::Rename => format!("{group} becomes {new}: {counts}"),
            GroupChangeKind::Retire => {
                format!("{group} is set aside as {new}, because other people take its name")
            }
            GroupChangeKind::Unlisted => {
                format!("{group} is not in the list: remove its listed members ({leaving})")
            }
            GroupChangeKind::Absent => {
                format!("{group} has nobody in the list: disable its members")
            }
        }
    }
}

/// An account that may have left.
#[derive(Debug, Clone, Serialize, Deserialize, utoipa::ToSchema)]
pub struct Leaver {
    /// Its bare JID, for `confirm_leavers`.
    pub account: String,
    /// Its display name.
    pub name: Option<String>,
    /// Its groups before the import.
    pub groups: Vec<String>,
    /// Whether it is disabled by the import.
    pub is_confirmed: bool,
}

impl ImportedUsers {
    /// Whether somebody leaves a group or is disabled, which pauses invitations. In a preview, unconfirmed changes count too.
    pub fn pauses_links(&self, is_preview: bool) -> bool {
        let counts = |is_confirmed: bool| is_confirmed || is_preview;
        let disables = self.leavers.iter().any(|one| counts(one.is_confirmed));
        let removes = |one: &GroupChange| one.leaving > 0 && counts(one.is_confirmed);
        disables || self.groups.iter().any(removes)
    }

    pub(super) fn warn_of_paused_links(&mut self, is_preview: bool) {
        if self.pauses_links(is_preview) {
            let warning = "if people leave a group or are disabled, the existing invitation links into their groups are paused, \
                           and those into their rooms lose the room; hand out new links, or resume a group's link by adopting \
                           its invitation";
            self.warnings.push(warning.to_owned());
        }
    }

    /// The counts in a sentence.
    pub fn summary(&self) -> String {
        let new = self.changes.iter().filter(|one| one.is_new).count();
        let (changed, groups) = (self.changes.len() - new, self.new_groups.len());
        let mut text = format!(
            "New accounts: {new}. Changed: {changed}. Unchanged: {}. New groups: {groups}.",
            self.unchanged
        );
        let renamed = self
            .groups
            .iter()
            .filter(|one| one.is_confirmed && one.becomes.is_some());
        let disabled = self.leavers.iter().filter(|one| one.is_confirmed);
        for (what, count) in [
            ("Renamed groups", renamed.count()),
            ("Disabled", disabled.count()),
            ("Skipped rows", self.skipped.len()),
        ] {
            if count > 0 {
                text.push_str(&format!(" {what}: {count}."));
            }
        }
        text
    }
}
