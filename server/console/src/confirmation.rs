//! Describes the subject of a destructive operation in its form, in addition to the operation's own warning.

use eider_admin::operations::Request;
use eider_admin::operations::erasure::UserErase;
use eider_admin::operations::groups::GroupList;
use eider_admin::operations::rooms::RoomDestroy;
use eider_admin::operations::uploads::{UploadDelete, UploadList, short_id};
use eider_admin::operations::users::UserRemove;
use eider_admin::protocol::{Failure, FailureKind};
use eider_storage::Upload;

use crate::cell::{Cell, text};
use crate::format::{localpart, url};
use crate::visit::Visit;
use crate::{cell, form, wording};

pub struct Confirmation {
    /// Facts about the subject. Each replaces a fixed argument that has the same label.
    pub details: Vec<(String, Cell)>,
    pub warning: String,
}

impl Confirmation {
    /// `key` is the form's key in [`wording`].
    pub async fn of(visit: &Visit, key: &str) -> Result<Self, Failure> {
        let mut own = Self {
            details: Vec::new(),
            warning: wording::of(key).warning.to_owned(),
        };
        match key {
            wording::USER_DISABLE | UserErase::NAME | UserRemove::NAME => own.add_role(visit, key),
            UploadDelete::NAME => own.add_file(visit).await?,
            RoomDestroy::NAME if visit.may(GroupList::NAME) => own.add_groups(visit).await?,
            _ => {}
        }
        Ok(own)
    }

    /// Warns if the operation would lock out an administrator of one of the caller's hosts, and says what becomes of the things
    /// that she has created.
    fn add_role(&mut self, visit: &Visit, key: &str) {
        let account = visit.address(visit.query.get("account").unwrap_or_default());
        if visit.account_link(&account).is_none() || visit.role(&account).is_none() {
            return;
        }
        let whose = if visit.caller.name() == account {
            "your own"
        } else {
            "an administrator's"
        };
        let created = match key {
            UserRemove::NAME => {
                "Its API tokens, links, hooks and components are paused until another administrator adopts them. \
                 Invitations to become its contact end. "
            }
            UserErase::NAME => {
                "Its API tokens and links are deleted, so adopt those that are in use first. Its hooks and components are \
                 paused. "
            }
            _ => "",
        };
        self.warning = format!(
            "This is {whose} account. If no administrator is left, only the server's operator can appoint one. {created}{}",
            self.warning
        );
    }

    async fn add_file(&mut self, visit: &Visit) -> Result<(), Failure> {
        let Some(file) = visit.query.owned("file") else {
            "The next step shows the file, and asks before it is deleted."
                .clone_into(&mut self.warning);
            return Ok(());
        };
        let host = visit.query.owned("host");
        let (file, owner) = find_file(visit, UploadDelete { file, host }).await?;
        self.details.push(("File".to_owned(), text(file.name)));
        if visit.may(UploadList::NAME) {
            self.details.extend([
                ("Owner".to_owned(), cell::optional(owner)),
                ("Size".to_owned(), cell::size(file.size)),
            ]);
        }
        Ok(())
    }

    async fn add_groups(&mut self, visit: &Visit) -> Result<(), Failure> {
        let Some(room) = visit.query.get("room") else {
            return Ok(());
        };
        let list = GroupList {
            host: Some(visit.host()),
            after: None,
            limit: None,
        };
        let mut groups = visit.call(list).await?;
        groups.retain(|group| group.room.as_deref() == Some(room));
        if !groups.is_empty() {
            let names = Vec::from_iter(groups.iter().map(|group| localpart(&group.group)));
            let label = "Room of the group".to_owned();
            self.details.push((label, text(names.join(", "))));
            self.warning += " The group keeps its members, and has no room until you give it a new one under \"Edit or rename\".";
        }
        Ok(())
    }
}

/// The file that the caller may delete with these arguments, and its owner.
async fn find_file(
    visit: &Visit,
    delete: UploadDelete,
) -> Result<(Upload, Option<String>), Failure> {
    visit.check(Request::new(delete.clone())).await?;
    delete.find(&*visit.commands.storage).await
}

/// The page that must confirm a request first, because its form could not name the subject.
pub async fn page_for(visit: &Visit, request: &Request) -> Result<Option<String>, Failure> {
    let Some(delete) = request.input::<UploadDelete>() else {
        return Ok(None);
    };
    if visit.query.get("file").is_some() {
        return Ok(None);
    }
    let file = match find_file(visit, delete).await {
        Ok((file, _)) => file,
        // The operation refuses this too, and records that in the audit log.
        Err(failure) if failure.kind == FailureKind::Forbidden => return Ok(None),
        Err(failure) => return Err(failure),
    };
    // The whole id allows a download, so it must not get into the browser's history.
    let id = short_id(&file.id);
    let query = [
        ("host", file.host.as_str()),
        ("file", id.as_str()),
        ("back", form::back(visit)),
    ];
    Ok(Some(url(&visit.path, &query)))
}
