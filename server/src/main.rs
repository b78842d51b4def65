//! The `eider` binary. Its command line is in `cli`.

fn main() -> std::process::ExitCode {
    eider::cli::main()
}
