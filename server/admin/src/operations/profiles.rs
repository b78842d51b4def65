//! Operations on the display names and profiles of accounts.

use eider_core::account::profile::{PICTURE_URL_BYTES_MAX, TEXT_MAX, add_to_vcard, is_picture_url};
use eider_storage::Profile;
use eider_xmpp::element::Element;
use eider_xmpp::payload::vcard;
use futures_util::future::BoxFuture;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::{Context, Declaration, Entry, Needs, Operation};
use crate::acting;
use crate::protocol::Failure;

pub(super) const OPERATIONS: &[Entry] = &[Entry::of::<ProfileShow>(), Entry::of::<ProfileSet>()];

inputs! {
    /// Shows an account's display name, details and groups.
    pub struct ProfileShow {
        /// The account's bare JID.
        pub account: String,
    }

    /// Changes an account's display name and details, which only its host's accounts and its contacts see.
    #[derive(Default)]
    pub struct ProfileSet {
        /// The account's bare JID.
        pub account: String,
        /// The display name. An empty text removes it.
        pub name: Option<String>,
        /// The email address. An empty text removes it.
        pub email: Option<String>,
        /// The telephone number. An empty text removes it.
        pub phone: Option<String>,
        /// The URL of a picture, which apps get with the name. The server never fetches it. An empty text removes it.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub picture_url: Option<String>,
    }
}

/// An account's profile.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct ProfileInfo {
    /// The account's bare JID.
    pub account: String,
    /// Its display name.
    pub name: Option<String>,
    /// Its email address.
    pub email: Option<String>,
    /// Its telephone number.
    pub phone: Option<String>,
    /// Its own avatar, or else the photo from its source, as a `data:` URL.
    pub avatar: Option<String>,
    /// The URL of the picture that a backend has set.
    #[serde(default)]
    pub picture_url: Option<String>,
    /// The names of its shared groups.
    pub groups: Vec<String>,
}

async fn show(context: &Context, address: &str) -> Result<ProfileInfo, Failure> {
    let (storage, account) = (context.storage(), context.account(address)?);
    let id = context.account_id(&account).await?;
    let (profile, groups) = (
        storage.profile_get(id).await?,
        storage.group_memberships(id).await?,
    );
    let card = storage
        .vcard_get(id)
        .await?
        .and_then(|card| Element::parse_stored(card.xml).ok());
    let photo = add_to_vcard(card, &profile).and_then(|card| vcard::photo(&card));
    // Detect the image type from the bytes, because the type that the user has declared is not trusted. PNG is only the
    // fallback: the bytes are not converted, and are labelled `image/png` if their format is not recognised.
    let photo = photo.map(|photo| vcard::Photo::new(photo.bytes, "image/png"));
    Ok(ProfileInfo {
        account: account.jid(),
        name: profile.name,
        email: profile.email,
        phone: profile.phone,
        avatar: photo.map(|photo| {
            format!(
                "data:{};base64,{}",
                photo.media_type,
                vcard::encode(&photo.bytes)
            )
        }),
        picture_url: profile.picture_url,
        groups: groups.into_iter().map(|group| group.name).collect(),
    })
}

impl Operation for ProfileShow {
    type Output = ProfileInfo;
    const DECLARATION: Declaration =
        Declaration::reads("accounts", "profile-show").needs(Needs::Database);
    concerns!(account);
    audit!(account);

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        show(context, &self.account).await
    }
}

/// The empty values that replace these fields in a change's result, if the caller lacks the scope for reading them.
fn profile_details() -> Value {
    json!({ "name": null, "email": null, "phone": null, "avatar": null, "picture_url": null, "groups": [] })
}

impl ProfileSet {
    fn validate(&self) -> Result<(), Failure> {
        let texts = [&self.name, &self.email, &self.phone];
        if texts
            .into_iter()
            .flatten()
            .any(|text| text.chars().count() > TEXT_MAX)
        {
            let what = format!(
                "a name, an email address or a telephone number can have at most {TEXT_MAX} characters"
            );
            return Err(Failure::usage(what));
        }
        if let Some(url) = &self.picture_url
            && !url.is_empty()
            && !is_picture_url(url)
        {
            return Err(Failure::usage(format!(
                "picture_url must begin with https:// or http://, and have no space and at most {PICTURE_URL_BYTES_MAX} bytes"
            )));
        }
        Ok(())
    }
}

impl Operation for ProfileSet {
    type Output = ProfileInfo;
    const DECLARATION: Declaration = Declaration::changes("accounts", "profile-set")
        .withholding(profile_details)
        .needs(Needs::Database);
    concerns!(account);
    audit!(account);

    fn check<'a>(&'a self, _: &'a Context) -> BoxFuture<'a, Result<(), Failure>> {
        Box::pin(async move { self.validate() })
    }

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        self.validate()?;
        let account = context.account(&self.account)?;
        let id = context.account_id(&account).await?;
        let old = context.storage().profile_get(id).await?;
        let new = Profile {
            is_name_chosen: old.is_name_chosen && self.name.is_none(),
            is_name_restricted: old.is_name_restricted,
            name: self.name.or(old.name),
            email: self.email.or(old.email),
            phone: self.phone.or(old.phone),
            photo: old.photo,
            picture_url: self.picture_url.or(old.picture_url),
        };
        let jid = acting::address(&account.jid())?.bare();
        context.accounts().set_profile(&jid, id, new).await?;
        show(context, &self.account).await
    }
}
