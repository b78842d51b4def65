//! Paths that tests need: binaries, the repository and temporary directories.

use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use anyhow::{Context, Result, ensure};

use super::postgres::new_directory;
use super::refuse_in_first_tier;

/// The `eider` binary that a command line has named.
pub static NAMED: OnceLock<PathBuf> = OnceLock::new();

/// The `eider` binary under test: as named, else the one that was built with these tests.
pub fn eider() -> Result<PathBuf> {
    if let Some(path) = NAMED.get() {
        return Ok(path.clone());
    }
    if let Some(path) = std::env::var_os("EIDER_BINARY") {
        return Ok(path.into());
    }
    let own = std::env::current_exe()?;
    let target = own.ancestors().find(|dir| dir.join("eider").is_file());
    let found = target.context("no eider binary: cargo test --workspace --no-run makes it")?;
    Ok(found.join("eider"))
}

/// The older `eider` binary for mixed-version tests. Every second member of a cluster starts with it.
pub fn older_binary() -> Option<PathBuf> {
    std::env::var_os("EIDER_OLDER").map(PathBuf::from)
}

/// The older binary, or the one under test.
pub fn program(is_older: bool) -> Result<PathBuf> {
    older_binary().filter(|_| is_older).map_or_else(eider, Ok)
}

/// The repository's root.
pub fn repository() -> &'static Path {
    let own = Path::new(env!("CARGO_MANIFEST_DIR"));
    own.parent()
        .expect("the tests are a directory of the repository")
}

/// A new empty directory.
pub fn temporary_directory() -> Result<PathBuf> {
    Ok(new_directory(&std::env::temp_dir(), "eider-test")?)
}

/// Whether `EIDER_TESTS_LONG=1` selects the long forms of the tests, which have more rounds and combinations.
pub fn is_long() -> bool {
    std::env::var_os("EIDER_TESTS_LONG").is_some_and(|value| value == "1")
}

/// Fails unless this process runs as root. A test that calls it has a name ending in `_as_root`, by which `tests/run`
/// skips it for other users.
pub fn require_root(reason: &str) -> Result<()> {
    refuse_in_first_tier("root");
    ensure!(
        rustix::process::geteuid().is_root(),
        "this test needs root for {reason}: run it as root, or pass `--skip _as_root`"
    );
    Ok(())
}
