//! What a seed draws beside its faults, with `--workload any`: the store's settings, nodes, workload, clients, values.
//!
//! A bug that needs a full table, a value in several bytes or a client without a session is found by no schedule of
//! faults. So runs differ in all of that, and each has little of it (Groce et al., "Swarm Testing", ISSTA 2012).

use rand::RngExt;
use rand::seq::IndexedRandom;
use rand_chacha::ChaCha8Rng;
use rashomon_checker::history::Value;
use rashomon_harness::script::{Planned, Script};
use rashomon_harness::streams::{Stream, stream};
use rashomon_harness::system::Profile;
use rashomon_harness::workload::WorkloadName;
use rashomon_stores::catalogue::Store;
use rashomon_systems::builtin;

use crate::{Scenario, Settings, Values};

/// What is left to the seed. Of each list it draws one; the workload is any that the system can have.
#[derive(Clone, Debug, PartialEq)]
pub struct Choices {
    /// The store as it was named.
    store: String,
    /// Its variants, each with a number of nodes.
    systems: Vec<(Profile, u16)>,
    concurrency: Vec<u16>,
    rates: Vec<f64>,
}

/// The name that stands for every workload.
pub const ANY: &str = "any";

/// So many different values are written where values repeat.
const FEW: i64 = 5;

impl Choices {
    /// All that is not given, for a built-in store. One that is named with settings keeps them. `None` if there is no
    /// such store, or it cannot run on so many nodes.
    pub fn new(
        store: &str,
        nodes: Option<u16>,
        concurrency: Option<u16>,
        rate: Option<f64>,
    ) -> Option<Self> {
        let named: Store = store.parse().ok()?;
        let stores = if store.contains(':') { vec![named] } else { named.variants() };
        let sizes = given_or(nodes.or(named.is_alone().then_some(1)), &[2, 3, 3, 3, 4, 5, 5, 5, 7]);
        let sized = |store: Store| {
            sizes
                .iter()
                .filter_map(move |&nodes| Some((builtin::profile(store, nodes).ok()?, nodes)))
        };
        let systems: Vec<_> = stores.into_iter().flat_map(sized).collect();
        (!systems.is_empty()).then(|| Choices {
            store: store.to_owned(),
            systems,
            concurrency: given_or(concurrency, &[2, 5, 10, 10, 10, 30]),
            rates: given_or(rate, &[20.0, 50.0, 100.0, 100.0, 100.0, 250.0]),
        })
    }

    /// The scenario of a seed, with the faults, the bug and the time of these settings.
    pub(crate) fn scenario(&self, seed: u64, settings: &Settings) -> Scenario {
        let rng = &mut stream(seed, Stream::Choices);
        let (profile, nodes) = one_of(&self.systems, rng);
        let fitting: Vec<_> =
            WorkloadName::all().filter(|it| profile.check_workload(*it).is_ok()).collect();
        let workload = one_of(&fitting, rng);
        let (concurrency, rate) = (one_of(&self.concurrency, rng), one_of(&self.rates, rng));
        // Weaker guarantees can be judged only where a value tells which write it is.
        let can_repeat = workload == WorkloadName::default() && profile.guarantees.linearizable;
        let drawn = Settings {
            profile,
            nodes,
            workload,
            concurrency,
            rate,
            choices: None,
            ..settings.clone()
        };
        let mut scenario = Scenario::generate(seed, &drawn);
        let kinds = [
            Values::Integers,
            Values::Integers,
            Values::Integers,
            Values::Text,
            Values::Unicode,
            Values::Large,
        ];
        scenario.values = one_of(&kinds, rng);
        scenario.sessionless = one_of(&[0, 0, 0, concurrency / 2, concurrency], rng);
        scenario.small_limits = rng.random_bool(0.25);
        if can_repeat && rng.random_bool(0.3) {
            scenario.operations = repeating(&scenario.operations);
        }
        scenario
    }

    /// The options that ask for these choices.
    pub(crate) fn options(&self) -> String {
        fn given<T: PartialEq + ToString>(option: &str, all: &[T]) -> String {
            let is_given = all.iter().all(|it| *it == all[0]);
            if is_given { format!(" --{option} {}", all[0].to_string()) } else { String::new() }
        }
        let sizes: Vec<u16> = self.systems.iter().map(|(_, nodes)| *nodes).collect();
        let given = [
            given("nodes", &sizes),
            given("concurrency", &self.concurrency),
            given("rate", &self.rates),
        ];
        format!("--store {} --workload {ANY}{}", self.store, given.concat())
    }
}

fn given_or<T: Clone>(given: Option<T>, usual: &[T]) -> Vec<T> {
    given.map_or_else(|| usual.to_vec(), |given| vec![given])
}

fn one_of<T: Clone>(all: &[T], rng: &mut ChaCha8Rng) -> T {
    all.choose(rng).expect("no list of choices is empty").clone()
}

/// The same operations of registers with a few values, again and again.
fn repeating(script: &Script) -> Script {
    fn few(value: &Value) -> Value {
        match value {
            Value::Int(number) => Value::Int(number % FEW),
            Value::List(pair) => Value::list(pair.iter().map(few)),
            other => other.clone(),
        }
    }
    let mut operations: Vec<Planned> = script.operations().to_vec();
    for Planned { operation, .. } in &mut operations {
        operation.value = few(&operation.value);
    }
    Script::new(operations)
}
