//! Lets programs that were built with a sanitizer run under the supervisor.

use std::ffi::OsString;
use std::process::Command;

/// The variables that control leak detection. Either is enough, unless a script replaces it.
const OPTION_VARIABLES: [&str; 2] = ["ASAN_OPTIONS", "LSAN_OPTIONS"];

/// Turns off leak detection in `command`, and keeps its other sanitizer options. `inherits` is
/// whether the command inherits the environment of this process.
///
/// LeakSanitizer stops a program's threads with ptrace when the program exits. That fails in a
/// traced process, which then exits with an error.
pub(crate) fn disable_leak_detection(command: &mut Command, inherits: bool) {
    for variable in OPTION_VARIABLES {
        let own = match command.get_envs().find(|(name, _)| *name == variable) {
            Some((_, value)) => value.map(OsString::from),
            None => std::env::var_os(variable).filter(|_| inherits),
        };
        let mut options = own.unwrap_or_default();
        if !options.is_empty() {
            options.push(":");
        }
        // The last value of an option applies.
        options.push("detect_leaks=0");
        command.env(variable, options);
    }
}
