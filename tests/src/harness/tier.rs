//! Keeps tests that need additional programs out of the first tier, also on machines that have those programs.

use std::ffi::OsStr;
use std::process::Command;

/// Panics if `tests/run` has started this test in its first tier, which cannot rely on `requirement`.
pub fn refuse_in_first_tier(requirement: &str) {
    assert!(
        std::env::var_os("EIDER_TESTS_FIRST_TIER").is_none(),
        "this test needs {requirement}, so it cannot be in the first tier: exclude it in tests/first-tier"
    );
}

/// A command for a program that a machine with only Rust, git, a C compiler and Python lacks, or cannot always run.
pub fn external(program: impl AsRef<OsStr>) -> Command {
    refuse_in_first_tier(&program.as_ref().to_string_lossy());
    Command::new(program)
}
