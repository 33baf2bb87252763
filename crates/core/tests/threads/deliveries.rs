//! A caller looks at its delivery while the driver splits the batch and completes the pieces.

use std::future::poll_fn;
use std::sync::Arc;

use super::random::{draw, one_in};
use super::runner::{check, join_callers, spawn, wait};
use super::scheduler::pause;

use crate::producer::{Delivery, IncompleteBatches, Outcome, Piece, ProduceError};

/// The callers take the steps of `Deliveries::all`. A split is not a result, although it is set in
/// the same place.
#[test]
fn accumulator_26_delivery_is_complete_only_when_its_last_piece_is() {
    check(500, || {
        let mut batch = Arc::<IncompleteBatches>::default().open("t".into(), 0);
        let is_acknowledged = one_in(2);

        for index in 0..2 {
            let mut delivery = Delivery::new(Arc::clone(batch.completion()), index, 0);
            spawn(move || {
                pause();
                if !delivery.is_complete() {
                    wait(poll_fn(|cx| delivery.poll_complete(cx)));
                }
                let result = delivery.result().expect("a complete delivery has a result");
                assert_eq!(result.is_ok(), is_acknowledged);
            });
        }

        spawn(move || {
            for _ in 0..=draw(2) {
                let piece = batch.piece();
                let completion = Arc::clone(piece.completion());
                batch.complete(Outcome::Split(vec![Piece { first: 0, base: 0, completion }]));
                batch = piece;
                pause();
            }

            batch.set_records(2);
            batch.complete(if is_acknowledged {
                Outcome::Acknowledged { base_offset: Some(0), log_append_time: None }
            } else {
                Outcome::Failed(ProduceError::Closed)
            });
        });
        join_callers();
    });
}
