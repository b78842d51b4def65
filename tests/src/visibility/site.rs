//! The servers that all lives of a run share: one with the hosts A and B, alone or as a cluster, and a remote one.
//!
//! One HTTP endpoint plays three external programs: the push service, the filter `gate` that decides who may join a room, and the
//! hook `copies` that gets the messages of host B. `serve` answers their calls.

use std::sync::atomic::{AtomicUsize, Ordering};

use aws_lc_rs::digest::{Algorithm, SHA256, digest};

use super::*;
use crate::harness::{Cluster, Kind::Eider, Server, WEBHOOK_SECRET, Webhook};
use crate::scripts::client::{Endpoint, Transport};
use crate::scripts::run::PASSWORD;

/// The account that owns the ban list, on a third host that no step changes.
const BAN_LIST_OWNER: &str = "clerk@localhost";

pub struct Site {
    /// The first gets the API requests and commands.
    pub members: Vec<Arc<Server>>,
    cluster: Option<Cluster>,
    remote: Server,
    token: String,
    remote_token: String,
    /// For each local host, a token that is limited to it.
    tenant_tokens: Vec<String>,
    pub hook_url: String,
    /// The `[[hooks]]` sections of the filter and the bot. The last one lacks its `account`.
    hook_sections: String,
    /// The push notifications and hook events that have arrived, and the addresses that the filter must refuse.
    pub records: SharedRecords,
    /// The number of the next life, which keeps its names apart from those of other lives.
    pub lives: AtomicUsize,
    /// The names of the routes and the kinds of grant whose faults do not fail the test.
    pub unchecked_routes: Vec<String>,
    pub tally: parking_lot::Mutex<Tally>,
    /// Holds the task that runs `serve`, so that it stops when the site is dropped.
    receivers: tokio::task::JoinSet<()>,
}

/// The configuration for reaching these hosts and their services on another server. No other name is ever contacted.
fn federation(hosts: &[Host], other: &Server) -> Result<String> {
    let ip = other.address;
    let port = other.server_port.context("no port")?;
    let mut config =
        "[federation]\nretry_seconds = 1\nretry_max_seconds = 1\nstrangers_per_domain = 1000000\n\
        strangers_per_account = 1000000\nrules = [{ authentication = 'unproven-dialback' }]\n"
            .to_owned();
    for host in hosts.iter().map(|host| host.domain()) {
        for label in ["", "conference.", "pubsub."] {
            config += "[[federation.domains]]\n";
            config += &format!("name = '{label}{host}'\naddress = '{ip}'\nport = {port}\n");
        }
    }
    Ok(config)
}

impl Site {
    pub async fn start(members: Option<u8>) -> Result<Self> {
        let hooks = Webhook::start().await?;
        let bot = Webhook::start().await?;
        let gate = hooks.section("gate", "filters = ['room_join']\non_failure = 'refuse'");
        let far = Host::Remote.domain();
        // Each side's configuration needs the other's port. The remote server is therefore only planned here, and started below.
        let remote = Server::plan(Eider, &format!("[[hosts]]\nname = '{far}'\n[federation]"))?;
        // The test tries logins that must fail, and they must not be refused for their number.
        let config = format!(
            "login = {{ attempts_per_account = 0, attempts_per_address = 0 }}\n\
             archive.admin_access = true\nhook_api.networks = ['127.0.0.1/32']\n{}{gate}\
             [[push.services]]\nkind = 'webhook'\nurl = '{}'\nkey = '{WEBHOOK_SECRET}'\ninclude = ['sender', 'text', 'badge']",
            federation(&[Host::Remote], &remote)?,
            hooks.url
        );
        let cluster = members.map(|n| Cluster::start(n, &config)).transpose()?;
        let members = match &cluster {
            Some(cluster) => cluster.members.clone(),
            None => vec![Arc::new(Server::start(Eider, &config)?)],
        };
        remote.change_config(&federation(&[Host::A, Host::B], &members[0])?)?;
        remote.run()?;
        let mut site = Self {
            token: members[0].token("root --scope all").await?,
            remote_token: remote.token("root --scope all").await?,
            tenant_tokens: Vec::new(),
            hook_url: hooks.url.clone(),
            hook_sections: gate + &bot.section("bot", "events = ['message']"),
            records: Arc::default(),
            lives: AtomicUsize::new(1),
            unchecked_routes: Vec::new(),
            tally: parking_lot::Mutex::default(),
            receivers: tokio::task::JoinSet::new(),
            members,
            cluster,
            remote,
        };
        site.add_hosts().await?;
        site.receivers.spawn(serve(hooks, site.records.clone()));
        site.receivers.spawn(serve_bot(bot, site.records.clone()));
        Ok(site)
    }

    /// Makes an account the only bot.
    pub async fn set_bot(&self, jid: &str) -> Result<()> {
        for member in &self.members {
            member.change_config(&format!("{}account = '{jid}'", self.hook_sections))?;
            member.command(&["reload".to_owned()], "").await?;
        }
        Ok(())
    }

    /// Creates the ban list, and adds the hosts A and B. They are stored in the database instead of the configuration file, so
    /// that steps can change their options.
    async fn add_hosts(&mut self) -> Result<()> {
        self.add_account(Host::A, BAN_LIST_OWNER, PASSWORD).await?;
        let mut owner = self.connect(BAN_LIST_OWNER, PASSWORD, "desk", 0).await?;
        change_ban_list(&mut owner, "<create node='bans'/>").await?;
        let a = Host::A.domain();
        let b = Host::B.domain();
        let ban_list = json!({ "rooms.ban_lists": ["pubsub.localhost/bans"] });
        for (host, mut options) in [(a, ban_list), (b, json!({ "erase_retracted": true }))] {
            options["rooms.subscriptions"] = true.into();
            options["rooms.history"] = 200.into();
            options["console_login"] = true.into();
            options["invitations"] = "accounts".into();
            let arguments = json!({ "host": host, "no_dns": true, "options": options });
            self.call(Host::A, "host-add", arguments).await?;
            let rights = format!("{host} --scope all,archive:read --host {host}");
            self.tenant_tokens
                .push(self.members[0].token(&rights).await?);
        }
        let events = ["message", "room_message"];
        let hook = json!({ "name": "copies", "host": b, "events": events, "url": self.hook_url });
        self.call(Host::B, "hook-add", hook).await
    }

    /// Calls the API of a host's server with all rights.
    pub async fn api(&self, host: Host, operation: &str, arguments: Value) -> Result<Answer> {
        let (server, token) = match host {
            Host::Remote => (&self.remote, &self.remote_token),
            _ => (&*self.members[0], &self.token),
        };
        server.api(token, operation, arguments).await
    }

    /// The same for a call that must succeed.
    pub async fn call(&self, host: Host, operation: &str, arguments: Value) -> Result<()> {
        let answer = self.api(host, operation, arguments).await?;
        ensure!(answer.status == 200, "{operation}: {}", answer.body);
        Ok(())
    }

    /// Calls the API with the token of a local host.
    pub async fn tenant_api(
        &self,
        host: Host,
        operation: &str,
        arguments: Value,
    ) -> Result<Answer> {
        let token = &self.tenant_tokens[host as usize];
        self.members[0].api(token, operation, arguments).await
    }

    /// Reads the archive of an account or a room with the token of a host. Returns each row, or else the refusal.
    pub async fn read_archive(&self, host: Host, verb: &str, of: String) -> Result<Vec<String>> {
        let query = format!("{verb}?account={of}&reason=test&limit=1000");
        let answer = self.tenant_api(host, &query, Value::Null).await?;
        ensure!(answer.status < 500, "{verb}: {}", answer.body);
        let result = answer.json()["result"].take();
        let rows = result["messages"].as_array();
        Ok(match rows.or(result["conversations"].as_array()) {
            Some(rows) => rows.iter().map(Value::to_string).collect(),
            None => vec![answer.body],
        })
    }

    pub async fn add_account(&self, host: Host, jid: &str, password: &str) -> Result<()> {
        let account = json!({ "account": jid, "password": password });
        self.call(host, "user-add", account).await
    }

    /// Logs in. In a cluster, `member_index` selects the member.
    pub async fn connect(
        &self,
        jid: &str,
        password: &str,
        resource: &str,
        member_index: usize,
    ) -> Result<Client> {
        let mut client = self.open_stream(jid, member_index, false).await?;
        client.authenticate(password).await?;
        client.bind(resource).await?;
        Ok(client)
    }

    /// Opens a stream for an account. A login token needs the account's address in the header (`sends_from`).
    pub async fn open_stream(
        &self,
        jid: &str,
        member_index: usize,
        sends_from: bool,
    ) -> Result<Client> {
        let (user, domain) = jid.split_once('@').context("no user name")?;
        let server = match domain == Host::Remote.domain() {
            true => &self.remote,
            false => &*self.members[member_index % self.members.len()],
        };
        let endpoint = Endpoint {
            address: server.address,
            ports: server.ports(),
            domain: domain.to_owned(),
            tls: server.tls_config()?,
        };
        let mut client = Client::connect_to(Transport::Direct, &endpoint, user).await?;
        client.sends_from = sends_from;
        client.open().await?;
        Ok(client)
    }

    /// Restarts the server, or the member that `member_index` selects.
    pub fn restart(&self, member_index: usize) -> Result<()> {
        let member = &self.members[member_index % self.members.len()];
        ensure!(member.terminate()? == Some(0), "the shutdown has failed");
        member.run()?;
        if let Some(cluster) = &self.cluster {
            cluster.await_keeper()?;
            cluster.await_balanced()?;
        }
        Ok(())
    }

    /// Writes a backup, and returns its path.
    pub async fn back_up(&self, name: &str) -> Result<String> {
        let server = &self.members[0];
        let file = server.directory.join(name).to_string_lossy().into_owned();
        server
            .command(&["backup".to_owned(), file.clone()], "")
            .await?;
        Ok(file)
    }

    /// Replaces the database of a single server with a backup.
    pub async fn restore(&self, file: &str) -> Result<()> {
        let server = &self.members[0];
        ensure!(server.terminate()? == Some(0), "the shutdown has failed");
        let words = ["restore", "--replace", file].map(str::to_owned);
        server.command(&words, "").await?;
        std::fs::remove_file(file)?;
        server.run()
    }

    /// Applies a change to the ban list of host A, and waits until these rooms have it.
    ///
    /// The list's notifications arrive in order. Its owner therefore bans and unbans itself after the change, and polls until
    /// each room first refuses it and then answers again.
    pub async fn update_ban_list(&self, change: Option<String>, rooms: &[String]) -> Result<()> {
        let mut owner = self.connect(BAN_LIST_OWNER, PASSWORD, "desk", 0).await?;
        let wait = Wait::new(TIMEOUT);
        if let Some(change) = change {
            change_ban_list(&mut owner, &change).await?;
        }
        let info = "<query xmlns='http://jabber.org/protocol/disco#info'/>";
        let is_refusal = |answer: Node| answer.summary().ends_with("forbidden");
        for is_listed in [true, false] {
            change_ban_list(&mut owner, &ban_list_entry(BAN_LIST_OWNER, is_listed)).await?;
            for room in rooms {
                while is_refusal(request(&mut owner, "get", room, info).await?) != is_listed {
                    ensure!(wait.retry().await, "{room} ignores the ban list");
                }
            }
        }
        Ok(())
    }
}

pub fn hex_digest(algorithm: &'static Algorithm, bytes: &[u8]) -> String {
    let hash = digest(algorithm, bytes);
    hash.as_ref().iter().map(|b| format!("{b:02x}")).collect()
}

/// The request that puts an address on the ban list, or takes it off.
pub fn ban_list_entry(jid: &str, is_listed: bool) -> String {
    let id = hex_digest(&SHA256, jid.as_bytes());
    let report = "<report xmlns='urn:xmpp:reporting:1'/>";
    match is_listed {
        true => format!("<publish node='bans'><item id='{id}'>{report}</item></publish>"),
        false => format!("<retract node='bans' notify='true'><item id='{id}'/></retract>"),
    }
}

async fn change_ban_list(owner: &mut Client, change: &str) -> Result<()> {
    let payload = format!("<pubsub xmlns='{PUBSUB}'>{change}</pubsub>");
    let answer = request(owner, "set", "pubsub.localhost", &payload).await?;
    ensure!(answer.attr("type") == Some("result"), "ban list: {answer}");
    Ok(())
}

/// Sends an IQ, and returns its result or error. Other stanzas stay in the client's queue.
pub async fn request(client: &mut Client, kind: &str, to: &str, payload: &str) -> Result<Node> {
    static REQUESTS: AtomicUsize = AtomicUsize::new(0);
    let id = format!("q{}", REQUESTS.fetch_add(1, Ordering::Relaxed));
    let iq = format!("<iq type='{kind}' id='{id}' to='{to}'>{payload}</iq>");
    client.send(iq.as_bytes()).await?;
    let answer = client.until(|node| node.attr("id") == Some(&id)).await;
    answer.with_context(|| format!("{} got no answer to {iq}", client.jid))
}

/// A submitted data form.
pub fn form(form_type: &str, fields: &[(&str, &str)]) -> String {
    let mut form = "<x xmlns='jabber:x:data' type='submit'>".to_owned();
    for (name, value) in [("FORM_TYPE", form_type)].iter().chain(fields) {
        form += &format!("<field var='{name}'><value>{value}</value></field>");
    }
    form + "</x>"
}
