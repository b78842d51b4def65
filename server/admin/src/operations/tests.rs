//! Tests of the table of all operations: their released JSON, authorization, and what the audit log may record.

use std::collections::HashSet;

use eider_config::{Config, Host};
use serde_json::Value;

use super::{Caller, FrontEnd, Limit, Request, authorize, table};
use crate::protocol::FailureKind;

// Each line has an operation's name, a space, and a request as other versions send it. Every secret is `hunter2`. A request
// mentions `one.example` exactly if an administrator of only that host may run it.
const REQUESTS: &str = r#"status {"request":"status"}
reload {"request":"reload"}
status {"request":"status","member":"1"}
check {"request":"check","member":"1","no_dns":true}
database {"request":"database"}
archive-db-list {"request":"archive-db-list"}
archive-db-drain {"request":"archive-db-drain","name":"a"}
archive-db-resume {"request":"archive-db-resume","name":"a"}
archive-db-accept-loss {"request":"archive-db-accept-loss","name":"a"}
calls {"request":"calls"}
alert-list {"request":"alert-list"}
limit-list {"request":"limit-list","limit":5}
backup {"request":"backup","target":"/b"}
backup-run {"request":"backup-run"}
backup-status {"request":"backup-status"}
backup-report {"request":"backup-report","problem":"full"}
backup-prepare {"request":"backup-prepare","directory":"/b"}
backup-directory {"request":"backup-directory"}
database-verify {"request":"database-verify"}
storage-accept-loss {"request":"storage-accept-loss"}
storage-adopt {"request":"storage-adopt","new":true}
upload-survey {"request":"upload-survey","seconds":5}
upload-reconcile {"request":"upload-reconcile","unknown":true,"missing":true,"dry_run":true}
deletions-confirm {"request":"deletions-confirm","dry_run":true}
decision-list {"request":"decision-list"}
config-plan {"request":"config-plan","file":"/b"}
config-status {"request":"config-status"}
config-apply {"request":"config-apply"}
export {"request":"export","only":null,"directory":"/b","for_prosody":true}
log-show {"request":"log","level":null,"module":null,"for_seconds":null}
log-set {"request":"log","level":"debug","module":"eider","for_seconds":5}
user-add {"request":"user-add","account":"a@one.example","password":"hunter2"}
user-passwd {"request":"user-passwd","account":"a@one.example","password":"hunter2"}
user-remove {"request":"user-remove","account":"a@one.example"}
user-import {"request":"user-import","host":"one.example","text":"hunter2","dry_run":true,"no_rooms":false}
user-export {"request":"user-export","host":"one.example"}
user-release {"request":"user-release","account":"a@one.example"}
user-erase {"request":"user-erase","account":"a@one.example","room_messages":"host"}
user-show {"request":"user-show","account":"a@one.example"}
user-list {"request":"user-list","host":"one.example","search":"a","limit":5}
user-enable {"request":"user-enable","account":"a@one.example","enabled":false}
user-test {"request":"user-test","account":"a@localhost","password":"hunter2"}
user-rebind {"request":"user-rebind","target":"a@localhost","include_disabled":true}
user-revoke-tokens {"request":"user-revoke-tokens","account":"a@one.example"}
user-strangers {"request":"user-strangers","host":"one.example"}
source-test {"request":"source-test","host":"one.example"}
user-set {"request":"user-set","account":"a@one.example","trust":"new","talks_to":"host"}
user-find {"request":"user-find","account":"a@one.example"}
mechanism-list {"request":"mechanism-list","host":"one.example"}
user-count {"request":"user-count","host":"one.example"}
disabled-users {"request":"disabled-users","host":"one.example","limit":5}
online-users {"request":"online-users","host":"one.example","active":true,"limit":5}
conversation-list {"request":"conversation-list","account":"a@one.example","reason":"case 7","limit":5}
conversation-set {"request":"conversation-set","account":"a@one.example","with":"b@x","muted":true}
user-unread {"request":"user-unread","account":"a@one.example"}
archive-conversations {"request":"archive-conversations","account":"a@one.example","reason":"case 7","limit":5}
archive-messages {"request":"archive-messages","account":"a@one.example","reason":"case 7","with":"b@x","after":3,"limit":5}
group-list {"request":"group-list","host":"one.example","after":"A","limit":5}
group-show {"request":"group-show","group":"A b@one.example"}
group-add {"request":"group-add","group":"A b@one.example","members":["a@one.example"],"room":"r@conference.one.example","shown_to":[],"everybody":true}
group-set {"request":"group-set","group":"A b@one.example","add":["a@one.example"],"remove":[],"room":null,"no_room":true}
profile-show {"request":"profile-show","account":"a@one.example"}
profile-set {"request":"profile-set","account":"a@one.example","name":"A b"}
contact-policy-show {"request":"contact-policy-show","host":"one.example"}
contact-policy-set {"request":"contact-policy-set","host":"one.example","group":"A b","talks_to":"host"}
group-remove {"request":"group-remove","group":"A b@one.example"}
group-sync {"request":"group-sync","host":"one.example"}
roster-show {"request":"roster-show","account":"a@one.example"}
announce {"request":"announce","host":"one.example","text":"hunter2"}
notice-show {"request":"notice-show","host":"one.example"}
motd-set {"request":"motd-set","host":"one.example","text":"hunter2"}
welcome-set {"request":"welcome-set","host":"one.example","text":"hunter2"}
message-status {"request":"message-status","account":"a@one.example","id":"1","with":"b@two.example"}
message-send {"request":"message-send","to":"a@one.example","body":"hunter2"}
message-send {"request":"message-send","to":"a@one.example","body":"","attachment":"a","attachment_name":"hunter2","data":{"a":"hunter2"}}
roster-set {"request":"roster-set","account":"a@one.example","contact":"b@x","name":"B","groups":["g"]}
roster-remove {"request":"roster-remove","account":"a@one.example","contact":"b@x"}
vcard-show {"request":"vcard-show","account":"a@one.example"}
vcard-set {"request":"vcard-set","account":"a@one.example","xml":"hunter2"}
pubsub-publish {"request":"pubsub-publish","from":"a@one.example","service":"pubsub.one.example","node":"n","id":"1","xml":"hunter2"}
session-list {"request":"session-list","account":"a@one.example"}
session-list {"request":"session-list","host":"one.example","after":"a@x/1","limit":5}
user-presence {"request":"user-presence","accounts":["a@one.example"]}
session-kick {"request":"session-kick","jid":"a@one.example/phone"}
trace {"request":"trace","account":"a@one.example"}
client-list {"request":"client","account":"a@one.example","revoke":null}
client-revoke {"request":"client","account":"a@one.example","revoke":"1"}
push-test {"request":"push","account":"a@one.example"}
invitation-create {"request":"invitation","wanted":"create","host":"one.example","name":"b","from":"a@one.example","valid_seconds":5,"groups":[]}
invitation-create {"request":"invitation","wanted":"create","from":"a@one.example","groups":[],"uses":5,"room":"r@conference.one.example"}
invitation-reset {"request":"invitation","wanted":"reset","account":"a@one.example","valid_seconds":5}
invitation-list {"request":"invitation","wanted":"list","host":"one.example","limit":5}
invitation-adopt {"request":"invitation-adopt","id":"1","host":"one.example"}
invitation-revoke {"request":"invitation","wanted":"revoke","id":"1"}
invitation-revoke {"request":"invitation","wanted":"revoke","id":"1","host":"one.example"}
room-list {"request":"room","wanted":"list","host":"one.example"}
room-affiliations {"request":"room-affiliations","room":"r@conference.one.example","after":"a@x","limit":5}
room-show {"request":"room","wanted":"show","room":"r@conference.one.example"}
room-create {"request":"room","wanted":"create","room":"r@conference.one.example","owner":"a@one.example","fields":[["roomsecret","hunter2"]],"affiliations":[]}
room-occupants {"request":"room-occupants","room":"r@conference.one.example","after":"a","limit":5}
room-set {"request":"room","wanted":"set","room":"r@conference.one.example","fields":[["roomsecret","hunter2"]],"affiliations":[["b@x","member"]]}
room-set {"request":"room","wanted":"set","room":"r@conference.one.example","fields":[],"affiliations":[],"data":{"a":"hunter2"}}
room-affiliate {"request":"room-affiliate","room":"r@conference.one.example","affiliations":[["b@x","member"]],"subscribe":true}
room-mute {"request":"room-mute","room":"r@conference.one.example","jid":"b@x"}
room-unmute {"request":"room-unmute","room":"r@conference.one.example","jid":"b@x"}
room-moderate {"request":"room-moderate","room":"r@conference.one.example","id":"1"}
room-retract {"request":"room-retract","sender":"a@x","host":"one.example","reason":"spam"}
room-clear-history {"request":"room-clear-history","room":"r@conference.one.example"}
user-clear-history {"request":"user-clear-history","account":"a@one.example"}
room-destroy {"request":"room","wanted":"destroy","room":"r@conference.one.example","to":"s@x","reason":"moved"}
pubsub-list {"request":"pubsub","wanted":"list","host":"one.example"}
pubsub-subscribe {"request":"pubsub-subscribe","service":"pubsub.one.example","node":"n","account":"a@one.example"}
pubsub-unsubscribe {"request":"pubsub-unsubscribe","service":"pubsub.one.example","node":"n","account":"a@one.example"}
pubsub-show {"request":"pubsub","wanted":"show","service":"pubsub.one.example","node":"n"}
pubsub-delete {"request":"pubsub","wanted":"delete","service":"pubsub.one.example","node":"n"}
metric-list {"request":"metric-list","names":["eider_sessions"]}
metric-history {"request":"metric-history","charts":["sessions"],"seconds":600,"member":"1"}
report-list {"request":"report-list","host":"one.example","limit":5}
report-show {"request":"report-show","id":"1","host":"one.example"}
report-close {"request":"report-close","id":"1","host":"one.example"}
report-forward {"request":"report-forward","id":"1","host":"one.example","to":"a@x"}
federation-list {"request":"federation","wanted":"list"}
federation-test {"request":"federation","wanted":"test","domain":"far.example","from":"localhost"}
federation-retry {"request":"federation","wanted":"retry","domain":"far.example"}
federation-close {"request":"federation","wanted":"close","domain":"far.example"}
component-list {"request":"component","wanted":"list"}
component-add {"request":"component","wanted":"add","component":{"name":"c","secret":"hunter2","further_names":[],"instances":1,"balancing":null}}
component-adopt {"request":"component-adopt","name":"c"}
component-remove {"request":"component","wanted":"remove","name":"c"}
host-list {"request":"host-list","after":"a","limit":5}
host-show {"request":"host-show","host":"one.example","check":false,"no_usage":true}
host-add {"request":"host-add","host":"new.example","options":{"max_accounts":5},"no_dns":true}
host-set {"request":"host-set","host":"one.example","options":{"registration":true}}
host-remove {"request":"host-remove","host":"new.example","erase":true}
hook-list {"request":"hook-list","host":"one.example","after":"a","limit":5}
hook-add {"request":"hook-add","name":"a","host":"one.example","events":["login"],"filters":["message"],"on_failure":"allow","url":"https://u:hunter2@x/hunter2","timeout_ms":5}
hook-adopt {"request":"hook-adopt","name":"a","host":"one.example"}
hook-remove {"request":"hook-remove","name":"a","host":"one.example"}
hook-test {"request":"hook-test","name":"a","host":"one.example"}
command-list {"request":"command-list","host":"one.example","after":"a","limit":5}
command-run {"request":"command-run","name":"a","host":"one.example","arguments":{"b":"hunter2"}}
certificate-list {"request":"certificate-list"}
certificate-list {"request":"certificate-list","host":"one.example"}
token-add {"request":"token-add","name":"t","scopes":["all"],"hosts":["one.example"],"valid_seconds":5}
token-list {"request":"token-list","host":"one.example","after":"t","limit":5}
token-adopt {"request":"token-adopt","name":"eider_hunter2-0123456789012345678901234567890123","host":"one.example"}
token-remove {"request":"token-remove","name":"eider_hunter2-0123456789012345678901234567890123","host":"one.example"}
console-link {"request":"console-link","scopes":["all"],"hosts":["one.example"]}
audit-list {"request":"audit-list","host":"one.example","after":"1","limit":5}
certificate-renew {"request":"certificate-renew","host":"one.example"}
import-start {"request":"import-start","path":"/a","host":"one.example","recreate":false}
import-batch {"request":"import-batch","owner":"a@one.example","is_room":false,"pass":1,"records":[{"v_card":{"xml":"hunter2"}}],"last":true,"keep":["vcard"],"recreate":false}
import-file {"request":"import-file","owner":"a@one.example","upload":{"url_path":"/hunter2/a","name":"a","content_type":"a/b","size":1,"at":1,"file":"/a","purpose":"ephemeral","expires_at":2}}
import-compare {"request":"import-compare","owner":"a@one.example","is_room":false,"records":[{"v_card":{"xml":"hunter2"}}],"after":"a"}
import-owners {"request":"import-owners","domain":"one.example","is_room":false,"after":"a"}
import-held-names {"request":"import-held-names","domain":"one.example","records":[{"salt":"hunter2"}],"recreate":false}
import-group-marked {"request":"import-group-marked","host":"one.example","name":"A b","entries":["a"]}
import-group-mark {"request":"import-group-mark","host":"one.example","name":"A b","set":["a"],"clear":["b"],"room":"a@conference.one.example"}
import-directory-group {"request":"import-directory-group","host":"one.example","name":"A b","entry_id":"e1"}
import-inherited-policy {"request":"import-inherited-policy","owner":"a@one.example"}
transfer-list {"request":"transfer-list","host":"one.example","account":"a@one.example","month":"2026-03","limit":5}
quota-show {"request":"quota-show","account":"a@one.example"}
quota-set {"request":"quota-set","account":"a@localhost","upload":"5 GiB","transfer":"default"}
credit-add {"request":"credit-add","account":"a@localhost","bytes":5,"reference":"r"}
upload-create {"request":"upload-create","account":"a@one.example","name":"hunter2","bytes":5}
upload-list {"request":"upload-list","account":"a@one.example","after":"1","limit":5}
upload-delete {"request":"upload-delete","file":"hunter2","host":"one.example"}
upload-prune {"request":"upload-prune","mib":5,"dry_run":true}
upload-slot {"request":"upload-slot","host":"one.example"}
full-backlogs {"request":"full-backlogs"}
queue-list {"request":"queue-list"}
cluster-status {"request":"cluster","seen_here":true}
cluster-remove {"request":"cluster-remove","member":"1"}
cluster-pin {"request":"cluster-pin","name":"a@localhost","member":"1"}
cluster-homes {"request":"cluster-homes","names":["a@localhost"]}
cluster-busiest {"request":"cluster-busiest"}
cluster-traffic {"request":"cluster-traffic"}
cluster-recover {"request":"cluster-recover","replaces":"1"}
cluster-save {"request":"cluster-save"}
server-stop {"request":"server-stop","member":"1","restart":true,"delay_seconds":5}
cluster-drain {"request":"cluster-drain"}"#;

fn requests() -> impl Iterator<Item = (&'static str, &'static str)> {
    REQUESTS.lines().map(|line| line.split_once(' ').unwrap())
}

fn parse(line: &str) -> Request {
    serde_json::from_str(line).unwrap()
}

fn only(name: &str) -> Limit {
    Limit::Only(vec![name.to_owned()])
}

/// The text of the refusal, if the request is refused.
fn refusal(caller: &Caller, line: &str) -> Option<String> {
    let config = Config {
        hosts: vec![Host::named("one.example"), Host::named("two.example")],
        ..Config::default()
    };
    let request = parse(line);
    let addresses = request.0.addresses();
    let failure = authorize(caller, &request.declaration(), &addresses, &config).err()?;
    assert_eq!(failure.kind, FailureKind::Forbidden);
    Some(failure.what)
}

#[test]
fn requests_keep_their_json() {
    // A field that is null is the same as a missing one.
    let without_nulls = |mut value: Value| {
        let object = value.as_object_mut().unwrap();
        object.retain(|_, field| !field.is_null());
        value
    };
    for (name, line) in requests() {
        let request = parse(line);
        assert_eq!(request.declaration().name, name);
        assert_eq!(
            without_nulls(serde_json::to_value(&request).unwrap()),
            without_nulls(serde_json::from_str(line).unwrap())
        );
    }
    assert_eq!(
        parse(r#"{"request":"cluster"}"#).declaration().name,
        "cluster-status"
    );
}

#[test]
fn bad_requests_are_errors() {
    for line in [
        "7",
        "[]",
        "{}",
        r#"{"request":"none"}"#,
        r#"{"request":"room"}"#,
        r#"{"request":"user-add"}"#,
    ] {
        assert!(serde_json::from_str::<Request>(line).is_err(), "{line}");
    }
}

#[test]
fn names_and_tags_are_unique() {
    let (mut names, mut tags) = (HashSet::new(), HashSet::new());
    for entry in table() {
        let (name, tag) = (entry.declaration.name, entry.declaration.tag);
        assert!(names.insert(name), "{name}");
        assert!(tags.insert((tag.request, tag.wanted, tag.field)), "{name}");
        let is_tag = |field: &(&str, &str)| ["request", "wanted"].contains(&field.0);
        assert!(!entry.fields.iter().any(is_tag), "{name}");
    }
}

#[test]
fn secrets_are_not_audited_or_logged() {
    for (name, line) in requests() {
        let request = parse(line);
        let shown = format!("{request:?} {}", request.0.audited_arguments());
        assert!(!shown.contains("hunter2"), "{name}");
    }
}

#[test]
fn each_operation_needs_its_scope() {
    for (name, line) in requests() {
        let scope = parse(line).declaration().scope();
        let mut caller = Caller::CONTROL_SOCKET;
        caller.scopes = only(&scope);
        assert_eq!(refusal(&caller, line), None, "{name}");
        caller.scopes = only("other:write");
        assert!(refusal(&caller, line).unwrap().contains(&scope), "{name}");
    }
}

#[test]
fn an_administrator_of_one_host_reaches_only_that_host() {
    let mut caller = Caller::CONTROL_SOCKET;
    for (name, line) in requests() {
        caller.hosts = only("one.example");
        let is_allowed = refusal(&caller, line).is_none();
        assert_eq!(is_allowed, line.contains("one.example"), "{name}");
        caller.hosts = only("two.example");
        assert!(refusal(&caller, line).is_some(), "{name}");
    }
    for line in [
        r#"{"request":"user-list","limit":5}"#,
        r#"{"request":"session-list","host":"two.example","account":"a@one.example"}"#,
        r#"{"request":"pubsub-publish","from":"a@two.example","service":"a@one.example","node":"n","xml":""}"#,
        r#"{"request":"message-send","from":"a@one.example","to":"b@two.example","body":"x"}"#,
        r#"{"request":"session-kick","jid":"a@one.example/b@two.example"}"#,
        r#"{"request":"invitation","wanted":"create","host":"two.example","from":"a@one.example"}"#,
    ] {
        assert!(refusal(&caller, line).is_some(), "{line}");
    }
}

#[test]
fn files_credentials_and_recovery_stay_on_the_control_socket() {
    let mut caller = Caller::CONTROL_SOCKET;
    caller.front_end = FrontEnd::Http;
    caller.scopes = Limit::Only(table().map(|entry| entry.declaration.scope()).collect());
    let refused = requests().filter(|(_, line)| refusal(&caller, line).is_some());
    assert_eq!(
        refused.map(|(name, _)| name).collect::<Vec<_>>(),
        [
            "archive-db-accept-loss",
            "calls",
            "backup",
            "backup-run",
            "backup-report",
            "backup-prepare",
            "backup-directory",
            "database-verify",
            "storage-accept-loss",
            "storage-adopt",
            "upload-survey",
            "upload-reconcile",
            "deletions-confirm",
            "decision-list",
            "config-plan",
            "config-status",
            "config-apply",
            "export",
            "source-test",
            "import-start",
            "import-batch",
            "import-file",
            "import-compare",
            "import-owners",
            "import-held-names",
            "import-group-marked",
            "import-group-mark",
            "import-directory-group",
            "import-inherited-policy",
            "upload-slot",
            "full-backlogs",
            "queue-list",
            "cluster-recover",
            "cluster-save",
            "server-stop"
        ]
    );
}
