//! The forms of MariaDB's statements. Each keeps the promise of the isolation level.

use crate::client::sql::SqlOptions;
use crate::client::sql::dialect::Part::{
    self, Begin, BeginReadOnly, Commit, Delete, LockingRead, Overwrite, Prelude, Read, Swap, Upsert,
};
use crate::client::sql::dialect::{Dialect, Preparation};

/// `{indexed}` is the table with a hint to use the schema's index. Locking reads use the primary
/// key: without gap locks, a read that waits in an index of the values can miss a changed entry.
#[rustfmt::skip]
const FORMS: &[(Part, &str)] = &[
    (Begin, "BEGIN"),
    (Begin, "START TRANSACTION WITH CONSISTENT SNAPSHOT"),
    (BeginReadOnly, "START TRANSACTION READ ONLY"),
    (BeginReadOnly, "START TRANSACTION WITH CONSISTENT SNAPSHOT, READ ONLY"),
    (Prelude, ""),
    (Read, "SELECT v FROM {indexed} WHERE k = $1"),
    (Read, "SELECT v FROM {table} WHERE k = $1"),
    (Read, "SELECT v FROM {table} IGNORE INDEX (PRIMARY) WHERE k = $1"),
    (Read, "SELECT v FROM {table} WHERE k IN ($1, CONCAT($1, '!')) ORDER BY k DESC"),
    (Read, "SELECT v FROM (SELECT k, v FROM {table} WHERE k >= $1 ORDER BY k LIMIT 1) s WHERE k = $1"),
    (Read, "SELECT v FROM {table} WHERE k IN (SELECT k FROM {indexed} WHERE k = $1)"),
    (Read, "WITH found AS (SELECT MAX(v) AS v FROM {table} WHERE k = $1 GROUP BY k) SELECT v FROM found UNION SELECT v FROM found"),
    (LockingRead, "SELECT v FROM {table} FORCE INDEX (PRIMARY) WHERE k = $1 FOR UPDATE"),
    (LockingRead, "SELECT v FROM {table} FORCE INDEX (PRIMARY) WHERE k = $1 LOCK IN SHARE MODE"),
    (Upsert, "INSERT INTO {table} VALUES ($1, {first}) ON DUPLICATE KEY UPDATE v = {next}"),
    (Upsert, "INSERT INTO {table} SELECT $1, {first} ON DUPLICATE KEY UPDATE v = {next}"),
    (Overwrite, "REPLACE INTO {table} VALUES ($1, {first})"),
    (Overwrite, "DELETE FROM {table} WHERE k = $1; INSERT INTO {table} VALUES ($1, {first})"),
    (Delete, "DELETE FROM {table} WHERE k = $1"),
    (Delete, "DELETE FROM {table} WHERE k BETWEEN $1 AND $1 ORDER BY k LIMIT 1"),
    (Swap, "UPDATE {indexed} SET v = $2 WHERE k = $1 AND v = $3"),
    (Swap, "UPDATE {table} JOIN (SELECT 1) s SET v = $2 WHERE k = $1 AND v = $3"),
    (Commit, "COMMIT"),
];

const VALUES: [[&str; 2]; 3] = [
    ["$2", "VALUES(v)"],
    ["CONCAT('[', $2)", "CONCAT(v, ',', $2)"],
    ["$2", "CAST(v AS SIGNED) + CAST($2 AS SIGNED)"],
];

/// Returns the forms for the schema that `options` select. Each transaction asks for the
/// `requested_level` of isolation, if there is one.
pub(super) fn dialect(options: &SqlOptions, requested_level: Option<&str>) -> Dialect {
    let indexed = match super::schema::index(&options.common) {
        Some(_) => "{table} FORCE INDEX (by_key)",
        None => "{table}",
    };
    let fill = |form: &str| form.replace("{indexed}", indexed).replace("{table}", "rashomon.store");
    let complete = |&(part, form): &(Part, &str)| match (part, requested_level) {
        (Begin | BeginReadOnly, Some(level)) => {
            (part, format!("SET TRANSACTION ISOLATION LEVEL {level}; {form}"))
        }
        _ => (part, fill(form)),
    };
    Dialect {
        forms: FORMS.iter().map(complete).collect(),
        values: VALUES.map(|pair| pair.map(String::from)),
        preparation: Preparation::Cached,
    }
}
