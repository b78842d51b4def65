//! Serves a web client at `/chat`: Eider's own, Converse.js, or the operator's.
//!
//! Only the binary depends on this crate, so that an edit in `web/` rebuilds little.

mod embedded;

use std::path::{Path, PathBuf};

use axum::Router;
use axum::body::Body;
use axum::extract::{Request, State};
use axum::http::{HeaderMap, HeaderValue, header};
use axum::response::{IntoResponse, Redirect, Response};
use axum::routing::get;
use eider_config::sources::SourceKind;
use eider_config::{Config, ConfigWatch, Feature, Host};
use eider_net::web::host_for;
use serde_json::json;
use tower::ServiceExt as _;
use tower_http::services::{ServeDir, ServeFile};

use self::embedded::{CLASSIC_PAGE, PAGE};

/// The files that are served from `web.omemo_directory`, as if they were beside Converse's own.
const OMEMO_FILES: [&str; 2] = ["libomemo.esm.min.js", "curve25519_compiled.wasm"];

/// The routes for `/chat` and everything below it. `/` redirects there.
pub fn routes(config: ConfigWatch) -> Router {
    Router::new()
        .route("/", get(|| async { Redirect::temporary("chat/") }))
        // The redirect is relative, because a proxy may serve the page below another path.
        .route("/chat", get(|| async { Redirect::temporary("chat/") }))
        .route("/chat/", get(page))
        .route("/chat/server.json", get(server))
        // A service worker normally takes what other apps share. Without it, the page asks the user to share again.
        .route(
            "/chat/share",
            get(page).post(|| async { Redirect::to("./#share") }),
        )
        .route("/chat/{*file}", get(page))
        .with_state(config)
}

/// The server settings that the web client needs.
async fn server(State(config): State<ConfigWatch>, headers: HeaderMap) -> impl IntoResponse {
    let config = config.borrow().clone();
    let host = host_for(&config, &headers);
    let registration = |host: &Host| host.registration && host.has(Feature::Registration);
    let omemo = match &config.web.omemo_directory {
        Some(directory) => has_omemo(directory).await,
        None => false,
    };
    let provider_host = host.filter(|host| host.source.kind == Some(SourceKind::Oidc));
    let sign_in = provider_host.map(|host| {
        let authority = config.web_authority(&host.name);
        format!(
            "https://{authority}/account?sign_in={}&then=chat",
            host.name
        )
    });
    let uploads = Vec::from_iter(host.map(|host| upload_origin(&config, host)));
    let settings = json!({
        "uploads": uploads,
        "sign_in": sign_in,
        "omemo": omemo,
        "encryption": host.is_some_and(|host| config.chat_encrypts(host)),
        "calls": host.is_some_and(|host| config.chat_has_calls(host)),
        "keeps_deleted": host.is_some_and(|host| config.keeps_deleted_text(host)),
        "any_keeps_deleted": config.hosts.iter().any(|host| config.keeps_deleted_text(host)),
        "keeps_remote_groups": config.hosts.iter().any(Host::archives_everything),
        "domain": host.map(|host| &host.name),
        "registration": config.registration.enabled && host.is_some_and(registration),
    });
    (
        [(header::CONTENT_TYPE, "application/json")],
        settings.to_string(),
    )
}

/// The origin of the host's uploads, from which the page loads pictures without asking.
fn upload_origin(config: &Config, host: &Host) -> String {
    match &host.upload_address {
        Some(url) => Vec::from_iter(url.split('/').take(3)).join("/"),
        None => format!("https://{}", config.web_authority(&host.name)),
    }
}

/// Whether the files for OMEMO are readable. If not, the client runs without it, instead of failing to load.
async fn has_omemo(directory: &Path) -> bool {
    for name in OMEMO_FILES {
        let path = directory.join(name);
        if let Err(error) = tokio::fs::File::open(&path).await {
            let path = path.display();
            tracing::warn!(
                "the web client runs without OMEMO: cannot read {path} (web.omemo_directory): {error}"
            );
            return false;
        }
    }
    true
}

async fn page(State(config): State<ConfigWatch>, request: Request) -> Response {
    let config = config.borrow().clone();
    let requested = request.uri().path().strip_prefix("/chat/converse/");
    let omemo = OMEMO_FILES
        .into_iter()
        .find(|name| Some(*name) == requested);
    let omemo = config.web.omemo_directory.as_ref().zip(omemo);
    let mut response = match (&config.web.chat_directory, omemo) {
        (Some(directory), _) => serve_from_directory(directory.clone(), request).await,
        (None, Some((directory, name))) => {
            let served = ServeFile::new(directory.join(name)).oneshot(request).await;
            served.map_or_else(|never| match never {}, |file| file.map(Body::new))
        }
        (None, None) => serve_embedded(&config, &request),
    };
    let headers = response.headers_mut();
    headers.insert(
        header::X_CONTENT_TYPE_OPTIONS,
        HeaderValue::from_static("nosniff"),
    );
    // Browsers must revalidate, so that they notice an upgrade.
    headers
        .entry(header::CACHE_CONTROL)
        .or_insert(HeaderValue::from_static("no-cache"));
    response
}

async fn serve_from_directory(directory: PathBuf, mut request: Request) -> Response {
    let subpath = request.uri().path().strip_prefix("/chat");
    if let Some(Ok(uri)) = subpath.map(str::parse) {
        *request.uri_mut() = uri;
    }
    let served = ServeDir::new(directory).oneshot(request).await;
    served.map_or_else(|never| match never {}, |file| file.map(Body::new))
}

fn serve_embedded(config: &Config, request: &Request) -> Response {
    let is_classic = config.needs_converse(host_for(config, request.headers()));
    let name = match request
        .uri()
        .path()
        .strip_prefix("/chat/")
        .unwrap_or_default()
    {
        "" | PAGE if !is_classic => PAGE,
        "" | PAGE | "classic" => CLASSIC_PAGE,
        // Converse cannot receive what other apps share, so its manifest does not offer that.
        "manifest.json" if is_classic => "classic-manifest.json",
        name => name,
    };
    embedded::serve(name, request)
}
