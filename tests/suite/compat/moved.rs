//! Public items that moved to another crate. Compiling this file proves that their old paths still work, which
//! cargo-semver-checks cannot see; `.ci/semver` reads it.
#![allow(deprecated, unused_imports, reason = "importing each path is the test")]

use rashomon::growing::Growing as _;
use rashomon::growing::GrowingError as _;
use rashomon::growing::INTERVAL as _;
use rashomon::growing::Repeated as _;
use rashomon::growing::Tail as _;
use rashomon::monitor::Monitor as _;
use rashomon_harness::guarantees as _;
use rashomon_harness::guarantees::Before as _;
use rashomon_harness::guarantees::Guarantees as _;
use rashomon_harness::guarantees::Judgement as _;
use rashomon_harness::guarantees::Kept as _;
use rashomon_harness::guarantees::LINEARIZABLE as _;
use rashomon_harness::guarantees::Row as _;
use rashomon_harness::guarantees::UNTESTED as _;
use rashomon_harness::guarantees::UnknownGuarantee as _;
use rashomon_harness::guarantees::broken as _;
use rashomon_harness::guarantees::broken_for_good as _;
use rashomon_harness::guarantees::sentence as _;
use rashomon_harness::guarantees::undecided as _;
use rashomon_harness::guarantees::untested as _;
use rashomon_harness::isolation as _;
use rashomon_harness::isolation::Judged as _;
use rashomon_harness::isolation::judge as _;
use rashomon_harness::isolation::judge_transactions as _;
use rashomon_harness::isolation::well_known as _;
use rashomon_harness::judge::ByKey as _;
use rashomon_harness::judge::Found as _;
use rashomon_harness::judge::JudgeError as _;
use rashomon_harness::judge::judge_collection as _;
use rashomon_harness::results::Finding as _;
use rashomon_harness::results::OperationLine as _;
use rashomon_harness::results::VerdictWord as _;
use rashomon_harness::subject as _;
use rashomon_harness::subject::ParseSubjectError as _;
use rashomon_harness::subject::Subject as _;
use rashomon_harness::subject::Transactions as _;
