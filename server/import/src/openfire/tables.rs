//! Openfire's tables and their columns, in the schemas from 4.0 to 5.2.

use super::{Outcome, Reader};
use crate::dump::Row;
use crate::record::Kind;

pub(super) struct Table {
    name: &'static str,
    /// The kind of data that a skipped row is reported as.
    pub kind: Kind,
    /// Handles a row in the second pass.
    pub read: fn(&mut Reader<'_>, &Row) -> Outcome,
    /// The known columns, separated by spaces. Any other causes a warning.
    pub columns: &'static str,
}

/// The rows that the first pass saves for lookups in the second: the table, the key columns, and the value columns. Columns are
/// separated by spaces, and the parts of a key are joined with line breaks. `TABLE by COLUMN` names a second key for a table.
pub(super) const LOOKUPS: [(&str, &str, &str); 19] = [
    ("ofuser", "username", "username"),
    (
        "ofuserscram",
        "username",
        "storedkey serverkey salt iterations",
    ),
    ("ofuserflag", "username name", "starttime endtime"),
    ("ofuserprop", "username name", "propvalue"),
    ("ofrostergroups", "rosterid", "groupname"),
    ("ofgroup", "groupname", "groupname"),
    ("ofgroupprop", "groupname name", "propvalue"),
    ("ofgroupuser", "groupname", "username"),
    ("ofmucservice", "serviceid", "subdomain"),
    ("ofmucservice by subdomain", "subdomain", "serviceid"),
    ("ofmucroom", "roomid", "serviceid name"),
    ("ofmucroom by name", "serviceid name", "roomid"),
    ("ofmucaffiliation", "roomid", "jid affiliation"),
    ("ofpubsubnode", "serviceid nodeid", "accessmodel"),
    ("ofpubsubnodegroups", "serviceid nodeid", "rostergroup"),
    ("ofpubsubaffiliation", "serviceid nodeid", "jid affiliation"),
    ("ofpubsubsubscription", "serviceid nodeid", "jid state"),
    // These two tables of the embedded database locate large values in its `.lobs` file.
    ("lobs", "lob_id", "block_addr block_count block_offset"),
    ("lob_ids", "lob_id", "lob_length"),
];

/// A dump that lacks one of these tables is partial, which causes a warning.
pub(super) const EXPECTED: [(&str, Kind); 5] = [
    ("ofRoster", Kind::Contact),
    ("ofVCard", Kind::VCard),
    ("ofOffline", Kind::Offline),
    ("ofMucRoom", Kind::Room),
    ("ofPubsubItem", Kind::Item),
];

/// If the dump has one of these tables, it has all data of these kinds, even if the table is empty (see `Sink::covers`).
pub(super) const COMPLETE_IF_PRESENT: [(&str, &[Kind]); 4] = [
    ("ofuserflag", &[Kind::Account]),
    ("ofroster", &[Kind::Contact, Kind::Request]),
    ("ofprivacylist", &[Kind::Blocked, Kind::PrivacyList]),
    ("ofoffline", &[Kind::Offline]),
];

/// Tables without user data, which are skipped without a warning.
pub(super) const IGNORED: &str = "ofid ofversion ofsecurityauditlog ofmucserviceprop ofpubsubdefaultconf \
    ofpubsubnodejids ofsaslauthorized ofconversation ofconparticipant ofrrds";

pub(super) fn find(name: &str) -> Option<&'static Table> {
    TABLES.iter().find(|table| table.name == name)
}

const fn table(
    name: &'static str,
    kind: Kind,
    read: fn(&mut Reader<'_>, &Row) -> Outcome,
    columns: &'static str,
) -> Table {
    Table {
        name,
        kind,
        read,
        columns,
    }
}

/// The first pass has used the row. This only reports it if it is damaged.
pub(super) fn check_only(_: &mut Reader<'_>, row: &Row) -> Outcome {
    for column in row.columns() {
        row.optional_text(column)?;
    }
    Ok(())
}

static TABLES: &[Table] = &[
    table(
        "ofproperty",
        Kind::Other,
        check_only,
        "name propvalue encrypted iv",
    ),
    table(
        "ofuser",
        Kind::Account,
        |reader, row| reader.account(row),
        "username storedkey serverkey salt iterations plainpassword encryptedpassword name email \
         creationdate modificationdate",
    ),
    table(
        "ofuserscram",
        Kind::Other,
        check_only,
        "username mechanism storedkey serverkey salt iterations",
    ),
    table(
        "ofuserflag",
        Kind::Account,
        |reader, row| reader.user_flag(row),
        "username name starttime endtime",
    ),
    table(
        "ofuserprop",
        Kind::Other,
        |reader, row| reader.user_property(row),
        "username name propvalue",
    ),
    table(
        "ofvcard",
        Kind::VCard,
        |reader, row| reader.vcard(row),
        "username vcard",
    ),
    table(
        "ofprivate",
        Kind::Private,
        |reader, row| reader.private(row),
        "username name namespace privatedata",
    ),
    table(
        "ofpresence",
        Kind::LastActivity,
        |reader, row| reader.last_activity(row),
        "username offlinepresence offlinedate",
    ),
    table(
        "ofroster",
        Kind::Contact,
        |reader, row| reader.contact(row),
        "rosterid username jid sub ask recv nick stanza",
    ),
    table(
        "ofrostergroups",
        Kind::Other,
        check_only,
        "rosterid rank groupname",
    ),
    table(
        "ofprivacylist",
        Kind::PrivacyList,
        |reader, row| reader.privacy_list(row),
        "username name isdefault list",
    ),
    table(
        "ofgroup",
        Kind::Group,
        |reader, row| reader.group(row),
        "groupname description",
    ),
    table(
        "ofgroupprop",
        Kind::Group,
        check_only,
        "groupname name propvalue",
    ),
    table(
        "ofgroupuser",
        Kind::Group,
        check_only,
        "groupname username administrator",
    ),
    table(
        "ofoffline",
        Kind::Offline,
        |reader, row| reader.offline(row),
        "username messageid creationdate messagesize stanza",
    ),
    table(
        "ofmessagearchive",
        Kind::Archived,
        |reader, row| reader.archived(row),
        "messageid conversationid fromjid fromjidresource tojid tojidresource sentdate stanza body \
         ispmforjid",
    ),
    table(
        "ofmucservice",
        Kind::Other,
        check_only,
        "serviceid subdomain description ishidden",
    ),
    table(
        "ofmucroom",
        Kind::Room,
        |reader, row| reader.room(row),
        "serviceid roomid creationdate modificationdate name naturalname description lockeddate \
         emptydate canchangesubject maxusers publicroom moderated membersonly caninvite \
         roompassword candiscoverjid logenabled retireondeletion preservehistondel subject \
         rolestobroadcast usereservednick canchangenick canregister allowpm fmucenabled \
         fmucoutboundnode fmucoutboundmode fmucinboundnodes",
    ),
    table(
        "ofmucaffiliation",
        Kind::Affiliation,
        |reader, row| reader.affiliation(row),
        "roomid jid affiliation",
    ),
    table(
        "ofmucmember",
        Kind::Affiliation,
        |reader, row| reader.affiliation(row),
        "roomid jid nickname firstname lastname url email faqentry",
    ),
    table(
        "ofmucconversationlog",
        Kind::Archived,
        |reader, row| reader.logged(row),
        "roomid messageid sender nickname logtime subject body stanza",
    ),
    table(
        "ofpubsubnode",
        Kind::Node,
        |reader, row| reader.node(row),
        "serviceid nodeid leaf creationdate modificationdate parent deliverpayloads maxpayloadsize \
         persistitems maxitems notifyconfigchanges notifydelete notifyretract presencebased \
         senditemsubscribe publishermodel subscriptionenabled configsubscription accessmodel \
         payloadtype bodyxslt dataformxslt creator description language name replypolicy \
         associationpolicy maxleafnodes",
    ),
    table(
        "ofpubsubitem",
        Kind::Item,
        |reader, row| reader.item(row),
        "serviceid nodeid id jid creationdate payload",
    ),
    table(
        "ofpubsubnodegroups",
        Kind::Other,
        check_only,
        "serviceid nodeid rostergroup",
    ),
    table(
        "ofpubsubaffiliation",
        Kind::Other,
        check_only,
        "serviceid nodeid jid affiliation",
    ),
    table(
        "ofpubsubsubscription",
        Kind::Other,
        check_only,
        "serviceid nodeid id jid owner state deliver digest digest_frequency expire includebody \
         showvalues subscriptiontype subscriptiondepth keyword",
    ),
];
