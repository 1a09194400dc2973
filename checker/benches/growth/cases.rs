//! The benchmark cases, which cover every model, weaker guarantee and isolation level.

use std::rc::Rc;

use clap::Parser;
use rashomon_checker::Spec;
use rashomon_checker::verdict::ModelChoice;
use rashomon_checker::verdict::guarantees::Guarantees;

use crate::guarantees::{self, Bug, FLIP, STORE_BUFFER, THIN_AIR, TWO_ORDERS};
use crate::models::{self, Next};
use crate::script::{HistoryBuilder, Placement};
use crate::transactions::{self, Anomaly};
use crate::txn_store;

/// A workload, its planted violations, and the specification to check it against.
pub(crate) struct Case {
    pub(crate) name: String,
    pub(crate) spec: Spec,
    pub(crate) is_valid: bool,
    /// For transactions, the weakest level that is violated.
    pub(crate) violated_level: Option<&'static str>,
    /// Generates a history with roughly the given number of operations.
    pub(crate) generate: Box<dyn Fn(usize) -> String>,
}

type Workload = Rc<dyn Fn(&mut HistoryBuilder)>;

/// Placements for workloads whose valid history another case covers.
const VIOLATIONS: &[Placement] = &[Placement::Early, Placement::Late, Placement::Many];
/// All placements except stale reads of values from the start of the history.
const WITHOUT_OLD: &[Placement] =
    &[Placement::Valid, Placement::Early, Placement::Late, Placement::Many];
const ALL: &[Placement] = &[
    Placement::Valid,
    Placement::Early,
    Placement::Late,
    Placement::Many,
    Placement::LateOld,
    Placement::ManyOld,
];

pub(crate) fn all() -> Vec<Case> {
    let mut cases = Cases(Vec::new());
    cases.models();
    cases.guarantees();
    cases.levels();
    cases.0
}

struct Cases(Vec<Case>);

impl Cases {
    fn add(
        &mut self,
        name: &str,
        (spec, violated_level): (&Spec, Option<&'static str>),
        plants: &[Placement],
        workload: &Workload,
    ) {
        for &plant in plants {
            let workload = Rc::clone(workload);
            let generate = move |steps| {
                let mut script = HistoryBuilder::new(steps, plant);
                workload(&mut script);
                script.finish()
            };
            self.0.push(Case {
                name: format!("{name}/{}", plant.name()),
                spec: spec.clone(),
                is_valid: plant == Placement::Valid,
                violated_level: violated_level.filter(|_| plant != Placement::Valid),
                generate: Box::new(generate),
            });
        }
    }

    fn models(&mut self) {
        // A case name is the model's name, optionally followed by `+` and a variant.
        let mut add = |name: &str, plants, workload: fn(&mut HistoryBuilder)| {
            let model: ModelChoice = base_name(name).parse().expect("the model name is valid");
            let spec = Spec::new().model(model);
            self.add(
                &format!("model/{name}"),
                (&spec, None),
                plants,
                &with_variant(name, workload),
            );
        };
        add("register", ALL, |it| models::register(it, false));
        add("register+crashes", ALL, |it| models::register(it, false));
        add("cas-register", ALL, |it| models::register(it, true));
        add("cas-register+crashes", ALL, |it| models::register(it, true));
        add("multi-register", ALL, models::multi_register);
        add("kv", ALL, models::kv);
        add("mutex", WITHOUT_OLD, models::lock);
        add("owner-lock", WITHOUT_OLD, models::lock);
        add("set", WITHOUT_OLD, models::set);
        add("grow-only-set", WITHOUT_OLD, |it| models::growing_set(it, "add"));
        add("counter", ALL, |it| models::counter(it, false));
        add("queue", WITHOUT_OLD, |it| models::container(it, ["enqueue", "dequeue"], Next::Oldest));
        add("stack", WITHOUT_OLD, |it| models::container(it, ["push", "pop"], Next::Newest));
        add("priority-queue", WITHOUT_OLD, |it| {
            models::container(it, ["insert", "poll"], Next::Smallest);
        });
        add("fencing-token", ALL, |it| models::tokens(it, "acquire"));
        add("etcd", ALL, models::etcd);
        add("bank", WITHOUT_OLD, models::bank);
        add("set-full", WITHOUT_OLD, |it| models::growing_set(it, "add"));
        add("total-queue", WITHOUT_OLD, models::total_queue);
        add("unique-ids", WITHOUT_OLD, |it| models::tokens(it, "generate"));
        add("echo", WITHOUT_OLD, models::echo);
        add("monotonic", ALL, |it| models::tokens(it, "increment"));
        add("log", WITHOUT_OLD, models::log);
        add("watch", WITHOUT_OLD, models::watch);
        add("lease-ttl", WITHOUT_OLD, models::lease);
        add("comments", WITHOUT_OLD, |it| models::growing_set(it, "write"));
        add("sequential", WITHOUT_OLD, models::subkeys);
    }

    fn guarantees(&mut self) {
        let mut add = |name: &str, plants, workload: fn(&mut HistoryBuilder)| {
            let guarantees: Guarantees =
                base_name(name).parse().expect("the guarantee name is valid");
            let spec = Spec::new().guarantees(guarantees);
            let workload = with_variant(name, workload);
            self.add(&format!("guarantee/{name}"), (&spec, None), plants, &workload);
        };
        let stale_read = |it: &mut HistoryBuilder| guarantees::replicas(it, Bug::StaleRead);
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
            add(name, ALL, stale_read);
        }
        // A crashed process never reads again, so it cannot see its own old write.
        add("pram+crashes", WITHOUT_OLD, stale_read);
        add("sequential+store-buffer", VIOLATIONS, |it| guarantees::replicas(it, STORE_BUFFER));
        add("causal-memory+flip", VIOLATIONS, |it| guarantees::replicas(it, FLIP));
        add("causal-convergence+two-orders", VIOLATIONS, |it| guarantees::replicas(it, TWO_ORDERS));
        for name in ["regular", "safe"] {
            add(name, ALL, |it| models::register(it, false));
        }
        for name in ["regular+cas", "causal+cas", "read-your-writes+cas", "monotonic-reads+cas"] {
            add(name, &[Placement::Late], |it| models::register(it, true));
        }
        for name in ["no-lost-writes", "monotonic-writes", "writes-follow-reads"] {
            add(name, WITHOUT_OLD, |it| guarantees::replicas(it, Bug::LostWrite));
        }
        add("convergence", WITHOUT_OLD, |it| guarantees::replicas(it, Bug::Divergence));
        add("no-resurrection", WITHOUT_OLD, |it| guarantees::replicas(it, Bug::Resurrection));
        add("no-values-from-nowhere", WITHOUT_OLD, |it| guarantees::replicas(it, THIN_AIR));
        add("no-values-from-nowhere+counter", WITHOUT_OLD, |it| models::counter(it, true));
        for name in [
            "no-false-concurrency",
            "read-your-writes+siblings",
            "monotonic-reads+siblings",
            "no-lost-writes+siblings",
        ] {
            add(name, WITHOUT_OLD, guarantees::siblings);
        }
    }

    fn levels(&mut self) {
        let literal = Anomaly::Transactions;
        let dirty_write = literal(&["w x 1, w y 1", "w x 2, w y 2", "r x 1 2", "r y 2 1"]);
        let long_fork = literal(&["w x 1", "w y 1", "r x 1, r y", "r x, r y 1"]);
        let anomalies = [
            ("read-uncommitted", VIOLATIONS, dirty_write),
            ("read-committed", VIOLATIONS, literal(&["w x 1, r y 1", "w y 1, r x 1"])),
            ("read-atomic", VIOLATIONS, literal(&["w x 1, w y 1", "r x, r y 1"])),
            ("causal", VIOLATIONS, literal(&["w x 1", "r x 1, w y 1", "r y 1, r x"])),
            ("prefix", VIOLATIONS, long_fork),
            ("snapshot-isolation", VIOLATIONS, literal(&["r x, w x 1", "r x, w x 2"])),
            ("serializable", VIOLATIONS, literal(&["r x, w y 1", "r y, w x 1"])),
            ("session-read-atomic", &ALL[1..], Anomaly::StaleRead { in_session: true }),
            ("strict-read-atomic", ALL, Anomaly::StaleRead { in_session: false }),
        ];
        for (data, is_list) in [("lists", true), ("registers", false), ("registers+crashes", false)]
        {
            // A dirty write cannot be observed on registers.
            for (level, plants, anomaly) in anomalies.into_iter().skip(usize::from(!is_list)) {
                let workload =
                    with_variant(data, move |it| transactions::store(it, is_list, anomaly));
                // A crashed process never reads again, so it cannot see its own old write.
                let skips_old_reads = data.ends_with("+crashes") && level.starts_with("session");
                let plants = if skips_old_reads { VIOLATIONS } else { plants };
                let name = format!("txn/{data}/{level}");
                self.add(&name, (&Spec::new(), Some(level)), plants, &workload);
            }
        }
        let in_call_order: Workload = Rc::new(|script| {
            script.overlap.0 = 0;
            transactions::store(script, false, Anomaly::StaleRead { in_session: true });
        });
        let check = (&Spec::new(), Some("session-read-atomic"));
        self.add("txn/registers/in-call-order", check, &[Placement::LateOld], &in_call_order);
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
