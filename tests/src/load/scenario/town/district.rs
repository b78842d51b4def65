//! A *district* is a helper process with the phones of a part of the town, because one process cannot open enough files.
//!
//! People's contacts and groups are in their own district, so each district can check by itself that everything has arrived. It
//! reads one `Order` per line, and answers each with its `Status`.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use anyhow::Result;
use futures_util::{StreamExt, stream};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};
use tokio::sync::{Semaphore, oneshot};
use tokio::time::timeout;

use super::attendance::{Attendance, Status};
use super::resident::{Nap, REQUEST_TIMEOUT, Request, Resident, Shared};
use crate::fuzz::Random;
use crate::load::certs;
use crate::load::client::Clients;
use crate::load::connection::Endpoint;
use crate::load::measure::{Meter, Workers};
use crate::load::pacer::Schedule;
use crate::load::scenario::talk::person::{Cue, Person};
use crate::load::scenario::talk::phone::Phone;
use crate::load::scenario::talk::schedule::{self, Groups, Population};
use crate::load::scenario::talk::tally::Tally;
use crate::load::scram::KeyCache;
use crate::load::server::{HOST, Rosters};
use crate::load::transport::TransportKind;

/// How soon the churn notices that it has been stopped.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

#[derive(Serialize, Deserialize)]
pub struct Setup {
    /// The lowest account number.
    pub first: u32,
    pub people: u32,
    /// The addresses of all members, including those that are added later.
    pub members: Vec<SocketAddr>,
    /// The members that run.
    pub routes: Vec<usize>,
    /// How many phones log in, or answer the roll call, at the same time.
    pub at_once: usize,
    /// The phones have their archives up to this time (XEP-0082).
    pub history_end: String,
}

/// The rates are per second, for one district.
#[derive(Serialize, Deserialize)]
pub enum Order {
    Report,
    /// Connect only to these members from now on.
    Route(Vec<usize>),
    /// Begin a phase: reset the counts, and let phones fall asleep at this rate.
    Begin(f64),
    Write(f64),
    /// Stop writing and falling asleep.
    End,
    RollCall,
}

struct District {
    population: Population,
    at_once: usize,
    shared: Arc<Shared>,
    /// The channels to each phone, in the order of their account numbers.
    cues: Vec<UnboundedSender<Cue>>,
    requests: Vec<UnboundedSender<Request>>,
    meter: Arc<Meter>,
    workers: Workers,
    schedules: Vec<Schedule>,
    random: Random,
}

/// Logs the district's people in, and follows orders until standard input ends.
pub async fn serve(setup: &str) -> Result<()> {
    let mut district = District::start(serde_json::from_str(setup)?)?;
    let mut orders = BufReader::new(tokio::io::stdin()).lines();
    while let Some(order) = orders.next_line().await? {
        district.follow(serde_json::from_str(&order)?).await;
        println!("{}", serde_json::to_string(&district.status()?)?);
    }
    Ok(())
}

fn clients(addresses: &[SocketAddr]) -> Result<Arc<[Clients]>> {
    let tls = certs::client_config()?;
    let keys = Arc::<KeyCache>::default();
    let clients = addresses.iter().map(|&address| Clients {
        endpoint: Endpoint {
            address,
            host: HOST.to_owned(),
            transport_kind: TransportKind::StartTls,
            tls: tls.clone(),
        },
        keys: keys.clone(),
    });
    Ok(clients.collect())
}

impl District {
    fn start(setup: Setup) -> Result<Self> {
        let population = Population {
            first: setup.first,
            people: setup.people,
            rosters: Rosters::Town(setup.people),
            groups: Groups::Small,
        };
        let shared = Shared {
            members: clients(&setup.members)?,
            routes: Mutex::new(setup.routes),
            logins: Arc::new(Semaphore::new(setup.at_once)),
            attendance: Mutex::new(Attendance::new(population)),
            tally: Arc::new(Tally::new()),
        };
        let mut district = Self {
            population,
            at_once: setup.at_once,
            shared: Arc::new(shared),
            cues: Vec::new(),
            requests: Vec::new(),
            meter: Arc::default(),
            workers: Workers::new(),
            schedules: Vec::new(),
            random: Random::new(setup.first.into()),
        };
        for account in setup.first..setup.first + setup.people {
            district.add(account, &setup.history_end);
        }
        Ok(district)
    }

    fn add(&mut self, account: u32, history_end: &str) {
        let mut phone = Phone::new(account, self.population, self.shared.members.clone(), 0);
        phone.own_archive.start = Some(history_end.to_owned());
        phone.group_archive.start = Some(history_end.to_owned());
        let person = Person::new(
            phone,
            false,
            self.shared.tally.clone(),
            self.meter.recorder(),
        );
        let resident = Resident::new(person, self.shared.clone(), self.random.number());

        let (cue_sender, cues) = unbounded_channel();
        let (request_sender, requests) = unbounded_channel();
        self.cues.push(cue_sender);
        self.requests.push(request_sender);
        self.workers.spawn(resident.run(cues, requests));
    }

    async fn follow(&mut self, order: Order) {
        match order {
            Order::Report => {}
            Order::Route(members) => *self.shared.routes.lock() = members,
            Order::Begin(rate) => {
                self.shared.tally.reset();
                self.shared.attendance.lock().reset_counts();
                if rate > 0.0 {
                    let churn = self.start_churn(rate);
                    self.schedules.push(churn);
                }
            }
            Order::Write(rate) => {
                let random = Random::new(self.random.number());
                let tally = self.shared.tally.clone();
                let messages =
                    schedule::start(self.population, self.cues.clone(), tally, rate, random);
                self.schedules.push(messages);
            }
            Order::End => self.schedules.clear(),
            Order::RollCall => {
                let outside = self.count_outside().await;
                self.shared.attendance.lock().counts.outside = outside;
            }
        }
    }

    /// Sends random phones to sleep. The pauses are even and the two kinds of nap alternate, so that each second costs the same.
    fn start_churn(&mut self, rate: f64) -> Schedule {
        let population = self.population;
        let shared = self.shared.clone();
        let requests = self.requests.clone();
        let mut random = Random::new(self.random.number());
        Schedule::spawn(move |stopped| {
            let mut due = Instant::now();
            let mut naps = [Nap::Resumable, Nap::LoggedOut];
            while !stopped.load(Ordering::Relaxed) {
                let now = Instant::now();
                if now < due {
                    std::thread::sleep(POLL_INTERVAL.min(due - now));
                    continue;
                }

                let person = population.choose(&mut random);
                if shared.attendance.lock().is_present_since(person, now) {
                    // The status reports a phone whose task has ended.
                    drop(
                        requests[(person - population.first) as usize]
                            .send(Request::Sleep(naps[0])),
                    );
                    naps.reverse();
                }
                due += Duration::from_secs_f64(rate.recip());
            }
        })
    }

    async fn is_inside(&self, index: u32) -> bool {
        let person = self.population.first + index;
        if !self
            .shared
            .attendance
            .lock()
            .is_present_since(person, Instant::now())
        {
            return false;
        }

        let (sender, answer) = oneshot::channel();
        drop(self.requests[index as usize].send(Request::RollCall(sender)));
        matches!(timeout(REQUEST_TIMEOUT, answer).await, Ok(Ok(true)))
    }

    async fn count_outside(&self) -> u32 {
        let questions = (0..self.population.people).map(|index| self.is_inside(index));
        let answers: Vec<bool> = stream::iter(questions)
            .buffer_unordered(self.at_once)
            .collect()
            .await;
        answers.iter().filter(|is_inside| !**is_inside).count() as u32
    }

    fn status(&mut self) -> Result<Status> {
        if let Some(ended) = self.workers.try_join_next() {
            let Err(error) = ended?;
            return Err(error);
        }

        let counts = self.shared.tally.counts();
        let attendance = self.shared.attendance.lock().take_status();
        Ok(Status {
            arrived: self.meter.operations(),
            missing: counts.missing.unsigned_abs(),
            duplicates: counts.duplicates,
            refused: counts.refused,
            silence: counts.last_arrival.elapsed(),
            stanza_error: counts.error,
            ..attendance
        })
    }
}
