//! The `quorate` command. Everything it does is in the library.

use quorate_server::process::allocator::Allocator;

/// Requests and the simulator make many small allocations.
#[global_allocator]
static ALLOCATOR: Allocator = Allocator;

fn main() -> std::process::ExitCode {
    quorate::cli::run()
}
