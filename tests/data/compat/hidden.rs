// What release 7ba2a00 lets a program name besides the items in paths.rs, whether or not its documentation shows it:
// every path, and every inherent method or constant that has no type parameter. Taken from rustdoc's JSON.
use rashomon::{campaign as _, client as _, contract as _, report as _, sim as _, snapshot as _, target as _, trace as _,
    workload as _};
use rashomon::campaign::{Entry as _, FINAL_READERS as _, Recorder as _, Recovery as _, RunError as _, Tally as _,
    Watcher as _, chronicle as _, judge as _, plan as _, run_dir as _, run_live as _};
use rashomon::campaign::chronicle::{FaultSpan as _, LeaderChange as _, befell as _, bit as _, faults as _,
    final_reads as _, healed as _, leader_changes as _, leads as _, struck as _};
use rashomon::campaign::judge::{JudgeError as _, Judged as _, judge as _, judge_events as _};
use rashomon::campaign::plan::{Election as _, Plan as _, WorkloadName as _};
use rashomon::campaign::run_dir::{RunDir as _, TRACES as _, is_output_directory as _, left_below as _,
    runs_needing_cleanup as _, utc as _};
use rashomon::client::{Addresses as _, Answer as _, Client as _, HttpClient as _};
use rashomon::compare::{contest as _, contestant as _, ladder as _, reading as _};
use rashomon::compare::contest::{Age as _, ContestError as _, Cost as _, Entry as _, Pace as _, Round as _,
    RunLine as _, Share as _, Standing as _, simulate as _};
use rashomon::compare::contestant::{Contestant as _};
use rashomon::compare::ladder::{Example as _, GuaranteeSummary as _, Hierarchy as _, Interval as _, Ladder as _,
    Rung as _};
use rashomon::compare::plan::{Common as _};
use rashomon::compare::reading::{Choice as _, Reading as _, Tradeoff as _, percent as _, sentences as _, writes as _};
use rashomon::contract::{Before as _, Contract as _, Judgement as _, Kept as _, LINEARIZABLE as _, Row as _,
    broken as _, sentence as _, undecided as _};
use rashomon::doctor::{ProbeReport as _, concerns as _};
use rashomon::home::index::{News as _};
use rashomon::report::{Coverage as _, Finding as _, FunctionSummary as _, Latency as _, OperationLine as _,
    Results as _, VerdictWord as _, comparison as _, evidence as _, html as _, print as _, proof as _, shown as _};
use rashomon::report::comparison::{headline as _, print as _, text as _};
use rashomon::report::html::{comparison as _, render as _};
use rashomon::report::html::comparison::{render as _, verdict as _};
use rashomon::sim::{Choices as _, FaultStats as _, Hardship as _, RecordOptions as _, Recorded as _, Scenario as _,
    Settings as _, Simulated as _, Snapshots as _, Stores as _, Stretch as _, Subject as _, System as _, Telling as _,
    TimeRange as _, Traffic as _, Values as _, WALK as _, campaign as _, checkpoints as _, choices as _, climate as _,
    deprecated as _, environment as _, explore as _, hunt as _, invariants as _, labels as _, mishap as _, pool as _,
    random_faults as _, replay as _, scenario as _, shorten as _, shrink as _, system as _, verdict as _, witness as _};
use rashomon::sim::campaign::{simulate as _};
use rashomon::sim::checkpoints::{Checkpoints as _};
use rashomon::sim::choices::{ANY as _, Choices as _};
use rashomon::sim::climate::{Chance as _, Climate as _, ClimateError as _, Kind as _, Kinds as _, Latency as _,
    UnknownKind as _, UnsuitableKind as _};
use rashomon::sim::deprecated::{Kinds as _, UnsuitableKind as _};
use rashomon::sim::environment::{Chance as _, Environment as _, EnvironmentError as _, Latency as _,
    simulated_kinds_of as _, suiting as _, supported_kinds as _};
use rashomon::sim::explore::{Coverage as _, Exploration as _, Manner as _, explore as _, explore_of as _};
use rashomon::sim::hunt::{simulate as _};
use rashomon::sim::invariants::{EventualInvariants as _, EventualWitness as _, PaxosInvariants as _, PaxosWitness as _,
    RaftInvariants as _, RaftWitness as _};
use rashomon::sim::labels::{counter as _, invariant as _};
use rashomon::sim::mishap::{Mishap as _, MishapError as _, Mishaps as _};
use rashomon::sim::pool::{ordered as _, unordered as _};
use rashomon::sim::random_faults::{MishapError as _, ParseRandomFaultError as _, RandomFault as _, RandomFaults as _};
use rashomon::sim::replay::{Search as _, Stored as _};
use rashomon::sim::scenario::{Nonsense as _, Scenario as _, ScenarioError as _};
use rashomon::sim::shorten::{Shortened as _, shorten as _};
use rashomon::sim::shrink::{Shrunk as _, Size as _, Symptom as _, shrink as _};
use rashomon::sim::system::{SimError as _, Stores as _, Subject as _, System as _, Unwatched as _};
use rashomon::sim::verdict::{Seed as _, SeedError as _, run_scenario as _, run_seed as _, run_seed_of as _,
    write_history as _};
use rashomon::sim::witness::{Breach as _, NoWitness as _, Promise as _, Records as _, Witness as _};
use rashomon::snapshot::{Snapshot as _, SnapshotError as _, addresses as _, converged as _, take as _};
use rashomon::target::{Leader as _, Task as _, address_file as _};
use rashomon::trace::{DIRECTORY as _, Name as _, Order as _, TraceError as _, Traces as _, order as _, shiviz as _,
    verify as _};
use rashomon::trace::shiviz::{PATTERN as _, export as _};
use rashomon::trace::verify::{Graph as _, Verified as _, VerifyError as _, Wrong as _, graph as _, verify as _};
use rashomon::workload::{Action as _, Append as _, Counter as _, Delete as _, Outcome as _, Register as _, Request as _,
    RequestError as _, Set as _, Workload as _, script as _};
use rashomon::workload::script::{CLIENTS_MAX as _, Planned as _, Script as _, ScriptError as _};
use rashomon::zoo::{Effort as _, Fate as _, is_seen as _};
use rashomon_checker::{VerdictWord as _, sort as _};
use rashomon_checker::consistency::{GuaranteeResult as _, UnknownPromise as _, judge as _};
use rashomon_checker::explain::{Other as _, ProvenCause as _};
use rashomon_checker::history::{read_timed_events as _};
use rashomon_checker::model::{Accesses as _, Tells as _};
use rashomon_checker::program::{StandardError as _};
use rashomon_checker::recorder::{Words as _};
use rashomon_checker::sort::{by as _, by_key as _, with as _};
use rashomon_checker::text::{prefix_within as _, truncate_after as _, truncate_with_ellipsis as _};
use rashomon_checker::transactions::{Refusal as _};
use rashomon_checker::verdict::{JudgeError as _, SELF_CHECKED as _, VerdictWord as _, etcd_report_files as _};
use rashomon_checker::verdict::guarantees::{Before as _, Judgement as _, Kept as _, broken as _, broken_for_good as _};
use rashomon_checker::verdict::isolation::{Judged as _, forbidding as _, judge as _, judge_transactions as _};
use rashomon_checker::verdict::stream::{Found as _};
use rashomon_harness::{commands as _, deprecated as _, fatal as _, logs as _, pursuit as _, triage as _};
use rashomon_harness::campaign::{Doubt as _, ENTRIES_FILE as _, Identified as _, Minimised as _, Survey as _,
    SurveyedKind as _, Tally as _, Triaged as _, Warning as _, lines_of_shard as _, update_entries_file as _};
use rashomon_harness::cause::nodes::{concerned as _};
use rashomon_harness::commands::{CommandKind as _, Commands as _, EntryKind as _, Execution as _, ExecutionOutcome as _,
    ExecutionViolation as _, Executions as _, FailedTest as _, Failure as _, LOG_FILE as _, Outages as _,
    Properties as _, Property as _, PropertyKind as _, PropertyStatus as _, SELF_CHECKED as _, TemplateEntries as _,
    TestCommand as _, TestResults as _, WORKLOAD as _, find_template as _, has_commands as _, names_property as _,
    read_template as _};
use rashomon_harness::comparison::{anomalies as _, ladder as _, reading as _, standing as _, warnings as _,
    worst_verdict as _};
use rashomon_harness::comparison::anomalies::{AnomalyCount as _, AnomalyKind as _, Uncounted as _};
use rashomon_harness::comparison::ladder::{Example as _, GuaranteeSummary as _, Hierarchy as _, Interval as _,
    Ladder as _, Rung as _};
use rashomon_harness::comparison::plan::{Common as _, Manner as _};
use rashomon_harness::comparison::reading::{Choice as _, Reading as _, Tradeoff as _, percent as _, sentences as _,
    writes as _};
use rashomon_harness::comparison::standing::{Age as _, Availability as _, Candidate as _, Cost as _, MeasuredRun as _,
    Pace as _, RequestStats as _, Round as _, RunLine as _, Share as _, Staleness as _, Standing as _,
    StoreSummary as _, Timeline as _};
use rashomon_harness::comparison::summary::{Availability as _};
use rashomon_harness::comparison::warnings::{Figures as _, Warning as _};
use rashomon_harness::deprecated::{request as _, workload as _};
use rashomon_harness::deprecated::request::{Action as _, Request as _, RequestError as _};
use rashomon_harness::deprecated::workload::{Append as _, Counter as _, Delete as _, Register as _, Set as _,
    Workload as _};
use rashomon_harness::fatal::{Fatal as _, exit_report as _, stated_reason as _};
use rashomon_harness::guarantees::{Before as _, Judgement as _, broken as _, broken_for_good as _};
use rashomon_harness::hunt::{ActivityCounts as _, Finder as _, Omission as _, PropertyRuns as _, Simplification as _,
    SimulatedRun as _, SuspectedBug as _, UntestedFaults as _, measure as _, scheduler as _, seed_of as _};
use rashomon_harness::hunt::scheduler::{EarlyEnd as _, Executor as _, Hunter as _, Limits as _, Progress as _,
    Stores as _, shrink as _};
use rashomon_harness::isolation::{Judged as _, forbidding as _, judge as _, judge_transactions as _};
use rashomon_harness::judge::{DURING_STOP as _, Found as _, JudgeError as _, TERM_WENT_BACK as _, cause as _,
    is_about_coverage as _, is_broken_already as _};
use rashomon_harness::judge::cause::{Case as _, Cause as _, Statement as _, Suspect as _, clocks as _, nodes as _,
    suspects as _};
use rashomon_harness::judge::cause::clocks::{Reading as _, offsets as _};
use rashomon_harness::judge::cause::nodes::{Condition as _, affected_nodes as _, concerned as _};
use rashomon_harness::judge::cause::suspects::{ALL as _};
use rashomon_harness::logs::{fatal as _, ranking as _, severity as _, templates as _};
use rashomon_harness::logs::fatal::{Fatal as _, exit_report as _, stated_reason as _};
use rashomon_harness::logs::ranking::{Rank as _, RunTimes as _, rank_lines as _};
use rashomon_harness::logs::severity::{Level as _};
use rashomon_harness::logs::templates::{without_digits as _};
use rashomon_harness::operation::{tells as _};
use rashomon_harness::plan::{Capabilities as _, Hosting as _, MissingOperation as _, streams as _};
use rashomon_harness::plan::streams::{Stream as _, stream as _};
use rashomon_harness::pursuit::{Attempt as _, Next as _, PAUSE as _, Pursuit as _, RETRY_DELAY as _, RetryState as _};
use rashomon_harness::results::{CAVEAT_PREFIX as _, DIFFERENCES_NOTE as _, MessageFate as _, SERVICES_NOTE as _,
    VerdictWord as _};
use rashomon_harness::run::{Loudness as _, NO_LONGER_HAS as _, NodeNames as _, PATIENCE as _, STILL_HAS_IT as _,
    chronicle as _, own_program_command as _, reports_missing_data as _};
use rashomon_harness::run::chronicle::{DISCARDED_EARLY_DATA as _, DISCARDED_NOTHING as _, FaultSpan as _, Impact as _,
    Injected as _, LeaderChange as _, MemoryUse as _, SEQUENCE as _, exceeded as _, faults as _, final_reads as _,
    finding as _, has_memory as _, healed as _, injected as _, leader_changes as _, leads as _, memory as _,
    memory_sample as _, mishap as _, new_leader as _, over_budget as _, random_fault as _, struck as _,
    took_effect as _};
use rashomon_harness::run::fault_log::{DISCARDED_EARLY_DATA as _, DISCARDED_NOTHING as _, SEQUENCE as _};
use rashomon_harness::run::inputs::{MAX_FILES as _, NeededBinary as _, RestoreOptions as _,
    files_below as _, is_installed as _, is_saved_copy as _, needed_binaries as _,
    restore_with as _, save_and_warn as _, saved_scripts as _};
use rashomon_harness::run::node_data::{preserve as _};
use rashomon_harness::run::run_dir::{is_output_directory as _, left_below as _};
use rashomon_harness::system::{ClientProblem as _, CommandEnvironment as _, ContactCounter as _, Excuse as _, Peer as _,
    ProblemEffect as _, SessionId as _, Survivors as _, Variation as _, redaction as _, transcript as _};
use rashomon_harness::system::redaction::{Secret as _, redact as _, redact_json as _,
    register as _, register_file as _, register_unless_public as _};
use rashomon_harness::system::transcript::{Purpose as _, Sent as _, Server as _, as_setup as _, note as _,
    note_setup as _, note_start as _, note_version as _};
use rashomon_harness::triage::{Association as _, Breach as _, CheckReport as _, Evidence as _, Factor as _,
    FatalLine as _, FaultCount as _, Group as _, Identity as _, KnownIssues as _, Leftovers as _, Line as _,
    LogWatch as _, Measures as _, Ordinary as _, Run as _, Severity as _, Share as _, Simulation as _,
    WaivedFinding as _, group as _};
use rashomon_harness::workload::{OF_MAELSTROM as _, commands as _, script as _};
use rashomon_harness::workload::commands::{CommandKind as _, Commands as _, EntryKind as _, Execution as _,
    ExecutionOutcome as _, ExecutionViolation as _, Executions as _, FailedTest as _, Failure as _, LOG_FILE as _,
    Outages as _, Properties as _, Property as _, PropertyKind as _, PropertyStatus as _, SELF_CHECKED as _,
    TemplateEntries as _, TestCommand as _, TestResults as _, WORKLOAD as _, find_template as _, has_commands as _,
    names_property as _, read_template as _};
use rashomon_harness::workload::script::{CLIENTS_MAX as _, Planned as _, Script as _, ScriptError as _};
use rashomon_nemesis::{Bite as _, ChangeNotifier as _, DiskFaults as _, Exchange as _, ForeignClock as _, Fsyncs as _,
    Guest as _, GuestCommand as _, Hands as _, Holding as _, Lease as _, LeaseError as _, Leases as _, Moment as _,
    Outbox as _, ProcessGroup as _, QuietRequest as _, RefusedCall as _, Roles as _, ScheduleLine as _,
    StopInterrupter as _, Tail as _, Ways as _, is_real_root as _, runner as _};
use rashomon_nemesis::hosts::{CommandDirectories as _, CommandHost as _, Container as _, ContainerFiles as _,
    DataCounters as _, DataUse as _, Mount as _, MountAttributes as _, MountContents as _, MountedCopy as _,
    ProcessSettings as _, Project as _, PublishedPort as _, USER_SWITCH_LOOP as _, User as _, WrittenFiles as _,
    has_user_ids as _, process_namespace_error as _, resolve_in_root as _, resolve_links as _, sandbox_of_root as _,
    sandbox_with_user_ids as _, seccomp_listener_error as _};
use rashomon_nemesis::runner::{CommandError as _, run as _, run_beside as _, run_blocking as _};
use rashomon_report::{document as _, finding as _, hunt as _, known as _, properties as _, summary as _};
use rashomon_report::campaign::{junit_of_lines as _, short_lines as _, triaged_markdown as _, triaged_text as _,
    view as _};
use rashomon_report::cases::{Ending as _};
use rashomon_report::document::{Block as _, Cell as _, CodeKind as _, Column as _, Row as _, Table as _, Text as _,
    to_markdown as _, to_plain_text as _, to_terminal as _};
use rashomon_report::finding::{markdown as _, repeat_advice as _};
use rashomon_report::home::{Found as _, Seeds as _};
use rashomon_report::html::{hunt as _, render_page_with_warnings as _};
use rashomon_report::html::campaign::{render_triaged as _};
use rashomon_report::html::hunt::{render as _};
use rashomon_report::hunt::{FindRun as _, NOT_CLAIMED as _, coverage_rows as _, elapsed as _, reproduction_rate as _,
    reproduction_text as _, sentence as _, view as _};
use rashomon_report::known::{field as _, field_with_width as _, leftovers_text as _, run_text as _,
    undecided_text as _};
use rashomon_report::properties::{PropertyRow as _, lines as _, totals as _};
use rashomon_report::summary::{BUG_REPORT_FILE as _, Entry as _, Fact as _, Note as _, Runs as _, Stage as _,
    SummaryView as _, Topic as _};
use rashomon_report::terminal::{counterexample_in as _, fit_on_screen as _, proof as _, short_counterexample as _,
    shown as _, told as _};
use rashomon_simulator::{Hardship as _, Stretch as _, WALK as _, campaign as _, deprecated as _, hunt as _,
    shorten as _};
use rashomon_simulator::campaign::{simulate as _};
use rashomon_simulator::deprecated::{Kinds as _, UnsuitableKind as _};
use rashomon_simulator::environment::{simulated_kinds_of as _, suiting as _};
use rashomon_simulator::explore::{Manner as _, explore_and_survey as _, explore_of as _};
use rashomon_simulator::hunt::{simulate as _};
use rashomon_simulator::random_faults::{MishapError as _};
use rashomon_simulator::scenario::{Nonsense as _, choices as _, environment as _};
use rashomon_simulator::scenario::choices::{ANY as _, Choices as _};
use rashomon_simulator::scenario::environment::{Chance as _, Environment as _, EnvironmentError as _, Latency as _,
    simulated_kinds_of as _, suiting as _, supported_kinds as _};
use rashomon_simulator::shorten::{Shortened as _, shorten as _};
use rashomon_simulator::system::{Unwatched as _};
use rashomon_simulator::verdict::{Seed as _, run_seed_of as _};
use rashomon_stores::catalogue::{Shows as _, UnfitNodes as _};
use rashomon_stores::clock::hybrid::{NoStamp as _};
use rashomon_stores::clock::vector::{NoVector as _};
use rashomon_stores::eventual::mutants::{hunted_in as _};
use rashomon_stores::eventual::settings::{TooMany as _};
use rashomon_stores::invariants::{EventualWitness as _, PaxosWitness as _, RaftWitness as _};
use rashomon_stores::kv::{NoContext as _};
use rashomon_stores::node::{Ailments as _, NoAilment as _, Told as _, run as _};
use rashomon_stores::node::server::{About as _};
use rashomon_stores::observe::cut::{Void as _};
use rashomon_stores::observe::snapshot::{Manner as _, Marked as _};
use rashomon_stores::observe::trace::{NoEvent as _, Read as _};
use rashomon_stores::paxos::message::{Want as _};
use rashomon_stores::raft::log::{Place as _};
use rashomon_stores::tuning::{random_election_timeouts as _};
use rashomon_stores::witness::{Breach as _, NoWitness as _, Witness as _};
use rashomon_systems::{Listed as _, NO_NODES as _, is_store_file as _, store_file_for_compose as _,
    supported_compose_keys as _};
use rashomon_systems::builtin::{OwnCore as _, deprecated as _};
use rashomon_systems::builtin::agree::{state as _};
use rashomon_systems::builtin::deprecated::{client as _, snapshot as _};
use rashomon_systems::builtin::deprecated::client::{Addresses as _, Answer as _, Client as _, HttpClient as _};
use rashomon_systems::builtin::deprecated::snapshot::{Snapshot as _, SnapshotError as _, addresses as _, converged as _,
    take as _};
use rashomon_systems::builtin::snapshot::{left_out as _};
use rashomon_systems::builtin::trace::{Name as _};
use rashomon_systems::builtin::trace::verify::{Wrong as _};
use rashomon_systems::builtin::transactions::{done as _};
use rashomon_systems::maelstrom::{Spread as _, find as _, share as _};

members!(rashomon::compare::contestant::Contestant: contract nodes);
members!(rashomon::contract::Contract: asked_of of of_local_reads strong);
members!(rashomon::contract::Judgement: rows);
members!(rashomon::doctor::Area: title);
members!(rashomon::exit::Exit: code of_code worst);
members!(rashomon::home::index::Changes: is_empty);
members!(rashomon::home::index::Index: campaigns home is_stirred may_have_changed open refresh runs unreadable);
members!(rashomon::sim::Scenario: contract generate plan read resolved);
members!(rashomon::sim::Settings: command);
members!(rashomon::zoo::Fate: as_str is_good);
members!(rashomon_checker::Cause: as_str);
members!(rashomon_checker::Explanation: brief drawing sentence);
members!(rashomon_checker::History: bytes client client_name from_events functions is_empty is_share len named_events
    operation operations ranks working_operations);
members!(rashomon_checker::Model: NAMES candidates is_tested_by name operations suggest);
members!(rashomon_checker::Options: within);
members!(rashomon_checker::Report: add certain_violation findings merge of_rows of_self_checked outcomes verdict waive
    why);
members!(rashomon_checker::Spec: certify check check_as check_by_program extra has_model_program is_explicit
    keep_operations keep_outline limits new required system);
members!(rashomon_checker::VerdictKind: as_str worst);
members!(rashomon_checker::Witness: points);
members!(rashomon_checker::collections::Collection: NAMES candidates check judge name operations suggest);
members!(rashomon_checker::collections::Property: guarantee);
members!(rashomon_checker::consistency::Anomaly: as_str);
members!(rashomon_checker::consistency::Clocks: PERFECT);
members!(rashomon_checker::consistency::Guarantee: ALL as_str beside hierarchy is_local outside_hierarchy rungs);
members!(rashomon_checker::consistency::Options: of);
members!(rashomon_checker::consistency::Reason: as_str);
members!(rashomon_checker::consistency::Staleness: quantile_ns quantile_versions);
members!(rashomon_checker::consistency::Violation: new);
members!(rashomon_checker::explain::ConflictGraph: cycles of of_operations to_dot);
members!(rashomon_checker::explain::Relation: is_certain);
members!(rashomon_checker::explain::Role: as_str);
members!(rashomon_checker::explain::diagram::Style: of);
members!(rashomon_checker::history::EventType: as_str from_word);
members!(rashomon_checker::history::Format: ALL WRITABLE as_str of_file of_path);
members!(rashomon_checker::history::Operation: answered_by call call_place call_time client client_name error f id input
    key node outcome output process ret return_place return_time);
members!(rashomon_checker::history::Process: nemesis);
members!(rashomon_checker::history::Rotated: FIRST open part parts size);
members!(rashomon_checker::history::Value: as_int as_list as_text is_nil name);
members!(rashomon_checker::history::ValueId: NIL);
members!(rashomon_checker::linearizability::Engine: ALL as_str);
members!(rashomon_checker::model::ModelProgram: command try_out validate);
members!(rashomon_checker::online::Online: add can_judge check describe finish is_tested kept keys look new operations
    retained_events supports undecided);
members!(rashomon_checker::program::Program: error expect_no_output expect_silence invalid_response receive send start
    wrong_answer);
members!(rashomon_checker::program::ProgramError: while_answering);
members!(rashomon_checker::program::StandardError: capture tail);
members!(rashomon_checker::transactions::Anomaly: ALL as_str);
members!(rashomon_checker::transactions::Dependency: as_str);
members!(rashomon_checker::transactions::ElleLevel: by_anomalies forbidding named names note);
members!(rashomon_checker::transactions::History: appends from_operations has_real_time initial_state is_empty
    is_transactional len operations transactions);
members!(rashomon_checker::transactions::Isolation: ALL as_str);
members!(rashomon_checker::transactions::Level: STRICT_SERIALIZABLE all implies new);
members!(rashomon_checker::transactions::Order: ALL);
members!(rashomon_checker::transactions::Report: answer first_violation strongest violation);
members!(rashomon_checker::transactions::Transaction: call index line operations outcome ret session);
members!(rashomon_checker::verdict::CheckError: hint);
members!(rashomon_checker::verdict::Counterexample: is_stuck of shown);
members!(rashomon_checker::verdict::Finding: FUNCTION PROCESS is_certain_violation of_event of_row to_row to_value);
members!(rashomon_checker::verdict::FindingKind: all as_str cuts_run_short is_lack_of_evidence verdict);
members!(rashomon_checker::verdict::Findings: add attach_to decisive is_cut_short is_empty is_untested iter of_events
    of_rows verdict waive);
members!(rashomon_checker::verdict::Milliseconds: total);
members!(rashomon_checker::verdict::ModelChoice: subject);
members!(rashomon_checker::verdict::OperationLine: display_line of told_line);
members!(rashomon_checker::verdict::OutcomeCounter: add outcomes);
members!(rashomon_checker::verdict::Outcomes: MIN_ATTEMPTS OFTEN always_failed error_clause merge of remark tried);
members!(rashomon_checker::verdict::guarantees::GuaranteeCheck: rows);
members!(rashomon_checker::verdict::guarantees::Guarantees: eventual is_empty is_nothing isolated lasting level
    linearizable names);
members!(rashomon_checker::verdict::guarantees::Kept: as_str);
members!(rashomon_checker::verdict::guarantees::Row: is_finding new of outcome remark summary);
members!(rashomon_checker::verdict::stream::ByKey: add can_judge finish has_violation is_broken new size supports
    violation);
members!(rashomon_checker::verdict::stream::Growing: discards_events finish forgets has_violation is_broken last more
    new poll size violation);
members!(rashomon_checker::verdict::stream::Repeated: new);
members!(rashomon_checker::verdict::stream::Stream: finish has_ended into_growing poll size violation);
members!(rashomon_checker::verdict::stream::Tail: more new open poll);
members!(rashomon_checker::verdict::subject::Transactions: names new recognise);
members!(rashomon_harness::campaign::Cell: is_hunt of system);
members!(rashomon_harness::campaign::Counts: count runs);
members!(rashomon_harness::campaign::Ending: as_str is_verdict);
members!(rashomon_harness::campaign::Loaded: add is_in lines plan_in read);
members!(rashomon_harness::campaign::Log: append open);
members!(rashomon_harness::campaign::Plan: SCHEMA agrees_with extent runs runs_in seeds slots);
members!(rashomon_harness::campaign::Record: new of);
members!(rashomon_harness::campaign::Shard: WHOLE finding slice suffix);
members!(rashomon_harness::campaign::Signature: invariant of);
members!(rashomon_harness::campaign::Summary: SCHEMA against complete left_out merged of);
members!(rashomon_harness::campaign::Survey: add append finish);
members!(rashomon_harness::campaign::Trend: as_str);
members!(rashomon_harness::campaign::Triaged: against of with_minimised);
members!(rashomon_harness::cause::Cause: add_inside add_invariant_violation explanation hints of suspecting told);
members!(rashomon_harness::commands::Commands: check default_concurrency list mentioned_paths workload);
members!(rashomon_harness::commands::EntryKind: of);
members!(rashomon_harness::commands::Executions: FILE read violation);
members!(rashomon_harness::commands::Outages: parse);
members!(rashomon_harness::commands::Properties: FILE first_failure is_empty read sorted);
members!(rashomon_harness::commands::Property: describe_counts finding_name status);
members!(rashomon_harness::commands::TemplateEntries: add describe_skipped into_commands is_helper merge);
members!(rashomon_harness::comparison::Comparison: SCHEMA new verdict);
members!(rashomon_harness::comparison::anomalies::AnomalyKind: ALL description noun);
members!(rashomon_harness::comparison::hierarchy::GuaranteeSummary: kept status);
members!(rashomon_harness::comparison::hierarchy::Hierarchy: add get new rung);
members!(rashomon_harness::comparison::hierarchy::Interval: of);
members!(rashomon_harness::comparison::measure::Load: add share);
members!(rashomon_harness::comparison::measure::Measures: of);
members!(rashomon_harness::comparison::plan::Manner: as_str);
members!(rashomon_harness::comparison::plan::SharedPlan: contention_plan_of digest drawn generate live_plan_of plan_of
    pool run_length seeds);
members!(rashomon_harness::comparison::reading::Tradeoff: letters of pacelc);
members!(rashomon_harness::comparison::standing::Candidate: guarantees);
members!(rashomon_harness::comparison::standing::Cost: on_neither_side);
members!(rashomon_harness::comparison::standing::MeasuredRun: new of waiver);
members!(rashomon_harness::comparison::standing::Staleness: is_measured);
members!(rashomon_harness::comparison::standing::StoreSummary: add add_with_contention finished named new);
members!(rashomon_harness::deprecated::request::Action: argument f is_read reader saw);
members!(rashomon_harness::deprecated::workload::Append: new);
members!(rashomon_harness::deprecated::workload::Counter: new);
members!(rashomon_harness::deprecated::workload::Delete: new);
members!(rashomon_harness::deprecated::workload::Register: new);
members!(rashomon_harness::deprecated::workload::Set: new);
members!(rashomon_harness::fatal::Fatal: find);
members!(rashomon_harness::hunt::Choices: lists);
members!(rashomon_harness::hunt::Entry: is_informative severity to_line with_reproduction);
members!(rashomon_harness::hunt::Hunt: add age attach coverage entries entry findings reproduces reruns_with_own_finding
    runs summary trial unminimised verdict with_known_issues);
members!(rashomon_harness::hunt::Outcome: add_logs control excuse_damage of of_simulation trimmed without_excuses);
members!(rashomon_harness::hunt::PropertyRuns: describe_counts);
members!(rashomon_harness::hunt::Reproduction: new);
members!(rashomon_harness::hunt::Severity: as_str);
members!(rashomon_harness::hunt::SimulatedRun: walks);
members!(rashomon_harness::hunt::Space: choices narrowed of of_size with_command_timeout with_fault_kinds);
members!(rashomon_harness::hunt::Timeline: apply_to lines of shorten_command);
members!(rashomon_harness::hunt::Trial: of plan);
members!(rashomon_harness::hunt::scheduler::Hunter: is_finished new run_and_minimise state);
members!(rashomon_harness::hunt::scheduler::Stores: of own space space_of_workloads);
members!(rashomon_harness::judge::Caveat: after save);
members!(rashomon_harness::judge::Digest: add judge new operations);
members!(rashomon_harness::judge::Scope: live simulated);
members!(rashomon_harness::logs::severity::Level: of);
members!(rashomon_harness::operation::Operation: expected_and_new is_read is_repeated_by key_name keyless keys read
    steps);
members!(rashomon_harness::operation::Step: is_read read);
members!(rashomon_harness::plan::Capabilities: can_trace check_directives check_faults check_faults_of_any
    check_together comparison_waiver job_limit notes of of_profile why_unsupported);
members!(rashomon_harness::plan::Claims: apply beside);
members!(rashomon_harness::plan::ConsistencyModel: SETTING WEAKEST);
members!(rashomon_harness::plan::Plan: MEMORY_LIMIT_MIB NAME_SETTING OPERATION_TIMEOUT_MS command final_read_timeout
    is_long new online_model resolved store_title time_limit validate);
members!(rashomon_harness::plan::PlanFile: follow_nodes new read recovery_timeout unknown_keys write);
members!(rashomon_harness::plan::Request: default_concurrency notes notes_for plan skipped_faults);
members!(rashomon_harness::pursuit::RetryState: after new reaching rejections_per_attempt repeating
    retry_indeterminate_writes with_max_node);
members!(rashomon_harness::results::Coverage: actual_faults forget_transfers node_names);
members!(rashomon_harness::results::FunctionSummary: new);
members!(rashomon_harness::results::Latency: of);
members!(rashomon_harness::results::Remarks: add_to);
members!(rashomon_harness::results::Results: SCHEMA add_finding add_warning broken cause_of checked_guarantees explained
    findings first_violated focus_on from_json guarantees_linearizable history_name lead_with measurements node_names
    own_program_command promises_linearizable proof read totals verdict_warnings waive);
members!(rashomon_harness::run::NodeNames: all name_final_readers);
members!(rashomon_harness::run::Recovery: finding);
members!(rashomon_harness::run::Run: awaits_leader begun clients executed_steps invoked is_resource_shortage kept_faults
    living_members mishap new next_effect orders pause record_random_fault replanned set_lost set_loudness set_patience
    set_progress_timeout set_recovery_timeout set_verbosity starves step struck unobserved_link_faults unproven
    watched);
members!(rashomon_harness::run::Runner: new recovery_timeout run stop_on until_violation watch);
members!(rashomon_harness::run::RunnerError: is_bug);
members!(rashomon_harness::run::Worker: begins ends new process reader);
members!(rashomon_harness::run::chronicle::FaultSpan: action done_text injected is_fault node_names requested_fault
    stack steps_left);
members!(rashomon_harness::run::chronicle::LeaderChange: term_text);
members!(rashomon_harness::run::inputs::Inputs: of);
members!(rashomon_harness::run::live::Tally: ended);
members!(rashomon_harness::run::messages::Writer: create cut_off flush write);
members!(rashomon_harness::run::monitor::Monitor: finish);
members!(rashomon_harness::run::orders::Member: damaged);
members!(rashomon_harness::run::orders::Task: of);
members!(rashomon_harness::run::recorder::Entry: event);
members!(rashomon_harness::run::recorder::Recorder: began create finish lost record);
members!(rashomon_harness::run::run_dir::RunDir: caveats crash_points create create_for file_name history leases
    mark_as_latest messages name new_history node path plan remarks remove report requests results trace);
members!(rashomon_harness::script::Script: clients draw generate generate_steady new of operations pool reads
    with_pool);
members!(rashomon_harness::system::Profile: check_faults check_workload mixed_faults split_faults workload);
members!(rashomon_harness::system::Variation: extremes for_clients name probability speeding_up);
members!(rashomon_harness::system::redaction::Secret: named passwords_in variable);
members!(rashomon_harness::system::transcript::Sent: read);
members!(rashomon_harness::system::transcript::Server: read);
members!(rashomon_harness::triage::Evidence: add_executions add_invariant add_logs add_simulation failed_checks
    fault_kinds_with has_known_issue identifying_signature measures measures_mut of of_run other_violation repeats
    simulated_work time_of_repeating time_of_violation warnings workload_name);
members!(rashomon_harness::triage::Identity: is_same known_issue lines severity symptoms title);
members!(rashomon_harness::triage::KnownIssues: read text waive);
members!(rashomon_harness::triage::Leftovers: of);
members!(rashomon_harness::triage::Line: as_run);
members!(rashomon_harness::triage::LogWatch: new);
members!(rashomon_harness::triage::Measures: add_fault nemesis_of);
members!(rashomon_harness::workload::Custom: has_program);
members!(rashomon_harness::workload::Keys: new pick);
members!(rashomon_harness::workload::Reads: of);
members!(rashomon_harness::workload::WorkloadName: Append Counter Delete Register Set all among build commands custom
    final_reads is_read is_self_checked names new_generator option_names outages spelled_out_commands value_size
    with_model with_outages without_outages);
members!(rashomon_nemesis::Action: Ail Damage End fault is_empty);
members!(rashomon_nemesis::Ailment: backward_jump exhausts_resource jump_back jump_ns name part starves verb);
members!(rashomon_nemesis::Breeder: cut mutate splice);
members!(rashomon_nemesis::ChangeNotifier: changed open watch);
members!(rashomon_nemesis::CleanupJournal: begin mark none record take);
members!(rashomon_nemesis::Cluster: CEILING FLOOR MAX_MEMBERS MIN_MEMBERS majority minority new next up);
members!(rashomon_nemesis::CrashPoint: ANY_CALL CALLS FIRST_WRITE after anchor is_disk_call offset);
members!(rashomon_nemesis::Damage: ALL corrupts name spoils);
members!(rashomon_nemesis::Direction: sign);
members!(rashomon_nemesis::Directive: inject nodes);
members!(rashomon_nemesis::Ending: ALL name verb);
members!(rashomon_nemesis::Exchange: create kill_remaining_processes open_outbox path scratch take_node_outboxes
    take_quiet_requests variables);
members!(rashomon_nemesis::Fault: Ail Damage End check cut healing_step hold is_injection is_order is_reconfiguration
    is_strike mend name renumber resolve resolve_with sets_mut verb);
members!(rashomon_nemesis::FaultKind: ALL Network healing_step leader_fault leader_strike mend name of summary);
members!(rashomon_nemesis::FaultPlan: allows_async_io arguments changes_members directive disk_faults explicit_schedule
    has_power_loss kinds lists_crash_points mixture needs_disks needs_supervisor rng schedule_at scope spacing step_text
    steps tracks_first_start with_disk_faults with_interval);
members!(rashomon_nemesis::FsyncInjector: attach release seize);
members!(rashomon_nemesis::Grudge: between blocks bridge contains extend halves is_empty isolate len links ring
    silences);
members!(rashomon_nemesis::Guest: exited is_interrupted kill read_output start);
members!(rashomon_nemesis::HandsError: is_unsupported);
members!(rashomon_nemesis::Hit: fail);
members!(rashomon_nemesis::Identity: is_running kill lives of own);
members!(rashomon_nemesis::JournalEntry: keep);
members!(rashomon_nemesis::KeptFaults: contains is_empty iter);
members!(rashomon_nemesis::LinkFault: blocks_all_messages closes name verb);
members!(rashomon_nemesis::LinkImpact: bit took_effect);
members!(rashomon_nemesis::Links: add bites close counters heal impacts inject peers remove set_upstream shut strike);
members!(rashomon_nemesis::Mixture: draw generate kinds packages schedule);
members!(rashomon_nemesis::Node: first);
members!(rashomon_nemesis::NodeProcess: exited free kill launch lift_limits limit_memory node pause pid restart resume
    send_line squeeze start start_kill start_stop start_under start_with_journal stop tell terminate throttle wait
    wait_or_kill);
members!(rashomon_nemesis::NodeSet: resolve_among resolve_with);
members!(rashomon_nemesis::Outbox: assertion_files history read_history remove);
members!(rashomon_nemesis::Outcome: affected_links bitten of);
members!(rashomon_nemesis::ParseError: expects_nodes);
members!(rashomon_nemesis::Part: ALL cure heal_verb);
members!(rashomon_nemesis::Percent: WHOLE get new);
members!(rashomon_nemesis::ProcessClock: ahead_ns drift is_supported jump of pid reset speed_up_timers strobe);
members!(rashomon_nemesis::ProcessGroup: signal spawn);
members!(rashomon_nemesis::QuietRequest: grant);
members!(rashomon_nemesis::Rate: bytes_within get new time_of);
members!(rashomon_nemesis::Resolved: sentence);
members!(rashomon_nemesis::Role: of);
members!(rashomon_nemesis::Schedule: allows_async_io check check_simulated cures_partially directive directives
    folded_lines for_nodes generate last_added lines name_nodes needs_supervisor new node_names of_lines
    parse_with_names random_arguments rng scope seed selectors sequence sound spacing step_text step_with_names steps
    tracks_first_start typed_lines with_async_io with_first_start_tracked with_seed with_sequence_delayed
    without_unknown_nodes);
members!(rashomon_nemesis::ScheduleLine: action crash_point crash_point_mut duration then then_directive wait);
members!(rashomon_nemesis::SeenPoint: new);
members!(rashomon_nemesis::Step: at upon_leader);
members!(rashomon_nemesis::StopInterrupter: interrupt);
members!(rashomon_nemesis::Supervisor: accept_files allow_async_io arm begin_setup begin_work crash_stack
    enable_crash_points enable_power_loss new refused_call seen take_losses tolerate_refusals_like track_first_start);
members!(rashomon_nemesis::Tail: backlog new read);
members!(rashomon_nemesis::Volume: clear create cut_power fill freeze make_read_only make_writable path restore_power
    sync thaw);
members!(rashomon_nemesis::Wait: choose_time new with_jitter);
members!(rashomon_nemesis::When: aim new);
members!(rashomon_nemesis::hosts::CommandHost: NODE counters open wrapper);
members!(rashomon_nemesis::hosts::Confinement: allow_writes container create_storage directories_of_commands host_name
    keep_visible new private_directory private_file private_project root_file_system stop_signal storage_in_data);
members!(rashomon_nemesis::hosts::ContainerFiles: contains is_own_work of reveal template_directory);
members!(rashomon_nemesis::hosts::DataCounters: read);
members!(rashomon_nemesis::hosts::DataUse: before_shutdown count has_skipped_recovery of_project on_restart);
members!(rashomon_nemesis::hosts::Hosts: add add_fixed_addresses address attach_disk attach_exchange bites clear_disks
    cut_power equip exchanges fill_disk heal impacts inject launch name restore_power start start_confined strike
    supervise supervisors sync_disks traffic);
members!(rashomon_nemesis::hosts::MountedCopy: at);
members!(rashomon_nemesis::hosts::ProcessSettings: lowered_limits);
members!(rashomon_nemesis::hosts::WrittenFiles: begin_work has_written_covered_file new on_start uncovered update
    update_all);
members!(rashomon_report::cases::CaseOutcome: as_str);
members!(rashomon_report::document::Column: fixed_width gap min_width);
members!(rashomon_report::document::Row: styled);
members!(rashomon_report::home::Campaign: of);
members!(rashomon_report::home::Entry: has matches of);
members!(rashomon_report::home::State: as_str);
members!(rashomon_report::html::Operations: of with_messages);
members!(rashomon_report::html::Page: of);
members!(rashomon_report::properties::PropertyRow: of_hunt);
members!(rashomon_report::summary::Fact: as_detail associations command counterexample report);
members!(rashomon_report::summary::Runs: new);
members!(rashomon_report::summary::SummaryView: markdown new page page_with_runs text);
members!(rashomon_report::terminal::Look: command field paint paragraph);
members!(rashomon_simulator::Choices: new);
members!(rashomon_simulator::RecordOptions: EVENT_LOG NODE_TRACES NOTHING STORY);
members!(rashomon_simulator::Scenario: check from_plan generate of plan read resolved to_toml);
members!(rashomon_simulator::Settings: command has_walk with_walk);
members!(rashomon_simulator::checkpoints::Checkpoints: new);
members!(rashomon_simulator::deprecated::Kinds: draw packages suiting);
members!(rashomon_simulator::environment::Chance: NEVER in_10_000);
members!(rashomon_simulator::environment::Environment: DRIFT_PPM_MAX FAIR FAULT_FREE PAUSE_MAX draw generate);
members!(rashomon_simulator::explore::Coverage: add);
members!(rashomon_simulator::explore::Exploration: add);
members!(rashomon_simulator::random_faults::RandomFault: ALL breaks_leases kind name);
members!(rashomon_simulator::random_faults::RandomFaults: NONE draw every generate interval is_empty set);
members!(rashomon_simulator::replay::Stored: first_difference of_file of_run search version);
members!(rashomon_simulator::scenario::ScenarioFile: read text);
members!(rashomon_simulator::shrink::Size: of);
members!(rashomon_simulator::shrink::Symptom: of);
members!(rashomon_simulator::verdict::CheckedRun: add_environment_to add_messages write write_into);
members!(rashomon_stores::catalogue::Area: name);
members!(rashomon_stores::catalogue::Hunt: ANYWHERE);
members!(rashomon_stores::catalogue::Mutant: is_control);
members!(rashomon_stores::catalogue::Store: ALL appends changes_members check_bug check_nodes chooses_reads
    executes_once hands_over has_leader hunted_under hunted_with is_alone is_single_node mutants name outlives_disks
    schedule_for supports_transactions survives_minority_disk_loss transacts transfers_leadership variants
    with_settings_for);
members!(rashomon_stores::clock::dotted::Dotted: add contains covers is_empty learn merge);
members!(rashomon_stores::clock::hybrid::Clock: after last receive tick);
members!(rashomon_stores::clock::hybrid::Stamp: time);
members!(rashomon_stores::clock::lamport::Clock: new receive tick);
members!(rashomon_stores::clock::vector::Vector: covers get is_concurrent_with is_empty iter learn merge new tick);
members!(rashomon_stores::eventual::Eventual: objects);
members!(rashomon_stores::eventual::Settings: DEFAULT check);
members!(rashomon_stores::eventual::object::Object: context digest is_dead is_grown is_set_or_counter is_tombstone
    latest merge sum value write);
members!(rashomon_stores::invariants::EventualInvariants: new);
members!(rashomon_stores::invariants::RaftInvariants: new);
members!(rashomon_stores::kv::Context: merge);
members!(rashomon_stores::kv::Lookup: answer cached_output);
members!(rashomon_stores::kv::Op: key size);
members!(rashomon_stores::kv::Register: apply sessions value);
members!(rashomon_stores::kv::Sessions: is_empty iter len look_up remember remember_at_most);
members!(rashomon_stores::kv::Step: is_read key size value);
members!(rashomon_stores::kv::Store: apply changes crowded emptied get iter transact validating
    with_full_session_table);
members!(rashomon_stores::kv::Transaction: only_reads reads size);
members!(rashomon_stores::kv::Value: depth kind size text);
members!(rashomon_stores::kv::View: cut truncate_to_read_limit);
members!(rashomon_stores::node::Config: members validate);
members!(rashomon_stores::node::Node: address ailments ended faults start start_on stop);
members!(rashomon_stores::node::NodeFaults: befall inject rewind_wall_clock);
members!(rashomon_stores::observe::mutants::Bug: ALL name);
members!(rashomon_stores::observe::trace::Event: happened_before number);
members!(rashomon_stores::observe::trace::Tracer: new resume);
members!(rashomon_stores::paxos::Paxos: acceptor configuration);
members!(rashomon_stores::paxos::Quorums: of);
members!(rashomon_stores::paxos::Settings: DEFAULT or quorums);
members!(rashomon_stores::paxos::acceptor::Acceptor: cell cells);
members!(rashomon_stores::paxos::membership::Configuration: accepted acceptors is_accept_quorum is_member);
members!(rashomon_stores::paxos::message::Ballot: COUNTER_MAX NONE first);
members!(rashomon_stores::raft::Election: BOUNDS_MS timing);
members!(rashomon_stores::raft::Isolation: ALL name);
members!(rashomon_stores::raft::Raft: commit_index configuration durable_index hard_state log members role snapshot
    store);
members!(rashomon_stores::raft::ReadMode: ALL name);
members!(rashomon_stores::raft::Settings: DEFAULT);
members!(rashomon_stores::raft::log::Entry: size);
members!(rashomon_stores::raft::log::Log: base batch_from entries first_of_term get last_index last_of_term last_term
    term_at);
members!(rashomon_stores::raft::log::Payload: execute);
members!(rashomon_stores::raft::membership::Membership: is_voter);
members!(rashomon_stores::raft::message::Body: is_request wants_an_answer);
members!(rashomon_stores::raft::snapshot::Snapshot: text);
members!(rashomon_stores::replica::NodeSet: insert remove);
members!(rashomon_stores::replica::Refusal: is_definite no_contexts no_transactions);
members!(rashomon_stores::replica::Status: of_peer);
members!(rashomon_stores::replica::Ticket: NONE);
members!(rashomon_stores::witness::InvariantViolation: at occasion);
members!(rashomon_systems::builtin::deprecated::client::Addresses: add count get leave new request set);
members!(rashomon_systems::builtin::deprecated::client::HttpClient: new repeating roaming);
members!(rashomon_systems::builtin::trace::EventId: of);
members!(rashomon_systems::builtin::trace::Traces: add get merged nodes read);
members!(rashomon_systems::maelstrom::Console: new system);
members!(rashomon_systems::maelstrom::LatencyDistribution: NAMES);
members!(rashomon_systems::maelstrom::Protocol: NAMES workload);
members!(rashomon_systems::maelstrom::Setup: arguments set_arguments);
members!(rashomon_systems::maelstrom::Topology: NAMES);

#[cfg(feature = "schema")]
use rashomon::schema::{all as _};
#[cfg(feature = "labs")]
use {rashomon::sim::labs as _, rashomon_simulator::labs::{Bound as _, Failure as _, Outcome as _, Survey as _, TESTS as _,
    Test as _}};
