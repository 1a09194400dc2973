//! The `index.html` of a campaign's directory. It needs no scripts and no server.

use rashomon_harness::campaign::{Summary, Triaged};

/// Renders a campaign's page. Its links are relative to the campaign's directory.
pub fn render(summary: &Summary) -> String {
    render_triaged(&summary.into())
}

/// Like [`render`], with the evidence of each violation and the known issues.
pub fn render_triaged(triaged: &Triaged) -> String {
    crate::campaign::view(triaged, None).page()
}
