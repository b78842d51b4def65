//! XEP-0377: finds the messages that a report discloses, and copies them, so that their writer cannot empty the report.
//!
//! A report discloses only messages from the reported address, in the reporter's own archive or in that of a room.
//!
//! The reporter can supply the text of an encrypted message. It is stored inside that message's copy, as `<decrypted/>`, so that
//! everything that deletes the copy also deletes the text.

use std::collections::{BTreeMap, HashMap, HashSet};

use eider_core::messages::stanza_ids::StanzaIds;
use eider_core::messages::versions::{self, Version};
use eider_storage::{AccountId, ArchivedRow, Error, MessageKind, Report, ReportedVersion, Storage};
use eider_xmpp::element::Element;
use eider_xmpp::ns;
use eider_xmpp::payload::hints;
use eider_xmpp::stanza::Stanza;

/// No further message of a report is read after this many bytes.
const READ_BYTES_MAX: usize = 256 * 1024;
/// The number of named messages whose other versions are looked up. Each search can read thousands of rows.
const SEARCHES_MAX: usize = 5;
/// The total size of one report's copies.
const COPIES_BYTES_MAX: usize = 32 * 1024;
/// A larger stanza is reduced to this much of its text, so that padding cannot prevent a copy.
const COPY_BYTES_MAX: usize = 4 * 1024;

/// A version of a reported message, as an administrator sees it.
pub struct Disclosed {
    pub version: ReportedVersion,
    /// Whether the archive has lost its content.
    pub is_retracted: bool,
    /// The text of an encrypted message according to the reporter. The server cannot verify it.
    pub reporter_text: Option<String>,
}

/// A message that a report names, and may disclose.
struct Named {
    owner: AccountId,
    row: ArchivedRow,
    host: String,
    writer: String,
    is_in_room: bool,
}

impl Named {
    fn check(
        report: &Report,
        reporter: Option<AccountId>,
        owner: AccountId,
        row: ArchivedRow,
    ) -> Option<Named> {
        let is_in_room = Some(owner) != reporter;
        if is_in_room && row.kind != MessageKind::Groupchat {
            return None;
        }

        let message = Stanza::parse_stored(row.bytes.clone()).ok()?;
        let from = message.from()?;
        let (host, writer) = if is_in_room {
            (from.domain().split_once('.')?.1, row.peer.as_str())
        } else {
            (report.host.as_str(), from.bare_str())
        };
        // A report has the real address instead of the nickname if the reporter may know it.
        if ![writer, from.as_str(), from.bare_str(), from.domain()]
            .contains(&report.reported.as_str())
        {
            return None;
        }

        let host = host.to_owned();
        let writer = writer.to_owned();
        Some(Named {
            owner,
            row,
            host,
            writer,
            is_in_room,
        })
    }

    fn disclose(&self, ids: &StanzaIds, version: &Version) -> Disclosed {
        // XEP-0377 §5: the recipient is left out.
        let mut message = version.stanza.rewrite().no_to().build().element();
        // The writer must not be able to supply the reporter's text.
        take_reporter_text(&mut message);
        Disclosed {
            version: ReportedVersion {
                stanza_id: ids.encode(self.owner, version.position.0),
                host: self.host.clone(),
                writer: self.writer.clone(),
                at: version.at,
                is_in_room: self.is_in_room,
                xml: message.to_xml(),
            },
            is_retracted: version.is_retracted(),
            reporter_text: None,
        }
    }
}

async fn named(
    storage: &dyn Storage,
    ids: &StanzaIds,
    report: &Report,
) -> Result<Vec<Named>, Error> {
    if report.messages.is_empty() {
        return Ok(Vec::new());
    }

    let name = report.reporter.split('@').next().unwrap_or_default();
    let reporter = storage.account_id(&report.host, name).await?;
    let own = match reporter {
        Some(reporter) => ids.find(storage, reporter, &report.messages).await?,
        None => HashMap::new(),
    };

    let mut found = Vec::new();
    let mut bytes = 0;
    for id in &report.messages {
        // The id of an imported message does not encode its position.
        let id = match reporter.zip(own.get(id)) {
            Some((reporter, position)) => ids.encode(reporter, position.0),
            None => id.clone(),
        };
        if bytes < READ_BYTES_MAX
            && let Some((owner, row)) = ids.row(storage, &id).await?
        {
            bytes += row.bytes.len();
            found.extend(Named::check(report, reporter, owner, row));
        }
    }
    Ok(found)
}

/// The named messages as the archives have them now, followed by their other versions.
async fn archived(
    storage: &dyn Storage,
    ids: &StanzaIds,
    report: &Report,
) -> Result<Vec<Disclosed>, Error> {
    let messages = named(storage, ids, report).await?;
    let mut found = Vec::new();
    for message in &messages {
        found.extend(Version::parse(&message.row).map(|version| message.disclose(ids, &version)));
    }

    let mut bytes: usize = found
        .iter()
        .map(|one: &Disclosed| one.version.xml.len())
        .sum();
    for message in messages.iter().take(SEARCHES_MAX) {
        // In another host's room, the reporter's right to read has been checked only for the named version.
        if message.host != report.host {
            continue;
        }
        let near = versions::of_row(storage, message.owner, &message.row, versions::Reach::Near);
        for version in near.await? {
            if version.position != message.row.pos && bytes < READ_BYTES_MAX {
                bytes += version.stanza.as_bytes().len();
                found.push(message.disclose(ids, &version));
            }
        }
    }

    let mut seen = HashSet::new();
    found.retain(|one| seen.insert(one.version.stanza_id.clone()));
    Ok(found)
}

fn shortened(xml: &str) -> Option<String> {
    let message = Element::parse_stored(xml).ok()?;
    let mut text = message.child_text("body", ns::CLIENT).unwrap_or_default();
    text.truncate(text.floor_char_boundary(COPY_BYTES_MAX));

    let short = Element::new("message", ns::CLIENT)
        .with_attr_opt("from", message.attr("from"))
        .with_child(Element::new("body", ns::CLIENT).with_text(text));
    Some(short.to_xml())
}

fn is_encrypted(xml: &str) -> bool {
    Element::parse_stored(xml)
        .is_ok_and(|message| hints::is_encrypted(&Stanza::from_element(&message)))
}

fn with_reporter_text(xml: &str, text: &str) -> Option<String> {
    let decrypted = Element::new("decrypted", ns::EIDER_REPORT).with_text(text);
    Some(
        Element::parse_stored(xml)
            .ok()?
            .with_child(decrypted)
            .to_xml(),
    )
}

fn take_reporter_text(message: &mut Element) -> Option<String> {
    let text = message.child_text("decrypted", ns::EIDER_REPORT);
    message.retain_children(|child| child.ns() != ns::EIDER_REPORT);
    text
}

/// A stored copy, with the reporter's text separated from the message.
fn from_copy(mut version: ReportedVersion) -> Disclosed {
    let mut reporter_text = None;
    if let Ok(mut message) = Element::parse_stored(version.xml.as_str()) {
        reporter_text = take_reporter_text(&mut message);
        version.xml = message.to_xml();
    }
    Disclosed {
        version,
        is_retracted: true,
        reporter_text,
    }
}

/// The copies to store with a new report. `decrypted` has the reporter's texts, by stanza-id.
pub(crate) async fn copies(
    storage: &dyn Storage,
    ids: &StanzaIds,
    report: &Report,
    decrypted: &BTreeMap<String, String>,
) -> Result<Vec<ReportedVersion>, Error> {
    let mut kept = Vec::new();
    let mut bytes_left = COPIES_BYTES_MAX;
    for found in archived(storage, ids, report).await? {
        let mut version = found.version;
        let was_encrypted = is_encrypted(&version.xml);
        if version.xml.len() > COPY_BYTES_MAX
            && let Some(short) = shortened(&version.xml)
        {
            version.xml = short;
        }
        if was_encrypted
            && let Some(text) = decrypted.get(&version.stanza_id)
            && let Some(extended) = with_reporter_text(&version.xml, text)
        {
            version.xml = extended;
        }
        if !found.is_retracted && version.xml.len() <= bytes_left {
            bytes_left -= version.xml.len();
            kept.push(version);
        }
    }
    Ok(kept)
}

/// The messages of a local user's report, oldest first. Copies stand in for those that the archives have lost.
///
/// # Errors
/// If the database fails.
pub async fn read(
    storage: &dyn Storage,
    ids: &StanzaIds,
    report: &Report,
) -> Result<Vec<Disclosed>, Error> {
    let mut all = archived(storage, ids, report).await?;

    for version in storage.report_copies(&report.id).await? {
        let copy = from_copy(version);
        match all
            .iter()
            .position(|one| one.version.stanza_id == copy.version.stanza_id)
        {
            Some(index) if all[index].is_retracted => all[index] = copy,
            Some(index) => all[index].reporter_text = copy.reporter_text,
            None => all.push(copy),
        }
    }

    all.sort_by_key(|one| (one.version.at.0, ids.locate(&one.version.stanza_id)));
    Ok(all)
}
