//! The faults of a scenario's environment, each of which can be removed.

use std::time::Duration;

use rashomon_nemesis::internal::language::syntax::TextDuration;

use crate::faults::random_faults::RandomFault;
use crate::scenario::Scenario;
use crate::scenario::environment::Environment;
use crate::scenario::environment::distributions::{Chance, Latency};

/// One fault of an environment.
pub(super) struct EnvironmentFault {
    pub(super) description: String,
    /// The environment without this fault.
    pub(super) without: Environment,
}

pub(super) fn environment_faults(environment: &Environment) -> Vec<EnvironmentFault> {
    const FAULT_FREE: Environment = Environment::FAULT_FREE;
    let mut faults = Vec::new();
    let mut add = |description: String, remove: &dyn Fn(&mut Environment)| {
        let mut without = *environment;
        remove(&mut without);
        if without != *environment {
            faults.push(EnvironmentFault { description, without });
        }
    };
    let Environment { latency, fsync, loss, duplication, holding, uneven, power_loss, .. } =
        *environment;
    for fault in RandomFault::ALL {
        let Some(interval) = environment.every.interval(fault) else { continue };
        let interval = TextDuration(Duration::from_nanos(interval));
        let description = format!("{} about every {interval} on each node", fault.name());
        add(description, &|calm| calm.every.set(fault, None));
    }
    add(format!("{loss} of messages are lost"), &|calm| calm.loss = Chance::NEVER);
    add(format!("{duplication} of messages are duplicated"), &|calm| {
        calm.duplication = Chance::NEVER;
    });
    add(format!("{holding} of messages are delayed"), &|calm| calm.holding = Chance::NEVER);
    add(format!("power is lost in {power_loss} of fsyncs"), &|calm| {
        calm.power_loss = Chance::NEVER;
    });
    add(format!("clocks drift by up to {} ppm", environment.drift_ppm), &|calm| calm.drift_ppm = 0);
    add(format!("links differ in latency by up to {uneven} times"), &|calm| {
        calm.uneven = FAULT_FREE.uneven;
    });
    let range = |time: Latency| {
        format!(
            "{:.1} to {:.1} ms",
            time.least as f64 / 1e6,
            (time.least + time.spread) as f64 / 1e6
        )
    };
    if latency.is_slow(FAULT_FREE.latency) {
        add(format!("messages take {}", range(latency)), &|calm| calm.latency = FAULT_FREE.latency);
    }
    if fsync.is_slow(FAULT_FREE.fsync) {
        add(format!("fsyncs take {}", range(fsync)), &|calm| calm.fsync = FAULT_FREE.fsync);
    }
    faults
}

/// Returns `scenario` without the faults of its environment.
pub(super) fn calm(scenario: &Scenario) -> Scenario {
    let mut environment = scenario.environment;
    while let Some(fault) = environment_faults(&environment).pop() {
        environment = fault.without;
    }
    Scenario { environment, ..scenario.clone() }
}
