//! The section that tells in words what the test did: the cluster, the clients and the faults.

use std::collections::BTreeSet;

use rashomon_checker::internal::common::sort;
use rashomon_harness::internal::events::fault_log::FaultSpan;
use rashomon_harness::internal::text::figures::{count, many, span};
use rashomon_harness::internal::workload::commands::Commands;
use rashomon_harness::plan::WorkloadName;
use rashomon_search::hunt::summary::SuspectedBug;

use super::page::Page;
use super::{Example, environment, time};

/// A fault that occurs at least this often is described once, with its period.
const MIN_REPEATS: usize = 3;
/// Maximum number of steps that describe faults.
const MAX_STEPS: usize = 30;
/// Maximum number of stack frames that are shown for a crash point.
const MAX_FRAMES: usize = 10;
/// Maximum number of targets that are listed for a repeated fault.
const MAX_TARGETS: usize = 8;
const CRASH_POINT: &str = "crash-point";
const ADMIN: &str = "admin";
const TRACK_FIRST_START: &str = "track first-start";

/// The meaning of each kind of fault whose sentence does not explain how it is injected.
const EXPLANATIONS: [(&str, &str); 8] = [
    (
        CRASH_POINT,
        "A *crash point* is a system call, function or log line at which the test suspends a node's \
         thread with ptrace, as a debugger would. The fault that follows it happens at exactly \
         that place in the code. A system call is suspended before it takes effect.",
    ),
    ("disk-error", "A disk error is injected with ptrace: the system call fails without running."),
    ("kill", "A node is *killed* with SIGKILL. Its files stay intact, even unsynced writes."),
    ("stop", "A node is *stopped* gracefully, with SIGTERM."),
    ("pause", "A node is *paused* with SIGSTOP, and resumed with SIGCONT."),
    (
        "power-loss",
        "A *power loss* kills a node, and discards writes that it had not synced to disk.",
    ),
    ("cut", "A *partition* silently drops packets between nodes."),
    (ADMIN, "An *admin action* is an ordinary administrative request, not a fault."),
];

pub(super) fn write(
    page: &mut Page,
    bug: &SuspectedBug,
    example: Option<&Example<'_>>,
    observed_ns: Option<u64>,
) {
    page.heading(2, "Steps");
    let plan = example.map(|it| &it.results.plan);
    let nodes = plan.map_or(bug.setup.nodes, |it| it.nodes);
    let mut steps = vec![
        format!("Start {}, as shown under Configuration.", many(nodes.into(), "new node")),
        describe_clients(page, bug, example),
    ];
    let faults = example.map_or(&[][..], |it| &it.results.coverage.faults);
    let is_missed_point = |it: &FaultSpan| it.kind == CRASH_POINT && it.done == CRASH_POINT;
    let mut injected: Vec<&FaultSpan> =
        faults.iter().filter(|it| it.is_fault() && !is_missed_point(it)).collect();
    sort::by(&mut injected, |fault| (fault.from_ns, fault.id));
    if let Some(observed_ns) = observed_ns.filter(|_| !injected.is_empty()) {
        page.paragraph(describe_last_faults(page, &injected, observed_ns));
    }
    steps.extend(describe_faults(page, &injected, observed_ns));
    if example.is_none() && !bug.schedule.is_empty() {
        steps.push("Inject the faults in the schedule below.".into());
    }
    let has_faults = steps.len() > 2;
    steps.push(
        match has_faults {
            true if example.is_some() && injected.iter().all(|it| it.kind == ADMIN) => {
                "Stop the clients, and read the data."
            }
            true => {
                "Stop the clients, end all faults, start any node that is down, and read the data."
            }
            false => "Stop the clients, and read the data. No fault is injected.",
        }
        .into(),
    );
    page.line("");
    for (index, step) in steps.iter().enumerate() {
        page.line(format!("{}. {step}", index + 1));
    }
    if example.is_none() && has_faults {
        page.block("text", &bug.schedule.join("\n"));
    }
    let kinds: BTreeSet<String> = faults.iter().map(|it| it.kind.clone()).collect();
    let used = EXPLANATIONS.iter().filter(|(kind, _)| kinds.contains(*kind));
    let explanations: Vec<&str> = used.map(|(_, text)| *text).collect();
    if !explanations.is_empty() {
        page.paragraph(explanations.join(" "));
    }
    if bug.schedule.iter().any(|line| line == TRACK_FIRST_START) {
        let need = match bug.is_minimised {
            true => "The violation did not recur without that.",
            false => "The violation may not depend on that.",
        };
        page.paragraph(format!(
            "A power loss could also discard what a node wrote and did not sync before the clients \
             began, as during its first start. {need}"
        ));
    }
    if has_faults && !bug.is_minimised {
        page.paragraph("These steps were not fully minimised, so some may be unnecessary.");
    }
}

fn describe_clients(page: &Page, bug: &SuspectedBug, example: Option<&Example<'_>>) -> String {
    let setup = &bug.setup;
    let plan = example.map(|it| &it.results.plan);
    let (clients, rate, roams) = plan
        .map_or((setup.concurrency, setup.rate.into(), setup.roam), |it| {
            (it.concurrency, it.rate, it.roam)
        });
    let workload = plan.map(|it| it.workload).or_else(|| setup.workload.parse().ok());
    let name = workload.map_or(setup.workload.clone(), |it| it.to_string());
    if let Some(workload) = workload.filter(|it| it.commands().is_some() || it.is_self_checked()) {
        let commands = match workload.commands() {
            Some(Commands::Repeated(command)) => page.code(command),
            Some(Commands::Directory(path)) => {
                format!("the commands in {}", page.code(&path.to_string_lossy()))
            }
            _ => format!("the store's commands (the workload {})", page.code(&name)),
        };
        let duration = example.map_or(String::new(), |it| describe_duration(page, it));
        return format!("Run {commands} repeatedly{duration}, up to {clients} at a time.");
    }
    let summary = workload.filter(|it: &WorkloadName| it.custom().is_none()).map(|it| it.summary);
    let mut text = format!(
        "Run {}{}, at a total of up to {rate} operations per second. They perform {} (the workload {}).",
        many(clients.into(), "client"),
        example.map_or(String::new(), |it| describe_duration(page, it)),
        summary.unwrap_or("the store's own operations"),
        page.code(&name)
    );
    if let Some(isolation) = example.and_then(|it| environment::describe_isolation(page, it)) {
        text += &format!(" {isolation}");
    }
    if roams {
        text += " A client sends each operation to another node.";
    }
    if let Some([_, ok, failed, unknown]) = example.map(|it| it.results.totals().map(count)) {
        text += &format!(
            " In the failing run, {ok} operations succeeded, {failed} failed and {unknown} had an \
             unknown outcome."
        );
    }
    text
}

fn describe_duration(page: &Page, example: &Example<'_>) -> String {
    let limit = example.results.plan.time_limit_s;
    let last_request = example.timeline.last_request_ns.filter(|it| (*it as f64) < limit * 1e9);
    match last_request.zip(example.results.stopped_by.as_deref()) {
        Some((ns, cause)) => format!(
            " for {} (the run was stopped early by {}; its limit was {limit} s)",
            time(ns),
            page.escape(cause)
        ),
        None => format!(" for {limit} s"),
    }
}

/// Returns a sentence that names the last fault and the last admin action before `observed_ns`.
/// `injected` is in order of time.
fn describe_last_faults(page: &Page, injected: &[&FaultSpan], observed_ns: u64) -> String {
    let last = |(is_admin, noun): (bool, &str)| {
        let fault = injected
            .iter()
            .rfind(|it| it.from_ns <= observed_ns && (it.kind == ADMIN) == is_admin)?;
        let (at, what) = (time(fault.from_ns), page.escape(&fault.sentence));
        Some(format!("the last {noun} before it began at {at} ({what})"))
    };
    let clauses: Vec<String> =
        [(false, "fault"), (true, "admin action")].into_iter().filter_map(last).collect();
    let observed = format!("The violation was observed at {}", time(observed_ns));
    match clauses.is_empty() {
        true => format!("{observed}, before any fault or admin action."),
        false => format!("{observed}; {}.", clauses.join(", and ")),
    }
}

/// Returns one step for each fault, or for each series of equal ones. `injected` is in order of time.
fn describe_faults(page: &Page, injected: &[&FaultSpan], observed_ns: Option<u64>) -> Vec<String> {
    let (mut steps, mut described) = (Vec::new(), BTreeSet::new());
    let mut has_single_point = false;
    for fault in injected {
        if described.contains(&series_key(fault)) {
            continue;
        }
        if steps.len() == MAX_STEPS {
            steps.push(format!(
                "From {}: more faults, listed in `report.html`.",
                time(fault.from_ns)
            ));
            break;
        }
        let key = series_key(fault);
        let series: Vec<&FaultSpan> =
            injected.iter().copied().filter(|it| series_key(it) == key).collect();
        // Folding these would hide which crash point each one follows.
        let ends_process = ["kill", "stop", "power-loss"].contains(&fault.kind.as_str());
        let is_folded = series.len() >= MIN_REPEATS && !(ends_process && has_single_point);
        has_single_point |= fault.kind == CRASH_POINT && !is_folded;
        let step = match is_folded {
            true => {
                described.insert(key);
                describe_series(page, &series)
            }
            false => format!("At {}: {}", time(fault.from_ns), describe_fault(page, fault)),
        };
        let is_late = observed_ns.is_some_and(|it| it < fault.from_ns);
        steps.push(if is_late { step + " *This began after the violation.*" } else { step });
    }
    steps
}

/// Returns the schedule's text for `fault` without its time. Repeats of one step have the same key.
fn series_key(fault: &FaultSpan) -> (&str, &str) {
    let starts = ["when ", "admin ", "custom "].iter().filter_map(|it| fault.asked.find(it));
    (&fault.kind, &fault.asked[starts.min().unwrap_or(0)..])
}

fn describe_series(page: &Page, series: &[&FaultSpan]) -> String {
    let (first, last) = (series[0], series[series.len() - 1]);
    let gaps: Vec<u64> = series.windows(2).map(|it| it[1].from_ns - it[0].from_ns).collect();
    let period = (last.from_ns - first.from_ns) / gaps.len() as u64;
    let is_regular = gaps.iter().all(|gap| gap.abs_diff(period) <= period / 2);
    let mut text = format!(
        "From {} to {}, {} times, {} every {}: {}",
        time(first.from_ns),
        time(last.from_ns),
        series.len(),
        if is_regular { "about" } else { "on average" },
        span(period),
        describe_fault(page, series.iter().find(|it| it.took_effect).unwrap_or(&first))
    );
    // A fault that found no target has only its kind as its text.
    let targets: BTreeSet<String> =
        series.iter().filter(|it| it.done != it.kind).map(|it| it.done_text()).collect();
    if targets.len() > 1 {
        let without_verb = |it: &String| page.code(it.strip_prefix("admin ").unwrap_or(it));
        let more = if targets.len() > MAX_TARGETS { ", and so on" } else { "" };
        let targets: Vec<String> = targets.iter().take(MAX_TARGETS).map(without_verb).collect();
        text += &format!(" The nodes vary: {}{more}.", targets.join(", "));
    }
    text
}

fn describe_fault(page: &Page, fault: &FaultSpan) -> String {
    let kind = fault.kind.clone();
    let prefix = match &*kind {
        CRASH_POINT => "crash point: ",
        ADMIN => "admin action ",
        "custom" => "the store file's fault ",
        "cut" => "partition: ",
        _ => "",
    };
    let mut text = format!("{prefix}{}", page.escape(&fault.sentence));
    let duration = fault.to_ns.map(|end| end.saturating_sub(fault.from_ns));
    // Shorter faults are instantaneous, like a damaged file.
    if let Some(duration) = duration.filter(|it| *it >= 10_000_000) {
        match &*kind {
            CRASH_POINT | ADMIN | "disk-error" => {}
            "kill" | "stop" | "power-loss" => {
                text += &format!(", and restarted {} later", span(duration));
            }
            _ => text += &format!(", for {}", span(duration)),
        }
    }
    if let Some(stack) = fault.stack() {
        let frames: Vec<String> = stack.iter().take(MAX_FRAMES).map(|it| page.code(it)).collect();
        let intro = if frames.is_empty() { "" } else { ", with the stack (innermost first) " };
        return format!("{text}{intro}{}.", frames.join(", "));
    }
    match (&*fault.observed, fault.took_effect) {
        // For these faults, the observed effect only repeats the sentence.
        (_, true) if ["kill", "stop", "pause"].contains(&&*kind) => text + ".",
        ("", true) => text + ".",
        ("", false) => text + " (no effect was observed).",
        (observed, _) => format!("{text} ({}).", page.escape(observed)),
    }
}
