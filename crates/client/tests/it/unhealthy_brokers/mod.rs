//! What a program sees if the host of a broker is dead or slow. The tests check order and results,
//! not speed. Timeouts of an hour make sure that nothing waits for them, and rates are calculated
//! from the time that has really passed.
//!
//! `dead_hosts` tests the behaviours unhealthy_35 to unhealthy_39 of docs/dev/behaviours/client.md.
//! `reach` tests what follows from them:
//!
//! 1. Records for a dead broker's partitions wait until there is a new leader, and at most half a
//!    second longer. Records for other partitions do not wait: `reach_1_…`,
//!    `unhealthy_35_and_37_…`, `unhealthy_36_…`.
//! 2. New records without a key avoid a dead broker as soon as it is suspected: `unhealthy_38_…`.
//! 3. A dead host among the bootstrap addresses does not delay the first record: `reach_3_…`,
//!    `unhealthy_39_…`.
//! 4. A slow broker costs at most four metadata requests per second. It keeps its batches while its
//!    leader epoch is the newest one, and nothing is written twice: `reach_4_…`.
//! 5. No record is lost, duplicated or out of order: `reach_5_…`. All other tests also read back
//!    every record.

mod dead_hosts;
mod observed;
mod reach;
mod support;
mod unknown_results;
