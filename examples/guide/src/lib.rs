//! Tests that are judged by `rashomon-checker`; `docs/library.md` explains them.

#[test]
fn the_first_test_is_the_one_in_the_guide() {
    let guide = include_str!("../../../docs/library.md");
    assert!(guide.contains(include_str!("../tests/first.rs")), "copy tests/first.rs to the guide");
}
