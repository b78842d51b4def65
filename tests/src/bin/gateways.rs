//! Tests chat through third-party gateways. See `gateways --help`.

use std::process::ExitCode;

use clap::Parser;
use eider_tests::gateways::{Options, run};
use eider_tests::harness::network::rerun_in_namespaces;

fn main() -> anyhow::Result<ExitCode> {
    let options = Options::parse();
    if let Some(status) = rerun_in_namespaces()? {
        return Ok(match status.success() {
            true => ExitCode::SUCCESS,
            false => ExitCode::FAILURE,
        });
    }
    tokio::runtime::Runtime::new()?.block_on(run(&options))?;
    Ok(ExitCode::SUCCESS)
}
