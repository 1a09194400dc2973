//! Formats requests and responses for explanations.

use super::{KeyRange, Request, Response, TxnCondition, TxnOperation};

/// Displays a slice as a comma-separated list.
struct CommaSeparated<'a, T>(&'a [T]);

impl<T: std::fmt::Display> std::fmt::Display for CommaSeparated<'_, T> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        for (index, item) in self.0.iter().enumerate() {
            write!(f, "{}{item}", if index > 0 { ", " } else { "" })?;
        }
        Ok(())
    }
}

impl std::fmt::Display for Request {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Request::Range(range, 0) => write!(f, "{range}"),
            Request::Range(range, revision) => write!(f, "{range} at revision {revision}"),
            Request::Txn { conditions, then, otherwise } => {
                if !conditions.is_empty() {
                    write!(f, "if {}: ", CommaSeparated(conditions))?;
                }
                write!(f, "{}", CommaSeparated(then))?;
                if otherwise.is_empty() {
                    Ok(())
                } else {
                    write!(f, ", else {}", CommaSeparated(otherwise))
                }
            }
            Request::Grant(lease) | Request::Revoke(lease) => write!(f, "{lease}"),
            Request::Compact(revision) => write!(f, "{revision}"),
        }
    }
}

impl std::fmt::Display for KeyRange {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match &*self.end {
            "" => write!(f, "{}", self.start.escape_debug()),
            end => write!(f, "{}..{}", self.start.escape_debug(), end.escape_debug()),
        }
    }
}

impl std::fmt::Display for TxnCondition {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let key = self.key.escape_debug();
        match self.version {
            0 => write!(f, "{key} at revision {}", self.revision),
            version => write!(f, "{key} at version {version}"),
        }
    }
}

impl std::fmt::Display for TxnOperation {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            TxnOperation::Range(range) => write!(f, "get {range}"),
            TxnOperation::Put { key, value, .. } => write!(f, "put {} {value}", key.escape_debug()),
            TxnOperation::Delete(key) => write!(f, "delete {}", key.escape_debug()),
        }
    }
}

impl std::fmt::Display for Response {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "revision {}", self.revision)?;
        let Some(body) = &self.body else { return Ok(()) };
        if body.has_failed {
            f.write_str(", conditions failed")?;
        }
        for result in &body.results {
            for (key, stored) in &result.keys {
                write!(f, ", {} = {} at {}", key.escape_debug(), stored.value, stored.revision)?;
            }
        }
        Ok(())
    }
}
