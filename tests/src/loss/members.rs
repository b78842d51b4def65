//! The loss test for a cluster: members are killed, frozen and restarted while clients are connected to all of them.
//!
//! `Cluster::await_keeper` waits until all members name the same keeper, and returns its index.
//! `Cluster::await_balanced` waits until the slots are balanced.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use raft_store::random::{Random as _, Seeded};
use tokio::runtime::Runtime;
use tokio::task::block_in_place;
use tokio::time::Instant;

use super::backend::Backend;
use super::channel::Endpoints;
use super::crowd::{self, Crowd};
use super::delay::{self, Proxies};
use super::history::{self, History};
use super::hooks::Hooks;
use super::noisy_room;
use super::phones::Phones;
use super::remote::{self, Remote};
use super::run::Options;
use super::sleepers::PushService;
use super::verdict::Verdict;
use super::{Fault, cuts, deletion, interrupted_moves, points, rotation, scale, upgrade};
use crate::harness::{Cluster, network};
use crate::load::certs;
use crate::load::client::{Clients, localpart};
use crate::load::connection::Endpoint;
use crate::load::scram::{KeyCache, PASSWORD};
use crate::load::server::HOST;
use crate::load::transport::TransportKind;

/// The faults that kill, restart or freeze members.
pub const FAULTS: [Fault; 6] = [
    Fault::KeeperKilled,
    Fault::OtherKilled,
    Fault::KeeperAndOtherKilled,
    Fault::AllKilled,
    Fault::RollingRestart,
    Fault::KeeperFrozen,
];
/// Long enough for the others to declare a frozen member dead.
const FREEZE_TIME: Duration = Duration::from_secs(15);
/// High enough that no message is refused for an account that is offline for the whole run.
const OFFLINE_MAX: u32 = 10_000_000;
/// A frozen member must exit within this time after it is resumed.
const EXIT_TIMEOUT: Duration = Duration::from_secs(20);
const MINUTE: Duration = Duration::from_secs(60);

/// Injects the faults one after another while clients talk, and then checks the result. Also returns the number of faults.
pub async fn run_row(options: &Options, faults: &[(Fault, u32)]) -> Result<(u32, Verdict)> {
    if !options.needs_network() {
        return inject(options, faults).await;
    }
    let in_own_network = || {
        network::enter()?;
        Runtime::new()?.block_on(inject(options, faults))
    };
    // Use a separate thread, because everything that it starts inherits its network namespace.
    let outcome = || std::thread::scope(|scope| scope.spawn(in_own_network).join());
    block_in_place(outcome).unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}

/// The configuration of a server with this host.
pub fn config(options: &Options, host: &str) -> String {
    let archive = match options.no_archive {
        true => "archive = 'never', archive_force = 'off'",
        false => "archive = 'always'",
    };
    let rooms = super::subscribers::settings(options).join(", ");
    format!(
        "hosts = [{{ name = '{host}', {archive}, rooms = {{ {rooms} }} }}]\n[login]\nlogins_per_account_per_minute = 0\n\
         [limits]\nsessions_per_address = 0\noffline_archived_messages = {OFFLINE_MAX}\n"
    )
}

/// Starts the cluster with these additional configuration sections.
fn start(options: &Options, sections: &str) -> Result<Cluster> {
    let mut extra = config(options, HOST) + sections;
    extra += "\n[cluster]\n";
    if let Some(seconds) = options.auto_recover {
        extra += &format!("auto_recover = true\nauto_recover_seconds = {seconds}\n");
    }
    if let Some(seconds) = options.settle {
        extra += &format!("settle_seconds = {seconds}\n");
    }
    if options.delays.is_some() {
        extra += delay::CONFIG;
    }
    block_in_place(|| {
        let cluster = match options.scale {
            Some(_) => scale::begin(options.members, &extra),
            None if options.rotate_secret => rotation::begin(options.members, &extra),
            None if options.upgrade => upgrade::begin(options.members, &extra),
            None if options.needs_network() => Cluster::start_on_own_hosts(options.members, &extra),
            None => Cluster::start(options.members, &extra),
        }?;
        cluster.wait_until_fault_tolerant()?;
        anyhow::Ok(cluster)
    })
}

/// The additional configuration sections.
fn sections(options: &Options, remote: Option<&Remote>, hooks: Option<&Hooks>) -> String {
    let mut sections = remote.map(Remote::config).unwrap_or_default();
    sections.extend(hooks.map(|hooks| hooks.section.as_str()));
    if options.phones {
        // With this section, the harness opens a listener for components on each member.
        sections += &format!("[federation]\n{}", noisy_room::section());
    }
    sections
}

async fn inject(options: &Options, faults: &[(Fault, u32)]) -> Result<(u32, Verdict)> {
    let (mut remote, hooks) = (Remote::start(options).await?, Hooks::start(options).await?);
    let push = PushService::start(options).await?;
    let mut sections = sections(options, remote.as_ref(), hooks.as_ref());
    sections.extend(push.iter().map(|push| push.section.as_str()));
    let cluster = start(options, &sections)?;
    let proxies = match options.delays {
        Some(_) => Some(Proxies::start(&cluster).await?),
        None => None,
    };
    let accounts: Vec<String> = (0..crowd::accounts(options)).map(localpart).collect();
    cluster.members[0].add_accounts(&accounts, PASSWORD).await?;
    let mut old_history = History::start(&cluster, options.archives).await?;
    let mut endpoints = endpoints(&cluster)?;
    if let Some(remote) = &mut remote {
        let members = cluster.members.iter();
        let local_addresses = members.filter_map(|member| member.server_address());
        endpoints = remote.connect(local_addresses.collect(), endpoints).await?;
    }
    let phones = Phones::begin(options, &endpoints, component_ports(&cluster)).await?;
    let mut backend = Backend::begin(options, &cluster, push).await?;
    let crowd = Crowd::begin(options, &endpoints).await?;
    let mut injected = 0;
    for (fault, times) in faults.iter().copied() {
        let random = &options.random(fault.name());
        injected += match fault {
            Fault::Mixed => mix_faults(&cluster, &crowd, MINUTE * times, random)?,
            Fault::Point(point) => points::hit_members(&cluster, &crowd, point, times, random)?,
            Fault::KilledInTurn => kill_in_turn(&cluster, &crowd, MINUTE * times, random)?,
            Fault::Upgrade => upgrade::replace_all(&cluster, &crowd, options).await?,
            Fault::HistoryMoves => {
                let old_history = old_history.as_mut().context("no history")?;
                old_history.move_under_kills(&cluster, &crowd).await?
            }
            Fault::MembersDeleted => deletion::delete_members(&cluster, &crowd).await?,
            Fault::SecretRotated => rotation::rotate(&cluster, &crowd).await?,
            Fault::Scaled => scale::repeat(&cluster, times, options.stop_together).await?,
            Fault::Delay(delayed) => {
                let proxies = proxies.as_ref().context("no proxies")?;
                proxies.delay(&cluster, &crowd, delayed, times).await?
            }
            Fault::RemoteServerKilled | Fault::RemoteLinkCut => {
                let remote = remote.as_ref().context("no other server")?;
                remote.inject(fault, times, random).await?
            }
            _ => repeat(&cluster, &crowd, fault, times, random)?,
        };
        let context = || format!("no recovery after the fault '{}'", fault.name());
        crowd.wait_for_answers().await.with_context(context)?;
    }
    if let Some(backend) = &mut backend {
        backend.end().await?;
    }
    let phones = Phones::end(phones).await?;
    let mut observations = crowd.end().await?;
    observations.phones = phones;
    if let Some(hooks) = &hooks {
        hooks.wait(&observations).await;
    }
    cluster.members.iter().for_each(|member| member.kill());
    let storage = history::open(&cluster, old_history.as_ref()).await?;
    let verdict = remote::judge(&observations, storage, remote, hooks, backend).await?;
    ensure!(
        options.stop_together.is_none() || verdict.not_resumed.is_empty(),
        "{} sessions were not resumed",
        verdict.not_resumed.len()
    );
    Ok((injected, verdict))
}

fn component_ports(cluster: &Cluster) -> Vec<(Ipv4Addr, u16)> {
    let members = cluster.members.iter();
    members
        .filter_map(|member| Some((member.address, member.component_port?)))
        .collect()
}

pub fn endpoints(cluster: &Cluster) -> Result<Endpoints> {
    let client_address =
        |member: &Arc<crate::harness::Server>| (member.address, member.port).into();
    let addresses: Vec<SocketAddr> = cluster.members.iter().map(client_address).collect();
    let endpoint = Endpoint {
        address: *addresses.first().context("no members")?,
        host: cluster.members[0].domain.clone(),
        transport_kind: TransportKind::StartTls,
        tls: certs::client_config()?,
    };
    let clients = Clients {
        endpoint,
        keys: Arc::new(KeyCache::default()),
    };
    Ok(Endpoints::new(clients, addresses))
}

fn repeat(
    cluster: &Cluster,
    crowd: &Crowd,
    fault: Fault,
    times: u32,
    random: &Seeded,
) -> Result<u32> {
    for time in 0..times {
        // Every second fault hits just after clients have reconnected and resent their messages.
        let pause = match time % 2 {
            0 => 300 + random.below(1_500),
            _ => random.below(200),
        };
        inject_once(cluster, crowd, fault, Duration::from_millis(pause), random)?;
    }
    Ok(times)
}

/// Injects random faults for `time`, and returns their number.
fn mix_faults(cluster: &Cluster, crowd: &Crowd, time: Duration, random: &Seeded) -> Result<u32> {
    let (began, mut injected) = (Instant::now(), 0);
    while began.elapsed() < time {
        let chosen = usize::try_from(random.below(FAULTS.len() as u64))?;
        let pause = Duration::from_millis(random.below(5_000));
        inject_once(cluster, crowd, FAULTS[chosen], pause, random)?;
        injected += 1;
    }
    Ok(injected)
}

/// Kills the members in turn for `time`, each once the previous one has its slots back. Returns the number of kills.
fn kill_in_turn(cluster: &Cluster, crowd: &Crowd, time: Duration, random: &Seeded) -> Result<u32> {
    let (began, mut injected) = (Instant::now(), 0);
    while began.elapsed() < time {
        let member = injected as usize % cluster.members.len();
        block_in_place(|| {
            std::thread::sleep(Duration::from_millis(1_000 + random.below(2_000)));
            crowd.note_event(&format!("member {member} is killed"));
            kill_and_restart(cluster, &[member])?;
            cluster.await_balanced()?;
            cluster.wait_until_fault_tolerant()
        })?;
        crowd.note_event("all members run");
        injected += 1;
    }
    Ok(injected)
}

/// Injects one fault. Afterwards all members are running and agree on a keeper.
fn inject_once(
    cluster: &Cluster,
    crowd: &Crowd,
    fault: Fault,
    pause: Duration,
    random: &Seeded,
) -> Result<()> {
    block_in_place(|| {
        std::thread::sleep(pause);
        let keeper = cluster.await_keeper()?;
        let all: Vec<usize> = (0..cluster.members.len()).collect();
        let other = cluster.other_than(keeper);
        crowd.note_event(&format!("{}; the home was member {keeper}", fault.name()));
        match fault {
            Fault::KeeperKilled => kill_and_restart(cluster, &[keeper]),
            Fault::OtherKilled => kill_and_restart(cluster, &[other]),
            Fault::KeeperAndOtherKilled => kill_and_restart(cluster, &[keeper, other]),
            Fault::AllKilled => kill_and_restart(cluster, &all),
            Fault::RollingRestart => all.iter().try_for_each(|member| restart(cluster, *member)),
            Fault::KeeperFrozen => freeze(cluster, keeper),
            Fault::Cut(cut) => cuts::cut(cluster, cut, random),
            Fault::Partition { of_keeper } => cuts::partition(cluster, crowd, of_keeper),
            Fault::DatabaseOutage => cuts::outage(cluster, random),
            Fault::OutageDuring(change) => {
                interrupted_moves::inject(cluster, crowd, change, random)
            }
            Fault::KeeperDiskFull => cuts::fill(cluster, keeper),
            Fault::OtherDiskFull => cuts::fill(cluster, other),
            _ => anyhow::bail!("{} is not a cluster fault", fault.name()),
        }
        .with_context(|| format!("{} (the home was member {keeper})", fault.name()))?;
        crowd.note_event("all members run");
        Ok(())
    })
}

pub fn kill_and_restart(cluster: &Cluster, members: &[usize]) -> Result<()> {
    members
        .iter()
        .for_each(|member| cluster.members[*member].kill());
    // If a majority survives, it must recover before the killed members return.
    if members.len() * 2 < cluster.members.len() {
        cluster.await_keeper()?;
    }
    cluster.run(members)?;
    cluster.await_keeper().map(drop)
}

/// Stops a member with SIGTERM and starts it again: with the other version, if EIDER_OLDER names one.
pub fn restart(cluster: &Cluster, member: usize) -> Result<()> {
    let code = cluster.members[member].terminate()?;
    ensure!(code == Some(0), "member {member} ended with {code:?}");
    cluster.members[member].change_version();
    cluster.await_keeper()?;
    cluster.run(&[member])?;
    cluster.await_keeper().map(drop)
}

/// Freezes the keeper until others have taken over its accounts. It must exit when it is resumed.
pub fn freeze(cluster: &Cluster, keeper: usize) -> Result<()> {
    let member = &cluster.members[keeper];
    let exits_before = member.restart_exits();
    member.freeze(true)?;
    std::thread::sleep(FREEZE_TIME);
    let new_keeper = cluster.await_keeper()?;
    member.freeze(false)?;
    let resumed_at = Instant::now();
    while member.restart_exits() == exits_before {
        ensure!(
            resumed_at.elapsed() < EXIT_TIMEOUT,
            "member {keeper} is still running after member {new_keeper} took over"
        );
        std::thread::sleep(Duration::from_millis(20));
    }
    cluster.await_keeper().map(drop)
}
