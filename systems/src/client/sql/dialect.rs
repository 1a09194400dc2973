//! The equivalent SQL statements for each part of a transaction, and the random choice among them.
//!
//! A *form* is one or more statements, separated by `; `. Its parameters are the key (`$1`), the
//! new value (`$2`) and the expected value (`$3`).

use rand::RngExt;
use rand::seq::IndexedRandom;
use rand_chacha::ChaCha8Rng;
use rashomon_harness::operation::Operation;

/// A part of a transaction, for which a [`Dialect`] has one or more forms.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Part {
    Begin,
    /// Begins a transaction that neither writes nor locks rows.
    BeginReadOnly,
    /// Follows `Begin`, and changes no data.
    Prelude,
    Read,
    /// Reads a row and locks it.
    LockingRead,
    /// Inserts a row with the value `{first}`, or changes an existing value to `{next}`.
    Upsert,
    /// Like `Upsert`, but ignores the existing value.
    Overwrite,
    Delete,
    /// Performs a compare-and-set, and changes one row if it succeeds.
    Swap,
    /// Commits. `{id}` is a unique number.
    Commit,
}

/// Forms that surround the form `{}` of a request with savepoints. The last one discards the
/// request's effect, so it suits only reads.
const SAVEPOINTS: [&str; 5] = [
    "{}",
    "SAVEPOINT s; {}",
    "SAVEPOINT s; {}; RELEASE SAVEPOINT s",
    "SAVEPOINT s; {}; ROLLBACK TO SAVEPOINT s; {}",
    "SAVEPOINT s; {}; ROLLBACK TO SAVEPOINT s",
];

/// The share of choices that take a part's first form, in addition to its equal share of the rest.
const PLAIN_SHARE: f64 = 0.4;

/// The way in which statements are prepared.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Preparation {
    /// The statement is sent together with its parameters.
    Unprepared,
    /// The statement is prepared once per connection.
    Cached,
    /// The statement is prepared and closed within each transaction.
    Fresh,
}

/// The forms that a server supports with the run's schema and isolation level.
#[derive(Clone, Debug)]
pub(crate) struct Dialect {
    /// The first form of each part is the plain one.
    pub(crate) forms: Vec<(Part, String)>,
    /// The expressions `{first}` and `{next}` of a write, an append and an increment.
    pub(crate) values: [[String; 2]; 3],
    /// The preparation of plain transactions.
    pub(crate) preparation: Preparation,
}

/// The forms of one transaction. Without `begin` and `commit`, its only statement commits itself.
#[derive(Debug)]
pub(crate) struct Style {
    pub(crate) begin: String,
    pub(crate) read: String,
    pub(crate) write: String,
    pub(crate) append: String,
    pub(crate) increment: String,
    pub(crate) delete: String,
    pub(crate) swap: String,
    pub(crate) commit: String,
    pub(crate) preparation: Preparation,
}

/// Returns the first of `choices`, or a random one if there is a generator.
fn pick<'a>(choices: &[&'a str], rng: Option<&mut ChaCha8Rng>) -> &'a str {
    let random = rng.and_then(|rng| choices.choose(rng).filter(|_| !rng.random_bool(PLAIN_SHARE)));
    random.or(choices.first()).copied().unwrap_or_default()
}

impl Dialect {
    fn forms_of(&self, parts: &[Part]) -> Vec<&str> {
        let forms = |part| self.forms.iter().filter(move |it| it.0 == part).map(|it| &*it.1);
        parts.iter().copied().flat_map(forms).collect()
    }

    /// Returns the plain form of a read.
    pub(crate) fn plain_read(&self) -> &str {
        pick(&self.forms_of(&[Part::Read]), None)
    }

    /// Chooses the forms for `operation`. Unless `is_varied`, only the commit is random.
    pub(crate) fn style(
        &self,
        operation: &Operation,
        is_varied: bool,
        rng: &mut ChaCha8Rng,
    ) -> Style {
        let commit = pick(&self.forms_of(&[Part::Commit]), Some(rng));
        let commit = commit.replace("{id}", &rng.random::<u64>().to_string());
        let [is_read_only, commits_itself] = [2, 3].map(|n| is_varied && rng.random_ratio(1, n));
        let mut rng = is_varied.then_some(rng);
        let preparations = [Preparation::Unprepared, Preparation::Cached, Preparation::Fresh];
        let preparation = rng.as_deref_mut().and_then(|rng| preparations.choose(rng).copied());
        let around_read = pick(&SAVEPOINTS, rng.as_deref_mut());
        let around_write = pick(&SAVEPOINTS[..4], rng.as_deref_mut());
        let mut form = |parts: &[Part]| pick(&self.forms_of(parts), rng.as_deref_mut());
        let (begin, read) = match is_read_only && operation.is_read() {
            true => (form(&[Part::BeginReadOnly]), form(&[Part::Read])),
            false => (form(&[Part::Begin]), form(&[Part::Read, Part::LockingRead])),
        };
        let upsert = |form: &str, [first, next]: &[String; 2]| {
            around_write.replace("{}", form).replace("{first}", first).replace("{next}", next)
        };
        let mut style = Style {
            begin: format!("{begin}; {}", form(&[Part::Prelude])),
            read: around_read.replace("{}", read),
            write: upsert(form(&[Part::Upsert, Part::Overwrite]), &self.values[0]),
            append: upsert(form(&[Part::Upsert]), &self.values[1]),
            increment: upsert(form(&[Part::Upsert]), &self.values[2]),
            delete: around_write.replace("{}", form(&[Part::Delete])),
            swap: around_write.replace("{}", form(&[Part::Swap])),
            commit,
            preparation: preparation.unwrap_or(self.preparation),
        };
        if commits_itself && style.is_one_statement(operation) {
            (style.begin, style.commit) = Default::default();
        }
        style
    }
}

impl Style {
    fn is_one_statement(&self, operation: &Operation) -> bool {
        let form = match &*operation.f {
            "read" | "get" if operation.key.is_some() => &self.read,
            "write" if !operation.value.is_nil() => &self.write,
            "append" | "add" => &self.append,
            "increment" => &self.increment,
            _ => return false,
        };
        statements(form).count() == 1
    }
}

/// Returns the statements of `form`.
pub(crate) fn statements(form: &str) -> impl Iterator<Item = &str> {
    form.split("; ").filter(|it| !it.is_empty())
}

/// Returns whether `statement` is a part of a request that has neither parameters nor a result.
pub(crate) fn is_command(statement: &str) -> bool {
    ["SAVEPOINT", "RELEASE", "ROLLBACK", "MOVE", "CLOSE"].iter().any(|it| statement.starts_with(it))
}
