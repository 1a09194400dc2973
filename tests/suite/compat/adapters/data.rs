//! Tests of the deprecated API for faults, requests, workloads and guarantees.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;

use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;
use rashomon::campaign::Tally;
use rashomon::campaign::plan::{Election, WorkloadName};
use rashomon::compare::contestant::Contestant;
use rashomon::contract::Contract;
use rashomon::sim::climate::{Kind, Kinds};
use rashomon::workload::script::Script;
use rashomon::workload::{
    Action, Append, Counter, Delete, Outcome, Register, Request, Set, Workload,
};
use rashomon_checker::consistency::{Clocks, Promise};
use rashomon_harness::operation::Operation;
use rashomon_nemesis::{Ailment, Damage, Ending, Fault, Mixture, Node, Pick};
use rashomon_stores::catalogue::Store;
use rashomon_stores::raft::ReadMode;

#[test]
fn renamed_variants_construct_the_new_ones() {
    use rashomon_nemesis::Action;

    let leader = || Pick::Leader.into();
    assert_eq!(Fault::End(Ending::Kill, leader()), Fault::kill(Pick::Leader));
    assert_eq!(Fault::Ail(Ailment::Pause, leader()), Fault::Node(Ailment::Pause, leader()));
    assert_eq!(Fault::Damage(Damage::Flip, leader()), Fault::File(Damage::Flip, leader()));
    let n1 = || BTreeSet::from([Node(1)]);
    assert_eq!(Action::End(Ending::Stop, n1()), Action::Shutdown(Ending::Stop, n1()));
    assert_eq!(Action::Ail(Ailment::Fill, n1()), Action::Node(Ailment::Fill, n1()));
    assert_eq!(Action::Damage(Damage::Save, n1()), Action::File(Damage::Save, n1()));
}

#[test]
fn deprecated_methods_return_their_old_results() {
    let mixture = Mixture::draw(&"kill,pause".parse().unwrap(), 1);
    assert_eq!(mixture.packages(), mixture.kinds());
    assert!(Store::default().chooses_reads() && !Store::Single.chooses_reads());
    let timing = Election { min_ms: 100, max_ms: 200 }.timing();
    assert_eq!(
        (timing.heartbeat_ms, timing.election_min_ms, timing.election_max_ms),
        (20, 100, 200)
    );
    let tally = Tally::default();
    for (count, value) in [(&tally.ok, 1), (&tally.fail, 2), (&tally.info, 4)] {
        count.store(value, Ordering::Relaxed);
    }
    assert_eq!(tally.ended(), 7);
}

#[test]
fn simulated_fault_kinds_accept_network_and_are_filtered_by_store() {
    let kinds = |text: &str| text.parse::<Kinds>().unwrap();
    assert_eq!(kinds("kill, network").0, BTreeSet::from([Kind::Kill, Kind::Network]));
    assert!("flood".parse::<Kinds>().is_err());
    assert_eq!(kinds("all").suiting(Store::Single), Ok(kinds("kill,pause,network,disk,clock,cpu")));
    assert!(kinds("kill,partition").suiting(Store::Single).is_err());
    assert_eq!(kinds("kill,clock").packages().to_string(), "kill");
    assert_eq!(kinds("disk").draw(&mut ChaCha8Rng::seed_from_u64(1)), kinds("disk"));
}

#[test]
fn requests_keep_their_text_form() {
    for (text, action) in [
        ("read x0", Action::Read),
        ("write x0 5", Action::Write(5)),
        ("cas x0 5 6", Action::Cas { expected: 5, new: 6 }),
        ("delete x0", Action::Delete),
        ("get x0", Action::Get),
        ("append x0 7", Action::Append(7)),
        ("elements x0", Action::Elements),
        ("add x0 8", Action::Add(8)),
        ("count x0", Action::Count),
        ("increment x0 -1", Action::Increment(-1)),
    ] {
        let request = Request { key: "x0".into(), action };
        assert_eq!(request.to_string(), text);
        assert_eq!(Ok(Operation::from(&request)), text.parse());
        assert_eq!(text.parse(), Ok(request));
    }
    for text in ["", "read", "write x0", "txn r x0", "enqueue 5"] {
        assert!(text.parse::<Request>().is_err(), "{text}");
    }
}

#[test]
fn a_script_reads_each_key_by_its_type() {
    let script = "at 1s client 0 read b\nat 2s client 0 add b 1\nat 3s client 0 write a 1";
    let reads = script.parse::<Script>().unwrap().reads();
    assert_eq!(reads, ["read a", "elements b"].map(|text| text.parse().unwrap()));
}

#[test]
fn workloads_generate_the_operations_of_their_generators() {
    let typed: [(WorkloadName, &str, Box<dyn Workload>); 5] = [
        (WorkloadName::Register, "register", Box::new(Register::new())),
        (WorkloadName::Delete, "delete", Box::new(Delete::new())),
        (WorkloadName::Append, "append", Box::new(Append::new())),
        (WorkloadName::Set, "set", Box::new(Set::new())),
        (WorkloadName::Counter, "counter", Box::new(Counter::new())),
    ];
    for (name, text, by_type) in typed {
        assert_eq!(Ok(name), text.parse());
        for mut workload in [by_type, name.build()] {
            let mut generator = name.new_generator();
            let [mut old, mut new] = [1, 1].map(ChaCha8Rng::seed_from_u64);
            let mut reads = BTreeSet::new();
            for _ in 0..500 {
                let (request, operation) = (workload.next(&mut old), generator.next(&mut new));
                assert_eq!(Operation::from(&request), operation);
                let outcome = Outcome::Ok(request.action.argument());
                workload.observe(&request, &outcome);
                generator.observe(&operation, &outcome);
                reads.insert(Request { action: request.action.reader(), ..request }.to_string());
            }
            let last: BTreeSet<_> = workload.final_reads().iter().map(Request::to_string).collect();
            assert_eq!((workload.model(), last), (name.model, reads));
        }
    }
}

#[test]
fn a_contract_has_the_guarantees_of_its_store() {
    assert_eq!(Contract::of("raft", 3), Contract::strong());
    assert_eq!(Contract::of("custom", 3), Contract::strong());
    let eventual = Contract::of("eventual", 3);
    assert_eq!(eventual, Contract { clocks: Clocks::Hybrid, ..Contract::of_local_reads() });
    assert_eq!(eventual.to_string().parse(), Ok(Contract::of_local_reads()));
    let asked: Contract = "convergence".parse().unwrap();
    assert_eq!(asked.promises, [Promise::Convergence]);
    assert_eq!(asked.asked_of("eventual", 3).clocks, Clocks::Hybrid);
    assert!("serializable".parse::<Contract>().is_err());
}

#[test]
fn a_contestant_separates_the_store_from_its_read_mode() {
    let local: Contestant = "raft:reads=local".parse().unwrap();
    assert_eq!(local, Contestant { store: Store::default(), reads: ReadMode::Local });
    assert_eq!(local.to_string(), "raft:reads=local");
    assert_eq!(local.contract(), Some(Contract::of_local_reads()));
    assert_eq!("single".parse::<Contestant>().unwrap().nodes(5), 1);
    assert!("single:reads=local".parse::<Contestant>().is_err());
}
