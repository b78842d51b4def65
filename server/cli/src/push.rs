//! `eider push`: tests the push notifications of an account (XEP-0357).

use clap::Subcommand;
use eider_admin::operations::devices::{PushSendTest, PushTest};
use eider_admin::protocol::{Failure, FailureKind};

use crate::request::ask;
use crate::{Global, output};

/// Test push notifications
#[derive(Debug, Subcommand)]
pub enum Push {
    /// Send a notification to each registered device of an account, and show what its app server answered
    Test {
        /// The account, for example anna@example.org
        account: String,
    },
}

/// Runs the subcommand.
///
/// # Errors
/// Fails if the request fails, or if an app server did not accept its notification.
pub async fn run(global: &Global, command: Push) -> Result<(), Failure> {
    let Push::Test { account } = command;
    let tests: Vec<PushTest> = ask(global, PushSendTest { account }).await?;
    if global.json {
        tests.iter().for_each(output::json);
    } else {
        let rows: Vec<_> = tests.iter().map(row).collect();
        let head = [
            "resource",
            "app server",
            "encrypted",
            "answer",
            "registered",
        ];
        output::table(&head, &rows, "no device has enabled push notifications");
    }
    match tests.iter().filter(|test| test.error.is_some()).count() {
        0 => Ok(()),
        failed => {
            let what = format!(
                "{failed} of {} notifications were not accepted",
                tests.len()
            );
            let hint =
                "if an app server was not reached, run eider federation test with its domain";
            Err(Failure::new(FailureKind::Failed, what).hint(hint))
        }
    }
}

fn row(test: &PushTest) -> Vec<String> {
    let answer = match &test.error {
        // The text comes from the app server.
        Some(error) => format!("{}: {}", test.outcome, error.replace(char::is_control, " ")),
        None => test.outcome.clone(),
    };
    vec![
        test.resource.clone(),
        test.app_server.clone(),
        if test.encrypted { "yes" } else { "no" }.to_owned(),
        answer,
        test.registered.clone(),
    ]
}
