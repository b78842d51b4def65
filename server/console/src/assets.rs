//! Serves the style sheet, the script and the icons from the binary.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::sync::LazyLock;

use axum::Router;
use axum::http::header;
use axum::routing::get;

const SVG: &str = "image/svg+xml";
/// The name, media type and content of each file.
const FILES: [(&str, &str, &str); 4] = [
    (
        "console.css",
        "text/css; charset=utf-8",
        include_str!("assets/console.css"),
    ),
    (
        "console.js",
        "text/javascript; charset=utf-8",
        include_str!("assets/console.js"),
    ),
    ("icons.svg", SVG, include_str!("assets/icons.svg")),
    ("logo.svg", SVG, include_str!("assets/logo.svg")),
];

/// The query of each asset's URL. It changes with their content, so browsers may cache them across an upgrade.
pub fn version() -> &'static str {
    static VERSION: LazyLock<String> = LazyLock::new(|| {
        let mut hasher = DefaultHasher::new();
        FILES.hash(&mut hasher);
        format!("{:x}", hasher.finish())
    });
    &VERSION
}

/// The files under `/console/assets`. They need no login.
pub fn assets() -> Router {
    let mut router = Router::new();
    for (name, kind, content) in FILES {
        let headers = [
            (header::CONTENT_TYPE, kind),
            (header::CACHE_CONTROL, "max-age=86400"),
            (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        ];
        let serve = move || std::future::ready((headers.clone(), content));
        router = router.route(&format!("/console/assets/{name}"), get(serve));
    }
    router
}
