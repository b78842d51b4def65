//! The model of who may see what, with fixed seeds. `target/debug/visibility` runs it with new ones.
//!
//! After each step of a life, what its six people can read is compared with the model.

use anyhow::Result;
use clap::Parser as _;
use eider_tests::harness::is_long;
use eider_tests::visibility::{Options, run};

/// The first three lives take every kind of step between them.
#[tokio::test(flavor = "multi_thread")]
async fn everybody_sees_what_the_model_allows() -> Result<()> {
    let lives = if is_long() { "--lives=30" } else { "--lives=3" };
    let arguments = ["visibility", "--seed=27", "--steps=39", lives];
    run(Options::try_parse_from(arguments)?).await
}

/// Three lives meet few of the combinations of a grant and a lost right. These two have no messages, and so take only seconds.
#[tokio::test(flavor = "multi_thread")]
async fn nobody_keeps_a_lost_right() -> Result<()> {
    let kinds = "--only=equip,delegate,promote,inviting,password,revoke,disable,remove,reuse,login";
    let lives = if is_long() { "--lives=20" } else { "--lives=2" };
    let arguments = ["visibility", "--seed=1", "--steps=24", kinds, lives];
    run(Options::try_parse_from(arguments)?).await
}
