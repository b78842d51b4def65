//! Runs the operator's `acme.dns_command`, which sets and removes DNS records for challenges.

use std::process::Stdio;
use std::time::Duration;

use eider_base::programs::{spawn, tail};
use tokio::process::Command;

/// Calls the command with these further arguments. Its output is the reason where it fails.
pub async fn call(command: &[String], more: &[&str], lasts: Duration) -> Result<(), String> {
    let [program, arguments @ ..] = command else {
        return Err("acme.dns_command is not set".to_owned());
    };
    let called = format!("{program} {}", more.join(" "));
    let (mut child, group) = spawn(
        Command::new(program)
            .args(arguments)
            .args(more)
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped()),
    )?;
    let (out, err) = (child.stdout.take(), child.stderr.take());
    let mut said = (Vec::new(), Vec::new());
    let ended = tokio::time::timeout(lasts, async {
        let reads = async { tokio::join!(tail(out, &mut said.0), tail(err, &mut said.1)) };
        let waits = async {
            let status = child.wait().await;
            // What it has left running would keep its output open.
            drop(group);
            status
        };
        tokio::join!(reads, waits).1
    });
    let how = match ended.await {
        Ok(Ok(status)) if status.success() => return Ok(()),
        Ok(Ok(status)) => format!("failed with {status}"),
        Ok(Err(error)) => error.to_string(),
        Err(_) => {
            let _ = child.wait().await;
            format!("timed out after {} s", lasts.as_secs())
        }
    };
    let said = [said.0, said.1].concat();
    let said = String::from_utf8_lossy(&said).trim().replace('\n', "; ");
    Err(if said.is_empty() {
        format!("{called} {how} and printed nothing")
    } else {
        format!("{called} {how}: {said}")
    })
}

#[cfg(test)]
mod tests {
    use rustix::process::Pid;

    use super::*;

    async fn shell(script: &str, lasts: Duration) -> Result<(), String> {
        let command = ["sh", "-c", script, "sh"].map(str::to_owned);
        call(
            &command,
            &["set", "_acme-challenge.a.example", "text"],
            lasts,
        )
        .await
    }

    #[tokio::test]
    async fn a_command_gets_the_record_and_its_output_is_told() {
        let long = Duration::from_secs(60);
        let right = "[ \"$*\" = 'set _acme-challenge.a.example text' ]";
        assert_eq!(shell(right, long).await, Ok(()));
        let error = shell("echo no such zone >&2; exit 3", long)
            .await
            .unwrap_err();
        assert!(error.contains("exit status: 3: no such zone"), "{error}");
        let none = call(&["/nowhere/dns".to_owned()], &[], long)
            .await
            .unwrap_err();
        assert!(none.contains("/nowhere/dns cannot be started"), "{none}");
    }

    #[tokio::test]
    async fn a_command_that_hangs_is_ended_with_its_children() {
        let script = "echo waits for the zone; sleep 1000 & echo $!; wait";
        let error = shell(script, Duration::from_millis(500)).await.unwrap_err();
        assert!(error.contains("timed out"), "{error}");
        assert!(error.contains("waits for the zone; "), "{error}");
        let child: i32 = error.rsplit("; ").next().unwrap().parse().unwrap();
        let child = Pid::from_raw(child).unwrap();
        // A zombie until the system has taken it away.
        while rustix::process::test_kill_process(child).is_ok() {
            let state = std::fs::read_to_string(format!("/proc/{child}/stat"));
            if state.is_ok_and(|state| state.contains(") Z ")) {
                break;
            }
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    }
}
