//! The variants of the key-value table: its indexes, row format, partitions and triggers. Further
//! columns are invisible, so that the clients' statements need not name them.

use crate::client::sql::dialect;
use crate::client::sql::{FILLER_ROWS, names, row};
use crate::settings::binary::CommonSettings;
use crate::settings::stress_settings::Stress;
use crate::settings::varied_settings::{ADAPTER, Setting};

/// The statement that creates the key-value table. It uses a binary collation, so that `cas`
/// matches only the exact value.
pub(super) const CREATE_TABLE: &str = "CREATE TABLE IF NOT EXISTS rashomon.store (k VARCHAR(255) PRIMARY KEY, v LONGTEXT NOT NULL) \
     ENGINE=InnoDB CHARACTER SET utf8mb4 COLLATE utf8mb4_bin";

/// The definitions of the secondary index. If it includes the value, every update modifies it.
const INDEXES: [(&str, &str); 4] = [
    ("btree", "INDEX by_key (k, v(64))"),
    ("descending", "INDEX by_key (k DESC)"),
    ("prefix", "INDEX by_key (k(1))"),
    ("unique", "UNIQUE INDEX by_key (k, v(64))"),
];

/// The kinds of table, which exclude each other. The old row formats allow only short keys.
#[rustfmt::skip]
const TABLES: [(&str, &str); 8] = [
    ("hash", "{alter} PARTITION BY KEY (k) PARTITIONS 3"),
    ("range", "{alter} PARTITION BY RANGE COLUMNS (k) (PARTITION low VALUES LESS THAN ('4'), PARTITION high VALUES LESS THAN (MAXVALUE))"),
    ("compact", "{alter} MODIFY k VARCHAR(190), ROW_FORMAT=COMPACT"),
    ("redundant", "{alter} MODIFY k VARCHAR(190), ROW_FORMAT=REDUNDANT"),
    ("compressed", "{alter} ROW_FORMAT=COMPRESSED"),
    ("page-compressed", "{alter} PAGE_COMPRESSED=1"),
    ("unique-hash", "{alter} ADD UNIQUE INDEX hashed (k, v) USING HASH"),
    ("foreign-key", "CREATE TABLE rashomon.owners (id INT PRIMARY KEY); INSERT INTO rashomon.owners VALUES (1); \
                     {alter} ADD owner INT INVISIBLE DEFAULT 1, ADD FOREIGN KEY (owner) REFERENCES rashomon.owners (id)"),
];

/// The definer is explicit, because other nodes reject the empty one of a server without grant tables.
#[rustfmt::skip]
const TRIGGERS: [(&str, &str); 2] = [
    ("before", "CREATE DEFINER = root@localhost TRIGGER rashomon.pass BEFORE UPDATE ON rashomon.store FOR EACH ROW SET NEW.v = NEW.v"),
    ("after", "CREATE TABLE rashomon.audit (id SERIAL PRIMARY KEY); \
               CREATE DEFINER = root@localhost TRIGGER rashomon.pass AFTER UPDATE ON rashomon.store \
               FOR EACH ROW INSERT INTO rashomon.audit VALUES ()"),
];

const COLUMNS: [(&str, &str); 3] = [
    ("generated", "{alter} ADD extra BIGINT AS (CRC32(v)) STORED INVISIBLE"),
    ("virtual", "{alter} ADD extra BIGINT AS (CRC32(v)) VIRTUAL INVISIBLE, ADD INDEX (extra)"),
    ("serial", "{alter} ADD extra BIGINT INVISIBLE AUTO_INCREMENT, ADD INDEX (extra)"),
];

/// The settings of the schema.
pub(super) const SETTINGS: &[Setting] = &[
    Setting::choice("index", &names(&INDEXES)).section(ADAPTER),
    Setting::choice("table", &names(&TABLES)).section(ADAPTER),
    Setting::choice("trigger", &names(&TRIGGERS)).section(ADAPTER),
    Setting::choice("column", &names(&COLUMNS)).section(ADAPTER),
    Setting::range(FILLER_ROWS, 1, 5_000, "").section(ADAPTER),
];

/// Returns the definition of the index `by_key`, if the schema has one.
pub(super) fn index(common: &CommonSettings) -> Option<&'static str> {
    let default = common.has_stress(Stress::Statements).then_some("btree");
    row(&INDEXES, common.chosen.value("index").or(default))
}

/// Returns the statements that create the table.
pub(super) fn statements(common: &CommonSettings) -> Vec<String> {
    let value = |name| common.chosen.value(name);
    let forms = [
        Some(super::session::schema_for_user_database()),
        row(&TABLES, value("table")).map(String::from),
        row(&COLUMNS, value("column")).map(String::from),
        row(&TRIGGERS, value("trigger")).map(String::from),
        index(common).map(|it| format!("{{alter}} ADD {it}")),
        value(FILLER_ROWS).map(|count| insert_filler(&format!("1_to_{count}"))),
    ];
    let statements = forms.iter().flatten().flat_map(|form| dialect::statements(form));
    statements.map(|it| it.replace("{alter}", "ALTER TABLE rashomon.store")).collect()
}

/// Returns the statement that inserts a row that no workload uses for each number of `sequence`,
/// such as `1_to_9`. Their keys lie between the workloads' keys.
pub(super) fn insert_filler(sequence: &str) -> String {
    format!("INSERT INTO rashomon.store SELECT CONCAT(seq, '~'), seq FROM rashomon.seq_{sequence}")
}
