use std::collections::BTreeSet;
use std::fs::{File, OpenOptions, Permissions};
use std::os::unix::fs::{FileExt, MetadataExt, PermissionsExt, symlink};
use std::path::PathBuf;

use super::*;
use crate::inject::hosts::confinement::container_files::ContainerFiles;

/// A directory and its durable copy. Each file operation is also recorded in the copy, as the
/// ptrace supervisor does for a real node.
struct TestDisk {
    _parent: tempfile::TempDir,
    root: PathBuf,
    copy: DurableCopy,
}

impl TestDisk {
    fn with_files(files: &[(&str, &[u8])]) -> TestDisk {
        let parent = tempfile::tempdir().unwrap();
        let root = parent.path().join("data");
        fs::create_dir(&root).unwrap();
        for (name, bytes) in files {
            fs::create_dir_all(root.join(name).parent().unwrap()).unwrap();
            fs::write(root.join(name), bytes).unwrap();
        }
        TestDisk { copy: DurableCopy::new(&root).unwrap(), root, _parent: parent }
    }

    fn open(&self, name: &str) -> File {
        let path = self.root.join(name);
        OpenOptions::new().write(true).create(true).truncate(false).open(path).unwrap()
    }

    fn write(&mut self, name: &str, offset: u64, bytes: &[u8]) {
        let file = self.open(name);
        file.write_all_at(bytes, offset).unwrap();
        self.copy
            .on_write(&tracked_files::proc_fd_path(&file), offset..offset + bytes.len() as u64);
    }

    fn truncate(&mut self, name: &str, len: u64) {
        self.open(name).set_len(len).unwrap();
        self.copy.on_resize(&self.root.join(name), len);
    }

    fn sync(&mut self, name: &str) {
        self.copy.on_sync(&self.root.join(name));
    }

    fn rename(&self, from: &str, to: &str) {
        fs::rename(self.root.join(from), self.root.join(to)).unwrap();
    }

    fn inode(&self, name: &str) -> u64 {
        fs::metadata(self.root.join(name)).unwrap().ino()
    }

    fn read(&self, name: &str) -> Vec<u8> {
        fs::read(self.root.join(name)).unwrap()
    }

    fn simulate_power_loss(&mut self, outcome: SurvivingChanges) -> Vec<String> {
        let loss =
            self.copy.simulate_power_loss(outcome, &mut ChaCha8Rng::seed_from_u64(0)).unwrap();
        assert_eq!(loss.unmodelled, [""; 0]);
        loss.dropped
    }
}

#[test]
fn random_operations_never_lose_synced_data_and_never_invent_any() {
    let names = ["a", "b", "sub/c"];
    let (mut losses, mut mixtures) = (0, 0);
    for seed in 0..60 {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let mut disk = TestDisk::with_files(&names.map(|name| (name, &[1_u8; 5_000][..])));
        for _ in 0..4 {
            let mut durable = names.map(|name| disk.read(name));
            for _ in 0..rng.random_range(1..15) {
                let index = rng.random_range(0..names.len());
                let name = names[index];
                match rng.random_range(0..10) {
                    0 | 1 => disk.sync(name),
                    2 => {
                        disk.truncate(name, rng.random_range(0..12_000));
                        disk.sync(name);
                    }
                    3 => {
                        disk.copy.on_killed();
                        continue;
                    }
                    _ => {
                        let offset = rng.random_range(0..disk.read(name).len() as u64 + 600);
                        let bytes = vec![rng.random_range(0..9_u8); rng.random_range(1..6_000)];
                        disk.write(name, offset, &bytes);
                        continue;
                    }
                }
                durable[index] = disk.read(name);
            }
            let written = names.map(|name| disk.read(name));
            let loss = disk.copy.lose_power(rng.random()).unwrap();
            assert_eq!(loss.unmodelled, [""; 0], "seed {seed}");
            for ((name, old), new) in names.iter().zip(&durable).zip(&written) {
                let left = disk.read(name);
                assert!((old.len()..=new.len()).contains(&left.len()), "seed {seed}");
                for (start, sector) in (0..).step_by(512).zip(left.chunks(512)) {
                    let is =
                        |source: &[u8]| source.get(start..start + sector.len()) == Some(sector);
                    assert!(is(old) || is(new), "seed {seed}: {name} at {start}");
                }
                let listed = loss.dropped.iter().any(|line| line.starts_with(&format!("{name}: ")));
                assert_eq!(listed, left != *new, "seed {seed}: {loss:?}");
                losses += usize::from(left != *new);
                mixtures += usize::from(left != *new && left != *old);
            }
            assert_eq!(
                disk.simulate_power_loss(SurvivingChanges::Nothing),
                [""; 0],
                "everything is durable now"
            );
        }
    }
    assert!(losses > 100 && mixtures > 20, "{losses} losses, {mixtures} mixtures");
}

#[test]
fn unsynced_rename_may_be_lost_but_synced_rename_survives() {
    for sync in [None, Some("."), Some("other")] {
        let outcomes = (0..20).map(|seed| {
            let mut disk = TestDisk::with_files(&[("state", b"old"), ("other", b"x")]);
            disk.write("tmp", 0, b"new");
            disk.sync("tmp");
            disk.rename("tmp", "state");
            if let Some(name) = sync {
                disk.sync(name);
            }
            assert_eq!(disk.copy.lose_power(seed).unwrap().unmodelled, [""; 0]);
            assert_eq!(disk.root.join("tmp").exists(), disk.read("state") == b"old");
            String::from_utf8(disk.read("state")).unwrap()
        });
        let expected = if sync.is_some() { &["new"][..] } else { &["new", "old"] };
        assert_eq!(Vec::from_iter(outcomes.collect::<BTreeSet<_>>()), expected);
    }
}

#[test]
fn a_change_in_a_previously_idle_directory_is_detected() {
    let mut disk = TestDisk::with_files(&[("sub/a", b"1")]);
    std::thread::sleep(std::time::Duration::from_millis(150));
    disk.sync(".");
    disk.rename("sub/a", "sub/b");
    disk.sync(".");
    assert_eq!(disk.simulate_power_loss(SurvivingChanges::Nothing), [""; 0]);
    assert_eq!(disk.read("sub/b"), b"1");
}

#[test]
fn power_loss_can_empty_a_new_file_but_not_a_replaced_one() {
    let mut disk = TestDisk::with_files(&[("renamed", b"old"), ("truncated", b"old")]);
    disk.write("tmp", 0, b"new");
    disk.rename("tmp", "renamed");
    disk.truncate("truncated", 0);
    disk.write("truncated", 0, b"new");
    disk.write("created", 0, b"new");
    let dropped = disk.simulate_power_loss(SurvivingChanges::DirectoryChanges);
    assert_eq!(dropped, ["created: 1 of 1 unsynced sector lost, 0 bytes instead of 3"]);
    assert_eq!([disk.read("renamed"), disk.read("truncated")], [b"new"; 2]);
}

#[test]
fn truncation_and_preallocation_are_durable_with_any_later_sync() {
    for synced in [false, true] {
        let mut disk = TestDisk::with_files(&[("cut", b"abcdef"), ("grown", b"ab")]);
        disk.truncate("cut", 2);
        disk.write("cut", 2, b"X");
        disk.truncate("grown", 4);
        if synced {
            disk.sync(".");
        }
        disk.simulate_power_loss(SurvivingChanges::Nothing);
        let expected: [&[u8]; 2] = if synced { [b"ab", b"ab\0\0"] } else { [b"abcdef", b"ab"] };
        assert_eq!([disk.read("cut"), disk.read("grown")], expected);
    }
}

#[test]
fn a_removed_tree_is_restored_with_modes_and_links() {
    let mut disk = TestDisk::with_files(&[("sub/a", b"data"), ("kept", b"kept")]);
    let root = disk.root.clone();
    fs::create_dir(root.join("sub/empty")).unwrap();
    fs::hard_link(root.join("sub/a"), root.join("sub/b")).unwrap();
    fs::hard_link(root.join("kept"), root.join("sub/c")).unwrap();
    symlink("a", root.join("sub/link")).unwrap();
    fs::set_permissions(root.join("sub/a"), Permissions::from_mode(0o400)).unwrap();
    fs::set_permissions(root.join("sub"), Permissions::from_mode(0o710)).unwrap();
    disk.sync(".");
    let stat = |name: &str| fs::metadata(root.join(name)).unwrap();
    let inodes = [stat(".").ino(), stat("kept").ino()];
    fs::remove_dir_all(root.join("sub")).unwrap();
    disk.write("sub", 0, b"now a file");
    fs::create_dir_all(root.join("new/deep")).unwrap();

    let dropped = disk.simulate_power_loss(SurvivingChanges::Nothing);
    assert!(dropped.contains(&"sub/a: unsynced removal undone".to_owned()), "{dropped:?}");
    assert_eq!(disk.read("sub/link"), b"data");
    assert_eq!([stat("sub").mode() & 0o777, stat("sub/a").mode() & 0o777], [0o710, 0o400]);
    assert_eq!(stat("sub/a").ino(), stat("sub/b").ino());
    assert_eq!([stat(".").ino(), stat("sub/c").ino()], inodes);
    assert!(stat("sub/empty").is_dir() && !root.join("new").exists());
    assert_eq!(disk.simulate_power_loss(SurvivingChanges::Nothing), [""; 0]);
}

#[test]
fn power_loss_drops_nothing_if_a_file_changed_unobserved() {
    let changes: [fn(&TestDisk); 4] = [
        |disk| disk.open("b").write_all_at(b"x", 1).unwrap(),
        |disk| disk.open("b").set_len(1).unwrap(),
        |disk| disk.open("b").set_len(9).unwrap(),
        |disk| {
            fs::write(disk.root.join("c"), "new").unwrap();
            disk.rename("c", "b");
        },
    ];
    for change in changes {
        let mut disk = TestDisk::with_files(&[("a", b"old"), ("b", b"old")]);
        disk.write("a", 0, b"new");
        change(&disk);
        let loss = disk.copy.lose_power(0).unwrap();
        assert!(matches!(&loss.unmodelled[..], [line] if line.starts_with("b: ")), "{loss:?}");
        assert_eq!((loss.dropped.len(), disk.read("a")), (0, b"new".to_vec()));
        assert_eq!(disk.simulate_power_loss(SurvivingChanges::Nothing), [""; 0]);
    }
}

#[test]
fn no_observed_call_hides_an_unobserved_write_from_the_audit() {
    let calls: [fn(&mut TestDisk); 6] = [
        |disk| disk.truncate("a", 0),
        |disk| disk.truncate("a", 1),
        |disk| disk.truncate("a", 20_000),
        |disk| disk.write("a", 9_000, b"x"),
        |disk| disk.copy.on_read_only_mmap(&disk.root.join("a")),
        |disk| disk.copy.on_failed_sync(&disk.root.join("a")),
    ];
    for (index, call) in calls.into_iter().enumerate() {
        for has_unobserved_write in [false, true] {
            let mut disk = TestDisk::with_files(&[("a", &[1; 5_000])]);
            call(&mut disk);
            if has_unobserved_write {
                disk.open("a").write_all_at(b"x", 2).unwrap();
            }
            let loss = disk.copy.lose_power(0).unwrap();
            assert_eq!(loss.unmodelled.len(), usize::from(has_unobserved_write), "call {index}");
        }
    }
}

#[test]
fn msync_makes_only_its_own_range_durable() {
    let mut disk = TestDisk::with_files(&[("synced", &[1; 12_288]), ("other", b"1")]);
    for name in ["synced", "other"] {
        disk.copy.on_read_only_mmap(&disk.root.join(name));
        disk.copy.on_mapping_made_writable(disk.inode(name));
        disk.open(name).write_all_at(&vec![2; disk.read(name).len()], 0).unwrap();
    }
    disk.copy.on_msync(Some(vec![(disk.inode("synced"), 4_096..4_100)]));
    disk.simulate_power_loss(SurvivingChanges::Nothing);
    assert_eq!(disk.read("synced"), [[1; 4_096], [2; 4_096], [1; 4_096]].concat());
    assert_eq!(disk.read("other"), b"1");
}

#[test]
fn a_mapped_file_that_grows_twice_keeps_its_size_after_a_partial_msync() {
    let mut disk = TestDisk::with_files(&[]);
    disk.truncate("a", 4_096);
    disk.copy.on_mmap(&disk.root.join("a"));
    disk.open("a").write_all_at(b"x", 0).unwrap();
    disk.truncate("a", 8_192);
    disk.copy.on_msync(Some(vec![(disk.inode("a"), 0..1)]));
    assert_eq!(disk.simulate_power_loss(SurvivingChanges::Nothing), [""; 0]);
}

#[test]
fn data_whose_sync_failed_is_durable_only_after_a_rewrite_or_an_exit() {
    type Response = fn(&mut TestDisk);
    let responses: [(Response, &[u8]); 5] = [
        (|_| {}, b"old"),
        (|disk| disk.copy.on_sync_all(), b"old"),
        (|disk| disk.write("a", 0, b"new"), b"new"),
        (|disk| disk.truncate("a", 1), b"n"),
        (|disk| disk.copy.on_exit_after_failed_sync(), b"new"),
    ];
    for (index, (respond, expected)) in responses.into_iter().enumerate() {
        let mut disk = TestDisk::with_files(&[("a", b"old")]);
        disk.write("a", 0, b"new");
        disk.copy.on_failed_sync(&disk.root.join("a"));
        respond(&mut disk);
        disk.sync("a");
        disk.simulate_power_loss(SurvivingChanges::Nothing);
        assert_eq!(disk.read("a"), expected, "response {index}");
    }
}

#[test]
fn files_beyond_the_memory_limit_are_reported_and_left_alone() {
    let data = vec![1; 600 << 10];
    for (is_synced, is_first_deleted) in [(false, false), (true, false), (true, true)] {
        let mut disk = TestDisk::with_files(&[]);
        disk.copy.files.budget = memory_budget::MemoryBudget::new(1 << 20);
        for name in ["a", "b"] {
            disk.write(name, 0, &data);
            if is_synced {
                disk.sync(name);
            }
            if is_first_deleted && name == "a" {
                fs::remove_file(disk.root.join(name)).unwrap();
            }
        }
        let loss = disk.copy.lose_power(0).unwrap();
        let expected = ["b: the node's files exceed the limit of 1 MiB"];
        assert_eq!(loss.unmodelled, expected[..usize::from(!is_first_deleted)]);
        assert_eq!(disk.read("b"), data);
        assert!(disk.copy.files.budget.check(0).is_ok());
    }
}

#[test]
fn mmap_and_interrupted_writes_become_durable_on_sync() {
    let mut disk = TestDisk::with_files(&[("map", b"000"), ("lost", b"0"), ("synced", b"0")]);
    disk.copy.on_mmap(&disk.root.join("map"));
    disk.open("map").write_all_at(b"1", 0).unwrap();
    disk.copy.on_msync(None);
    disk.open("map").write_all_at(b"2", 1).unwrap();
    for name in ["lost", "synced"] {
        disk.open(name).write_all_at(b"1", 0).unwrap();
        disk.copy.on_unknown_change(&disk.root.join(name));
    }
    disk.copy.on_killed();
    disk.sync("synced");
    disk.simulate_power_loss(SurvivingChanges::Nothing);
    assert_eq!(["map", "lost", "synced"].map(|name| disk.read(name)).concat(), b"10001");
}

#[test]
fn o_sync_write_makes_its_bytes_and_directory_entry_durable() {
    let mut disk = TestDisk::with_files(&[("old", &[1; 9_000])]);
    disk.write("old", 0, b"lost");
    disk.write("old", 8_998, b"kept");
    disk.copy.on_synchronous_write(&disk.root.join("old"), 8_998..9_002);
    disk.write("new", 0, b"kept");
    disk.copy.on_synchronous_write(&disk.root.join("new"), 0..4);
    assert_eq!(
        disk.simulate_power_loss(SurvivingChanges::Nothing),
        ["old: 1 of 1 unsynced sector lost"]
    );
    assert_eq!(disk.read("old"), [&[1; 8_998][..], b"kept"].concat());
    assert_eq!(disk.read("new"), b"kept");
}

#[test]
fn a_sync_during_another_threads_append_leaves_no_zeros() {
    let mut disk = TestDisk::with_files(&[("log", b"a")]);
    disk.open("log").write_all_at(b"b", 1).unwrap();
    disk.sync("log");
    disk.copy.on_write(&disk.root.join("log"), 1..2);
    disk.simulate_power_loss(SurvivingChanges::Nothing);
    assert_eq!(disk.read("log"), b"ab");
}

#[test]
fn large_sparse_file_is_tracked_when_moved_into_a_new_data_directory() {
    let mut disk = TestDisk::with_files(&[]);
    fs::remove_dir(&disk.root).unwrap();
    disk.copy = DurableCopy::new(&disk.root).unwrap();
    disk.root.pop();
    disk.truncate("outside", 1 << 36);
    disk.write("outside", 1 << 35, b"kept");
    disk.sync("outside");
    fs::create_dir(disk.root.join("data")).unwrap();
    disk.rename("outside", "data/db");
    disk.write("data/db", 1 << 34, b"lost");
    assert_eq!(
        disk.simulate_power_loss(SurvivingChanges::DirectoryChanges),
        ["db: 1 of 1 unsynced sector lost"]
    );
    let (file, mut bytes) = (File::open(disk.root.join("data/db")).unwrap(), [9; 4]);
    for (offset, expected) in [(1 << 35, b"kept"), (1 << 34, &[0; 4])] {
        file.read_exact_at(&mut bytes, offset).unwrap();
        assert_eq!(&bytes, expected);
    }
}

#[test]
fn deleted_files_are_closed_even_without_syncs() {
    let mut disk = TestDisk::with_files(&[]);
    for _ in 0..500 {
        disk.write("tmp", 0, b"x");
        fs::remove_file(disk.root.join("tmp")).unwrap();
    }
    assert!(disk.copy.files.iter_mut().count() < 100);
}

/// Uses 1,500 files, which is more than the usual soft limit of 1,024 open descriptors.
#[test]
fn files_renamed_during_syncs_survive_a_power_loss() {
    let names: Vec<String> = (0..1_500).map(|number| format!("a/{number}")).collect();
    let files: Vec<(&str, &[u8])> = names.iter().map(|name| (&**name, name.as_bytes())).collect();
    let mut disk = TestDisk::with_files(&files);
    let (a, b) = (disk.root.join("a"), disk.root.join("b"));
    fs::create_dir(&b).unwrap();
    std::thread::scope(|scope| {
        let mover = scope.spawn(|| {
            for name in (0..1_500).map(|number| number.to_string()) {
                fs::rename(a.join(&name), b.join(&name)).unwrap();
            }
        });
        while !mover.is_finished() {
            disk.sync(".");
        }
    });
    disk.simulate_power_loss(SurvivingChanges::Nothing);
    for (number, name) in names.iter().enumerate() {
        let found = [&a, &b].map(|directory| fs::read(directory.join(number.to_string())).ok());
        assert_eq!(Vec::from_iter(found.into_iter().flatten()), [name.as_bytes()]);
    }
}

#[test]
fn a_power_loss_restores_the_marks_of_an_overlay_and_keeps_what_it_copied() {
    use crate::inject::hosts::confinement::container_files::{create_whiteout, is_whiteout};
    const OPAQUE: &str = "user.overlay.opaque";
    let parent = tempfile::tempdir().unwrap();
    let data = parent.path().canonicalize().unwrap();
    let at = |name: &str| ContainerFiles::of(&data).changes.join(name);
    let make_directory = |name: &str, is_opaque: bool| {
        fs::create_dir_all(at(name)).unwrap();
        if is_opaque {
            rustix::fs::setxattr(at(name), OPAQUE, b"y", rustix::fs::XattrFlags::empty()).unwrap();
        }
    };
    make_directory("merged", false);
    make_directory("opaque", true);
    create_whiteout(&at("recreated")).unwrap();
    let mut copy = DurableCopy::new(&data).unwrap();
    fs::write(at("copied"), "image").unwrap();
    fs::write(at("db.pid"), "").unwrap();
    copy.on_sync(&at("merged"));
    for name in ["copied", "db.pid"] {
        fs::write(at(name), "image, more").unwrap();
        copy.on_write(&at(name), 0..11);
    }
    ["merged", "opaque"].into_iter().for_each(|name| fs::remove_dir(at(name)).unwrap());
    make_directory("merged", true);
    fs::remove_file(at("recreated")).unwrap();
    fs::write(at("recreated"), "").unwrap();
    create_whiteout(&at("removed")).unwrap();

    let mut rng = ChaCha8Rng::seed_from_u64(0);
    let effect = copy.simulate_power_loss(SurvivingChanges::Nothing, &mut rng).unwrap();
    assert_eq!(effect.unmodelled, [""; 0]);
    let contents = ["copied", "db.pid"].map(|name| fs::read_to_string(at(name)).unwrap());
    assert_eq!(contents, ["image", "image, more"]);
    let is_opaque = |name| rustix::fs::getxattr(at(name), OPAQUE, &mut [0u8; 8]).is_ok();
    assert_eq!(["merged", "opaque"].map(is_opaque), [false, true]);
    assert!(is_whiteout(&at("recreated").metadata().unwrap()) && !at("removed").exists());
}
