//! The `eider` binary. Its command line is in `eider_cli`.

#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

fn main() -> std::process::ExitCode {
    eider_base::lifecycle::disable_huge_pages();
    // `build.rs` sets the variable: the version, followed by the commit if that is known.
    eider_cli::main(eider::serve::run, env!("LONG_VERSION"))
}
