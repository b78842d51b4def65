//! The document around each page, its security headers, and the elements that both pages use.

use std::fmt::{Display, Write as _};
use std::sync::LazyLock;

use aws_lc_rs::digest::{SHA256, digest};
use axum::http::{HeaderValue, StatusCode, header};
use axum::response::{IntoResponse as _, Response};
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use eider_config::Config;
use eider_storage::Timestamp;
use eider_xmpp::datetime;
use qrcode::{Color, QrCode};

use crate::html::{Html, html};
use crate::language::Texts;

const STYLE: &str = include_str!("style.css");
/// The blank margin that scanners need around a QR code, in modules.
const QUIET_ZONE: usize = 4;

/// Allows the inline style sheet, the empty icon and the pages' own forms, and nothing else.
static POLICY: LazyLock<HeaderValue> = LazyLock::new(|| {
    let hash = BASE64_STANDARD.encode(digest(&SHA256, STYLE.as_bytes()));
    let policy = format!(
        "default-src 'none'; style-src 'sha256-{hash}'; img-src data:; form-action 'self'; base-uri 'none'; \
         frame-ancestors 'none'"
    );
    HeaderValue::try_from(policy).expect("the policy is ASCII")
});

/// Why a request failed, in the visitor's language.
pub struct Problem {
    pub status: StatusCode,
    text: String,
}

impl Problem {
    pub fn new(status: StatusCode, text: impl AsRef<str>) -> Problem {
        let text = text.as_ref().to_owned();
        Problem { status, text }
    }

    /// A mistake in the form, which the visitor can correct.
    pub fn input(text: impl AsRef<str>) -> Problem {
        Problem::new(StatusCode::UNPROCESSABLE_ENTITY, text)
    }

    /// A failure of the database or of another member. The visitor does not see the cause, so it is logged.
    pub fn unavailable(texts: &Texts, error: &dyn Display) -> Problem {
        tracing::warn!(%error, "cannot answer a request for the invitation page or the account page");
        Problem::new(StatusCode::SERVICE_UNAVAILABLE, &texts.unavailable)
    }
}

/// A whole page. A problem is shown below the heading, and sets the status.
pub fn page(
    texts: &Texts,
    title: impl AsRef<str>,
    problem: Option<Problem>,
    body: Html,
) -> Response {
    let status = problem.as_ref().map_or(StatusCode::OK, |one| one.status);
    let alert = problem.map(|one| {
        html!(
            "<p class='problem' role='alert'>{text}</p>",
            text = one.text
        )
    });
    // The referrer policy is repeated here, because `web.headers` or a proxy may replace the header.
    let document = html!(
        "<!DOCTYPE html>\n<html lang='{language}'><head><meta charset='utf-8'>\
         <meta name='viewport' content='width=device-width, initial-scale=1'><meta name='referrer' content='no-referrer'>\
         <title>{title}</title><link rel='icon' href='data:,'><style>{style}</style></head>\
         <body><main><h1>{title}</h1>{alert}{body}</main></body></html>\n",
        language = texts.language,
        title = title.as_ref(),
        style = Html(STYLE.to_owned()),
        alert = alert.unwrap_or_default(),
        body = body,
    );
    let about = [
        (header::CONTENT_TYPE, "text/html; charset=utf-8"),
        (header::CONTENT_LANGUAGE, texts.language),
    ];
    (status, about, document.0).into_response()
}

/// Adds the headers that keep tokens out of caches, search engines, other sites and other windows, including those of `/chat`.
pub async fn protect(mut response: Response) -> Response {
    let headers = response.headers_mut();
    headers.insert(header::CONTENT_SECURITY_POLICY, POLICY.clone());
    for (name, value) in [
        ("cache-control", "no-store"),
        ("cross-origin-opener-policy", "same-origin"),
        ("referrer-policy", "no-referrer"),
        ("x-content-type-options", "nosniff"),
        ("x-robots-tag", "noindex"),
    ] {
        headers.insert(name, HeaderValue::from_static(value));
    }
    response
}

/// Sets a cookie whose value is Base64 or a number, or deletes it if `seconds` is 0.
pub fn with_cookie(mut response: Response, name: &str, value: &str, seconds: u32) -> Response {
    let cookie =
        format!("{name}={value}; Max-Age={seconds}; Path=/; Secure; HttpOnly; SameSite=Lax");
    let cookie = HeaderValue::try_from(cookie).expect("the value is ASCII");
    response.headers_mut().append(header::SET_COOKIE, cookie);
    response
}

/// A box with a heading.
pub fn section(heading: impl AsRef<str>, body: Html) -> Html {
    html!(
        "<section><h2>{heading}</h2>{body}</section>",
        heading = heading.as_ref(),
        body = body,
    )
}

/// The fields for choosing a password.
pub fn new_password_fields(texts: &Texts, config: &Config) -> Html {
    let minimum = config.registration.password_min_characters;
    html!(
        "<label>{new} <small>{hint}</small>\
         <input type='password' name='new_password' autocomplete='new-password' minlength='{minimum}' required></label>\
         <label>{repeat}<input type='password' name='repeat_password' autocomplete='new-password' required></label>",
        new = texts.new_password,
        hint = texts.password_hint.with("number", minimum),
        minimum = minimum.to_string(),
        repeat = texts.repeat_password,
    )
}

/// A time such as `2026-03-01 17:30 UTC`. Without JavaScript, the visitor's time zone is unknown.
pub fn time(at: Timestamp) -> String {
    let full = datetime::format_seconds(at.0);
    let minutes = full.rsplit_once(':').map_or("", |(minutes, _)| minutes);
    format!("{}\u{a0}UTC", minutes.replace('T', " "))
}

/// A QR code as SVG. It is black on white in dark mode too, because not all scanners read inverted codes.
pub fn qr_code(label: impl AsRef<str>, link: &str) -> Html {
    // A link is far shorter than the capacity of a QR code.
    let Ok(code) = QrCode::new(link) else {
        return Html::default();
    };
    let (width, mut path) = (code.width(), String::new());
    for (at, color) in code.to_colors().into_iter().enumerate() {
        if color == Color::Dark {
            let (x, y) = (at % width + QUIET_ZONE, at / width + QUIET_ZONE);
            let _ = write!(path, "M{x} {y}h1v1h-1z");
        }
    }
    html!(
        "<svg xmlns='http://www.w3.org/2000/svg' class='qr' role='img' aria-label='{label}' viewBox='0 0 {size} {size}' \
         shape-rendering='crispEdges'><rect width='{size}' height='{size}' fill='#fff'/><path d='{path}' fill='#000'/></svg>",
        label = label.as_ref(),
        size = (width + 2 * QUIET_ZONE).to_string(),
        path = path,
    )
}
