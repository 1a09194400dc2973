//! Example tests that use `rashomon-checker`. `docs/library.md` explains them.

#[test]
fn guide_quotes_the_first_test_verbatim() {
    let guide = include_str!("../../../docs/library.md");
    assert!(
        guide.contains(include_str!("../tests/first.rs")),
        "docs/library.md must quote tests/first.rs"
    );
}
