//! Lets an administrator take over a link. Adopting one gives it effect just as creating one does, so it needs the same rights.

use eider_core::account::invitations::{Kind, LinkCheck};
use eider_storage::InvitationRecord;

use super::{InvitationCreate, InvitationReset, room_address};
use crate::grant::creator;
use crate::operations::{Context, Request, authorize};
use crate::protocol::{Failure, FailureKind};
use crate::server_admins;

/// Makes the caller the creator of the link with this id.
pub(super) async fn adopt(context: &Context, id: &str, host: Option<&str>) -> Result<(), Failure> {
    let storage = context.storage();
    let found = storage.invitation_get(id).await?;
    let found = found.filter(|link| host.is_none_or(|host| link.host == host));
    let mut link = found.ok_or_else(|| missing(id))?;
    check_could_create(context, &link).await?;

    let creator = creator(context).await?;
    link.creator = Some(creator.clone());
    if let Some(problem) = LinkCheck::new(storage, &context.config)
        .creator_problem(&link)
        .await?
    {
        let what = format!("with you as its creator, the link would be paused, because {problem}");
        return Err(Failure::new(FailureKind::Forbidden, what).hint("ask the server's operator"));
    }

    if !storage.invitation_adopt(id, &creator).await? {
        return Err(missing(id));
    }
    tracing::info!(id, by = creator.name, "invitation adopted by command");
    Ok(())
}

/// Authorizes the request that would create this link.
async fn check_could_create(context: &Context, link: &InvitationRecord) -> Result<(), Failure> {
    let request = match (link.kind, &link.localpart) {
        (Kind::Reset, Some(name)) => Request::new(InvitationReset {
            account: format!("{name}@{}", link.host),
            valid_seconds: None,
        }),
        _ => {
            let create = InvitationCreate {
                host: Some(link.host.clone()),
                name: link.localpart.clone(),
                from: link.inviter.clone(),
                valid_seconds: None,
                groups: link.terms.groups.clone(),
                uses: None,
                room: room_address(context, link).await?,
                note: None,
            };
            create.check_scopes(context, &link.host).await?;
            Request::new(create)
        }
    };

    let (caller, config) = (&context.caller, &context.config);
    authorize(
        caller,
        &request.declaration(),
        &request.0.addresses(),
        config,
    )?;
    server_admins::protect(caller, &request, config)
}

fn missing(id: &str) -> Failure {
    let what = format!(
        "there is no unused invitation with the id {id}, or its account or inviter is disabled"
    );
    Failure::new(FailureKind::NotFound, what).hint("eider invite list")
}
