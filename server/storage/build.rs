//! Lists the files in `migrations/` for each engine's `migrate.rs`.

use std::path::PathBuf;
use std::{fs, io};

fn main() -> io::Result<()> {
    println!("cargo::rerun-if-changed=migrations");
    let out = std::env::var_os("OUT_DIR").map(PathBuf::from);
    let out = out.ok_or_else(|| io::Error::other("cargo sets OUT_DIR"))?;
    for engine in ["sqlite", "postgres"] {
        let list = format!("&{:?}", migrations(engine)?);
        fs::write(out.join(format!("{engine}_migrations.rs")), list)?;
    }
    Ok(())
}

/// The SQL of each migration, in order. Files are numbered without gaps, and `0034b_…` continues the migration `0034_…`.
fn migrations(engine: &str) -> io::Result<Vec<String>> {
    let mut names = Vec::new();
    for entry in fs::read_dir(format!("migrations/{engine}"))? {
        names.push(entry?.file_name().to_string_lossy().into_owned());
    }
    names.retain(|name| name.ends_with(".sql") && !name.starts_with('.'));
    names.sort();
    let mut all: Vec<String> = Vec::new();
    for name in names {
        let path = format!("migrations/{engine}/{name}");
        let sql = fs::read_to_string(&path)?;
        let next = format!("{:04}_", all.len() + 1);
        let continued = format!("{:04}b_", all.len());
        match all.last_mut() {
            Some(last) if name.starts_with(&continued) => last.push_str(&sql),
            _ if name.starts_with(&next) => all.push(sql),
            _ => return Err(io::Error::other(format!("{path} must start with {next}"))),
        }
    }
    Ok(all)
}
