//! The `eider` binary. Its command line is in `cli`.

fn main() -> std::process::ExitCode {
    // `build.rs` sets the variable: the version, followed by the commit if that is known.
    eider::cli::main(eider::serve::run, env!("LONG_VERSION"))
}
