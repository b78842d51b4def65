//! Tests federation between servers on this machine. See `federation --help`.

use std::process::ExitCode;

use clap::Parser;
use eider_tests::federation::{Options, run};
use eider_tests::harness::network::rerun_in_namespaces;

fn main() -> anyhow::Result<ExitCode> {
    let options = Options::parse();
    let passed = match rerun_in_namespaces()? {
        Some(status) => status.success(),
        None => tokio::runtime::Runtime::new()?.block_on(run(&options))?,
    };
    Ok(if passed {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    })
}
