//! Draws the text of a CAPTCHA as distorted strokes, and encodes it as a greyscale PNG.

use std::f32::consts::TAU;
use std::io::Write as _;

use flate2::write::ZlibEncoder;
use flate2::{Compression, Crc};

pub const WIDTH: usize = 240;
pub const HEIGHT: usize = 80;

/// Characters that stay distinct when they are distorted. Each has strokes, which are separated by spaces. A stroke is a series
/// of points with one digit for x (0 to 6) and one for y (0 to 8, downwards).
#[rustfmt::skip]
pub const GLYPHS: [(char, &str); 20] = [
    ('A', "083068 1555"), ('C', "61402011030517284867"), ('E', "60000868 0444"), ('F', "600008 0444"),
    ('H', "0008 6068 0464"), ('K', "0008 6005 2468"), ('L', "101868"), ('M', "0800356068"),
    ('N', "08006860"), ('P', "08004061634404"), ('R', "08004061634404 3468"), ('T', "0060 3038"),
    ('U', "0006172848576660"), ('W', "0018335860"), ('X', "0068 6008"), ('Y', "003460 3438"),
    ('J', "2060 505647281706"), ('3', "01204061624424 446567482807"), ('4', "48400666"), ('7', "006028"),
];

type Point = (f32, f32);

/// A xorshift generator. Its seed is secret, and independent of the text.
struct Rng(u64);

impl Rng {
    fn between(&mut self, low: f32, high: f32) -> f32 {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        // The top 24 bits, which is the precision of an `f32`, give a fraction from 0 to 1.
        low + (high - low) * (self.0 >> 40) as f32 / (1 << 24) as f32
    }
}

struct Canvas {
    pixels: Vec<u8>,
    /// The phases of the waves that bend all strokes.
    phases: Point,
}

impl Canvas {
    fn line(&mut self, from: Point, to: Point, radius: f32) {
        let steps = (to.0 - from.0).hypot(to.1 - from.1).ceil().max(1.0);
        for step in 0..=steps as u32 {
            let share = step as f32 / steps;
            let (x, y) = (
                from.0 + (to.0 - from.0) * share,
                from.1 + (to.1 - from.1) * share,
            );
            let bent = (
                x + 2.0 * (y / 8.0 + self.phases.0).sin(),
                y + 3.5 * (x / 13.0 + self.phases.1).sin(),
            );
            self.dot(bent, radius);
        }
    }

    fn dot(&mut self, (x, y): Point, radius: f32) {
        // A negative float becomes 0.
        let around = |centre: f32, size: usize| {
            (centre - radius) as usize..((centre + radius + 2.0) as usize).min(size)
        };
        for row in around(y, HEIGHT) {
            for column in around(x, WIDTH) {
                let distance = (column as f32 - x).hypot(row as f32 - y);
                // 0 (black) inside the dot and 5 (white) outside, with a soft edge of one pixel.
                let grey = (distance - radius + 0.5).clamp(0.0, 1.0) * 5.0;
                let pixel = &mut self.pixels[row * WIDTH + column];
                // Six shades keep the file small.
                *pixel = (*pixel).min(grey as u8 * 51);
            }
        }
    }

    fn glyph(&mut self, strokes: &str, centre_x: f32, rng: &mut Rng) {
        let centre = (
            centre_x + rng.between(-2.0, 2.0),
            HEIGHT as f32 / 2.0 + rng.between(-8.0, 8.0),
        );
        let scale = (rng.between(3.3, 4.1), rng.between(4.6, 5.8));
        let (sin, cos) = rng.between(-0.22, 0.22).sin_cos();
        let radius = rng.between(1.7, 2.4);
        // Maps a point of the glyph to the canvas: scales and rotates it around the glyph's middle, which is (3, 4).
        let place = |digits: &[u8]| {
            let x = (f32::from(digits[0] - b'0') - 3.0) * scale.0;
            let y = (f32::from(digits[1] - b'0') - 4.0) * scale.1;
            (centre.0 + x * cos - y * sin, centre.1 + x * sin + y * cos)
        };
        for stroke in strokes.split(' ') {
            let points: Vec<Point> = stroke.as_bytes().chunks(2).map(place).collect();
            for pair in points.windows(2) {
                self.line(pair[0], pair[1], radius);
            }
        }
    }
}

/// The PNG image of these indexes into [`GLYPHS`].
pub fn draw(glyphs: &[usize], seed: u64) -> Vec<u8> {
    // The seed must not be 0, where xorshift would stay forever.
    let mut rng = Rng(seed | 1);
    let mut canvas = Canvas {
        pixels: vec![u8::MAX; WIDTH * HEIGHT],
        phases: (rng.between(0.0, TAU), rng.between(0.0, TAU)),
    };
    let (width, height) = (WIDTH as f32, HEIGHT as f32);
    let step = (width - 28.0) / glyphs.len() as f32;
    for (index, glyph) in glyphs.iter().enumerate() {
        canvas.glyph(
            GLYPHS[*glyph].1,
            14.0 + step * (index as f32 + 0.5),
            &mut rng,
        );
    }
    // These lines connect the characters, so that a program cannot cut the image at the gaps.
    for _ in 0..2 {
        let [left, middle, right] =
            [0.0, width / 2.0, width].map(|x| (x, rng.between(15.0, height - 15.0)));
        canvas.line(left, middle, 0.8);
        canvas.line(middle, right, 0.8);
    }
    for _ in 0..40 {
        canvas.dot(
            (rng.between(0.0, width), rng.between(0.0, height)),
            rng.between(0.8, 1.6),
        );
    }
    png(&canvas.pixels)
}

fn png(pixels: &[u8]) -> Vec<u8> {
    let mut rows = Vec::with_capacity(pixels.len() + HEIGHT);
    for row in pixels.chunks(WIDTH) {
        // Each row begins with its filter, which is none.
        rows.push(0);
        rows.extend_from_slice(row);
    }
    let mut zlib = ZlibEncoder::new(Vec::new(), Compression::default());
    let data = zlib.write_all(&rows).and_then(|()| zlib.finish());
    let data = data.expect("writing to memory does not fail");
    let mut header = [WIDTH as u32, HEIGHT as u32].map(u32::to_be_bytes).concat();
    // 8 bits of grey, not interlaced.
    header.extend([8, 0, 0, 0, 0]);
    let mut file = b"\x89PNG\r\n\x1a\n".to_vec();
    for (kind, content) in [(b"IHDR", header), (b"IDAT", data), (b"IEND", Vec::new())] {
        let mut crc = Crc::new();
        crc.update(kind);
        crc.update(&content);
        file.extend((content.len() as u32).to_be_bytes());
        file.extend_from_slice(kind);
        file.extend(content);
        file.extend(crc.sum().to_be_bytes());
    }
    file
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_glyph_fits_into_a_small_file() {
        for glyph in 0..GLYPHS.len() {
            let file = draw(&[glyph; 6], u64::MAX / (glyph as u64 + 1));
            assert!((1_000..6_000).contains(&file.len()), "{}", file.len());
        }
    }
}
