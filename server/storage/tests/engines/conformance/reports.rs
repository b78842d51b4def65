//! Abuse reports on either engine.

use eider_storage::Report;

use super::*;

pub fn report(n: i64) -> Report {
    Report {
        id: format!("id{n}"),
        host: "example.org".into(),
        at: at(n),
        reporter: "alice@example.org".into(),
        reported: "spammer@far.example".into(),
        reason: "urn:xmpp:reporting:spam".into(),
        text: "Never came trouble to my house\nlike this.".into(),
        messages: vec!["a".into(), "b".into()],
    }
}

pub async fn the_newest_reports_stay(bench: &mut Bench) {
    let s = &bench.storage;
    let other = Report {
        host: "example.net".into(),
        messages: Vec::new(),
        ..report(0)
    };
    s.report_add(&other, 2, &[]).await.unwrap();
    for n in 1..=3 {
        s.report_add(&report(n), 2, &[]).await.unwrap();
    }
    let list = async |host, limit| s.report_list(host, None, limit).await.unwrap();
    assert_eq!(list(Some("example.org"), 9).await, [report(3), report(2)]);
    assert_eq!(list(None, 9).await, [report(3), report(2), other]);
    assert_eq!(list(None, 1).await, [report(3)]);

    // A page can end between two reports of the same time.
    let twin = Report {
        id: format!("{}b", report(3).id),
        ..report(3)
    };
    s.report_add(&twin, 9, &[]).await.unwrap();
    assert_eq!(list(None, 1).await[0], twin);
    let rest = s.report_list(Some("example.org"), Some((twin.at, twin.id.as_str())), 9);
    assert_eq!(rest.await.unwrap(), [report(3), report(2)]);
}
