//! Draws a link as a QR code.

use std::fmt::Write as _;

use askama::Template;
use qrcode::{Color, QrCode};

/// The blank margin that scanners need around a QR code, in modules.
const QUIET_ZONE: usize = 4;

/// A QR code. The default value draws nothing.
#[derive(Clone, Default, Template)]
#[template(path = "console/qr.html")]
pub struct Qr {
    /// The dark modules, as an SVG path.
    modules: String,
    size: usize,
}

impl Qr {
    pub fn new(link: &str) -> Self {
        let Ok(code) = QrCode::new(link) else {
            return Self::default();
        };
        let mut modules = String::new();
        for (y, row) in (QUIET_ZONE..).zip(code.to_colors().chunks(code.width())) {
            let mut x = QUIET_ZONE;
            for run in row.chunk_by(|left, right| left == right) {
                if run[0] == Color::Dark {
                    let _ = write!(modules, "M{x} {y}h{}v1H{x}z", run.len());
                }
                x += run.len();
            }
        }
        Self {
            modules,
            size: code.width() + 2 * QUIET_ZONE,
        }
    }
}
