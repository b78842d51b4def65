//! `compare`: plays the harmless protocol scripts against a server of the user's; `docs/migrate/protocol-comparison.md` says how.

use clap::Parser;
use eider_tests::scripts::compare::{Options, run};
use std::process::ExitCode;

#[tokio::main]
async fn main() -> ExitCode {
    match run(&Options::parse()).await {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::FAILURE,
        Err(why) => {
            eprintln!("error: {why:#}");
            ExitCode::from(2)
        }
    }
}
