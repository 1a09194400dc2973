//! Example tests that use `rashomon-checker`. `docs/library.md` explains them.

#[test]
fn guide_quotes_its_tests_verbatim() {
    let guide = include_str!("../../../docs/library.md");
    assert!(
        guide.contains(include_str!("../tests/first.rs")),
        "docs/library.md must quote tests/first.rs"
    );
    assert!(
        guide.contains(include_str!("../tests/built_in.rs")),
        "docs/library.md must quote tests/built_in.rs"
    );
}
