//! Reading who is online.

use anyhow::Result;
use eider_tests::harness::Cluster;
use eider_tests::scripts::client::{Client, Transport};
use eider_tests::scripts::run::PASSWORD;
use serde_json::{Value, json};
use tokio::time::{Duration, sleep, timeout};

const REQUEST: &str = "user-presence?accounts=anna@localhost&accounts=nobody@localhost";

#[tokio::test]
async fn a_disconnected_phone_is_offline_on_every_member() -> Result<()> {
    let cluster = Cluster::start(2, "")?;
    let first = &cluster.members[0];
    first.add_accounts(&["anna".to_owned()], PASSWORD).await?;
    let token = first
        .token("app --scope sessions:read --host localhost")
        .await?;
    let mut anna = Client::log_in(Transport::Direct, first, ("anna", PASSWORD), "phone").await?;
    anna.enable_sm(true, true).await?;
    let expected = json!([
        { "account": "anna@localhost", "online": true, "last_seen": null },
        { "account": "nobody@localhost", "online": false, "last_seen": null },
    ]);
    for member in &cluster.members {
        assert_eq!(
            member.api(&token, REQUEST, Value::Null).await?.json()["result"],
            expected
        );
    }
    anna.cut();
    for member in &cluster.members {
        let offline = async {
            loop {
                let response = member.api(&token, REQUEST, Value::Null).await?.json();
                if response["result"][0]["online"] == false {
                    return anyhow::Ok(response);
                }
                sleep(Duration::from_millis(50)).await;
            }
        };
        let response = timeout(Duration::from_secs(60), offline).await??;
        assert!(response["result"][0]["last_seen"].is_string(), "{response}");
    }
    Ok(())
}
