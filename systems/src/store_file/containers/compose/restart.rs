//! Reads a service's restart policy from `restart` or `deploy.restart_policy`.

use super::keys;
use super::reading::Reading;
use super::service::count;
use super::yaml::Node;
use crate::cluster::monitor::restarts::RestartPolicy;

/// Returns the policy of `service`. As in Compose, `deploy.restart_policy` takes precedence.
pub(super) fn read(service: &Node, reading: &mut Reading) -> Result<RestartPolicy, String> {
    let short = service.get("restart").map(read_short).transpose()?.unwrap_or_default();
    let Some(long) = service.get("deploy").and_then(|deploy| deploy.get("restart_policy")) else {
        return Ok(short);
    };
    keys::RESTART_POLICY.check(long, reading)?;
    let attempts = long.get("max_attempts").map(count).transpose()?.unwrap_or(0);
    match policy(long.text_of("condition")?.unwrap_or("any"), attempts) {
        Some(policy) => Ok(policy),
        None => Err(long.require("condition")?.error("expected none, on-failure or any")),
    }
}

fn read_short(node: &Node) -> Result<RestartPolicy, String> {
    let text = node.text()?;
    let found = match text.split_once(':') {
        Some((name @ "on-failure", limit)) => {
            limit.parse().ok().and_then(|limit| policy(name, limit))
        }
        _ => policy(text, 0),
    };
    found.ok_or_else(|| {
        node.error(
            "expected no, always, unless-stopped, on-failure or a limit such as on-failure:3",
        )
    })
}

/// Returns the policy with this `name`. As in Docker, 0 `attempts` means no limit.
fn policy(name: &str, attempts: u32) -> Option<RestartPolicy> {
    match name {
        "" | "no" | "none" | "false" => Some(RestartPolicy::Never),
        // These differ only when Docker's daemon restarts.
        "always" | "any" | "unless-stopped" => Some(RestartPolicy::Always),
        "on-failure" => {
            Some(RestartPolicy::OnFailure { limit: (attempts > 0).then_some(attempts) })
        }
        _ => None,
    }
}
