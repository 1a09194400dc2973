use std::sync::atomic::{AtomicI64, Ordering::SeqCst};
use std::thread;

use rashomon_checker::{Recorder, Spec, VerdictKind};

#[derive(Clone)]
enum Op {
    Read,
    Write(i64),
}

#[test]
fn the_store_is_linearizable() -> Result<(), Box<dyn std::error::Error>> {
    let store = AtomicI64::new(0);
    let recorder = Recorder::new();
    thread::scope(|scope| {
        for id in 0..3 {
            let (store, client) = (&store, recorder.client(id));
            scope.spawn(move || {
                for value in (1..=20).map(|round| 100 * id as i64 + round) {
                    let call = client.invoke(Op::Write(value));
                    store.store(value, SeqCst);
                    call.ok(value);

                    let call = client.invoke(Op::Read);
                    call.ok(store.load(SeqCst));
                }
            });
        }
    });
    // Give each operation a function, an optional key, and a value.
    let history = recorder.history().to_untyped(|op, result| match op {
        Op::Read => Some(("read", None, result.copied().into())),
        Op::Write(value) => Some(("write", None, (*value).into())),
    });
    let report = Spec::new().model(Some("register(0)".parse()?)).check(history)?;
    assert_eq!(report.verdict(), VerdictKind::Valid, "{}", report.why());
    Ok(())
}
