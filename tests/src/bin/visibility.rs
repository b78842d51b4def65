//! `visibility`: plays random lives against Eider, and checks who sees what; `visibility --help` lists the options.

use clap::Parser;
use eider_tests::visibility::{Options, run};

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    run(Options::parse()).await
}
