//! Tells a link's creator when somebody first tries it after a removal has paused it.

use eider_base::clock;
use eider_storage::{Error, InvitationRecord};
use eider_xmpp::element::Element;
use eider_xmpp::ns;
use eider_xmpp::stanza::Stanza;

use super::Invitations;

fn notice(link: &InvitationRecord, to: &str) -> Stanza {
    let id = &link.id;
    let target = if link.terms.groups.is_empty() {
        String::new()
    } else {
        format!(" for \"{}\"", link.terms.groups.join(", "))
    };
    let text = format!(
        "Somebody has tried your invitation link{target}. It is paused, because its group has been removed, or because somebody \
         who may have the link has been removed or disabled, and could return with another account. Give the others a new link. \
         An administrator can also resume it with `eider invite adopt {id}`."
    );
    let message = Element::new("message", ns::CLIENT)
        .with_attr("type", "chat")
        .with_attr("from", link.host.as_str())
        .with_attr("to", to)
        .with_attr("id", format!("{id}/paused/{}", clock::timestamp().0))
        .with_child(Element::new("body", ns::CLIENT).with_text(text));
    Stanza::from_element(&message)
}

impl Invitations {
    /// A command or an API token has no address, so the inviter is told instead, or else only the log.
    pub(super) async fn report_if_paused(&self, id: &str) -> Result<(), Error> {
        let link = self.storage.invitation_get(id).await?;
        let Some((link, send)) = link.zip(self.notices.as_ref()) else {
            return Ok(());
        };
        if link.expires_at <= clock::timestamp()
            || !self.storage.invitation_note_refusal(id).await?
        {
            return Ok(());
        }

        tracing::warn!(
            id,
            "somebody has tried an invitation that a removal has paused"
        );
        let creator = link.creator.as_ref().filter(|one| one.account.is_some());
        let recipient = creator.map(|one| &one.name).or(link.inviter.as_ref());
        if let Some(to) = recipient
            && let Err(error) = send(notice(&link, to)).await
        {
            tracing::info!(id, %error, "the creator of a paused invitation is not told");
        }
        Ok(())
    }
}
