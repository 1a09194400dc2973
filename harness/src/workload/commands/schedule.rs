//! Chooses the commands that run while faults are injected.

use rand::seq::IndexedRandom;
use rand_chacha::ChaCha8Rng;

use super::template::{CommandKind, TestCommand};

/// Chooses commands at random, by the rules of their [kinds](CommandKind).
#[derive(Debug)]
pub(crate) struct CommandSchedule {
    rng: ChaCha8Rng,
    /// The drivers that this run may still start.
    drivers: Vec<TestCommand>,
    anytime: Vec<TestCommand>,
    /// The driver that starts next, once the running ones allow it.
    next_driver: Option<TestCommand>,
    concurrency: usize,
}

pub(crate) fn of_kind(commands: &[TestCommand], kind: CommandKind) -> Vec<TestCommand> {
    commands.iter().filter(|it| it.kind == kind).cloned().collect()
}

impl CommandSchedule {
    /// Chooses between a singleton driver and the other drivers, for one run.
    pub(crate) fn new(commands: &[TestCommand], concurrency: u16, mut rng: ChaCha8Rng) -> Self {
        let mut drivers = Vec::from_iter(commands.iter().filter(|it| it.kind.is_driver()).cloned());
        let is_singleton = |it: &TestCommand| it.kind == CommandKind::SingletonDriver;
        match drivers.choose(&mut rng).filter(|it| is_singleton(it)) {
            Some(singleton) => drivers = vec![singleton.clone()],
            None => drivers.retain(|it| !is_singleton(it)),
        }
        let (anytime, concurrency) = (of_kind(commands, CommandKind::Anytime), concurrency.into());
        CommandSchedule { rng, drivers, anytime, next_driver: None, concurrency }
    }

    /// Returns a driver that may start beside commands of the kinds `running`.
    pub(crate) fn next_driver(&mut self, running: &[CommandKind]) -> Option<TestCommand> {
        if self.next_driver.is_none() {
            self.next_driver = self.drivers.choose(&mut self.rng).cloned();
        }
        let drivers = Vec::from_iter(running.iter().filter(|it| it.is_driver()));
        let is_parallel = |kind: &CommandKind| *kind == CommandKind::ParallelDriver;
        let has_room = drivers.len() < self.concurrency && drivers.iter().all(|it| is_parallel(it));
        self.next_driver.take_if(|next| drivers.is_empty() || has_room && is_parallel(&next.kind))
    }

    /// Returns an `anytime_` command, unless one is running.
    pub(crate) fn next_anytime(&mut self, running: &[CommandKind]) -> Option<TestCommand> {
        let is_free = !running.contains(&CommandKind::Anytime);
        is_free.then(|| self.anytime.choose(&mut self.rng).cloned())?
    }

    /// Records that `command` has started. A command whose node is down does not.
    pub(crate) fn on_started(&mut self, command: &TestCommand) {
        if command.kind == CommandKind::SingletonDriver {
            self.drivers.clear();
        }
    }
}

#[cfg(test)]
mod tests {
    use rand::{RngExt, SeedableRng};

    use super::*;
    use crate::workload::commands::template::CommandKind::*;

    #[test]
    fn every_set_of_kinds_runs_by_its_rules_and_none_is_starved() {
        let all =
            [First, ParallelDriver, SerialDriver, SingletonDriver, Anytime, Eventually, Finally];
        for (set, concurrency) in (0..1 << all.len()).flat_map(|set| [(set, 1), (set, 3)]) {
            let kinds = (0..all.len()).filter(|bit| set >> bit & 1 == 1).map(|bit| all[bit]);
            let command = |kind| TestCommand { kind, ..TestCommand::of_shell("x") };
            let (commands, mut ever) = (Vec::from_iter(kinds.clone().map(command)), Vec::new());
            for seed in 0..20 {
                let mut rng = ChaCha8Rng::seed_from_u64(seed);
                let mut schedule = CommandSchedule::new(&commands, concurrency, rng.clone());
                let (mut running, mut started) = (Vec::new(), Vec::new());
                for _ in 0..40 {
                    let next = [schedule.next_driver(&running), schedule.next_anytime(&running)];
                    for command in next.into_iter().flatten() {
                        schedule.on_started(&command);
                        running.push(command.kind);
                        started.push(command.kind);
                    }
                    let drivers = Vec::from_iter(running.iter().filter(|it| it.is_driver()));
                    assert!(drivers.len() <= concurrency.into());
                    assert!(drivers.len() < 2 || drivers.iter().all(|it| **it == ParallelDriver));
                    running.retain(|_| rng.random_bool(0.7));
                }
                let drivers = started.iter().filter(|it| it.is_driver()).count();
                assert!(drivers == 1 || !started.contains(&SingletonDriver), "{started:?}");
                ever.extend(started);
            }
            for kind in kinds {
                assert_eq!(ever.contains(&kind), kind.is_driver() || kind == Anytime, "{kind:?}");
            }
        }
    }
}
