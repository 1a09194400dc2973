//! Runs operations as SQL transactions, and classifies their outcomes.
//!
//! The steps of a transaction are sent one at a time, as an interactive application would send
//! them, so that transactions really overlap. Values are stored as JSON in the key-value table
//! `store`. A list is stored without its closing bracket, so that an append is a string
//! concatenation.

pub(crate) mod dialect;

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use rashomon_checker::history::Value;
use rashomon_harness::embedded::Attempt;
use rashomon_harness::internal::client::connection::SessionKind;
use rashomon_harness::internal::operation::error_code::ErrorCode;
use rashomon_harness::internal::operation::functions::field;
use rashomon_harness::internal::operation::transaction::Step;
use rashomon_harness::internal::run_files::transcript;
use rashomon_harness::internal::system::client_state::SessionId;
use rashomon_harness::internal::workload::transactions::bank::ACCOUNTS;
use rashomon_harness::operation::Operation;
use rashomon_harness::plan::Plan;

use crate::client::pending_connections::PendingConnections;
use crate::settings::binary::CommonSettings;
use crate::settings::stress_settings;
use crate::settings::stress_settings::{Padding, Stress};
use dialect::{Dialect, Preparation, Style, is_command, statements};

/// The mean number of transactions on one connection with `connections=short`.
const MEAN_TRANSACTIONS_PER_CONNECTION: u32 = 8;

/// The setting with which some transactions commit in two phases.
pub(crate) const TWO_PHASE: &str = "two_phase";
/// The setting for the number of rows that no workload uses, which make the indexes deeper.
pub(crate) const FILLER_ROWS: &str = "filler_rows";

/// Returns the first column of `table`.
pub(crate) const fn names<T, const N: usize>(table: &[(&'static str, T); N]) -> [&'static str; N] {
    let (mut names, mut index) = ([""; N], 0);
    while index < N {
        names[index] = table[index].0;
        index += 1;
    }
    names
}

/// Returns the second column of the row of `table` that has this `name`.
pub(crate) fn row<T: Copy>(table: &[(&str, T)], name: Option<&str>) -> Option<T> {
    table.iter().find(|it| Some(it.0) == name).map(|it| it.1)
}

/// The settings that select a client's statements.
#[derive(Clone, Debug, Default)]
pub(crate) struct SqlOptions {
    pub(crate) common: CommonSettings,
    pub(crate) padding: Padding,
}

impl SqlOptions {
    pub(crate) fn new(common: &CommonSettings, plan: &Plan) -> Self {
        SqlOptions { common: common.clone(), padding: Padding::of(common, plan) }
    }
}

/// Records that `statement` is sent with the parameters `texts`.
pub(crate) fn note(statement: &str, texts: &[&str], preparation: Preparation) {
    let preparation = match preparation {
        Preparation::Unprepared => "not prepared",
        Preparation::Cached => "prepared once per connection",
        Preparation::Fresh => "prepared for this execution",
    };
    transcript::note(format_args!("{statement};  -- '{}'; {preparation}", texts.join("', '")));
}

/// The classification of a server error that ended a transaction.
#[derive(Debug)]
pub(crate) struct ServerError {
    /// The server's error message.
    pub(crate) why: String,
    /// The error's SQLSTATE and MySQL's error number, as far as the server sent them.
    pub(crate) codes: Vec<String>,
    /// The server's message without any code; empty if the server sent none.
    pub(crate) message: String,
    /// Whether this error, in response to a commit, means that the transaction was definitely
    /// aborted.
    pub(crate) is_definite_abort: bool,
    /// Whether the server is not accepting transactions, so that the client should try another
    /// node.
    pub(crate) is_unavailable: bool,
}

/// A replacement for a database's own rule for which errors of `COMMIT` prove an abort.
#[derive(Clone)]
pub(crate) struct AbortRule(pub(crate) Arc<dyn Fn(&ServerError) -> bool + Send + Sync>);

impl std::fmt::Debug for AbortRule {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("AbortRule")
    }
}

/// A connection to a server.
pub(crate) trait Session: Sized + Send + 'static {
    /// The driver's error type.
    type Error: Send;

    /// Connects to a server that accepts writes.
    fn open(
        address: SocketAddr,
        settings: &str,
    ) -> impl Future<Output = Result<Self, Self::Error>> + Send;

    /// Connects to `server`, for transactions at the isolation `level`. The session must rely on no
    /// state, because a pooler may run each transaction on another connection.
    fn open_url(
        server: &Server,
        level: &str,
    ) -> impl Future<Output = Result<Self, Self::Error>> + Send;

    /// Returns the statements that the server supports with `options`.
    fn dialect(&self, options: &SqlOptions) -> Dialect;

    /// Commits or rolls back the prepared transactions that their clients have abandoned, because
    /// these keep their locks. Errors are left to a later call.
    fn finish_prepared(&mut self) -> impl Future<Output = ()> + Send {
        async {}
    }

    /// Whether the connection is closed.
    fn is_closed(&self) -> bool;

    /// Executes a statement without parameters, such as `COMMIT`.
    fn command(&mut self, text: &str) -> impl Future<Output = Result<(), Self::Error>> + Send;

    /// Runs a query for `key`, and returns the stored text, if any.
    fn select_value(
        &mut self,
        statement: &str,
        key: &str,
        preparation: Preparation,
    ) -> impl Future<Output = Result<Option<String>, Self::Error>> + Send;

    /// Executes a write with the parameters `texts`, and returns the number of matched rows.
    fn execute_write(
        &mut self,
        statement: &str,
        texts: &[&str],
        preparation: Preparation,
    ) -> impl Future<Output = Result<u64, Self::Error>> + Send;

    /// Classifies a driver error.
    fn classify_error(error: &Self::Error) -> ServerError;

    /// Returns whether the commit that the server has just rejected can never take effect. Called
    /// only if [`ServerError::is_definite_abort`] is set.
    fn is_commit_rejection_final(&mut self) -> impl Future<Output = bool> + Send {
        async { true }
    }
}

/// A server that a store file specifies.
#[derive(Clone, Debug)]
pub(crate) struct Server {
    pub(crate) url: String,
    pub(crate) tls: Option<crate::client::tls::Connector>,
}

/// Returns the message of a driver's `error`. If TLS has failed, it includes the remedy.
pub(crate) fn describe(error: &(dyn std::error::Error + 'static), message: String) -> String {
    let refusals = [
        ("server does not support TLS", "the node does not offer TLS"),
        ("server does not have this capability", "the node does not offer TLS"),
        ("requires a valid client certificate", "set `certificate` and `key` in `[tls]`"),
    ];
    let refusal = refusals.iter().find(|(text, _)| message.contains(text));
    let refusal = refusal.map(|(_, why)| ErrorCode::Tls.because(format_args!("{why} ({message})")));
    refusal.or_else(|| crate::client::tls::explain(error)).unwrap_or(message)
}

/// The state of the current transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum TransactionStage {
    /// No transaction is open.
    Idle,
    /// The transaction's statements are being sent. They have no effect without a commit.
    Open,
    /// `COMMIT`, `ROLLBACK` or a write that commits itself was sent.
    Committing,
}

/// A client's connection to a SQL server, which is reopened on demand.
#[derive(Debug)]
pub(crate) struct SqlClient<S> {
    settings: String,
    /// The server of a store file. `settings` is then the isolation level.
    server: Option<Server>,
    /// The open session and its server's address.
    session: Option<(SocketAddr, S)>,
    /// Number of sessions opened so far.
    opened: u64,
    connecting: PendingConnections<Result<S, String>>,
    /// The error of the last connection attempt, if that failed.
    connection_error: Option<String>,
    abort_rule: Option<AbortRule>,
    stage: TransactionStage,
    options: SqlOptions,
    /// The statements of the open session.
    dialect: Option<Dialect>,
    /// Whether the last transaction committed.
    has_committed: bool,
    rng: ChaCha8Rng,
}

impl<S: Session> SqlClient<S> {
    /// Creates a client that will connect with `settings`.
    pub(crate) fn new(settings: impl Into<String>, options: &SqlOptions) -> Self {
        SqlClient {
            settings: settings.into(),
            server: None,
            session: None,
            opened: 0,
            connecting: PendingConnections::default(),
            connection_error: None,
            abort_rule: None,
            stage: TransactionStage::Idle,
            options: options.clone(),
            dialect: None,
            has_committed: false,
            rng: stress_settings::rng(),
        }
    }

    /// Makes the client connect to `server`, whatever the address.
    pub(crate) fn with_server(self, server: Server) -> Self {
        SqlClient { server: Some(server), ..self }
    }

    /// Sets the rule that replaces the database's own, if any.
    pub(crate) fn with_abort_rule(self, abort_rule: Option<AbortRule>) -> Self {
        SqlClient { abort_rule, ..self }
    }

    /// Returns the number of the session in which a transaction at `address` would run: the open
    /// one, or else the next.
    pub(crate) fn session_number(&self, address: SocketAddr) -> u64 {
        let is_reused = self.is_open() && self.session.as_ref().is_some_and(|it| it.0 == address);
        self.opened + u64::from(!is_reused)
    }

    /// Like [`Self::session_number`], for a client that has no other connection.
    pub(crate) fn only_session(&self, address: SocketAddr) -> SessionKind {
        SessionKind::Numbered(SessionId { node: None, number: self.session_number(address) })
    }

    /// Opens a session. The error includes the last reason that the server or the driver gave.
    async fn open(&mut self, address: SocketAddr, timeout: Duration) -> Result<S, String> {
        let (settings, server) = (self.settings.clone(), self.server.clone());
        let open = async move {
            let opened = match &server {
                Some(server) => S::open_url(server, &settings).await,
                None => S::open(address, &settings).await,
            };
            opened.map_err(|error| S::classify_error(&error).why)
        };
        match self.connecting.wait(address, timeout, open).await {
            Some(Ok(session)) => {
                (self.opened, self.connection_error) = (self.opened + 1, None);
                self.dialect = None;
                return Ok(session);
            }
            Some(Err(why)) => self.connection_error = Some(why),
            None => {}
        }
        let reason = self.connection_error.as_ref().map(|why| format!(": {why}"));
        Err(String::from(ErrorCode::NoConnection) + &reason.unwrap_or_default())
    }

    /// Whether the connection is open.
    pub(crate) fn is_open(&self) -> bool {
        self.session.as_ref().is_some_and(|(_, session)| !session.is_closed())
    }

    /// Performs `operation` in a transaction at the server `address`.
    pub(crate) async fn perform(
        &mut self,
        address: SocketAddr,
        operation: &Operation,
        timeout: Duration,
    ) -> Attempt {
        let open = self.session.take().filter(|(at, it)| *at == address && !it.is_closed());
        let mut session = match open {
            Some((_, session)) => session,
            None => match self.open(address, timeout).await {
                Ok(session) => session,
                Err(why) => return Attempt::Elsewhere { leader: None, why },
            },
        };
        let common = &self.options.common;
        let dialect = self.dialect.get_or_insert_with(|| session.dialect(&self.options));
        let style = dialect.style(operation, common.has_stress(Stress::Statements), &mut self.rng);
        transcript::note(format_args!("-- at {address}"));
        self.stage = TransactionStage::Open;
        let transaction = async {
            if common.chosen.has(TWO_PHASE) && !self.has_committed {
                session.finish_prepared().await;
            }
            let padding = self.options.padding;
            let transaction = Transaction { session: &mut session, style: &style, padding };
            transaction.run(operation, &mut self.stage, self.abort_rule.as_ref()).await
        };
        let attempt = match tokio::time::timeout(timeout, transaction).await {
            Ok(attempt) => attempt,
            // A timeout is indeterminate only during the commit. Before that, the operation fails:
            // the connection is dropped below, which makes the server roll back the transaction.
            Err(_) if self.stage == TransactionStage::Committing => {
                Attempt::Unsure(ErrorCode::Timeout.into())
            }
            Err(_) => Attempt::Refused("timeout before the commit".into()),
        };
        self.has_committed = matches!(attempt, Attempt::Done(_));
        let should_close = common.has_stress(Stress::Connections)
            && self.rng.random_ratio(1, MEAN_TRANSACTIONS_PER_CONNECTION);
        // A connection with an unfinished transaction cannot be reused.
        self.session = Some((address, session))
            .filter(|_| self.stage == TransactionStage::Idle && !should_close);
        attempt
    }
}

/// A session, and the statements of its current transaction.
struct Transaction<'a, S> {
    session: &'a mut S,
    style: &'a Style,
    padding: Padding,
}

impl<S: Session> Transaction<'_, S> {
    /// Runs `operation`, and classifies the outcome.
    async fn run(
        mut self,
        operation: &Operation,
        stage: &mut TransactionStage,
        abort_rule: Option<&AbortRule>,
    ) -> Attempt {
        let style = self.style;
        let result = async {
            self.commands(&style.begin).await?;
            if style.begin.is_empty() && !operation.is_read() {
                *stage = TransactionStage::Committing;
            }
            let attempt = self.execute_operation(operation).await?;
            // What a transaction has read is valid only if it commits.
            let end =
                if matches!(attempt, Attempt::Refused(_)) { "ROLLBACK" } else { &style.commit };
            *stage = TransactionStage::Committing;
            self.commands(end).await?;
            Ok::<_, S::Error>(attempt)
        };
        let error = match result.await {
            Ok(attempt) => {
                *stage = TransactionStage::Idle;
                return attempt;
            }
            Err(error) => S::classify_error(&error),
        };
        let session = self.session;
        if *stage == TransactionStage::Committing {
            let is_aborted = match abort_rule {
                Some(AbortRule(is_definite)) => is_definite(&error),
                None => error.is_definite_abort && session.is_commit_rejection_final().await,
            };
            if !is_aborted {
                return Attempt::Unsure(error.why);
            }
        }
        if error.is_unavailable {
            return Attempt::Elsewhere { leader: None, why: error.why };
        }
        if !session.is_closed() && session.command("ROLLBACK").await.is_ok() {
            *stage = TransactionStage::Idle;
        }
        Attempt::Refused(error.why)
    }

    /// Returns `value` as padded JSON. The elements of sets are not padded, because a set is one
    /// value that grows without limit.
    fn padded(&self, value: &Value) -> String {
        String::from_utf8_lossy(&self.padding.apply(json(value).as_bytes())).into_owned()
    }

    async fn commands(&mut self, form: &str) -> Result<(), S::Error> {
        for statement in statements(form) {
            self.session.command(statement).await?;
        }
        Ok(())
    }

    /// Runs the statements of `form`, and returns the number of rows that its last write matched.
    async fn change(&mut self, form: &str, texts: &[&str]) -> Result<u64, S::Error> {
        let mut rows = 0;
        for statement in statements(form) {
            if is_command(statement) {
                self.session.command(statement).await?;
            } else {
                rows = self.session.execute_write(statement, texts, self.style.preparation).await?;
            }
        }
        Ok(rows)
    }

    async fn read(&mut self, key: &str) -> Result<Value, S::Error> {
        let mut text = None;
        for statement in statements(&self.style.read) {
            if is_command(statement) {
                self.session.command(statement).await?;
            } else {
                text = self.session.select_value(statement, key, self.style.preparation).await?;
            }
        }
        Ok(text.map_or(Value::Nil, |text| parse_stored(&text)))
    }

    async fn execute_operation(&mut self, operation: &Operation) -> Result<Attempt, S::Error> {
        let (key, value, style) = (operation.key_name(), json(&operation.value), self.style);
        match (&*operation.f, operation.expected_and_new()) {
            ("read", _) if operation.key.is_none() => {
                return self.read_balances().await.map(Attempt::Done);
            }
            ("read" | "get", _) => return self.read(&key).await.map(Attempt::Done),
            ("write", _) => self.write(&key, &operation.value).await?,
            ("append" | "add", _) => self.change(&style.append, &[&key, &value]).await?,
            ("increment", _) => self.change(&style.increment, &[&key, &value]).await?,
            ("cas", Some((expected, new))) => {
                let texts = [&*key, &self.padded(new), &self.padded(expected)];
                if self.change(&style.swap, &texts).await? == 0 {
                    return self.describe_mismatch(&key, expected).await;
                }
                1
            }
            ("txn", _) => {
                let mut steps = operation.steps();
                for step in &mut steps {
                    self.execute_step(step).await?;
                }
                return Ok(Attempt::Done(Value::list(steps.into_iter().map(Value::from))));
            }
            ("transfer", _) => self.transfer(&operation.value).await?,
            (f, _) => {
                return Ok(Attempt::Refused(format!("the SQL client does not support `{f}`")));
            }
        };
        Ok(Attempt::Done(operation.value.clone()))
    }

    /// Returns the outcome of a compare-and-set whose `UPDATE` has matched no row.
    async fn describe_mismatch(
        &mut self,
        key: &str,
        expected: &Value,
    ) -> Result<Attempt, S::Error> {
        let found = self.read(key).await?;
        Ok(match found == *expected {
            false => Attempt::Mismatch { found: Some(found) },
            // The expected value was written between the two statements.
            true => Attempt::Mismatch { found: None },
        })
    }

    async fn execute_step(&mut self, step: &mut Step) -> Result<(), S::Error> {
        let key = step.key.name();
        match &*step.f {
            "r" => step.value = self.read(&key).await?,
            "append" => {
                self.change(&self.style.append, &[&key, &self.padded(&step.value)]).await?;
            }
            _ => drop(self.write(&key, &step.value).await?),
        }
        Ok(())
    }

    async fn write(&mut self, key: &str, value: &Value) -> Result<u64, S::Error> {
        match value {
            Value::Nil => self.delete(key).await,
            value => self.change(&self.style.write, &[key, &self.padded(value)]).await,
        }
    }

    /// Deletes a key. If the row is missing, inserts it first and deletes it again. A `DELETE` that
    /// finds no row would be neither replicated nor checked for conflicts, although the row may be
    /// missing only because the node lags.
    async fn delete(&mut self, key: &str) -> Result<u64, S::Error> {
        let Style { write, delete, .. } = self.style;
        match self.change(delete, &[key]).await? {
            0 => {
                self.change(write, &[key, &json(&Value::Nil)]).await?;
                self.change(delete, &[key]).await
            }
            rows => Ok(rows),
        }
    }

    /// Performs a bank transfer by reading both balances and writing both back, as an application
    /// that validates balances would.
    async fn transfer(&mut self, value: &Value) -> Result<u64, S::Error> {
        let part = |name: &str| field(value, name).cloned().unwrap_or_default();
        let amount = part("amount").as_int().unwrap_or(0);
        let mut balances = Vec::new();
        for (side, change) in [("from", -amount), ("to", amount)] {
            let account = part(side).name();
            let balance = self.read(&account).await?.as_int().unwrap_or(0);
            balances.push((account, balance + change));
        }
        for (account, balance) in &balances {
            self.write(account, &Value::Int(*balance)).await?;
        }
        Ok(1)
    }

    /// Reads the balances of all accounts, one at a time.
    async fn read_balances(&mut self) -> Result<Value, S::Error> {
        let mut balances = Vec::new();
        for account in ACCOUNTS {
            let balance = self.read(account).await?;
            balances.push((account.into(), if balance.is_nil() { Value::Int(0) } else { balance }));
        }
        Ok(Value::map(balances))
    }
}

fn json(value: &Value) -> String {
    serde_json::to_string(value).expect("a value has a JSON form")
}

/// Parses a stored value, restoring the closing bracket of a list.
fn parse_stored(text: &str) -> Value {
    serde_json::from_str(text)
        .or_else(|_| serde_json::from_str(&format!("{text}]")))
        .unwrap_or_else(|_| Value::text(text))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stored_values_are_json_and_lists_may_lack_the_closing_bracket() {
        for (text, value) in [
            ("5", Value::Int(5)),
            ("[5", Value::list([Value::Int(5)])),
            ("[5,6", Value::list([Value::Int(5), Value::Int(6)])),
            ("[5,6]", Value::list([Value::Int(5), Value::Int(6)])),
            ("\"a\"", Value::text("a")),
        ] {
            assert_eq!(parse_stored(text), value, "{text}");
        }
    }

    /// A mock SQL session that records its write statements. Its settings string names the command
    /// that fails and the kind of error.
    struct MockSession(String, Vec<String>);

    impl Session for MockSession {
        type Error = String;

        fn dialect(&self, _: &SqlOptions) -> Dialect {
            use super::dialect::Part::{Begin, Commit, Delete, Upsert};
            let forms =
                [(Begin, "BEGIN"), (Upsert, "INSERT"), (Delete, "DELETE"), (Commit, "COMMIT")];
            let forms = forms.map(|(part, form)| (part, form.to_owned())).into();
            Dialect { forms, values: Default::default(), preparation: Preparation::Cached }
        }

        async fn open(_: SocketAddr, settings: &str) -> Result<Self, String> {
            match settings.strip_prefix("OPEN ") {
                Some(error) => Err(error.into()),
                None => Ok(MockSession(settings.into(), Vec::new())),
            }
        }

        async fn open_url(server: &Server, _: &str) -> Result<Self, String> {
            Self::open(ADDRESS.into(), &server.url).await
        }

        fn is_closed(&self) -> bool {
            false
        }

        async fn command(&mut self, text: &str) -> Result<(), String> {
            self.0.strip_prefix(text).map_or(Ok(()), |kind| Err(kind.trim().into()))
        }

        async fn select_value(
            &mut self,
            _: &str,
            _: &str,
            _: Preparation,
        ) -> Result<Option<String>, String> {
            Ok(None)
        }

        async fn execute_write(
            &mut self,
            statement: &str,
            _: &[&str],
            _: Preparation,
        ) -> Result<u64, String> {
            self.1.push(statement.to_owned());
            self.command(statement).await.map(|()| u64::from(self.0 != "no rows"))
        }

        fn classify_error(error: &String) -> ServerError {
            let (is_definite_abort, is_unavailable) =
                (error.starts_with("listed"), error == "not-ready");
            let (why, message) = (error.clone(), error.clone());
            ServerError { why, codes: Vec::new(), message, is_definite_abort, is_unavailable }
        }

        async fn is_commit_rejection_final(&mut self) -> bool {
            !self.0.ends_with("unconfirmed")
        }
    }

    #[tokio::test]
    async fn a_delete_always_changes_a_row() {
        for (state, expected) in [("a row", "DELETE"), ("no rows", "DELETE INSERT DELETE")] {
            let mut session = MockSession(state.into(), Vec::new());
            let dialect = session.dialect(&SqlOptions::default());
            let style =
                dialect.style(&"read x".parse().unwrap(), false, &mut stress_settings::rng());
            let mut transaction =
                Transaction { session: &mut session, style: &style, padding: Padding::default() };
            transaction.write("x", &Value::Nil).await.unwrap();
            assert_eq!(session.1.join(" "), expected);
        }
    }

    const ADDRESS: ([u8; 4], u16) = ([127, 0, 0, 1], 0);

    async fn write_with(client: &mut SqlClient<MockSession>) -> Attempt {
        client.perform(ADDRESS.into(), &"write x 5".parse().unwrap(), Duration::MAX).await
    }

    #[tokio::test]
    async fn a_failed_connection_shows_the_error_of_the_server() {
        let mut client = SqlClient::new("OPEN no such level", &SqlOptions::default());
        let why = "no connection: no such level".into();
        assert_eq!(write_with(&mut client).await, Attempt::Elsewhere { leader: None, why });
    }

    #[tokio::test]
    async fn each_connection_is_a_new_session() {
        for (failure, expected) in [
            ("none", [1, 1, 1]),
            ("INSERT other", [1, 1, 1]),
            ("OPEN refused", [1, 1, 1]),
            ("BEGIN not-ready", [1, 2, 3]),
            ("COMMIT other", [1, 2, 3]),
        ] {
            let mut client = SqlClient::new(failure, &SqlOptions::default());
            for number in expected {
                assert_eq!(client.session_number(ADDRESS.into()), number, "{failure}");
                write_with(&mut client).await;
            }
        }
    }

    #[tokio::test]
    async fn an_abort_rule_replaces_the_rule_of_the_database_for_commits() {
        let rule = AbortRule(Arc::new(|error| error.message.contains("own")));
        for (failure, expected) in [
            ("COMMIT listed", "Unsure"),
            ("COMMIT own", "Refused"),
            ("COMMIT own unconfirmed", "Refused"),
            ("INSERT other", "Refused"),
        ] {
            let client = SqlClient::new(failure, &SqlOptions::default());
            let attempt = write_with(&mut client.with_abort_rule(Some(rule.clone()))).await;
            assert!(format!("{attempt:?}").starts_with(expected), "{failure}: {attempt:?}");
        }
    }

    #[tokio::test]
    async fn an_error_of_a_write_that_commits_itself_is_classified_like_that_of_a_commit() {
        for (failure, expected) in [
            ("INSERT listed", "Refused"),
            ("INSERT listed unconfirmed", "Unsure"),
            ("INSERT other", "Unsure"),
        ] {
            let (mut session, write) =
                (MockSession(failure.into(), Vec::new()), "write x 5".parse().unwrap());
            let (dialect, mut rng) =
                (session.dialect(&SqlOptions::default()), stress_settings::rng());
            let mut styles = std::iter::repeat_with(|| dialect.style(&write, true, &mut rng));
            let style = styles.by_ref().take(1_000).find(|it| it.begin.is_empty()).unwrap();
            let transaction =
                Transaction { session: &mut session, style: &style, padding: Padding::default() };
            let attempt = transaction.run(&write, &mut TransactionStage::Open, None).await;
            assert!(format!("{attempt:?}").starts_with(expected), "{failure}: {attempt:?}");
        }
    }

    #[tokio::test]
    async fn a_commit_error_is_indeterminate_unless_the_abort_is_confirmed() {
        for (failure, expected) in [
            ("none", "Done"),
            ("BEGIN not-ready", "Elsewhere"),
            ("INSERT other", "Refused"),
            ("COMMIT listed", "Refused"),
            ("COMMIT listed unconfirmed", "Unsure"),
            ("COMMIT not-ready", "Unsure"),
            ("COMMIT other", "Unsure"),
        ] {
            let (mut client, write) = (
                SqlClient::<MockSession>::new(failure, &SqlOptions::default()),
                "write x 5".parse().unwrap(),
            );
            let attempt = client.perform(([127, 0, 0, 1], 0).into(), &write, Duration::MAX).await;
            assert!(format!("{attempt:?}").starts_with(expected), "{failure}: {attempt:?}");
        }
    }
}
