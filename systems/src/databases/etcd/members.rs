//! Membership changes and leadership transfers, through etcd's [runtime
//! reconfiguration](https://etcd.io/docs/v3.4/op-guide/runtime-configuration/).
//!
//! A new member can start only after the other members know about it, and exits at once unless it
//! is given the exact member list. Its process therefore waits for a configuration file, which is
//! written once all responding members list the new member. No other membership change is made
//! until the new member serves requests. etcd itself rejects changes until its members have been
//! connected for five seconds.

use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use std::{fs, io};

use rashomon_harness::internal::client::{DatabaseApi, Endpoint, Endpoints};
use rashomon_harness::internal::system::membership::{Reply, Task};
use rashomon_harness::run::run_dir::RunDir;
use rashomon_nemesis::Node;
use rashomon_nemesis::internal::inject::processes::process::Launch;
use serde_json::{Value as Json, json};

use super::config::merge_config;
use super::version::Version;
use super::{EtcdGateway, PEER_PORT, settings, url};
use crate::cluster::managed_cluster;
use crate::cluster::managed_cluster::database::{MembershipRequest, MembershipResult};
use crate::settings::config_file::Configuration;

/// Timeout of a membership request.
const CHANGE_TIMEOUT: Duration = Duration::from_millis(900);

/// Timeout for a new member to start serving.
const START_TIMEOUT: Duration = Duration::from_secs(5);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Shell script for a joining node. It waits for the configuration file, unless the node already
/// has data, and then runs etcd with `exec`, so that signals reach etcd.
const JOIN_SCRIPT: &str = r#"
[ -d "$2/member" ] || until mv "$1" "$1.taken" 2>/dev/null; do sleep 0.05; done
exec "$0" --config-file "$1.taken"
"#;

/// Extension of the configuration file of a node that has had its chance to join.
const TAKEN_EXTENSION: &str = "yml.taken";

fn config_path(node: Node, directory: &RunDir) -> PathBuf {
    directory.node(&node.to_string()).join("joins.yml")
}

/// Returns the command for a joining node, which waits for its configuration file before it starts
/// etcd.
pub(super) fn join_command(program: &Path, node: Node, directory: &RunDir) -> Launch {
    let (file, data) =
        (config_path(node, directory), managed_cluster::data_directory(directory, node));
    Launch {
        program: "/bin/sh".into(),
        args: vec![
            "-c".into(),
            JOIN_SCRIPT.into(),
            program.into(),
            file.into(),
            data.clone().into(),
        ],
        data,
        log: directory.node(&node.to_string()).join("log"),
    }
}

/// An entry in etcd's member list.
#[derive(Debug)]
pub(super) struct MemberEntry {
    pub(super) node: Node,
    /// The member's peer URL.
    url: String,
    id: Json,
}

impl MemberEntry {
    /// Parses a member list entry. The node is identified by its address, because a member that has
    /// not started yet has no name.
    fn of(member: &Json) -> Option<Self> {
        let url = member["peerURLs"][0].as_str()?;
        let address: Ipv4Addr = url.strip_prefix("http://")?.split(':').next()?.parse().ok()?;
        let node = Node(address.octets()[3].into());
        Some(MemberEntry { node, url: url.to_owned(), id: member["ID"].clone() })
    }
}

impl EtcdGateway {
    /// Returns the member list according to the node `at`.
    pub(super) async fn members(&self, at: Endpoint) -> Option<Vec<MemberEntry>> {
        let (status, response) =
            self.post(at, "cluster/member/list", &json!({}), CHANGE_TIMEOUT).await.ok()?;
        let members = response["members"].as_array().filter(|_| status == 200)?;
        members.iter().map(MemberEntry::of).collect()
    }

    /// Sends a membership or leadership request to a node, and returns the result.
    pub(super) async fn request_membership_change(
        &self,
        request: MembershipRequest,
        directory: &RunDir,
    ) -> MembershipResult {
        const UNKNOWN: MembershipResult = MembershipResult::Reply(Reply::Unknown);
        let Ok(_guard) = self.membership_lock.try_lock() else { return UNKNOWN };
        let Some(members) = self.members(request.at).await else { return UNKNOWN };
        let member_id =
            members.iter().find(|peer| peer.node == request.target.node).map(|peer| &peer.id);
        // A node creates its database before it tries to join, and its WAL only once it has.
        let data = managed_cluster::data_directory(directory, request.target.node);
        let had_data = data.join("member/wal").is_dir();
        let has_started =
            config_path(request.target.node, directory).with_extension(TAKEN_EXTENSION).is_file();
        let call = match (request.task, member_id) {
            (Task::Add(_), None) if had_data || has_started => return MembershipResult::Gone,
            (Task::Add(_), None) => Some((
                "cluster/member/add",
                json!({ "peerURLs": [url(request.target, PEER_PORT)] }),
            )),
            (Task::Remove(_) | Task::Retire(_), Some(id)) => {
                Some(("cluster/member/remove", json!({ "ID": id })))
            }
            (Task::Transfer(_), Some(id))
                if self.version >= Version::FIRST_WITH_LEADER_TRANSFER =>
            {
                Some(("maintenance/transfer-leadership", json!({ "targetID": id })))
            }
            (Task::Transfer(_), _) => return MembershipResult::Reply(Reply::Impossible),
            // The change is already in place: an earlier request succeeded, but its response was
            // lost.
            (Task::Add(_), Some(_)) | (Task::Remove(_) | Task::Retire(_), None) => None,
        };
        if call.is_some() && !self.keeps_quorum(&request, &members).await {
            return UNKNOWN;
        }
        if let Some((path, body)) = call
            && !self.post_succeeds(request.at, path, &body).await
        {
            return UNKNOWN;
        }
        match request.task {
            Task::Add(_) if !had_data => {
                self.start_new_member(&request, directory).await.unwrap_or(UNKNOWN)
            }
            _ => MembershipResult::Reply(Reply::Done),
        }
    }

    /// Returns whether `request` is safe to send. With `strict-reconfig-check=false`, etcd accepts a
    /// change that leaves it without a quorum, so all other `members` must be serving.
    async fn keeps_quorum(&self, request: &MembershipRequest, members: &[MemberEntry]) -> bool {
        if !self.chosen.has("strict-reconfig-check") || matches!(request.task, Task::Transfer(_)) {
            return true;
        }
        for member in members.iter().filter(|it| it.node != request.target.node) {
            match request.members.iter().find(|it| it.node == member.node) {
                Some(endpoint) if self.status(*endpoint).await.is_ok() => {}
                _ => return false,
            }
        }
        true
    }

    async fn post_succeeds(&self, at: Endpoint, path: &str, body: &Json) -> bool {
        matches!(self.post(at, path, body, CHANGE_TIMEOUT).await, Ok((200, _)))
    }

    /// Writes the configuration file that lets a new member start, and waits until the member
    /// serves requests. If the member's process has exited, removes the member again, because etcd
    /// would reject all other changes while a member is missing.
    async fn start_new_member(
        &self,
        request: &MembershipRequest,
        directory: &RunDir,
    ) -> Option<MembershipResult> {
        let MembershipRequest { at, target, .. } = *request;
        let started = Instant::now();
        while !self.is_known_to_all(target.node, &request.members).await {
            if started.elapsed() > START_TIMEOUT {
                return None;
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        let members = self.members(at).await?;
        let file = self.write_join_config(target, &members, directory).ok()?;
        while self.status(target).await.is_err() {
            if started.elapsed() > START_TIMEOUT {
                // The start script renames the configuration file as soon as it appears. If the
                // file still exists, the script's process has exited. Rename it here instead, so
                // that the node is not added again after the harness has stopped tracking it.
                fs::rename(&file, file.with_extension(TAKEN_EXTENSION)).ok()?;
                let id = &members.iter().find(|peer| peer.node == target.node)?.id;
                let is_gone =
                    self.post_succeeds(at, "cluster/member/remove", &json!({ "ID": id })).await;
                return is_gone.then_some(MembershipResult::Gone);
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        Some(MembershipResult::Reply(Reply::Done))
    }

    /// Whether all responding members list the node `new` as a member. This is required because
    /// `new` may contact any of them when it starts.
    async fn is_known_to_all(&self, new: Node, endpoints: &Endpoints) -> bool {
        for endpoint in endpoints.iter().filter(|endpoint| endpoint.node != new) {
            let members = self.members(*endpoint).await.unwrap_or_default();
            if !members.is_empty() && members.iter().all(|peer| peer.node != new) {
                return false;
            }
        }
        true
    }

    /// Writes the configuration file that a new member is waiting for.
    fn write_join_config(
        &self,
        target: Endpoint,
        members: &[MemberEntry],
        directory: &RunDir,
    ) -> io::Result<PathBuf> {
        let file = config_path(target.node, directory);
        let members = members.iter().map(|peer| (peer.node, peer.url.clone()));
        let join_existing = ("initial-cluster-state", "existing".to_owned());
        let settings: Vec<_> = settings(target, members, directory)
            .into_iter()
            .chain([join_existing])
            .chain(self.extra_settings.clone())
            .collect();
        let temporary = file.with_extension("new");
        let config = self.config.as_ref().map_or("", Configuration::text);
        fs::write(&temporary, merge_config(config, &settings))?;
        fs::rename(temporary, &file)?;
        Ok(file)
    }
}
