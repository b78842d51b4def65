//! The client of `kvd`: `kvctl [--json] ADDRESS[,ADDRESS…] REQUEST…` sends one of the requests listed in `kvd.rs` to the
//! first reachable address, and prints the answer. It exits with 1 after an error, and with 3 if a write's outcome is unknown.
//!
//! The commands `secret`, `recover`, `restore` and `refound` need no daemon.

#[path = "support/control.rs"]
mod control;

fn main() -> std::process::ExitCode {
    let words: Vec<String> = std::env::args().skip(1).collect();
    std::process::ExitCode::from(control::main(&words))
}
