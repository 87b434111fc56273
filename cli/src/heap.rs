//! Keeps the resident memory of a node independent of the number of its threads.

use std::env;
use std::os::unix::process::CommandExt;
use std::process::Command;

const ARENAS: &str = "MALLOC_ARENA_MAX";

/// Replaces this process by one whose threads share at most `heaps` heaps, unless the user has set a limit.
///
/// glibc gives each thread a heap, and each heap grows to the size of the store's cache once its thread has read many rows.
/// glibc reads the variable only at the start of a program, and `mallopt` would need unsafe code.
pub(crate) fn limit_to(heaps: u8) {
    if cfg!(target_env = "gnu")
        && env::var_os(ARENAS).is_none()
        && let (Ok(program), Some(name)) = (env::current_exe(), env::args_os().next())
    {
        // It returns only if it fails. Then this process does the work.
        let _ = Command::new(program)
            .arg0(name)
            .args(env::args_os().skip(1))
            .env(ARENAS, heaps.to_string())
            .exec();
    }
}
