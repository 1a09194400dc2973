//! Tests that disk faults reach the files of a container without a volume.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::process::Command;

use super::secrets::file_names;
use super::store::{Programs, as_ordinary_user, is_root};
use crate::support::{CommandOutput, Need, TestDir};

/// The services keep their data in a new file, and in a file of the image.
const COMPOSE: &str = r"
x-node: &node
  image: IMAGE
  entrypoint: [PYTHON, -BES, /app/journal.py]
  volumes: [./journal.py:/app/journal.py:ro]
  expose: [7000]
  stop_grace_period: 100ms
services:
  new: {<<: *node, command: [/home/db/new.db, $mode]}
  old: {<<: *node, command: [/home/db/seed.db, $mode]}
";
const POWER_LOSS: &str = "at 1s power-loss new, old for 100ms";
const IMAGE_KEPT: &str = "keeps the image's contents";

/// A project, and whether it is run by root, who gets real disks.
struct Project<'a> {
    programs: &'a Programs,
    dir: TestDir,
    has_disks: bool,
}

impl<'a> Project<'a> {
    fn new(programs: &'a Programs, has_disks: bool) -> Self {
        let dir = programs.directory.sibling();
        fs::set_permissions(dir.path(), fs::Permissions::from_mode(0o777)).unwrap();
        dir.write("journal.py", include_str!("store/journal.py"));
        let compose = COMPOSE.replace("IMAGE", &programs.image());
        dir.write("compose.yaml", compose.replace("PYTHON", &programs.python));
        Project { programs, dir, has_disks }
    }

    fn run(&self, mode: &str, schedule: &str) -> CommandOutput {
        let mut command = Command::new(&self.programs.rashomon);
        if !self.has_disks {
            as_ordinary_user(&mut command);
        }
        command.args(["test", "--store", &format!("compose.yaml:mode={mode}")]);
        command.args(["--schedule", schedule, "--time-limit", "3s", "--seed", "1", "--verbose"]);
        command.current_dir(self.dir.path()).env("HOME", self.dir.path());
        self.dir.spawn(&mut command).finish()
    }

    fn log(&self, service: &str) -> String {
        fs::read_to_string(self.dir.latest_run().join(format!("nodes/{service}/log"))).unwrap()
    }

    fn assert_valid(&self, mode: &str, schedule: &str) {
        let output = self.run(mode, schedule);
        let text = output.full_output();
        assert_eq!(output.code(), Some(0), "{mode}: {text}");
        assert!(!text.contains("did not cover") && !text.contains("only a kill"), "{text}");
    }

    fn assert_loses_unsynced_data(&self) {
        let output = self.run("none", POWER_LOSS);
        assert_eq!(output.code(), Some(1), "{}", output.full_output());
        for (service, file) in [("new", "new.db"), ("old", "seed.db")] {
            let log = self.log(service);
            assert!(log.contains("False: keeps acknowledged writes"), "{log}");
            assert!(!log.contains(&format!("False: {IMAGE_KEPT}")), "{log}");
            let data = self.dir.latest_run().join(format!("nodes/{service}/data"));
            let mut expected = ["generated.conf", "server.log", file];
            expected.sort_unstable();
            assert_eq!(file_names(&data), expected);
        }
    }

    fn assert_restarts_sync_nothing(&self) {
        let schedule = "at 1s kill new for 100ms; at 1s stop old for 100ms; \
                        at 2s power-loss new, old for 100ms";
        let output = self.run("none-until-restart", schedule);
        assert_eq!(output.code(), Some(1), "{}", output.full_output());
        for log in ["new", "old"].map(|service| self.log(service)) {
            assert!(log.contains("False: keeps acknowledged writes"), "{log}");
        }
    }

    fn assert_damages_only_data(&self) {
        let schedule = "at 700ms kill new, old; at 710ms save new, old; at 720ms flip new; \
                        at 730ms truncate old; at 740ms rollback new, old; at 750ms restart";
        self.assert_valid("fsync", schedule);
        let history = fs::read_to_string(self.dir.latest_run().join("history.jsonl")).unwrap();
        for words in ["files/home/db/new.db", "files/home/db/seed.db left", "1 file put back"] {
            assert!(history.contains(words), "{words}: {history}");
        }
    }
}

#[test]
#[ignore = "slow tier"]
fn a_power_loss_discards_exactly_the_unsynced_data() {
    let Some(programs) = Programs::shared() else { return };
    let project = Project::new(&programs, false);
    project.assert_valid("fsync", POWER_LOSS);
    project.assert_loses_unsynced_data();
}

#[test]
fn damage_hits_the_data_and_a_rollback_keeps_removed_files_removed() {
    let Some(programs) = Programs::shared() else { return };
    Project::new(&programs, false).assert_damages_only_data();
}

#[test]
#[ignore = "slow tier"]
fn a_restart_does_not_hide_unsynced_writes_from_a_later_power_loss() {
    let Some(programs) = Programs::shared() else { return };
    Project::new(&programs, is_root()).assert_restarts_sync_nothing();
}

#[test]
#[ignore = "slow tier"]
fn again_asks_for_a_mounted_file_that_the_run_did_not_save() {
    let Some(programs) = Programs::shared() else { return };
    let project = Project::new(&programs, false);
    let compose = fs::read_to_string(project.dir.path().join("compose.yaml")).unwrap();
    project.dir.write("compose.yaml", compose.replace(":ro]", ":ro, ./db.conf:/etc/db.conf]"));
    project.dir.write("db.conf", "size = 1");
    project.assert_valid("fsync", POWER_LOSS);
    fs::remove_file(project.dir.path().join("db.conf")).unwrap();
    let mut command = Command::new(&programs.rashomon);
    as_ordinary_user(&mut command).args(["again", "runs/latest", "--saved-scripts"]);
    command.current_dir(project.dir.path()).env("HOME", project.dir.path());
    let again = project.dir.spawn(&mut command).finish();
    assert_eq!(again.code(), Some(2), "{}", again.full_output());
    assert!(again.full_output().contains("--binary db.conf=PATH"), "{}", again.full_output());
}

#[test]
#[ignore = "slow tier"]
fn every_way_of_syncing_and_every_disk_fault_works_for_each_user() {
    let Some(programs) = Programs::shared() else { return };
    if !rashomon_prerequisite::has(&[Need::Disks]) {
        return;
    }
    for has_disks in [false, true] {
        let project = Project::new(&programs, has_disks);
        for mode in ["fsync", "msync", "rename"] {
            project.assert_valid(mode, POWER_LOSS);
        }
        project.assert_restarts_sync_nothing();
        let failure =
            "when old calls fsync on seed.db then fail EIO; at 2s power-loss old for 100ms";
        project.assert_valid("fsync", failure);
        assert!(project.log("old").contains("Input/output error"), "{}", project.log("old"));
        if has_disks {
            project.assert_loses_unsynced_data();
            project.assert_damages_only_data();
            project
                .assert_valid("fsync", "at 500ms full-disk old for 2s; at 1s kill old for 100ms");
            let log = project.log("old");
            assert!(log.contains("No space left") && !log.contains("Read-only"), "{log}");
        }
    }
}
