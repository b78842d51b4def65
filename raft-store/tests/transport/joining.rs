//! Tests joining: a new member proves that it knows the cluster's *join secret*, and gets a certificate that binds its ID to its
//! key. It does so on its first connection, for example in `exchange_with`, which connects and sends data both ways.
//!
//! A member's `port` is its TLS transport. The registry stands in for the replicated store. It holds each member's key, and the
//! cluster's CA, sealed with the join secret. `port.attach` gives a member the registry, and starts the background task that
//! maintains it.
//!
//! `port.found(resuming)` creates the CA, and keeps it on the member's own disk until that task has moved it to the registry. It
//! creates none if the member still has such a CA on its disk. With `resuming`, which means that the member's cluster has already
//! started, it instead creates none if the member has a certificate.

use std::io::ErrorKind;

use raft_store::random::SystemRandom;
use raft_store::transport::{JoinSecret, Transport};

use crate::member::{Cluster, Date, Member, TODAY, disk, eventually, with_the_same_id};

#[tokio::test]
async fn who_knows_the_secret_becomes_a_member_and_stays_one() {
    let cluster = Cluster::found("founder").await;
    let joiner = cluster.unjoined_member("joiner").await;
    assert!(!joiner.port.has_certificate());
    joiner.exchange_with(&cluster.founder).await;
    assert!(joiner.port.has_certificate());
    assert_eq!(cluster.registry.key_count(), 2);
    // After a restart it needs neither the secret nor a new certificate.
    let (disk, date, member) = (
        joiner.disk.clone(),
        joiner.date.clone(),
        joiner.port.member(),
    );
    drop(joiner);
    disk.power_cut();
    let restarted = Member::open(disk, date, &[]).await;
    assert_eq!(restarted.port.member(), member);
    restarted.exchange_with(&cluster.founder).await;
    cluster.founder.exchange_with(&restarted).await;
    assert_eq!(cluster.registry.key_count(), 2);
}

#[tokio::test]
async fn the_founder_keeps_its_authority_over_a_kill_before_the_store_has_it() {
    let secret = [JoinSecret::mint(&SystemRandom)];
    let founder = Member::open(disk("founder"), Date::new(TODAY), &secret).await;
    founder.port.found(false).await.expect("founded");
    let (disk, date) = (founder.disk.clone(), founder.date.clone());
    drop(founder);
    disk.power_cut();
    let founder = Member::open(disk, date, &secret).await;
    // The CA is still on the disk, because no registry was attached, so this call keeps it.
    founder.port.found(false).await.expect("founded before");
    let registry = std::sync::Arc::new(crate::member::MemoryRegistry::default());
    founder.port.attach(registry.clone());
    eventually(|| registry.encrypted_ca().is_some() && registry.key_count() == 1).await;
    let joiner = Member::open(crate::member::disk("joiner"), Date::new(TODAY), &secret).await;
    joiner.exchange_with(&founder).await;
}

#[tokio::test]
async fn who_does_not_answer_holds_up_nobody_else() {
    let cluster = Cluster::found("founder").await;
    let joiner = cluster.unjoined_member("joiner").await;
    // The kernel completes connections to this listener, but they are never accepted.
    let silent = std::net::TcpListener::bind("127.0.0.1:0").expect("a port");
    let address = silent.local_addr().expect("bound").to_string();
    let mut first = std::pin::pin!(joiner.port.connect(&address));
    let moment = std::time::Duration::from_millis(200);
    let begun = tokio::time::timeout(moment, &mut first).await;
    assert!(begun.is_err(), "it hangs");
    let limit = std::time::Duration::from_secs(8);
    let connected = tokio::time::timeout(limit, joiner.connect(&cluster.founder)).await;
    connected.expect("in time").expect("let in");
}

#[tokio::test]
async fn who_founds_has_an_authority_of_its_own() {
    let cluster = Cluster::found("founder").await;
    let member = cluster.unjoined_member("member").await;
    member.exchange_with(&cluster.founder).await;
    // The cluster that it was joining is lost, and an operator lets it found another. It has that cluster's certificate but not
    // the key of its CA, so it must create a new CA.
    member.port.found(false).await.expect("founded");
    let registry = std::sync::Arc::new(crate::member::MemoryRegistry::default());
    member.port.attach(registry.clone());
    eventually(|| registry.encrypted_ca().is_some() && registry.key_count() == 1).await;
    let secrets = [cluster.secret.clone()];
    let joiner = Member::open(disk("joiner"), Date::new(TODAY), &secrets).await;
    joiner.exchange_with(&member).await;
    let sealed = registry.encrypted_ca();
    // Resuming keeps the new CA, so the certificate that the joiner got from it stays valid.
    member.port.found(true).await.expect("resumed");
    joiner.exchange_with(&member).await;
    assert_eq!(registry.encrypted_ca(), sealed);
}

#[tokio::test]
async fn another_secret_opens_nothing() {
    let cluster = Cluster::found("founder").await;
    let other = [JoinSecret::mint(&SystemRandom)];
    let stranger = Member::open(disk("stranger"), Date::new(TODAY), &other).await;
    let error = stranger.connect(&cluster.founder).await.err();
    assert_eq!(error.expect("refused").kind(), ErrorKind::PermissionDenied);
    assert_eq!(cluster.founder.port.counters().wrong_secret, 1);
    let without = Member::open(disk("without"), Date::new(TODAY), &[]).await;
    assert!(without.connect(&cluster.founder).await.is_err());
    assert_eq!(cluster.registry.key_count(), 1);
    assert!(!stranger.port.has_certificate() && !without.port.has_certificate());
}

#[tokio::test]
async fn who_has_no_cluster_says_so() {
    let secret = [JoinSecret::mint(&SystemRandom)];
    let one = Member::open(disk("one"), Date::new(TODAY), &secret).await;
    let other = Member::open(disk("other"), Date::new(TODAY), &secret).await;
    // A member without a CA refuses connections whether it has a registry (`other`) or not (`one`).
    other
        .port
        .attach(std::sync::Arc::new(crate::member::MemoryRegistry::default()));
    for (from, to) in [(&one, &other), (&one, &one)] {
        let error = from.connect(to).await.err().expect("refused");
        assert_eq!(error.kind(), ErrorKind::NotConnected, "{error}");
    }
    let nobody = Member::open(disk("nobody"), Date::new(TODAY), &[]).await;
    assert!(
        nobody.port.found(false).await.is_err(),
        "founding needs a join secret"
    );
}

#[tokio::test]
async fn an_id_belongs_to_one_key() {
    let cluster = Cluster::found("founder").await;
    let first = cluster.unjoined_member("first").await;
    let claimed = with_the_same_id(&first.disk);
    let secrets = [cluster.secret.clone()];
    let second = Member::open(claimed, Date::new(TODAY), &secrets).await;
    assert_eq!(first.port.member(), second.port.member());
    // Both at once: one wins, whichever it is.
    let (one, other) = tokio::join!(
        first.connect(&cluster.founder),
        second.connect(&cluster.founder)
    );
    let refused = match (one, other) {
        (Ok(_), Err(error)) | (Err(error), Ok(_)) => error,
        (Ok(_), Ok(_)) => panic!("two members with one id"),
        (Err(one), Err(other)) => panic!("neither was let in: {one}, {other}"),
    };
    assert_eq!(refused.kind(), ErrorKind::PermissionDenied, "{refused}");
    assert_eq!(cluster.registry.key_count(), 2);
    // A later claim fails too, here of the founder's ID.
    let claimed = with_the_same_id(&cluster.founder.disk);
    let false_founder = Member::open(claimed, Date::new(TODAY), &secrets).await;
    let error = false_founder.connect(&cluster.founder).await.err();
    assert_eq!(error.expect("refused").kind(), ErrorKind::PermissionDenied);
}

#[tokio::test]
async fn a_removed_id_gets_no_certificate() {
    let cluster = Cluster::found("founder").await;
    let joiner = cluster.unjoined_member("joiner").await;
    cluster.registry.remove(joiner.port.member());
    let error = joiner.connect(&cluster.founder).await.err();
    assert_eq!(error.expect("refused").kind(), ErrorKind::PermissionDenied);
}

/// A member accepts joins with any of its secrets. When its secrets change, it seals the CA with the first one, unless the CA is
/// sealed with that one already. It can sign certificates only if one of its secrets decrypts the CA.
#[tokio::test]
async fn the_secret_is_rotated_without_a_gap() {
    let cluster = Cluster::found("founder").await;
    let member = cluster.member("member").await;
    let (old, new) = (cluster.secret.clone(), JoinSecret::mint(&SystemRandom));
    let joins = async |name: &str, secret: &JoinSecret, to: &Member| {
        let secrets = std::slice::from_ref(secret);
        let joiner = Member::open(disk(name), Date::new(TODAY), secrets).await;
        joiner.connect(to).await.is_ok()
    };
    let members = [&cluster.founder, &member];
    // Wait until the member has applied its secrets, as an operator would. Otherwise a late
    // maintenance pass would seal with the old secret again.
    let apply_secrets = async |member: &Member, secrets: &[&JoinSecret]| {
        let maintenance_passes = cluster.registry.maintenance_passes();
        let secrets = secrets.iter().map(|secret| (*secret).clone());
        member.port.set_secrets(secrets.collect());
        eventually(|| cluster.registry.maintenance_passes() > maintenance_passes).await;
    };
    // First, all members get both secrets.
    for member in members {
        apply_secrets(member, &[&old, &new]).await;
    }
    assert!(joins("a", &old, &member).await);
    assert!(joins("b", &new, &cluster.founder).await);
    // Then each in turn puts the new secret first. The first to do so seals the CA again. All can sign certificates throughout.
    let (_, before) = cluster.registry.encrypted_ca().expect("sealed");
    apply_secrets(&member, &[&new, &old]).await;
    for (name, secret) in [("c", &old), ("d", &new)] {
        assert!(joins(name, secret, &cluster.founder).await);
    }
    assert!(joins("e", &old, &member).await);
    apply_secrets(&cluster.founder, &[&new, &old]).await;
    // Finally, the old secret is removed.
    for member in members {
        apply_secrets(member, &[&new]).await;
    }
    assert!(!joins("f", &old, &cluster.founder).await);
    assert!(joins("g", &new, &cluster.founder).await);
    assert!(joins("h", &new, &member).await);
    let (_, revision) = cluster.registry.encrypted_ca().expect("sealed");
    assert_eq!(
        revision.0,
        before.0 + 1,
        "the CA is encrypted again exactly once"
    );
}
