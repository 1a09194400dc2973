//! Finds the kernel setting that forbids user namespaces, and suggests the command that allows
//! them.

use std::fs;
use std::path::Path;

use rashomon_harness::shell::quote;

const APPARMOR_PROFILE: &str = include_str!("../../deploy/apparmor/rashomon");

/// The placeholder path of the binary in the AppArmor profile, which is replaced by the real path.
const DEFAULT_BINARY_PATH: &str = "/usr/local/bin/rashomon";

/// Returns what the sandbox needs on this machine, as a phrase that begins with "needs".
#[cfg_attr(not(target_os = "linux"), allow(dead_code))]
pub(crate) fn sandbox_requirement() -> String {
    let binary = std::env::current_exe().unwrap_or_else(|_| "rashomon".into());
    describe_missing_permission(
        &|setting| fs::read_to_string(Path::new("/proc/sys").join(setting)).ok(),
        &binary,
    )
}

/// Implements [`sandbox_requirement`]. `read` returns the contents of a file under `/proc/sys`.
fn describe_missing_permission(read: &dyn Fn(&str) -> Option<String>, binary: &Path) -> String {
    let is = |setting: &str, value: &str| read(setting).is_some_and(|it| it.trim() == value);
    if is("user/max_user_namespaces", "0") {
        "needs user namespaces: run `sudo sysctl -w user.max_user_namespaces=15000`".into()
    } else if is("kernel/unprivileged_userns_clone", "0") {
        "needs user namespaces: run `sudo sysctl -w kernel.unprivileged_userns_clone=1`".into()
    } else if is("kernel/apparmor_restrict_unprivileged_userns", "1") {
        format!(
            "needs user namespaces, which AppArmor restricts. To allow them for this binary, run \
             `{} doctor --apparmor-profile | sudo tee /etc/apparmor.d/rashomon && \
             sudo apparmor_parser -r /etc/apparmor.d/rashomon`; for all programs until the next boot, \
             `sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0`",
            quote(binary.display())
        )
    } else {
        "needs permission to create namespaces; a container must allow `unshare` and `mount`".into()
    }
}

/// Returns an AppArmor profile that allows `binary` to create user namespaces.
pub(crate) fn apparmor_profile(binary: &Path) -> String {
    // Replace unusual bytes with `?`, which matches any byte but a slash, so that no part of the
    // path is parsed as AppArmor syntax.
    let literal = |byte: &u8| match byte {
        b'/' | b'.' | b'-' | b'_' | b' ' | b'0'..=b'9' | b'a'..=b'z' | b'A'..=b'Z' => {
            char::from(*byte)
        }
        _ => '?',
    };
    let path: String = binary.as_os_str().as_encoded_bytes().iter().map(literal).collect();
    APPARMOR_PROFILE.replace(DEFAULT_BINARY_PATH, &path)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hint_names_the_command_that_lifts_each_restriction() {
        for (setting, value, command) in [
            ("user/max_user_namespaces", "0", "sysctl -w user.max_user_namespaces=15000"),
            ("kernel/unprivileged_userns_clone", "0", "-w kernel.unprivileged_userns_clone=1"),
            (
                "kernel/apparmor_restrict_unprivileged_userns",
                "1",
                "`'/my bin/rashomon' doctor --apparmor-profile | sudo tee /etc/apparmor.d/rashomon",
            ),
            ("kernel/apparmor_restrict_unprivileged_userns", "0", "a container must allow"),
        ] {
            let read = |name: &str| (name == setting).then(|| format!("{value}\n"));
            let text = describe_missing_permission(&read, Path::new("/my bin/rashomon"));
            assert!(text.contains(command), "{text}");
        }
    }

    #[test]
    fn the_profile_names_the_binary_without_special_characters() {
        let profile = apparmor_profile(Path::new("/home/a b/{x}*\"/rashomon"));
        assert!(
            profile.contains("profile rashomon \"/home/a b/?x???/rashomon\" flags="),
            "{profile}"
        );
    }
}
