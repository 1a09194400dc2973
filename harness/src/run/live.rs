//! Drives a run in real time, on real processes: the [`Run`] decides, and this carries it out.
//!
//! Every client is a task that records both ends of its operations itself, so that nothing else is in its
//! latencies. Actions on the cluster are carried out one after the other by a task of their own.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use rashomon_nemesis::Node;
use tokio::sync::{OwnedRwLockReadGuard, RwLock, mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::clients::Worker;
use super::limits::{Limits, within};
use super::memory::MemoryWatch;
use super::orders::Reply;
use super::recorder::{HistoryLost, Recorder};
use super::run_dir::RunDir;
use super::{Alarm, Effect, Input, Query, Recovery, Run, nanoseconds};
use crate::operation::{Answer, Operation, Outcome};
use crate::plan::Plan;
use crate::system::{Applied, Client, Cluster, System, SystemError, Unsettled};

/// Why a run could not be carried through.
#[derive(Debug, thiserror::Error)]
pub enum RunError {
    /// The system under test, or a fault on it, failed us.
    #[error(transparent)]
    System(#[from] SystemError),
    /// The history could not be written.
    #[error(transparent)]
    History(#[from] HistoryLost),
}

/// Counts of completed operations, as they grow.
#[derive(Debug, Default)]
pub struct Tally {
    /// When the run began, once it has.
    pub began: OnceLock<Instant>,
    /// Happened.
    pub ok: AtomicU64,
    /// Certainly did not happen.
    pub fail: AtomicU64,
    /// Nobody knows.
    pub info: AtomicU64,
}

impl Tally {
    fn count(&self, outcome: &Outcome) {
        let count = match outcome {
            Outcome::Ok(_) => &self.ok,
            Outcome::Fail(_) => &self.fail,
            Outcome::Info(_) => &self.info,
        };
        count.fetch_add(1, Ordering::Relaxed);
    }
}

/// Is told how a run goes.
pub trait Watcher: Send + Sync {
    /// Something happened, so long after the run began.
    fn say(&self, at: Duration, what: &str);
}

/// Nobody.
impl Watcher for () {
    fn say(&self, _at: Duration, _what: &str) {}
}

/// [`run`] to the end, with nobody who watches: for tests, and for systems of one's own.
///
/// # Errors
/// When the system does not come up, a fault cannot be carried out, or the history not be written.
pub async fn run_to_end(
    system: &dyn System,
    plan: &Plan,
    directory: &RunDir,
) -> Result<Recovery, RunError> {
    // Held, so that nobody is taken to have stopped the run.
    let (_held, stop) = watch::channel(false);
    let recovery = run(system, plan, directory, &(), Arc::default(), stop).await?;
    Ok(recovery.expect("nobody stops it"))
}

/// Starts a system, runs the plan, and stops the system whatever happened. When `stop` turns true, work
/// ends early; healing and the last reads still happen. `None` if it was to stop before the system served.
///
/// # Errors
/// When the system does not come up, a fault cannot be carried out, or the history not be written.
pub async fn run(
    system: &dyn System,
    plan: &Plan,
    directory: &RunDir,
    watcher: &dyn Watcher,
    tally: Arc<Tally>,
    stop: watch::Receiver<bool>,
) -> Result<Option<Recovery>, RunError> {
    run_within(Limits::default(), system, plan, directory, watcher, tally, stop).await
}

/// [`run`] with other limits.
pub(super) async fn run_within(
    limits: Limits,
    system: &dyn System,
    plan: &Plan,
    directory: &RunDir,
    watcher: &dyn Watcher,
    tally: Arc<Tally>,
    mut stop: watch::Receiver<bool>,
) -> Result<Option<Recovery>, RunError> {
    let profile = system.profile(plan.nodes).map_err(SystemError::from)?;
    let starting = within(limits.start, || "start its nodes".into(), system.start(plan, directory));
    let cluster = tokio::select! {
        started = starting => started?,
        // Dropping what has been started of the cluster kills it.
        _ = stop.wait_for(|stopped| *stopped) => return Ok(None),
    };
    let recorder = Arc::new(Recorder::create(&directory.new_history(plan.is_long()))?);
    tally.began.get_or_init(|| recorder.began());
    let mut run = Run::new(plan, &profile);
    run.set_patience(cluster.patience());
    let cluster = Arc::new(RwLock::new(cluster));
    let mut driver = Driver::new(plan, limits, cluster.clone(), recorder.clone(), tally);
    let recovery = driver.drive(run, plan, watcher, stop).await;
    // With its tasks go all others who could use the cluster.
    driver.tasks.shutdown().await;
    drop(driver);
    if let Ok(cluster) = Arc::try_unwrap(cluster) {
        record_findings(&**cluster.read().await, &recorder);
        // What is still running then ends with the future.
        let _ = timeout(limits.stop, cluster.into_inner().stop()).await;
    }
    recorder.finish()?;
    recovery.map(Some)
}

/// Moves the cluster's new findings into the history.
fn record_findings(cluster: &dyn Cluster, recorder: &Recorder) {
    for finding in cluster.take_findings() {
        recorder.record(super::chronicle::finding(&finding));
    }
}

pub(super) type Shared = Arc<RwLock<Box<dyn Cluster>>>;

/// What a task tells the run.
type News = Result<Input, SystemError>;

struct Driver {
    limits: Limits,
    /// The longest that a client may need for an operation.
    patience: Duration,
    cluster: Shared,
    recorder: Arc<Recorder>,
    tally: Arc<Tally>,
    tasks: JoinSet<()>,
    /// What clients are to perform, by their number.
    clients: Vec<mpsc::UnboundedSender<Operation>>,
    /// What is to be done with the cluster.
    commands: mpsc::UnboundedSender<Effect>,
    news: mpsc::UnboundedSender<News>,
    inbox: mpsc::UnboundedReceiver<News>,
    /// Alarms by time; of one time, in the order in which they were set.
    alarms: BTreeMap<(u64, u64), Alarm>,
    set: u64,
}

impl Driver {
    fn new(
        plan: &Plan,
        limits: Limits,
        cluster: Shared,
        recorder: Arc<Recorder>,
        tally: Arc<Tally>,
    ) -> Self {
        let (news, inbox) = mpsc::unbounded_channel();
        let (commands, commanded) = mpsc::unbounded_channel();
        let mut tasks = JoinSet::new();
        tasks.spawn(command(limits, cluster.clone(), recorder.clone(), commanded, news.clone()));
        let (watched, history) = (cluster.clone(), recorder.clone());
        tasks.spawn(async move {
            loop {
                tokio::time::sleep(super::WATCH_INTERVAL).await;
                record_findings(&**watched.read().await, &history);
            }
        });
        let watch =
            MemoryWatch::of(plan).until_exceeded(cluster.clone(), recorder.clone(), tally.clone());
        let stop = news.clone();
        tasks.spawn(async move {
            if watch.await {
                let _ = stop.send(Ok(Input::Stop));
            }
        });
        let clients = Vec::with_capacity(usize::from(plan.concurrency));
        Driver {
            limits,
            patience: Duration::from_millis(plan.operation_timeout_ms) + limits.operation,
            cluster,
            recorder,
            tally,
            tasks,
            clients,
            commands,
            news,
            inbox,
            alarms: BTreeMap::new(),
            set: 0,
        }
    }

    async fn drive(
        &mut self,
        mut run: Run,
        plan: &Plan,
        watcher: &dyn Watcher,
        mut stop: watch::Receiver<bool>,
    ) -> Result<Recovery, RunError> {
        let count = run.clients();
        for number in 0..count {
            self.hire(number, Worker::new(number, count, plan.workload)).await?;
        }
        let recorder = self.recorder.clone();
        let began = recorder.began();
        let now = || nanoseconds(began.elapsed());
        run.step(0, Input::Begin);
        let mut stopped = false;
        loop {
            while let Some(effect) = run.next_effect() {
                match effect {
                    Effect::Done(recovery) => return Ok(recovery),
                    Effect::Say(what) => watcher.say(began.elapsed(), &what),
                    Effect::Reader(node) => {
                        let worker = Worker::reader(node, plan.workload);
                        self.hire(u64::from(node.0) - 1, worker).await?;
                    }
                    effect => self.carry_out(effect, &run),
                }
            }
            self.reap();
            // What is due when a pause ends comes after that.
            let alarm = self.alarms.first_entry().filter(|alarm| alarm.key().0 < run.pause());
            let next = alarm.as_ref().map_or(run.pause(), |alarm| alarm.key().0);
            if next <= now() {
                let input = alarm.map_or(Input::PauseOver, |alarm| Input::Alarm(alarm.remove()));
                run.step(now(), input);
                continue;
            }
            let news = tokio::select! {
                Some(news) = self.inbox.recv() => news?,
                () = tokio::time::sleep_until(instant(began, next)) => continue,
                lost = recorder.lost() => return Err(lost.into()),
                _ = stop.wait_for(|stopped| *stopped), if !stopped => {
                    stopped = true;
                    Input::Stop
                }
            };
            run.step(now(), news);
        }
    }

    /// Forgets the tasks that have ended.
    fn reap(&mut self) {
        while let Some(ended) = self.tasks.try_join_next() {
            if let Err(error) = ended
                && error.is_panic()
            {
                std::panic::resume_unwind(error.into_panic());
            }
        }
    }

    /// Lets one more client work; its number spreads the clients over the nodes.
    async fn hire(&mut self, number: u64, worker: Worker) -> Result<(), SystemError> {
        let home = u16::try_from(number).unwrap_or(u16::MAX);
        let client = self.cluster.read().await.client(home, worker.process())?;
        let (operations, work) = mpsc::unbounded_channel();
        let place = self.clients.len();
        self.clients.push(operations);
        let (recorder, tally, news) =
            (self.recorder.clone(), self.tally.clone(), self.news.clone());
        let patience = self.patience;
        self.tasks.spawn(async move {
            let client = ClientTask { client, worker, patience, recorder, tally };
            client.work(place, work, &news).await;
        });
        Ok(())
    }

    fn carry_out(&mut self, effect: Effect, run: &Run) {
        match effect {
            Effect::Record(entry) => {
                self.recorder.record(entry);
            }
            Effect::Wake { at, alarm } => {
                self.set += 1;
                self.alarms.insert((at, self.set), alarm);
            }
            Effect::Invoke { client, operation } => {
                // A client ends with the run only.
                let _ = self.clients[client].send(operation);
            }
            Effect::Ask(query) => self.ask(query, run),
            Effect::Order { request, node, task } => {
                let unknown = Input::Replied { request, reply: Reply::Unknown };
                self.inquire(unknown, move |cluster| {
                    let ordered = cluster.order(node, task);
                    // Faults go on while the node is at it.
                    drop(cluster);
                    async move { Input::Replied { request, reply: ordered.await } }
                });
            }
            effect => {
                let _ = self.commands.send(effect);
            }
        }
    }

    fn ask(&mut self, query: Query, run: &Run) {
        match query {
            Query::Watch | Query::Strike => {
                let unproven: Vec<u64> = run.unproven().collect();
                let nobody = Input::Leader { query, leader: None, took_effect: Vec::new() };
                self.inquire(nobody, move |cluster| async move {
                    let leader = cluster.leader().await;
                    let took_effect = match unproven.is_empty() {
                        true => Vec::new(),
                        false => cluster.took_effect(unproven).await,
                    };
                    Input::Leader { query, leader, took_effect }
                });
            }
            Query::Members { order, age, .. } => {
                let nobody = Input::Members { order, age, members: Vec::new() };
                self.inquire(nobody, move |cluster| async move {
                    Input::Members { order, age, members: cluster.members().await }
                });
            }
            // That real nodes agree at one moment by chance is left to the simulator to find.
            Query::Settled { thorough: true } => {
                let _ = self.news.send(Ok(Input::Settled(Ok(()))));
            }
            Query::Settled { thorough: false } => {
                let nodes = run.living_members();
                let why = "the system does not say whether its nodes agree".into();
                let silent = Input::Settled(Err(Unsettled { why, state: 0 }));
                self.inquire(silent, move |cluster| async move {
                    Input::Settled(cluster.settled(&nodes).await)
                });
            }
        }
    }

    /// Tells the run what the cluster answers; `otherwise` if it does not in time.
    fn inquire<Answered>(
        &mut self,
        otherwise: Input,
        question: impl FnOnce(OwnedRwLockReadGuard<Box<dyn Cluster>>) -> Answered + Send + 'static,
    ) where
        Answered: Future<Output = Input> + Send,
    {
        let (cluster, news, limit) =
            (self.cluster.clone(), self.news.clone(), self.limits.question);
        self.tasks.spawn(async move {
            let cluster = cluster.read_owned().await;
            let input = timeout(limit, question(cluster)).await.unwrap_or(otherwise);
            let _ = news.send(Ok(input));
        });
    }
}

/// Carries out what changes the cluster, one after the other.
async fn command(
    limits: Limits,
    cluster: Shared,
    recorder: Arc<Recorder>,
    mut commands: mpsc::UnboundedReceiver<Effect>,
    news: mpsc::UnboundedSender<News>,
) {
    while let Some(effect) = commands.recv().await {
        let applied = match effect {
            Effect::Apply { action, fault, ends } => {
                let mut cluster = cluster.write().await;
                record_findings(&**cluster, &recorder);
                let apply = cluster.apply(&action, fault, &ends);
                let applied =
                    within(limits.action, || format!("carry out `{action}`"), apply).await;
                record_findings(&**cluster, &recorder);
                applied
            }
            Effect::Membership(change) => {
                cluster.write().await.note(change);
                continue;
            }
            // Real surroundings do nothing by themselves that could be ended.
            _ => Ok(Applied::default()),
        };
        let _ = news.send(applied.map(Input::Applied));
    }
}

/// One client and the process that it is at the moment.
struct ClientTask {
    client: Box<dyn Client>,
    worker: Worker,
    /// The longest that an operation may take.
    patience: Duration,
    recorder: Arc<Recorder>,
    tally: Arc<Tally>,
}

impl ClientTask {
    async fn work(
        mut self,
        place: usize,
        mut operations: mpsc::UnboundedReceiver<Operation>,
        news: &mpsc::UnboundedSender<News>,
    ) {
        while let Some(operation) = operations.recv().await {
            let name = |node: Node| Arc::from(node.to_string());
            let home = name(self.client.home());
            self.recorder.record(self.worker.begins(&operation, home));
            let mut answer = self.perform(&operation).await;
            let process = self.worker.process();
            let node = name(answer.node);
            self.recorder.record(self.worker.ends(&operation, &mut answer, node));
            self.tally.count(&answer.outcome);
            if self.worker.process() != process {
                self.client.renew(self.worker.process());
            }
            if news.send(Ok(Input::Ended { client: place, answer })).is_err() {
                return;
            }
        }
    }

    /// Performs an operation. Who does not return in time is taken to have got no answer.
    async fn perform(&mut self, operation: &Operation) -> Answer {
        let home = self.client.home();
        timeout(self.patience, self.client.perform(operation)).await.unwrap_or_else(|_| {
            let seconds = self.patience.as_secs_f64();
            let outcome = Outcome::Info(format!("the client did not return within {seconds} s"));
            Answer { outcome, node: home }
        })
    }
}

/// A time of the run as an instant; a year from now for one that is too far.
fn instant(began: Instant, at: u64) -> tokio::time::Instant {
    let far = Duration::from_secs(365 * 24 * 3_600);
    (began + Duration::from_nanos(at).min(began.elapsed() + far)).into()
}
