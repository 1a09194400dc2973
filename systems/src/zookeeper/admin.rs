//! Administrative actions of ZooKeeper.

use rand::RngExt;
use rashomon_harness::plan::Plan;
use rashomon_harness::system::transcript;
use rashomon_nemesis::{Directive, FaultPlan};
use zookeeper_client::{Acl, Acls, AuthId, CreateMode, EnsembleUpdate, Error, Permission};

use super::{client, server_line};
use crate::api::{Endpoint, unknown_action};
use crate::stress;

pub(super) const ADMIN_ACTIONS: [&str; 2] = [RECONFIGURE, SCRATCH_TREE];
const RECONFIGURE: &str = "reconfigure";
const SCRATCH_TREE: &str = "scratch-tree";

/// Returns the ZooKeeper configuration lines that the admin actions of `plan` need. By default,
/// reconfiguration is disabled and restricted to a superuser.
pub(super) fn settings(plan: &Plan) -> &'static str {
    let FaultPlan::Given(schedule) = &plan.faults else { return "" };
    let reconfigures =
        |it: &Directive| matches!(it, Directive::Admin { action, .. } if action == RECONFIGURE);
    if schedule.directives().any(reconfigures) { "reconfigEnabled=true\nskipACL=yes\n" } else { "" }
}

/// Performs the admin action `action`, which must be one of [`ADMIN_ACTIONS`], at the server `at`.
pub(super) async fn perform_admin_action(action: &str, at: Endpoint) -> Result<String, String> {
    let result = match action {
        RECONFIGURE => reconfigure(at).await,
        SCRATCH_TREE => create_and_delete_tree(at).await,
        _ => return Err(unknown_action(action)),
    };
    result.map_err(|error| error.to_string())
}

/// Performs a no-op reconfiguration, by adding the member `at` again with the same addresses. Every
/// server still stores a new version of the configuration.
async fn reconfigure(at: Endpoint) -> Result<String, Error> {
    // A server that is added by reconfiguration must also specify its client address.
    let line = format!("{};{}", server_line(at), at.address);
    let client = client::open(at.address).await?;
    let (joinings, leavings) = (vec![line.as_str()].into_iter(), Vec::new().into_iter());
    transcript::note(format_args!("reconfig -add {line}"));
    client.update_ensemble(EnsembleUpdate::Incremental { joinings, leavings }, None).await?;
    Ok(format!("added {} to the ensemble again", at.node))
}

/// Creates and deletes a temporary tree of znodes, to exercise the transaction types that no
/// workload uses: ephemeral and sequential znodes, ACLs and deletions.
async fn create_and_delete_tree(at: Endpoint) -> Result<String, Error> {
    let client = client::open(at.address).await?;
    let name: u64 = stress::rng().random();
    let root = format!("/scratch-{name:x}");
    // Give each tree a different ACL, to exercise the table of distinct ACLs that servers keep.
    let owner = AuthId::new("digest", &format!("user{name:x}:digest"));
    let acl = [Acl::new(Permission::ALL, AuthId::anyone()), Acl::new(Permission::READ, owner)];
    transcript::note(format_args!(
        "create {root} with its own ACL; create an ephemeral sequential child; setACL on the \
         child; delete both"
    ));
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
