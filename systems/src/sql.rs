//! Runs operations as SQL transactions, and classifies their outcomes.
//!
//! The steps of a transaction are sent one at a time, as an interactive application would send
//! them, so that transactions really overlap. Values are stored as JSON in the key-value table
//! `store`. A list is stored without its closing bracket, so that an append is a string
//! concatenation.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use rashomon_checker::consistency::MISMATCH;
use rashomon_checker::history::Value;
use rashomon_harness::operation::{Operation, Step, field};
use rashomon_harness::retry::Attempt;
use rashomon_harness::system::{SessionId, transcript};
use rashomon_harness::workload::bank::ACCOUNTS;

use crate::api::{NO_CONNECTION, SessionKind, TIMEOUT};
use crate::pending_connections::PendingConnections;
use crate::program::CommonSettings;
use crate::stress::{self, Stress};

/// The mean number of transactions on one connection with `connections=short`.
const MEAN_TRANSACTIONS_PER_CONNECTION: u32 = 8;

/// The way in which statements are prepared.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StatementPreparation {
    /// The statement is sent together with its parameters.
    Unprepared,
    /// The statement is prepared once per connection.
    Cached,
    /// The statement is prepared and closed within each transaction.
    Fresh,
}

/// The SQL dialect and preparation mode of a transaction's statements.
#[derive(Clone, Copy, Debug)]
pub(crate) struct StatementStyle {
    pub(crate) dialect: &'static SqlDialect,
    pub(crate) preparation: StatementPreparation,
}

impl StatementStyle {
    /// Returns a random one of `dialects` with a random preparation mode.
    pub(crate) fn random(dialects: &[&'static SqlDialect], rng: &mut ChaCha8Rng) -> Self {
        let preparations = [
            StatementPreparation::Unprepared,
            StatementPreparation::Cached,
            StatementPreparation::Fresh,
        ];
        StatementStyle {
            dialect: dialects[rng.random_range(0..dialects.len())],
            preparation: preparations[rng.random_range(0..preparations.len())],
        }
    }

    /// Records that `statement` is sent in this style, with the parameters `texts`.
    pub(crate) fn note(self, statement: &str, texts: &[&str]) {
        let preparation = match self.preparation {
            StatementPreparation::Unprepared => "not prepared",
            StatementPreparation::Cached => "prepared once per connection",
            StatementPreparation::Fresh => "prepared for this execution",
        };
        transcript::note(format_args!("{statement};  -- '{}'; {preparation}", texts.join("', '")));
    }
}

/// The SQL statements that implement the key-value operations in one database's dialect.
#[derive(Debug)]
pub(crate) struct SqlDialect {
    /// Selects a value. Parameter: key.
    pub(crate) read: &'static str,
    /// Inserts or updates a value. Parameters: key, value.
    pub(crate) write: &'static str,
    /// Deletes a row. Parameter: key.
    pub(crate) delete: &'static str,
    /// Appends to a list. Parameters: key, element.
    pub(crate) append: &'static str,
    /// Adds to a number. Parameters: key, amount.
    pub(crate) increment: &'static str,
    /// Performs a compare-and-set. Parameters: new value, key, expected value.
    pub(crate) swap: &'static str,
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
    /// The database's default SQL statements.
    const DIALECT: SqlDialect;

    /// Connects to a server that accepts writes.
    fn open(
        address: SocketAddr,
        settings: &str,
    ) -> impl Future<Output = Result<Self, Self::Error>> + Send;

    /// Returns the SQL statements that the current transaction uses.
    fn dialect(&self) -> &'static SqlDialect {
        &Self::DIALECT
    }

    /// Chooses a random SQL dialect and preparation mode for the next transaction.
    fn randomise_statement_style(&mut self, _rng: &mut ChaCha8Rng) {}

    /// Whether the connection is closed.
    fn is_closed(&self) -> bool;

    /// Executes `BEGIN`, `COMMIT` or `ROLLBACK`.
    fn command(&mut self, text: &str) -> impl Future<Output = Result<(), Self::Error>> + Send;

    /// Runs a query for `key`, and returns the stored text, if any.
    fn select_value(
        &mut self,
        statement: &'static str,
        key: &str,
    ) -> impl Future<Output = Result<Option<String>, Self::Error>> + Send;

    /// Executes a write with the parameters `texts`, and returns the number of matched rows.
    fn execute_write(
        &mut self,
        statement: &'static str,
        texts: &[&str],
    ) -> impl Future<Output = Result<u64, Self::Error>> + Send;

    /// Classifies a driver error.
    fn classify_error(error: &Self::Error) -> ServerError;

    /// Returns whether the commit that the server has just rejected can never take effect. Called
    /// only if [`ServerError::is_definite_abort`] is set.
    fn is_commit_rejection_final(&mut self) -> impl Future<Output = bool> + Send {
        async { true }
    }
}

/// Packs an isolation `level` and a database `url` into the `settings` argument of
/// [`Session::open`].
pub(crate) fn pack_level_and_url(url: &str, level: &str) -> String {
    format!("{level}\n{url}")
}

/// Unpacks the isolation level and the URL from a string that [`pack_level_and_url`] made.
pub(crate) fn unpack_level_and_url(settings: &str) -> Option<(&str, &str)> {
    settings.split_once('\n')
}

/// The state of the current transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum TransactionStage {
    /// No transaction is open.
    Idle,
    /// The transaction's statements are being sent. They have no effect without a commit.
    Open,
    /// `COMMIT` or `ROLLBACK` was sent.
    Committing,
}

/// A client's connection to a SQL server, which is reopened on demand.
#[derive(Debug)]
pub(crate) struct SqlClient<S> {
    settings: String,
    /// The open session and its server's address.
    session: Option<(SocketAddr, S)>,
    /// Number of sessions opened so far.
    opened: u64,
    connecting: PendingConnections<Result<S, String>>,
    /// The error of the last connection attempt, if that failed.
    connection_error: Option<String>,
    abort_rule: Option<AbortRule>,
    stage: TransactionStage,
    varies_statements: bool,
    reconnects: bool,
    rng: ChaCha8Rng,
}

impl<S: Session> SqlClient<S> {
    /// Creates a client that will connect with `settings`.
    pub(crate) fn new(settings: impl Into<String>, common: &CommonSettings) -> Self {
        SqlClient {
            settings: settings.into(),
            session: None,
            opened: 0,
            connecting: PendingConnections::default(),
            connection_error: None,
            abort_rule: None,
            stage: TransactionStage::Idle,
            varies_statements: common.has_stress(Stress::Statements),
            reconnects: common.has_stress(Stress::Connections),
            rng: stress::rng(),
        }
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
        let settings = self.settings.clone();
        let open = async move {
            S::open(address, &settings).await.map_err(|error| S::classify_error(&error).why)
        };
        match self.connecting.wait(address, timeout, open).await {
            Some(Ok(session)) => {
                (self.opened, self.connection_error) = (self.opened + 1, None);
                return Ok(session);
            }
            Some(Err(why)) => self.connection_error = Some(why),
            None => {}
        }
        let reason = self.connection_error.as_ref().map(|why| format!(": {why}"));
        Err(NO_CONNECTION.to_owned() + &reason.unwrap_or_default())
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
        if self.varies_statements {
            session.randomise_statement_style(&mut self.rng);
        }
        transcript::note(format_args!("-- at {address}"));
        self.stage = TransactionStage::Open;
        let transaction =
            transact(&mut session, operation, &mut self.stage, self.abort_rule.as_ref());
        let attempt = match tokio::time::timeout(timeout, transaction).await {
            Ok(attempt) => attempt,
            // A timeout is indeterminate only during the commit. Before that, the operation fails:
            // the connection is dropped below, which makes the server roll back the transaction.
            Err(_) if self.stage == TransactionStage::Committing => Attempt::Unsure(TIMEOUT.into()),
            Err(_) => Attempt::Refused("timeout before the commit".into()),
        };
        let should_close =
            self.reconnects && self.rng.random_ratio(1, MEAN_TRANSACTIONS_PER_CONNECTION);
        // A connection with an unfinished transaction cannot be reused.
        self.session = Some((address, session))
            .filter(|_| self.stage == TransactionStage::Idle && !should_close);
        attempt
    }
}

/// Runs `operation` in a transaction, and classifies the outcome.
async fn transact<S: Session>(
    session: &mut S,
    operation: &Operation,
    stage: &mut TransactionStage,
    abort_rule: Option<&AbortRule>,
) -> Attempt {
    let result = async {
        session.command("BEGIN").await?;
        let attempt = execute_operation(session, operation).await?;
        let end = if matches!(attempt, Attempt::Done(_)) { "COMMIT" } else { "ROLLBACK" };
        *stage = TransactionStage::Committing;
        session.command(end).await?;
        Ok::<_, S::Error>(attempt)
    };
    let error = match result.await {
        Ok(attempt) => {
            *stage = TransactionStage::Idle;
            return attempt;
        }
        Err(error) => S::classify_error(&error),
    };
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

async fn execute_operation<S: Session>(
    session: &mut S,
    operation: &Operation,
) -> Result<Attempt, S::Error> {
    let key = operation.key_name();
    let value = json(&operation.value);
    match (&*operation.f, operation.expected_and_new()) {
        ("read", _) if operation.key.is_none() => {
            return read_balances(session).await.map(Attempt::Done);
        }
        ("read" | "get", _) => return read(session, &key).await.map(Attempt::Done),
        ("write", _) => write(session, &key, &operation.value).await?,
        ("append" | "add", _) => {
            session.execute_write(session.dialect().append, &[&key, &value]).await?
        }
        ("increment", _) => {
            session.execute_write(session.dialect().increment, &[&key, &value]).await?
        }
        ("cas", Some((expected, new))) => {
            let texts = [json(new), key.clone(), json(expected)];
            if session
                .execute_write(session.dialect().swap, &texts.each_ref().map(|it| &**it))
                .await?
                == 0
            {
                let found = read(session, &key).await?;
                return Ok(Attempt::Refused(format!("{MISMATCH}{found}")));
            }
            1
        }
        ("txn", _) => {
            let mut steps = operation.steps();
            for step in &mut steps {
                execute_step(session, step).await?;
            }
            return Ok(Attempt::Done(Value::list(steps.into_iter().map(Value::from))));
        }
        ("transfer", _) => transfer(session, &operation.value).await?,
        (f, _) => return Ok(Attempt::Refused(format!("the SQL client does not support `{f}`"))),
    };
    Ok(Attempt::Done(operation.value.clone()))
}

async fn execute_step<S: Session>(session: &mut S, step: &mut Step) -> Result<(), S::Error> {
    let key = step.key.name();
    match &*step.f {
        "r" => step.value = read(session, &key).await?,
        "append" => {
            session.execute_write(session.dialect().append, &[&key, &json(&step.value)]).await?;
        }
        _ => drop(write(session, &key, &step.value).await?),
    }
    Ok(())
}

async fn read<S: Session>(session: &mut S, key: &str) -> Result<Value, S::Error> {
    Ok(session
        .select_value(session.dialect().read, key)
        .await?
        .map_or(Value::Nil, |text| parse_stored(&text)))
}

async fn write<S: Session>(session: &mut S, key: &str, value: &Value) -> Result<u64, S::Error> {
    match value {
        Value::Nil => delete(session, key).await,
        value => session.execute_write(session.dialect().write, &[key, &json(value)]).await,
    }
}

/// Deletes a key. If the row is missing, inserts it first and deletes it again. A `DELETE` that
/// finds no row would be neither replicated nor checked for conflicts, although the row may be
/// missing only because the node lags.
async fn delete<S: Session>(session: &mut S, key: &str) -> Result<u64, S::Error> {
    let SqlDialect { write, delete, .. } = session.dialect();
    match session.execute_write(delete, &[key]).await? {
        0 => {
            session.execute_write(write, &[key, &json(&Value::Nil)]).await?;
            session.execute_write(delete, &[key]).await
        }
        rows => Ok(rows),
    }
}

/// Performs a bank transfer by reading both balances and writing both back, as an application that
/// validates balances would.
async fn transfer<S: Session>(session: &mut S, value: &Value) -> Result<u64, S::Error> {
    let part = |name: &str| field(value, name).cloned().unwrap_or_default();
    let amount = part("amount").as_int().unwrap_or(0);
    let mut balances = Vec::new();
    for (side, change) in [("from", -amount), ("to", amount)] {
        let account = part(side).name();
        let balance = read(session, &account).await?.as_int().unwrap_or(0);
        balances.push((account, balance + change));
    }
    for (account, balance) in &balances {
        write(session, account, &Value::Int(*balance)).await?;
    }
    Ok(1)
}

/// Reads the balances of all accounts, one at a time.
async fn read_balances<S: Session>(session: &mut S) -> Result<Value, S::Error> {
    let mut balances = Vec::new();
    for account in ACCOUNTS {
        let balance = read(session, account).await?;
        balances.push((account.into(), if balance.is_nil() { Value::Int(0) } else { balance }));
    }
    Ok(Value::map(balances))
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
    struct MockSession(String, Vec<&'static str>);

    impl Session for MockSession {
        type Error = String;
        const DIALECT: SqlDialect = SqlDialect {
            read: "",
            write: "INSERT",
            delete: "DELETE",
            append: "",
            increment: "",
            swap: "",
        };

        async fn open(_: SocketAddr, settings: &str) -> Result<Self, String> {
            match settings.strip_prefix("OPEN ") {
                Some(error) => Err(error.into()),
                None => Ok(MockSession(settings.into(), Vec::new())),
            }
        }

        fn is_closed(&self) -> bool {
            false
        }

        async fn command(&mut self, text: &str) -> Result<(), String> {
            self.0.strip_prefix(text).map_or(Ok(()), |kind| Err(kind.trim().into()))
        }

        async fn select_value(
            &mut self,
            _: &'static str,
            _: &str,
        ) -> Result<Option<String>, String> {
            Ok(None)
        }

        async fn execute_write(
            &mut self,
            statement: &'static str,
            _: &[&str],
        ) -> Result<u64, String> {
            self.1.push(statement);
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
            write(&mut session, "x", &Value::Nil).await.unwrap();
            assert_eq!(session.1.join(" "), expected);
        }
    }

    const ADDRESS: ([u8; 4], u16) = ([127, 0, 0, 1], 0);

    async fn write_with(client: &mut SqlClient<MockSession>) -> Attempt {
        client.perform(ADDRESS.into(), &"write x 5".parse().unwrap(), Duration::MAX).await
    }

    #[tokio::test]
    async fn a_failed_connection_shows_the_error_of_the_server() {
        let mut client = SqlClient::new("OPEN no such level", &CommonSettings::default());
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
            let mut client = SqlClient::new(failure, &CommonSettings::default());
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
            let client = SqlClient::new(failure, &CommonSettings::default());
            let attempt = write_with(&mut client.with_abort_rule(Some(rule.clone()))).await;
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
                SqlClient::<MockSession>::new(failure, &CommonSettings::default()),
                "write x 5".parse().unwrap(),
            );
            let attempt = client.perform(([127, 0, 0, 1], 0).into(), &write, Duration::MAX).await;
            assert!(format!("{attempt:?}").starts_with(expected), "{failure}: {attempt:?}");
        }
    }
}
