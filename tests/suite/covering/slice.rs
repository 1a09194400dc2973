//! Chosen cells, each as a test with its own expected outcome. The gate runs some of them.
//!
//! Together they have every value of every small dimension. Each outcome is certain, even on a busy
//! machine: a correct store gets a fault that always takes effect, and a bug gets a workload that
//! always shows it.

use super::array::{Cell, DIMENSIONS};
use super::dimensions::Response;
use super::store::Programs;
use super::{run_cell, suites};
use crate::support::Need;

/// The dimensions with too many values for the slice.
const LARGE_DIMENSIONS: [&str; 2] = ["workload", "fault"];

#[derive(Clone, Copy, Debug)]
enum Expected {
    /// A run is VALID, and the cell's fault took effect.
    Valid,
    /// A run's history shows the store's bug, and that run is not VALID.
    ShowsBug,
    /// A run is UNKNOWN.
    Unknown,
    /// The command exits with 2 before any run, and says why.
    Refused,
}

/// Declares a test for each cell. A dimension that a cell does not name has its first value.
macro_rules! cells {
    ($($(#[$tier:meta])* $name:ident: $expected:ident, seed $seed:literal, $values:literal;)*) => {
        const VALUES: &[&str] = &[$($values),*];
        $(
            #[test]
            $(#[$tier])*
            fn $name() {
                check(&Cell::with($seed, $values), Expected::$expected);
            }
        )*
    };
}

cells! {
    #[ignore = "slow tier"]
    external_nodes_with_tls: Valid, seed 312,
        "command=test access=external-program workload=register fault=none roam=yes \
         leader=without-term tls=yes durability=fdatasync members=strict start=slow";
    #[ignore = "slow tier"]
    a_parallel_campaign_of_compose_services: Valid, seed 538,
        "command=parallel-campaign access=program workload=counter fault=kill format=rash \
         data=working-directory compose=yes durability=o-tmpfile followers=redirect \
         encoding=gzip members=strict process=forked";
    #[ignore = "slow tier"]
    a_suite_that_skips_during_a_pause: Valid, seed 624,
        "command=again access=program driver=command runner=pytest habit=skips fault=pause \
         format=json cas=missing data=working-directory compose=yes durability=copy-file-range \
         encoding=gzip secrets=planted";
    a_proper_suite_during_a_declared_outage: Valid, seed 3,
        "driver=command runner=node habit=proper fault=kill user=ordinary start=slow";
    #[ignore = "slow tier"]
    a_suite_that_cannot_see_lost_writes: Valid, seed 4,
        "driver=command runner=shell habit=swallows fault=kill bug=lost-write";
    #[ignore = "slow tier"]
    a_crash_point: Valid, seed 725,
        "command=again access=program workload=append fault=crash-point user=ordinary format=rash \
         leader=undeclared data=working-directory tls=yes durability=mprotect encoding=gzip \
         process=forked";
    #[ignore = "slow tier"]
    a_saved_copy_of_a_queue: Valid, seed 734,
        "command=test access=program workload=queue fault=save roam=yes data=confined \
         durability=o-dsync encoding=gzip process=forked";
    a_template_on_a_full_disk: Valid, seed 736,
        "command=test access=program driver=template workload=lock fault=full-disk \
         leader=without-term cas=missing data=confined durability=sendfile followers=redirect \
         start=slow process=forked";
    #[ignore = "slow tier"]
    a_hunt: Valid, seed 740,
        "command=hunt access=tables workload=lease fault=random-pause format=rash \
         leader=undeclared data=working-directory durability=fsync reply=found start=slow \
         secrets=planted";
    #[ignore = "slow tier"]
    a_commands_history_with_a_new_member: Valid, seed 745,
        "command=campaign access=program driver=history workload=write-skew fault=add format=json \
         leader=undeclared data=confined durability=rename encoding=chunked";
    #[ignore = "slow tier"]
    a_power_loss_of_a_compose_service: Valid, seed 758,
        "command=campaign access=tables workload=list-append fault=power-loss leader=without-term \
         data=private-directory compose=yes durability=msync followers=redirect encoding=gzip \
         start=slow process=forked";
    #[ignore = "slow tier"]
    a_missing_fsync_without_a_power_loss: Valid, seed 2,
        "command=parallel-campaign access=program workload=watch fault=clock-drift \
         leader=undeclared tls=yes bug=missing-fsync durability=dup reply=found \
         followers=redirect encoding=chunked start=slow process=forked";

    stale_reads: ShowsBug, seed 384,
        "command=compare access=program workload=log fault=random-cpu roam=yes user=ordinary \
         format=rash leader=undeclared cas=missing data=private-directory bug=stale-read \
         durability=exchange followers=redirect start=slow process=forked";
    #[ignore = "slow tier"]
    duplicates_that_two_tests_see: ShowsBug, seed 430,
        "command=campaign access=program driver=command runner=pytest habit=two-tests \
         fault=random-restart format=json leader=undeclared cas=missing data=private-directory \
         compose=yes tls=yes bug=duplicate durability=fdatasync followers=redirect \
         encoding=chunked secrets=planted";
    #[ignore = "slow tier"]
    stale_reads_that_a_suite_in_a_temporary_directory_sees: ShowsBug, seed 5,
        "driver=command runner=go habit=temporary-directory fault=kill bug=stale-read";
    #[ignore = "slow tier"]
    a_crash: ShowsBug, seed 709,
        "command=test access=program workload=rw-register fault=none roam=yes user=ordinary \
         leader=without-term cas=missing data=private-directory bug=crash durability=child \
         encoding=chunked start=slow process=forked";
    #[ignore = "slow tier"]
    damaged_values: ShowsBug, seed 729,
        "command=compare access=external workload=set fault=inject user=ordinary cas=missing \
         data=private-directory compose=yes bug=damaged-value durability=rwf-dsync reply=late \
         followers=redirect encoding=gzip members=strict start=slow process=forked";
    #[ignore = "slow tier"]
    lost_writes: ShowsBug, seed 750,
        "command=test access=external workload=delete fault=default user=ordinary \
         data=working-directory compose=yes tls=yes bug=lost-write durability=syncfs \
         followers=redirect encoding=chunked secrets=planted";

    #[ignore = "slow tier"]
    a_suite_with_the_wrong_address: Unknown, seed 6,
        "driver=command runner=shell habit=wrong-address fault=kill user=ordinary bug=lost-write";

    a_rollback_of_external_nodes: Refused, seed 629,
        "command=compare access=external workload=long-fork fault=rollback user=ordinary \
         format=rash leader=without-term compose=yes tls=yes durability=link reply=found \
         encoding=gzip start=slow";
    a_workload_that_needs_long_watches: Refused, seed 744,
        "command=campaign access=tables workload=long-watch fault=clock-jump-back format=rash \
         leader=undeclared cas=missing data=private-directory compose=yes durability=splice \
         reply=late followers=redirect encoding=gzip members=strict start=slow";
    damage_to_the_files_of_external_nodes: Refused, seed 748,
        "command=test access=external-program workload=set fault=flip format=json cas=missing \
         data=working-directory compose=yes durability=rename reply=found followers=redirect \
         start=slow process=forked";
}

fn check(cell: &Cell, expected: Expected) {
    if cell.is("user=root") && !rashomon_prerequisite::has(&[Need::Disks]) {
        return;
    }
    let Some(programs) = Programs::shared() else { return };
    if !suites::can_run(cell) {
        return;
    }
    let outcome = run_cell(cell, &programs);
    assert!(outcome.failures.is_empty(), "{cell}\n{}", outcome.failures.join("\n"));
    let is_as_expected = match expected {
        Expected::Valid => outcome.is_valid,
        Expected::ShowsBug => outcome.shows_bug,
        Expected::Unknown => outcome.is_unknown,
        // The rules demand the refusal of such a cell.
        Expected::Refused => {
            cell.obstacles().iter().any(|obstacle| obstacle.response == Response::Refuse)
        }
    };
    assert!(is_as_expected, "{cell}\nexpected {expected:?}, but got:{}", outcome.summary);
}

#[test]
fn every_value_of_a_small_dimension_is_in_a_cell() {
    let cells: Vec<Cell> = VALUES.iter().map(|values| Cell::with(0, values)).collect();
    let small = DIMENSIONS.iter().filter(|dimension| !LARGE_DIMENSIONS.contains(&dimension.name));
    for dimension in small {
        for value in &dimension.values {
            let mut in_scope = cells.iter().filter(|cell| cell.is(dimension.scope));
            let is_covered = in_scope.any(|cell| cell.get(dimension.name) == value);
            assert!(is_covered, "add {}={value} to a cell in {}", dimension.name, file!());
        }
    }
}
