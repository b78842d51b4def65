//! Abuse reports on either engine.
//!
//! The number passed to `report_add` is how many reports the host keeps. Those *received* from other servers count separately.
//!
//! Where a call needs a limit that does not matter to the test, it gets 9.

use eider_storage::{Cause, Report, ReportMark, ReportedVersion};

use super::*;

pub fn report(n: i64) -> Report {
    Report {
        id: format!("id{n}"),
        host: "example.org".into(),
        at: at_second(n),
        reporter: "alice@example.org".into(),
        reported: "spammer@far.example".into(),
        reason: "urn:xmpp:reporting:spam".into(),
        text: "Never came trouble to my house\nlike this.".into(),
        messages: vec!["a".into(), "b".into()],
        to_origin: true,
        ..Report::default()
    }
}

pub async fn the_newest_reports_stay(bench: &mut Bench) {
    let s = &bench.storage;
    let other = Report {
        host: "example.net".into(),
        messages: Vec::new(),
        ..report(0)
    };
    s.report_add(&other, &[], 2, &[]).await.unwrap();
    for n in 1..=3 {
        s.report_add(&report(n), &[], 2, &[]).await.unwrap();
    }
    let list = async |host, limit| s.report_list(host, None, true, limit).await.unwrap();
    assert_eq!(list(Some("example.org"), 9).await, [report(3), report(2)]);
    assert_eq!(list(None, 9).await, [report(3), report(2), other]);
    assert_eq!(list(None, 1).await, [report(3)]);

    // A page can end between two reports of the same time.
    let twin = Report {
        id: format!("{}b", report(3).id),
        ..report(3)
    };
    s.report_add(&twin, &[], 9, &[]).await.unwrap();
    assert_eq!(list(None, 1).await[0], twin);
    let rest = s.report_list(
        Some("example.org"),
        Some((twin.at, twin.id.as_str())),
        true,
        9,
    );
    assert_eq!(rest.await.unwrap(), [report(3), report(2)]);
}

pub async fn closed_reports_go_first_and_a_flood_displaces_itself(bench: &mut Bench) {
    let s = &bench.storage;
    for (is_received, base) in [(false, 10), (true, 20)] {
        let add = async |n: i64, reporter: &str| {
            let new = Report {
                reporter: reporter.into(),
                is_received,
                ..report(base + n)
            };
            s.report_add(&new, &[copy(1)], 4, &[]).await.unwrap();
        };
        let expect = async |kept: [i64; 4]| {
            let found = s.report_list(None, None, true, 4).await.unwrap();
            let found = Vec::from_iter(found.into_iter().map(|one| one.id));
            assert_eq!(found, kept.map(|n| report(base + n).id));
        };
        add(1, "a.example").await;
        add(2, "b.example").await;
        s.report_mark(&report(base + 2).id, ReportMark::Closed, at_second(30))
            .await
            .unwrap();
        for n in 3..=5 {
            add(n, "flood.example").await;
        }
        expect([5, 4, 3, 1]).await;

        add(6, "flood.example").await;
        add(7, "b.example").await;
        expect([7, 6, 5, 1]).await;
        let evidence = s.report_copies(&report(base + 1).id).await.unwrap();
        assert_eq!(evidence, [copy(1)]);
    }
}

pub async fn received_reports_displace_no_others_and_closed_ones_are_hidden(bench: &mut Bench) {
    let s = &bench.storage;
    let received = |n| Report {
        to_origin: false,
        to_third_party: true,
        is_received: true,
        evidence: "<forwarded/>".into(),
        ..report(n)
    };
    for new in [report(1), received(2), received(3)] {
        s.report_add(&new, &[], 1, &[]).await.unwrap();
    }
    let list = async |with_closed| s.report_list(None, None, with_closed, 9).await.unwrap();
    assert_eq!(list(false).await, [received(3), report(1)]);

    s.report_mark("id1", ReportMark::Forwarded, at_second(4))
        .await
        .unwrap();
    s.report_mark("id1", ReportMark::Closed, at_second(5))
        .await
        .unwrap();
    let closed = Report {
        forwarded_at: Some(at_second(4)),
        closed_at: Some(at_second(5)),
        ..report(1)
    };
    assert_eq!(s.report_get("id1").await.unwrap(), Some(closed.clone()));
    assert_eq!(s.report_get("id2").await.unwrap(), None);
    assert_eq!(list(false).await, [received(3)]);
    assert_eq!(list(true).await, [received(3), closed]);
}

pub fn copy(n: i64) -> ReportedVersion {
    ReportedVersion {
        stanza_id: format!("message{n}"),
        host: "example.org".into(),
        writer: format!("writer{n}@example.org"),
        at: at_second(n),
        is_in_room: true,
        xml: "<message/>".into(),
    }
}

pub async fn copies_last_until_expiry_erasure_or_the_end_of_their_report(bench: &mut Bench) {
    let s = &bench.storage;
    let all = [copy(1), copy(2), copy(3)];
    for n in [1, 2] {
        s.report_add(&report(n), &all, 9, &[]).await.unwrap();
    }

    for (host, deleted) in [("example.net", 0), ("example.org", 2)] {
        let expired = s
            .report_copies_expire(host, at_second(2), 9, Cause::Request)
            .await;
        assert_eq!(expired.unwrap(), deleted);
    }
    s.erasure_forget("writer2@example.org", Cause::Request)
        .await
        .unwrap();
    s.report_mark("id2", ReportMark::Closed, at_second(4))
        .await
        .unwrap();
    assert_eq!(s.report_copies("id1").await.unwrap(), [copy(3)]);
    assert!(s.report_copies("id2").await.unwrap().is_empty());

    s.report_add(&report(3), &[], 1, &[]).await.unwrap();
    assert!(s.report_copies("id1").await.unwrap().is_empty());
}

pub async fn received_messages_last_until_expiry_erasure_or_closing(bench: &mut Bench) {
    let s = &bench.storage;
    let cases = [
        (1, "expired@example.org", ""),
        (2, "bob@example.org", ""),
        (3, "bob@example.org/phone", ""),
        (4, "closed@example.org", ""),
        (5, "jimbob@example.org", "<forwarded/>"),
    ];
    let received = |n: i64, reported: &str, evidence: &str| Report {
        reported: reported.into(),
        is_received: true,
        evidence: evidence.into(),
        ..report(n)
    };
    for (n, reported, _) in cases {
        let new = received(n, reported, "<forwarded/>");
        s.report_add(&new, &[], 9, &[]).await.unwrap();
    }

    // Maintenance repeats the call until it returns 0.
    for (host, changed) in [("example.net", 0), ("example.org", 1), ("example.org", 0)] {
        let expired = s.report_copies_expire(host, at_second(2), 9, Cause::Request);
        assert_eq!(expired.await.unwrap(), changed);
    }
    s.erasure_forget("bob@example.org", Cause::Request)
        .await
        .unwrap();
    s.report_mark("id4", ReportMark::Closed, at_second(6))
        .await
        .unwrap();

    for (n, reported, evidence) in cases {
        let expected = Report {
            closed_at: (n == 4).then_some(at_second(6)),
            ..received(n, reported, evidence)
        };
        assert_eq!(s.report_get(&expected.id).await.unwrap(), Some(expected));
    }
}
