rashomon::virtual_std!();

#[test]
fn is_linearizable() {
    let length = std::time::Duration::from_secs(5);
    Test::<Replica>::new().simulated().seeds(1..=20).time_limit(length).run();
}
