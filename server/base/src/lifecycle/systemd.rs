//! Notifications to systemd and its watchdog, as in sd_notify(3) and sd_watchdog_enabled(3).

use std::ffi::OsStr;
use std::os::linux::net::SocketAddrExt as _;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::time::Duration;
use std::{env, io};

use tokio::time::{Instant, MissedTickBehavior, sleep_until};

/// How far each notification extends systemd's timeout.
const TIMEOUT_EXTENSION: Duration = Duration::from_secs(60);
/// How often the timeout is extended.
const EXTENSION_INTERVAL: Duration = Duration::from_secs(10);
/// How often a stop repeats its deadline. If a command has begun the stop, systemd needs it only after its own signal.
const DEADLINE_INTERVAL: Duration = Duration::from_secs(2);
/// systemd waits this much longer than the deadline of a stop.
const DEADLINE_MARGIN: Duration = Duration::from_secs(5);

/// Sends lines of `NAME=value` to systemd, if it has started this process.
pub(super) fn notify(lines: &str) {
    let Some(socket) = env::var_os("NOTIFY_SOCKET") else {
        return;
    };
    if let Err(error) = send(&socket, lines) {
        tracing::debug!("systemd was not told: {error}");
    }
}

fn send(socket: &OsStr, lines: &str) -> io::Result<()> {
    let address = match socket.as_bytes() {
        // An abstract socket, as used in containers.
        [b'@', name @ ..] => SocketAddr::from_abstract_name(name)?,
        _ => SocketAddr::from_pathname(socket)?,
    };
    let sender = UnixDatagram::unbound()?;
    sender.send_to_addr(lines.as_bytes(), &address).map(drop)
}

/// Runs work while extending systemd's start or stop timeout.
pub async fn with_extended_timeout<T>(work: impl Future<Output = T>) -> T {
    let mut ticks = tokio::time::interval(EXTENSION_INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut work = std::pin::pin!(work);
    loop {
        tokio::select! {
            done = &mut work => return done,
            _ = ticks.tick() => notify(&format!("EXTEND_TIMEOUT_USEC={}", TIMEOUT_EXTENSION.as_micros())),
        }
    }
}

/// Sleeps until the deadline of a stop, and makes systemd wait a little longer than that.
pub async fn sleep_with_extended_timeout(deadline: Instant) {
    while let Some(left) = deadline.checked_duration_since(Instant::now())
        && !left.is_zero()
    {
        let micros = (left + DEADLINE_MARGIN).as_micros();
        notify(&format!("EXTEND_TIMEOUT_USEC={micros}"));
        sleep_until(deadline.min(Instant::now() + DEADLINE_INTERVAL)).await;
    }
}

/// The watchdog's timeout, or `None` if it is not enabled for this process.
pub(super) fn watchdog() -> Option<Duration> {
    let number = |name| env::var(name).ok()?.parse::<u64>().ok();
    let is_other = env::var_os("WATCHDOG_PID").is_some()
        && number("WATCHDOG_PID") != Some(std::process::id().into());
    let micros = number("WATCHDOG_USEC").filter(|micros| *micros > 0)?;
    (!is_other).then(|| Duration::from_micros(micros))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sockets_are_files_or_abstract_names() {
        let name = format!("eider-notify-{}", std::process::id());
        let file = env::temp_dir().join(&name);
        let abstract_name = SocketAddr::from_abstract_name(&name).unwrap();
        for (address, socket_name) in [
            (
                SocketAddr::from_pathname(&file).unwrap(),
                file.clone().into_os_string(),
            ),
            (abstract_name, format!("@{name}").into()),
        ] {
            let manager = UnixDatagram::bind_addr(&address).unwrap();
            send(&socket_name, "READY=1").unwrap();
            let mut received = [0; 16];
            let length = manager.recv(&mut received).unwrap();
            assert_eq!(&received[..length], b"READY=1");
        }
        std::fs::remove_file(file).unwrap();
        assert!(send("@".as_ref(), "READY=1").is_err());
    }
}
