//! Finds the commit for `eider --version`.

use std::path::Path;
use std::process::Command;

fn main() {
    let version = env!("CARGO_PKG_VERSION");
    match commit() {
        Some(commit) => println!("cargo::rustc-env=LONG_VERSION={version} ({commit})"),
        None => println!("cargo::rustc-env=LONG_VERSION={version}"),
    }
}

/// The commit that is being built: `EIDER_COMMIT` if it is set (empty means none), otherwise the one that is checked out.
///
/// Whenever this script runs again, cargo recompiles and links this crate. Debug builds therefore ignore git,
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
