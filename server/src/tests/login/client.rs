//! The client and the server that the negotiation tests use.

use std::fs;
use std::num::NonZeroU32;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use aws_lc_rs::rand::SystemRandom;
use aws_lc_rs::{digest, hmac, pbkdf2};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use eider_base::clock;
use eider_base::metrics::Metrics;
use eider_config::{C2sListener, Config, Host, Listener, Listeners, TlsMode};
use eider_core::account::changes::AccountChanges;
use eider_core::account::sourced::SourcedAccounts;
use eider_net::access::overload::LoginQueue;
use eider_net::access::{Admission, Attempts, Policy};
use eider_net::listener;
use eider_net::stream::{Authenticated, LoginKeys, PasswordWorkers, StreamParts};
use eider_sources::AccountSources;
use eider_storage::{AccountId, Credentials, SqliteConfig, Timestamp};
use eider_tls::{TlsContext, local};
use eider_xmpp::sasl;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{ClientConfig, RootCertStore, SupportedProtocolVersion};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::sync::{mpsc, watch};
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

/// The header a well-behaved client sends.
pub const HEADER: &str = "<?xml version='1.0'?><stream:stream to='localhost' version='1.0' \
     xmlns='jabber:client' xmlns:stream='http://etherx.jabber.org/streams'>";
pub const STARTTLS: &str = "<starttls xmlns='urn:ietf:params:xml:ns:xmpp-tls'/>";
pub const PASSWORD: &str = "Wherefore art thou";

/// A client's certificate with its key.
pub type Identity = (CertificateDer<'static>, PrivateKeyDer<'static>);

/// A server that takes clients up to login, with the account `juliet@localhost`.
pub struct Server {
    pub starttls: std::net::SocketAddr,
    pub direct: std::net::SocketAddr,
    pub logins: mpsc::UnboundedReceiver<Authenticated>,
    pub parts: Arc<StreamParts>,
    pub account: AccountId,
    directory: PathBuf,
    _config: watch::Sender<Arc<Config>>,
}

impl Drop for Server {
    fn drop(&mut self) {
        self.parts.stop.cancel();
        let _ = fs::remove_dir_all(&self.directory);
    }
}

impl Server {
    pub async fn start(change: impl FnOnce(&mut Config)) -> Server {
        let mut random = [0u8; 8];
        aws_lc_rs::rand::fill(&mut random).expect("randomness of the system");
        let name = format!("eider-stream-{:016x}", u64::from_ne_bytes(random));
        let directory = std::env::temp_dir().join(name);
        fs::create_dir(&directory).expect("a new directory");
        let mut config = Config {
            data_directory: directory.clone(),
            ..Config::default()
        };
        config.hosts.push(Host::named("other.example"));
        config.login.iterations = 1000;
        change(&mut config);
        let storage = SqliteConfig::new(config.sqlite_file());
        let storage = eider_storage::open(&eider_storage::Config::Sqlite(storage)).await;
        let storage = storage.expect("a new database");
        let keys = credentials(PASSWORD);
        let created = storage.account_create("localhost", "juliet", &keys, Timestamp(0), &[]);
        let account = created.await.expect("a new account");
        let (tls, findings) = TlsContext::load(&config, clock::now()).expect("TLS");
        assert!(findings.is_empty(), "{findings:?}");
        let random = Arc::new(SystemRandom::new());
        let (sender, watched) = watch::channel(Arc::new(config.clone()));
        let sources = Arc::new(AccountSources::new(watched.clone()));
        let changes =
            AccountChanges::without_running_server(storage.clone(), Arc::new(config.clone()));
        let parts = Arc::new(StreamParts {
            accounts: Arc::new(SourcedAccounts::new(
                sources,
                watched.clone(),
                changes,
                eider_admin::erasure::erased_at,
            )),
            config: watched,
            tls: Arc::new(tls),
            policy: Arc::new(Policy::new(&config)),
            admission: Arc::new(Admission::default()),
            attempts: Arc::new(Attempts::default()),
            logins: LoginQueue::new(
                Box::new(|_, _| Box::pin(async { Default::default() })),
                Default::default(),
                1,
            ),
            storage,
            revocations: Arc::default(),
            metrics: Arc::new(Metrics::new()),
            passwords: PasswordWorkers::new(2),
            keys: LoginKeys::in_directory(&directory, &*random).expect("written"),
            withheld: Arc::default(),
            random,
            features: Arc::new(|host| format!("<c host='{host}'/>")),
            before_login: None,
            may_write: None,
            stop: CancellationToken::new(),
        });
        let (sent, logins) = mpsc::unbounded_channel();
        Server {
            starttls: listen(&parts, TlsMode::Starttls, &sent),
            direct: listen(&parts, TlsMode::Direct, &sent),
            logins,
            parts,
            account,
            directory,
            _config: sender,
        }
    }

    /// A connection in the clear.
    pub async fn connect(&self) -> Client<TcpStream> {
        Client::new(TcpStream::connect(self.starttls).await.expect("connects"))
    }

    /// A connection with direct TLS, its stream opened and the features read.
    pub async fn connect_tls(&self) -> Client<TlsStream<TcpStream>> {
        let socket = TcpStream::connect(self.direct).await.expect("connects");
        let mut client = self.tls(socket).await;
        client.send(HEADER).await;
        client.until("</stream:features>").await;
        client
    }

    /// TLS over a socket, trusting the server's own CA.
    pub async fn tls(&self, socket: TcpStream) -> Client<TlsStream<TcpStream>> {
        self.tls_as(socket, None).await.expect("handshake")
    }

    /// Like `tls`, optionally with a client certificate.
    pub async fn tls_as(
        &self,
        socket: TcpStream,
        identity: Option<Identity>,
    ) -> std::io::Result<Client<TlsStream<TcpStream>>> {
        let connector = TlsConnector::from(Arc::new(self.trusting(rustls::ALL_VERSIONS, identity)));
        let name = ServerName::try_from("localhost").expect("a name");
        Ok(Client::new(connector.connect(name, socket).await?))
    }

    /// The TLS settings of a client that trusts the server's own CA.
    pub fn trusting(
        &self,
        versions: &[&'static SupportedProtocolVersion],
        identity: Option<Identity>,
    ) -> ClientConfig {
        let mut roots = RootCertStore::empty();
        let authority = CertificateDer::from_pem_file(local::authority_file(&self.directory));
        roots.add(authority.expect("authority")).expect("trusted");
        let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
        let builder = ClientConfig::builder_with_provider(provider.clone())
            .with_protocol_versions(versions)
            .expect("versions")
            .with_root_certificates(roots);
        match identity {
            Some((certificate, key)) => {
                // The certificate is not validated here, so that tests can present invalid ones.
                let key = provider.key_provider.load_private_key(key).expect("a key");
                let shown = SingleCertAndKey::from(CertifiedKey::new(vec![certificate], key));
                builder.with_client_cert_resolver(Arc::new(shown))
            }
            None => builder.with_no_client_auth(),
        }
    }

    /// Reloads the certificates. With `renewed`, the host gets a new certificate.
    pub fn reload(&self, renewed: bool) {
        let config = self.parts.config.borrow().clone();
        if renewed {
            let certificates = self.parts.tls.current();
            let shown = certificates.for_domain("localhost").expect("there");
            fs::remove_file(&shown.source).expect("the local authority's");
        }
        let findings = self.parts.tls.reload(&config, clock::now());
        assert!(findings.expect("reads").is_empty());
    }
}

/// A listener on a free port, whose logins go to the test.
fn listen(
    parts: &Arc<StreamParts>,
    tls: TlsMode,
    logins: &mpsc::UnboundedSender<Authenticated>,
) -> std::net::SocketAddr {
    let settings = C2sListener {
        address: "127.0.0.1".to_owned(),
        port: 0,
        ..parts.config.borrow().listeners.c2s[0].clone()
    };
    let listeners = Listeners {
        c2s: vec![settings],
        ..Listeners::default()
    };
    let bound = listener::bind(&listeners, Listener::C2s(0)).expect("a free port");
    let (address, logins) = (bound.address, logins.clone());
    let serve = move |authenticated| {
        let _ = logins.send(authenticated);
        std::future::ready(())
    };
    let begin = move |parts, connection| listener::xmpp(parts, connection, tls);
    let open = tokio::sync::watch::Sender::new(true);
    tokio::spawn(listener::serve(
        bound,
        open.subscribe(),
        parts.clone(),
        TaskTracker::new(),
        begin,
        serve,
    ));
    address
}

/// The keys of a password.
pub fn credentials(password: &str) -> Credentials {
    let iterations = NonZeroU32::new(1000).expect("not zero");
    let password = sasl::prepare_password(password).expect("accepted");
    let keys = sasl::ScramKeys::derive_all(&password, [[1; 16], [2; 16], [3; 16]], iterations);
    let [sha1, sha256, sha512] = keys.map(|keys| {
        Some(eider_storage::ScramKeys {
            salt: keys.salt,
            iterations: keys.iterations.get(),
            stored_key: keys.stored_key,
            server_key: keys.server_key,
        })
    });
    Credentials {
        sha1,
        sha256,
        sha512,
    }
}

/// The client's end of a stream, with the input that the test has not consumed yet.
pub struct Client<S> {
    pub stream: S,
    unread: String,
}

impl<S: AsyncRead + AsyncWrite + Unpin> Client<S> {
    pub fn new(stream: S) -> Self {
        Client {
            stream,
            unread: String::new(),
        }
    }

    pub async fn send(&mut self, text: &str) {
        self.stream
            .write_all(text.as_bytes())
            .await
            .expect("written");
        self.stream.flush().await.expect("flushed");
    }

    /// Reads up to and including the text `end`.
    pub async fn until(&mut self, end: &str) -> String {
        loop {
            if let Some(at) = self.unread.find(end) {
                let rest = self.unread.split_off(at + end.len());
                return std::mem::replace(&mut self.unread, rest);
            }
            assert!(self.read_more().await, "{end} is not in {}", self.unread);
        }
    }

    /// Reads to the end of the connection.
    pub async fn rest(&mut self) -> String {
        while self.read_more().await {}
        std::mem::take(&mut self.unread)
    }

    async fn read_more(&mut self) -> bool {
        let mut buffer = [0; 4096];
        let reading = tokio::time::timeout(Duration::from_secs(20), self.stream.read(&mut buffer));
        let read = reading.await.expect("something within 20 s").unwrap_or(0);
        self.unread
            .push_str(std::str::from_utf8(&buffer[..read]).expect("UTF-8"));
        read > 0
    }

    /// Sends `<auth/>` with the initial response and reads the whole answer.
    pub async fn auth(&mut self, mechanism: &str, message: &str) -> String {
        let message = STANDARD.encode(message);
        self.auth_raw(mechanism, &message).await
    }

    pub async fn auth_raw(&mut self, mechanism: &str, text: &str) -> String {
        self.send(&format!(
            "<auth xmlns='urn:ietf:params:xml:ns:xmpp-sasl' mechanism='{mechanism}'>{text}</auth>"
        ))
        .await;
        self.answer().await
    }

    /// Sends `<response/>` and reads the whole answer.
    pub async fn respond(&mut self, message: &str) -> String {
        let message = STANDARD.encode(message);
        self.send(&format!(
            "<response xmlns='urn:ietf:params:xml:ns:xmpp-sasl'>{message}</response>"
        ))
        .await;
        self.answer().await
    }

    /// A challenge, success or failure.
    pub async fn answer(&mut self) -> String {
        loop {
            for end in [
                "</challenge>",
                "</success>",
                "</failure>",
                "sasl'/>",
                "</stream:stream>",
            ] {
                if self.unread.contains(end) {
                    return self.until(end).await;
                }
            }
            assert!(
                self.read_more().await,
                "the stream ended after {}",
                self.unread
            );
        }
    }

    /// Runs a SCRAM-SHA-256 exchange, and returns the server's last answer. Checks the server's signature on success.
    pub async fn scram(
        &mut self,
        user: &str,
        password: &str,
        binding: Option<(&str, &[u8])>,
    ) -> String {
        let (mechanism, header) = match binding {
            Some((kind, _)) => ("SCRAM-SHA-256-PLUS", format!("p={kind},,")),
            None => ("SCRAM-SHA-256", "n,,".to_owned()),
        };
        let bare = format!("n={user},r=clientnonce");
        let challenge = self.auth(mechanism, &format!("{header}{bare}")).await;
        let server_first = text_of(&challenge);
        let data = binding.map_or(&[][..], |(_, data)| data);
        let c = STANDARD.encode([header.as_bytes(), data].concat());
        let (last, verifier) = client_final(&bare, &server_first, &c, password);
        let answer = self.respond(&last).await;
        if answer.starts_with("<success") {
            assert_eq!(text_of(&answer), verifier);
        }
        answer
    }
}

/// The decoded character data of an answer.
pub fn text_of(answer: &str) -> String {
    let start = answer.find('>').expect("a tag") + 1;
    let end = answer.rfind("</").expect("an end");
    String::from_utf8(STANDARD.decode(&answer[start..end]).expect("base64")).expect("UTF-8")
}

/// client-final-message, and the verifier that must come back.
pub fn client_final(
    first_bare: &str,
    server_first: &str,
    binding_data: &str,
    password: &str,
) -> (String, String) {
    let part = |name: &str| {
        let value = server_first
            .split(',')
            .find_map(|part| part.strip_prefix(name));
        value
            .unwrap_or_else(|| panic!("{name} is not in {server_first}"))
            .to_owned()
    };
    let salt = STANDARD.decode(part("s=")).expect("base64");
    let rounds = NonZeroU32::new(part("i=").parse().expect("number")).expect("not zero");
    let mut salted = [0; 32];
    let algorithm = pbkdf2::PBKDF2_HMAC_SHA256;
    pbkdf2::derive(algorithm, rounds, &salt, password.as_bytes(), &mut salted);
    let mac = |key: &[u8], data: &str| {
        let key = hmac::Key::new(hmac::HMAC_SHA256, key);
        hmac::sign(&key, data.as_bytes()).as_ref().to_vec()
    };
    let client_key = mac(&salted, "Client Key");
    let stored_key = digest::digest(&digest::SHA256, &client_key);
    let without_proof = format!("c={binding_data},r={}", part("r="));
    let message = format!("{first_bare},{server_first},{without_proof}");
    let signature = mac(stored_key.as_ref(), &message);
    let proof: Vec<u8> = client_key
        .iter()
        .zip(&signature)
        .map(|(key, sign)| key ^ sign)
        .collect();
    let verifier = mac(&mac(&salted, "Server Key"), &message);
    (
        format!("{without_proof},p={}", STANDARD.encode(proof)),
        format!("v={}", STANDARD.encode(verifier)),
    )
}
