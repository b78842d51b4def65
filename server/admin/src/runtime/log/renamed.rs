//! Log targets of release 5b4d526 that have changed since.
//!
//! Operators have them in `logging.modules` and in `eider log` commands. A level for an old
//! path therefore also applies to the modules that were there.

/// One module per line: its old path and its current path, both below `eider::`. Submodules moved with their parent, unless
/// they have their own line.
const RENAMED: &str = "\
account::apart account::cross_member
account::facts account::cache
account::outside account::federation
account::presence::apart account::presence::cross_member
account::presence::arrived account::presence::inbound
account::presence::gaps account::presence::resync
account::writer::pulse account::writer::heartbeat
admin::check::alike admin::check::same_config
admin::check::proofs admin::check::acme
admin::check::rights admin::check::permissions
admin::commands admin::operations
admin::upkeep admin::maintenance
blob uploads::store
blob::arrivals uploads::store::direct_uploads
blob::folder uploads::store::directory
cli::ask cli::request
cluster::end cluster::wire
cluster::frame cluster::wire_frame
cluster::homes cluster::keeper
cluster::homes::linking cluster::keeper::links
cluster::place cluster::keeper_record
cluster::shares cluster::placement
cluster::spread cluster::rebalancer
cluster::table cluster::slot_table
component::ban_lists ban_lists::subscriber
component::external gateways
component::external::operators gateways::status
component::external::trusted gateways::privileges
component::external::ways gateways::routing
component::muc muc
component::muc::again muc::duplicates
component::muc::away muc::absent_members
component::muc::catching_up muc::catch_up
component::muc::deserted muc::abandoned_rooms
component::muc::granted muc::granted_roles
component::muc::hearing muc::read_position
component::muc::here muc::delivery
component::muc::letters muc::notifications
component::muc::orders muc::operator_commands
component::muc::pace muc::rate_limit
component::muc::reach muc::routing
component::muc::returning muc::rejoin
component::muc::visitors muc::stored_occupants
component::post services::messages
component::pubsub pubsub::service
component::pubsub::service pubsub::service::requests
component::pubsub::telling pubsub::service::notifier
component::requests services::requests
config::alike config::cluster_wide
listener::visits listener::plain_http
peers cluster::peers
peers::doors cluster::peers::open_slots
peers::following cluster::peers::slot_changes
peers::gates cluster::peers::slot_queues
peers::parcel cluster::peers::messages
peers::talkers cluster::peers::traffic
pubsub::hearers pubsub::recipients
pubsub::problem pubsub::error
pubsub::service pubsub::dispatch
pubsub::space pubsub::quota
pubsub::telling pubsub::fan_out
router::apart router::cross_member
router::arrivals router::inbound
router::asks router::pending_requests
router::sent_again router::duplicates
s2s::handed s2s::handover
s2s::operators s2s::status
s2s::proofs s2s::verification
server::about cluster::member::record
server::asked cluster::member::requests
server::authority cluster::member::local_ca
server::between cluster::member::dispatch
server::clients cluster::member::client_streams
server::entrance server::listeners
server::failed_logins cluster::member::failed_logins
server::guests cluster::member::server_streams
server::housing cluster::member::duties
server::joining cluster::member::joining
server::lost_cluster cluster::member::lost_cluster
server::machine cluster::member::autoscaling
server::member cluster::member
server::moving server::session_transfer
server::operating cluster::member::commands
server::recovery cluster::member::recovery
server::removal cluster::member::removal
server::shared_records cluster::member::certificate_store
sessions::elsewhere sessions::federation
sessions::guests sessions::remote_sessions
sessions::resends::elsewhere sessions::resends::federation
sessions::resends::likeness sessions::resends::fingerprint
sessions::seats sessions::joined_rooms
slots cluster::slots
stream::grounds stream::revocation
stream::handed_on stream::handover
stream::walk stream::attempts
tls::acme::theirs tls::acme::protocol
tls::handshake::proof tls::handshake::alpn_challenge
web::files uploads::http
xep::upload uploads::request";

pub(super) fn renamed() -> impl Iterator<Item = (String, String)> {
    RENAMED
        .lines()
        .filter_map(|line| line.split_once(' '))
        .map(|(old, new)| (format!("eider::{old}"), format!("eider::{new}")))
}

/// The current paths of the modules that `target` selected in 5b4d526 and no longer selects.
pub(super) fn current_paths(target: &str) -> impl Iterator<Item = String> {
    renamed().filter_map(move |(old, new)| {
        // Log filters match by prefix.
        if old.starts_with(target) {
            return (!new.starts_with(target)).then_some(new);
        }
        let submodule = target.strip_prefix(&old)?.strip_prefix("::")?;
        Some(format!("{new}::{submodule}"))
    })
}
