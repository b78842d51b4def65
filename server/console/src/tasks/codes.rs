//! Printable sheets of QR codes, one per group, with which new users choose their passwords.

use std::collections::HashSet;

use askama::Template;
use eider_admin::operations::invitations::InvitationReset;
use eider_admin::operations::users::UserList;
use eider_admin::protocol::{AccountInfo, Failure};
use eider_base::clock;
use eider_storage::{InvitationKind, Timestamp};

use super::{Outcome, SubmittedForm, TaskForm, groups, validity};
use crate::cell::{Action, Text};
use crate::field::Field;
use crate::form::back;
use crate::format::localpart;
use crate::qr::Qr;
use crate::submission::Claim;
use crate::view::{Page, Section};
use crate::visit::Visit;

/// The most codes on one page.
const CODES_MAX: usize = 2_000;

/// The instruction on a card, which surrounds the date on which its code expires.
struct Language {
    tag: &'static str,
    name: &'static str,
    before_date: &'static str,
    after_date: &'static str,
}

/// The languages of the page that a code leads to. The first is the default.
#[rustfmt::skip]
static LANGUAGES: [Language; 5] = [
    Language { tag: "en", name: "English", before_date: "Scan this before ", after_date: ", and choose a password." },
    Language { tag: "de", name: "Deutsch", before_date: "Vor dem ", after_date: " scannen und ein Passwort wählen." },
    Language { tag: "es", name: "Español", before_date: "Escanea el código antes del ", after_date: " y elige una contraseña." },
    Language { tag: "fr", name: "Français", before_date: "Scannez avant le ", after_date: " et choisissez un mot de passe." },
    Language { tag: "zh-Hans", name: "简体中文", before_date: "请在 ", after_date: " 之前扫码并设置密码。" },
];

#[derive(Template)]
#[template(path = "console/codes.html")]
struct Sheet {
    language: &'static Language,
    cards: Vec<Card>,
}

struct Card {
    name: Text,
    account: Text,
    link: String,
    qr: Qr,
    expires: String,
}

pub(super) async fn form(visit: &Visit) -> Result<TaskForm, Failure> {
    let names = groups::names(visit, false).await?;
    let mut selected = Vec::from_iter(visit.query.all("group").into_iter().map(localpart));
    let is_ungrouped = visit.query.get("ungrouped").is_some();
    if visit.query.get("all_groups").is_some() || (selected.is_empty() && !is_ungrouped) {
        selected.clone_from(&names);
    }
    let selected = selected.join("\n");
    let fields = vec![
        Field::checkbox(
            "ungrouped",
            "Include people who are in no group",
            is_ungrouped || names.is_empty(),
        ),
        Field::new("groups", "One sheet for each of these groups", &selected).any_of(names),
        Field::new("language", "Language of the cards", LANGUAGES[0].tag)
            .one_of(&LANGUAGES.each_ref().map(|one| (one.tag, one.name))),
        validity(30 * 24, &[1, 7, 90]),
        Field::checkbox("replace", "Replace codes that are still valid", false)
            .help("Cards that were already handed out then no longer work."),
    ];
    let summary = "Everybody who has never logged in gets a personal code for choosing a password, unless they \
                   still have a valid one, or their account was imported from another server.";
    Ok(TaskForm::new("Print QR codes", summary, fields).submit("Create codes"))
}

/// Whether an account gets a code. A code gives control of its account, so accounts in use and administrators get none.
fn needs_code(visit: &Visit, info: &AccountInfo, in_use: &HashSet<String>) -> bool {
    let is_unused = !in_use.contains(&info.account);
    is_unused && info.enabled && info.source == "local" && visit.role(&info.account).is_none()
}

/// The title and the people of each sheet. Somebody in several selected groups is on the first sheet only.
async fn sheets(
    visit: &Visit,
    entered: &SubmittedForm,
) -> Result<Vec<(String, Vec<AccountInfo>)>, Failure> {
    let selected: HashSet<&str> = entered.values.all("groups").into_iter().collect();
    let (mut sheets, mut grouped, mut printed) = (Vec::new(), HashSet::new(), HashSet::new());
    // Opening the form has checked that the caller may read the groups. `group-show` would read all of them once per group.
    let host = visit.host();
    let groups = eider_admin::groups::list(&*visit.commands.storage, &host, "", usize::MAX).await?;
    for group in groups {
        let is_selected = selected.contains(group.name.as_str());
        if !is_selected && !entered.is_on("ungrouped") {
            continue;
        }
        let mut people = Vec::new();
        for member in group.members.iter().map(|name| format!("{name}@{host}")) {
            if is_selected && printed.insert(member.clone()) {
                people.push(visit.account(&member).await?);
            }
            grouped.insert(member);
        }
        sheets.push((group.name, people));
    }
    if entered.is_on("ungrouped") {
        let list = UserList {
            host: Some(host.clone()),
            limit: CODES_MAX as u32 + 1,
            ..UserList::default()
        };
        let mut people = visit.call(list).await?;
        if people.len() > CODES_MAX {
            return Err(Failure::usage(format!(
                "a host with more than {CODES_MAX} accounts can print codes only by group"
            )));
        }
        people.retain(|one| !grouped.contains(&one.account));
        sheets.push(("No group".to_owned(), people));
    }
    let everybody = sheets.iter().flat_map(|(_, people)| people);
    let addresses = Vec::from_iter(everybody.map(|one| one.account.as_str()));
    let in_use = visit
        .commands
        .storage
        .account_in_use(&host, &addresses)
        .await?;
    for (_, people) in &mut sheets {
        people.retain(|one| needs_code(visit, one, &in_use));
        people.sort_by_key(|one| one.name.clone());
    }
    sheets.retain(|(_, people)| !people.is_empty());
    Ok(sheets)
}

/// Removes the people who have a valid code, which a new one would cancel. Returns their number. Nobody has seen the codes
/// that an interrupted attempt has created since `began`.
async fn remove_holders(
    visit: &Visit,
    sheets: &mut Vec<(String, Vec<AccountInfo>)>,
    began: Timestamp,
) -> Result<usize, Failure> {
    let (host, storage) = (visit.host(), &visit.commands.storage);
    let links = storage.invitation_list(Some(&host), None, clock::timestamp(), u32::MAX);
    let resets = links
        .await?
        .into_iter()
        .filter(|one| one.kind == InvitationKind::Reset && one.created_at < began);
    let holders = HashSet::<String>::from_iter(resets.filter_map(|one| one.localpart));
    let mut count = 0;
    for (_, people) in sheets.iter_mut() {
        let has_code = |one: &mut AccountInfo| holders.contains(&localpart(&one.account));
        count += people.extract_if(.., has_code).count();
    }
    sheets.retain(|(_, people)| !people.is_empty());
    Ok(count)
}

pub(super) async fn run(visit: &Visit, entered: &SubmittedForm) -> Result<Outcome, Failure> {
    let valid_seconds = entered.valid_seconds()?;
    let chosen = LANGUAGES
        .iter()
        .find(|one| one.tag == entered.text("language"));
    let language = chosen.unwrap_or(&LANGUAGES[0]);
    let mut sheets = sheets(visit, entered).await?;
    let (claim, began) = Claim::begin(visit, &["codes"]).await?;
    let mut holders = 0;
    if !entered.is_on("replace") {
        holders = remove_holders(visit, &mut sheets, began).await?;
    }
    let count: usize = sheets.iter().map(|(_, people)| people.len()).sum();
    if count == 0 && holders > 0 {
        let hint = "for lost cards, select \"Replace codes that are still valid\"";
        return Err(Failure::usage("everybody who needs a code has a valid one").hint(hint));
    }
    if count == 0 {
        let hint = "for a forgotten password, open the account and choose \"Reset link\"";
        return Err(
            Failure::usage("nobody in the selected groups is waiting for a first login").hint(hint),
        );
    }
    if count > CODES_MAX {
        return Err(
            Failure::usage(format!("at most {CODES_MAX} codes can be printed at once"))
                .hint("select fewer groups"),
        );
    }
    let mut summary =
        "Print this page now, because the codes are not shown again. Give each person only their \
                       own code."
            .to_owned();
    if holders > 0 {
        summary.push_str(&format!(" People who keep their earlier code: {holders}."));
    }
    let mut page =
        Page::new("QR codes", &summary).action(Some(Action::link("Back", back(visit).to_owned())));
    page.is_printable = true;
    for (title, people) in sheets {
        let mut cards = Vec::new();
        for person in people {
            cards.push(card(visit, person, valid_seconds).await?);
        }
        page = page.section(Section::new(&title, Sheet { language, cards }).class("card sheet"));
    }
    claim.end(visit).await?;
    Ok(Outcome::Show(Box::new(page)))
}

/// Creates a person's code, which replaces her earlier one.
async fn card(
    visit: &Visit,
    person: AccountInfo,
    valid_seconds: Option<u64>,
) -> Result<Card, Failure> {
    let reset = InvitationReset {
        account: person.account.clone(),
        valid_seconds,
    };
    let created = visit.call(reset).await?;
    let link = created.link.unwrap_or(created.uri);
    let date = created.info.expires.split('T').next();
    Ok(Card {
        name: Text::new(person.name.unwrap_or_default()),
        account: Text::new(person.account),
        qr: Qr::new(&link),
        link,
        expires: date.unwrap_or_default().to_owned(),
    })
}
