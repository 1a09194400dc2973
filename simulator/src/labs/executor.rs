//! A single-threaded executor in virtual time. A test and the tasks that it spawns are futures that
//! wait only for simulated events and for each other.
//!
//! Wakers are not used: a pending future registers its task ID with the fixture, which polls it
//! again when its event occurs. Tasks are polled in the order in which they became ready, so the
//! order depends only on the seed.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::future::poll_fn;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, Waker};

use super::fixture::Lab;
use super::{Failure, MILLISECOND};

/// Identifier of a task. The test itself is [`MAIN_TASK`].
pub(super) type TaskId = u64;

/// A spawned future.
type Task = Pin<Box<dyn Future<Output = ()>>>;

/// Time limit of a test, in nanoseconds of virtual time. It matches MIT's tests.
const TIME_LIMIT: u64 = 120_000 * MILLISECOND;

/// A handle for awaiting the result of a spawned task.
pub(super) struct JoinHandle<T> {
    slot: Rc<RefCell<JoinState<T>>>,
    lab: Lab,
}

#[derive(Debug)]
struct JoinState<T> {
    result: Option<T>,
    waiter: Option<TaskId>,
}

impl Lab {
    /// Sleeps for `milliseconds` of virtual time.
    pub(super) async fn sleep(&self, milliseconds: u64) {
        self.sleep_nanoseconds(milliseconds * MILLISECOND).await;
    }

    /// Sleeps for `nanoseconds` of virtual time.
    pub(super) async fn sleep_nanoseconds(&self, nanoseconds: u64) {
        let until = self.now() + nanoseconds;
        let mut is_timer_set = false;
        poll_fn(|_| {
            let mut fixture = self.fixture();
            if fixture.now() >= until {
                return Poll::Ready(());
            }
            if !std::mem::replace(&mut is_timer_set, true) {
                fixture.wake_at(until);
            }
            Poll::Pending
        })
        .await;
    }

    /// Spawns a task that runs concurrently with the test.
    pub(super) fn spawn<T: 'static>(
        &self,
        future: impl Future<Output = T> + 'static,
    ) -> JoinHandle<T> {
        let slot = Rc::new(RefCell::new(JoinState { result: None, waiter: None }));
        let (inner, lab) = (slot.clone(), self.clone());
        self.fixture().scheduler.spawn(Box::pin(async move {
            let result = future.await;
            let mut slot = inner.borrow_mut();
            slot.result = Some(result);
            if let Some(task) = slot.waiter {
                lab.fixture().scheduler.wake(task);
            }
        }));
        JoinHandle { slot, lab: self.clone() }
    }

    /// Runs `script` and the tasks that it spawns until `script` finishes.
    ///
    /// # Errors
    /// If the script fails, an invariant is violated or the time limit is reached.
    pub(super) fn run(
        &self,
        script: impl Future<Output = Result<(), Failure>>,
    ) -> Result<(), Failure> {
        let mut script = std::pin::pin!(script);
        let mut context = Context::from_waker(Waker::noop());
        self.fixture().scheduler.wake(MAIN_TASK);
        loop {
            while let Some(task) = self.next_ready_task() {
                let Some(mut future) = task else {
                    match script.as_mut().poll(&mut context) {
                        Poll::Ready(result) => return result,
                        Poll::Pending => continue,
                    }
                };
                if future.as_mut().poll(&mut context).is_pending() {
                    self.fixture().scheduler.return_pending_task(future);
                }
            }
            self.fixture().process_next_event(TIME_LIMIT)?;
        }
    }

    fn next_ready_task(&self) -> Option<Option<Task>> {
        self.fixture().scheduler.take_next_ready()
    }
}

impl<T> JoinHandle<T> {
    /// Waits for the task to finish and returns its result.
    pub(super) async fn join(self) -> T {
        poll_fn(|_| {
            let mut slot = self.slot.borrow_mut();
            match slot.result.take() {
                Some(result) => Poll::Ready(result),
                None => {
                    slot.waiter = Some(self.lab.fixture().scheduler.current());
                    Poll::Pending
                }
            }
        })
        .await
    }

    /// Returns `true` if the task has finished.
    pub(super) fn is_finished(&self) -> bool {
        self.slot.borrow().result.is_some()
    }
}

/// Task ID of the test itself.
const MAIN_TASK: TaskId = 0;

/// The spawned tasks and the queue of tasks that are ready to be polled.
#[derive(Default)]
pub(super) struct Scheduler {
    /// The spawned tasks. A slot is `None` while its task is being polled, and after it has
    /// finished.
    tasks: Vec<Option<Task>>,
    queue: VecDeque<TaskId>,
    current: TaskId,
}

impl Scheduler {
    /// Queues `task` to be polled.
    pub(super) fn wake(&mut self, task: TaskId) {
        self.queue.push_back(task);
    }

    /// Returns the task that is being polled.
    pub(super) fn current(&self) -> TaskId {
        self.current
    }

    fn spawn(&mut self, task: Task) {
        self.tasks.push(Some(task));
        self.wake(self.tasks.len() as TaskId);
    }

    /// Takes the next ready task. Returns `Some(None)` for the main task, whose future is not
    /// stored here.
    fn take_next_ready(&mut self) -> Option<Option<Task>> {
        loop {
            self.current = self.queue.pop_front()?;
            if self.current == MAIN_TASK {
                return Some(None);
            }
            let task = self.tasks[self.current as usize - 1].take();
            // A finished task may still be woken; skip it.
            if task.is_some() {
                return Some(task);
            }
        }
    }

    fn return_pending_task(&mut self, task: Task) {
        self.tasks[self.current as usize - 1] = Some(task);
    }
}
