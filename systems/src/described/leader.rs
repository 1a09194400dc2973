//! Asks a node whether it leads: by a request, a command, a query or the client program.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use rashomon_checker::history::Value;
use rashomon_harness::operation::Operation;
use rashomon_nemesis::Node;
use serde::Deserialize;

use super::answer::{Answer, Condition, Pointer};
use super::file::RequestLine;
use super::program::Programs;
use super::steps::ANSWER_LIMIT;
use super::store::Store;
use super::template::{OfMember, Template, of_member};
use crate::api::{Place, Places, Said};

/// How long a command may take.
const COMMAND_LIMIT: Duration = Duration::from_secs(3);
/// A command's answer is reused for this multiple of the time that it took, and at most for [`REUSE_MAX`]. Otherwise
/// ten commands a second for each node would take the processors from the store.
const REUSE_FACTOR: u32 = 5;
const REUSE_MAX: Duration = Duration::from_secs(1);

/// The table `[leader]`.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Leader {
    request: Option<RequestLine<OfMember>>,
    body: Option<Template<OfMember>>,
    pub(super) run: Option<Template<OfMember>>,
    pub(super) sql: Option<String>,
    /// An operation of the client program.
    pub(super) operation: Option<String>,
    /// The role whose nodes elect a leader.
    pub(super) role: Option<String>,
    /// What the node that leads answers.
    is: Condition,
    /// Where the answer has the term.
    term: Option<Pointer>,
    /// Where the answer has the node's position in the log.
    index: Option<Pointer>,
}

impl Leader {
    /// Whether it has exactly one way to ask.
    pub(super) fn has_one_question(&self) -> bool {
        let ways = [
            self.request.is_some(),
            self.run.is_some(),
            self.sql.is_some(),
            self.operation.is_some(),
        ];
        ways.into_iter().filter(|is_given| *is_given).count() == 1
    }
}

/// What is kept between two questions. Clones share it.
#[derive(Clone, Default)]
pub(super) struct Asker(Arc<Mutex<BTreeMap<Node, Kept>>>);

#[derive(Default)]
struct Kept {
    /// The last answer of the command, and until when it is reused.
    answer: Option<(Instant, Option<Answer>)>,
    /// An idle client program.
    programs: Option<Programs>,
}

impl Asker {
    fn with<T>(&self, node: Node, act: impl FnOnce(&mut Kept) -> T) -> T {
        act(self.0.lock().unwrap_or_else(PoisonError::into_inner).entry(node).or_default())
    }
}

impl Store {
    pub(super) async fn ask_for_leader(&self, place: Place, leader: &Leader) -> Option<Said> {
        let name = |name: &str| of_member(&place, name);
        let answer = if let Some(request) = &leader.request {
            let line = (&request.method, request.target.fill(name));
            let body = leader.body.as_ref().map(|body| body.fill(name));
            self.http.exchange(place, line, body, ANSWER_LIMIT).await.ok()?.0
        } else if let Some(command) = &leader.run {
            self.ask_by_command(place, &command.fill(name)).await?
        } else if let Some(query) = &leader.sql {
            let found = tokio::time::timeout(ANSWER_LIMIT, self.query(place, query)).await;
            Answer::new(200, &found.ok()?.ok()?)
        } else {
            self.ask_client(place, leader.operation.as_deref()?).await?
        };
        let number = |pointer: &Option<Pointer>| {
            pointer.as_ref().and_then(|it| it.text(&answer)?.parse().ok()).unwrap_or(0)
        };
        Some(Said {
            leads: leader.is.holds(&answer, &name),
            term: number(&leader.term),
            index: number(&leader.index),
        })
    }

    async fn ask_by_command(&self, place: Place, command: &str) -> Option<Answer> {
        let began = Instant::now();
        let last = self.asker.with(place.node, |it| it.answer.clone());
        if let Some((_, answer)) = last.filter(|(until, _)| began < *until) {
            return answer;
        }
        let printed = self.run(command, None, COMMAND_LIMIT).await;
        let answer = printed.ok().map(|text| Answer::new(200, &text));
        let until = Instant::now() + (REUSE_FACTOR * began.elapsed()).min(REUSE_MAX);
        self.asker.with(place.node, |it| it.answer = Some((until, answer.clone())));
        answer
    }

    async fn ask_client(&self, place: Place, f: &str) -> Option<Answer> {
        let mut programs = match self.asker.with(place.node, |it| it.programs.take()) {
            Some(programs) => programs,
            None => {
                let places: Places = self.places.get()?.clone();
                self.start_programs(self.file.client.as_ref()?, place, &places).ok()?
            }
        };
        let value = programs.query(place, &Operation::keyless(f, Value::Nil), COMMAND_LIMIT).await;
        self.asker.with(place.node, |it| it.programs = Some(programs));
        Some(Answer::new(200, &serde_json::to_string(&value?).ok()?))
    }
}
