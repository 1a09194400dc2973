//! The settings that a hunt varies: each database starts with their extreme values and with each of
//! its clients' paths, and the run is valid.

use rashomon_systems::internal::registry;

use crate::support::TestDir;

/// Asserts that `store` with `settings` is valid under `workload`.
fn assert_valid(store: &str, settings: &[String], workload: &str) {
    let separator = if store.contains(':') { ',' } else { ':' };
    let store = format!("{store}{separator}{}", settings.join(","));
    let options = "--nemesis none --time-limit 3s --rate 100 --operation-timeout 10s --workload";
    let arguments: Vec<&str> = options.split(' ').chain([workload]).collect();
    let Some(dir) = TestDir::for_database(&store) else { return };
    let run = dir.test_database(&store, &arguments);
    if run.was_starved() {
        return;
    }
    assert_eq!(run.code(), Some(0), "{store}, {workload}: {}", run.full_output());
}

/// Asserts that `store` is valid with the first values of all its variations, and with the last.
pub(crate) fn assert_extremes_are_valid(store: &str, workload: &str) {
    assert_extremes_are_valid_without(store, workload, &[]);
}

/// Like [`assert_extremes_are_valid`], but keeps the defaults of the `omitted` settings.
pub(crate) fn assert_extremes_are_valid_without(store: &str, workload: &str, omitted: &[&str]) {
    let mut variations = registry::find(store).unwrap().hunt_options().variations;
    variations.retain(|it| !omitted.contains(&it.name()));
    assert!(!variations.is_empty(), "{store}");
    for pick in [<[String]>::first, <[String]>::last] {
        let settings = variations.iter().map(|it| pick(&it.extremes()).unwrap().clone());
        assert_valid(store, &settings.collect::<Vec<_>>(), workload);
    }
}

/// Asserts that `store` is valid under each of `workloads` with all paths of its clients.
fn assert_client_paths_are_valid(store: &str, workloads: &str) {
    let variations = registry::find(store).unwrap().hunt_options().variations;
    let paths = variations.iter().flat_map(|it| it.extremes()).filter(|it| it.ends_with("=varied"));
    let others = ["max-value-size=4096", "race-interval=200ms"].map(String::from);
    let settings: Vec<String> = paths.chain(others).collect();
    workloads.split(' ').for_each(|workload| assert_valid(store, &settings, workload));
}

#[test]
fn redis_is_linearizable_on_one_node_with_varied_requests() {
    let store = "redis:requests=varied,max-value-size=4096,race-interval=100ms,hz=100";
    let options = "--nodes 1 --nemesis none --time-limit 2s --operation-timeout 10s \
                   --workload register --expect linearizable";
    let arguments: Vec<&str> = options.split(' ').collect();
    let Some(dir) = TestDir::for_database(store) else { return };
    let run = dir.test_database(store, &arguments);
    assert_eq!(run.code(), Some(0), "{}", run.full_output());
}

#[test]
#[ignore = "slow tier"]
fn etcd_is_valid_with_its_variations() {
    assert_extremes_are_valid("etcd", "register");
    assert_client_paths_are_valid("etcd", "list-append bank lock lease watch long-watch");
}

/// Leaves out the workloads with conditional writes, which NATS 2.9 loses even without variations.
#[test]
#[ignore = "slow tier"]
fn nats_is_valid_with_its_variations() {
    assert_extremes_are_valid("nats", "log");
    assert_client_paths_are_valid("nats", "log register");
}

#[test]
#[ignore = "slow tier"]
fn zookeeper_is_valid_with_its_variations() {
    assert_extremes_are_valid("zookeeper", "register");
    assert_client_paths_are_valid("zookeeper", "list-append");
}

#[test]
#[ignore = "slow tier"]
fn redis_is_valid_with_its_variations() {
    assert_extremes_are_valid("redis", "register");
    assert_client_paths_are_valid("redis", "list-append");
    assert_extremes_are_valid("redis-cluster", "register");
}
