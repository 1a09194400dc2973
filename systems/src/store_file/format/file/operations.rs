//! The operations that a store file supports, and the request for each.

use rashomon_harness::internal::workload;
use rashomon_harness::operation::Operation;

use super::request::Request;
use super::{File, OPERATIONS_WITH_OWN_TABLE, SQL_OPERATIONS};

impl File {
    /// Returns the operations that the file defines, in `[operations]` or in a dedicated table.
    pub(crate) fn declared_operations(&self) -> impl Iterator<Item = &str> {
        let tables =
            OPERATIONS_WITH_OWN_TABLE.into_iter().filter(|f| self.request_table_for(f).is_some());
        self.operations.keys().map(String::as_str).chain(tables.map(|f| f as &str))
    }

    /// Whether the file has a `[read]` that says nothing about absent keys.
    pub(crate) fn omits_nil(&self) -> bool {
        self.read.as_ref().is_some_and(|read| read.nil.is_none())
    }

    /// Whether the operation named `f` is read-only.
    pub(crate) fn is_read(&self, f: &str) -> bool {
        let declared = self.operations.get(f).and_then(|it| it.get_ref().read);
        declared.unwrap_or_else(|| {
            let workloads = self.workloads.values().map(|workload| workload.get_ref());
            let mut users = workloads.filter(|it| it.functions(self).contains(&f)).peekable();
            matches!(f, "read" | "get")
                || users.peek().is_some() && users.all(|it| it.is_listing(f))
        })
    }

    /// Whether the file has `[write]` but no `[delete]`, so that a deletion is sent as a write of
    /// `null`.
    pub(crate) fn deletes_by_writing_null(&self) -> bool {
        self.write.is_some() && self.delete.is_none()
    }

    /// Returns the requests that modify the store.
    pub(crate) fn write_requests(&self) -> impl Iterator<Item = &Request> {
        let Self { write, delete, cas, append, add, increment, txn, .. } = self;
        let custom = self
            .operations
            .iter()
            .filter(|(f, _)| !self.is_read(f))
            .flat_map(|(_, it)| &it.get_ref().request);
        [write, delete, cas, append, add, increment, txn].into_iter().flatten().chain(custom)
    }

    /// Returns the `[read]` request.
    pub(crate) fn read_request(&self) -> Option<&Request> {
        self.read.as_ref()
    }

    /// Returns the request for `operation`, if the file has one.
    pub(crate) fn request(&self, operation: &Operation) -> Option<&Request> {
        match &*operation.f {
            "write" if operation.value.is_nil() && self.delete.is_some() => self.delete.as_ref(),
            f => self.request_for(f),
        }
    }

    /// Returns the name of the table that has the [request](Self::request) for `operation`.
    pub(crate) fn table_name(&self, operation: &Operation) -> String {
        match &*operation.f {
            "write" if operation.value.is_nil() && self.delete.is_some() => "delete".into(),
            f if self.operations.contains_key(f) => format!("operations.{f}"),
            "get" => "read".into(),
            f => f.into(),
        }
    }

    pub(crate) fn request_for(&self, f: &str) -> Option<&Request> {
        match self.operations.get(f) {
            Some(declared_operations) => declared_operations.get_ref().request.as_ref(),
            None => self.request_table_for(if f == "get" { "read" } else { f }),
        }
    }

    /// Returns the HTTP request in the top-level table named `f`, such as `[read]`.
    pub(crate) fn request_table_for(&self, f: &str) -> Option<&Request> {
        let request = match f {
            "read" => &self.read,
            "delete" => &self.delete,
            "write" => &self.write,
            "cas" => &self.cas,
            "append" => &self.append,
            "add" => &self.add,
            "increment" => &self.increment,
            "txn" => &self.txn,
            _ => &None,
        };
        request.as_ref()
    }

    /// Returns the names of the operations that clients can perform. A client program is assumed to
    /// support all operations unless `[operations]` lists them, and must reject the unsupported
    /// ones. `cas` is included whenever `write` is, because a write can stand in for it.
    pub(crate) fn functions(&self) -> Vec<&str> {
        let known = workload::ALL.iter().flat_map(|workload| workload.functions).copied();
        let allows_any = self.client.is_some() && self.operations.is_empty();
        let is_supported = |f: &&str| {
            // The line protocol of client programs cannot express taking a lock or keeping a watch
            // open.
            allows_any && ![workload::LOCKS, workload::LONG_WATCHES].contains(f)
                || self.sql.is_some() && self.client.is_none() && SQL_OPERATIONS.contains(f)
                || self.request_for(f).is_some()
                || *f == "cas" && self.declared_operations().any(|it| it == "write")
        };
        let mut functions: Vec<&str> = self.declared_operations().collect();
        functions.extend(known.filter(is_supported));
        functions.sort_unstable();
        functions.dedup();
        functions
    }
}
