//! The benchmark cases, which cover every model, weaker guarantee and isolation level.

use std::rc::Rc;

use clap::Parser;
use rashomon_checker::Spec;
use rashomon_checker::verdict::ModelChoice;
use rashomon_checker::verdict::guarantees::Guarantees;

use crate::guarantees::{
    self, Bug, CLIENTS_DISAGREE_ON_ORDER, READS_BOTH_ORDERS, READS_UNWRITTEN_VALUE, STORE_BUFFER,
};
use crate::models::{self, RemovalOrder};
use crate::script::{HistoryBuilder, Placement};
use crate::transactions::{self, Anomaly};
use crate::txn_store;

/// A workload, its planted violations, and the specification to check it against.
pub(crate) struct Case {
    pub(crate) name: String,
    pub(crate) spec: Spec,
    pub(crate) is_valid: bool,
    /// For transaction workloads, the weakest isolation level that is violated.
    pub(crate) violated_level: Option<&'static str>,
    /// Generates a history with roughly the given number of operations.
    pub(crate) generate: Box<dyn Fn(usize) -> String>,
}

type Workload = Rc<dyn Fn(&mut HistoryBuilder)>;

/// Violation positions without the valid history, for workloads whose valid history is already
/// measured by another case.
const VIOLATING_PLACEMENTS: &[Placement] = &[Placement::Early, Placement::Late, Placement::Many];
/// All violation positions except those in which a stale read returns a value from the start of the
/// history.
const WITHOUT_OLDEST_READS: &[Placement] =
    &[Placement::Valid, Placement::Early, Placement::Late, Placement::Many];
const ALL_PLACEMENTS: &[Placement] = &[
    Placement::Valid,
    Placement::Early,
    Placement::Late,
    Placement::Many,
    Placement::LateOld,
    Placement::ManyOld,
];

pub(crate) fn all() -> Vec<Case> {
    let mut cases = CaseList(Vec::new());
    cases.add_model_cases();
    cases.add_guarantee_cases();
    cases.add_isolation_level_cases();
    cases.0
}

struct CaseList(Vec<Case>);

impl CaseList {
    fn add_case_per_placement(
        &mut self,
        name: &str,
        (spec, violated_level): (&Spec, Option<&'static str>),
        placements: &[Placement],
        workload: &Workload,
    ) {
        for &placement in placements {
            let workload = Rc::clone(workload);
            let generate = move |steps| {
                let mut script = HistoryBuilder::new(steps, placement);
                workload(&mut script);
                script.finish()
            };
            self.0.push(Case {
                name: format!("{name}/{}", placement.name()),
                spec: spec.clone(),
                is_valid: placement == Placement::Valid,
                violated_level: violated_level.filter(|_| placement != Placement::Valid),
                generate: Box::new(generate),
            });
        }
    }

    fn add_model_cases(&mut self) {
        // A case name is the model's name, optionally followed by `+` and a variant.
        let mut add = |name: &str, placements, workload: fn(&mut HistoryBuilder)| {
            let model: ModelChoice = base_name(name).parse().expect("the model name is valid");
            let spec = Spec::new().model(model);
            self.add_case_per_placement(
                &format!("model/{name}"),
                (&spec, None),
                placements,
                &with_variant(name, workload),
            );
        };
        add("register", ALL_PLACEMENTS, |it| models::register_workload(it, false));
        add("register+crashes", ALL_PLACEMENTS, |it| models::register_workload(it, false));
        add("cas-register", ALL_PLACEMENTS, |it| models::register_workload(it, true));
        add("cas-register+crashes", ALL_PLACEMENTS, |it| models::register_workload(it, true));
        add("multi-register", ALL_PLACEMENTS, models::multi_register_workload);
        add("kv", ALL_PLACEMENTS, models::kv_workload);
        add("mutex", WITHOUT_OLDEST_READS, models::lock_workload);
        add("owner-lock", WITHOUT_OLDEST_READS, models::lock_workload);
        add("set", WITHOUT_OLDEST_READS, models::set_workload);
        add("grow-only-set", WITHOUT_OLDEST_READS, |it| models::growing_set_workload(it, "add"));
        add("counter", ALL_PLACEMENTS, |it| models::counter_workload(it, false));
        add("queue", WITHOUT_OLDEST_READS, |it| {
            models::container_workload(it, ["enqueue", "dequeue"], RemovalOrder::Oldest);
        });
        add("stack", WITHOUT_OLDEST_READS, |it| {
            models::container_workload(it, ["push", "pop"], RemovalOrder::Newest);
        });
        add("priority-queue", WITHOUT_OLDEST_READS, |it| {
            models::container_workload(it, ["insert", "poll"], RemovalOrder::Smallest);
        });
        add("fencing-token", ALL_PLACEMENTS, |it| {
            models::increasing_numbers_workload(it, "acquire");
        });
        add("etcd", ALL_PLACEMENTS, models::etcd_workload);
        add("bank", WITHOUT_OLDEST_READS, models::bank_workload);
        add("set-full", WITHOUT_OLDEST_READS, |it| models::growing_set_workload(it, "add"));
        add("total-queue", WITHOUT_OLDEST_READS, models::total_queue_workload);
        add("unique-ids", WITHOUT_OLDEST_READS, |it| {
            models::increasing_numbers_workload(it, "generate");
        });
        add("echo", WITHOUT_OLDEST_READS, models::echo_workload);
        add("monotonic", ALL_PLACEMENTS, |it| models::increasing_numbers_workload(it, "increment"));
        add("log", WITHOUT_OLDEST_READS, models::log_workload);
        add("watch", WITHOUT_OLDEST_READS, models::watch_workload);
        add("lease-ttl", WITHOUT_OLDEST_READS, models::lease_workload);
        add("comments", WITHOUT_OLDEST_READS, |it| models::growing_set_workload(it, "write"));
        add("sequential", WITHOUT_OLDEST_READS, models::sequential_subkeys_workload);
    }

    fn add_guarantee_cases(&mut self) {
        let mut add = |name: &str, placements, workload: fn(&mut HistoryBuilder)| {
            let guarantees: Guarantees =
                base_name(name).parse().expect("the guarantee name is valid");
            let spec = Spec::new().guarantees(guarantees);
            let workload = with_variant(name, workload);
            self.add_case_per_placement(
                &format!("guarantee/{name}"),
                (&spec, None),
                placements,
                &workload,
            );
        };
        let stale_read =
            |it: &mut HistoryBuilder| guarantees::lagging_replicas_workload(it, Bug::StaleRead);
        for name in [
            "sequential",
            "causal-memory",
            "causal-convergence",
            "causal",
            "causal+crashes",
            "pram",
            "coherence",
            "read-your-writes",
            "monotonic-reads",
        ] {
            add(name, ALL_PLACEMENTS, stale_read);
        }
        // Skip stale reads of the oldest values: the process that wrote them crashes and never
        // reads again, so such a read would be legal.
        add("pram+crashes", WITHOUT_OLDEST_READS, stale_read);
        add("sequential+store-buffer", VIOLATING_PLACEMENTS, |it| {
            guarantees::lagging_replicas_workload(it, STORE_BUFFER);
        });
        add("causal-memory+flip", VIOLATING_PLACEMENTS, |it| {
            guarantees::lagging_replicas_workload(it, READS_BOTH_ORDERS);
        });
        add("causal-convergence+two-orders", VIOLATING_PLACEMENTS, |it| {
            guarantees::lagging_replicas_workload(it, CLIENTS_DISAGREE_ON_ORDER);
        });
        for name in ["regular", "safe"] {
            add(name, ALL_PLACEMENTS, |it| models::register_workload(it, false));
        }
        for name in ["regular+cas", "causal+cas", "read-your-writes+cas", "monotonic-reads+cas"] {
            add(name, &[Placement::Late], |it| models::register_workload(it, true));
        }
        for name in ["no-lost-writes", "monotonic-writes", "writes-follow-reads"] {
            add(name, WITHOUT_OLDEST_READS, |it| {
                guarantees::lagging_replicas_workload(it, Bug::LostWrite);
            });
        }
        add("convergence", WITHOUT_OLDEST_READS, |it| {
            guarantees::lagging_replicas_workload(it, Bug::Divergence);
        });
        add("no-resurrection", WITHOUT_OLDEST_READS, |it| {
            guarantees::lagging_replicas_workload(it, Bug::Resurrection);
        });
        add("no-values-from-nowhere", WITHOUT_OLDEST_READS, |it| {
            guarantees::lagging_replicas_workload(it, READS_UNWRITTEN_VALUE);
        });
        add("no-values-from-nowhere+counter", WITHOUT_OLDEST_READS, |it| {
            models::counter_workload(it, true);
        });
        for name in [
            "no-false-concurrency",
            "read-your-writes+siblings",
            "monotonic-reads+siblings",
            "no-lost-writes+siblings",
        ] {
            add(name, WITHOUT_OLDEST_READS, guarantees::siblings_workload);
        }
    }

    fn add_isolation_level_cases(&mut self) {
        let literal = Anomaly::Transactions;
        let dirty_write = literal(&["w x 1, w y 1", "w x 2, w y 2", "r x 1 2", "r y 2 1"]);
        let long_fork = literal(&["w x 1", "w y 1", "r x 1, r y", "r x, r y 1"]);
        let anomalies = [
            ("read-uncommitted", VIOLATING_PLACEMENTS, dirty_write),
            ("read-committed", VIOLATING_PLACEMENTS, literal(&["w x 1, r y 1", "w y 1, r x 1"])),
            ("read-atomic", VIOLATING_PLACEMENTS, literal(&["w x 1, w y 1", "r x, r y 1"])),
            ("causal", VIOLATING_PLACEMENTS, literal(&["w x 1", "r x 1, w y 1", "r y 1, r x"])),
            ("prefix", VIOLATING_PLACEMENTS, long_fork),
            ("snapshot-isolation", VIOLATING_PLACEMENTS, literal(&["r x, w x 1", "r x, w x 2"])),
            ("serializable", VIOLATING_PLACEMENTS, literal(&["r x, w y 1", "r y, w x 1"])),
            ("session-read-atomic", &ALL_PLACEMENTS[1..], Anomaly::StaleRead { in_session: true }),
            ("strict-read-atomic", ALL_PLACEMENTS, Anomaly::StaleRead { in_session: false }),
        ];
        for (data, is_list) in [("lists", true), ("registers", false), ("registers+crashes", false)]
        {
            // A dirty write cannot be observed on registers.
            for (level, placements, anomaly) in anomalies.into_iter().skip(usize::from(!is_list)) {
                let workload = with_variant(data, move |it| {
                    transactions::transaction_workload(it, is_list, anomaly);
                });
                // Skip stale reads of the oldest values: the process that wrote them crashes and
                // never reads again, so such a read would be legal.
                let skips_old_reads = data.ends_with("+crashes") && level.starts_with("session");
                let placements = if skips_old_reads { VIOLATING_PLACEMENTS } else { placements };
                let name = format!("txn/{data}/{level}");
                self.add_case_per_placement(
                    &name,
                    (&Spec::new(), Some(level)),
                    placements,
                    &workload,
                );
            }
        }
        let in_call_order: Workload = Rc::new(|script| {
            script.overlap.0 = 0;
            transactions::transaction_workload(
                script,
                false,
                Anomaly::StaleRead { in_session: true },
            );
        });
        let check = (&Spec::new(), Some("session-read-atomic"));
        self.add_case_per_placement(
            "txn/registers/in-call-order",
            check,
            &[Placement::LateOld],
            &in_call_order,
        );
        self.0.push(Case {
            name: "txn/registers/wide-without-times/valid".to_owned(),
            spec: Spec::new().levels(["serializable".parse().expect("the level name is valid")]),
            is_valid: true,
            violated_level: None,
            generate: Box::new(wide_transactions),
        });
    }
}

fn base_name(name: &str) -> &str {
    name.split('+').next().unwrap_or(name)
}

/// Returns `workload`, with indeterminate operations if `name` ends in `+crashes`.
fn with_variant(name: &str, workload: impl Fn(&mut HistoryBuilder) + 'static) -> Workload {
    let crashes = name.ends_with("+crashes");
    Rc::new(move |script| {
        script.crashes = crashes;
        workload(script);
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
