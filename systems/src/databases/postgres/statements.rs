//! The forms of PostgreSQL's statements. Each keeps the promise of the isolation level.

use super::schema::Schema;
use crate::client::sql::dialect::Part::{
    self, Begin, BeginReadOnly, Commit, Delete, LockingRead, Prelude, Read, Swap, Upsert,
};
use crate::client::sql::dialect::{Dialect, Preparation};
use crate::client::sql::{SqlOptions, TWO_PHASE};

/// `{match}` finds the row of the key `$1` through the schema's index.
#[rustfmt::skip]
const FORMS: &[(Part, &str)] = &[
    (Begin, "BEGIN"),
    (BeginReadOnly, "BEGIN READ ONLY"),
    (BeginReadOnly, "BEGIN READ ONLY DEFERRABLE"),
    (Prelude, ""),
    (Prelude, "SELECT txid_current()"),
    (Prelude, "SET CONSTRAINTS ALL IMMEDIATE"),
    (Prelude, "LOCK store IN ROW EXCLUSIVE MODE"),
    (Prelude, "SET LOCAL enable_bitmapscan = off"),
    (Prelude, "SET LOCAL enable_indexscan = off"),
    (Prelude, "SET LOCAL enable_indexscan = off; SET LOCAL enable_bitmapscan = off; SET LOCAL enable_seqscan = on"),
    (Prelude, "SET LOCAL enable_nestloop = off"),
    (Prelude, "SET LOCAL enable_nestloop = off; SET LOCAL enable_hashjoin = off"),
    (Prelude, "SET LOCAL plan_cache_mode = force_generic_plan"),
    (Prelude, "SET LOCAL {force_parallel} = on; SET LOCAL parallel_setup_cost = 0; SET LOCAL parallel_tuple_cost = 0; \
               SET LOCAL min_parallel_table_scan_size = 0; SET LOCAL min_parallel_index_scan_size = 0"),
    (Read, "SELECT v FROM store WHERE {match}"),
    (Read, "SELECT v FROM store WHERE k = $1"),
    (Read, "SELECT v FROM store WHERE k = ANY (ARRAY[$1, $1 || '?'])"),
    (Read, "SELECT v FROM store WHERE {match} OR k = $1 || '?'"),
    (Read, "SELECT v FROM (SELECT k, v FROM store WHERE k >= $1 ORDER BY k LIMIT 1) s WHERE k = $1"),
    (Read, "SELECT v FROM (SELECT k, v FROM store WHERE k <= $1 ORDER BY k DESC LIMIT 1) s WHERE k = $1"),
    (Read, "SELECT v FROM store JOIN unnest(ARRAY[$1]) wanted ON k = wanted"),
    (Read, "SELECT v FROM (SELECT k FROM store WHERE {match}) s JOIN store USING (k)"),
    (Read, "SELECT v FROM store WHERE ctid = ANY (ARRAY(SELECT ctid FROM store WHERE {match})) AND k || '' = $1"),
    (Read, "WITH found AS (SELECT max(v) FROM store WHERE {match} GROUP BY k) TABLE found UNION TABLE found"),
    (Read, "DECLARE c SCROLL CURSOR FOR SELECT v FROM store WHERE {match}; MOVE ALL IN c; FETCH BACKWARD ALL FROM c; CLOSE c"),
    // The covering index holds only short values, so a long one needs a second lookup.
    (Read, "SELECT v FROM (SELECT coalesce((SELECT v FROM store WHERE k = $1 AND length(v) < 500), \
            (SELECT v FROM store WHERE k = $1)) AS v OFFSET 0) s WHERE v IS NOT NULL"),
    (LockingRead, "SELECT v FROM store WHERE {match} FOR UPDATE"),
    (LockingRead, "SELECT v FROM store WHERE {match} FOR NO KEY UPDATE"),
    (LockingRead, "SELECT v FROM store WHERE {match} FOR SHARE"),
    (LockingRead, "SELECT v FROM store WHERE {match} FOR KEY SHARE"),
    (LockingRead, "UPDATE store SET v = v WHERE {match} RETURNING v"),
    (Upsert, "INSERT INTO store VALUES ($1, {first}) ON CONFLICT (k) DO UPDATE SET v = {next}"),
    (Upsert, "INSERT INTO store SELECT $1, {first} ON CONFLICT (k) DO UPDATE SET k = excluded.k, v = {next} RETURNING k"),
    // With the other forms, one of two transactions that insert the same key fails.
    (Upsert, "WITH changed AS (UPDATE store SET v = {next} WHERE {match} RETURNING k) \
              INSERT INTO store SELECT $1, {first} WHERE NOT EXISTS (TABLE changed)"),
    (Upsert, "WITH replaced AS (DELETE FROM store WHERE {match} RETURNING v) \
              INSERT INTO store SELECT $1, coalesce((SELECT {next} FROM replaced store), {first})"),
    (Upsert, "MERGE INTO store USING (SELECT $1 AS key) s ON k = s.key \
              WHEN MATCHED THEN UPDATE SET v = {next} WHEN NOT MATCHED THEN INSERT VALUES ($1, {first})"),
    (Upsert, "MERGE INTO store USING unnest(ARRAY[$1]) wanted ON {match} \
              WHEN MATCHED THEN UPDATE SET v = {next} WHEN NOT MATCHED THEN INSERT VALUES (wanted, {first})"),
    (Delete, "DELETE FROM store WHERE {match}"),
    (Delete, "DELETE FROM store USING unnest(ARRAY[$1]) wanted WHERE k = wanted RETURNING k"),
    (Delete, "MERGE INTO store USING (SELECT $1 AS key) s ON k = s.key WHEN MATCHED THEN DELETE"),
    (Swap, "UPDATE store SET v = $2 WHERE {match} AND v = $3"),
    (Swap, "UPDATE store SET v = $2 WHERE k IN (SELECT k FROM store WHERE {match} FOR UPDATE) AND v = $3"),
    (Swap, "WITH changed AS (UPDATE store SET v = $2 WHERE k = $1 AND v = $3 RETURNING k) TABLE changed"),
    (Swap, "MERGE INTO store USING (SELECT $1 AS key) s ON k = s.key WHEN MATCHED AND v = $3 THEN UPDATE SET v = $2"),
    (Commit, "COMMIT"),
    (Commit, "PREPARE TRANSACTION '{id}'; COMMIT PREPARED '{id}'"),
];

const VALUES: [[&str; 2]; 3] = [
    ["$2", "$2"],
    ["'[' || $2", "store.v || ',' || $2"],
    ["$2", "(store.v::bigint + $2::bigint)::text"],
];

/// Returns the forms that a server of the version `major` supports at the isolation `level`.
pub(super) fn dialect(options: &SqlOptions, level: &str, major: u32) -> Dialect {
    let schema = Schema::new(&options.common, level);
    // Forms with each of these words are used only if the condition holds.
    let requirements = [
        ("MERGE", major >= 15),
        ("plan_cache_mode", major >= 12),
        ("parallel", major >= 10),
        ("ON CONFLICT", schema.has_primary_key()),
        // At read committed, a statement that waits for a deleted row misses its replacement.
        ("replaced", level != "read-committed"),
        ("PREPARE", options.common.chosen.has(TWO_PHASE)),
    ];
    let is_usable = |form: &str| requirements.iter().all(|(word, ok)| *ok || !form.contains(word));
    let force_parallel = if major < 16 { "force_parallel_mode" } else { "debug_parallel_query" };
    let fill = |form: &str| {
        form.replace("{match}", schema.condition()).replace("{force_parallel}", force_parallel)
    };
    Dialect {
        forms: FORMS.iter().filter(|it| is_usable(it.1)).map(|it| (it.0, fill(it.1))).collect(),
        values: VALUES.map(|pair| pair.map(String::from)),
        preparation: Preparation::Unprepared,
    }
}

/// Returns the forms for a user's database. They name the isolation `level` and the table's schema.
pub(super) fn stateless_dialect(level: &str, major: u32) -> Dialect {
    let mut dialect = dialect(&SqlOptions::default(), "", major);
    for (part, form) in &mut dialect.forms {
        *form = match part {
            Begin | BeginReadOnly => format!("{form} ISOLATION LEVEL {level}"),
            _ => form.replace(" store ", " rashomon.store "),
        };
    }
    dialect
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use rand::SeedableRng;
    use rand_chacha::ChaCha8Rng;

    use super::*;
    use crate::client::sql::dialect::Style;

    fn styles(settings: &str, level: &str, major: u32, is_varied: bool) -> Vec<Style> {
        let common =
            format!("postgres:{settings}").parse::<super::super::Postgres>().unwrap().common;
        let dialect = dialect(&SqlOptions { common, ..SqlOptions::default() }, level, major);
        let (read, mut rng) = ("read x".parse().unwrap(), ChaCha8Rng::seed_from_u64(1));
        (0..1_000).map(|_| dialect.style(&read, is_varied, &mut rng)).collect()
    }

    #[test]
    fn a_transaction_in_a_database_of_the_user_needs_no_state_of_its_session() {
        let (write, mut rng) = ("write x 1".parse().unwrap(), ChaCha8Rng::seed_from_u64(1));
        let style = stateless_dialect("SERIALIZABLE", 15).style(&write, false, &mut rng);
        let [begin, requests @ .., _] = forms(&style);
        assert_eq!(begin, "BEGIN ISOLATION LEVEL SERIALIZABLE; ");
        assert!(requests.iter().all(|form| form.contains(" rashomon.store ")), "{requests:?}");
        assert_eq!(style.preparation, Preparation::Unprepared);
    }

    fn forms(style: &Style) -> [&str; 8] {
        let Style { begin, read, write, append, increment, delete, swap, commit, .. } = style;
        [begin, read, write, append, increment, delete, swap, commit]
    }

    #[test]
    fn every_form_is_chosen_and_has_no_placeholder_left() {
        let styles = styles("two_phase=varied", "serializable", 18, true);
        let chosen: BTreeSet<_> = styles.iter().flat_map(forms).collect();
        assert!(chosen.iter().all(|form| !form.contains('{')));
        for (_, form) in FORMS {
            let literals: Vec<_> = form.split(['{', '}']).step_by(2).collect();
            assert!(
                chosen.iter().any(|it| literals.iter().all(|part| it.contains(part))),
                "{form}"
            );
        }
        for style in styles.iter().filter(|it| it.begin.contains("READ ONLY")) {
            assert!(!style.read.contains("UPDATE") && !style.read.contains("SHARE"), "{style:?}");
        }
    }

    #[test]
    fn forms_are_left_out_where_they_would_fail_or_weaken_the_level() {
        for (settings, level, major, is_varied, absent) in [
            ("", "read-committed", 18, true, "(DELETE"),
            ("", "serializable", 14, true, "MERGE"),
            ("", "serializable", 18, true, "PREPARE"),
            ("key=deferred", "serializable", 18, true, "ON CONFLICT"),
            ("", "serializable", 18, false, "SAVEPOINT"),
            ("", "serializable", 18, false, "WITH"),
        ] {
            let styles = styles(settings, level, major, is_varied);
            assert!(styles.iter().flat_map(forms).all(|it| !it.contains(absent)), "{absent}");
        }
    }
}
