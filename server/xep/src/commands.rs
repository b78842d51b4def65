//! XEP-0050: Ad-Hoc Commands. Lists and executes commands; the commands themselves are in `commands/` and
//! `admin/src/ad_hoc.rs`.

pub mod invitations;

use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use eider_config::Feature;
use eider_xmpp::element::Element;
use eider_xmpp::error::StanzaError;
use eider_xmpp::jid::{BareJid, Jid};
use eider_xmpp::ns;
use eider_xmpp::payload::commands::{Action, Error, NoteKind, Reply, Request as CommandRequest};
use eider_xmpp::payload::data_forms::{Form, FormKind};
use eider_xmpp::payload::disco::{Identity, Info, Item};
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;

use crate::pep::token;
use crate::{Access, Answer, Request, Route, Spec, Status, Target, handler};

pub(crate) const SPEC: Spec = Spec {
    number: 50,
    name: "Ad-Hoc Commands",
    version: "1.3.0",
    status: Status::Complete,
    note: "",
    features: &[(Target::Server, ns::COMMANDS)],
    switch: Some(Feature::Commands),
};

/// An abandoned execution expires after this time.
const LIFETIME: Duration = Duration::from_secs(600);
/// The maximum number of unfinished executions, over all requesters.
const MAX_EXECUTIONS: usize = 10_000;

/// How a command ended.
#[derive(Debug)]
pub enum Outcome {
    /// Success, with a note.
    Done(String),
    /// Success, with a result form.
    Found(Form),
    /// Success, with a form that has children other than fields.
    Extended(Element),
    /// Failure, with the reason (§3.6).
    Failed(String),
    /// Failure, with the stanza error that the command's specification requires.
    Refused(StanzaError),
}

/// One command of a host.
pub trait Command: Send + Sync {
    /// The node name that identifies the command.
    fn node(&self) -> &str;

    fn name(&self) -> &str;

    /// Whether this requester may use it.
    fn is_allowed<'a>(&'a self, request: &'a Request) -> BoxFuture<'a, bool>;

    /// The form to fill in, or `None` if the command needs no input.
    fn form(&self) -> Option<Form>;

    /// Puts the current values into the form.
    fn prefill<'a>(&'a self, _request: &'a Request, form: Form) -> BoxFuture<'a, Form> {
        Box::pin(async move { form })
    }

    /// Executes the command with the submitted form, or with an empty one.
    fn run<'a>(&'a self, request: &'a Request, form: &'a Form) -> BoxFuture<'a, Outcome>;
}

/// Builds the commands that the configuration defines for the host of a request.
pub type Configured = Box<dyn Fn(&Request) -> Vec<Arc<dyn Command>> + Send + Sync>;

/// A started command that waits for the requester to submit its form.
struct Execution {
    requester: Jid,
    /// The host to which the command was sent.
    service: BareJid,
    node: String,
    since: Instant,
    /// Cancelled when the requester's session ends, so that this execution does not count against the limit of a new session
    /// with the same full JID.
    ended: CancellationToken,
}

/// All commands, and executions that wait for their form.
pub struct Commands {
    commands: Vec<Arc<dyn Command>>,
    configured: Configured,
    executions: Mutex<HashMap<String, Execution>>,
}

impl Commands {
    /// Creates the service from the built-in commands and those that the configuration defines.
    pub fn new(commands: Vec<Box<dyn Command>>, configured: Configured) -> Commands {
        Commands {
            commands: commands.into_iter().map(Arc::from).collect(),
            configured,
            executions: Mutex::default(),
        }
    }

    /// The route for command requests to a host.
    pub fn routes(self: &Arc<Self>) -> Vec<Route> {
        vec![Route {
            target: Target::Server,
            ns: ns::COMMANDS,
            name: "command",
            access: Access::Anyone,
            switch: Some(Feature::Commands),
            handler: handler(
                self,
                |this, request| async move { this.answer(&request).await },
            ),
        }]
    }

    fn all(&self, request: &Request) -> Vec<Arc<dyn Command>> {
        [self.commands.clone(), (self.configured)(request)].concat()
    }

    fn find(&self, request: &Request, node: &str) -> Option<Arc<dyn Command>> {
        let mut all = self.all(request).into_iter();
        all.find(|command| command.node() == node)
    }

    /// §2.2: the commands that the requester may use.
    pub async fn items(&self, request: &Request) -> Vec<Item> {
        if !request.host().has(Feature::Commands) {
            return Vec::new();
        }
        let mut allowed = Vec::new();
        for command in self.all(request) {
            if command.is_allowed(request).await {
                allowed.push(command);
            }
        }
        allowed
            .into_iter()
            .map(|command| Item {
                node: Some(command.node().to_owned()),
                name: Some(command.name().to_owned()),
                ..Item::new(request.to.to_jid())
            })
            .collect()
    }

    /// §2.2: disco#info of the list or of one command; `None` for other nodes and for commands
    /// that the requester may not use.
    pub async fn info(&self, request: &Request, node: &str) -> Option<Info> {
        if !request.host().has(Feature::Commands) {
            return None;
        }
        let identity = match node {
            ns::COMMANDS => Identity::new("automation", "command-list"),
            node => {
                let command = self.find(request, node)?;
                if !command.is_allowed(request).await {
                    return None;
                }
                Identity::new("automation", "command-node").named(command.name())
            }
        };
        Some(Info {
            node: Some(node.to_owned()),
            identities: vec![identity],
            features: vec![ns::COMMANDS.into(), ns::DATA_FORMS.into()],
            forms: Vec::new(),
        })
    }

    async fn answer(&self, request: &Request) -> Answer {
        let parsed = CommandRequest::parse(&request.payload);
        let parsed = parsed.map_err(Error::to_error)?;
        if !request.set {
            return Err(Error::BadAction.to_error());
        }
        let command = self
            .find(request, &parsed.node)
            .ok_or_else(|| Error::NoSuchCommand.to_error())?;
        if !command.is_allowed(request).await {
            return Err(Error::Forbidden.to_error());
        }
        match &parsed.session_id {
            None => self.start(request, &parsed, &*command).await,
            Some(id) => self.proceed(request, &parsed, &*command, id).await,
        }
    }

    async fn start(
        &self,
        request: &Request,
        parsed: &CommandRequest,
        command: &dyn Command,
    ) -> Answer {
        if !matches!(parsed.action, Action::Execute | Action::Complete) {
            return Err(Error::BadAction.to_error());
        }
        let id = token();
        let Some(form) = command.form() else {
            return finish(request, command, &id, &Form::new(FormKind::Submit)).await;
        };
        self.remember(request, command, &id)?;
        let form = command.prefill(request, form).await;
        let reply = Reply {
            node: command.node(),
            session_id: &id,
            status: "executing",
            actions: &[Action::Complete],
            form: Some(form.to_element()),
            note: None,
        };
        Ok(Some(reply.into_element()))
    }

    /// Records an execution that waits for its form. Fails if the server has too many, or the limit per session is 0.
    fn remember(
        &self,
        request: &Request,
        command: &dyn Command,
        id: &str,
    ) -> Result<(), StanzaError> {
        let mut executions = self.executions.lock();
        let now = Instant::now();
        executions.retain(|_, execution| {
            now.duration_since(execution.since) < LIFETIME && !execution.ended.is_cancelled()
        });
        let limit = request.config.limits.commands_per_session as usize;
        // Many clients close a form without cancelling its command, so the oldest one gives way.
        let own = executions
            .iter()
            .filter(|(_, execution)| execution.requester == request.from);
        if own.clone().count() >= limit
            && let Some((oldest, _)) = own.min_by_key(|(_, execution)| execution.since)
        {
            let oldest = oldest.clone();
            executions.remove(&oldest);
        }
        if limit == 0 || executions.len() >= MAX_EXECUTIONS {
            return Err(StanzaError::over("commands_per_session"));
        }
        let session = request.session.as_ref();
        let execution = Execution {
            requester: request.from.clone(),
            service: request.to.clone(),
            node: command.node().to_owned(),
            since: now,
            ended: session.map(|one| one.ended().clone()).unwrap_or_default(),
        };
        executions.insert(id.to_owned(), execution);
        Ok(())
    }

    /// Handles the second request of the execution `id`, which submits its form or cancels it. No command has further stages.
    async fn proceed(
        &self,
        request: &Request,
        parsed: &CommandRequest,
        command: &dyn Command,
        id: &str,
    ) -> Answer {
        let matches_request = |execution: &Execution| {
            execution.requester == request.from
                && execution.service == request.to
                && execution.node == command.node()
        };
        match parsed.action {
            Action::Cancel => {
                self.take(id, matches_request)?;
                let reply = Reply {
                    node: command.node(),
                    session_id: id,
                    status: "canceled",
                    actions: &[],
                    form: None,
                    note: None,
                };
                Ok(Some(reply.into_element()))
            }
            Action::Execute | Action::Complete => {
                let form = parsed.form.as_ref().map(Form::parse).transpose();
                let form = form
                    .ok()
                    .flatten()
                    .ok_or_else(|| Error::BadPayload.to_error())?;
                // §3.5.1: a form that is cancelled counts as submitted.
                if !matches!(form.kind, FormKind::Submit | FormKind::Cancel) {
                    return Err(Error::BadPayload.to_error());
                }
                self.take(id, matches_request)?;
                finish(request, command, id, &form).await
            }
            Action::Prev | Action::Next => Err(Error::BadAction.to_error()),
        }
    }

    /// Removes an unfinished execution. Fails if it is unknown, belongs to another request, or has expired.
    fn take(
        &self,
        id: &str,
        matches_request: impl Fn(&Execution) -> bool,
    ) -> Result<(), StanzaError> {
        let mut executions = self.executions.lock();
        if !executions.get(id).is_some_and(matches_request) {
            return Err(Error::BadSessionId.to_error());
        }
        let execution = executions.remove(id).expect("it was found under this lock");
        if execution.since.elapsed() >= LIFETIME {
            return Err(Error::SessionExpired.to_error());
        }
        Ok(())
    }
}

async fn finish(request: &Request, command: &dyn Command, id: &str, form: &Form) -> Answer {
    let outcome = command.run(request, form).await;
    let (found, kind, text) = match &outcome {
        Outcome::Refused(error) => return Err(error.clone()),
        Outcome::Found(found) => (Some(found.to_element()), NoteKind::Info, ""),
        Outcome::Extended(found) => (Some(found.clone()), NoteKind::Info, ""),
        Outcome::Done(text) => (None, NoteKind::Info, text.as_str()),
        Outcome::Failed(text) => (None, NoteKind::Error, text.as_str()),
    };
    let reply = Reply {
        node: command.node(),
        session_id: id,
        status: "completed",
        actions: &[],
        form: found,
        note: (!text.is_empty()).then_some((kind, text)),
    };
    Ok(Some(reply.into_element()))
}
