//! Compresses the web client in `web/`, which is embedded in the binary, and finds the commit for `eider --version`.

use std::fmt::Write as _;
use std::fs;
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::process::Command;

use flate2::Compression;
use flate2::write::GzEncoder;

fn main() -> io::Result<()> {
    let version = env!("CARGO_PKG_VERSION");
    match commit() {
        Some(commit) => println!("cargo::rustc-env=LONG_VERSION={version} ({commit})"),
        None => println!("cargo::rustc-env=LONG_VERSION={version}"),
    }
    compress_web_client()
}

/// The commit that is being built: `EIDER_COMMIT` if it is set (empty means none), otherwise the one that is checked out.
///
/// Whenever this script runs again, cargo recompiles the whole crate, which takes minutes. Debug builds therefore ignore git,
/// so that a commit does not cause a rebuild during development.
fn commit() -> Option<String> {
    println!("cargo::rerun-if-env-changed=EIDER_COMMIT");
    if let Ok(commit) = std::env::var("EIDER_COMMIT") {
        return commit.split_whitespace().next().map(str::to_owned);
    }
    // `release` also stands for the profiles that inherit from it, such as `dist`.
    let is_release = std::env::var("PROFILE").is_ok_and(|profile| profile == "release");
    // Without this test, sources that were unpacked inside another repository would get that repository's commit.
    // In a linked work tree, `.git` is a file.
    if !is_release || !Path::new("../.git").exists() {
        return None;
    }
    let commit = git(&["rev-parse", "--short=12", "HEAD"])?;
    // A checkout changes `HEAD`, and a commit changes the branch's file. A packed branch has no file yet, but the reflog
    // changes too. Repositories in the reftable format keep all of this in one directory.
    let branch = git(&["symbolic-ref", "--quiet", "HEAD"]);
    let names = ["HEAD", "logs/HEAD", "reftable"];
    for name in names.into_iter().chain(branch.as_deref()) {
        let path = git(&["rev-parse", "--git-path", name]);
        // Cargo would treat a missing file as changed on every build.
        if let Some(path) = path.filter(|path| Path::new(path).exists()) {
            println!("cargo::rerun-if-changed={path}");
        }
    }
    Some(commit)
}

/// The output of a git command, or `None` if git is not installed or fails.
fn git(arguments: &[&str]) -> Option<String> {
    let output = Command::new("git").args(arguments).output().ok()?;
    let text = String::from_utf8(output.stdout).ok()?;
    output.status.success().then(|| text.trim().to_owned())
}

fn compress_web_client() -> io::Result<()> {
    println!("cargo::rerun-if-changed=web");
    let out = std::env::var_os("OUT_DIR").map(PathBuf::from);
    let out = out.ok_or_else(|| io::Error::other("cargo sets OUT_DIR"))?;
    let mut files = Vec::new();
    list(Path::new("web"), &mut files)?;
    // Sorted as strings, because that is how the server searches the table.
    files.sort_by(|one, other| one.as_os_str().cmp(other.as_os_str()));
    let mut table = String::from("&[\n");
    for (number, file) in files.iter().enumerate() {
        let packed = out.join(format!("{number}.gz"));
        let mut encoder = GzEncoder::new(fs::File::create(&packed)?, Compression::best());
        encoder.write_all(&fs::read(file)?)?;
        encoder.finish()?;
        let name = file.strip_prefix("web").map_err(io::Error::other)?;
        let line = writeln!(table, "({name:?}, include_bytes!({packed:?})),");
        line.map_err(io::Error::other)?;
    }
    table.push(']');
    fs::write(out.join("web.rs"), table)
}

fn list(directory: &Path, files: &mut Vec<PathBuf>) -> io::Result<()> {
    for entry in fs::read_dir(directory)? {
        let path = entry?.path();
        match path.is_dir() {
            true => list(&path, files)?,
            false => files.push(path),
        }
    }
    Ok(())
}
