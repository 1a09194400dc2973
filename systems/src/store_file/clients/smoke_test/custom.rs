//! The smoke test of a custom workload, whose operations have unknown semantics.

use std::collections::BTreeMap;
use std::time::Instant;

use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;
use rashomon_checker::history::Value;
use rashomon_checker::internal::common::text::truncate_after;
use rashomon_harness::internal::operation::error_code::ErrorCode;
use rashomon_harness::internal::workload::Generator;
use rashomon_harness::internal::workload::custom::LIST;
use rashomon_harness::operation::{Operation, Outcome};
use rashomon_harness::plan::{Plan, WorkloadName};
use rashomon_harness::system::{Client, SystemError};

use super::{RETRY_DELAY, SMOKE_TEST_KEY, VISIBILITY_TIMEOUT, setup_error};
use crate::store_file::clients::smoke_test_filter::is_reserved_key;

/// Number of operations to request from the generator.
const SAMPLE_SIZE: usize = 30;
/// Maximum number of characters of a listing in a message.
const MAX_LISTING_CHARS: usize = 200;

/// Generates sample operations for the smoke test. Keeps only those that cannot affect the real
/// test: reads, and operations with a key, which is later replaced by a reserved key.
///
/// # Errors
/// When the workload's generator program fails.
pub(crate) fn sample_operations(
    plan: &Plan,
    mut generator: Box<dyn Generator>,
) -> Result<Vec<Operation>, SystemError> {
    let (mut rng, mut sample) = (ChaCha8Rng::seed_from_u64(plan.seed), Vec::new());
    for client in (0..usize::from(plan.concurrency)).cycle().take(SAMPLE_SIZE) {
        let Some(operation) = generator.next_for(client, &mut rng).map_err(SystemError::Missing)?
        else {
            continue;
        };
        generator.observe_for(client, &operation, &Outcome::Fail("the smoke test".into()));
        if operation.key.is_some() || plan.workload.is_read(&operation) {
            sample.push(operation);
        }
    }
    Ok(sample)
}

/// Performs the operations of `sample` until one succeeds, and then one more operation of each
/// kind. These last operations may fail, but the client program's responses must be well-formed.
pub(crate) async fn run(
    client: &mut dyn Client,
    workload: WorkloadName,
    sample: &[Operation],
    deadline: Instant,
) -> Result<(), SystemError> {
    let mut count = 0;
    let mut on_fresh_key = |operation: &Operation| {
        count += 1;
        let key = operation.key.as_ref().map(|_| Value::text(format!("{SMOKE_TEST_KEY}-{count}")));
        Operation { key, ..operation.clone() }
    };
    let (mut client_errors, mut reason) = (0, String::new());
    for operation in sample.iter().cycle() {
        let (Outcome::Fail(why) | Outcome::Info(why)) =
            client.perform(&on_fresh_key(operation)).await.outcome
        else {
            break;
        };
        client_errors += u32::from(ErrorCode::ClientProgram.matches(&why));
        if !ErrorCode::Timeout.matches(&why) || reason.is_empty() {
            reason = format!("`{}`: {why}", operation.f);
        }
        if client_errors == 3 || Instant::now() > deadline {
            return Err(setup_error(&format!("no operation succeeds: {reason}")));
        }
        tokio::time::sleep(RETRY_DELAY).await;
    }
    let functions: BTreeMap<&str, &Operation> = sample.iter().map(|it| (&*it.f, it)).collect();
    for (f, operation) in functions {
        if let Outcome::Fail(why) | Outcome::Info(why) =
            client.perform(&on_fresh_key(operation)).await.outcome
            && ErrorCode::ClientProgram.matches(&why)
        {
            return Err(setup_error(&format!("`{f}`: {why}")));
        }
    }
    if workload.is_listing(LIST) {
        check_new_key_is_listed(client, sample).await.map_err(|why| setup_error(&why))?;
        let final_reads = workload.final_reads(&[]);
        let mut listings: Vec<_> = sample.iter().chain(&final_reads).collect();
        listings.retain(|operation| workload.is_listing(&operation.f));
        for listing in listings {
            check_listed_keys(client, listing).await.map_err(|why| setup_error(&why))?;
        }
    }
    Ok(())
}

/// Checks that a listing shows a new key by its whole name. Otherwise every listing of a correct store would
/// be a violation.
async fn check_new_key_is_listed(
    client: &mut dyn Client,
    sample: &[Operation],
) -> Result<(), String> {
    let creates_key = |operation: &&Operation| {
        matches!(&*operation.f, "put" | "write" | "append") && !operation.value.is_nil()
    };
    let Some(update) = sample.iter().find(creates_key) else { return Ok(()) };
    let key = Value::text(format!("{SMOKE_TEST_KEY}-listed"));
    let update = Operation { key: Some(key.clone()), ..update.clone() };
    let deadline = Instant::now() + VISIBILITY_TIMEOUT;
    while !matches!(client.perform(&update).await.outcome, Outcome::Ok(_)) {
        if Instant::now() > deadline {
            return Err(format!("`{update}` never succeeds, so `list` cannot be tried"));
        }
        tokio::time::sleep(RETRY_DELAY).await;
    }
    let listing = Operation::keyless(LIST, Value::text(SMOKE_TEST_KEY));
    let deadline = Instant::now() + VISIBILITY_TIMEOUT;
    loop {
        let why = match client.perform(&listing).await.outcome {
            Outcome::Ok(Value::List(keys)) if keys.contains(&key) => return Ok(()),
            Outcome::Ok(result) => format!(
                "after `{update}`, `list` returns {}; it must return a list of the keys' whole names, \
                 so check its `value`",
                truncate_after(&result.to_string(), MAX_LISTING_CHARS)
            ),
            Outcome::Fail(why) | Outcome::Info(why) => format!("no `list` succeeds: {why}"),
            Outcome::Mismatch { .. } => "no `list` succeeds".to_owned(),
        };
        if Instant::now() > deadline {
            return Err(why);
        }
        tokio::time::sleep(RETRY_DELAY).await;
    }
}

/// Checks that `listing` shows only keys that have its prefix, and that the run has written.
async fn check_listed_keys(client: &mut dyn Client, listing: &Operation) -> Result<(), String> {
    let Outcome::Ok(Value::List(keys)) = client.perform(listing).await.outcome else {
        return Ok(());
    };
    let prefix = listing.value.as_text().unwrap_or_default();
    if let Some(key) = keys.iter().find(|key| !key.name().starts_with(prefix)) {
        return Err(format!(
            "`list` with the prefix {prefix:?} shows the key {key}; pass the prefix to the store, \
             as `{{key}}` in its `request`, or leave it out if the store ignores it"
        ));
    }
    match keys.iter().find(|key| !is_reserved_key(key)) {
        None => Ok(()),
        Some(key) => Err(format!(
            "`list` shows the key {key}, which the run has not written; start the store without it, \
             or list only a prefix that it lacks, as in `{{ f = \"list\", value = \"x1\" }}`, and use \
             another `final_read`"
        )),
    }
}
