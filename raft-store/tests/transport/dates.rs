//! Tests certificate validity with wrong clocks, and certificate renewal.
//!
//! A member's `port` is its TLS transport. Its `date` is its wall clock. Certificates last 90 days, are renewed after a
//! third of that, and are tolerated up to 30 days outside their validity. A member without a usable one needs the
//! cluster's join secret.
//!
//! The *founder* is the member that created the cluster and its CA. In these tests, each member checks ten times per second
//! whether its certificate is due for renewal. It requests the new one from the addresses in the `registry`, which stands in
//! for the replicated store. If that lists none, a member with the join secret signs its own.

use std::io::ErrorKind;

use raft_store::transport::Transport;

use crate::member::{Cluster, DAY, Member, TODAY, eventually};

#[tokio::test]
async fn dates_wrong_by_less_than_thirty_days_are_accepted_and_counted() {
    let cluster = Cluster::found("founder").await;
    let member = cluster.member("member").await;
    // A certificate is valid from one day before it was issued until 90 days after. Day 89 is therefore within its validity,
    // and the other two days are 29 days outside it.
    for days in [-30, 89, 119] {
        let (one, other) = restart_with_clock_offset(&cluster, &member, days).await;
        one.exchange_with(&other).await;
        other.exchange_with(&one).await;
        let tolerated = one.port.counters().dates_tolerated;
        assert_eq!(tolerated > 0, days != 89, "{days}");
        assert_eq!(one.port.counters().dates_refused, 0);
    }
}

#[tokio::test]
async fn dates_wrong_by_more_are_refused_on_both_sides() {
    let cluster = Cluster::found("founder").await;
    let member = cluster.member("member").await;
    // Only the member with the wrong clock refuses the other's certificate.
    for days in [-32, 121] {
        let (one, other) = restart_with_clock_offset(&cluster, &member, 0).await;
        other.date.add_days(days);
        one.assert_refused_by(&other).await;
        assert!(other.port.counters().dates_refused > 0, "{days}");
        assert_eq!(one.port.counters().dates_refused, 0, "{days}");
    }
}

#[tokio::test]
async fn a_certificate_that_is_too_old_is_asked_for_again_with_the_secret() {
    let cluster = Cluster::found("founder").await;
    let member = cluster.member("member").await;
    let (disk, date, expiry) = (member.disk.clone(), member.date.clone(), expiry(&member));
    drop(member);
    // The member is off for 150 days, so its certificate has been expired for longer than is tolerated. The time passes in
    // steps of 30 days, because the founder must renew its own certificate meanwhile. The second wait ends when it has done so,
    // because only then does it have more than 60 days left.
    for _ in 0..5 {
        cluster.founder.date.add_days(30);
        date.add_days(30);
        let now = TODAY;
        eventually(|| self::expiry(&cluster.founder) > now).await;
        let founder_date = cluster.founder.date.clone();
        eventually(|| {
            use raft_store::clock::WallClock;
            self::expiry(&cluster.founder) > founder_date.unix_seconds() + 60 * DAY
        })
        .await;
    }
    let without_secret = Member::open(disk.clone(), date.clone(), &[]).await;
    assert!(without_secret.connect(&cluster.founder).await.is_err());
    drop(without_secret);
    let secrets = [cluster.secret.clone()];
    let restarted = Member::open(disk, date, &secrets).await;
    restarted.exchange_with(&cluster.founder).await;
    assert_eq!(self::expiry(&restarted), expiry + 150 * DAY);
    assert_eq!(cluster.registry.key_count(), 2, "the member keeps its key");
}

#[tokio::test]
async fn certificates_are_renewed_at_a_third_without_a_restart() {
    let cluster = Cluster::found("founder").await;
    let member = cluster.member("member").await;
    let mut open = member.exchange_with(&cluster.founder).await;
    // The first address accepts no connections, so a renewal must go on to the next one.
    cluster.registry.set_addresses(vec![
        "127.0.0.1:1".into(),
        cluster.founder.address(),
        member.address(),
    ]);
    // A third of the validity has passed after about 30 days, so the certificates are renewed on day 30, but not on day 28.
    let members = [&member, &cluster.founder];
    let first = members.map(expiry);
    for member in members {
        member.date.add_days(28);
    }
    tokio::time::sleep(std::time::Duration::from_millis(500)).await;
    assert_eq!(members.map(expiry), first, "renewed too early");
    for member in members {
        member.date.add_days(2);
    }
    eventually(|| members.map(expiry) == first.map(|expiry| expiry + 30 * DAY)).await;
    // Open streams continue, and new ones present the new certificate.
    crate::member::exchange(&mut open).await;
    // On day 115, the first certificates have expired, but those of day 30 are still valid.
    for member in members {
        member.date.add_days(85);
    }
    cluster.founder.exchange_with(&member).await;
    // The renewal must be durable: without the join secret, the restarted member has only the certificate on its disk.
    let (disk, date) = (member.disk.clone(), member.date.clone());
    drop(member);
    disk.power_cut();
    let restarted = Member::open(disk, date, &[]).await;
    assert!(expiry(&restarted) >= first[0] + 30 * DAY);
}

#[tokio::test]
async fn a_joiner_whose_clock_is_wrong_is_told_so() {
    let cluster = Cluster::found("founder").await;
    let joiner = cluster.unjoined_member("joiner").await;
    joiner.date.add_days(-40);
    let error = joiner.port.connect(&cluster.founder.address()).await.err();
    let error = error.expect("refused");
    assert!(
        error.to_string().contains("validity dates are off"),
        "{error}"
    );
    assert_eq!(error.kind(), ErrorKind::PermissionDenied);
    joiner.date.add_days(40);
    joiner.exchange_with(&cluster.founder).await;
}

fn expiry(member: &Member) -> i64 {
    member.port.certificate_ends().expect("a certificate")
}

/// Opens the founder and `member` again from copies of their disks, with their clocks moved by `days`. The copies have neither
/// a registry nor the join secret, so they do not renew their certificates.
async fn restart_with_clock_offset(
    cluster: &Cluster,
    member: &Member,
    days: i64,
) -> (Member, Member) {
    let open = async |member: &Member| {
        let date = crate::member::Date::new(TODAY);
        date.add_days(days);
        let disk = std::sync::Arc::new(member.disk.copy());
        Member::open(disk, date, &[]).await
    };
    (open(&cluster.founder).await, open(member).await)
}
