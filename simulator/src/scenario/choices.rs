//! Random test parameters for `--workload any`: store settings, cluster size, workload, clients and
//! value encoding.
//!
//! Some bugs need a full table, a multi-byte value or a client without a session, and faults alone
//! cannot find them. Seeds therefore vary all of these, and each run enables only a few (Groce et
//! al., "Swarm Testing", ISSTA 2012).

use rand::RngExt;
use rand::seq::IndexedRandom;
use rand_chacha::ChaCha8Rng;
use rashomon_builtin::profile;
use rashomon_builtin::settings::parse_store;
use rashomon_checker::history::Value;
use rashomon_harness::internal::plan::client_flags::ClientFlags;
use rashomon_harness::internal::streams::{Stream, stream};
use rashomon_harness::internal::workload::arrivals::Planned;
use rashomon_harness::internal::workload::script::Script;
use rashomon_harness::plan::WorkloadName;
use rashomon_harness::system::Profile;
use rashomon_stores::internal::catalogue::Store;

use crate::scenario::Scenario;
use crate::scenario::settings::Settings;
use crate::scenario::value_encoding::Values;

/// The choices that [`Settings`] leave to each seed, such as the test parameters for `--workload
/// any`.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Choices {
    /// The possible test parameters, or `None` if they are fixed.
    pub(crate) parameters: Option<Parameters>,
    /// Whether the faults are a random walk.
    pub(crate) has_walk: bool,
    /// The options that apply to every seed.
    pub(crate) fixed: ClientFlags,
}

/// The possible test parameters for `--workload any`. Each seed picks one item from each list, and
/// any workload that the store supports.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Parameters {
    /// The store's name as the user gave it.
    store: String,
    /// The store's possible settings, each paired with a cluster size.
    systems: Vec<(Profile, u16)>,
    concurrency: Vec<u16>,
    rates: Vec<f64>,
}

/// The workload name that lets the seed pick any workload.
pub const ANY: &str = "any";

/// Number of distinct values in runs that write the same values repeatedly.
const DISTINCT_VALUES: i64 = 5;

impl Choices {
    /// Creates the possible parameters for a built-in store. Every parameter that is `None` is
    /// chosen at random per seed. If `store` includes settings, they stay fixed.
    ///
    /// Returns `None` if the store is unknown or does not support `nodes` nodes.
    pub fn new(
        store: &str,
        nodes: Option<u16>,
        concurrency: Option<u16>,
        rate: Option<f64>,
    ) -> Option<Self> {
        let parsed = parse_store(store).ok()?;
        let stores = if store.contains(':') { vec![parsed] } else { parsed.variants() };
        let sizes = given_or_defaults(
            nodes.or(parsed.is_single_node().then_some(1)),
            &[2, 3, 3, 3, 4, 5, 5, 5, 7],
        );
        let with_sizes = |store: Store| {
            sizes
                .iter()
                .filter_map(move |&nodes| Some((profile::profile(store, nodes).ok()?, nodes)))
        };
        let systems: Vec<_> = stores.into_iter().flat_map(with_sizes).collect();
        if systems.is_empty() {
            return None;
        }
        let parameters = Parameters {
            store: store.to_owned(),
            systems,
            concurrency: given_or_defaults(concurrency, &[2, 5, 10, 10, 10, 30]),
            rates: given_or_defaults(rate, &[20.0, 50.0, 100.0, 100.0, 100.0, 250.0]),
        };
        Some(Choices { parameters: Some(parameters), ..Choices::default() })
    }
}

impl Parameters {
    /// Generates the scenario for `seed`. The faults, planted bug and time limit come from
    /// `settings`.
    pub(crate) fn generate_scenario(&self, seed: u64, settings: &Settings) -> Scenario {
        let rng = &mut stream(seed, Stream::Choices);
        let (profile, nodes) = pick_random(&self.systems, rng);
        let supported: Vec<_> =
            WorkloadName::all().filter(|it| profile.check_workload(*it).is_ok()).collect();
        let workload = pick_random(&supported, rng);
        let (concurrency, rate) =
            (pick_random(&self.concurrency, rng), pick_random(&self.rates, rng));
        // Repeat values only for linearizable registers. Weaker guarantees can be checked only if
        // each value identifies a single write.
        let can_repeat = workload == WorkloadName::default() && profile.guarantees.linearizable;
        let chosen = Settings { profile, nodes, workload, concurrency, rate, ..settings.clone() };
        let mut scenario = Scenario::with_fixed_parameters(seed, &chosen);
        vary_clients(&mut scenario, concurrency, rng);
        if can_repeat && rng.random_bool(0.3) {
            scenario.operations = with_repeated_values(&scenario.operations);
        }
        scenario
    }

    /// Returns the command-line options that select these choices.
    pub(crate) fn command_line_options(&self) -> String {
        fn option_if_fixed<T: PartialEq + ToString>(option: &str, all: &[T]) -> String {
            let is_given = all.iter().all(|it| *it == all[0]);
            if is_given { format!(" --{option} {}", all[0].to_string()) } else { String::new() }
        }
        let sizes: Vec<u16> = self.systems.iter().map(|(_, nodes)| *nodes).collect();
        let given = [
            option_if_fixed("nodes", &sizes),
            option_if_fixed("concurrency", &self.concurrency),
            option_if_fixed("rate", &self.rates),
        ];
        format!("--store {} --workload {ANY}{}", self.store, given.concat())
    }
}

/// Chooses the encoding of values, how many of the `concurrency` clients have no session, and whether
/// the store's limits are small.
pub(crate) fn vary_clients(scenario: &mut Scenario, concurrency: u16, rng: &mut ChaCha8Rng) {
    let encodings = [
        Values::Integers,
        Values::Integers,
        Values::Integers,
        Values::Text,
        Values::Unicode,
        Values::Large,
    ];
    scenario.values = pick_random(&encodings, rng);
    scenario.sessionless = pick_random(&[0, 0, 0, concurrency / 2, concurrency], rng);
    scenario.small_limits = rng.random_bool(0.25);
}

fn given_or_defaults<T: Clone>(given: Option<T>, defaults: &[T]) -> Vec<T> {
    given.map_or_else(|| defaults.to_vec(), |given| vec![given])
}

fn pick_random<T: Clone>(all: &[T], rng: &mut ChaCha8Rng) -> T {
    all.choose(rng).expect("no list of choices is empty").clone()
}

/// Maps the values in a register script onto a small set, so that they repeat.
fn with_repeated_values(script: &Script) -> Script {
    fn to_small_value(value: &Value) -> Value {
        match value {
            Value::Int(number) => Value::Int(number % DISTINCT_VALUES),
            Value::List(pair) => Value::list(pair.iter().map(to_small_value)),
            other => other.clone(),
        }
    }
    let mut operations: Vec<Planned> = script.operations().to_vec();
    for Planned { operation, .. } in &mut operations {
        operation.value = to_small_value(&operation.value);
    }
    Script::new(operations)
}
