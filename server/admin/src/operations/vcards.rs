//! Operations on the vCards of accounts (XEP-0054).

use eider_xmpp::ns;
use serde::{Deserialize, Serialize};

use super::{Context, Declaration, Entry, Needs, Operation, Placement};
use crate::acting;
use crate::protocol::{Failure, FailureKind};

pub(super) const OPERATIONS: &[Entry] = &[Entry::of::<VcardShow>(), Entry::of::<VcardSet>()];

inputs! {
    /// Shows an account's vCard.
    pub struct VcardShow {
        /// The account's bare JID.
        pub account: String,
    }

    /// Replaces an account's vCard. Its photo becomes the account's avatar.
    pub struct VcardSet {
        /// The account's bare JID.
        pub account: String,
        /// The `vCard` element.
        pub xml: String,
    }
}

impl Operation for VcardShow {
    type Output = VcardInfo;
    const DECLARATION: Declaration =
        Declaration::reads("vcards", "vcard-show").needs(Needs::Database);
    concerns!(account);
    audit!(account);

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let account = context.account(&self.account)?;
        let id = context.account_id(&account).await?;
        let Some(vcard) = context.storage().vcard_get(id).await? else {
            let what = format!("{} has no vCard", account.jid());
            return Err(Failure::new(FailureKind::NotFound, what));
        };
        Ok(VcardInfo { xml: vcard.xml })
    }
}

impl Operation for VcardSet {
    type Output = ();
    const DECLARATION: Declaration =
        Declaration::changes("vcards", "vcard-set").on(Placement::Home);
    concerns!(account);
    audit!(account);

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let account = acting::any_account(context, &self.account).await?;
        let vcard = acting::element(&self.xml, ns::VCARD)?;
        // Any other element would be a different request in the account's name.
        if !vcard.is("vCard", ns::VCARD) {
            let what = "the XML must be a vCard element in the namespace vcard-temp";
            return Err(Failure::new(FailureKind::Usage, what));
        }
        acting::set(context, &account, &account, vcard).await?;
        tracing::info!(%account, "vCard set by command");
        Ok(())
    }
}

/// A vCard.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct VcardInfo {
    /// The `vCard` element.
    pub xml: String,
}
