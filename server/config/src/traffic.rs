//! The `[traffic]` section: rate limits for sessions, and their priority when the server is overloaded.

use ipnet::IpNet;

use crate::schema::{choice, section};

section! {
    /// Traffic classes, and the rules that assign sessions to them.
    pub struct Traffic {
        /// Traffic classes. A class with the name of a built-in one (`normal`, `vip`, `admin`, `server`, `component`)
        /// replaces it.
        pub classes: Vec<TrafficClass> = Vec::new(),
        /// Rules that assign sessions to classes; the first matching rule decides. A rule matches if each selector that it
        /// sets has a matching entry. By default, a host's `admins` are in `admin`, other users in `normal`, remote servers
        /// in `server` (see `federation.rules`) and external components in `component`.
        pub assign: Vec<TrafficAssignment> = Vec::new(),
    }
}

impl Traffic {
    /// All traffic classes: the built-in ones or their configured replacements, followed by the other configured ones.
    pub fn all_classes(&self) -> Vec<TrafficClass> {
        let mut classes = default_classes();
        for own in &self.classes {
            match classes.iter_mut().find(|c| c.name == own.name) {
                Some(class) => *class = own.clone(),
                None => classes.push(own.clone()),
            }
        }
        classes
    }
}

section! {
    /// One class.
    pub struct TrafficClass {
        /// The name of the class.
        pub name: String = String::new(),
        /// The period over which bytes and stanzas are counted, in seconds.
        #[option(range(1..=3_600))]
        pub window_seconds: u32 = 1,
        /// Maximum bytes that a session may send per window, which is also the burst size. 0 means no limit.
        #[option(counted_per_connection)]
        pub bytes_per_window: u64 = 8 * 1024 * 1024,
        /// Maximum stanzas that a session may send per window, which is also the burst size. 0 means no limit.
        #[option(counted_per_connection)]
        pub stanzas_per_window: u32 = 20_000,
        /// What happens to a session that exceeds its rate.
        pub over: OverRate = OverRate::Wait,
        /// Maximum bytes that a session may send in total. 0 means no limit.
        #[option(counted_per_connection)]
        pub lifetime_bytes: u64 = 0,
        /// Maximum stanzas that a session may send in total. 0 means no limit.
        #[option(counted_per_connection)]
        pub lifetime_stanzas: u64 = 0,
        /// Priority when the server is overloaded with logins or with messages to store. Classes with a higher weight are
        /// served first. Those with a lower weight wait (their sockets are not read) or are refused first, with
        /// `resource-constraint`.
        #[option(not_a_limit, range(1..=1_000))]
        pub weight: u32 = 10,
    }
}

section! {
    /// Assigns sessions to a class. It matches if each selector that is set has a matching entry.
    pub struct TrafficAssignment {
        /// The name of the class.
        pub class: String = String::new(),
        /// Matches these accounts (bare JIDs).
        pub accounts: Vec<String> = Vec::new(),
        /// Matches the accounts of these hosts.
        pub hosts: Vec<String> = Vec::new(),
        /// Matches clients that connect from these networks.
        pub networks: Vec<IpNet> = Vec::new(),
    }
}

choice! {
    /// What happens to a session that sends more than its class allows.
    pub enum OverRate {
        /// The server stops reading from it until it is within its rate again.
        Wait = "wait",
        /// The server closes its stream with `policy-violation`.
        Disconnect = "disconnect",
    }
}

/// The class of remote servers. Its limits are high, because one stream carries the traffic of a whole domain.
pub const SERVERS: &str = "server";
/// The class of external components.
pub const COMPONENTS: &str = "component";

fn default_classes() -> Vec<TrafficClass> {
    let normal = TrafficClass {
        name: "normal".to_owned(),
        ..TrafficClass::default()
    };
    let vip = TrafficClass {
        name: "vip".to_owned(),
        bytes_per_window: 4 * normal.bytes_per_window,
        stanzas_per_window: 4 * normal.stanzas_per_window,
        weight: 50,
        ..TrafficClass::default()
    };
    let admin = TrafficClass {
        name: "admin".to_owned(),
        weight: 100,
        ..vip.clone()
    };
    let server = TrafficClass {
        name: SERVERS.to_owned(),
        window_seconds: 60,
        bytes_per_window: 1024 * 1024 * 1024,
        stanzas_per_window: 250_000,
        ..TrafficClass::default()
    };
    let component = TrafficClass {
        name: COMPONENTS.to_owned(),
        ..server.clone()
    };
    vec![normal, vip, admin, server, component]
}
