//! Links and compresses the web clients in `web/`, and writes the table of files that `src/embedded.rs` includes.

#[path = "src/link.rs"]
mod link;
#[path = "src/scan.rs"]
mod scan;

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::fs;
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use flate2::Compression;
use flate2::write::GzEncoder;

use crate::link::version;

const WEB: &str = "../../web";
/// The endings of the files in `web/chat` that are served as they are.
const ASSETS: [&str; 5] = [".json", ".png", ".svg", "LICENSES", "worker.js"];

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
    files.insert("classic.html".to_owned(), files["index.html"].clone());
    let vendored = read_all(&web.join("client/vendor"), "client/vendor/")?;
    files.extend(
        vendored
            .into_iter()
            .filter(|(name, _)| name.ends_with("LICENSES")),
    );

    files.extend(link_page().map_err(io::Error::other)?);
    write_table(&files)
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

fn read_source(path: &str) -> Result<String, String> {
    fs::read_to_string(Path::new(WEB).join(path)).map_err(|error| format!("{path}: {error}"))
}

fn link_page() -> Result<Files, String> {
    let mut html = read_source("chat/index.html")?;
    let scripts = link::scripts("chat/main.js", &read_source)?;
    let styles = link::styles("chat/main.css", &read_source)?;

    let mut files = Files::new();
    if let Some((name, content)) = scripts.on_demand {
        files.insert(name, content.into_bytes());
    }
    let main = scan::compact(&scripts.main)?;
    for (name, content) in [("main.js", main), ("main.css", styles)] {
        let versioned = format!("\"{name}?v={}\"", version(content.as_bytes()));
        html = html.replace(&format!("\"{name}\""), &versioned);
        files.insert(name.to_owned(), content.into_bytes());
    }
    files.insert("index.html".to_owned(), html.into_bytes());
    Ok(files)
}

fn write_table(files: &Files) -> io::Result<()> {
    let out = std::env::var_os("OUT_DIR").map(PathBuf::from);
    let out = out.ok_or_else(|| io::Error::other("cargo sets OUT_DIR"))?;

    let mut table = String::from("&[\n");
    for (number, (name, content)) in files.iter().enumerate() {
        let packed = out.join(format!("{number}.gz"));
        let mut encoder = GzEncoder::new(fs::File::create(&packed)?, Compression::best());
        encoder.write_all(content)?;
        encoder.finish()?;

        let version = version(content);
        let line = writeln!(
            table,
            "File {{ name: {name:?}, version: {version:?}, gzipped: include_bytes!({packed:?}) }},"
        );
        line.map_err(io::Error::other)?;
    }
    table.push(']');
    fs::write(out.join("files.rs"), table)
}
