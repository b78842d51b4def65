//! `eider user profile`: shows and changes an account's display name and details.

use clap::Args;
use eider_admin::operations::profiles::{ProfileSet, ProfileShow};
use eider_admin::protocol::Failure;

use crate::request::ask;
use crate::{Global, output};

#[derive(Debug, Args)]
pub struct Profile {
    /// The account, for example anna@example.org
    account: String,
    /// The display name; an empty text removes it
    #[arg(long)]
    name: Option<String>,
    /// The email address; an empty text removes it
    #[arg(long)]
    email: Option<String>,
    /// The telephone number; an empty text removes it
    #[arg(long)]
    phone: Option<String>,
    /// The URL of a picture for apps, which the server never fetches; an empty text removes it
    #[arg(long, value_name = "URL")]
    picture_url: Option<String>,
}

pub async fn run(global: &Global, profile: Profile) -> Result<(), Failure> {
    let Profile {
        account,
        name,
        email,
        phone,
        picture_url,
    } = profile;
    let info = if name.is_none() && email.is_none() && phone.is_none() && picture_url.is_none() {
        ask(global, ProfileShow { account }).await?
    } else {
        let request = ProfileSet {
            account,
            name,
            email,
            phone,
            picture_url,
        };
        ask(global, request).await?
    };
    if global.json {
        output::json(&info);
        return Ok(());
    }
    let groups = Some(info.groups.join(", "));
    for (label, value) in [
        ("name", info.name),
        ("email", info.email),
        ("phone", info.phone),
        ("groups", groups),
    ] {
        output::line(format_args!("{label:7}{}", value.unwrap_or_default()));
    }
    if let Some(url) = info.picture_url {
        output::line(format_args!("picture {url}"));
    }
    Ok(())
}
