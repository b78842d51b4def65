//! `eider vcard`: shows and replaces the vCard of an account (XEP-0054).

use clap::Subcommand;
use eider_admin::operations::vcards::{VcardSet, VcardShow};
use eider_admin::protocol::Failure;

use crate::request::ask;
use crate::{Global, input, output};

/// Show or replace the vCard of an account
#[derive(Debug, Subcommand)]
pub enum Vcard {
    /// Print the vCard as XML
    Show {
        /// The account, for example anna@example.org
        account: String,
    },
    /// Replace the vCard; its photo becomes the account's avatar
    Set {
        /// The account, for example anna@example.org
        account: String,
        /// The vCard element, or - to read it from standard input
        xml: String,
    },
}

pub async fn run(global: &Global, command: Vcard) -> Result<(), Failure> {
    match command {
        Vcard::Show { account } => {
            let vcard = ask(global, VcardShow { account }).await?;
            output::result(global, &vcard, escape_controls(&vcard.xml));
        }
        Vcard::Set { account, xml } => {
            let xml = input::text(xml)?;
            ask(global, VcardSet { account, xml }).await?;
            output::remark(global, "the vCard was saved");
        }
    }
    Ok(())
}

/// Escapes control characters in the notation of XML, so that `eider vcard set` reads the same vCard.
fn escape_controls(xml: &str) -> String {
    let mut out = String::with_capacity(xml.len());
    for c in xml.replace("\r\n", "\n").chars() {
        if output::is_unsafe(c) && !matches!(c, '\n' | '\t') {
            out.push_str(&format!("&#{};", u32::from(c)));
        } else {
            out.push(c);
        }
    }
    out
}
