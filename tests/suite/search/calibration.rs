//! Calibrates the figures of a comparison against a store whose properties the test sets.
//!
//! The store runs in virtual time, under the same `Run` as a live or simulated one.

use std::collections::BTreeMap;
use std::time::Duration;

use rashomon_checker::history::Value;
use rashomon_checker::internal::history::event::Event;
use rashomon_harness::internal::coordinator::clients::Worker;
use rashomon_harness::internal::coordinator::effects::{Effect, Input, Query};
use rashomon_harness::internal::coordinator::machine::Run;
use rashomon_harness::internal::judge::check::{Scope, judge_events};
use rashomon_harness::internal::operation::entry::Entry;
use rashomon_harness::internal::results::recovery::Recovery;
use rashomon_harness::operation::{Answer, Operation, Outcome};
use rashomon_harness::plan::Plan;
use rashomon_harness::system::{Applied, Ended, Profile};
use rashomon_nemesis::{Action, FaultKind, FaultKinds, Node};
use rashomon_report::internal::comparison::print;
use rashomon_search::comparison::Comparison;
use rashomon_search::comparison::anomalies::kind::AnomalyKind;
use rashomon_search::comparison::measured_run::MeasuredRun;
use rashomon_search::comparison::plan::{Mode, SPARE_CLIENTS, SharedPlan};
use rashomon_search::comparison::summary::{Candidate, StoreSummary};
use rashomon_search::comparison::visibility::{Delay, Visibility};

const NODES: u16 = 3;
const RATES: [f64; 2] = [50.0, 500.0];
const RESOLUTION: f64 = 0.1;

/// The true properties of the store. Times are in seconds. A partition always cuts off n1.
#[derive(Clone, Copy, Debug, Default)]
struct Properties {
    /// The time from a write until the other nodes have it.
    delay: f64,
    /// If positive, nodes receive writes only at multiples of this time.
    sync_period: f64,
    /// The time from a heal until writes cross the cut again.
    repair: f64,
    /// The response time, beyond one millisecond.
    latency: f64,
    /// The time from a cut for which the majority refuses all requests.
    failover: f64,
    /// Whether n1 lets its requests time out until it is repaired, and nodes otherwise share one state.
    is_linearizable: bool,
    /// Every request with a number that is a multiple of this is refused, unless it is zero.
    refuses_every: u64,
    /// The same for writes that are acknowledged but dropped.
    drops_every: u64,
}

struct Write {
    at: f64,
    node: Node,
    value: Value,
}

#[derive(Default)]
struct Store {
    properties: Properties,
    writes: BTreeMap<Option<Value>, Vec<Write>>,
    /// The beginning and the end of each partition.
    cuts: Vec<(f64, f64)>,
    /// The numbers of requests and of writes: of the workload, and of the probe.
    counts: [(u64, u64); 2],
    dropped: u64,
}

impl Store {
    /// Returns the time at which `write` becomes visible at `node`.
    fn arrival(&self, write: &Write, node: Node) -> f64 {
        let Properties { delay, sync_period, repair, is_linearizable, .. } = self.properties;
        if node == write.node || is_linearizable {
            return write.at;
        }
        let mut arrival = write.at + delay;
        if sync_period > 0.0 {
            arrival = (arrival / sync_period).ceil() * sync_period;
        }
        for (from, to) in self.cuts.iter().filter(|_| [node, write.node].contains(&Node(1))) {
            if (*from..to + repair).contains(&arrival) {
                arrival = to + repair;
            }
        }
        arrival
    }

    /// Performs `operation` at the time `now`. Returns its outcome, and the time until the response.
    fn perform(&mut self, now: f64, client: &Client, operation: &Operation) -> (Outcome, f64) {
        let Properties { latency, failover, repair, is_linearizable, .. } = self.properties;
        let latency = latency + 0.001;
        let (requests, writes) = &mut self.counts[usize::from(client.is_probe)];
        *requests += 1;
        let is_cut_off = self.cuts.iter().any(|(from, to)| (*from..to + repair).contains(&now));
        if is_linearizable && is_cut_off && client.node == Node(1) {
            return (
                Outcome::Fail("timeout".into()),
                if now < self.cuts[0].1 { 1.0 } else { latency },
            );
        }
        let is_failing_over =
            self.cuts.iter().any(|(from, _)| (*from..from + failover).contains(&now));
        if is_failing_over || requests.is_multiple_of(self.properties.refuses_every) {
            return (Outcome::Fail("refused".into()), latency);
        }
        if !operation.is_read() {
            *writes += 1;
            let value = operation.expected_and_new().map_or(&operation.value, |(_, new)| new);
            if writes.is_multiple_of(self.properties.drops_every) {
                self.dropped += u64::from(!client.is_probe);
            } else {
                let write = Write { at: now + latency, node: client.node, value: value.clone() };
                self.writes.entry(operation.key.clone()).or_default().push(write);
            }
            return (Outcome::Ok(operation.value.clone()), latency);
        }
        let writes = self.writes.get(&operation.key).into_iter().flatten();
        let mut visible = writes.filter(|write| self.arrival(write, client.node) <= now);
        let result = match client.reads_sets {
            true => Value::list(visible.map(|write| write.value.clone())),
            false => visible.next_back().map_or(Value::Nil, |write| write.value.clone()),
        };
        (Outcome::Ok(result), latency)
    }
}

struct Client {
    worker: Worker,
    node: Node,
    is_probe: bool,
    reads_sets: bool,
}

enum Due {
    Input(Input),
    Response(usize, Operation, Outcome),
}

struct Driver {
    run: Run,
    store: Store,
    clients: Vec<Client>,
    now: u64,
    queue: BTreeMap<(u64, u64), Due>,
    queued: u64,
    events: Vec<Event>,
}

impl Driver {
    fn enqueue(&mut self, at: u64, due: Due) {
        self.queued += 1;
        self.queue.insert((at, self.queued), due);
    }

    fn record(&mut self, entry: Entry) {
        self.events.push(entry.event(self.events.len() as u64, self.now));
    }

    fn add_client(&mut self, plan: &Plan, worker: Worker, node: Node) {
        let probe = self.run.probe_worker(self.clients.len());
        let reads_sets = plan.workload.name == "set";
        let is_probe = probe.is_some();
        self.clients.push(Client { worker: probe.unwrap_or(worker), node, is_probe, reads_sets });
    }

    fn execute(&mut self, plan: &Plan, effect: Effect) -> Option<Recovery> {
        let seconds = self.now as f64 / 1e9;
        let input = match effect {
            Effect::Done(recovery) => return Some(recovery),
            Effect::Record(entry) => {
                self.record(entry);
                return None;
            }
            Effect::Wake { at, alarm } => {
                self.enqueue(at, Due::Input(Input::Alarm(alarm)));
                return None;
            }
            Effect::Reader(node) => {
                self.add_client(plan, Worker::reader(node, plan.workload), node);
                return None;
            }
            Effect::Invoke { client: index, operation } => {
                let client = &self.clients[index];
                let (outcome, latency) = self.store.perform(seconds, client, &operation);
                if !client.is_probe {
                    self.record(client.worker.begins(&operation, client.node.to_string().into()));
                }
                let at = self.now + (latency * 1e9).ceil() as u64 + 1;
                self.enqueue(at, Due::Response(index, operation, outcome));
                return None;
            }
            Effect::Ask(Query::Settled { .. }) => Input::Settled(Ok(())),
            Effect::Ask(query) => Input::Leader { query, leader: None, took_effect: Vec::new() },
            Effect::Apply { action, ends, .. } => {
                match (action, self.store.cuts.last_mut()) {
                    (Action::Link(..), _) => self.store.cuts.push((seconds, f64::INFINITY)),
                    (Action::Heal, Some((_, end))) => *end = end.min(seconds),
                    _ => {}
                }
                let ended = |fault| Ended { fault, took_effect: true, ..Ended::default() };
                let ended = ends.into_iter().map(ended).collect();
                Input::Applied(Applied { took_effect: true, ended, ..Applied::default() })
            }
            Effect::Calm => Input::Applied(Applied::default()),
            Effect::Say(_) | Effect::Order { .. } | Effect::Membership(_) => return None,
        };
        self.enqueue(self.now, Due::Input(input));
        None
    }

    fn run_to_end(&mut self, plan: &Plan) -> Recovery {
        let count = self.run.clients();
        for number in 0..count {
            let node = Node(number as u16 % NODES + 1);
            self.add_client(plan, Worker::new(number, count, plan.workload), node);
        }
        let mut input = Input::Begin;
        loop {
            self.run.step(self.now, input);
            while let Some(effect) = self.run.next_effect() {
                if let Some(recovery) = self.execute(plan, effect) {
                    return recovery;
                }
            }
            let next = self.queue.first_entry().filter(|due| due.key().0 < self.run.pause());
            self.now = self.now.max(next.as_ref().map_or(self.run.pause(), |due| due.key().0));
            input = match next.map(|due| due.remove()) {
                None => Input::PauseOver,
                Some(Due::Input(input)) => input,
                Some(Due::Response(index, operation, outcome)) => {
                    let Client { worker, node, is_probe, .. } = &mut self.clients[index];
                    let mut answer = Answer { outcome, node: *node };
                    let entry = worker.ends(&operation, &mut answer, node.to_string().into());
                    if !*is_probe {
                        self.record(entry);
                    }
                    Input::Ended { client: index, answer }
                }
            };
        }
    }
}

/// An experiment, whose times are in seconds.
#[derive(Clone, Copy, Debug)]
struct Setup {
    store: Properties,
    workload: &'static str,
    rate: f64,
    time_limit: f64,
    /// The beginning and the length of each partition.
    partitions: &'static [(f64, f64)],
}

const SETUP: Setup = Setup {
    store: Properties {
        delay: 0.0,
        sync_period: 0.0,
        repair: 0.0,
        latency: 0.0,
        failover: 0.0,
        is_linearizable: false,
        refuses_every: 0,
        drops_every: 0,
    },
    workload: "register",
    rate: 50.0,
    time_limit: 12.0,
    partitions: &[],
};

struct Measured {
    comparison: Comparison,
    /// The history, and the time at which the run ended.
    events: Vec<Event>,
    end: f64,
    dropped: u64,
}

impl Setup {
    fn execute(self, has_probe: bool, is_checked: bool) -> Measured {
        let steps = self.partitions.iter();
        let steps = steps.map(|(at, length)| format!("at {at}s cut n1 | rest for {length}s"));
        let steps = steps.chain(["at 0s heal".to_owned()]).collect::<Vec<_>>().join("; ");
        let shared = SharedPlan {
            workload: self.workload.parse().unwrap(),
            nemesis: FaultKinds([FaultKind::Partition].into()),
            schedule: Some(steps.parse().unwrap()),
            roam: false,
            nodes: NODES,
            concurrency: 6,
            spare_clients: SPARE_CLIENTS,
            rate: self.rate,
            time_limit_s: self.time_limit,
            operation_timeout_ms: 1_000,
            full_rate: None,
            seed: 1,
            runs: 1,
        };
        let profile = Profile {
            name: "reference".into(),
            functions: &["read", "write", "cas", "add"],
            faults: shared.nemesis.clone(),
            guarantees: "convergence".parse().unwrap(),
            has_leader: false,
            changes_members: false,
            hands_over: false,
            retries_safe: false,
            survives_disk_loss: true,
            trusts_clocks: false,
        };
        let candidate = Candidate { profile, nodes: NODES, expect: None, client_programs: None };
        let plan = shared.plan_of(&candidate, shared.seed);
        let mut run = Run::new(&plan, &candidate.profile);
        run.set_progress_timeout(Duration::from_secs(10));
        assert!(!has_probe || run.enable_probe(&plan));
        let store = Store { properties: self.store, ..Store::default() };
        let (clients, queue, events) = Default::default();
        let mut driver = Driver { run, store, clients, now: 0, queue, queued: 0, events };
        let recovery = driver.run_to_end(&plan);

        // Checking takes most of the time, and the probe's figures do not need it.
        let events = if is_checked { &driver.events[..] } else { &[] };
        let judged = judge_events(&plan, events, recovery, &Scope::simulated(false)).unwrap();
        let mut summary = StoreSummary::new(&candidate, shared.workload);
        summary.add(MeasuredRun::new(judged, driver.run.take_probe_log().as_ref()).into());
        let stores = vec![summary.finished(&shared)];
        let comparison = Comparison::new(Mode::Live, shared, String::new(), stores);
        let end = driver.now as f64 / 1e9;
        Measured { comparison, events: driver.events, end, dropped: driver.store.dropped }
    }

    fn probe(self) -> Visibility {
        self.execute(true, false).comparison.standings.remove(0).visibility.unwrap()
    }

    fn summary(self) -> StoreSummary {
        self.execute(true, true).comparison.standings.remove(0)
    }

    /// Returns this experiment at both rates, and with twice the time limit.
    fn with_other_loads(self) -> [Setup; 3] {
        let [slow, fast] = RATES.map(|rate| Setup { rate, ..self });
        [slow, fast, Setup { time_limit: 2.0 * self.time_limit, ..slow }]
    }

    /// Asserts that `delay` is within 15 % of `truth`, plus the resolution.
    #[track_caller]
    fn assert_near(self, figure: &str, delay: Option<Delay>, truth: f64) {
        let delay = delay.unwrap_or_else(|| panic!("no {figure} in {self:?}"));
        let error = (delay.ns as f64 / 1e9 - truth).abs();
        let is_near = !delay.is_lower_bound && error <= 0.15 * truth + RESOLUTION;
        assert!(is_near, "the {figure} is {delay}, not {truth} s, in {self:?}");
    }
}

#[test]
#[ignore = "slow tier"]
fn the_lag_follows_the_replication_delay_and_the_partition_but_not_the_load() {
    let partitions: [&[(f64, f64)]; 3] = [&[(2.0, 3.0)], &[(2.0, 10.0)], &[(2.0, 30.0)]];
    for (delay, partitions) in [0.2, 1.0, 5.0].into_iter().flat_map(|d| partitions.map(|p| (d, p)))
    {
        let (cut, length) = partitions[0];
        let store = Properties { delay, ..Properties::default() };
        let setup = Setup { store, partitions, time_limit: cut + length + 8.0, ..SETUP };
        let sets = Setup { workload: "set", ..setup };
        for setup in setup.with_other_loads().into_iter().chain([sets]) {
            let probe = setup.probe();
            setup.assert_near("median lag", probe.median_lag, delay);
            setup.assert_near("worst lag", probe.worst_lag, delay);
            // The write that just fails to arrive before the cut waits longest.
            let worst = (length + delay.min(cut)).max(delay);
            setup.assert_near("lag in faults", probe.worst_lag_in_faults, worst);
            setup.assert_near("time to agree", probe.time_to_agree, delay);
            assert_eq!(probe.unseen_writes, 0, "{setup:?}");
        }
    }
}

#[test]
#[ignore = "slow tier"]
fn the_time_to_agree_follows_the_repair_delay_and_the_lag_without_faults_does_not() {
    for repair in [0.5, 2.0, 6.0] {
        let store = Properties { delay: 0.2, repair, ..Properties::default() };
        for setup in (Setup { store, partitions: &[(2.0, 3.0)], ..SETUP }).with_other_loads() {
            let probe = setup.probe();
            setup.assert_near("time to agree", probe.time_to_agree, repair);
            setup.assert_near("lag in faults", probe.worst_lag_in_faults, 3.2 + repair);
            setup.assert_near("worst lag", probe.worst_lag, 0.2);
        }
    }
}

#[test]
#[ignore = "slow tier"]
fn a_periodic_sync_gives_half_its_period_as_the_median_lag() {
    for sync_period in [0.25, 1.0, 4.0] {
        let store = Properties { sync_period, ..Properties::default() };
        for setup in (Setup { store, time_limit: 24.0, ..SETUP }).with_other_loads() {
            let probe = setup.probe();
            setup.assert_near("median lag", probe.median_lag, sync_period / 2.0);
            setup.assert_near("worst lag", probe.worst_lag, sync_period);
            assert_eq!((probe.worst_lag_in_faults, probe.time_to_agree), (None, None));
        }
    }
}

#[test]
fn slow_reads_coarsen_the_stated_resolution_and_hide_no_lag() {
    for latency in [0.03, 0.08, 0.3] {
        let store = Properties { sync_period: 4.0, latency, ..Properties::default() };
        let probe = Setup { store, time_limit: 40.0, ..SETUP }.probe();
        let resolution = probe.resolution_ns as f64 / 1e9;
        assert!((resolution - RESOLUTION.max(2.0 * latency)).abs() < 0.01, "{resolution}");
        let [median, worst] =
            [probe.median_lag, probe.worst_lag].map(|lag| lag.unwrap().ns as f64 / 1e9);
        assert!((4.0 - 0.6 - resolution..=4.0).contains(&worst), "{worst} with {latency}");
        assert!((1.0..3.0).contains(&median), "{median} with {latency}");
    }
}

#[test]
fn a_delay_that_is_longer_than_every_pause_between_faults_is_still_measured() {
    let store = Properties { delay: 4.0, ..Properties::default() };
    let partitions = &[(1.0, 2.0), (5.0, 2.0), (9.0, 2.0), (13.0, 2.0)];
    let setup = Setup { store, partitions, time_limit: 15.0, ..SETUP };
    let probe = setup.probe();
    setup.assert_near("median lag", probe.median_lag, 4.0);
    setup.assert_near("worst lag", probe.worst_lag, 4.0);
    setup.assert_near("time to agree", probe.time_to_agree, 4.0);
}

#[test]
#[ignore = "slow tier"]
fn a_few_undisturbed_writes_do_not_understate_the_lag_of_a_periodic_sync() {
    let partitions = &[(1.0, 2.0), (4.0, 2.0), (7.0, 2.0), (10.0, 2.0), (12.7, 2.0)];
    // Each time limit ends the run in another phase of the sync.
    for (sync_period, time_limit) in
        [3.0, 4.0].into_iter().flat_map(|p| [15.0, 16.0, 17.0, 18.0].map(|t| (p, t)))
    {
        let store = Properties { sync_period, ..Properties::default() };
        let setup = Setup { store, partitions, time_limit, ..SETUP };
        let probe = setup.probe();
        if !probe.worst_lag.unwrap().is_lower_bound {
            setup.assert_near("worst lag", probe.worst_lag, sync_period);
        }
        assert!(probe.worst_lag.unwrap().ns as f64 / 1e9 > sync_period / 2.0, "{probe:?}");
        assert_eq!(probe.unseen_writes, 0);
    }
}

#[test]
fn refused_and_slow_reads_are_no_lag() {
    let strong = Properties { is_linearizable: true, ..Properties::default() };
    for (store, agreement) in [
        (strong, 0.0),
        (Properties { repair: 2.0, failover: 1.0, ..strong }, 2.0),
        (Properties { latency: 0.03, ..strong }, 0.0),
        (Properties { latency: 0.15, ..strong }, 0.0),
        (Properties { latency: 0.3, ..strong }, 0.0),
        (Properties { refuses_every: 7, ..strong }, 0.0),
    ] {
        let setup = Setup { store, partitions: &[(2.0, 5.05)], ..SETUP };
        let probe = setup.probe();
        for lag in [probe.median_lag, probe.worst_lag, probe.worst_lag_in_faults] {
            assert_eq!(lag.map(|lag| lag.to_string()).as_deref(), Some("none"), "{setup:?}");
        }
        setup.assert_near("time to agree", probe.time_to_agree, agreement);
    }
}

#[test]
fn a_write_that_never_appears_gives_a_lower_bound_and_is_counted() {
    let store = Properties { delay: 0.2, drops_every: 10, ..Properties::default() };
    let setup = Setup { store, ..SETUP };
    let Measured { comparison, .. } = setup.execute(true, true);
    let probe = comparison.standings[0].visibility.clone().unwrap();
    assert_eq!(probe.unseen_writes, probe.writes / 10);
    let worst = probe.worst_lag.unwrap();
    assert!(worst.is_lower_bound && worst.ns > 10_000_000_000, "{worst}");
    setup.assert_near("median lag", probe.median_lag, 0.2);
    let text = print(&comparison);
    assert!(text.contains(&format!(" {worst} ")) && text.contains("were still missing"), "{text}");

    let store = Properties { repair: 1_000.0, ..Properties::default() };
    let probe = Setup { store, partitions: &[(2.0, 3.0)], ..SETUP }.probe();
    for delay in [probe.worst_lag_in_faults, probe.time_to_agree] {
        assert!(delay.unwrap().to_string().starts_with("over 2"), "{probe:?}");
    }
}

#[test]
fn the_probe_changes_no_history_and_prolongs_a_run_by_at_most_a_quarter() {
    for (delay, drops_every) in [(0.2, 0), (5.0, 0), (0.2, 10)] {
        let store = Properties { delay, drops_every, ..Properties::default() };
        let setup = Setup { store, partitions: &[(2.0, 3.0)], time_limit: 6.0, ..SETUP };
        let [plain, probed] = [false, true].map(|has_probe| setup.execute(has_probe, false));
        assert!(plain.events == probed.events, "{setup:?}");
        assert!(probed.end <= 1.25 * plain.end + 1e-6, "{} s, not {} s", probed.end, plain.end);
    }
}

#[test]
fn latency_and_availability_follow_their_properties_but_not_the_load() {
    for (latency, refuses_every, failover) in [(0.004, 5, 1.0), (0.019, 20, 2.0)] {
        let is_linearizable = true;
        let store = Properties {
            latency,
            refuses_every,
            failover,
            is_linearizable,
            ..Properties::default()
        };
        let setup = Setup { store, partitions: &[(2.0, 4.0)], time_limit: 8.0, ..SETUP };
        for setup in setup.with_other_loads() {
            let cost = setup.summary().cost;
            let served = 1.0 - 1.0 / refuses_every as f64;
            for (requests, truth) in [
                (&cost.before, served),
                (&cost.after, served),
                (&cost.majority, served * (1.0 - failover / 4.0)),
                (&cost.minority, 0.0),
            ] {
                // At the high rate, the timeouts of the minority side exhaust its clients.
                let Some(share) = requests.availability else {
                    assert!(truth == 0.0 && requests.left_out > 0, "{requests:?} in {setup:?}");
                    continue;
                };
                assert!((share - truth).abs() < 0.08, "{share}, not {truth}, in {setup:?}");
            }
            for requests in [&cost.before, &cost.during, &cost.after, &cost.majority] {
                let times = requests.latency.unwrap();
                for ns in [times.p50_ns, times.p99_ns] {
                    assert!((ns as f64 / 1e9 - latency - 0.001).abs() < 1e-6, "{ns} in {setup:?}");
                }
            }
        }
    }
}

#[test]
fn the_count_of_lost_writes_to_sets_is_the_number_that_were_dropped() {
    for drops_every in [5, 20] {
        let store = Properties { delay: 1.0, drops_every, ..Properties::default() };
        let setup = Setup { store, workload: "set", time_limit: 4.0, ..SETUP };
        let Measured { comparison, dropped, .. } = setup.execute(true, true);
        let mut anomalies = comparison.standings[0].anomalies.iter();
        let lost = anomalies.find(|anomaly| anomaly.kind == AnomalyKind::LostWrite).unwrap();
        assert!(dropped > 0 && lost.count == dropped, "{} of {dropped}", lost.count);
    }
}

/// Every row of the detailed table is either calibrated above, or marked as depending on the workload.
#[test]
fn every_other_figure_is_marked_as_depending_on_the_workload() {
    let store = Properties { delay: 0.2, ..Properties::default() };
    let setup = Setup { store, partitions: &[(2.0, 3.0)], time_limit: 6.0, ..SETUP };
    let text = print(&setup.execute(true, true).comparison);
    let rows = text.lines().skip_while(|line| !line.starts_with("Replication lag"));
    let rows: Vec<&str> = rows.take_while(|line| !line.starts_with("PACELC")).collect();
    assert!(rows.len() > 25, "{text}");
    let calibrated = [
        "Replication lag",
        "Time to agree",
        "Availability",
        "During faults",
        "– reads",
        "– writes",
    ];
    for row in rows {
        let is_latency = row.starts_with("Latency") && !row.contains("maximum");
        let is_calibrated = is_latency || calibrated.iter().any(|start| row.starts_with(start));
        assert!(is_calibrated != row.contains('†'), "{row}");
    }
}

#[test]
fn the_summary_states_the_coarsest_resolution_of_its_stores() {
    let with_latency = |latency| Setup { store: Properties { latency, ..SETUP.store }, ..SETUP };
    let mut comparison = with_latency(0.199).execute(true, false).comparison;
    comparison.standings.extend(with_latency(0.0).execute(true, false).comparison.standings);
    let text = print(&comparison);
    assert!(text.contains("to a resolution of 400 ms"), "{text}");
}

#[test]
fn the_summary_splits_availability_by_side_only_if_all_faults_are_partitions() {
    let setup = Setup { partitions: &[(1.0, 2.0)], time_limit: 4.0, ..SETUP };
    let mut comparison = setup.execute(true, true).comparison;
    for (schedule, has_sides) in
        [("at 1s cut n1 | rest", true), ("at 1s cut n1 | rest; at 2s kill n2", false)]
    {
        comparison.plan.schedule = Some(schedule.parse().unwrap());
        let text = print(&comparison);
        assert_eq!(text.contains("requests served on the majority and minority side"), has_sides);
    }
}

#[test]
fn an_unclaimed_guarantee_is_observed_once_it_has_held_under_contention() {
    let store = Properties { is_linearizable: true, ..SETUP.store };
    // The reference store has no compare-and-set.
    let setup = Setup { store, workload: "set", time_limit: 2.0, ..SETUP };
    let mut comparison = setup.execute(true, true).comparison;
    for was_contended in [false, true] {
        comparison.standings[0].was_contended = was_contended;
        let text = print(&comparison);
        let row = text.lines().find(|line| line.starts_with("reference ")).unwrap();
        assert_eq!(row.contains("linearizable"), was_contended, "{text}");
    }
}
