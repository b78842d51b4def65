//! What `features` measures. Each subject has its own server, and its steps build the data for the later ones.
//!
//! | Placeholder | Meaning |
//! |---|---|
//! | `$n`, `$any` | The number of the call, and a random number up to the subject's size. Both begin at 1. |
//! | `$me`, `$other`, `$newcomer` | The account `u0`, a random other one, and one that takes no part yet |
//! | `$others`, `$members`, `$sheet` | As JSON: all other accounts, the same as affiliations, and a spreadsheet of new ones |
//! | `$text`, `$word` | A random sentence, and one of the most frequent words |
//! | `$rooms`, `$directory` | The room service, and the server's directory |

use self::Call::{
    Command, Console, Download, EnablePush, Get, Iq, LogIn, LogInBy, Post, Restore, Send, SendBy,
    Stay, Upload, Visit,
};
use self::Times::{Each, Often, Once};
use crate::load::server::Rosters;
use crate::scripts::client::Transport::{self, Bosh, WebSocket};

pub struct Subject {
    /// What the size counts.
    pub name: &'static str,
    pub size: u32,
    /// There are as many other accounts as the size, up to this number.
    pub others_max: u32,
    pub rosters: Rosters,
    pub steps: &'static [Step],
}

pub struct Step {
    pub name: &'static str,
    pub times: Times,
    pub call: Call,
}

pub enum Times {
    Once,
    Often,
    /// As often as the subject's size.
    Each,
}

#[derive(Clone, Copy)]
pub enum Call {
    /// An operation with its query.
    Get(&'static str),
    /// An operation and its arguments.
    Post(&'static str, &'static str),
    Command(&'static str),
    Console(&'static str),
    /// The type, recipient and payload of a request from `$me`.
    Iq(&'static str, &'static str, &'static str),
    /// Stanzas from `$me`.
    Send(&'static str),
    /// `$me` logs in and out.
    LogIn,
    /// Account `$n` logs in, sends these stanzas, and stays connected.
    Stay(&'static str),
    /// Account `$n` logs in, enables push, and logs out.
    EnablePush,
    /// Account `$n` logs in, sends this request, and logs out.
    Visit(&'static str),
    /// Like `LogIn` and `Send`, by a browser's transport.
    LogInBy(Transport),
    SendBy(Transport, &'static str),
    /// `$me` uploads a file of as many KiB as the subject's size.
    Upload,
    /// Somebody downloads that file.
    Download,
    /// `$directory/backup` is restored into an empty database.
    Restore,
}

impl Call {
    pub fn interface(self) -> &'static str {
        match self {
            Get(_) | Post(..) => "API",
            Command(_) | Restore => "command",
            Console(_) => "console",
            Upload | Download => "HTTPS",
            LogInBy(Bosh) | SendBy(Bosh, _) => "BOSH",
            LogInBy(_) | SendBy(..) => "WebSocket",
            Iq(..) | Send(_) | LogIn | Stay(_) | EnablePush | Visit(_) => "XMPP",
        }
    }
}

const fn step(times: Times, name: &'static str, call: Call) -> Step {
    Step { name, times, call }
}

#[rustfmt::skip]
pub const SUBJECTS: [Subject; 11] = [
    Subject { name: "members", size: 200, others_max: u32::MAX, rosters: Rosters::Empty, steps: &[
        step(Once, "create the group",
            Post("room-create", r#"{"room":"g@$rooms","owner":"$me","affiliations":$members,"subscribe":true}"#)),
        step(Often, "write", Post("message-send", r#"{"from":"$me","to":"g@$rooms","body":"$text"}"#)),
        step(Often, "write", Send("<message type='groupchat' to='g@$rooms'><body>$text</body></message>")),
        step(Often, "add one member",
            Post("room-affiliate", r#"{"room":"g@$rooms","affiliations":[["$newcomer","member"]],"subscribe":true}"#)),
        step(Often, "rename the group", Post("room-set", r#"{"room":"g@$rooms","fields":[["roomname","Group $n"]]}"#)),
        step(Often, "list all",
            Iq("get", "g@$rooms", "<query xmlns='http://jabber.org/protocol/muc#admin'><item affiliation='member'/></query>")),
        step(Often, "list a page",
            Iq("get", "g@$rooms", "<query xmlns='http://jabber.org/protocol/muc#admin'><item affiliation='member'/>\
            <set xmlns='http://jabber.org/protocol/rsm'><max>50</max></set></query>")),
        step(Often, "list a page", Get("room-affiliations?room=g@$rooms&limit=50&after=$other")),
        step(Often, "show the group", Console("/console/rooms/show?room=g@$rooms")),
        step(Once, "destroy the group", Post("room-destroy", r#"{"room":"g@$rooms"}"#)),
    ] },
    Subject { name: "occupants", size: 100, others_max: u32::MAX, rosters: Rosters::Empty, steps: &[
        step(Once, "create the room",
            Post("room-create", r#"{"room":"g@$rooms","owner":"$me","fields":[["membersonly","0"],["maxusers","2000"]]}"#)),
        step(Each, "log in and join", Stay("<presence to='g@$rooms/u$n'><x xmlns='http://jabber.org/protocol/muc'/></presence>")),
        step(Often, "write", Post("message-send", r#"{"from":"$me","to":"g@$rooms","body":"$text"}"#)),
        step(Often, "join and leave", Send("<presence to='g@$rooms/me'><x xmlns='http://jabber.org/protocol/muc'/></presence>\
            <presence type='unavailable' to='g@$rooms/me'/>")),
        step(Often, "announce", Post("announce", r#"{"host":"localhost","text":"$text"}"#)),
        step(Often, "list sessions", Console("/console/sessions")),
    ] },
    Subject { name: "phones", size: 200, others_max: u32::MAX, rosters: Rosters::Empty, steps: &[
        step(Each, "log in and enable push", EnablePush),
        step(Once, "create the group",
            Post("room-create", r#"{"room":"g@$rooms","owner":"$me","affiliations":$members,"subscribe":true}"#)),
        step(Often, "write", Post("message-send", r#"{"from":"$me","to":"g@$rooms","body":"$text"}"#)),
        step(Each, "log in and enable push with badges",
            Visit("<iq type='set' id='e'><enable xmlns='urn:xmpp:push:0' jid='localhost' node='n'>\
            <x xmlns='jabber:x:data' type='submit'><field var='service'><value>webhook</value></field>\
            <field var='device_id'><value>phone$n</value></field></x></enable></iq>")),
        step(Once, "write with the first badges", Post("message-send", r#"{"from":"$me","to":"g@$rooms","body":"$text"}"#)),
        step(Often, "write with later badges", Post("message-send", r#"{"from":"$me","to":"g@$rooms","body":"$text"}"#)),
    ] },
    Subject { name: "groups", size: 200, others_max: 20, rosters: Rosters::Empty, steps: &[
        step(Each, "create",
            Post("room-create", r#"{"room":"g$n@$rooms","owner":"$other","affiliations":[["$me","member"]],"subscribe":true}"#)),
        step(Each, "write", Post("message-send", r#"{"from":"$me","to":"g$n@$rooms","body":"$text"}"#)),
        step(Once, "first list",
            Iq("get", "$me", "<inbox xmlns='urn:xmpp:inbox:1'><select xmlns='urn:eider:conversations:0' groups='all'>\
            </select></inbox>")),
        step(Often, "one entry",
            Iq("get", "$me", "<inbox xmlns='urn:xmpp:inbox:1'><select xmlns='urn:eider:conversations:0' groups='all'>\
            <item jid='g$any@$rooms'/></select></inbox>")),
        step(Often, "mark as read",
            Iq("set", "$me", "<conversation xmlns='urn:eider:conversations:0' jid='g$any@$rooms' read='true'/>")),
        step(Often, "count unread", Get("user-unread?account=$me")),
        step(Often, "log in", LogIn),
        step(Often, "list a page", Get("room-list?member=$me&limit=50")),
        step(Often, "list a page", Console("/console/rooms")),
        step(Once, "list all", Command("room list")),
        step(Often, "search",
            Iq("get", "$rooms", "<search xmlns='urn:xmpp:channel-search:0:search'><x xmlns='jabber:x:data' type='submit'>\
            <field var='FORM_TYPE'><value>urn:xmpp:channel-search:0:search-params</value></field>\
            <field var='q'><value>group$any</value></field></x></search>")),
        step(Once, "retract a sender's messages", Post("room-retract", r#"{"sender":"$newcomer"}"#)),
    ] },
    Subject { name: "contacts", size: 200, others_max: u32::MAX, rosters: Rosters::Star, steps: &[
        step(Each, "write", Post("message-send", r#"{"from":"$me","to":"u$n@localhost","body":"$text"}"#)),
        step(Often, "log in", LogIn),
        step(Often, "log in", LogInBy(WebSocket)),
        step(Often, "log in", LogInBy(Bosh)),
        step(Often, "write", Send("<message type='chat' to='$other'><body>$text</body></message>")),
        step(Often, "write", SendBy(WebSocket, "<message type='chat' to='$other'><body>$text</body></message>")),
        step(Often, "write", SendBy(Bosh, "<message type='chat' to='$other'><body>$text</body></message>")),
        step(Often, "change presence", Send("<presence><status>$text</status></presence>")),
        step(Once, "first list of chats",
            Iq("get", "$me", "<inbox xmlns='urn:xmpp:inbox:1'><select xmlns='urn:eider:conversations:0' groups='all'>\
            </select></inbox>")),
        step(Often, "one entry",
            Iq("get", "$me", "<inbox xmlns='urn:xmpp:inbox:1'><select xmlns='urn:eider:conversations:0' groups='all'>\
            <item jid='$other'/></select></inbox>")),
        step(Often, "list a page of chats", Get("conversation-list?account=$me&limit=50&reason=load")),
        step(Once, "remove the account", Post("user-remove", r#"{"account":"$me"}"#)),
    ] },
    Subject { name: "shared", size: 190, others_max: u32::MAX, rosters: Rosters::Empty, steps: &[
        step(Once, "create a shared group with a room",
            Post("group-add", r#"{"group":"staff@localhost","members":$others,"room":"g@$rooms"}"#)),
        step(Often, "add one member", Post("group-set", r#"{"group":"staff@localhost","add":["$newcomer"]}"#)),
        step(Often, "rename a member", Post("profile-set", r#"{"account":"$other","name":"Person $n"}"#)),
    ] },
    Subject { name: "subscribers", size: 500, others_max: u32::MAX, rosters: Rosters::Empty, steps: &[
        step(Once, "create the node",
            Iq("set", "pubsub.localhost", "<pubsub xmlns='http://jabber.org/protocol/pubsub'><create node='news'/>\
            <configure><x xmlns='jabber:x:data' type='submit'>\
            <field var='FORM_TYPE'><value>http://jabber.org/protocol/pubsub#node_config</value></field>\
            <field var='pubsub#notification_type'><value>normal</value></field></x></configure></pubsub>")),
        step(Each, "subscribe",
            Post("pubsub-subscribe", r#"{"service":"pubsub.localhost","node":"news","account":"u$n@localhost"}"#)),
        step(Once, "publish a stored item",
            Post("pubsub-publish",
                r#"{"service":"pubsub.localhost","node":"news","from":"$me","public":true,"xml":"<a xmlns='urn:example'/>"}"#)),
    ] },
    Subject { name: "archive", size: 5_000, others_max: 100, rosters: Rosters::Star, steps: &[
        step(Each, "write", Send("<message type='chat' to='$other'><body>$text</body></message>")),
        step(Often, "write", Post("message-send", r#"{"from":"$me","to":"$other","body":"$text"}"#)),
        step(Often, "read a page", Iq("set", "$me", "<query xmlns='urn:xmpp:mam:2'><x xmlns='jabber:x:data' type='submit'>\
            <field var='FORM_TYPE'><value>urn:xmpp:mam:2</value></field><field var='with'><value>$other</value></field></x>\
            <set xmlns='http://jabber.org/protocol/rsm'><max>20</max><before/></set></query>")),
        step(Often, "read a page", Get("archive-messages?account=$me&with=$other&limit=20&reason=load")),
        step(Often, "find a common word", Iq("set", "$me", "<query xmlns='urn:xmpp:mam:2'><x xmlns='jabber:x:data' type='submit'>\
            <field var='FORM_TYPE'><value>urn:xmpp:mam:2</value></field><field var='{urn:xmpp:fulltext:0}fulltext'>\
            <value>$word</value></field></x>\
            <set xmlns='http://jabber.org/protocol/rsm'><max>20</max><before/></set></query>")),
        step(Often, "find a rare word", Iq("set", "$me", "<query xmlns='urn:xmpp:mam:2'><x xmlns='jabber:x:data' type='submit'>\
            <field var='FORM_TYPE'><value>urn:xmpp:mam:2</value></field><field var='{urn:xmpp:fulltext:0}fulltext'>\
            <value>quixotic</value></field></x>\
            <set xmlns='http://jabber.org/protocol/rsm'><max>20</max><before/></set></query>")),
        step(Often, "find a rare Chinese word",
            Iq("set", "$me", "<query xmlns='urn:xmpp:mam:2'><x xmlns='jabber:x:data' type='submit'>\
            <field var='FORM_TYPE'><value>urn:xmpp:mam:2</value></field><field var='{urn:xmpp:fulltext:0}fulltext'>\
            <value>周日</value></field></x>\
            <set xmlns='http://jabber.org/protocol/rsm'><max>20</max><before/></set></query>")),
        step(Once, "first list of chats",
            Iq("get", "$me", "<inbox xmlns='urn:xmpp:inbox:1'><select xmlns='urn:eider:conversations:0' groups='all'>\
            </select></inbox>")),
        step(Once, "export the account", Command("export $me $directory/export")),
        step(Once, "back up", Command("backup $directory/backup")),
        step(Once, "restore", Restore),
        step(Once, "erase the account", Post("user-erase", r#"{"account":"$me"}"#)),
    ] },
    Subject { name: "accounts", size: 1_000, others_max: u32::MAX, rosters: Rosters::Empty, steps: &[
        step(Often, "add one", Post("user-add", r#"{"account":"new$n@localhost","password":"a long password $n"}"#)),
        step(Often, "ask for an upload", Post("upload-create", r#"{"account":"$other","name":"photo.jpg","bytes":1000}"#)),
        step(Often, "list a page", Get("user-list?host=localhost&limit=50")),
        step(Often, "list a page", Console("/console/accounts?host=localhost")),
        step(Often, "search", Console("/console/accounts?host=localhost&search=u$any")),
        step(Often, "search", Iq("set", "localhost", "<query xmlns='jabber:iq:search'><nick>u$any</nick></query>")),
        step(Once, "list all", Command("user list")),
        step(Once, "check", Get("check?no_dns=true")),
        step(Once, "back up", Command("backup $directory/backup")),
        step(Once, "restore", Restore),
        step(Once, "export", Command("export localhost $directory/export")),
    ] },
    Subject { name: "kibibytes", size: 5_000, others_max: 1, rosters: Rosters::Empty, steps: &[
        step(Once, "upload a file", Upload),
        step(Often, "download it", Download),
    ] },
    Subject { name: "rows", size: 60, others_max: 1, rosters: Rosters::Empty, steps: &[
        step(Once, "import a spreadsheet", Post("user-import", r#"{"host":"localhost","text":$sheet}"#)),
        step(Once, "export a spreadsheet", Get("user-export?host=localhost")),
    ] },
];
