//! Compresses the web clients in `web/`, and writes the table of files that `src/embedded.rs` includes.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::fs;
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use flate2::write::GzEncoder;
use flate2::{Compression, Crc};

const WEB: &str = "../../web";
/// The endings of the files in `web/chat` that are served as they are.
const ASSETS: [&str; 5] = [".json", ".png", ".svg", "LICENSES", "worker.js"];
/// The beginnings of the paths in `web/client/src` that Converse's plugins import.
const SHARED_MODULES: [&str; 4] = ["metadata/", "errors.js", "platform.js", "protocol/ns.js"];
const PAGE: &str = "index.html";
/// The page's script and style sheet, whose URLs are released. They get a checksum as a query instead of a hash in the name.
const ENTRY_POINTS: [&str; 2] = ["main.js", "main.css"];

/// The content of each file, by its path below `/chat/`.
type Files = BTreeMap<String, Vec<u8>>;

fn main() -> io::Result<()> {
    for directory in ["chat", "client", "converse"] {
        println!("cargo::rerun-if-changed={WEB}/{directory}");
    }

    let web = Path::new(WEB);
    let mut files = read_all(&web.join("chat"), "")?;
    files.retain(|name, _| ASSETS.iter().any(|ending| name.ends_with(ending)));
    files.extend(read_all(&web.join("converse"), "")?);
    files.retain(|name, _| !name.ends_with(".md"));
    files.insert("classic.html".to_owned(), files[PAGE].clone());
    for (name, content) in read_all(&web.join("client/src"), "")? {
        if SHARED_MODULES.iter().any(|start| name.starts_with(start)) {
            files.insert(format!("client/src/{name}"), content);
        }
    }
    let vendored = read_all(&web.join("client/vendor"), "client/vendor/")?;
    files.extend(
        vendored
            .into_iter()
            .filter(|(name, _)| name.ends_with("LICENSES")),
    );

    // `web/bundle/build` writes this directory. It is committed, so that this build needs no Node.js.
    let mut bundle = read_all(&web.join("chat/dist"), "")?;
    add_versions(&mut bundle)?;
    let mut hashed: Vec<String> = bundle.keys().cloned().collect();
    hashed.retain(|name| name != PAGE && !ENTRY_POINTS.contains(&name.as_str()));
    files.extend(bundle);
    write_table(&files, &hashed)
}

fn read_all(directory: &Path, prefix: &str) -> io::Result<Files> {
    let mut files = Files::new();
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        let path = entry.path();
        let name = format!("{prefix}{}", entry.file_name().display());

        if path.is_dir() {
            files.extend(read_all(&path, &format!("{name}/"))?);
        } else {
            files.insert(name, fs::read(path)?);
        }
    }
    Ok(files)
}

/// A checksum of a file's content.
fn version(content: &[u8]) -> String {
    let mut checksum = Crc::new();
    checksum.update(content);
    format!("{:08x}{:08x}", checksum.sum(), content.len())
}

/// Adds each entry point's version to its URL in the page, so that browsers may cache it.
fn add_versions(bundle: &mut Files) -> io::Result<()> {
    let mut html = String::from_utf8(bundle[PAGE].clone()).map_err(io::Error::other)?;
    for name in ENTRY_POINTS {
        let versioned = format!("\"{name}?v={}\"", version(&bundle[name]));
        html = html.replace(&format!("\"{name}\""), &versioned);
    }
    bundle.insert(PAGE.to_owned(), html.into_bytes());
    Ok(())
}

fn write_table(files: &Files, hashed: &[String]) -> io::Result<()> {
    let out = std::env::var_os("OUT_DIR").map(PathBuf::from);
    let out = out.ok_or_else(|| io::Error::other("cargo sets OUT_DIR"))?;

    let mut table = String::from("&[\n");
    for (number, (name, content)) in files.iter().enumerate() {
        let packed = out.join(format!("{number}.gz"));
        let mut encoder = GzEncoder::new(fs::File::create(&packed)?, Compression::best());
        encoder.write_all(content)?;
        encoder.finish()?;

        let version = version(content);
        let is_hashed = hashed.contains(name);
        let line = writeln!(
            table,
            "File {{ name: {name:?}, version: {version:?}, is_hashed: {is_hashed}, gzipped: include_bytes!({packed:?}) }},"
        );
        line.map_err(io::Error::other)?;
    }
    table.push(']');
    fs::write(out.join("files.rs"), table)
}
