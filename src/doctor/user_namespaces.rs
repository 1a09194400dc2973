//! Finds the kernel setting that forbids user namespaces, and suggests the command that allows
//! them.

use std::path::Path;

const APPARMOR_PROFILE: &str = include_str!("../../deploy/apparmor/rashomon");

/// The placeholder path of the binary in the AppArmor profile, which is replaced by the real path.
const DEFAULT_BINARY_PATH: &str = "/usr/local/bin/rashomon";

/// The options with which Docker lets a container create namespaces, and mount `/proc` in them.
#[cfg(any(target_os = "linux", test))]
const DOCKER_OPTIONS: &str = "--security-opt seccomp=unconfined --security-opt apparmor=unconfined \
                              --security-opt systempaths=unconfined";

/// Checks that a `sandbox` with namespaces can be created. Otherwise returns the reason and the remedy.
#[cfg(target_os = "linux")]
pub(crate) fn check_namespaces(
    sandbox: fn(
        &Path,
    ) -> Result<
        std::process::Command,
        rashomon_nemesis::internal::inject::hosts::HostsError,
    >,
) -> Result<(), String> {
    use rashomon_nemesis::internal::os::tool::Tool;

    if let Some(advice) = Tool::installation_advice(&Tool::missing(&Tool::SANDBOX)) {
        return Err(advice);
    }
    let mut command = sandbox(Path::new("true")).map_err(|error| error.to_string())?;
    let output = command.output().map_err(|error| error.to_string())?;
    if output.status.success() {
        return Ok(());
    }
    let binary = std::env::current_exe().unwrap_or_else(|_| "rashomon".into());
    let read = |setting: &str| std::fs::read_to_string(Path::new("/proc/sys").join(setting)).ok();
    let error = super::network_probes::error_output(&output);
    Err(format!("the sandbox ({error}) {}", describe_missing_permission(&read, &binary)))
}

/// Returns what namespaces need on this machine, as a phrase that begins with "needs". `read` returns
/// the contents of a file under `/proc/sys`.
#[cfg(any(target_os = "linux", test))]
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
            rashomon_checker::internal::common::text::quote(binary.display())
        )
    } else {
        format!(
            "needs permission to create namespaces: give `docker run` the options `{DOCKER_OPTIONS}`"
        )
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
            ("kernel/apparmor_restrict_unprivileged_userns", "0", "systempaths=unconfined"),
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
