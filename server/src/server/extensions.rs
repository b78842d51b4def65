//! Builds the protocol extensions, and collects the routes that map IQ requests to their handlers.

use std::sync::{Arc, Weak};
use std::time::Instant;

use eider_admin::ad_hoc;
use eider_admin::erasure::erased_at;
use eider_admin::groups::SharedGroups;
use eider_admin::socket::Starting;
use eider_base::metrics::Metrics;
use eider_config::ConfigWatch;
use eider_core::account::cache::AccountCache;
use eider_core::account::changes::AccountChanges;
use eider_core::account::clients::Clients;
use eider_core::account::invitations::Invitations;
use eider_core::account::sourced::SourcedAccounts;
use eider_core::conversations::Conversations;
use eider_core::messages::federation::RemoteDomains;
use eider_core::messages::notices::Notices;
use eider_core::messages::stanza_ids::StanzaIds;
use eider_core::presence::Presence;
use eider_core::roster::Rosters;
use eider_core::sessions::Sessions;
use eider_net::access::Policy;
use eider_net::calls::Calls;
use eider_pubsub::Engine;
use eider_sources::AccountSources;
use eider_storage::Storage;
use eider_uploads::store::Files;
use eider_xep::archive::Archives;
use eider_xep::avatar::{AvatarParts, Avatars};
use eider_xep::bookmarks::Bookmarks;
use eider_xep::capabilities::Capabilities;
use eider_xep::commands::Commands;
use eider_xep::disco::Disco;
use eider_xep::file_proxy::FileProxy;
use eider_xep::inbox::Inbox;
use eider_xep::last_activity::LastActivities;
use eider_xep::pep::audience::Accounts;
use eider_xep::pep::{Pep, PepParts};
use eider_xep::register::{Registration, RegistrationParts};
use eider_xep::user_search::UserSearch;
use eider_xep::vcard::VCards;
use eider_xep::{Route, pep};

/// The dependencies of the extensions.
pub struct ExtensionParts {
    /// The current configuration.
    pub config: ConfigWatch,
    /// The database.
    pub storage: Arc<dyn Storage>,
    /// The upload store, if there is one.
    pub files: Option<Arc<Files>>,
    /// The STUN and TURN servers.
    pub calls: Arc<Calls>,
    /// Bound sessions.
    pub sessions: Arc<Sessions>,
    /// The account cache.
    pub cache: Arc<AccountCache>,
    /// Rosters.
    pub rosters: Arc<Rosters>,
    /// Ids of archived messages.
    pub ids: Arc<StanzaIds>,
    /// Access rules.
    pub policy: Arc<Policy>,
    /// Changes accounts and ends sessions.
    pub changes: AccountChanges,
    /// Provides the administrative operations to ad-hoc commands.
    pub answers: Starting,
    /// Messages of the day and welcome messages.
    pub notices: Arc<Notices>,
    /// Counters.
    pub metrics: Arc<Metrics>,
    /// Resends presence after a change. Weak, because it holds the extensions.
    pub presence: Weak<Presence>,
    /// Other servers.
    pub remote_domains: Arc<RemoteDomains>,
}

/// The extensions that are also used outside IQ routing.
pub struct Extensions {
    /// PEP (XEP-0163): each account's own pubsub service.
    pub pep: Arc<Pep>,
    /// The avatar's hash in presence.
    pub avatars: Arc<Avatars>,
    /// Lists and revokes the clients of accounts.
    pub clients: Clients,
    /// Messages of the day and welcome messages.
    pub notices: Arc<Notices>,
    /// The SOCKS5 proxy for file transfers.
    pub file_proxy: Arc<FileProxy>,
    /// Registration before login.
    pub registration: Arc<Registration>,
    /// Invitations and password reset links.
    pub invitations: Arc<Invitations>,
    /// The accounts of hosts that have an account source.
    pub sourced: Arc<SourcedAccounts>,
    /// Applies shared groups to their members.
    pub groups: Arc<SharedGroups>,
    /// Changes accounts and ends sessions, for administrative commands.
    pub changes: AccountChanges,
}

impl Extensions {
    /// Builds all extensions and their routes.
    pub fn build(parts: &ExtensionParts) -> (Extensions, Vec<Route>) {
        let storage = parts.storage.clone();
        let limits = parts.config.borrow().limits.clone();
        let config = parts.config.clone();
        let accounts = Arc::new(Accounts {
            cache: parts.cache.clone(),
            rosters: parts.rosters.clone(),
            sessions: parts.sessions.clone(),
            remote_domains: parts.remote_domains.clone(),
        });
        let pep = Arc::new(Pep::new(PepParts {
            config: parts.config.clone(),
            engine: Engine::new(storage.clone(), accounts.clone(), move || {
                pep::limits(&config.borrow().limits)
            }),
            capabilities: Arc::new(Capabilities::new(limits.caps_cache_entries as usize)),
            cache: parts.cache.clone(),
            rosters: parts.rosters.clone(),
            sessions: parts.sessions.clone(),
            remote_domains: parts.remote_domains.clone(),
        }));
        let avatars = Arc::new(Avatars::new(AvatarParts {
            storage: storage.clone(),
            pep: pep.clone(),
            presence: parts.presence.clone(),
            entries: limits.account_cache_entries as usize,
        }));
        let (registration, invitations) = registration(parts);
        let push = parts.changes.push().clone();
        let bookmarks = Arc::new(Bookmarks::new(
            storage.clone(),
            pep.clone(),
            push,
            parts.ids.clone(),
        ));
        let files = parts.files.as_ref();
        let mut routes = eider_xep::plain_routes(&storage, files, &parts.calls, &parts.metrics);
        routes.extend(Pep::routes(&bookmarks, &avatars));
        routes.extend(eider_xep::private::routes(&storage, &bookmarks));
        routes.extend(registration.routes());
        routes.extend(account_routes(parts, &accounts, &avatars, &bookmarks));
        let file_proxy = file_proxy(parts);
        routes.extend(eider_xep::bytestreams::routes(&file_proxy, &accounts));
        routes.extend(discovery_routes(parts, &accounts, &pep, &invitations));
        let sourced = sourced(parts);
        (
            Extensions {
                pep,
                avatars: avatars.clone(),
                clients: Clients::new(&parts.changes),
                notices: parts.notices.clone(),
                file_proxy,
                registration,
                invitations,
                groups: shared_groups(parts, bookmarks, avatars, &sourced),
                sourced,
                changes: parts.changes.clone(),
            },
            routes,
        )
    }
}

fn shared_groups(
    parts: &ExtensionParts,
    bookmarks: Arc<Bookmarks>,
    avatars: Arc<Avatars>,
    sourced: &Arc<SourcedAccounts>,
) -> Arc<SharedGroups> {
    Arc::new(SharedGroups::new(
        parts.config.clone(),
        parts.storage.clone(),
        parts.changes.clone(),
        bookmarks,
        avatars,
        sourced.clone(),
    ))
}

fn sourced(parts: &ExtensionParts) -> Arc<SourcedAccounts> {
    let sources = Arc::new(AccountSources::new(parts.config.clone()));
    let (config, changes) = (parts.config.clone(), parts.changes.clone());
    // `erased_at` looks up when an account was erased, so that a JWT issued before then cannot create it again.
    Arc::new(SourcedAccounts::new(sources, config, changes, erased_at))
}

fn file_proxy(parts: &ExtensionParts) -> Arc<FileProxy> {
    Arc::new(FileProxy::new(
        parts.config.clone(),
        parts.storage.clone(),
        parts.sessions.peers.clone(),
        parts.policy.clone(),
        parts.metrics.clone(),
    ))
}

/// Builds in-band registration and invitations.
fn registration(parts: &ExtensionParts) -> (Arc<Registration>, Arc<Invitations>) {
    let invitations = Invitations::new(
        parts.config.clone(),
        parts.storage.clone(),
        parts.changes.clone(),
        parts.policy.clone(),
    );
    let notices = eider_admin::hook_messages::notice_sender(parts.answers.clone());
    let invitations = Arc::new(invitations.with_notices(notices));
    let registration = Registration::new(RegistrationParts {
        config: parts.config.clone(),
        storage: parts.storage.clone(),
        changes: parts.changes.clone(),
        invitations: invitations.clone(),
        // Sends the administrators a message from the host when a new account awaits approval.
        courier: eider_admin::hook_messages::courier(parts.answers.clone()),
        policy: parts.policy.clone(),
        metrics: parts.metrics.clone(),
    });
    (Arc::new(registration), invitations)
}

fn conversations_of(parts: &ExtensionParts) -> Conversations {
    Conversations {
        storage: parts.storage.clone(),
        accounts: parts.cache.clone(),
        rosters: parts.rosters.clone(),
        ids: parts.ids.clone(),
        readable_after: eider_muc::readable_after,
    }
}

fn account_routes(
    parts: &ExtensionParts,
    accounts: &Arc<Accounts>,
    avatars: &Arc<Avatars>,
    bookmarks: &Arc<Bookmarks>,
) -> Vec<Route> {
    let conversations = conversations_of(parts);
    let vcards = Arc::new(VCards {
        conversations: conversations.clone(),
        rosters: parts.rosters.clone(),
        storage: parts.storage.clone(),
        cache: parts.cache.clone(),
        avatars: avatars.clone(),
    });
    let last = Arc::new(LastActivities {
        presence: parts.presence.clone(),
        sessions: parts.sessions.clone(),
        accounts: accounts.clone(),
        started: Instant::now(),
    });
    let archives = Arc::new(Archives::new(
        parts.storage.clone(),
        parts.cache.clone(),
        parts.ids.clone(),
    ));
    let mut routes = vcards.routes();
    routes.push(eider_xep::names::route(&conversations));
    routes.extend(last.routes());
    routes.extend(archives.routes());
    let push = parts.changes.push();
    push.count_badges_with(conversations.clone());
    let inbox = Inbox::new(conversations, archives, bookmarks.clone(), push.clone());
    routes.extend(inbox.routes());
    routes.extend(eider_xep::clients::routes(&Clients::new(&parts.changes)));
    let registrations = eider_xep::push::Registrations {
        push: push.clone(),
        policy: parts.policy.clone(),
        remote_domains: parts.remote_domains.clone(),
    };
    routes.extend(registrations.routes());
    routes
}

fn discovery_routes(
    parts: &ExtensionParts,
    accounts: &Arc<Accounts>,
    pep: &Arc<Pep>,
    invitations: &Arc<Invitations>,
) -> Vec<Route> {
    let mut commands = ad_hoc::commands(&parts.answers, &parts.policy);
    commands.extend(eider_xep::commands::invitations::commands(invitations));
    let search = UserSearch {
        storage: parts.storage.clone(),
        cache: parts.cache.clone(),
        conversations: conversations_of(parts),
    };
    commands.push(Box::new(search.clone()));
    let custom = ad_hoc::custom_commands(&parts.answers, &parts.policy);
    let commands = Arc::new(Commands::new(commands, custom));
    let disco = Arc::new(Disco {
        pep: pep.clone(),
        accounts: accounts.clone(),
        commands: commands.clone(),
        remote_domains: parts.remote_domains.clone(),
    });
    let mut routes = commands.routes();
    routes.extend(disco.routes());
    routes.extend(search.routes());
    routes
}
