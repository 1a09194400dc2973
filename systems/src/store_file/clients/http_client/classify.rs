//! Decides the outcome of an attempt from its HTTP response, by the store file's conditions.

use std::fmt;

use rashomon_checker::history::Value;
use rashomon_harness::embedded::Attempt;
use rashomon_harness::internal::client::unchecked_refusal;
use rashomon_harness::internal::operation::error_code::ErrorCode;
use rashomon_harness::internal::operation::transaction::TRANSACTION;
use rashomon_harness::internal::system::client_state::ProblemKind;
use rashomon_harness::internal::system::client_state::{ClientProblem, ProblemEffect};
use rashomon_harness::operation::Operation;
use rashomon_harness::plan::WorkloadName;
use rashomon_nemesis::Node;
use reqwest::header::LOCATION;

use super::super::outcome::{outcome_of_success, returns_value};
use super::super::response::{BodyDoubt, Condition, Evaluation, Response};
use super::super::written_values::WrittenValues;
use super::absence::Absence;
use crate::store_file::format::file::File;
use crate::store_file::format::file::request::Request;

/// The problems of responses that may come from a store which is serving.
pub(super) const UNUSED_ANSWERS: [ProblemKind; 3] =
    [ProblemKind::NotJson, ProblemKind::OnlyAccepted, ProblemKind::TwoValues];
/// The status of a request that may be processed later, or never (RFC 9110, section 15.3.3).
const ACCEPTED: u16 = 202;
const NO_CONDITION: &str = "no condition";

/// Returns the problem of a response whose headers do not say where it ends.
pub(super) fn missing_length() -> ClientProblem {
    let detail = "a crash can truncate such a body, so it is not used if it may be incomplete; \
                  make the store send Content-Length";
    ClientProblem {
        kind: ProblemKind::NoLength,
        detail: detail.into(),
        effect: ProblemEffect::Harmless,
    }
}

fn problem_of(doubt: BodyDoubt) -> ClientProblem {
    match doubt {
        BodyDoubt::MayBeCut => missing_length(),
        BodyDoubt::NotJson => ClientProblem {
            kind: ProblemKind::NotJson,
            detail: "if that is the store's own answer, test the status or the whole body, as in \
                     `= OK`, instead of a field"
                .into(),
            effect: ProblemEffect::Harmless,
        },
        BodyDoubt::Undecodable(encoding) => ClientProblem {
            kind: ProblemKind::Undecodable,
            detail: format!(
                "{encoding}; send UTF-8, optionally with gzip, or use a client program"
            ),
            // The body may hold a damaged value.
            effect: ProblemEffect::Inconclusive,
        },
    }
}

/// A condition that a response satisfies.
#[derive(Clone, Copy)]
struct Match<'a> {
    list: &'static str,
    condition: &'a Condition,
}

impl fmt::Display for Match<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "`{}` in `{}`", self.condition.text, self.list)
    }
}

/// The meaning of a response.
pub(super) struct Classified {
    pub(super) attempt: Attempt,
    /// The condition or default rule that decided it.
    pub(super) rule: String,
    pub(super) problem: Option<ClientProblem>,
}

impl Classified {
    fn by(rule: impl std::fmt::Display, attempt: Attempt) -> Self {
        Classified { attempt, rule: format!("{rule}"), problem: None }
    }

    /// Returns the meaning of a `response` whose `problem` leaves the outcome unknown.
    fn unusable(mut problem: ClientProblem, response: &Response) -> Self {
        let why = format!("{} ({}): {}", problem.kind, problem.detail, response.summary());
        if problem.kind == ProblemKind::NotJson {
            problem.detail = format!("{}; {}", response.summary(), problem.detail);
        }
        // A missing length is recorded when the response arrives.
        let problem = Some(problem).filter(|problem| problem.kind != ProblemKind::NoLength);
        Classified { problem, ..Classified::by(NO_CONDITION, Attempt::Unsure(why)) }
    }

    /// Returns the meaning of a `response` that is both a `success` and a `rejection`.
    fn contradictory(success: Match<'_>, rejection: Match<'_>, response: &Response) -> Self {
        let rule = format!("both {success} and {rejection}");
        let detail = format!("{} matches {rule}; narrow one of them", response.summary());
        let kind = ProblemKind::Contradictory;
        Classified {
            attempt: Attempt::Unsure(detail.clone()),
            rule,
            problem: Some(ClientProblem { kind, detail, effect: ProblemEffect::Harmless }),
        }
    }
}

/// The conditions that apply to the responses to one request.
pub(super) struct Rules<'a> {
    pub(super) file: &'a File,
    pub(super) workload: WorkloadName,
    pub(super) request: &'a Request,
    pub(super) absence: Absence<'a>,
    pub(super) written: &'a WrittenValues,
    /// Whether the response looks like the smoke test's acknowledgements, if there were any.
    pub(super) has_usual_form: bool,
}

impl<'a> Rules<'a> {
    /// Classifies `response`. `name` fills in placeholders, and `leader` is the node that a
    /// redirect points to.
    pub(super) fn classify(
        &self,
        operation: &Operation,
        (response, name): (&Response, &dyn Fn(&str) -> String),
        leader: Option<Node>,
    ) -> Classified {
        let classified = self.try_classify(operation, (response, name), leader);
        classified.unwrap_or_else(|problem| Classified::unusable(problem, response))
    }

    /// Fails if the outcome depends on a part of the response that cannot be used.
    fn try_classify(
        &self,
        operation: &Operation,
        (response, name): (&Response, &dyn Fn(&str) -> String),
        leader: Option<Node>,
    ) -> Result<Classified, ClientProblem> {
        let Rules { file, workload, request, absence, .. } = *self;
        // Fails if no condition of the lists holds, and one cannot be evaluated.
        let matches = |list: &'static str, lists: &[&'a [Condition]]| {
            let is_evidence = matches!(list, "ok" | "mismatch");
            let evaluate = if is_evidence { Condition::confirms } else { Condition::evaluate };
            let mut found = Vec::new();
            let mut doubt = None;
            for condition in lists.iter().copied().flatten() {
                match evaluate(condition, response, name) {
                    Evaluation::Holds => found.push(Match { list, condition }),
                    Evaluation::Fails => {}
                    Evaluation::Unknown(why) => doubt = doubt.or(Some(why)),
                }
            }
            match doubt.filter(|_| found.is_empty()) {
                Some(doubt) => Err(problem_of(doubt)),
                None => Ok(found),
            }
        };
        let unsure = || Attempt::Unsure(response.summary());
        let elsewhere = || Attempt::Elsewhere { leader, why: response.summary() };
        let contradictory = |success: Match, rejection: Match| {
            let classified = Classified::contradictory(success, rejection, response);
            let may_resend = workload.is_read(operation) && rejection.list == "elsewhere";
            if may_resend { Classified { attempt: elsewhere(), ..classified } } else { classified }
        };
        if let Some(info) = matches("info", &[&request.info, &file.info])?.first() {
            return Ok(Classified::by(info, unsure()));
        }
        if response.status == ACCEPTED && !self.is_accepted_named(response, name) {
            return match request.ok.iter().any(|ok| ok.names_status(ACCEPTED)) {
                true => Ok(Classified::by(NO_CONDITION, unsure())),
                false => Err(self.only_accepted(operation)),
            };
        }
        let redirects = matches("elsewhere", &[&request.elsewhere, &file.elsewhere]);
        let failures = matches("fail", &[&request.fail, &file.fail]);
        let may_be_nil = workload.custom().is_some()
            || operation.is_read() && &*operation.f != TRANSACTION
            || &*operation.f == "dequeue";
        let nils = if may_be_nil { matches("nil", &[request.nil()])? } else { Vec::new() };
        if let Some(nil) = nils.first() {
            let explains = |nil: &Match, rejection: &Match| {
                absence.explains((nil.condition, rejection.condition), (response, name))
            };
            let mut rejections = redirects.iter().chain(&failures).flatten();
            let rejection =
                rejections.find(|rejection| !nils.iter().any(|nil| explains(nil, rejection)));
            let Some(rejection) = rejection else {
                return Ok(Classified::by(nil, Attempt::Done(Value::Nil)));
            };
            let mut classified = contradictory(*nil, *rejection);
            // This may be how the store reports lost data.
            if let (Some(problem), Absence::Unknown) = (&mut classified.problem, absence) {
                problem.effect = ProblemEffect::Inconclusive;
            }
            return Ok(classified);
        }
        let successes = matches("ok", &[&request.ok]);
        let is_cas = operation.expected_and_new().is_some();
        let mut is_comparison = false;
        // A response that `fail` describes as closely may be contention.
        let is_closest = |mismatch: &&Match| {
            failures.iter().flatten().all(|failure| {
                mismatch.condition.narrows(failure.condition)
                    || !failure.condition.narrows(mismatch.condition)
                        && !failure.condition.tests_body()
            })
        };
        let rejection = if let Some(redirect) = redirects?.first() {
            Some((*redirect, elsewhere()))
        } else if let Some(mismatch) =
            matches("mismatch", &[&request.mismatch])?.iter().find(is_closest)
        {
            is_comparison = true;
            Some((*mismatch, Attempt::Mismatch { found: None }))
        } else if let Some(failure) = failures?.first() {
            is_comparison = is_cas && !matches("fail", &[&request.fail])?.is_empty();
            let refusal = if is_comparison {
                unchecked_refusal()
            } else {
                Attempt::Refused(response.summary())
            };
            Some((*failure, refusal))
        } else {
            None
        };
        if let Some((rejection, attempt)) = rejection {
            // A rejection may refine a success, as a mismatch does in a successful transaction.
            let contradicts = |ok: &&Match| {
                ok.condition.narrows(rejection.condition)
                    || ok.condition.tests_body()
                        && !is_comparison
                        && !rejection.condition.narrows(ok.condition)
            };
            return Ok(match successes.iter().flatten().find(contradicts) {
                Some(ok) => contradictory(*ok, rejection),
                None => Classified::by(rejection, attempt),
            });
        }
        let applies =
            |ok: &&Match| response.status != ACCEPTED || ok.condition.names_status(ACCEPTED);
        if let Some(ok) = successes?.iter().find(applies) {
            return Ok(Classified::by(ok, self.outcome_of_success(operation, response)?));
        }
        let attempt = match response.status {
            200..=299 if request.ok.is_empty() && !self.has_usual_form => {
                let summary = response.summary();
                let problem = ClientProblem {
                    kind: ProblemKind::UnusualForm,
                    detail: format!(
                        "as in {summary}; list it in `ok`, `fail`, `elsewhere` or `info` of `[{}]`",
                        file.table_name(operation)
                    ),
                    effect: ProblemEffect::Harmless,
                };
                let attempt = Attempt::Unsure(ErrorCode::UnusualResponse.because(summary));
                return Ok(Classified { attempt, ..Classified::unusable(problem, response) });
            }
            200..=299 if request.ok.is_empty() => {
                let attempt = self.outcome_of_success(operation, response)?;
                return Ok(Classified::by("the default `2xx` in `ok`", attempt));
            }
            _ if !response.headers.contains_key(LOCATION.as_str()) => unsure(),
            307 | 308 => elsewhere(),
            301 | 302 if workload.is_read(operation) => elsewhere(),
            // Servers also send these after they have applied a write (RFC 9110, section 15.4).
            status @ (301 | 302) => {
                return Err(ClientProblem {
                    kind: ProblemKind::AmbiguousRedirect,
                    detail: format!(
                        "if status {status} means that the write had no effect, add it to `elsewhere`"
                    ),
                    effect: ProblemEffect::Harmless,
                });
            }
            _ => unsure(),
        };
        Ok(Classified::by(NO_CONDITION, attempt))
    }

    /// Returns whether `response` satisfies a condition that names the status [`ACCEPTED`].
    fn is_accepted_named(&self, response: &Response, name: &dyn Fn(&str) -> String) -> bool {
        let Rules { file, request, .. } = *self;
        let own =
            [&request.ok, request.nil(), &request.mismatch, &request.fail, &request.elsewhere];
        let mut conditions = own.into_iter().chain([&file.fail[..], &file.elsewhere]).flatten();
        conditions.any(|condition| {
            condition.names_status(ACCEPTED)
                && condition.evaluate(response, name) == Evaluation::Holds
        })
    }

    /// Returns the problem of a status [`ACCEPTED`] that `ok` does not name, with the line to add.
    fn only_accepted(&self, operation: &Operation) -> ClientProblem {
        let Rules { file, request, .. } = *self;
        let mut successes: Vec<String> = request.ok.iter().map(|ok| ok.text.clone()).collect();
        successes.extend(request.ok.iter().map(|ok| ok.text_for_status(ACCEPTED)));
        successes.dedup();
        if successes.is_empty() {
            successes = vec!["2xx".into(), ACCEPTED.to_string()];
        }
        let detail = format!(
            "if the store sends it only after the operation has taken effect, set `ok = {successes:?}` in `[{}]`",
            file.table_name(operation)
        );
        ClientProblem { kind: ProblemKind::OnlyAccepted, detail, effect: ProblemEffect::Harmless }
    }

    /// Returns the result of `operation` in a successful `response`, if there is one.
    fn result(
        &self,
        operation: &Operation,
        response: &Response,
    ) -> Result<Option<Value>, ClientProblem> {
        let pointer = &self.request.value;
        let Some(found) = pointer.value(response) else { return Ok(None) };
        let ambiguous = || ClientProblem {
            kind: ProblemKind::TwoValues,
            detail: r#"a store may return both 5 and "5" as "5", so write only one of such a pair"#
                .into(),
            effect: ProblemEffect::Harmless,
        };
        self.written.decode(self.workload, operation, found).map(Some).ok_or_else(ambiguous)
    }

    fn outcome_of_success(
        &self,
        operation: &Operation,
        response: &Response,
    ) -> Result<Attempt, ClientProblem> {
        let (workload, pointer) = (self.workload, &self.request.value);
        if pointer.is_whole_body()
            && response.doubt.is_none()
            && let Some(string) = self.written.bare_string(workload, operation, &response.text)
        {
            return Ok(Attempt::Done(string));
        }
        if returns_value(workload, operation)
            && let Some(doubt) = pointer.doubt(response)
        {
            // A body that is the value itself may have been cut in the store.
            let may_be_damaged = doubt == BodyDoubt::NotJson && pointer.is_whole_body();
            // These models ignore the result of a write, so its status is enough.
            if may_be_damaged
                && &*operation.f == "write"
                && ["register", "cas-register"].contains(&workload.model)
            {
                return Ok(Attempt::Done(operation.value.clone()));
            }
            let mut problem = problem_of(doubt);
            if may_be_damaged && workload.is_read(operation) {
                problem.detail =
                    "it may be a damaged value; to tell that from a damaged response, \
                                  make the store return the value in a JSON field"
                        .into();
                problem.effect = ProblemEffect::Inconclusive;
            }
            return Err(problem);
        }
        let if_absent = match pointer.null_prefix(response) {
            _ if !operation.is_read() || operation.key.is_none() => String::new(),
            Some(path) => {
                format!(r#"if that means an absent key, add `nil = ["{path} = null"]`; "#)
            }
            None => "check `value`; if that means an absent key, list it in `nil`; ".to_owned(),
        };
        let invalid = |why: &str| ClientProblem {
            kind: ProblemKind::NoValidResult,
            detail: format!(
                "{why}, as in {}; {if_absent}if such a response is an error, list it in `info`",
                response.summary()
            ),
            effect: ProblemEffect::Harmless,
        };
        let mut value = self.result(operation, response)?;
        if workload.custom().is_some() && !workload.is_read(operation) {
            if value.is_none() {
                return Err(invalid("no result at the location that `value` specifies"));
            }
            value.take_if(|it| pointer.is_whole_body() && it.as_text() == Some(""));
        }
        match outcome_of_success(workload, operation, value).map_err(invalid)? {
            Attempt::Done(value) if !response.has_length && value.as_text() == Some("") => {
                Err(missing_length())
            }
            attempt => Ok(attempt),
        }
    }
}

#[cfg(test)]
mod tests {
    use rashomon_harness::plan::WorkloadName;
    use rashomon_nemesis::Node;

    use super::*;
    use crate::store_file::format::file::tests::file;

    const STORE: &str = r#"
start = "./store"
fail = ["/error = full"]
elsewhere = ["503 /error = not leader"]
info = ["200 /error ^= Error:"]
[read]
request = "GET /{key}"
value = "/value"
nil = ["404"]
[write]
request = "PUT /{key}"
[append]
request = "POST /{key}"
elsewhere = ["302"]
[cas]
request = "POST /{key}"
ok = ["/done = true"]
fail = ["/done = false"]
[txn]
request = "POST /txn"
value = "/steps"
"#;

    fn classify(operation: &str, response: &Response) -> Result<Attempt, ClientProblem> {
        let file = file(STORE);
        let operation: Operation = operation.parse().expect(operation);
        let request = file.request(&operation).expect("the file defines the request");
        let rules = Rules {
            file: &file,
            workload: WorkloadName::default(),
            request,
            absence: Absence::Unknown,
            written: &WrittenValues::default(),
            has_usual_form: true,
        };
        rules
            .try_classify(&operation, (response, &|_| String::new()), Some(Node(2)))
            .map(|it| it.attempt)
    }

    fn classify_test_response(operation: &str, status: u16, body: &str) -> Option<Attempt> {
        classify(operation, &Response::new(status, body)).ok()
    }

    #[test]
    fn unclassified_responses_are_indeterminate() {
        for (operation, status, body) in [
            ("write x 5", 500, "oops"),
            ("write x 5", 404, ""),
            ("write x 5", 503, r#"{"error":"no quorum"}"#),
            ("cas x 5 6", 200, "{}"),
            ("cas x 5 6", 200, "not JSON"),
            ("read x", 500, r#"{"value":5}"#),
        ] {
            assert_eq!(
                classify_test_response(operation, status, body),
                Some(Attempt::Unsure(Response::new(status, body).summary())),
                "{operation} {status} {body}"
            );
        }
        for (operation, body) in [("read x", r#"{"val":5}"#), ("txn w x 5", r#"{"steps":[5]}"#)] {
            let problem = classify(operation, &Response::new(200, body)).unwrap_err();
            assert!(problem.detail.ends_with("list it in `info`"), "{problem:?}");
            assert_eq!(problem.effect, ProblemEffect::Harmless);
        }
    }

    #[test]
    fn responses_are_classified_by_the_store_file() {
        let done = |value| Some(Attempt::Done(value));
        assert_eq!(classify_test_response("read x", 200, r#"{"value":5}"#), done(Value::Int(5)));
        assert_eq!(classify_test_response("read x", 200, r#"{"value":null}"#), done(Value::Nil));
        assert_eq!(classify_test_response("read x", 404, "no such key"), done(Value::Nil));
        assert_eq!(classify_test_response("write x 5", 204, ""), done(Value::Int(5)));
        let pair = Value::list([Value::Int(5), Value::Int(6)]);
        assert_eq!(classify_test_response("cas x 5 6", 200, r#"{"done":true}"#), done(pair));
        let steps: Value = serde_json::from_str(r#"[["r","x",5]]"#).expect("a value");
        assert_eq!(
            classify_test_response("txn r x", 200, r#"{"steps":[["r","x",5]]}"#),
            done(steps)
        );
        let refused = classify_test_response("cas x 5 6", 200, r#"{"done":false}"#);
        assert_eq!(refused, Some(unchecked_refusal()));
        let lists = "ok = ['/header']; mismatch = ['no /done']; fail = ['409']";
        let attempt = |response| classify_by(lists, "cas x 5 6", response, None).attempt;
        assert_eq!(attempt(r#"200 {"header":1}"#), Attempt::Mismatch { found: None });
        assert_eq!(attempt(r#"409 {"done":0}"#), unchecked_refusal());
        for update in ["write x 5", "cas x 5 6"] {
            let full = classify_test_response(update, 200, r#"{"error":"full"}"#);
            assert!(
                matches!(full, Some(Attempt::Refused(why)) if why.contains("full")),
                "{update}"
            );
        }
        let elsewhere = classify_test_response("write x 5", 503, r#"{"error":"not leader"}"#);
        assert!(matches!(elsewhere, Some(Attempt::Elsewhere { .. })));
    }

    /// Classifies the `response` to `operation` by the `lists` of its table. `absent` is the store's
    /// response for an absent key. A response is its status, a space and its body.
    fn classify_by(
        lists: &str,
        operation: &str,
        response: &str,
        absent: Option<&str>,
    ) -> Classified {
        let parse = |text: &str| Response::new(text[..3].parse().unwrap(), &text[4..]);
        let operation: Operation = operation.parse().unwrap();
        let table = format!("[{}]\nrequest = 'GET /'\nvalue = '/v/w'", operation.f);
        let file = file(&format!("start = './store'\n{table}\n{}", lists.replace("; ", "\n")));
        let sample = absent.map(parse);
        let absence = sample.as_ref().map_or(Absence::Unknown, Absence::Like);
        let request = file.request(&operation).unwrap();
        let rules = Rules {
            file: &file,
            workload: WorkloadName::default(),
            request,
            absence,
            written: &WrittenValues::default(),
            has_usual_form: true,
        };
        rules.classify(&operation, (&parse(response), &|_| String::new()), None)
    }

    #[test]
    fn a_response_is_absent_despite_a_rejection_only_if_the_overlap_is_harmless() {
        let (null, busy) = (r#"200 {"v":null}"#, r#"200 {"e":"busy"}"#);
        let gone = r#"200 {"e":"no key unwritten-rehearsal","id":"7f3a"}"#;
        for (nil, rejection, response, absent, is_nil) in [
            ("404", "4xx", "404 ", None, true),
            ("410", "4xx", "410 ", Some("404 "), true),
            ("/e = gone", "/e", r#"200 {"e":"gone"}"#, Some(null), true),
            ("404", "/e", r#"404 {"e":"no x0"}"#, Some(r#"404 {"e":"no key"}"#), true),
            ("404", "/e", r#"404 {"e":"no x0"}"#, None, true),
            ("no /v", "4xx", "404 {}", Some("404 {}"), true),
            ("no /v", "/e", r#"200 {"e":"no key x0","id":"09bc"}"#, Some(gone), true),
            ("no /v", "/e", busy, Some(gone), false),
            ("no /v", "/e", busy, Some(null), false),
            ("no /v", "/e", busy, None, false),
            ("/v = null", "/e", r#"200 {"v":null,"e":"busy"}"#, None, false),
            ("/v = null", "/e", r#"200 {"v":null,"e":"busy"}"#, Some(null), false),
            ("no /v", "5xx", "503 {}", Some("404 {}"), false),
            ("404", "/e = not leader", r#"404 {"e":"not leader"}"#, Some("404 "), false),
            ("404", "/leader", r#"404 {"leader":2}"#, Some("404 {}"), false),
        ] {
            for list in ["fail", "elsewhere"] {
                let lists = format!("nil = ['{nil}']; {list} = ['{rejection}']");
                let found = classify_by(&lists, "read x0", response, absent);
                assert_eq!(
                    found.attempt == Attempt::Done(Value::Nil),
                    is_nil,
                    "{lists} {response}"
                );
                let effect = found.problem.as_ref().map(|problem| problem.effect);
                assert_eq!(
                    effect == Some(ProblemEffect::Inconclusive),
                    !is_nil && absent.is_none()
                );
                let both = format!("both `{nil}` in `nil` and `{rejection}` in `{list}`");
                assert_eq!(found.problem.is_some_and(|it| it.detail.contains(&both)), !is_nil);
            }
        }
    }

    #[test]
    fn an_update_has_failed_despite_a_success_only_if_the_failure_refines_it() {
        for (operation, lists, response, has_failed) in [
            ("write x 5", "ok = ['200']; fail = ['/e']", r#"200 {"e":1}"#, true),
            ("write x 5", "ok = ['/ok']; fail = ['/ok/full']", r#"200 {"ok":{"full":1}}"#, true),
            ("cas x 5 6", "ok = ['/header']; fail = ['no /done']", r#"200 {"header":1}"#, true),
            ("write x 5", "ok = ['/ok']; fail = ['/e']", r#"200 {"ok":1,"e":1}"#, false),
            ("write x 5", "ok = ['/done = true']; fail = ['5xx']", r#"500 {"done":true}"#, false),
            ("write x 5", "ok = ['/done']; elsewhere = ['/at']", r#"200 {"done":1,"at":2}"#, false),
            ("write x 5", "ok = ['409']; fail = ['4xx']", "409 ", false),
            ("cas x 5 6", "ok = ['409 /e = same']; fail = ['409']", r#"409 {"e":"same"}"#, false),
            ("write x 5", "ok = ['503 /done']; elsewhere = ['5xx']", r#"503 {"done":1}"#, false),
        ] {
            let found = classify_by(lists, operation, response, None);
            assert_eq!(matches!(found.attempt, Attempt::Refused(_)), has_failed, "{lists}");
            assert_eq!(matches!(found.attempt, Attempt::Unsure(_)), !has_failed, "{lists}");
            assert_eq!(found.problem.is_none(), has_failed, "{lists}");
        }
    }

    #[test]
    fn a_damaged_rejection_is_neither_a_success_nor_a_failure() {
        for (lists, response) in [
            ("fail = ['= false']", "200 fal"),
            ("fail = ['/error']", "200 Notice: x\n{\n  \"error\": 1\n}\n"),
            ("fail = ['/error']", "200 Notice: x\n{\"error\":1}"),
            ("info = ['/maybe']; fail = ['500']", "500 Notice: x\n{\"maybe\":true}"),
            ("info = ['/maybe']; fail = ['500']", "500 <b>Notice</b>\n{\"maybe\":true}"),
        ] {
            let attempt = classify_by(lists, "cas x 5 6", response, None).attempt;
            assert!(matches!(attempt, Attempt::Unsure(_)), "{response}: {attempt:?}");
        }
    }

    #[test]
    fn the_advice_for_a_read_without_a_value_works() {
        let response = r#"200 {"v":null}"#;
        let advice = classify_by("", "read x", response, None).problem.unwrap().detail;
        let lists = advice.split('`').nth(1).unwrap();
        assert_eq!(classify_by(lists, "read x", response, None).attempt, Attempt::Done(Value::Nil));
    }

    #[test]
    fn info_conditions_override_all_others() {
        for operation in ["read x", "write x 5", "cas x 5 6"] {
            let body = r#"{"error":"Error: closed","value":5,"done":false}"#;
            let attempt = classify_test_response(operation, 200, body);
            assert!(matches!(attempt, Some(Attempt::Unsure(_))), "{operation}: {attempt:?}");
        }
    }

    #[test]
    fn a_write_is_resent_only_after_a_redirect_that_promises_no_effect() {
        for status in 300..=308 {
            let mut response = Response::new(status, "");
            response.headers.insert("location".into(), "http://n2/x".into());
            for (operation, resent_after) in [
                ("read x", &[301, 302, 307, 308][..]),
                ("write x 5", &[307, 308]),
                ("cas x 5 6", &[307, 308]),
                ("append x 5", &[302, 307, 308]),
            ] {
                let is_resent = match classify(operation, &response) {
                    Ok(Attempt::Elsewhere { leader: Some(Node(2)), .. }) => true,
                    Ok(Attempt::Unsure(_)) | Err(_) => false,
                    other => panic!("{operation} {status}: {other:?}"),
                };
                assert_eq!(is_resent, resent_after.contains(&status), "{operation} {status}");
            }
        }
    }

    #[test]
    fn a_doubtful_body_decides_nothing_but_the_status_does() {
        for doubt in [BodyDoubt::MayBeCut, BodyDoubt::Undecodable("br".into())] {
            let response = |status| Response {
                doubt: Some(doubt.clone()),
                ..Response::new(status, r#"{"value":5,"done":true}"#)
            };
            // Each of these needs the body, if only to rule out a condition of the file.
            for operation in ["read x", "write x 5", "cas x 5 6", "txn r x"] {
                assert_eq!(classify(operation, &response(200)), Err(problem_of(doubt.clone())));
            }
            assert_eq!(classify("read x", &response(404)), Ok(Attempt::Done(Value::Nil)));
        }
    }

    #[test]
    fn an_empty_body_without_a_length_satisfies_no_condition_on_the_body() {
        let response = Response { has_length: false, ..Response::new(200, "") };
        for (operation, list) in [("read x", "nil"), ("cas x 5 6", "fail"), ("write x 5", "ok")] {
            let operation: Operation = operation.parse().unwrap();
            let table = format!("[{}]\n", operation.f);
            let (before, after) = STORE.split_once(&table).unwrap();
            let (request, after) = after.split_once('\n').unwrap();
            let after = &after[after.find("\n[").unwrap()..];
            let file = file(&format!("{before}{table}{request}\n{list} = ['200 no /a']{after}"));
            let request = file.request(&operation).unwrap();
            let rules = Rules {
                file: &file,
                workload: WorkloadName::default(),
                request,
                absence: Absence::Unknown,
                written: &WrittenValues::default(),
                has_usual_form: true,
            };
            let outcome = rules
                .try_classify(&operation, (&response, &|_| String::new()), None)
                .map(|it| it.attempt);
            assert_eq!(outcome, Err(problem_of(BodyDoubt::MayBeCut)), "{list}");
        }
        assert_eq!(classify("write x 5", &response), Ok(Attempt::Done(Value::Int(5))));
    }

    #[test]
    fn a_single_letter_is_an_answer_but_a_longer_part_of_a_keyword_is_cut() {
        let lists = "ok = ['= t']; fail = ['= f']";
        let attempt = |response| classify_by(lists, "cas x 5 6", response, None).attempt;
        assert!(matches!(attempt("200 t"), Attempt::Done(_)));
        assert!(matches!(attempt("200 f"), Attempt::Refused(_)));
        assert!(matches!(attempt("200 tr"), Attempt::Unsure(_)));
    }

    #[test]
    fn only_a_condition_with_status_202_itself_accepts_it() {
        for (lists, is_done) in [("ok = ['2xx']", false), ("ok = ['202']", true)] {
            let attempt = classify_by(lists, "write x 5", "202 ", None).attempt;
            assert_eq!(matches!(attempt, Attempt::Done(_)), is_done, "{lists}");
        }
    }
}
