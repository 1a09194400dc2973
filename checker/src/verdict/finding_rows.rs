//! Converts between findings and the rows of a table of guarantees.
//!
//! A violated or undecided guarantee implies a finding. Other findings can also be encoded as rows,
//! for public structs that have a list of rows and cannot gain a field. That encoding stays in
//! memory and is private to this module: JSON holds findings as findings.

use super::finding::{Finding, FindingKind, Findings};
use super::guarantees::{self, Row, Status};

impl Finding {
    /// Converts a row of the table of guarantees to a finding. Returns `None` unless the row is a
    /// claimed guarantee that is violated or undecided, or was made by [`Finding::to_row`].
    pub fn of_row(row: &Row) -> Option<Self> {
        if let Some((kind, name)) = row.finding_kind() {
            let finding = Finding::new(kind, row.why.as_deref().unwrap_or_default());
            let waived = row.guarantee.starts_with(WAIVED_PREFIX);
            return Some(Finding { name: name.map(str::to_owned), waived, ..finding });
        }
        let kind = match row.verdict {
            Status::Violated if row.given => FindingKind::Guarantee,
            Status::Unknown if row.given => FindingKind::Undecided,
            _ => return None,
        };
        let message = guarantees::sentence(row);
        Some(Finding { message, ..Finding::new(kind, "").named(&*row.guarantee) })
    }

    /// Encodes this finding as a row of the table of guarantees, for results that store both in one
    /// list. The row is marked as neither claimed nor violated, so code that looks for a violated
    /// guarantee skips it. Its name is `[waived:]kind[:name]`.
    pub(crate) fn to_row(&self) -> Row {
        let waived = if self.waived { WAIVED_PREFIX } else { "" };
        let name = self.name.as_ref().map_or(String::new(), |name| format!(":{name}"));
        let guarantee = format!("{waived}{}{name}", self.kind).into();
        let row = Row { guarantee, ..Row::new("", false, Status::Unknown) };
        let lines = [&self.message].into_iter().chain(&self.details);
        Row { why: Some(lines.map(String::as_str).collect::<Vec<_>>().join("\n")), ..row }
    }
}

/// Prefix of a row's name that marks the encoded finding as waived, meaning that it does not affect
/// the verdict.
const WAIVED_PREFIX: &str = "waived:";

impl Row {
    /// Whether this row was made by [`Finding::to_row`], and so is not about a guarantee.
    pub fn is_finding(&self) -> bool {
        self.finding_kind().is_some()
    }

    fn finding_kind(&self) -> Option<(FindingKind, Option<&str>)> {
        let mut parts =
            self.guarantee.strip_prefix(WAIVED_PREFIX).unwrap_or(&self.guarantee).splitn(2, ':');
        Some((FindingKind::named(parts.next()?)?, parts.next()))
    }
}

impl Findings {
    /// Returns the findings implied by a table of guarantees. See [`Finding::of_row`].
    pub fn of_rows(rows: &[Row]) -> Self {
        rows.iter().filter_map(Finding::of_row).collect()
    }

    /// Appends these findings to the table of guarantees `rows`, replacing any findings encoded
    /// there before. Skips a finding if the row of a guarantee already reports it.
    pub fn attach_to(&self, rows: &mut Vec<Row>) {
        rows.retain(|row| !row.is_finding());
        let known = Findings::of_rows(rows);
        let is_new =
            |new: &&Finding| known.iter().all(|it| (it.kind, &it.name) != (new.kind, &new.name));
        rows.extend(self.iter().filter(is_new).map(Finding::to_row));
    }
}
