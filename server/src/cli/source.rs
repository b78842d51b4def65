//! `eider user test`: shows each step of one lookup in a host's account source.

use super::password::PasswordSource;
use super::request::ask;
use super::{Global, output};
use crate::admin::operations::sources::{UserTest, UserTested};
use crate::admin::protocol::{Failure, FailureKind};

/// Runs the test in the server, or in this process if the server is stopped.
///
/// # Errors
/// If the test does not pass.
pub async fn test(
    global: &Global,
    account: String,
    with_password: bool,
    from: &PasswordSource,
) -> Result<(), Failure> {
    let password = match with_password || from.password_file.is_some() {
        true => Some(from.read(&account)?),
        false => None,
    };
    // Without a server, the request is not dispatched.
    let account = crate::admin::address::normal_form(&account);
    let test = UserTest { account, password };
    let tested: UserTested = match ask(global, test.clone()).await {
        Err(failure) if failure.kind == FailureKind::NotRunning && !global.remote.is_set() => {
            let config = global.load()?;
            test.run_with(&config).await?
        }
        answer => answer?,
    };
    if global.json {
        output::json(&tested);
    } else {
        let conclusion = tested.passed.then_some(&tested.conclusion);
        tested.steps.iter().chain(conclusion).for_each(output::line);
    }
    match tested.passed {
        true => Ok(()),
        false => Err(Failure::new(FailureKind::Failed, tested.conclusion)),
    }
}
