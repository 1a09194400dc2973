//! Compares the engines with a brute-force oracle on tens of thousands of small random histories of
//! every model.

mod checking;
mod choices;
mod corpus;
mod explanations;
mod graph;
mod key_value;
#[cfg(feature = "program")]
mod model_programs;
mod recorder;
mod search_effort;
mod update_results;
mod whole_collections;

use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;
use rashomon_checker::history::Value;
use rashomon_checker::internal::engines::brute;
use rashomon_checker::internal::history::operation::NEVER;
use rashomon_checker::internal::linearizability::examine;
use rashomon_checker::internal::model::built_in::Model;
use rashomon_checker::internal::model::problem::Engine;
use rashomon_checker::verdict::Limit;
use rashomon_checker::{History, Options};

use crate::judge::{hold, rule};
use crate::structures::{STRUCTURES, structure};
use crate::support;
use crate::support::{WORKLOADS, Workload, history};
use crate::thorough::cases;
use crate::unique::{Unique, unique};

/// Number of random histories per workload.
const CASES: u64 = cases(15_000);

/// Number of random histories per workload for each search engine.
const CASES_PER_ENGINE: u64 = cases(100_000);

/// Asserts that the check agrees with the oracle. Returns whether `history` is linearizable.
fn assert_matches_oracle(
    history: &History,
    model: &Model,
    options: &Options,
    context: &str,
) -> bool {
    let expected = rule(history, model);
    let decided = hold(history, model, options, &expected, context);
    let searches = [Some(Engine::Lazy), Some(Engine::General)];
    let must_decide = searches.contains(&options.engine);
    assert!(
        decided.is_some() || !must_decide,
        "{context}: the engine should have decided this history"
    );
    expected.linearizable
}

fn check_workload(workload: Workload) {
    let mut verdicts = [0, 0];
    for seed in 0..CASES {
        let (history, mut rng) = history(workload, seed, brute::LIMIT);
        let name = workload.model(&mut rng);
        let model: Model = name.parse().expect(name);
        let context = format!("seed {seed} of {workload:?} as {name}");
        let is_valid = assert_matches_oracle(&history, &model, &Options::default(), &context);
        verdicts[usize::from(is_valid)] += 1;
    }
    let min_count = CASES / 10;
    assert!(
        verdicts.iter().all(|&count| count > min_count),
        "{workload:?} is one-sided: {verdicts:?}"
    );
}

/// Checks histories with unique values, with automatic engine selection and with forced engines.
#[test]
#[ignore = "gate"]
fn unique_value_histories_match_the_oracle() {
    use Unique::{CasRegister, KvList, KvText, KvWhole, Register};
    let engines = [None, Some(Engine::Zones), Some(Engine::General)];
    for object in [Register, CasRegister, KvWhole, KvText, KvList] {
        for seed in 0..CASES {
            let (history, mut rng) = unique(object, seed, brute::LIMIT);
            let name = object.model(&mut rng);
            let model: Model = name.parse().expect(name);
            let engine = engines[seed as usize % engines.len()];
            let options = Options { engine, ..Options::default() };
            let context = format!("seed {seed} of {object:?} as {name} with {engine:?}");
            assert_matches_oracle(&history, &model, &options, &context);
        }
    }
}

/// Checks histories of data structures, with automatic engine selection and with the general
/// engine.
#[test]
fn data_structure_histories_match_the_oracle() {
    let engines = [None, Some(Engine::General)];
    for kind in STRUCTURES {
        for seed in 0..CASES / 3 {
            let (history, name) = structure(kind, seed, brute::LIMIT);
            let model: Model = name.parse().expect(name);
            let engine = engines[seed as usize % engines.len()];
            let options = Options { engine, ..Options::default() };
            assert_matches_oracle(
                &history,
                &model,
                &options,
                &format!("seed {seed} as {name} with {engine:?}"),
            );
        }
    }
}

/// Compares a search engine's verdict, and the first operation that cannot be linearized, with the
/// oracle.
fn check_engine(workload: Workload, engine: Engine) {
    let explanation_limit = Limit::Steps(0);
    let options = Options { engine: Some(engine), explanation_limit, ..Options::default() };
    let mut verdicts = [0, 0];
    for seed in 0..CASES_PER_ENGINE {
        let (history, mut rng) = history(workload, CASES + seed, brute::LIMIT);
        let name = workload.model(&mut rng);
        let model: Model = name.parse().expect(name);
        let context = format!("seed {} of {workload:?} as {name} with {engine}", CASES + seed);
        verdicts[usize::from(assert_matches_oracle(&history, &model, &options, &context))] += 1;
    }
    assert!(verdicts.iter().all(|&count| count > CASES_PER_ENGINE / 10), "one-sided: {verdicts:?}");
}

#[test]
#[ignore = "gate"]
fn lazy_engine_matches_the_oracle_on_registers() {
    check_engine(Workload::Register, Engine::Lazy);
}

#[test]
#[ignore = "gate"]
fn lazy_engine_matches_the_oracle_on_cas_registers() {
    check_engine(Workload::CasRegister, Engine::Lazy);
}

#[test]
#[ignore = "gate"]
fn lazy_engine_matches_the_oracle_on_kv() {
    check_engine(Workload::KvWhole, Engine::Lazy);
}

#[test]
#[ignore = "gate"]
fn general_engine_matches_the_oracle_on_cas_registers() {
    check_engine(Workload::CasRegister, Engine::General);
}

#[test]
#[ignore = "gate"]
fn general_engine_matches_the_oracle_on_multi_registers() {
    check_engine(Workload::MultiRegister, Engine::General);
}

#[test]
#[ignore = "gate"]
fn general_engine_matches_the_oracle_on_kv_text() {
    check_engine(Workload::KvText, Engine::General);
}

/// Checks histories of several keys without partitioning them.
#[test]
#[ignore = "gate"]
fn unpartitioned_keys_match_the_oracle() {
    let options = Options { partition: false, ..Options::default() };
    let mut verdicts = [0, 0];
    for seed in 0..CASES_PER_ENGINE / 2 {
        let workload = WORKLOADS[seed as usize % WORKLOADS.len()];
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let mut all = Vec::new();
        for key in &["x", "y", "z"][seed as usize % 2..] {
            let mut operations = support::random_operations(workload, &mut rng, brute::LIMIT);
            operations.iter_mut().for_each(|operation| operation.key = Some(Value::from(*key)));
            all.append(&mut operations);
        }
        let events = support::events(&all, &mut rng);
        let history = History::from_events(&events).expect("a history");
        let name = workload.model(&mut rng);
        let model: Model = name.parse().expect(name);
        let context = format!("seed {seed} of {workload:?} as {name}, keys together");
        verdicts[usize::from(assert_matches_oracle(&history, &model, &options, &context))] += 1;
        let examined = examine(&history, &model, &options).expect("decodes");
        assert_eq!(examined.parts, 1, "{context}");
    }
    assert!(verdicts.iter().all(|&count| count > CASES_PER_ENGINE / 40), "one-sided: {verdicts:?}");
}

#[test]
fn register_matches_the_oracle() {
    check_workload(Workload::Register);
}

#[test]
fn cas_register_matches_the_oracle() {
    check_workload(Workload::CasRegister);
}

#[test]
fn multi_register_matches_the_oracle() {
    check_workload(Workload::MultiRegister);
}

#[test]
fn kv_with_whole_values_matches_the_oracle() {
    check_workload(Workload::KvWhole);
}

#[test]
fn kv_with_text_values_matches_the_oracle() {
    check_workload(Workload::KvText);
}

#[test]
fn kv_with_list_values_matches_the_oracle() {
    check_workload(Workload::KvList);
}

#[test]
fn mutex_matches_the_oracle() {
    check_workload(Workload::Mutex);
}

#[test]
fn event_positions_match_real_time_order() {
    for seed in 0..2_000 {
        let workload = WORKLOADS[seed as usize % WORKLOADS.len()];
        let (history, _) = history(workload, seed, brute::LIMIT);
        for one in history.operations() {
            for other in history.operations() {
                let (Some(end), Some(start)) = (one.return_time(), other.call_time()) else {
                    continue;
                };
                let certain = one.ret() != NEVER;
                assert_eq!(one.ret() < other.call(), certain && end < start, "seed {seed}");
            }
        }
    }
}
