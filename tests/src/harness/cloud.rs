//! A mock of AWS instance metadata, an autoscaling group, secrets and a DNS zone. It follows the AWS documentation, because no
//! existing program provides these, and records its requests.
//!
//! A *hook* is a lifecycle hook, which the instance must complete before the group puts it in service (`begins`) or terminates
//! it (`ends`). A hook is *open* once the group accepts its completion.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::process::Command;
use std::sync::{Arc, Mutex};

use anyhow::Result;
use axum::Router;
use axum::extract::State;
use axum::http::{HeaderMap, Method, StatusCode, Uri};
use axum::response::{IntoResponse, Response};
use serde_json::{Value, json};
use tokio::runtime::Builder;
use tokio::sync::oneshot;

/// The keys of the machine's role.
const KEY: &str = "AKIAEXAMPLE";
const TOKEN: &str = "a-token-of-the-machine";

#[derive(Default)]
struct CloudState {
    /// Whether the group is terminating the instance.
    is_terminating: bool,
    rejects_hook_requests: bool,
    /// The hooks that are not open.
    closed_hooks: BTreeSet<String>,
    /// The bodies of the requests for a hook that was not open.
    too_early: Vec<String>,
    secrets: BTreeMap<String, String>,
    /// The domain of its zone, and the command that puts records into a DNS.
    zone: Option<(String, Vec<String>)>,
    /// The bodies of the requests to the group.
    requests: Vec<String>,
}

/// A stand-in for the AWS services that a machine uses. It records its requests, and stops when dropped.
pub struct Cloud {
    socket_address: SocketAddr,
    cloud: Arc<Mutex<CloudState>>,
    /// Stops its thread. It has its own runtime, because a test's runtime may block while a server starts.
    _stop: oneshot::Sender<()>,
}

impl Cloud {
    /// Starts a mock for one instance on 127.0.0.1.
    pub fn start() -> Result<Cloud> {
        let cloud = Arc::new(Mutex::new(CloudState::default()));
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
        listener.set_nonblocking(true)?;
        let socket_address = listener.local_addr()?;
        let router = Router::new().fallback(answer).with_state(cloud.clone());
        let runtime = Builder::new_current_thread().enable_all().build()?;
        let (stop, stopped) = oneshot::channel::<()>();
        std::thread::spawn(move || {
            runtime.block_on(async {
                let listener = tokio::net::TcpListener::from_std(listener)?;
                tokio::select! {
                    served = axum::serve(listener, router) => served,
                    _ = stopped => Ok(()),
                }
            })
        });
        Ok(Cloud {
            socket_address,
            cloud,
            _stop: stop,
        })
    }

    /// The variables that point a server at this mock, and enable the metadata service for it.
    pub fn environment(&self) -> Vec<(&'static str, String)> {
        let url = format!("http://{}", self.socket_address);
        vec![
            ("AWS_EC2_METADATA_DISABLED", "false".to_owned()),
            ("AWS_EC2_METADATA_SERVICE_ENDPOINT", url.clone()),
            ("AWS_ENDPOINT_URL", url),
        ]
    }

    pub fn set_secret(&self, name: &str, secret: &str) {
        let mut cloud = self.cloud.lock().expect("the lock is not poisoned");
        cloud.secrets.insert(name.to_owned(), secret.to_owned());
    }

    /// Serves a zone for `domain`. `command` adds and removes the records in a DNS server.
    pub fn serve_zone(&self, domain: &str, command: Vec<String>) {
        let mut cloud = self.cloud.lock().expect("the lock is not poisoned");
        cloud.zone = Some((domain.to_owned(), command));
    }

    pub fn reject_hook_requests(&self, rejects_hook_requests: bool) {
        let mut cloud = self.cloud.lock().expect("the lock is not poisoned");
        cloud.rejects_hook_requests = rejects_hook_requests;
    }

    /// Refuses requests for a hook until [`Cloud::open_hook`] is called.
    pub fn close_hook(&self, hook: &str) {
        let mut cloud = self.cloud.lock().expect("the lock is not poisoned");
        cloud.closed_hooks.insert(hook.to_owned());
    }

    pub fn open_hook(&self, hook: &str) {
        let mut cloud = self.cloud.lock().expect("the lock is not poisoned");
        cloud.closed_hooks.remove(hook);
    }

    /// Counts the requests for a hook that came while it was closed.
    pub fn early_requests(&self, hook: &str) -> usize {
        let cloud = self.cloud.lock().expect("the lock is not poisoned");
        let forms = cloud.too_early.iter();
        forms.filter(|form| names_hook(form, hook)).count()
    }

    /// Marks the instance for termination.
    pub fn terminate_instance(&self) {
        self.cloud
            .lock()
            .expect("the lock is not poisoned")
            .is_terminating = true;
    }

    /// Counts the requests for a lifecycle hook, for example `CompleteLifecycleAction` for `begins`.
    pub fn hook_requests(&self, action: &str, hook: &str) -> usize {
        let cloud = self.cloud.lock().expect("the lock is not poisoned");
        let action = format!("Action={action}&");
        let is_match = |form: &&String| form.contains(&action) && names_hook(form, hook);
        cloud.requests.iter().filter(is_match).count()
    }
}

fn names_hook(form: &str, hook: &str) -> bool {
    form.contains(&format!("LifecycleHookName={hook}&"))
}

async fn answer(
    State(cloud): State<Arc<Mutex<CloudState>>>,
    method: Method,
    address: Uri,
    headers: HeaderMap,
    body: String,
) -> Response {
    let header = |name: &str| headers.get(name).and_then(|value| value.to_str().ok());
    let mut cloud = cloud.lock().expect("the lock is not poisoned");
    let path = address.path();
    if method == Method::PUT && path == "/latest/api/token" {
        let ttl = header("x-aws-ec2-metadata-token-ttl-seconds").unwrap_or_default();
        return (
            [("x-aws-ec2-metadata-token-ttl-seconds", ttl.to_owned())],
            TOKEN,
        )
            .into_response();
    }
    if let Some(what) = path.strip_prefix("/latest/meta-data/") {
        return match header("x-aws-ec2-metadata-token") == Some(TOKEN) {
            true => instance_metadata(what.trim_end_matches('/'), cloud.is_terminating),
            false => StatusCode::UNAUTHORIZED.into_response(),
        };
    }
    let signed = header("authorization").unwrap_or_default();
    if !signed.starts_with(&format!("AWS4-HMAC-SHA256 Credential={KEY}/")) {
        return (StatusCode::FORBIDDEN, "not signed by this machine").into_response();
    }
    // Route 53's paths begin with the version of its API.
    if path.starts_with("/2013-04-01/") {
        return change_records(cloud.zone.as_ref(), path, &body);
    }
    match header("x-amz-target") {
        Some("secretsmanager.GetSecretValue") => {
            let asked: Value = serde_json::from_str(&body).unwrap_or_default();
            let secret = cloud
                .secrets
                .get(asked["SecretId"].as_str().unwrap_or_default());
            match secret {
                Some(secret) => json!({ "SecretString": secret })
                    .to_string()
                    .into_response(),
                None => (StatusCode::BAD_REQUEST, "ResourceNotFoundException").into_response(),
            }
        }
        _ if cloud.rejects_hook_requests => {
            let why = "<Error><Code>ValidationError</Code><Message>No hook of this name</Message></Error>";
            (StatusCode::BAD_REQUEST, why).into_response()
        }
        _ if cloud
            .closed_hooks
            .iter()
            .any(|hook| names_hook(&body, hook)) =>
        {
            cloud.too_early.push(body);
            let why = "<Error><Code>ValidationError</Code><Message>No active Lifecycle Action found</Message></Error>";
            (StatusCode::BAD_REQUEST, why).into_response()
        }
        _ => {
            cloud.requests.push(body);
            "<Response/>".into_response()
        }
    }
}

/// A record change is first reported as pending, and later as propagated.
fn change_records(zone: Option<&(String, Vec<String>)>, path: &str, body: &str) -> Response {
    let change_info = |state: &str| {
        let xml = format!("<ChangeInfo><Id>/change/C1</Id><Status>{state}</Status></ChangeInfo>");
        xml.into_response()
    };
    if path == "/2013-04-01/change/C1" {
        return change_info("INSYNC");
    }
    let part = |name: &str| {
        let rest = body.split_once(&format!("<{name}>")).map(|(_, rest)| rest);
        rest.and_then(|rest| rest.split('<').next())
    };
    let (Some((domain, command)), Some(name), Some(text)) = (zone, part("Name"), part("Value"))
    else {
        return (StatusCode::NOT_FOUND, "NoSuchHostedZone").into_response();
    };
    if !name.ends_with(&format!(".{domain}.")) {
        let why = format!(
            "<InvalidChangeBatch><Messages><Message>RRSet with DNS name {name} is not permitted in zone {domain}.</Message>\
             </Messages></InvalidChangeBatch>"
        );
        return (StatusCode::BAD_REQUEST, why).into_response();
    }
    let action = match part("Action") {
        Some("UPSERT") => "set",
        _ => "remove",
    };
    let words = [action, name.trim_end_matches('.'), text.trim_matches('"')];
    let mut change = Command::new(&command[0]);
    let done = change.args(&command[1..]).args(words).output();
    match done.is_ok_and(|done| done.status.success()) {
        true => change_info("PENDING"),
        false => StatusCode::INTERNAL_SERVER_ERROR.into_response(),
    }
}

fn instance_metadata(what: &str, is_terminating: bool) -> Response {
    match what {
        "instance-id" => "i-0123456789abcdef0".into_response(),
        "placement/region" => "eu-west-1".into_response(),
        "autoscaling/target-lifecycle-state" if is_terminating => "Terminated".into_response(),
        "autoscaling/target-lifecycle-state" => "InService".into_response(),
        "iam/security-credentials" => "eider".into_response(),
        "iam/security-credentials/eider" => json!({
            "Code": "Success",
            "Type": "AWS-HMAC",
            "AccessKeyId": KEY,
            "SecretAccessKey": "a secret",
            "Token": "a token",
            "LastUpdated": "2026-01-01T00:00:00Z",
            "Expiration": "2099-01-01T00:00:00Z",
        })
        .to_string()
        .into_response(),
        _ => StatusCode::NOT_FOUND.into_response(),
    }
}
