// The path of every item that the documentation of a release has shown, whether or not it is hidden now.
use rashomon::{cli as _, compare as _, doctor as _, exit as _, growing as _, home as _, monitor as _,
    prelude as _, zoo as _};
use rashomon::cli::{run as _, seeds as _};
use rashomon::compare::{Comparison as _, measure as _, plan as _, simulate as _};
use rashomon::compare::measure::{Load as _, Measures as _, Stale as _};
use rashomon::compare::plan::{Manner as _, Mode as _, SharedPlan as _, WARM_UP as _};
use rashomon::doctor::{Area as _, Diagnosis as _, Finding as _, examine as _, examine_inside as _, find_program as _,
    is_relevant as _};
use rashomon::exit::{Exit as _};
use rashomon::growing::{Growing as _, GrowingError as _, INTERVAL as _, Repeated as _, Tail as _};
use rashomon::home::{index as _, server as _, site as _};
use rashomon::home::index::{Changes as _, Index as _};
use rashomon::home::server::{serve as _};
use rashomon::home::site::{write as _};
use rashomon::monitor::{Monitor as _};
use rashomon::prelude::{Attempt as _, Embedded as _, FaultPlan as _, Guarantees as _, InProcess as _, Node as _,
    Operation as _, Options as _, Plan as _, Recorder as _, Report as _, RunDir as _, Runner as _, Schedule as _,
    SequentialModel as _, Setup as _, Spec as _, StartError as _, System as _, TypedHistory as _, Value as _,
    VerdictKind as _, save as _};
use rashomon::zoo::{Outcome as _, Report as _, SearchLimits as _, hunt as _, hunt_until as _,
    is_visible_to_clients as _, settings as _, table as _};
use rashomon::zoo::table::{catalogue as _, markdown as _, render as _};
use rashomon_checker::{Bound as _, Cause as _, Explanation as _, History as _, Model as _, Options as _, Recorder as _,
    Report as _, SequentialModel as _, Spec as _, TypedHistory as _, Verdict as _, VerdictKind as _, Witness as _,
    certify as _, check as _, collections as _, consistency as _, explain as _, history as _, linearizability as _,
    model as _, online as _, program as _, recorder as _, text as _, transactions as _, verdict as _};
use rashomon_checker::collections::{Collection as _, CollectionError as _, ParseCollectionError as _, Property as _};
use rashomon_checker::consistency::{Anomaly as _, Atomicity as _, Bounds as _, Clocks as _, Edge as _, FINAL_READS as _,
    Finding as _, Guarantee as _, MISMATCH as _, NOT_READ as _, NOT_READ_TWICE as _, Options as _, Promise as _,
    Reason as _, Row as _, Stale as _, Staleness as _, UnknownGuarantee as _, Violation as _, atomicity as _,
    check as _, staleness as _};
use rashomon_checker::consistency::atomicity::{Atomicity as _, Bounds as _, atomicity as _};
use rashomon_checker::consistency::staleness::{Stale as _, Staleness as _, staleness as _};
use rashomon_checker::explain::{Alternative as _, Case as _, Cause as _, ConflictGraph as _, Evidence as _,
    Explanation as _, Finding as _, Node as _, OperationRecord as _, Relation as _, Role as _, Start as _, Step as _,
    diagram as _, precedence as _};
use rashomon_checker::explain::diagram::{Bar as _, Style as _, draw as _};
use rashomon_checker::history::{Event as _, EventType as _, Format as _, History as _, HistoryError as _,
    LoadError as _, Loaded as _, Mapping as _, NEVER as _, OpId as _, Operation as _, Outcome as _,
    ParseMappingError as _, Place as _, Position as _, Problem as _, Process as _, ReadError as _, ReadOptions as _,
    Recording as _, Rotated as _, Share as _, UnknownFormat as _, Value as _, ValueId as _, Visited as _, Warning as _,
    Writer as _, jsonl as _, load_file as _, load_mapped as _, load_reader as _, rash as _, read_bytes as _,
    read_bytes_with as _, read_file as _, read_file_with as _, read_text as _, visit_file as _};
use rashomon_checker::history::jsonl::{write_event as _};
use rashomon_checker::history::rash::{Writer as _};
use rashomon_checker::linearizability::{Bound as _, CertificateError as _, Engine as _, Examined as _, Limit as _,
    Options as _, Resource as _, UnknownEngine as _, Verdict as _, Witness as _, brute as _, certify as _, check as _,
    examine as _};
use rashomon_checker::linearizability::brute::{LIMIT as _, linearizable as _, linearizable_from as _};
use rashomon_checker::model::{Acquired as _, Call as _, CasRegister as _, Container as _, ContainerOperation as _,
    Content as _, Counter as _, CounterOperation as _, Discipline as _, FencingToken as _, Fifo as _, GrowOnlySet as _,
    GrowOnlySetOperation as _, Kv as _, KvOperation as _, Lifo as _, MicroOperation as _, Model as _, ModelError as _,
    ModelProgram as _, MultiRegister as _, Mutex as _, MutexOperation as _, NilRead as _, OwnerLock as _,
    OwnerLockOperation as _, ParseModelError as _, Part as _, Priority as _, RegisterOperation as _, ReturnedSum as _,
    SequentialModel as _, Set as _, SetOperation as _, Specification as _, Sum as _, Visitor as _,
    known_functions as _};
use rashomon_checker::online::{Online as _, OnlineError as _, Violation as _};
use rashomon_checker::program::{Program as _, ProgramError as _};
use rashomon_checker::recorder::{Client as _, Failure as _, Invocation as _, Recorder as _, Tested as _,
    TypedError as _, TypedHistory as _, UntypedOp as _};
use rashomon_checker::text::{difference as _, one_line as _, printable as _, quote as _};
use rashomon_checker::transactions::{Anomaly as _, Answer as _, Contradiction as _, Dependency as _, ElleLevel as _,
    History as _, Inference as _, InvalidHistory as _, Isolation as _, Level as _, Limit as _, MicroOp as _,
    Options as _, Order as _, Participant as _, Report as _, Step as _, Transaction as _, TransactionsError as _,
    UnknownLevel as _, Violation as _, Witness as _, check as _, operation_at as _, read_bytes as _, read_file as _,
    scan_file as _, verify as _};
use rashomon_checker::verdict::{CheckError as _, Counterexample as _, EvaluationError as _, Extra as _, Finding as _,
    FindingKind as _, Findings as _, Memory as _, Milliseconds as _, ModelChoice as _, OperationLine as _,
    OutcomeCounter as _, Outcomes as _, Report as _, Spec as _, VerdictKind as _, guarantees as _,
    ignores_nil_reads as _, isolation as _, stream as _, subject as _};
use rashomon_checker::verdict::guarantees::{GuaranteeCheck as _, Guarantees as _, LINEARIZABLE as _,
    OrderConstraint as _, Row as _, Status as _, UNTESTED as _, UnknownGuarantee as _, collection_rows as _,
    first_certain_violation as _, first_violated as _, sentence as _, undecided as _, untested as _};
use rashomon_checker::verdict::isolation::{IsolationResult as _, LevelOrder as _, check as _, check_transactions as _,
    weakest_level_forbidding as _, well_known as _};
use rashomon_checker::verdict::stream::{ByKey as _, Growing as _, GrowingError as _, INTERVAL as _, Repeated as _,
    Stream as _, StreamResult as _, Tail as _};
use rashomon_checker::verdict::subject::{ParseSubjectError as _, Subject as _, Transactions as _};
use rashomon_harness::{campaign as _, cause as _, comparison as _, figures as _, format1 as _, guarantees as _,
    hunt as _, isolation as _, judge as _, operation as _, plan as _, results as _, retry as _, run as _, script as _,
    shell as _, streams as _, subject as _, system as _, text_file as _, version as _, workload as _};
use rashomon_harness::campaign::{Cell as _, Counts as _, Ending as _, Example as _, InconclusiveRuns as _, Kind as _,
    Loaded as _, Log as _, LogError as _, Part as _, Past as _, Plan as _, Record as _, Row as _, Shard as _,
    ShardError as _, Signature as _, Slot as _, Summary as _, Trend as _, runs_of as _, runs_of_shard as _};
use rashomon_harness::cause::{Case as _, Cause as _, Statement as _, Suspect as _, clocks as _, nodes as _,
    suspects as _};
use rashomon_harness::cause::clocks::{Reading as _, offsets as _};
use rashomon_harness::cause::nodes::{Condition as _, affected_nodes as _};
use rashomon_harness::cause::suspects::{ALL as _};
use rashomon_harness::comparison::{Comparison as _, hierarchy as _, measure as _, plan as _, summary as _,
    tradeoff as _};
use rashomon_harness::comparison::hierarchy::{Example as _, GuaranteeSummary as _, Hierarchy as _, Interval as _};
use rashomon_harness::comparison::measure::{Load as _, Measures as _, Stale as _};
use rashomon_harness::comparison::plan::{Mode as _, SharedPlan as _, WARM_UP as _};
use rashomon_harness::comparison::summary::{Candidate as _, Cost as _, MeasuredRun as _, RequestStats as _,
    RunLine as _, Staleness as _, StoreSummary as _, Timeline as _};
use rashomon_harness::comparison::tradeoff::{Choice as _, Tradeoff as _, percent as _, sentences as _, writes as _};
use rashomon_harness::figures::{count as _, instant as _, many as _, size as _, span as _};
use rashomon_harness::format1::{upgrade_scenario as _, with_old_names as _};
use rashomon_harness::guarantees::{GuaranteeCheck as _, Guarantees as _, Kept as _, LINEARIZABLE as _,
    OrderConstraint as _, Row as _, Status as _, UNTESTED as _, UnknownGuarantee as _, collection_rows as _,
    first_certain_violation as _, first_violated as _, sentence as _, undecided as _, untested as _};
use rashomon_harness::hunt::{Attempts as _, Choices as _, Covered as _, Entry as _, FatalLine as _, Finding as _,
    Hunt as _, Minimised as _, Note as _, Outcome as _, Phase as _, PointCounts as _, Reproduction as _, Setup as _,
    Severity as _, Space as _, Summary as _, Timeline as _, Trial as _, WaivedFinding as _, Weakness as _,
    WeaknessSeen as _, is_hunt as _, minimise as _, plan as _};
use rashomon_harness::isolation::{IsolationResult as _, LevelOrder as _, check as _, check_transactions as _,
    weakest_level_forbidding as _, well_known as _};
use rashomon_harness::judge::{ByKey as _, Caveat as _, Digest as _, EvaluationError as _, Judged as _, Scope as _,
    StreamResult as _, Trigger as _, complete as _, coverage as _, functions as _, has_certain_violation as _,
    judge as _, judge_collection as _, judge_events as _};
use rashomon_harness::operation::{Answer as _, Operation as _, OperationError as _, Outcome as _, Step as _,
    TRANSACTION as _, field as _, is_read as _, observes_state as _, steps as _, transfer as _};
use rashomon_harness::plan::{Claims as _, ConsistencyModel as _, Nemesis as _, Plan as _, PlanFile as _,
    PlanFileError as _, Request as _, as_given as _, check_bug as _, check_directives as _, check_schedule as _,
    expand_roles as _, names_roles as _, profile as _, random_seed as _, workload as _};
use rashomon_harness::results::{Coverage as _, DeliveryStatus as _, Finding as _, FunctionSummary as _, Latency as _,
    MessageLine as _, NODE_DATA_NOTE as _, OperationLine as _, Remarks as _, Results as _, VerdictKind as _};
use rashomon_harness::retry::{Attempt as _, Next as _, RETRY_DELAY as _, RetryState as _};
use rashomon_harness::run::{Alarm as _, Effect as _, FINAL_READERS as _, Finished as _, Input as _,
    PROGRESS_TIMEOUT as _, Query as _, RecordedHit as _, Recovery as _, Run as _, Runner as _, RunnerError as _,
    Verbosity as _, WATCH_INTERVAL as _, Worker as _, fault_log as _, hits as _, hits_in as _, inputs as _, jepsen as _,
    live as _, logs as _, messages as _, monitor as _, name_final_readers as _, nanoseconds as _, node_data as _,
    orders as _, recorder as _, run_dir as _};
use rashomon_harness::run::fault_log::{FaultSpan as _, Impact as _, Injected as _, LeaderChange as _, MemoryUse as _,
    exceeded as _, faults as _, final_reads as _, finding as _, healed as _, injected as _, leader_changes as _,
    memory as _, memory_sample as _, new_leader as _, over_budget as _, random_fault as _, took_effect as _};
use rashomon_harness::run::inputs::{Inputs as _, Restored as _, original_directory as _, restore as _, save as _};
use rashomon_harness::run::jepsen::{faults as _};
use rashomon_harness::run::live::{RunError as _, Tally as _, Watcher as _, run as _, run_to_end as _, with_causes as _};
use rashomon_harness::run::logs::{INTERVAL as _, Line as _, nodes as _, read as _, start_of as _};
use rashomon_harness::run::messages::{BODY_BYTES as _, Event as _, Writer as _, read as _};
use rashomon_harness::run::monitor::{Monitor as _};
use rashomon_harness::run::node_data::{LIMIT as _, copy as _};
use rashomon_harness::run::orders::{Member as _, Reply as _, Task as _};
use rashomon_harness::run::recorder::{Entry as _, HistoryLost as _, Recorder as _};
use rashomon_harness::run::run_dir::{RunDir as _, TRACES as _, runs_needing_cleanup as _, utc as _};
use rashomon_harness::script::{CLIENTS_MAX as _, Planned as _, Script as _, ScriptError as _};
use rashomon_harness::shell::{quote as _};
use rashomon_harness::streams::{Stream as _, stream as _};
use rashomon_harness::subject::{ParseSubjectError as _, Subject as _, Transactions as _};
use rashomon_harness::system::{Applied as _, BoxFuture as _, Client as _, Cluster as _, Ended as _, Ending as _,
    Leader as _, Membership as _, Profile as _, System as _, SystemError as _, Unsettled as _, Unsuitable as _};
use rashomon_harness::text_file::{is_toml as _, read as _, replace as _};
use rashomon_harness::version::{Versioned as _, current as _, is_newer as _, set_build as _};
use rashomon_harness::workload::{ALL as _, Custom as _, Generator as _, KeyOptions as _, Keys as _, LOCKS as _,
    LONG_WATCHES as _, MAELSTROM_ONLY as _, ONE_OBJECT as _, Reads as _, UnknownWorkload as _, Workload as _,
    WorkloadName as _, bank as _, maelstrom_generator as _};
use rashomon_harness::workload::bank::{ACCOUNTS as _};
use rashomon_nemesis::{Action as _, Ailment as _, Block as _, Breeder as _, CallError as _, CleanupJournal as _,
    ClockError as _, Cluster as _, Counters as _, CrashPoint as _, Damage as _, Direction as _, Directive as _,
    DiskError as _, DurationError as _, Ending as _, Event as _, Fault as _, FaultKind as _, FaultKinds as _,
    FaultPlan as _, FileFault as _, FsyncFault as _, FsyncInjector as _, Grudge as _, HandsError as _, HealError as _,
    Hit as _, Identity as _, InjectError as _, Injector as _, JournalEntry as _, JournalError as _, KeptFaults as _,
    Launch as _, LinkError as _, LinkFault as _, LinkImpact as _, Links as _, MARK as _, Mishap as _, Mixture as _,
    Network as _, Node as _, NodeFault as _, NodeProcess as _, NodeSet as _, Outcome as _, Package as _, Packages as _,
    ParseError as _, Part as _, Partition as _, Percent as _, Pick as _, PowerLoss as _, ProcessClock as _,
    ProcessError as _, Rate as _, Resolved as _, Resource as _, Role as _, Schedule as _, Scope as _, SeenPoint as _,
    Shutdown as _, Split as _, Step as _, Steps as _, Supervisor as _, TextDuration as _, Then as _, Trigger as _,
    Trouble as _, UnknownNode as _, Volume as _, Wait as _, When as _, Wires as _, heal as _, hosts as _,
    memory_of as _, own_memory as _, parse_duration as _, verbs as _};
use rashomon_nemesis::hosts::{CONTROL as _, Confinement as _, Hosts as _, HostsError as _, Traffic as _,
    privileged_sandbox as _, publish_names as _, remove as _, sandbox as _};
use rashomon_nemesis::verbs::{current as _, original as _, to_current as _, to_original as _};
use rashomon_report::{SaveError as _, campaign as _, cases as _, comparison as _, home as _, html as _, save as _,
    terminal as _, topics as _};
use rashomon_report::campaign::{junit as _, link as _, markdown as _, page_of as _, sentence as _, short as _,
    table as _, text as _};
use rashomon_report::cases::{Case as _, CaseOutcome as _, Suite as _, junit as _, markdown as _};
use rashomon_report::comparison::{headline as _, print as _, text as _};
use rashomon_report::home::{Campaign as _, Entry as _, Home as _, SeedRow as _, State as _, ViolationKind as _,
    table as _};
use rashomon_report::html::{Operations as _, Page as _, campaign as _, comparison as _, home as _, render as _,
    render_page as _, stride as _};
use rashomon_report::html::campaign::{render as _};
use rashomon_report::html::comparison::{render as _, verdict as _};
use rashomon_report::html::home::{render as _, render_files as _};
use rashomon_report::terminal::{Detail as _, Ink as _, Look as _, counterexample as _, diagnosis as _, evidence as _,
    findings as _, linearizability_counterexample as _, one_line as _, print as _, printable as _, render as _};
use rashomon_report::topics::{ALL as _, Topic as _, find as _};
use rashomon_simulator::{Choices as _, FaultStats as _, RecordOptions as _, Recorded as _, Scenario as _, Settings as _,
    Simulated as _, Snapshots as _, Stores as _, Subject as _, TimeRange as _, Traffic as _, Values as _,
    checkpoints as _, choices as _, environment as _, explore as _, labels as _, pool as _, random_faults as _,
    replay as _, scenario as _, shrink as _, system as _, verdict as _};
use rashomon_simulator::checkpoints::{Checkpoints as _};
use rashomon_simulator::choices::{ANY as _, Choices as _};
use rashomon_simulator::environment::{Chance as _, Environment as _, EnvironmentError as _, Latency as _,
    supported_kinds as _};
use rashomon_simulator::explore::{Coverage as _, Exploration as _, ExploreOptions as _, explore as _,
    explore_system as _};
use rashomon_simulator::labels::{counter as _, invariant as _};
use rashomon_simulator::pool::{ordered as _, unordered as _};
use rashomon_simulator::random_faults::{ParseRandomFaultError as _, RandomFault as _, RandomFaults as _};
use rashomon_simulator::replay::{Search as _, Stored as _};
use rashomon_simulator::scenario::{InvalidScenario as _, Scenario as _, ScenarioError as _, ScenarioFile as _};
use rashomon_simulator::shrink::{Shrunk as _, Size as _, Symptom as _, shrink as _, shrink_until as _};
use rashomon_simulator::system::{SimError as _, Simulated as _, Stores as _, StoresWithoutInvariants as _,
    Subject as _};
use rashomon_simulator::verdict::{CheckedRun as _, SeedError as _, WriteError as _, run_plan as _, run_scenario as _,
    run_seed as _, run_system_seed as _, write_history as _};
use rashomon_stores::{catalogue as _, clock as _, eventual as _, invariants as _, kv as _, node as _, observe as _,
    paxos as _, raft as _, replica as _, single as _, tuning as _, witness as _};
use rashomon_stores::catalogue::{Area as _, BugSymptom as _, ClusterSizeError as _, Hunt as _, Mutant as _, Store as _,
    UnknownName as _};
use rashomon_stores::clock::{dotted as _, hybrid as _, lamport as _, vector as _};
use rashomon_stores::clock::dotted::{Dot as _, Dotted as _};
use rashomon_stores::clock::hybrid::{Clock as _, ParseStampError as _, Stamp as _};
use rashomon_stores::clock::lamport::{Clock as _, Stamp as _};
use rashomon_stores::clock::vector::{ParseVectorError as _, Vector as _};
use rashomon_stores::eventual::{Conflicts as _, Eventual as _, Note as _, Options as _, Record as _, Settings as _,
    Timer as _, message as _, mutants as _, object as _, settings as _, slot as _};
use rashomon_stores::eventual::message::{Body as _, Message as _};
use rashomon_stores::eventual::mutants::{Bug as _, settings_for as _, table as _};
use rashomon_stores::eventual::object::{Object as _, Replaced as _, Rule as _, Tally as _, Version as _};
use rashomon_stores::eventual::settings::{Conflicts as _, QuorumTooLarge as _, Settings as _};
use rashomon_stores::invariants::{EventualInvariants as _, PaxosInvariants as _, RaftInvariants as _};
use rashomon_stores::kv::{APPENDED_MAX as _, Command as _, Context as _, KEY_SESSIONS_MAX as _, Key as _, Lookup as _,
    Op as _, Output as _, ParseContextError as _, Register as _, Rejection as _, SESSIONS_MAX as _, STEPS_MAX as _,
    Session as _, Sessions as _, Step as _, Store as _, Transaction as _, Value as _, View as _};
use rashomon_stores::node::{Ailment as _, CHUNK_BYTES_MAX as _, Config as _, ConfigError as _, InFlightMessage as _,
    Node as _, NodeError as _, NodeFault as _, NodeFaults as _, ParseNodeFaultError as _, PartBody as _,
    QuorumSizes as _, SnapshotBody as _, Snapshots as _, StorageError as _, Timing as _, TraceError as _, server as _};
use rashomon_stores::node::server::{CLIENT_MAX as _, CONTEXT_HEADER as _, DEPTH_MAX as _, ErrorBody as _, KEY_MAX as _,
    NodeInfo as _, SEQUENCE_HEADER as _, SESSION_HEADER as _, StatusBody as _, TO_HEADER as _, VALUE_MAX as _,
    addressee as _};
use rashomon_stores::observe::{Envelope as _, Observer as _, cut as _, mutants as _, snapshot as _, trace as _};
use rashomon_stores::observe::cut::{Cut as _, CutError as _, would_change as _};
use rashomon_stores::observe::mutants::{Bug as _};
use rashomon_stores::observe::snapshot::{Channel as _, InChannel as _, Marker as _, Part as _, ReceivedMarker as _,
    Recorder as _, SnapshotOptions as _, View as _};
use rashomon_stores::observe::trace::{Event as _, Kind as _, ParseTraceError as _, ParsedTrace as _, TEXT_MAX as _,
    Tracer as _, read as _};
use rashomon_stores::paxos::{Note as _, Options as _, Paxos as _, QuorumError as _, Quorums as _, Record as _,
    Settings as _, Wake as _, acceptor as _, membership as _, message as _, mutants as _, settings as _};
use rashomon_stores::paxos::acceptor::{Acceptor as _, CONFIGURATION as _, Cell as _, RESERVED as _, Record as _,
    promise_slot as _, state_slot as _};
use rashomon_stores::paxos::membership::{Configuration as _, Members as _, REGISTER as _};
use rashomon_stores::paxos::message::{Age as _, Ballot as _, Body as _, Epoch as _, KeyOperation as _, Message as _};
use rashomon_stores::paxos::mutants::{Bug as _, table as _};
use rashomon_stores::paxos::settings::{Settings as _};
use rashomon_stores::raft::{Election as _, Isolation as _, Note as _, Options as _, Raft as _, ReadMode as _,
    Settings as _, Timer as _, log as _, membership as _, message as _, mutants as _, read as _, snapshot as _};
use rashomon_stores::raft::log::{Entry as _, EntryId as _, HARD as _, HardState as _, Index as _, Log as _,
    Payload as _, Record as _, SNAPSHOT as _, Term as _, entry_slot as _};
use rashomon_stores::raft::membership::{Membership as _};
use rashomon_stores::raft::message::{Body as _, Chunk as _, Message as _, Outcome as _};
use rashomon_stores::raft::mutants::{Bug as _, isolation as _, schedule as _, table as _};
use rashomon_stores::raft::read::{ReadMode as _};
use rashomon_stores::raft::snapshot::{Snapshot as _};
use rashomon_stores::replica::{Admin as _, Effect as _, Effects as _, Gate as _, Input as _, NodeId as _, NodeMap as _,
    NodeSet as _, RecoverError as _, Refusal as _, Replica as _, Reply as _, Request as _, RequestId as _, Role as _,
    Setup as _, Slot as _, Status as _, Ticket as _, Time as _, Write as _};
use rashomon_stores::single::{Message as _, Note as _, Options as _, Record as _, Single as _, Timer as _};
use rashomon_stores::tuning::{Conditions as _, TuningError as _, Visitor as _};
use rashomon_stores::witness::{InvariantChecker as _, InvariantViolation as _, NoInvariants as _, Occasion as _,
    Promise as _, Records as _};
use rashomon_systems::{ALL as _, SystemEntry as _, UnknownSystem as _, builtin as _, embedded as _, find as _,
    maelstrom as _, omitted as _};
#[cfg(feature = "schema")]
use rashomon_systems::{store_file_schema as _};
use rashomon_systems::builtin::{Builtin as _, CustomCore as _, EVENTUAL as _, PAXOS as _, RAFT as _, SINGLE as _,
    address_file as _, agree as _, node as _, parse_store as _, profile as _, request as _, snapshot as _, trace as _,
    transactions as _};
use rashomon_systems::builtin::agree::{agree as _, member as _, progress_hash as _};
use rashomon_systems::builtin::node::{requested as _, serve as _};
use rashomon_systems::builtin::request::{history_value as _, key as _, request as _, store_value as _};
use rashomon_systems::builtin::snapshot::{SnapshotError as _, addresses as _, converged as _, missing_members as _,
    take as _};
use rashomon_systems::builtin::trace::{DIRECTORY as _, EventId as _, Order as _, TraceError as _, Traces as _,
    order as _, shiviz as _, verify as _};
use rashomon_systems::builtin::trace::shiviz::{PATTERN as _, export as _};
use rashomon_systems::builtin::trace::verify::{Graph as _, Verified as _, VerifyError as _, graph as _, verify as _};
use rashomon_systems::builtin::transactions::{result_value as _};
use rashomon_systems::embedded::{Embedded as _, InProcess as _, Setup as _, StartError as _};
use rashomon_systems::maelstrom::{Console as _, Latency as _, LatencyDistribution as _, NODES_MAX as _, Protocol as _,
    RECOVERY_S as _, Setup as _, Topology as _, WorkloadOptions as _, parse_availability as _, parse_name as _};
