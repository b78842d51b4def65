//! `eider user test` and `eider user rebind`, the commands for a host's external account source, such as an LDAP directory.

use eider_admin::operations::rebind::UserRebind;
use eider_admin::operations::sources::{UserTest, UserTested};
use eider_admin::protocol::{Failure, FailureKind};

use crate::password::PasswordSource;
use crate::request::ask;
use crate::{Global, output};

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
    let password = if with_password || from.password_file.is_some() {
        Some(from.read(&account)?)
    } else {
        None
    };
    // The dispatcher normally normalises addresses, but it is not used when the server is stopped.
    let account = eider_admin::address::normal_form(&account);
    let test = UserTest { account, password };
    let tested: UserTested = match ask(global, test.clone()).await {
        Err(failure) if failure.kind == FailureKind::NotRunning && !global.remote.is_set() => {
            let config = global.load()?;
            test.run_with(&config, None).await?
        }
        answer => answer?,
    };
    if global.json {
        output::json(&tested);
    } else {
        let conclusion = tested.passed.then_some(&tested.conclusion);
        tested.steps.iter().chain(conclusion).for_each(output::line);
    }
    if tested.passed {
        Ok(())
    } else {
        Err(Failure::new(FailureKind::Failed, tested.conclusion))
    }
}

/// Links an account, or all accounts of a host, to the entry that now has the same name in the account source.
///
/// # Errors
/// If the source fails, or does not have the account's name.
pub async fn rebind(
    global: &Global,
    target: String,
    include_disabled: bool,
) -> Result<(), Failure> {
    let include_disabled = include_disabled.then_some(true);
    let counts = ask(
        global,
        UserRebind {
            target,
            include_disabled,
        },
    )
    .await?;
    if global.json {
        output::json(&counts);
        return Ok(());
    }
    output::line(format_args!("accounts rebound: {}", counts.rebound));
    for (count, what) in [
        (counts.unchanged, "already up to date"),
        (counts.absent, "not in the source"),
        (
            counts.disabled,
            "disabled, and skipped without --include-disabled",
        ),
    ] {
        if count > 0 {
            output::line(format_args!("{what}: {count}"));
        }
    }
    Ok(())
}
