//! Creates the account of a row together with its name, which takes far fewer statements than `user-add` and `profile-set`.

use eider_core::account::changes::{Change, NewAccount};
use eider_storage::AccountOrigin;

use crate::operations::users::UserAdd;
use crate::operations::{Context, Declaration, Needs, Operation};
use crate::protocol::{Count, Failure, Password};

inputs! {
    /// Creates a local account for an import.
    pub struct Newcomer {
        /// The account's bare JID, in its normal form.
        pub account: String,
        /// Without it, the user needs a password reset link.
        pub password: Option<Password>,
        /// The display name to assign.
        pub name: Option<String>,
    }
}

/// It is authorized and audited as `user-add`. No front end offers it, and it is never forwarded.
impl Operation for Newcomer {
    type Output = Count;
    const DECLARATION: Declaration =
        Declaration::changes("accounts", UserAdd::NAME).needs(Needs::NewOrExistingDatabase);
    concerns!(account);
    audit!(account);

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let account = context.account(&self.account)?;
        account.check_is_local(&context.config)?;
        let change = Change::Create(NewAccount {
            password: self.password.map(|password| password.0),
            origin: AccountOrigin::default(),
            display_name: self.name,
        });
        crate::operations::users::apply(context, &account, change).await
    }
}
