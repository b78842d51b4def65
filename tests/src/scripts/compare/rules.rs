//! Which cases are played against the user's server, and which differences are no failures. The lists are in
//! `tests/scripts/compare.toml`.
//!
//! A *case* is a protocol script named `file`, or one row of it named `file: label`. A step has the `words` of its line, and the
//! XML below it as its `body`. There, `{host}` is the domain, `{a}` an account, `{a.user}` its localpart, `{repeat N text}`
//! a long text and `{hex 00ff}` raw bytes. Names that begin with `nobody` are accounts that do not exist.

use super::page::Outcome;
use super::remote::Remote;
use crate::harness::repository;
use crate::scripts::parse::{Script, Step};
use crate::scripts::tolerance::Tolerance;
use crate::scripts::xml::{self, Node};
use anyhow::{Context, Result};
use serde::Deserialize;
use std::collections::BTreeMap;

/// The most stanzas that a step may repeat, and the most repetitions within a stanza.
const STANZAS_MAX: u32 = 20;
const REPEATS_MAX: u32 = 5000;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Rules {
    /// The files that were read and found harmless. No other file is played.
    pub harmless: Vec<String>,
    /// Reasons, each with the beginnings of the names of the cases that it applies to.
    left_out: BTreeMap<String, Vec<String>>,
    /// A text in a case's name or steps, and the feature that the server must then advertise.
    needs: BTreeMap<String, String>,
    /// Payloads of the requests that reset an account.
    pub(super) reset: Vec<String>,
    /// Patterns of stanzas that may arrive at any time.
    unsolicited: String,
    #[serde(skip)]
    pub(super) unsolicited_stanzas: Vec<Node>,
    pub tolerance: Tolerance,
    choices: Vec<Choice>,
}

/// An expectation that is Eider's choice, where the specification allows others.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Choice {
    /// The beginnings of the names of cases.
    cases: Vec<String>,
    /// The description of the difference contains one of these.
    differences: Vec<String>,
    reason: String,
}

impl Rules {
    pub fn load() -> Result<Self> {
        let path = repository().join("tests/scripts/compare.toml");
        let mut rules: Self = toml::from_str(&std::fs::read_to_string(&path)?)
            .with_context(|| path.display().to_string())?;
        rules.unsolicited_stanzas = xml::parse_all(&rules.unsolicited)?;
        Ok(rules)
    }

    /// Why a case is not played against any server.
    pub fn excludes(&self, script: &Script) -> Option<(Outcome, String)> {
        let mut reasons = self.left_out.iter();
        if let Some((reason, _)) = reasons.find(|(_, names)| has_any_prefix(names, &script.name)) {
            return Some((Outcome::LeftOut, reason.clone()));
        }
        if let Some(what) = needs_harness(script) {
            return Some((Outcome::NotApplicable, format!("Needs {what}.")));
        }
        let file = script.name.split(':').next().unwrap_or_default();
        let reason = match script.steps.iter().find_map(risk) {
            Some(risk) => risk,
            None if self.harmless.iter().any(|name| name == file) => return None,
            None => "Not known to be harmless.",
        };
        Some((Outcome::LeftOut, reason.to_owned()))
    }

    /// Why a case is not played against this server.
    pub(super) fn lacks(&self, script: &Script, remote: &Remote) -> Option<(Outcome, String)> {
        let accounts = script.accounts.len();
        if accounts > remote.accounts.len() {
            return Some((
                Outcome::NotApplicable,
                format!("Needs {accounts} accounts."),
            ));
        }
        let steps = script.steps.iter().map(|step| match is_sending(step) {
            true => format!("{}\n", step.body),
            false => format!("{}\n", step.words.join(" ")),
        });
        let text = format!("{}\n{}", script.name, steps.collect::<String>());
        let mut needs = self.needs.iter();
        let (_, feature) = needs
            .find(|(hint, feature)| text.contains(*hint) && !remote.features.contains(*feature))?;
        // A service's feature has the form `SERVICE FEATURE`. The feature `creation` is the right to create rooms or nodes.
        let reason = match feature.split_once(' ') {
            None => format!("The server does not advertise {feature}."),
            Some((service, _)) if !remote.services.contains_key(service) => {
                format!("The server lists no {service} service.")
            }
            Some((service, "creation")) => {
                format!("The accounts may not create anything at the {service} service.")
            }
            Some((service, feature)) => {
                format!("The {service} service does not advertise {feature}.")
            }
        };
        Some((Outcome::NotApplicable, reason))
    }

    /// Why this difference from a script is not a failure.
    pub(super) fn excuses(&self, case: &str, difference: &str) -> Option<&str> {
        let mut choices = self
            .choices
            .iter()
            .filter(|choice| has_any_prefix(&choice.cases, case));
        let choice = choices.find(|choice| {
            choice
                .differences
                .iter()
                .any(|text| difference.contains(text))
        })?;
        Some(&choice.reason)
    }
}

fn has_any_prefix(prefixes: &[String], name: &str) -> bool {
    prefixes.iter().any(|prefix| name.starts_with(prefix))
}

pub(super) fn is_sending(step: &Step) -> bool {
    step.words.get(1).is_some_and(|word| word == "sends")
}

/// Whether a step names an error that answers invalid input.
fn is_about_invalid_input(step: &Step) -> bool {
    let mut texts = step.words.iter().chain([&step.body]);
    texts.any(|text| text.contains("bad-request") || text.contains("jid-malformed"))
}

/// Removes each invalid request together with its refusal. A row of a table is about that request alone, so it is left out whole.
pub fn remove_invalid_requests(script: &mut Script) {
    if script.name.contains(':') {
        return;
    }
    let is_one_request = |step: &mut Step| {
        is_sending(step) && xml::parse_all(&step.body).is_ok_and(|stanzas| stanzas.len() == 1)
    };
    let mut kept = Vec::new();
    for step in script.steps.drain(..) {
        let is_refusal = !is_sending(&step) && is_about_invalid_input(&step);
        if !is_refusal || kept.pop_if(is_one_request).is_none() {
            kept.push(step);
        }
    }
    script.steps = kept;
}

/// What a case needs that only a server started by the tests has.
fn needs_harness(script: &Script) -> Option<&'static str> {
    if !script.servers.is_empty() {
        return Some("a remote server or component that the script plays");
    }
    if !script.config.is_empty() {
        return Some("a configuration of its own");
    }
    script.steps.iter().find_map(|step| {
        let words: Vec<&str> = step.words.iter().map(String::as_str).collect();
        match words.as_slice() {
            ["eider", ..] => Some("Eider's commands"),
            ["the", "server", "restarts" | "crashes", ..] => Some("a restart of the server"),
            ["the", ..] | [_, "has", "only", ..] => {
                Some("the server's configuration, log or database")
            }
            all if all.join(" ").contains("direct tls") => Some("a port with direct TLS"),
            _ => None,
        }
    })
}

/// Why a step must not reach the user's server. This also catches later changes to a script that is listed as harmless.
fn risk(step: &Step) -> Option<&'static str> {
    let words: Vec<&str> = step.words.iter().map(String::as_str).collect();
    match words.as_slice() {
        _ if is_about_invalid_input(step) => Some("Sends bad input."),
        [_, "sends"] => risk_in(&step.body),
        [_, "sends", times, "times"] if is_at_most(times, STANZAS_MAX) => risk_in(&step.body),
        [_, "sends", ..] => Some("Floods the server."),
        ["account" | "friends" | "everyone" | "wait", ..] => None,
        [
            _,
            "logs" | "resumes" | "acknowledges" | "stops" | "closes" | "drops",
            ..,
        ] => None,
        [
            _,
            "gets" | "finds" | "has" | "sees" | "is" | "opens" | "starts",
            ..,
        ] => None,
        [_, "authenticates", ..] => {
            Some("Tests authentication, and failed logins can get an address banned.")
        }
        _ => Some("Has a step that is not known to be harmless."),
    }
}

fn risk_in(body: &str) -> Option<&'static str> {
    let body = body.replace('"', "'");
    let after = |hint: &'static str| body.split(hint).skip(1);
    if body.contains("sasl") {
        return Some("Tests authentication, and failed logins can get an address banned.");
    }
    let mut registrations = after("<iq").filter(|iq| iq.contains("jabber:iq:register"));
    if registrations.any(|iq| {
        !iq.split('>')
            .next()
            .is_some_and(|tag| tag.contains("@conference.{host}'"))
    }) {
        return Some("Changes a password or removes an account.");
    }
    let is_large = after("{repeat ")
        .any(|rest| !is_at_most(rest.split(' ').next().unwrap_or_default(), REPEATS_MAX));
    // 7b and 7d are the braces, which are harmless.
    let has_bytes = after("{hex ").any(|rest| !rest.starts_with("7b}") && !rest.starts_with("7d}"));
    if is_large || has_bytes || body.contains("<stream:") || xml::parse_all(&body).is_err() {
        return Some("Sends bad input.");
    }
    let mut addresses = after(" to='").filter_map(|rest| rest.split(['\'', '/']).next());
    if addresses.any(|address| !is_own(address)) {
        return Some("Writes to an address that is not one of the accounts.");
    }
    None
}

fn is_at_most(number: &str, limit: u32) -> bool {
    number.parse().is_ok_and(|number: u32| number <= limit)
}

/// Whether the beginning of an address, up to any slash, is an account, a made-up name, the host, or a service or room there.
fn is_own(address: &str) -> bool {
    match address.split_once('@') {
        Some((local, "{host}" | "conference.{host}")) => {
            local.starts_with("nobody") || local.ends_with(".user}")
        }
        Some(_) => false,
        None => {
            let is_name =
                address.trim_start_matches("nobody-").starts_with('{') && !address.contains('.');
            is_name || ["conference.{host}", "pubsub.{host}", "upload.{host}"].contains(&address)
        }
    }
}
