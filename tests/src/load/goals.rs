//! Goals for speed and memory, computed from the rows of one run.

use std::fmt::Write as _;

use serde::Serialize;

use super::report::{Report, Row};
use super::scenario::frozen;
use super::scenario::hop::AT_HOME;
use super::scenario::idle::BY_WEBSOCKET;
use super::scenario::ready::{READY, RESIDENT, with_rooms};
use super::scenario::{
    archive_move, cluster, console, federation, file_proxy, homes, import, pubsub, reconnect,
    restore, room, space, subscribers, talk,
};
use super::server::Engine;

/// One goal and what the run says about it.
#[derive(Debug, Serialize)]
pub struct Goal {
    /// The goal's description.
    pub goal: String,
    pub measured: f64,
    pub bound: f64,
    /// Whether `measured` must not be below `bound`; else it must not be above.
    pub at_least: bool,
    pub met: bool,
}

/// The goals that the rows of a report have been checked against so far.
pub(super) struct Found<'a> {
    pub(super) report: &'a Report,
    goals: Vec<Goal>,
}

impl Found<'_> {
    fn row(&self, scenario: &str, server: &str) -> Option<&Row> {
        let mut rows = self.report.rows.iter();
        rows.find(|r| r.scenario == scenario && r.server == server)
    }

    pub(super) fn figure(&self, scenario: &str, server: &str, of: Figure) -> Option<f64> {
        of(self.row(scenario, server)?)
    }

    pub(super) fn check(
        &mut self,
        goal: String,
        measured: Option<f64>,
        bound: f64,
        at_least: bool,
    ) {
        let Some(measured) = measured else { return };
        let met = if at_least {
            measured >= bound
        } else {
            measured <= bound
        };
        self.goals.push(Goal {
            goal,
            measured,
            bound,
            at_least,
            met,
        });
    }

    fn at_most(&mut self, goal: &str, scenario: &str, of: Figure, bound: f64) {
        let measured = self.figure(scenario, "eider", of);
        self.check(format!("{scenario}: {goal}"), measured, bound, false);
    }

    /// Checks the ratio of a rival's value to Eider's.
    pub(super) fn times(
        &mut self,
        goal: &str,
        scenario: &str,
        rival: &str,
        of: Figure,
        bound: f64,
    ) {
        self.times_of(goal, scenario, ("eider", rival), of, bound);
    }

    /// The same for another server than Eider.
    pub(super) fn times_of(
        &mut self,
        goal: &str,
        scenario: &str,
        (server, rival): (&str, &str),
        of: Figure,
        bound: f64,
    ) {
        let ratio = self
            .figure(scenario, rival, of)
            .zip(self.figure(scenario, server, of));
        let goal = format!("{scenario}: {goal} {rival}, times less");
        self.check(goal, ratio.map(|(theirs, ours)| theirs / ours), bound, true);
    }

    /// Checks the ratio of Eider's value to the baseline's.
    pub(super) fn within(
        &mut self,
        goal: &str,
        scenario: &str,
        base: (&str, &str),
        of: Figure,
        bound: f64,
    ) {
        let both = self
            .figure(scenario, "eider", of)
            .zip(self.figure(base.0, base.1, of));
        let goal = format!("{scenario}: {goal}, times");
        self.check(goal, both.map(|(ours, base)| ours / base), bound, false);
    }

    fn over(&mut self, goal: &str, scenario: &str, base: (&str, &str), of: Figure, bound: f64) {
        let both = self
            .figure(scenario, "eider", of)
            .zip(self.figure(base.0, base.1, of));
        let measured = both.map(|(ours, base)| ours - base);
        self.check(format!("{scenario}: {goal}"), measured, bound, false);
    }
}

pub(super) type Figure = fn(&Row) -> Option<f64>;

/// Every goal that this run's rows can decide.
pub fn goals(report: &Report) -> Vec<Goal> {
    let cpu: Figure = Row::cpu_us;
    let (p50, p99): (Figure, Figure) = (|r| r.p50_ms, |r| r.p99_ms);
    let value: Figure = |r| r.value;
    let mut found = Found {
        report,
        goals: Vec::new(),
    };
    found.times("CPU against", "chat, closed loop", "ejabberd", cpu, 10.0);
    found.at_most("CPU, us", "chat, closed loop", cpu, 12.0);
    for step in ["chat, 1000 msg/s", "chat, 1000 msg/s, all at once"] {
        found.times("p50 against", step, "ejabberd", p50, 10.0);
        found.times("p99 against", step, "ejabberd", p99, 10.0);
    }
    found.times("CPU against", "iq ping", "ejabberd", cpu, 10.0);
    found.at_most("CPU, us", "iq ping", cpu, 8.0);
    for login in ["login, STARTTLS", "login, direct TLS"] {
        found.times("CPU against", login, "prosody", cpu, 10.0);
        found.at_most("CPU, us", login, cpu, 500.0);
        let rate = found.figure(login, "eider", |r| r.per_second);
        found.check(format!("{login}: per second"), rate, 1000.0, true);
    }
    found.at_most("CPU, us", "presence delivery, roster of 20", cpu, 6.0);
    found.at_most("CPU, us", "presence delivery, roster of 5000", cpu, 6.0);
    let idle = "memory per idle connection";
    found.at_most("KiB", idle, value, 12.0);
    found.over(
        "KiB over the bare server's",
        idle,
        (idle, "bare echo"),
        value,
        4.0,
    );
    found.at_most("ms", READY, value, 100.0);
    found.at_most(
        "seconds until the last is back",
        "storm after a restart",
        value,
        20.0,
    );
    let scram = (reconnect::SCRAM, "eider");
    found.within(
        "CPU against a SCRAM login",
        reconnect::FAST,
        scram,
        cpu,
        0.7,
    );
    found.at_most("number", reconnect::WRITES, value, 0.0);
    browsers(&mut found, cpu, value);
    between_homes(&mut found, value);
    cluster::goals(&mut found);
    talk::goals(&mut found);
    archived(&mut found, cpu, p50);
    members(&mut found, cpu, value);
    rooms(&mut found, cpu, value);
    subscribers(&mut found, cpu, value);
    servers(&mut found, cpu, value);
    ratios(&mut found, value);
    found.goals
}

fn ratios(found: &mut Found<'_>, value: Figure) {
    let report = found.report;
    for row in &report.rows {
        for (ratio, bound) in [
            (console::CHAT_RATIO, 1.05),
            (console::PAGE_RATIO, 1.5),
            (super::scenario::groups::RATIO, 15.0),
            (restore::RATIO, 3.0),
            (space::STORED_RATIO, 0.5),
            (space::STORED_RATIO, 2.0 / 3.0),
            (space::QUERY_RATIO, 1.1),
            (super::scenario::sizes::RATIO, 1.5),
            (import::TIME_RATIO, 2.0),
            (import::MEMORY_RATIO, 1.1),
            (import::LATENCY_RATIO, 1.5),
            (archive_move::MEMORY_RATIO, 1.1),
            (archive_move::LATENCY_RATIO, 2.0),
        ] {
            if row.scenario.ends_with(ratio) {
                found.at_most("times", &row.scenario, value, bound);
            }
        }
    }
}

fn browsers(found: &mut Found<'_>, cpu: Figure, value: Figure) {
    for pace in ["closed loop", "1000 msg/s"] {
        let row = |way: &str| format!("chat over {way}, {pace}");
        let (socket, tcp) = (row("WebSocket"), row("direct TLS"));
        found.within(
            "CPU against that over TCP",
            &socket,
            (&tcp, "eider"),
            cpu,
            1.3,
        );
        for rival in ["prosody", "ejabberd"] {
            found.times("CPU against", &row("BOSH"), rival, cpu, 1.0);
        }
    }
    for row in ["upload of 100 MB", "download of 100 MB"] {
        found.within("CPU against nginx", row, (row, "nginx"), cpu, 1.5);
    }
    let row = file_proxy::TRANSFER;
    found.within("CPU against haproxy", row, (row, "haproxy"), cpu, 1.2);
    let idle = "memory per idle connection";
    let measured = found.figure(idle, BY_WEBSOCKET, value);
    let tcp = found.figure(idle, "eider", value);
    let over = measured.zip(tcp).map(|(socket, tcp)| socket - tcp);
    found.check(
        format!("{idle}: KiB of a WebSocket over TCP"),
        over,
        1.0,
        false,
    );
}

fn archived(found: &mut Found<'_>, cpu: Figure, p50: Figure) {
    let row = |engine: &str, pace: &str| format!("archived chat, {engine}, {pace}");
    let (closed, slow) = ("closed loop", "1000 msg/s");
    found.times(
        "CPU against",
        &row("postgres", closed),
        "ejabberd",
        cpu,
        10.0,
    );
    found.times("CPU against", &row("postgres", slow), "ejabberd", cpu, 3.0);
    for pace in [closed, "20000 msg/s"] {
        let scenario = row("postgres", pace);
        found.over(
            "CPU over the same rows bare, us",
            &scenario,
            (&scenario, "bare insert"),
            cpu,
            25.0,
        );
    }
    found.at_most("CPU, us", &row("sqlite", closed), cpu, 60.0);
    for engine in ["sqlite", "postgres"] {
        let lone = found.figure(&format!("lone commit, {engine}"), "bare", p50);
        let Some(bound) = lone.map(|lone| 1.5 * lone + 0.3) else {
            continue;
        };
        found.at_most(
            "p50 within 1.5 lone commits + 0.3 ms",
            &row(engine, slow),
            p50,
            bound,
        );
    }
}

fn between_homes(found: &mut Found<'_>, value: Figure) {
    for mirrors in [false, true] {
        for (what, bound) in [
            ("archived chat, closed loop,", 2.2),
            ("archived chat, 1000 msg/s,", 2.2),
            ("delivery in a room of 200", 1.3),
        ] {
            let row = homes::name(what, mirrors);
            let (goal, base) = (
                "CPU of all members against one home",
                (&*row, homes::ONE_HOME),
            );
            found.within(goal, &row, base, |row| row.server_us, bound);
        }
    }
    found.at_most("KiB", homes::crowds::MIRROR, value, 1.0);
    found.at_most("bytes", homes::crowds::RECORD, value, 250.0);
    for (members, of_anybody, within_homes) in homes::CARRY {
        for (is_within, bound) in [(false, of_anybody), (true, within_homes)] {
            let rate = |members| {
                found.figure(&homes::carried(members, is_within), "eider", |row| {
                    row.per_second
                })
            };
            let times = rate(members).zip(rate(1)).map(|(all, one)| all / one);
            let goal = format!(
                "{}: messages against one, times",
                homes::carried(members, is_within)
            );
            found.check(goal, times, bound, true);
        }
    }
}

fn members(found: &mut Found<'_>, cpu: Figure, value: Figure) {
    for what in ["chat", "archived chat"] {
        for pace in ["closed loop", "1000 msg/s"] {
            let row = format!("{what} over a hop, {pace}");
            found.within(
                "CPU against that at the home",
                &row,
                (&row, AT_HOME),
                cpu,
                1.5,
            );
        }
    }
    let back = "back after the death of the home";
    found.at_most("seconds until the last is back", back, value, 30.0);
    found.at_most(
        "members",
        "others that lost their lease meanwhile",
        value,
        0.0,
    );
    for role in frozen::ROLES {
        found.at_most("seconds", &frozen::noticed(role), value, 4.0);
    }
    found.at_most("members", frozen::BYSTANDERS, value, 0.0);
    for work in ["a member joins", "the store saves"] {
        let row = format!("chat, 1000 msg/s, while {work}");
        found.at_most("times the p99 before", &row, value, 1.3);
    }
    let idle = "memory per idle connection over a hop";
    found.within(
        "against that at the home",
        idle,
        (idle, AT_HOME),
        value,
        1.5,
    );
}

fn rooms(found: &mut Found<'_>, cpu: Figure, value: Figure) {
    for engine in [Engine::Sqlite, Engine::Postgres] {
        let [occupant, subscriber] =
            [false, true].map(|is_subscribed| subscribers::delivery(is_subscribed, engine));
        found.within(
            "CPU against an occupant",
            &subscriber,
            (&occupant, "eider"),
            cpu,
            1.5,
        );
    }
    for kept in ["", ", archived, sqlite", ", archived, postgres"] {
        let usual = room::delivery(200, kept);
        for rival in ["prosody", "ejabberd"] {
            found.times("CPU against", &usual, rival, cpu, 8.0);
        }
        found.within(
            "CPU against that in a room of 200",
            &room::delivery(5000, kept),
            (&usual, "eider"),
            cpu,
            1.0,
        );
    }
    for rival in ["prosody", "ejabberd"] {
        found.times("time against", room::ENTERING, rival, value, 10.0);
    }
    for row in [READY, RESIDENT] {
        let base = (row, "eider");
        found.within("against that without", &with_rooms(row), base, value, 1.1);
    }
    found.within(
        "against the same session outside",
        room::OCCUPANT,
        (room::SESSION, "eider"),
        value,
        0.1,
    );
}

fn subscribers(found: &mut Found<'_>, cpu: Figure, value: Figure) {
    let many = pubsub::CONNECTED_MAX;
    homes::nodes::goals(found);
    found.within(
        "CPU against a delivery in a room of 200",
        &pubsub::notice(many, false),
        (&room::delivery(200, ""), "eider"),
        cpu,
        1.5,
    );
    found.within(
        "against that with a tenth of them",
        &pubsub::told(many * pubsub::MANY),
        (&pubsub::told(many), "eider"),
        value,
        1.1,
    );
}

fn servers(found: &mut Found<'_>, cpu: Figure, value: Figure) {
    for engine in [None, Some(Engine::Sqlite), Some(Engine::Postgres)] {
        let row = federation::between(engine);
        for rival in ["prosody", "ejabberd"] {
            found.times("CPU against", &row, rival, cpu, 8.0);
        }
        let local = (row.as_str(), federation::LOCAL);
        found.within("CPU against that at one server", &row, local, cpu, 2.5);
    }
    let idle = federation::IDLE_STREAM;
    found.within(
        "against that of a client",
        idle,
        (idle, federation::CLIENT),
        value,
        1.5,
    );
    found.at_most("times the p99 before", federation::RETURN, value, 2.0);
}

/// The goals as a table.
pub fn table(goals: &[Goal]) -> String {
    let mut text = String::new();
    for goal in goals {
        let word = if goal.met { "met" } else { "MISSED" };
        let relation = if goal.at_least { ">=" } else { "<=" };
        let (what, measured, bound) = (&goal.goal, goal.measured, goal.bound);
        let _ = writeln!(
            text,
            "{word:<7} {measured:>10.2} {relation} {bound:<8.2} {what}"
        );
    }
    text
}
