//! One test suite for both engines. Each test gets its own database.

pub mod access;
pub mod account_status;
pub mod accounts;
pub mod archive;
pub mod captchas;
pub mod clients;
pub mod compact;
mod conversations;
pub mod debts;
pub mod erasures;
pub mod groups;
pub mod hooks;
pub mod idempotency;
pub mod imports;
pub mod invitations;
pub mod loose_search;
pub mod maintenance;
pub mod metric_history;
mod nobodys;
pub mod outbox;
pub mod preferences;
pub mod profiles;
pub mod pubsub;
pub mod pubsub_collections;
pub mod pubsub_events;
pub mod push;
pub mod quotas;
pub mod recent;
pub mod reports;
pub mod rooms;
pub mod roster;
pub mod roster_groups;
pub mod search;
pub mod sessions;
pub mod stored_hosts;
pub mod strangers;
pub mod transfers;
pub mod uploads;

pub use maintenance::fill;

use std::sync::Arc;

use bytes::Bytes;
use eider_storage::{
    AccountId, Commit, Config, Credentials, MessageKind, NewMessage, OwnerRow, Position, RowFlags,
    ScramKeys, Storage, Timestamp, Tombstone,
};

/// A database under test, and how to open it again.
pub struct Bench {
    pub storage: Arc<dyn Storage>,
    pub config: Config,
}

impl Bench {
    /// Closes and reopens the storage, as a restart of the server does.
    pub async fn reopen(&mut self) {
        self.storage.close().await;
        self.storage = eider_storage::open(&self.config)
            .await
            .expect("opens again");
    }
}

pub const NOW: Timestamp = Timestamp(1_790_000_000_000_000);

pub fn keys(seed: u8) -> Credentials {
    let keys = |length: usize| ScramKeys {
        salt: vec![seed; 16],
        iterations: 10_000,
        stored_key: vec![seed.wrapping_add(1); length],
        server_key: vec![seed.wrapping_add(2); length],
    };
    Credentials {
        sha1: Some(keys(20)),
        sha256: Some(keys(32)),
        sha512: Some(keys(64)),
    }
}

pub async fn account(storage: &Arc<dyn Storage>, localpart: &str) -> AccountId {
    storage
        .account_create("example.org", localpart, &keys(1), NOW, &[])
        .await
        .expect("creates an account")
}

pub const ARCHIVED: RowFlags = RowFlags {
    archived: true,
    debt: false,
    outgoing: false,
};
pub const SENT: RowFlags = RowFlags {
    archived: true,
    debt: false,
    outgoing: true,
};
/// An archived message with a delivery debt: it must still be delivered to the row's owner.
pub const ARCHIVED_DEBT: RowFlags = RowFlags {
    archived: true,
    debt: true,
    outgoing: false,
};
pub const UNARCHIVED_DEBT: RowFlags = RowFlags {
    archived: false,
    debt: true,
    outgoing: false,
};

/// Seconds after [`NOW`].
pub fn at_second(seconds: i64) -> Timestamp {
    Timestamp(NOW.0 + seconds * 1_000_000)
}

/// A row in the archive of `owner`. `message` is an index into the messages of its commit.
pub fn row(
    owner: AccountId,
    message: usize,
    peer: &str,
    flags: RowFlags,
    at: Timestamp,
) -> OwnerRow {
    OwnerRow {
        owner,
        at,
        message,
        own_bytes: None,
        peer: peer.into(),
        peer_resource: Some("phone".into()),
        flags,
        kind: MessageKind::Chat,
        acked_up_to: Position(0),
    }
}

pub fn message(text: &str) -> NewMessage {
    NewMessage {
        bytes: Bytes::from(format!("<message><body>{text}</body></message>")),
        text: Some(text.into()),
    }
}

/// A batch of one message with these rows.
pub fn commit_of(text: &str, rows: Vec<OwnerRow>) -> Commit {
    let mut commit = Commit::default();
    commit.messages.push(message(text));
    commit.rows = rows;
    commit
}

pub fn tombstone(owner: AccountId, pos: i64) -> Tombstone {
    Tombstone {
        owner,
        pos: Position(pos),
        bytes: Bytes::from("<tombstone/>"),
    }
}

/// Puts a tombstone in the place of one row, and stores nothing else.
pub async fn store_tombstone(s: &Arc<dyn Storage>, owner: AccountId, pos: i64) {
    let commit = Commit {
        tombstones: vec![tombstone(owner, pos)],
        ..Commit::default()
    };
    assert_eq!(s.archive_commit(commit).await.unwrap(), []);
}

pub fn positions(list: &[i64]) -> Vec<Position> {
    list.iter().map(|pos| Position(*pos)).collect()
}

/// The checks that topics add to [`strangers::every_call`]: each call, and whether it hid the data of others from `eve`.
async fn topics_as_stranger(s: &Arc<dyn Storage>, eve: AccountId) -> Vec<(&'static str, bool)> {
    let mut calls = Vec::new();
    calls.extend(push::as_stranger(s, eve).await);
    calls.extend(uploads::as_stranger(s, eve).await);
    calls.extend(imports::as_stranger(s, eve).await);
    calls.extend(quotas::as_stranger(s, eve).await);
    calls.extend(clients::as_stranger(s, eve).await);
    calls
}

/// Declares each case as a test for one engine. `$start` returns a [`Bench`], and a guard that is kept until the test ends.
#[macro_export]
macro_rules! conformance {
    ($start:path: $($module:ident :: $case:ident),* $(,)?) => {
        mod cases {
            $(
                #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
                async fn $case() {
                    let (mut bench, _keep) = $start().await;
                    $crate::conformance::$module::$case(&mut bench).await;
                    bench.storage.close().await;
                }
            )*
        }
    };
    ($start:path) => {
        $crate::conformance! { $start:
            accounts::account_life, accounts::login_record, accounts::listing, accounts::removal_takes_everything,
            account_status::status_is_stored_and_selects_accounts, account_status::an_invitee_inherits_trust,
            account_status::strangers_count_for_a_day, account_status::new_accounts_share_a_limit_in_a_race,
            invitations::an_invitation_creates_one_account, invitations::an_invitation_can_fix_the_name,
            invitations::invitations_of_an_inviter_are_limited, invitations::invitations_depend_on_their_account,
            invitations::a_link_is_deleted_with_its_creator, invitations::an_invitee_inherits_the_contact_policy,
            invitations::an_exclusion_covers_the_earlier_links_of_one_room,
            invitations::an_exclusion_pauses_the_links_that_an_account_has_used,
            invitations::each_use_of_a_link_is_pending_by_itself, invitations::each_person_of_a_link_counts_against_the_limit,
            invitations::a_token_works_once_and_only_for_its_purpose, invitations::a_creators_reset_links_for_used_accounts_are_revoked,
            imports::imported_history_precedes_live_rows, imports::import_marks_are_removed_with_their_owner,
            idempotency::a_key_belongs_to_its_first_attempt, idempotency::old_idempotency_keys_are_deleted,
            roster::roster_life, roster::roster_versions, roster::roster_expectations, roster::pending_requests,
            roster_groups::both_kinds_of_write_record_changes_of_groups, roster_groups::only_groups_that_rules_name_are_recorded,
            roster_groups::a_rule_that_was_removed_admits_no_former_member,
            roster_groups::merged_groups_keep_the_restrictions_of_both, roster_groups::the_groups_of_a_large_roster_are_recorded,
            preferences::blocking, preferences::privacy_lists, preferences::private_and_vcard, preferences::archive_preferences,
            archive::positions_are_dense, archive::positions_survive, archive::time_is_monotone, archive::a_clock_that_was_ahead, archive::pages, archive::pages_of_bytes,
            search::filters, search::full_text, search::full_text_follows_deletions, archive::own_bytes_and_tombstones,
            archive::tombstones_commit_with_their_retraction, archive::retention,
            archive::unknown_owners_are_left_out, archive::sent_rows, archive::concurrent_commits,
            archive::metadata_and_existence, search::hostile_text, search::peers_are_listed_once_with_their_newest_row,
            recent::recent_stanzas_cover_both_periods, recent::incomplete_recent_stanzas_are_left_out,
            loose_search::beginnings_are_found_in_both_row_formats, loose_search::whole_words_are_found_beyond_the_limit,
            loose_search::pages_of_words_are_limited,
            compact::searches_find_compact_rows, compact::compact_rows_count_with_their_unpacked_size,
            debts::debts_follow_the_watermark, debts::rows_bring_the_watermark_along, debts::a_row_without_a_watermark_keeps_the_earlier_one, debts::unarchived_debts, debts::watermark_never_falls,
            debts::messages_go_with_their_last_owner, debts::limits, debts::debts_among_sent_rows,
            debts::paid_debts_of_many_accounts,
            outbox::outbox_is_read_in_order, outbox::outbox_pages_are_bounded, outbox::outbox_is_cleared, outbox::outbox_alone_makes_a_commit,
            outbox::outbox_numbers_are_never_given_again, outbox::outbox_outlives_the_archive, outbox::a_failed_commit_leaves_nothing_in_the_outbox,
            pubsub::node_life, pubsub::items_are_trimmed, pubsub::items_of_a_service_are_bounded_in_bytes, pubsub::items_belong_to_their_publishers, pubsub::subscriptions, pubsub::subscriptions_end_by_themselves, pubsub::subscriptions_of_all_resources, pubsub::affiliations, pubsub::services_are_isolated,
            pubsub::nodes_per_creator_are_limited, pubsub::items_go_when_their_time_is_over, pubsub::items_stay_for_as_long_as_was_configured_last,
            pubsub::relations_go_with_their_account,
            pubsub_collections::nodes_move_between_collections, pubsub_collections::the_tree_of_collections_is_bounded,
            pubsub_events::events_wait_in_the_order_of_changes, pubsub_events::events_of_a_reused_name_stay_in_order, pubsub_events::a_large_node_is_deleted_in_steps,
            pubsub_events::event_queues_are_listed_and_limited, pubsub_events::subscribers_are_notified_in_pages,
            push::push_registrations_are_replaced_and_limited, push::the_newest_push_marker_stays,
            push::accounts_with_push_are_listed_once,
            hooks::events_wait_in_order, hooks::events_are_written_only_with_their_change,
            metric_history::rows_are_replaced_read_newest_first_and_expired,
            access::tokens_are_unique_limited_and_removed, access::logouts_stay_until_their_session_expires,
            access::a_tokens_creators_change_when_one_of_them_is_adopted,
            access::audit_entries_keep_their_first_outcome, access::grants_that_name_an_account_are_revoked,
            access::values_are_swapped_removed_and_erased_with_their_host,
            stored_hosts::hosts_change_only_from_their_version, stored_hosts::limits_of_a_host_hold_in_a_race,
            stored_hosts::erasing_spares_other_hosts,
            groups::members_stay_due_until_the_last_change_is_applied, groups::a_batch_gives_each_roster_change_its_version,
            groups::a_search_finds_the_listed_and_fellow_members, groups::a_channel_finds_the_accounts_that_it_lacks,
            groups::an_edit_keeps_invited_members_and_a_rename_keeps_references, groups::imported_grants_are_found_and_replaced,
            groups::the_strictest_default_policy_applies, profiles::accounts_are_found_by_the_words_of_their_names,
            profiles::assigned_names_are_found_by_their_key,
            accounts::enabled_accounts_that_lack_keys_are_counted,
            captchas::a_captcha_has_one_attempt_until_it_expires,
            erasures::erasures_are_listed_once_and_due_until_finished, erasures::an_erasure_forgets_only_its_own_address,
            reports::the_newest_reports_stay, reports::closed_reports_go_first_and_a_flood_displaces_itself,
            reports::copies_last_until_expiry_erasure_or_the_end_of_their_report,
            reports::received_messages_last_until_expiry_erasure_or_closing,
            transfers::reservations_never_exceed_a_quota,
            transfers::records_are_listed_and_swept,
            quotas::own_quotas_replace_those_of_the_configuration, quotas::each_reference_changes_a_credit_once,
            quotas::a_credit_pays_once_for_bytes_beyond_the_quota,
            reports::received_reports_displace_no_others_and_closed_ones_are_hidden,
            clients::clients_are_kept_updated_and_forgotten,
            clients::keys_are_upgraded_only_if_unchanged,
            clients::a_source_ends_logins_only_with_a_later_time, clients::logouts_outlast_their_account_within_limits,
            clients::device_passwords_and_grants_are_replaced_only_if_unchanged,
            rooms::room_life, rooms::room_changes_are_stored, rooms::the_last_affiliation_of_a_change_wins,
            rooms::single_occupants_are_changed, rooms::a_room_is_loaded_with_its_last_position,
            rooms::concurrent_changes_of_occupants_stay_in_their_rooms,
            rooms::lists_of_rooms, rooms::a_sweep_reaches_every_destroyed_room, rooms::accounts_and_rooms,
            rooms::a_sweep_forgets_occupants_who_were_strangers, rooms::the_rooms_of_an_account,
            sessions::records_are_as_last_written, sessions::taken_with_whether_anything_is_owed,
            sessions::taken_once, sessions::taken_with_watermark, sessions::taken_with_the_watermark_of_archive_rows,
            uploads::upload_life, uploads::uploads_of_a_day, uploads::old_files_make_room, uploads::files_go_with_their_account,
            uploads::files_are_listed_and_expired, uploads::the_oldest_files_are_evicted, uploads::kept_files_outlast_their_account,
            uploads::without_eviction_a_full_quota_refuses, uploads::an_open_report_keeps_a_deleted_file, uploads::aged_rows_are_counted,
            maintenance::meta_is_made_once, maintenance::description, maintenance::backup_is_whole,
            maintenance::closed_is_unavailable, strangers::every_call,
        }
    };
}
