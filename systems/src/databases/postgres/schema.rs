//! The variants of the key-value table: its constraint, indexes, partitions and triggers.

use crate::client::sql::{FILLER_ROWS, names, row};
use crate::settings::binary::CommonSettings;
use crate::settings::stress_settings::Stress;
use crate::settings::varied_settings::{ADAPTER, Chosen, Setting};

pub(super) const CREATE_TABLE: &str =
    "CREATE TABLE IF NOT EXISTS store (k text PRIMARY KEY, v text NOT NULL);";

const REVERSED: &str = "reverse(k) = reverse($1)";
const RANGE: &str =
    "int8range(hashtext(k), hashtext(k), '[]') @> hashtext($1)::int8 AND k || '' = $1";

/// Each kind of secondary index, with its definition and the condition that finds the key `$1` in
/// it. The conditions avoid `k = $1`, for which the planner would use the primary key.
#[rustfmt::skip]
const INDEXES: [(&str, [&str; 2]); 12] = [
    // This index includes a hash of the value, so that every update modifies it.
    ("btree", ["(reverse(k), md5(v))", REVERSED]),
    ("expression", ["(reverse(k) DESC) WITH (fillfactor = 10)", REVERSED]),
    ("unique", ["(reverse(k))", REVERSED]),
    ("partial", ["(reverse(k)) WHERE v <> ''", "reverse(k) = reverse($1) AND v <> ''"]),
    ("covering", ["(k, v) WHERE length(v) < 500", "k = $1"]),
    ("hash", ["USING hash (reverse(k)) WITH (fillfactor = 10)", REVERSED]),
    ("gist", ["USING gist (int8range(hashtext(k), hashtext(k), '[]')) WITH (fillfactor = 10)", RANGE]),
    ("spgist", ["USING spgist (reverse(k))", REVERSED]),
    ("gin", ["USING gin ((ARRAY[k])) WITH (fastupdate = off)", "ARRAY[k] @> ARRAY[$1]"]),
    ("gin-pending", ["USING gin ((ARRAY[k])) WITH (gin_pending_list_limit = 64)", "ARRAY[k] @> ARRAY[$1]"]),
    ("brin", ["USING brin (reverse(k)) WITH (pages_per_range = 1, autosummarize = on)", REVERSED]),
    ("none", ["", "k || '' = $1"]),
];

/// Each way to keep keys unique, other than a primary key, with its constraint.
const KEYS: [(&str, &str); 3] = [
    ("deferred", "UNIQUE (k) DEFERRABLE INITIALLY DEFERRED"),
    ("exclusion", "EXCLUDE USING hash (k WITH =)"),
    // At serializable, the transactions alone keep keys unique, so the constraint is left out.
    ("minimal", "UNIQUE (k) DEFERRABLE"),
];

/// Each kind of table, with its partitioning and the definitions of its two parts.
#[rustfmt::skip]
const TABLES: [(&str, [&str; 3]); 3] = [
    ("hash", ["PARTITION BY HASH ({by})", "PARTITION OF store FOR VALUES WITH (MODULUS 2, REMAINDER 0)",
              "PARTITION OF store FOR VALUES WITH (MODULUS 2, REMAINDER 1)"]),
    ("range", ["PARTITION BY RANGE ({by})", "PARTITION OF store FOR VALUES FROM ('2') TO ('6')", "PARTITION OF store DEFAULT"]),
    ("inherited", ["", "() INHERITS (store)", "() INHERITS (part0)"]),
];

#[rustfmt::skip]
const TRIGGERS: [(&str, &str); 3] = [
    ("before", "CREATE TRIGGER pass BEFORE INSERT OR UPDATE OR DELETE ON {each} FOR EACH ROW EXECUTE PROCEDURE pass()"),
    ("after", "CREATE TRIGGER pass AFTER UPDATE ON store REFERENCING OLD TABLE AS a NEW TABLE AS b EXECUTE PROCEDURE pass()"),
    ("deferred", "CREATE CONSTRAINT TRIGGER pass AFTER INSERT OR UPDATE OR DELETE ON {each} INITIALLY DEFERRED \
                  FOR EACH ROW EXECUTE PROCEDURE pass()"),
];

const TRIGGER_FUNCTION: &str = "CREATE FUNCTION pass() RETURNS trigger LANGUAGE plpgsql \
     AS 'BEGIN IF TG_OP = ''DELETE'' THEN RETURN OLD; END IF; RETURN NEW; END'";

#[rustfmt::skip]
const COLUMNS: [(&str, &str); 4] = [
    ("generated", "ALTER TABLE store ADD extra text GENERATED ALWAYS AS (md5(v)) STORED"),
    ("serial", "ALTER TABLE store ADD extra bigserial"),
    ("foreign-key", "CREATE TABLE owners AS SELECT 1 AS id; ALTER TABLE owners ADD PRIMARY KEY (id); \
                     ALTER TABLE store ADD extra int DEFAULT 1 REFERENCES owners"),
    // An index on the value prevents heap-only updates, so every index gets an entry for each one.
    ("indexed", "CREATE INDEX ON store (md5(v))"),
];

/// The settings of the schema.
pub(super) const SETTINGS: &[Setting] = &[
    Setting::choice("index", &names(&INDEXES)).section(ADAPTER).since(10, 0),
    Setting::choice("key", &names(&KEYS)).section(ADAPTER).since(10, 0),
    Setting::choice("table", &names(&TABLES)).section(ADAPTER).since(12, 0),
    Setting::choice("trigger", &names(&TRIGGERS)).section(ADAPTER).since(11, 0),
    Setting::choice("column", &names(&COLUMNS)).section(ADAPTER).since(12, 0),
    Setting::choice("storage", &["external", "main"]).section(ADAPTER),
    Setting::range("fillfactor", 10, 100, "").section(ADAPTER),
    Setting::range(FILLER_ROWS, 1, 5_000, "").section(ADAPTER),
];

/// The schema that a store's settings select.
pub(super) struct Schema<'a> {
    chosen: &'a Chosen,
    index: Option<&'a str>,
    /// Whether no constraint keeps keys unique.
    is_keyless: bool,
}

impl<'a> Schema<'a> {
    /// Returns the schema for clients at the isolation `level`.
    pub(super) fn new(common: &'a CommonSettings, level: &str) -> Self {
        let (chosen, is_varied) = (&common.chosen, common.has_stress(Stress::Statements));
        let index = chosen.value("index").or(is_varied.then_some("btree"));
        let is_keyless = chosen.value("key") == Some("minimal") && level == super::SERIALIZABLE;
        Schema { chosen, index, is_keyless }
    }

    pub(super) fn has_primary_key(&self) -> bool {
        !self.chosen.has("key")
    }

    pub(super) fn is_partitioned(&self) -> bool {
        row(&TABLES, self.chosen.value("table")).is_some_and(|it| !it[0].is_empty())
    }

    /// Returns the condition that finds the row of the key `$1`.
    pub(super) fn condition(&self) -> &'static str {
        row(&INDEXES, self.index).map_or("k = $1", |it| it[1])
    }

    /// Returns the statement that creates the index `by_key`, if the schema has one.
    pub(super) fn create_index(&self, mode: &str) -> Option<String> {
        let [definition, _] = row(&INDEXES, self.index).filter(|it| !it[0].is_empty())?;
        // A unique index of a partitioned table cannot be on an expression.
        let is_unique = self.index == Some("unique") && !self.is_partitioned();
        let unique = if is_unique { "UNIQUE " } else { "" };
        Some(format!("CREATE {unique}INDEX {mode}by_key ON store {definition}"))
    }

    /// Returns the statements that replace the table, for a server of the version `major`.
    pub(super) fn statements(&self, major: u32) -> Vec<String> {
        let value = |name| self.chosen.value(name);
        let table = row(&TABLES, value("table"));
        let primary = if self.has_primary_key() { " PRIMARY KEY" } else { "" };
        // A keyless table is partitioned by value, so that updates move rows between partitions.
        let by = if self.is_keyless { "v" } else { "k" };
        let partitioning = table.map_or("", |it| it[0]).replace("{by}", by);
        let mut all = vec![
            "DROP SCHEMA public CASCADE; CREATE SCHEMA public".to_owned(),
            format!("CREATE TABLE store (k text{primary}, v text NOT NULL) {partitioning}"),
        ];
        let parts = table.iter().flat_map(|it| it[1..].iter().enumerate());
        all.extend(parts.map(|(number, part)| format!("CREATE TABLE part{number} {part}")));
        let key = row(&KEYS, value("key")).filter(|_| !self.is_keyless);
        let changes = [
            key.map(|it| format!("ADD {it}")),
            value("storage").map(|it| format!("ALTER v SET STORAGE {it}")),
            value("fillfactor").map(|it| format!("SET (fillfactor = {it})")),
        ];
        all.extend(changes.iter().flatten().map(|it| format!("ALTER TABLE {{each}} {it}")));
        all.extend(row(&COLUMNS, value("column")).map(String::from));
        // The rows come before the trigger, whose deferred events would prevent creating the index.
        all.extend(value(FILLER_ROWS).map(|count| insert_filler(&format!("1, {count}"))));
        let trigger = row(&TRIGGERS, value("trigger"));
        all.extend(trigger.into_iter().flat_map(|it| [TRIGGER_FUNCTION, it]).map(String::from));
        all.extend(self.create_index(""));
        if self.index.is_some() && !self.chosen.has("enable_seqscan") {
            // The planner would prefer sequential scans for such a small table.
            all.push("ALTER DATABASE postgres SET enable_seqscan = off".into());
        }
        if major >= 11 && (self.index.is_some() || self.chosen.settings().next().is_some()) {
            // The high cost of a disabled plan would make the server optimise each query for seconds.
            let jit = ["jit_above_cost", "jit_inline_above_cost", "jit_optimize_above_cost"];
            let unset = jit.into_iter().filter(|it| !self.chosen.has(it));
            all.extend(unset.map(|name| format!("ALTER DATABASE postgres SET {name} = -1")));
        }
        let leaves = if self.is_partitioned() { &["part0", "part1"][..] } else { &["store"] };
        let for_each = |statement: &String| {
            let leaves = if statement.contains("{each}") { leaves } else { &leaves[..1] };
            leaves.iter().map(|leaf| statement.replace("{each}", leaf)).collect::<Vec<_>>()
        };
        all.iter().flat_map(for_each).collect()
    }
}

/// Returns the statement that inserts a row that no workload uses for each number of `series`, such
/// as `1, 9`. Their keys lie between the workloads' keys in every index.
pub(super) fn insert_filler(series: &str) -> String {
    format!("INSERT INTO store SELECT i || '~' || i, i FROM generate_series({series}) i")
}
