//! RFC 8555 §8.4: the `dns-01` challenge. Its TXT record is set by the operator's command, or through Route 53.

use std::time::Duration;

use aws_lc_rs::digest;
use base64::Engine as _;
use base64::prelude::BASE64_URL_SAFE_NO_PAD as BASE64_URL;
use eider_aws::route53;
use eider_aws::route53::Change;
use eider_config::Acme;
use tokio::time::{sleep, timeout};

use super::client::Refusal;
use super::dns_command;
use super::orders::Answer;

/// The timeout for a change, which must propagate to all name servers.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(5 * 60);

/// The delays before a failed change is retried. DNS APIs throttle often, and a final failure leaves the name out of the
/// certificate.
const RETRY_PAUSES: [Duration; 2] = [Duration::from_secs(1), Duration::from_secs(3)];

/// Sets or removes the record of each name.
pub async fn change(config: &Acme, change: Change, answers: &[Answer]) -> Result<(), Refusal> {
    for answer in answers {
        let record = format!("_acme-challenge.{}", answer.name);
        let text = BASE64_URL.encode(digest::digest(&digest::SHA256, answer.text.as_bytes()));
        let mut changed = attempt(config, change, &record, &text).await;
        // A removal is not retried, because a leftover record is harmless.
        for pause in RETRY_PAUSES.into_iter().filter(|_| change == Change::Set) {
            let Err(error) = &changed else { break };
            tracing::info!(
                record,
                "setting the DNS record failed and is retried: {error}"
            );
            sleep(pause).await;
            changed = attempt(config, change, &record, &text).await;
        }
        changed.map_err(|error| Refusal {
            names: vec![(answer.name.clone(), error.clone())],
            ..Refusal::other(error)
        })?;
    }
    Ok(())
}

async fn attempt(config: &Acme, change: Change, record: &str, text: &str) -> Result<(), String> {
    match config.zone_of(record) {
        Some(zone) => {
            let changed =
                timeout(CHANGE_TIMEOUT, route53::change(zone, change, record, text)).await;
            changed.unwrap_or_else(|_| Err(format!("timeout after {} s", CHANGE_TIMEOUT.as_secs())))
        }
        None => {
            let word = match change {
                Change::Set => "set",
                Change::Remove => "remove",
            };
            dns_command::call(&config.dns_command, &[word, record, text], CHANGE_TIMEOUT).await
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_change_that_fails_once_is_retried() {
        let mark = std::env::temp_dir().join(format!("eider-dns-retry-{}", std::process::id()));
        let script = r#"[ -e "$0" ] || { touch "$0"; exit 1; }"#;
        let config = Acme {
            dns_command: ["sh", "-c", script, &mark.to_string_lossy()]
                .map(str::to_owned)
                .into(),
            ..Acme::default()
        };
        let answer = Answer {
            name: "a.example".to_owned(),
            token: String::new(),
            text: String::new(),
        };
        change(&config, Change::Set, &[answer]).await.unwrap();
        std::fs::remove_file(mark).unwrap();
    }
}
