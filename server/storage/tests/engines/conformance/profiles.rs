//! Profiles and the search for accounts on either engine.

use eider_storage::{AccountFilter, Profile};

use super::*;

fn named(name: &str) -> Profile {
    Profile {
        name: Some(name.into()),
        photo: Some(vec![0, 255]),
        picture_url: Some("https://cdn.example/a.png".into()),
        ..Profile::default()
    }
}

pub async fn accounts_are_found_by_the_words_of_their_names(bench: &mut Bench) {
    let s = &bench.storage;
    for name in ["bob.stone", "stoner", "flintstone", "a\\b_c-c"] {
        account(s, name).await;
    }
    s.account_create("other.example", "al.stone", &keys(1), NOW, &[])
        .await
        .unwrap();
    let pupil = account(s, "s1001").await;
    for name in ["Old Name", "Özlem Yılmaz O’Groß Stone-Berg"] {
        s.profile_put(pupil, &named(name), "").await.unwrap();
    }
    account(s, "李小明").await;
    let wang = account(s, "s1002").await;
    s.profile_put(wang, &named("王小明"), "").await.unwrap();
    let summary = s.profile_summaries(&[pupil]).await.unwrap().remove(0);
    assert!(summary.has_photo && summary.name.is_some());
    let filter = AccountFilter::default();
    for (text, after, names) in [
        ("STONE", "", "bob.stone s1001 stoner"),
        ("stone", "s1001", "stoner"),
        ("bob.st", "", "bob.stone"),
        ("berg öz", "", "s1001"),
        ("ozlem Yilmaz", "", "s1001"),
        ("gross", "", "s1001"),
        ("o'gr", "", "s1001"),
        ("c", "", "a\\b_c-c"),
        ("old", "", ""),
        ("小明", "", "s1002 李小明"),
        ("明 王", "", "s1002"),
        ("明 s1", "", "s1002"),
        ("王明", "", ""),
        ("%\0'", "", ""),
    ] {
        let found = s
            .profile_search("example.org", text, after, &filter, 9)
            .await;
        assert_eq!(found.unwrap().join(" "), names, "{text}");
    }
}

/// A name is *assigned* unless the user has chosen it. Its key is its normalized form.
pub async fn assigned_names_are_found_by_their_key(bench: &mut Bench) {
    let s = &bench.storage;
    let (teacher, pupil) = (account(s, "t1").await, account(s, "s1").await);
    let chosen = Profile {
        is_name_chosen: true,
        ..named("Ms Weber")
    };
    s.profile_put(pupil, &chosen, "").await.unwrap();
    for (name, key) in [
        ("王老师", "王老师"),
        ("Ms Weber", "ms weber"),
        ("MS WEBER", "ms weber"),
    ] {
        s.profile_put(teacher, &named(name), key).await.unwrap();
        let keys = ["王老师", "ms weber", "mr weber"].map(str::to_owned);
        let found = s.profile_assigned(&keys).await.unwrap();
        let found = Vec::from_iter(found.iter().map(|one| (&*one.key, &*one.holder)));
        assert_eq!(found, [(key, "t1@example.org")]);
    }
    assert_eq!(s.profile_get(pupil).await.unwrap(), chosen);
    assert!(!s.profile_get(teacher).await.unwrap().is_name_chosen);
    let asked = ["t1@example.org".to_owned()];
    let found = s.profile_names(None, &asked).await.unwrap().remove(0);
    assert_eq!(found.in_profile, s.profile_get(teacher).await.unwrap().name);
    assert_eq!(found.picture_url, named("").picture_url);
    assert!(!found.has_lists && found.room_config.is_none());
    assert!(s.profile_unclassified(9).await.unwrap().is_empty());

    // A chosen name can be restricted, but not for its owner.
    let asked = ["s1@example.org".to_owned()];
    for is_name_restricted in [true, true, false] {
        let profile = Profile {
            is_name_restricted,
            ..chosen.clone()
        };
        s.profile_put(pupil, &profile, "").await.unwrap();
        assert_eq!(s.profile_get(pupil).await.unwrap(), profile);
        for viewer in [None, Some(teacher), Some(pupil)] {
            let found = s.profile_names(viewer, &asked).await.unwrap().remove(0);
            let expected = is_name_restricted && viewer != Some(pupil);
            assert_eq!((found.is_restricted, found.shares_room), (expected, false));
        }
    }
}

/// Stores the profile that [`calls_of_a_stranger`] expects.
pub async fn name_alice(s: &Arc<dyn Storage>, alice: AccountId) {
    s.profile_put(alice, &named("Alice"), "alice")
        .await
        .unwrap();
}

/// Makes each profile call for `eve`. Returns its name, and whether it neither showed nor changed alice's data.
pub async fn calls_of_a_stranger(
    s: &Arc<dyn Storage>,
    alice: AccountId,
    eve: AccountId,
) -> [(&'static str, bool); 5] {
    let (read, groups) = (s.profile_get(eve).await, s.group_memberships(eve).await);
    s.profile_put(eve, &named("Eve"), "eve").await.unwrap();
    s.profile_published(eve, "/Eve").await.unwrap();
    let progress = s.group_progress(alice).await.unwrap().unwrap();
    let kept = s.profile_get(alice).await.unwrap();
    let contact = s.roster_items(alice).await.unwrap().items.remove(0);
    let asked = [contact.jid];
    let own = s.profile_names(Some(alice), &asked).await.unwrap();
    assert!(own[0].in_roster.is_some());
    let names = s.profile_names(Some(eve), &asked).await.unwrap();
    [
        ("profile_get", read.unwrap() == Profile::default()),
        ("group_memberships", groups.unwrap().is_empty()),
        ("profile_names", names[0].in_roster.is_none()),
        ("profile_put", kept == named("Alice")),
        ("profile_published", progress.published.is_none()),
    ]
}
