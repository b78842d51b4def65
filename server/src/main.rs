//! The `eider` binary. Its command line is in `eider_cli`.

fn main() -> std::process::ExitCode {
    // `build.rs` sets the variable: the version, followed by the commit if that is known.
    eider_cli::main(eider::serve::run, env!("LONG_VERSION"))
}
