//! Administrative actions of ZooKeeper.

use rand::RngExt;
use rashomon_harness::internal::client::race::{RACE, race};
use rashomon_harness::internal::client::{Endpoint, Endpoints, unknown_action};
use rashomon_harness::internal::run_files::transcript;
use rashomon_harness::plan::Plan;
use rashomon_nemesis::FaultPlan;
use rashomon_nemesis::internal::language::schedule::step::StepKind;
use tokio::sync::OnceCell;
use zookeeper_client::{
    Acl, Acls, AddWatchMode, AuthId, Client, CreateMode, EnsembleUpdate, Error, Permission,
};

use super::{client, server_line};
use crate::settings::stress_settings;

pub(super) const ADMIN_ACTIONS: [&str; 3] = [RECONFIGURE, SCRATCH_TREE, RACE];
const RECONFIGURE: &str = "reconfigure";
const SCRATCH_TREE: &str = "scratch-tree";

/// Returns the ZooKeeper configuration lines that the admin actions of `plan` need. By default,
/// reconfiguration is disabled and restricted to a superuser.
pub(super) fn settings(plan: &Plan) -> &'static str {
    let FaultPlan::Given(schedule) = &plan.faults else { return "" };
    let reconfigures =
        |it: &StepKind| matches!(it, StepKind::Admin { action, .. } if action == RECONFIGURE);
    if schedule.steps().iter().any(|step| reconfigures(&step.kind)) {
        "reconfigEnabled=true\nskipACL=yes\n"
    } else {
        ""
    }
}

/// Performs the admin action `action`, which must be one of [`ADMIN_ACTIONS`], at the server `at`.
pub(super) async fn perform_admin_action(
    action: &str,
    at: Endpoint,
    endpoints: &Endpoints,
) -> Result<String, String> {
    let result = match action {
        RACE => {
            // Each server gets one session, whose ephemeral znodes end with the action.
            let sessions = Vec::from_iter(endpoints.iter().map(|it| (it.node, OnceCell::new())));
            let send = |request, object, at: Endpoint| {
                let session = sessions.iter().find(|it| it.0 == at.node).map(|it| &it.1);
                async move {
                    let Some(session) = session else { return false };
                    let client = session.get_or_try_init(|| client::open(at.address)).await;
                    let Ok(client) = client else { return false };
                    send_racing(client, request, object).await.is_ok()
                }
            };
            return race(&RACING_REQUESTS, (at, endpoints), send).await;
        }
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
    let name: u64 = stress_settings::rng().random();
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

/// The requests of the admin action `race`.
const RACING_REQUESTS: [&str; 12] = [
    "create",
    "create ephemeral",
    "create container",
    "create child",
    "delete",
    "delete with children",
    "setData",
    "setACL",
    "getACL",
    "getChildren",
    "addWatch",
    "recreate",
];

/// Sends one of [`RACING_REQUESTS`] for a znode that no workload uses.
async fn send_racing(client: &Client, request: &str, object: u64) -> Result<(), Error> {
    let path = &format!("/race-{object}");
    transcript::note(format_args!("{request} {path}"));
    let owner =
        AuthId::new("digest", &format!("user{}:digest", stress_settings::rng().random_range(0..4)));
    let acl = [Acl::new(Permission::ALL, AuthId::anyone()), Acl::new(Permission::READ, owner)];
    let options = |mode: CreateMode| mode.with_acls(Acls::new(&acl));
    let (path, mode) = match request {
        "create" => (path, CreateMode::Persistent),
        "create ephemeral" => (path, CreateMode::Ephemeral),
        "create container" => (path, CreateMode::Container),
        "create child" => (&format!("{path}/child-"), CreateMode::EphemeralSequential),
        "delete" => return client.delete(path, None).await,
        "setData" => return client.set_data(path, b"1", None).await.map(drop),
        "setACL" => return client.set_acl(path, &acl, None).await.map(drop),
        "getACL" => return client.get_acl(path).await.map(drop),
        "getChildren" => return client.get_and_watch_children(path).await.map(drop),
        "addWatch" => return client.watch(path, AddWatchMode::Persistent).await.map(drop),
        _ => {
            let mut multi = client.new_multi_writer();
            for child in client.list_children(path).await? {
                multi.add_delete(&format!("{path}/{child}"), None)?;
            }
            multi.add_delete(path, None)?;
            if request == "recreate" {
                multi.add_create(path, b"", &options(CreateMode::Persistent))?;
            }
            return Ok(multi.commit().await.map(drop)?);
        }
    };
    client.create(path, b"", &options(mode)).await.map(drop)
}
