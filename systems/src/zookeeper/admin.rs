//! Administrative actions of ZooKeeper.

use rand::RngExt;
use rashomon_harness::plan::Plan;
use rashomon_nemesis::{Directive, FaultPlan};
use zookeeper_client::{Acl, Acls, AuthId, CreateMode, EnsembleUpdate, Error, Permission};

use super::{client, server_line};
use crate::api::{Endpoint, unknown_action};
use crate::stress;

pub(super) const ACTIONS: [&str; 2] = [RECONFIGURE, SCRATCH_TREE];
const RECONFIGURE: &str = "reconfigure";
const SCRATCH_TREE: &str = "scratch-tree";

/// Returns the configuration lines that the actions of `plan` need. Reconfiguration is off by default, and restricted
/// to a superuser.
pub(super) fn settings(plan: &Plan) -> &'static str {
    let FaultPlan::Given(schedule) = &plan.faults else { return "" };
    let reconfigures =
        |it: &Directive| matches!(it, Directive::Admin { action, .. } if action == RECONFIGURE);
    if schedule.directives().any(reconfigures) { "reconfigEnabled=true\nskipACL=yes\n" } else { "" }
}

/// Performs one of [`ACTIONS`].
pub(super) async fn administer(action: &str, at: Endpoint) -> Result<String, String> {
    let result = match action {
        RECONFIGURE => reconfigure(at).await,
        SCRATCH_TREE => scratch_tree(at).await,
        _ => return Err(unknown_action(action)),
    };
    result.map_err(|error| error.to_string())
}

/// Adds a member again with the same addresses. Every server stores a new version of the configuration.
async fn reconfigure(at: Endpoint) -> Result<String, Error> {
    // An added server must name its client address too.
    let line = format!("{};{}", server_line(at), at.address);
    let client = client::open(at.address).await?;
    let (joinings, leavings) = (vec![line.as_str()].into_iter(), Vec::new().into_iter());
    client.update_ensemble(EnsembleUpdate::Incremental { joinings, leavings }, None).await?;
    Ok(format!("added {} to the ensemble again", at.node))
}

/// Exercises the transaction types that no workload uses: ephemeral and sequential znodes, ACLs and
/// deletions.
async fn scratch_tree(at: Endpoint) -> Result<String, Error> {
    let client = client::open(at.address).await?;
    let name: u64 = stress::rng().random();
    let root = format!("/scratch-{name:x}");
    // Servers keep a table of distinct ACLs, so give each tree a different one.
    let owner = AuthId::new("digest", &format!("user{name:x}:digest"));
    let acl = [Acl::new(Permission::ALL, AuthId::anyone()), Acl::new(Permission::READ, owner)];
    client.create(&root, b"", &CreateMode::Persistent.with_acls(Acls::new(&acl))).await?;
    let (prefix, options) =
        (format!("{root}/child-"), CreateMode::EphemeralSequential.with_acls(Acls::anyone_all()));
    let (_, sequence) = client.create(&prefix, b"", &options).await?;
    let child = format!("{prefix}{sequence}");
    client.set_acl(&child, &acl, None).await?;
    client.delete(&child, None).await?;
    client.delete(&root, None).await?;
    Ok(format!("created and deleted {root}"))
}
