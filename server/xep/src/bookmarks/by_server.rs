//! Bookmarks that the server adds and removes by itself, for the rooms of shared groups. In a cluster, this runs on the member
//! that serves the account.

use std::sync::Arc;

use eider_config::Config;
use eider_storage::AccountId;
use eider_xmpp::element::Element;
use eider_xmpp::error::StanzaError;
use eider_xmpp::jid::BareJid;
use eider_xmpp::ns;
use eider_xmpp::payload::bookmarks::List;
use eider_xmpp::stanza::{Kind, Stanza};

use super::Bookmarks;
use super::stores::Stores;
use crate::{Afterwards, Request};

impl Bookmarks {
    /// Lets `change` read and change an account's bookmarks, stores them in all formats, and notifies its clients.
    ///
    /// # Errors
    /// The database fails, or a limit is exceeded.
    pub async fn edit(
        &self,
        config: Arc<Config>,
        account: &BareJid,
        id: AccountId,
        change: &mut (dyn FnMut(&mut List) + Send),
    ) -> Result<(), StanzaError> {
        let request = Request {
            stanza: Stanza::empty(Kind::Iq),
            payload: Element::new("pubsub", ns::PUBSUB),
            set: true,
            from: account.to_jid(),
            to: account.clone(),
            session: None,
            config,
            afterwards: Afterwards::default(),
        };
        let _guard = self.lock_of(id).lock_owned().await;
        let mut stores = Stores::new(&*self.storage, &self.pep, &request, id);
        stores.merge().await?;
        let mut list = stores.list();
        change(&mut list);
        stores.write(&list, None).await
    }
}
