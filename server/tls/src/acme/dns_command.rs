//! Runs the operator's `acme.dns_command`, which sets and removes DNS records for challenges.

use std::process::Stdio;
use std::time::Duration;

use eider_base::programs::{spawn, tail};
use tokio::process::Command;

/// Runs the command with additional arguments. If it fails, the error includes the end of its output.
pub async fn call(
    command: &[String],
    extra_arguments: &[&str],
    time_limit: Duration,
) -> Result<(), String> {
    let [program, arguments @ ..] = command else {
        return Err("acme.dns_command is not set".to_owned());
    };
    let command_line = format!("{program} {}", extra_arguments.join(" "));
    let (mut child, group) = spawn(
        Command::new(program)
            .args(arguments)
            .args(extra_arguments)
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped()),
    )?;
    let (out, err) = (child.stdout.take(), child.stderr.take());
    let mut output = (Vec::new(), Vec::new());
    let ended = tokio::time::timeout(time_limit, async {
        let reads = async { tokio::join!(tail(out, &mut output.0), tail(err, &mut output.1)) };
        let waits = async {
            let status = child.wait().await;
            // Kill any child processes that the command has left, because they would keep its output pipes open.
            drop(group);
            status
        };
        tokio::join!(reads, waits).1
    });
    let failure = match ended.await {
        Ok(Ok(status)) if status.success() => return Ok(()),
        Ok(Ok(status)) => format!("failed with {status}"),
        Ok(Err(error)) => error.to_string(),
        Err(_) => {
            let _ = child.wait().await;
            format!("timed out after {} s", time_limit.as_secs())
        }
    };
    let output = [output.0, output.1].concat();
    let output = String::from_utf8_lossy(&output).trim().replace('\n', "; ");
    Err(if output.is_empty() {
        format!("{command_line} {failure} and printed nothing")
    } else {
        format!("{command_line} {failure}: {output}")
    })
}

#[cfg(test)]
mod tests {
    use rustix::process::Pid;

    use super::*;

    async fn shell(script: &str, time_limit: Duration) -> Result<(), String> {
        let command = ["sh", "-c", script, "sh"].map(str::to_owned);
        call(
            &command,
            &["set", "_acme-challenge.a.example", "text"],
            time_limit,
        )
        .await
    }

    #[tokio::test]
    async fn a_command_gets_the_record_and_its_output_is_in_the_error() {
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
        // A killed process remains as a zombie until it is reaped.
        while rustix::process::test_kill_process(child).is_ok() {
            let state = std::fs::read_to_string(format!("/proc/{child}/stat"));
            if state.is_ok_and(|state| state.contains(") Z ")) {
                break;
            }
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    }
}
