//! The random choices of one schedule. They follow from shuttle's seed.

use std::cell::Cell;

use shuttle::rand::RngCore;

thread_local! {
    static STATE: Cell<u64> = const { Cell::new(0) };
}

pub(super) fn reseed() {
    STATE.set(shuttle::rand::thread_rng().next_u64());
}

/// Returns a number below `count`. It runs at each scheduling point, where a generator of `rand`
/// without optimisation is too slow.
pub(super) fn draw(count: usize) -> usize {
    STATE.set(
        STATE.get().wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407),
    );
    (((STATE.get() >> 32) * count as u64) >> 32) as usize
}

pub(super) fn one_in(count: usize) -> bool {
    draw(count) == 0
}

pub(super) fn pick<T: Copy>(values: &[T]) -> T {
    values[draw(values.len())]
}
