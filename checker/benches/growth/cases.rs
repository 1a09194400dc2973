//! Enumerates the cells: a valid and an invalid history for every model, weaker guarantee and
//! isolation level, in every variation.

use std::rc::Rc;

use clap::Parser;
use rashomon_checker::VerdictKind;
use rashomon_checker::internal::transactions::elle_models::ElleLevel;
use rashomon_checker::internal::transactions::level::{Isolation, Order};
use rashomon_checker::verdict::Level;

use super::cell::{Case, Omission, Requirement, Variation};
use super::collections;
use super::guarantees::{self, Bug};
use super::isolation::{self, Anomaly, Data};
use super::models::{self, RemovalOrder};
use crate::script::{HistoryBuilder, Placement};
use crate::txn_store;

type Workload = Rc<dyn Fn(&mut HistoryBuilder)>;

/// Each variation has a late violation. The baseline also has one of these lists of placements.
const ELSEWHERE: &[Placement] = &[Placement::Early, Placement::Many];
const ELSEWHERE_AND_OLD: &[Placement] =
    &[Placement::Early, Placement::Many, Placement::LateOld, Placement::ManyOld];

/// Variations that a workload leaves out.
#[derive(Clone, Copy)]
struct Without {
    variations: &'static [Variation],
    reason: &'static str,
}

const REPEATS: &[Variation] = &[Variation::OneRepeat, Variation::ManyRepeats];
const ONE_OBJECT: Without =
    Without { variations: &[Variation::OneKey], reason: "the baseline has one key" };
const NO_KEYS: Without = Without {
    variations: &[Variation::OneKey, Variation::ManyKeys],
    reason: "the checker looks at each operation alone",
};
const NO_VALUES: Without =
    Without { variations: REPEATS, reason: "no operation stores a value that a read returns" };
const UNIQUE_VALUES: Without =
    Without { variations: REPEATS, reason: "the manual requires unique values" };
const AMOUNTS: Without =
    Without { variations: &[Variation::OneRepeat], reason: "amounts repeat in the baseline" };
const CHECKED_AS_ANOTHER: Without = Without {
    variations: Variation::ALL.split_at(1).1,
    reason: "it is checked as another level, which has this cell",
};

/// Those of Elle's models that have a search of their own. Each forbids a lost update.
const ELLE_SEARCHES: [&str; 4] =
    ["cursor-stability", "update-atomic", "consistent-view", "update-serializable"];

/// A workload, and the requirements that its planted violation breaks.
struct Planted {
    workload: Workload,
    requirements: Vec<Requirement>,
    /// The further placements of the violation in the baseline.
    placements: &'static [Placement],
}

/// All cases, and the cells that are left out.
#[derive(Default)]
pub(crate) struct Enumeration {
    pub(crate) cases: Vec<Case>,
    pub(crate) omissions: Vec<Omission>,
}

impl Enumeration {
    pub(crate) fn new() -> Self {
        let mut enumeration = Enumeration::default();
        enumeration.add_objects();
        enumeration.add_collections();
        enumeration.add_guarantees();
        enumeration.add_particular_anomalies();
        enumeration.add_transactions("txn/lists", Data::Lists, "list-append");
        enumeration.add_transactions("txn/registers", Data::Registers, "rw-register");
        enumeration.add_transactions("txn/predicates", Data::Predicates, "rw-register");
        enumeration.add_unusual_transactions();
        enumeration
    }

    /// Adds one case, whose verdict follows from `placement`.
    fn add_case(
        &mut self,
        family: &str,
        variation: Variation,
        placement: Placement,
        workload: &Workload,
        requirements: &[Requirement],
    ) {
        let workload = Rc::clone(workload);
        let generate = move |steps| {
            let mut script = HistoryBuilder::new(steps, placement);
            variation.apply(&mut script);
            workload(&mut script);
            script.finish()
        };
        let is_valid = placement == Placement::Valid;
        self.cases.push(Case {
            family: family.to_owned(),
            variation,
            placement: placement.name(),
            expected: if is_valid { VerdictKind::Valid } else { VerdictKind::Violation },
            requirements: requirements.to_vec(),
            generate: Rc::new(generate),
        });
    }

    /// Adds the baseline with a late violation, and with one in each of `placements`.
    fn add_violations(&mut self, family: &str, planted: &Planted) {
        let Planted { workload, requirements, placements } = planted;
        for &placement in [Placement::Late].iter().chain(*placements) {
            self.add_case(family, Variation::Baseline, placement, workload, requirements);
        }
    }

    /// Adds every variation of workloads that differ only in their violations, and so share their
    /// valid histories.
    fn add_family(&mut self, family: &str, without: &[Without], workloads: &[Planted]) {
        let all: Vec<Requirement> =
            workloads.iter().flat_map(|planted| planted.requirements.clone()).collect();
        for variation in Variation::ALL {
            let omitted = without.iter().find(|without| without.variations.contains(&variation));
            if let Some(&Without { reason, .. }) = omitted {
                self.omissions.extend(all.iter().map(|requirement| Omission {
                    family: family.to_owned(),
                    requirement: requirement.clone(),
                    variation,
                    reason,
                }));
                continue;
            }
            self.add_case(family, variation, Placement::Valid, &workloads[0].workload, &all);
            for planted in workloads {
                if variation == Variation::Baseline {
                    self.add_violations(family, planted);
                } else {
                    let Planted { workload, requirements, .. } = planted;
                    self.add_case(family, variation, Placement::Late, workload, requirements);
                }
            }
        }
    }

    fn add_models(
        &mut self,
        names: &[&str],
        placements: &'static [Placement],
        without: &[Without],
        workload: fn(&mut HistoryBuilder),
    ) {
        let requirements = names.iter().map(|&name| Requirement::Model(name.to_owned())).collect();
        let planted = Planted { workload: Rc::new(workload), requirements, placements };
        self.add_family("model", without, &[planted]);
    }

    fn add_listings(
        &mut self,
        family: &str,
        models: &[Requirement],
        workload: fn(&mut HistoryBuilder),
    ) {
        let planted = Planted {
            workload: Rc::new(workload),
            requirements: models.to_vec(),
            placements: ELSEWHERE,
        };
        self.add_family(family, &[NO_VALUES], &[planted]);
    }

    fn add_objects(&mut self) {
        self.add_models(&["register"], ELSEWHERE_AND_OLD, &[], |script| {
            models::register_workload(script, false);
        });
        self.add_models(&["cas-register"], ELSEWHERE_AND_OLD, &[], |script| {
            models::register_workload(script, true);
        });
        let multi_register = models::multi_register_workload;
        self.add_models(&["multi-register"], ELSEWHERE_AND_OLD, &[], multi_register);
        self.add_models(&["kv"], ELSEWHERE_AND_OLD, &[ONE_OBJECT], models::kv_workload);
        let locks = ["mutex", "owner-lock", "reentrant-lock"];
        self.add_models(&locks, ELSEWHERE, &[ONE_OBJECT, NO_VALUES], models::lock_workload);
        self.add_models(&["set"], ELSEWHERE, &[NO_VALUES], models::set_workload);
        let reads_sets = [Requirement::Model("set".to_owned())];
        self.add_listings("whole-sets", &reads_sets, |script| {
            models::listing_workload(script, true);
        });
        let lists_keys =
            ["kv", "kv(list=snapshot)"].map(|name| Requirement::Model(name.to_owned()));
        self.add_listings("listings", &lists_keys, |script| {
            models::listing_workload(script, false);
        });
        self.add_models(&["counter"], ELSEWHERE_AND_OLD, &[ONE_OBJECT, AMOUNTS], |script| {
            models::counter_workload(script, false);
        });
        self.add_models(&["queue"], ELSEWHERE, &[ONE_OBJECT], |script| {
            models::container_workload(script, ["enqueue", "dequeue"], RemovalOrder::Oldest);
        });
        self.add_models(&["unordered-queue"], ELSEWHERE, &[ONE_OBJECT, UNIQUE_VALUES], |script| {
            models::container_workload(script, ["enqueue", "dequeue"], RemovalOrder::Any);
        });
        self.add_models(&["stack"], ELSEWHERE, &[ONE_OBJECT], |script| {
            models::container_workload(script, ["push", "pop"], RemovalOrder::Newest);
        });
        self.add_models(&["priority-queue"], ELSEWHERE, &[ONE_OBJECT], |script| {
            models::container_workload(script, ["insert", "poll"], RemovalOrder::Smallest);
        });
        let numbers = [ONE_OBJECT, NO_VALUES];
        self.add_models(&["fencing-token"], ELSEWHERE_AND_OLD, &numbers, |script| {
            models::increasing_numbers_workload(script, "acquire");
        });
        self.add_models(&["etcd"], ELSEWHERE_AND_OLD, &[], models::etcd_workload);
    }

    fn add_collections(&mut self) {
        let without_values = [ONE_OBJECT, NO_VALUES];
        self.add_models(&["grow-only-set", "set-full"], ELSEWHERE, &[ONE_OBJECT], |script| {
            collections::growing_set_workload(script, "add");
        });
        self.add_models(&["comments"], ELSEWHERE, &[ONE_OBJECT], |script| {
            collections::growing_set_workload(script, "write");
        });
        self.add_models(&["bank"], ELSEWHERE, &without_values, collections::bank_workload);
        let total_queue = collections::total_queue_workload;
        self.add_models(&["total-queue"], ELSEWHERE, &[ONE_OBJECT], total_queue);
        self.add_models(&["unique-ids"], ELSEWHERE, &without_values, |script| {
            models::increasing_numbers_workload(script, "generate");
        });
        self.add_models(&["monotonic"], ELSEWHERE_AND_OLD, &without_values, |script| {
            models::increasing_numbers_workload(script, "increment");
        });
        self.add_models(&["echo"], ELSEWHERE, &[NO_KEYS], collections::echo_workload);
        let log = collections::log_workload;
        self.add_models(&["log"], ELSEWHERE, &[ONE_OBJECT, UNIQUE_VALUES], log);
        self.add_models(&["watch"], ELSEWHERE, &[], collections::watch_workload);
        self.add_models(&["lease-ttl"], ELSEWHERE, &without_values, collections::lease_workload);
        let subkeys = collections::sequential_subkeys_workload;
        self.add_models(&["sequential"], ELSEWHERE, &[NO_KEYS, NO_VALUES], subkeys);
    }

    fn add_guarantees(&mut self) {
        let forbid_stale_reads = [
            "read-your-writes",
            "monotonic-reads",
            "coherence",
            "pram",
            "causal",
            "causal-convergence",
            "causal-memory",
            "sequential",
        ];
        let forbid_lost_writes = ["no-lost-writes", "monotonic-writes", "writes-follow-reads"];
        let replicas = [
            on_replicas(&["convergence"], ELSEWHERE, Bug::Divergence),
            on_replicas(&["no-values-from-nowhere"], ELSEWHERE, guarantees::READS_UNWRITTEN_VALUE),
            on_replicas(&forbid_lost_writes, ELSEWHERE, Bug::LostWrite),
            on_replicas(&forbid_stale_reads, ELSEWHERE_AND_OLD, Bug::StaleRead),
        ];
        self.add_family("guarantee/registers", &[], &replicas);
        let deletes = on_replicas(&["no-resurrection"], ELSEWHERE, Bug::Resurrection);
        self.add_family("guarantee/registers", &[], &[deletes]);
        let real_time =
            violating(&["regular", "safe"], ELSEWHERE_AND_OLD, models::safe_register_workload);
        self.add_family("guarantee/registers", &[], &[real_time]);
        let counter = violating(&["no-values-from-nowhere"], ELSEWHERE, |script| {
            models::counter_workload(script, true);
        });
        self.add_family("guarantee/counter", &[ONE_OBJECT, AMOUNTS], &[counter]);
        let set = violating(&["no-lost-writes"], ELSEWHERE, |script| {
            collections::growing_set_workload(script, "add");
        });
        self.add_family("guarantee/set", &[ONE_OBJECT], &[set]);
        let names =
            ["no-false-concurrency", "read-your-writes", "monotonic-reads", "no-lost-writes"];
        let siblings = violating(&names, ELSEWHERE, guarantees::siblings_workload);
        self.add_family("guarantee/siblings", &[ONE_OBJECT], &[siblings]);
    }

    /// Adds violations that the weaker consistency models permit, and some among compare-and-sets.
    fn add_particular_anomalies(&mut self) {
        for (anomaly, guarantee, bug) in [
            ("store-buffer", "sequential", guarantees::STORE_BUFFER),
            ("flip", "causal-memory", guarantees::READS_BOTH_ORDERS),
            ("two-orders", "causal-convergence", guarantees::CLIENTS_DISAGREE_ON_ORDER),
        ] {
            let planted = on_replicas(&[guarantee], ELSEWHERE, bug);
            self.add_violations(&format!("guarantee/registers+{anomaly}"), &planted);
        }
        let names = ["regular", "causal", "read-your-writes", "monotonic-reads"];
        let cas = violating(&names, &[], |script| models::register_workload(script, true));
        self.add_violations("guarantee/registers+cas", &cas);
    }

    /// Adds every isolation level on `data`. Under `model`, the checker reports on all levels.
    fn add_transactions(&mut self, family: &str, data: Data, model: &str) {
        let model = Requirement::Model(model.to_owned());
        let planting = |anomaly, placements, requirements| Planted {
            workload: Rc::new(move |script| isolation::workload_on(script, data, anomaly)),
            requirements,
            placements,
        };
        let mut workloads = Vec::new();
        for isolation in Isolation::ALL {
            let anomaly = weakest_anomaly(isolation, data);
            let in_each_order = Order::ALL.map(|order| Level::new(isolation, order));
            let mut requirements = vec![levels(isolation.as_str(), in_each_order)];
            match isolation {
                Isolation::PrefixConsistency if data == Data::Registers => {
                    requirements.push(Requirement::Model("long-fork".to_owned()));
                }
                Isolation::SnapshotIsolation => {
                    requirements.push(levels("elle-searches", ELLE_SEARCHES));
                }
                Isolation::Serializable => requirements.push(model.clone()),
                _ => {}
            }
            workloads.push(planting(anomaly, &[], requirements));
            let reported = planting(anomaly, ELSEWHERE, vec![model.clone()]);
            // Repeatable read and serializability differ only in predicate reads.
            if isolation != Isolation::RepeatableRead || data == Data::Predicates {
                self.add_violations(&format!("{family}+not-{}", isolation.as_str()), &reported);
            }
        }
        self.add_family(family, &[UNIQUE_VALUES], &workloads);

        let others = ElleLevel::names().filter(|name| !ELLE_SEARCHES.contains(name));
        let violates_all = weakest_anomaly(Isolation::ReadUncommitted, data);
        let others = planting(violates_all, &[], vec![levels("elle-others", others)]);
        self.add_family(family, &[CHECKED_AS_ANOTHER], &[others]);

        for (order, in_session) in [("session", true), ("strict", false)] {
            let requirements = vec![model.clone()];
            let stale =
                planting(Anomaly::StaleRead { in_session }, ELSEWHERE_AND_OLD, requirements);
            self.add_violations(&format!("{family}+{order}-stale-read"), &stale);
        }

        // With stale reads, neither real time nor the sessions give an order, so one is searched for.
        let searched = vec![level("snapshot-isolation"), level("serializable")];
        let Planted { workload, requirements, .. } =
            planting(Anomaly::StaleRead { in_session: true }, &[], searched);
        let family = format!("{family}+permitted-stale-reads");
        for variation in Variation::ALL.into_iter().filter(|varied| !REPEATS.contains(varied)) {
            self.add_case(&family, variation, Placement::Many, &workload, &requirements);
            let case = self.cases.last_mut().expect("a case was just added");
            (case.placement, case.expected) = (Placement::Valid.name(), VerdictKind::Valid);
        }
    }

    fn add_unusual_transactions(&mut self) {
        let in_call_order: Workload = Rc::new(|script| {
            script.overlap.0 = 0;
            isolation::transaction_workload(script, false, Anomaly::StaleRead { in_session: true });
        });
        self.add_case(
            "txn/registers+in-call-order",
            Variation::Baseline,
            Placement::LateOld,
            &in_call_order,
            &[Requirement::Model("rw-register".to_owned())],
        );
        self.cases.push(Case {
            family: "txn/registers+wide-without-times".to_owned(),
            variation: Variation::Baseline,
            placement: Placement::Valid.name(),
            expected: VerdictKind::Valid,
            requirements: vec![level("serializable")],
            generate: Rc::new(wide_transactions),
        });
    }
}

fn levels(name: &str, levels: impl IntoIterator<Item = impl ToString>) -> Requirement {
    let levels = levels.into_iter().map(|level| level.to_string()).collect();
    Requirement::Levels { name: name.to_owned(), levels }
}

fn level(name: &str) -> Requirement {
    levels(name, [name])
}

/// Returns `workload` as one whose violation breaks the guarantees in `names`.
fn violating(
    names: &[&str],
    placements: &'static [Placement],
    workload: impl Fn(&mut HistoryBuilder) + 'static,
) -> Planted {
    let requirements = names.iter().map(|&name| Requirement::Guarantee(name.to_owned())).collect();
    Planted { workload: Rc::new(workload), requirements, placements }
}

fn on_replicas(names: &[&str], placements: &'static [Placement], bug: Bug) -> Planted {
    violating(names, placements, move |script| guarantees::lagging_replicas_workload(script, bug))
}

/// Returns an anomaly that `isolation` forbids and the levels below it permit, as far as there is
/// one on `data`.
fn weakest_anomaly(isolation: Isolation, data: Data) -> Anomaly {
    Anomaly::Transactions(match isolation {
        Isolation::ReadUncommitted if data == Data::Lists => {
            &["w x 1, w y 1", "w x 2, w y 2", "r x 1 2", "r y 2 1"]
        }
        // A dirty write cannot be observed on registers.
        Isolation::ReadUncommitted => &["w x 1, r x"],
        Isolation::ReadCommitted => &["w x 1, r y 1", "w y 1, r x 1"],
        Isolation::ReadAtomic => &["w x 1, w y 1", "r x, r y 1"],
        Isolation::Causal => &["w x 1", "r x 1, w y 1", "r y 1, r x"],
        Isolation::PrefixConsistency => &["w x 1", "w y 1", "r x 1, r y", "r x, r y 1"],
        Isolation::SnapshotIsolation => &["r x, w x 1", "r x, w x 2"],
        Isolation::Serializable if data == Data::Predicates => &["p 1, w y 2", "p 2, w x 1"],
        Isolation::RepeatableRead | Isolation::Serializable => &["r x, w y 1", "r y, w x 1"],
    })
}

/// Returns `count` transactions of 10 operations, by 50 clients on 10,000 registers, without times.
fn wide_transactions(count: usize) -> String {
    let arguments = format!(
        "generate --transactions {count} --sessions 50 --shortest 10 --longest 10 --keys 10000 \
         --registers --format text"
    );
    let mut text = Vec::new();
    txn_store::generate(txn_store::Arguments::parse_from(arguments.split_whitespace()), &mut text)
        .expect("writing to a Vec cannot fail");
    String::from_utf8(text).expect("the history is ASCII")
}
