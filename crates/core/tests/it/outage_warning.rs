//! Checks the warning about an unreachable broker.

use crate::support::producer::{Test, config};
use crate::support::{Reach, Warnings, ms, secs, subscribe};

#[test]
fn connections_42_unreachable_broker_is_logged_after_1_s() {
    let causes = [
        (Reach::Refuses, "cannot connect to b2:9092: connection refused"),
        (Reach::BlackHole, "cannot connect to b2:9092: no answer to the connection request for 1s"),
    ];
    for (reach, cause) in causes {
        let warnings = Warnings::default();
        let _guard = subscribe(warnings.clone());
        let mut test = Test::new(config(), 2, &[1, 2]);
        test.harness.peer.broker(2).reach = reach;
        let _waits = test.send_now(1, "a");
        test.harness.advance(ms(990));
        assert!(warnings.0.lock().is_empty(), "{:?}", warnings.0.lock());
        // Refused connections are tried again at growing intervals. The warning is logged with one of these attempts.
        test.harness.advance(secs(1));
        assert_eq!(*warnings.0.lock(), [format!("cannot reach broker 2: {cause}")]);
        test.harness.advance(secs(20));
        assert_eq!(warnings.0.lock().len(), 1, "once in half a minute");
    }
}
