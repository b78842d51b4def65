//! XEP-0055: Jabber Search, and the ad-hoc command with which users agree to be found.
//!
//! A host answers only its own users, so nothing reaches other servers, other hosts or anonymous users.

use std::sync::Arc;

use eider_base::errors::storage_error;
use eider_config::Feature;
use eider_core::account::cache::AccountCache;
use eider_core::account::reach::PrivacyList;
use eider_core::account::user_search::{
    FIELDS, card_without_name, index, is_always_listed, searches,
};
use eider_core::conversations::Conversations;
use eider_core::names;
use eider_storage::{AccountId, Storage};
use eider_xmpp::element::Element;
use eider_xmpp::error::{StanzaCondition, StanzaError};
use eider_xmpp::jid::BareJid;
use eider_xmpp::ns;
use eider_xmpp::payload::data_forms::{Field, FieldKind, Form, FormKind};
use futures_util::future::BoxFuture;

use crate::commands::{Command, Outcome};
use crate::{Access, Answer, Request, Route, Spec, Status, Target, handler};

pub(crate) const SPEC: Spec = Spec {
    number: 55,
    name: "Jabber Search",
    version: "1.3",
    status: Status::Complete,
    note: "finds users of the same host who agreed to it or share a group with the searcher",
    features: &[(Target::Server, ns::SEARCH)],
    switch: Some(Feature::Search),
};

const RESULTS_MAX: u32 = 50;
const INSTRUCTIONS: &str =
    "Enter the beginning of a name or an email address. The first 50 matches are shown.";
/// The only field of the command: whether all users of the host may find the account.
const LISTED: &str = "listed";

/// The address of a user, and the values of [`FIELDS`].
type Found = (BareJid, Vec<String>);

/// The user search of all hosts.
#[derive(Clone)]
pub struct UserSearch {
    pub storage: Arc<dyn Storage>,
    /// Block lists.
    pub cache: Arc<AccountCache>,
    /// Finds out who may see a restricted name.
    pub conversations: Conversations,
}

/// The requester's account, if it belongs to the host that is searched.
fn user(request: &Request) -> Option<AccountId> {
    let session = request.session.as_deref()?;
    session
        .account
        .filter(|_| session.bare.domain() == request.to.domain())
}

impl UserSearch {
    /// The route for requesting the search fields and for searching.
    pub fn routes(&self) -> Vec<Route> {
        vec![Route {
            target: Target::Server,
            ns: ns::SEARCH,
            name: "query",
            access: Access::Anyone,
            switch: Some(Feature::Search),
            handler: handler(
                self,
                |this, request| async move { this.answer(&request).await },
            ),
        }]
    }

    async fn answer(&self, request: &Request) -> Answer {
        let forbidden = || {
            StanzaError::new(StanzaCondition::Forbidden)
                .text("only the users of this host may search it")
        };
        let searcher = user(request).ok_or_else(forbidden)?;
        let query = Element::new("query", ns::SEARCH);
        if !request.set {
            return Ok(Some(with_fields(query)));
        }
        let form = request
            .payload
            .child("x", ns::DATA_FORMS)
            .map(Form::parse)
            .transpose();
        let form = form.map_err(|error| {
            StanzaError::new(StanzaCondition::BadRequest).text(error.to_string())
        })?;
        if form
            .as_ref()
            .is_some_and(|form| form.kind == FormKind::Cancel)
        {
            return Ok(Some(query));
        }
        let values = FIELDS.map(|(name, _)| match &form {
            Some(form) => form.value(name).unwrap_or_default().to_owned(),
            None => request
                .payload
                .child_text(name, ns::SEARCH)
                .unwrap_or_default(),
        });
        let mut found: Vec<Found> = Vec::new();
        for terms in searches(&values) {
            let more = self.find(request, searcher, &terms).await;
            for user in more.map_err(|error| storage_error(&error))? {
                if !found.contains(&user) {
                    found.push(user);
                }
            }
        }
        found.truncate(RESULTS_MAX as usize);
        Ok(Some(match form {
            Some(_) => query.with_child(table(found).to_element()),
            None => query.with_children(found.into_iter().map(item)),
        }))
    }

    /// Finds the users who match the terms, except those who block the searcher. Privacy lists do not apply, because no stanza is
    /// exchanged. A `card` holds the values of a user's search fields.
    async fn find(
        &self,
        request: &Request,
        searcher: AccountId,
        terms: &[String],
    ) -> Result<Vec<Found>, eider_storage::Error> {
        let source = &request.host().source;
        let lists_sourced = source.list_users && source.kind.is_some();
        let mut found = Vec::new();
        for (name, card) in self
            .storage
            .search_find(searcher, terms, lists_sourced, RESULTS_MAX)
            .await?
        {
            let Ok(jid) = BareJid::new(Some(&name), request.to.domain()) else {
                continue;
            };
            let cached = self.cache.load(&jid).await?;
            if let Some(cached) = cached
                && cached.allows(&request.from, PrivacyList::Skip)
            {
                found.push((cached.id, (jid, card)));
            }
        }
        self.without_withheld_names(request, terms, found).await
    }

    /// The index has restricted names too. A searcher who may not see one must neither get it, nor find its owner by it.
    async fn without_withheld_names(
        &self,
        request: &Request,
        terms: &[String],
        found: Vec<(AccountId, Found)>,
    ) -> Result<Vec<Found>, eider_storage::Error> {
        let mut shown = Vec::new();
        if found.is_empty() {
            return Ok(shown);
        }
        let Some(viewer) = self.cache.load(&request.from.bare()).await? else {
            return Ok(shown);
        };
        let mut addresses = Vec::new();
        for (_, (jid, _)) in &found {
            addresses.push(jid.as_str().to_owned());
        }

        let withheld = names::withheld(&self.conversations, &viewer, &addresses).await?;
        for (id, (jid, card)) in found {
            if !withheld.contains(jid.as_str()) {
                shown.push((jid, card));
            } else if let Some(card) = card_without_name(&*self.storage, &jid, id, terms).await? {
                shown.push((jid, card));
            }
        }
        Ok(shown)
    }
}

fn text_fields() -> [Field; 4] {
    FIELDS.map(|(name, label)| Field::new(name, FieldKind::TextSingle).label(label))
}

/// §2.1 and §3: the same fields as elements and as a form.
fn with_fields(query: Element) -> Element {
    let form = Form::typed(FormKind::Form, ns::SEARCH)
        .title("User search")
        .instructions(INSTRUCTIONS);
    let form = text_fields().into_iter().fold(form, Form::with);
    query
        .with_child(Element::new("instructions", ns::SEARCH).with_text(INSTRUCTIONS))
        .with_children(FIELDS.map(|(name, _)| Element::new(name, ns::SEARCH)))
        .with_child(form.to_element())
}

fn item((jid, card): Found) -> Element {
    let values = FIELDS.into_iter().zip(card);
    Element::new("item", ns::SEARCH)
        .with_attr("jid", jid.as_str())
        .with_children(
            values.map(|((name, _), value)| Element::new(name, ns::SEARCH).with_text(value)),
        )
}

/// §3: the results as a form. Every row has a value in each column, even an empty one (XEP-0004 §3.4).
fn table(found: Vec<Found>) -> Form {
    let mut columns = vec![Field::new("jid", FieldKind::JidSingle).label("Address")];
    columns.extend(text_fields());
    let cell = |(column, value): (&Field, String)| {
        Field {
            kind: None,
            label: None,
            ..column.clone()
        }
        .value(value)
    };
    let mut form = Form::typed(FormKind::Result, ns::SEARCH);
    for (jid, mut card) in found {
        card.insert(0, jid.as_str().to_owned());
        form.items
            .push(columns.iter().zip(card).map(cell).collect());
    }
    form.reported = Some(columns);
    form
}

impl Command for UserSearch {
    fn node(&self) -> &'static str {
        "user-search"
    }

    fn name(&self) -> &'static str {
        "User Search Setting"
    }

    fn is_allowed<'a>(&'a self, request: &'a Request) -> BoxFuture<'a, bool> {
        Box::pin(async move {
            let host = request.host();
            user(request).is_some()
                && host.has(Feature::Search)
                && !is_always_listed(host, &request.from.bare())
        })
    }

    fn form(&self) -> Option<Form> {
        let label = "Let all users of this domain find my address, name and email address";
        let listed = Field::new(LISTED, FieldKind::Boolean).label(label);
        Some(Form::new(FormKind::Form).title(self.name()).with(listed))
    }

    fn prefill<'a>(&'a self, request: &'a Request, mut form: Form) -> BoxFuture<'a, Form> {
        Box::pin(async move {
            if let Some(account) = user(request)
                && let Ok(is_listed) = self.storage.search_is_listed(account).await
                && let Some(field) = form.fields.first_mut()
            {
                field.values = vec![u8::from(is_listed == Some(true)).to_string()];
            }
            form
        })
    }

    fn run<'a>(&'a self, request: &'a Request, form: &'a Form) -> BoxFuture<'a, Outcome> {
        Box::pin(async move {
            let Some(account) = user(request).filter(|_| form.kind != FormKind::Cancel) else {
                return Outcome::Done("Nothing was changed.".to_owned());
            };
            let is_listed = form.boolean(LISTED) == Some(true);
            match index(
                &*self.storage,
                &request.from.bare(),
                account,
                Some(is_listed),
            )
            .await
            {
                Ok(()) if is_listed => {
                    Outcome::Done("All users of this domain can find you.".to_owned())
                }
                Ok(()) => {
                    Outcome::Done("Only members of your shared groups can find you.".to_owned())
                }
                Err(error) => Outcome::Refused(storage_error(&error)),
            }
        })
    }
}
