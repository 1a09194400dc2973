//! The dimensions of the array, and the combinations of their values that cannot be tested in full.
//!
//! To add a dimension, add a line to [`dimensions`]. A switch reaches the reference store by
//! itself; read any other value with `cell.get(NAME)` in `store.rs` or `commands.rs`.

use rashomon_harness::internal::workload;
use rashomon_harness::plan::WorkloadName;

use super::faults;

pub(super) struct Dimension {
    pub(super) name: &'static str,
    pub(super) values: Vec<String>,
    /// The family of each value. Two dimensions that both have many values are paired by family.
    pub(super) families: Vec<String>,
    /// Whether the value is passed to the reference store, as `NAME=VALUE`.
    pub(super) is_switch: bool,
    /// The pattern of the cells in which the value matters. It is empty if it does in all.
    pub(super) scope: &'static str,
}

fn dimension(name: &'static str, values: &str) -> Dimension {
    let values: Vec<String> = values.split_whitespace().map(str::to_owned).collect();
    Dimension { name, families: values.clone(), values, is_switch: false, scope: "" }
}

fn switch(name: &'static str, values: &str) -> Dimension {
    Dimension { is_switch: true, ..dimension(name, values) }
}

fn of_suite(name: &'static str, values: &str) -> Dimension {
    Dimension { scope: "driver=command", ..dimension(name, values) }
}

/// The dimensions that cannot change what a suite does or sees.
const UNRELATED_TO_SUITES: [&str; 6] =
    ["driver", "workload", "roam", "format", "cas", "durability"];

/// Returns the pattern of the cells in which the pairs of two dimensions must occur, or `None` if
/// they need not occur.
pub(super) fn scope_of_pairs(one: &Dimension, other: &Dimension) -> Option<&'static str> {
    let scope = if one.scope.is_empty() { other.scope } else { one.scope };
    let is_unrelated = [one.name, other.name].iter().any(|name| UNRELATED_TO_SUITES.contains(name));
    (scope.is_empty() || !is_unrelated).then_some(scope)
}

const RUNNERS: &str = "shell pytest node go";
/// The habits of a suite, which `suites/mod.rs` describes.
const HABITS: &str = "proper skips swallows wrong-address temporary-directory two-tests";

/// The ways to make a write durable, which `store/disk.py` implements.
const DURABILITY: &str = "fsync fdatasync syncfs dup child o-dsync rwf-dsync copy-file-range \
                          sendfile splice msync mprotect rename exchange link o-tmpfile";

pub(super) fn dimensions() -> Vec<Dimension> {
    let (values, families) = faults::all().into_iter().map(|it| (it.name, it.kind.into())).unzip();
    vec![
        dimension("command", "test again compare campaign parallel-campaign hunt"),
        dimension("access", "tables program external external-program"),
        // Rashomon's clients perform the workload. The other drivers are the store's own test, as
        // `-- COMMAND`, as a directory of commands with assertions, or with a history for `--model`.
        dimension("driver", "clients command template history"),
        of_suite("runner", RUNNERS),
        of_suite("habit", HABITS),
        dimension("workload", &WorkloadName::names().join(" ")),
        Dimension { name: "fault", values, families, is_switch: false, scope: "" },
        dimension("roam", "no yes"),
        // Root gets real volumes, and an ordinary user the simulated power loss.
        dimension("user", "root ordinary"),
        // The format to which the history is converted.
        dimension("format", "edn json rash"),
        dimension("leader", "with-term without-term undeclared"),
        dimension("cas", "declared missing"),
        // Where a started node keeps its log. It is confined, except with `unconfined`.
        dimension("data", "unconfined confined private-directory working-directory"),
        // With Compose, started nodes run an image, and `data` selects the kind of their volume.
        dimension("compose", "no yes"),
        // With TLS, every connection also needs a client certificate.
        dimension("tls", if cfg!(feature = "tls") { "no yes" } else { "no" }),
        // A distinct secret is planted in each place that the cell has, and the nodes log them all.
        dimension("secrets", "none planted"),
        switch("bug", "none stale-read lost-write missing-fsync duplicate damaged-value crash"),
        switch("durability", DURABILITY),
        // Some operations are performed, and then answered after the timeout or with status 302.
        switch("reply", "prompt late found"),
        switch("followers", "forward redirect"),
        switch("encoding", "plain gzip chunked"),
        // A strict store rejects the addition of a member that it already has.
        switch("members", "lenient strict"),
        switch("start", "fast slow"),
        switch("process", "single forked"),
    ]
}

/// Returns combinations of more than two values that must also occur. In a pattern, `|` separates
/// alternatives, `!` negates them, and `@` selects a family.
pub(super) fn required_combinations() -> Vec<String> {
    let power_loss = "fault=power-loss access=tables|program data=!working-directory";
    let mut combinations = vec![
        "workload=log access=program|external-program roam=yes".to_owned(),
        "workload=log access=program|external-program reply=late".to_owned(),
        "workload=append access=tables|external reply=found".to_owned(),
        "workload=append access=tables|external encoding=gzip".to_owned(),
        "workload=set access=tables|external bug=damaged-value".to_owned(),
        "workload=list-append bug=crash access=tables|program fault=none".to_owned(),
        "command=parallel-campaign access=external|external-program fault=kill".to_owned(),
        "fault=transfer leader=without-term".to_owned(),
    ];
    // Every suite meets an outage, both of a correct store and of one that loses writes.
    for runner in RUNNERS.split(' ') {
        for habit in HABITS.split(' ') {
            let suite = format!("driver=command runner={runner} habit={habit}");
            let outage = "command=test access=tables|program fault=kill";
            combinations
                .extend(["none", "lost-write"].map(|bug| format!("{suite} {outage} bug={bug}")));
        }
    }
    for user in ["root", "ordinary"] {
        let visible = format!("{power_loss} user={user} workload=set|append|list-append|log");
        // A power loss may keep unsynced data, so this bug needs several chances to show.
        let prompt = "command=test start=fast reply=prompt bug=missing-fsync";
        combinations.extend(
            ["set", "append", "list-append"]
                .map(|workload| format!("{power_loss} user={user} workload={workload} {prompt}")),
        );
        let elsewhere = format!("fault=power-loss data=working-directory compose=no user={user}");
        combinations.extend([format!("{elsewhere} durability=o-tmpfile"), elsewhere]);
        // A service without a volume keeps its data in the container's own files.
        let in_container =
            format!("access=tables|program data=working-directory compose=yes user={user}");
        combinations.extend(
            ["power-loss workload=set bug=missing-fsync", "power-loss", "flip", "rollback"]
                .map(|fault| format!("{in_container} fault={fault}")),
        );
        let methods = DURABILITY.split_whitespace();
        combinations.extend(methods.map(|method| format!("{visible} durability={method}")));
    }
    combinations
}

/// What Rashomon must do about a combination that it cannot test in full.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Response {
    /// Exit with code 2 before any run.
    Refuse,
    /// Refuse, or run and report that the result is limited.
    Admit,
    /// Refuse, or run and report that the fault had no effect.
    Discount,
    /// Test the rest as usual, and say so.
    Narrow,
}

/// A combination that cannot be tested in full.
pub(super) struct Obstacle {
    pub(super) pattern: String,
    pub(super) response: Response,
    /// Alternative texts, separated by `|`, one of which the output must contain. `VERB` stands
    /// for the verb or kind of the cell's fault.
    pub(super) words: &'static str,
}

pub(super) fn obstacles() -> Vec<Obstacle> {
    use Response::{Admit, Discount, Narrow, Refuse};
    let needing = |function: &str| {
        let workloads = workload::ALL.iter().filter(|it| it.functions.contains(&function));
        workloads.map(|it| it.name).collect::<Vec<_>>().join("|")
    };
    let (started, external) = ("access=tables|program", "access=external|external-program");
    let by_command =
        "default|none|admin|inject|inject-data|@partition|@kill|@restart|pause|random-pause";
    let on_files = "full-disk|flip|truncate";
    let stateful = [workload::LOCKS, workload::LONG_WATCHES].map(needing).join("|");
    let is_scheduled = |it: &faults::FaultChoice| matches!(it.option, Some(("--schedule", _)));
    let scheduled =
        Vec::from_iter(faults::all().into_iter().filter(is_scheduled).map(|it| it.name));
    let obstacles = [
        (format!("driver=clients workload={stateful}"), Refuse, "workload"),
        ("driver=!clients roam=yes".into(), Refuse, "--roam"),
        ("driver=!clients command=compare".into(), Refuse, "--commands|--model|--unavailable"),
        ("driver=command habit=wrong-address".into(), Admit, "no command was seen to connect"),
        ("command=hunt roam=yes".into(), Refuse, "--roam"),
        (format!("command=hunt fault={}", scheduled.join("|")), Refuse, "--schedule"),
        ("command=compare fault=random-membership".into(), Refuse, "member"),
        (
            format!("{started} compose=yes fault=add|remove|retire|transfer|random-membership"),
            Refuse,
            "VERB|member|leader",
        ),
        ("fault=stall|fsync-failure|clock-strobe".into(), Refuse, "VERB"),
        // Only some of the random disk faults act on unmodified programs.
        ("fault=random-disk".into(), Admit, "VERB|not tested"),
        ("fault=full-disk user=ordinary".into(), Refuse, "root"),
        (format!("{external} fault=!{by_command}"), Refuse, "VERB|member|save"),
        (format!("{external} fault=inject-data"), Refuse, "{data}"),
        (format!("{external} command=parallel-campaign"), Admit, "--jobs|one job|at a time"),
        (
            format!("{started} data=working-directory compose=no fault=power-loss"),
            Admit,
            "first.log|second.log|{data}",
        ),
        (format!("{started} data=working-directory compose=no fault={on_files}"), Discount, "VERB"),
        // The limit applies only to the process that Rashomon started.
        (format!("{started} process=forked fault=squeeze"), Discount, "VERB"),
        (
            format!("driver=clients cas=missing workload={}", needing("cas")),
            Narrow,
            "compare-and-set|`cas`|[cas]",
        ),
    ];
    obstacles.map(|(pattern, response, words)| Obstacle { pattern, response, words }).into()
}
