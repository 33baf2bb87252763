//! Reads consecutive record batches, as in a fetch response or a segment, with all functions that
//! read or rewrite them.

#![no_main]

use bytes::Bytes;
use libfuzzer_sys::fuzz_target;
use milena_protocol::records::{
    AnyRecordBatches, BatchBuilder, RecordBatches, Seal, reseal, split,
};

const LIMIT: usize = 1 << 20;

fuzz_target!(|data: &[u8]| {
    let _ = reseal(data, 1, 1, 1, Vec::new());
    let mut batches = RecordBatches::new(Bytes::copy_from_slice(data));
    for batch in batches.by_ref().flatten() {
        let _ = (batch.check_crc(), batch.control_type());
        let _ = split(&batch, 1000, None, LIMIT);
        assert!(batch.with_log_append_time(7).check_crc().is_ok());
        let _ = batch.validate_records(LIMIT);
        let Ok(records) = batch.records(LIMIT) else { continue };
        let records: Vec<_> = records.flatten().collect();

        // Write the records again and read them. Only the offsets may differ, because they start
        // at 0.
        let mut builder = BatchBuilder::new(Vec::new());
        for record in &records {
            builder.append_record(record);
        }
        let mut again = RecordBatches::new(Bytes::from(builder.seal(Seal::default())));
        let again = again.next().expect("a batch was sealed").expect("it is a good one");
        let mut count = 0;
        for (read, record) in again.records(0).expect("nothing is compressed").zip(&records) {
            let read = read.expect("it was just written");
            assert_eq!(
                (read.timestamp, &read.key, &read.value),
                (record.timestamp, &record.key, &record.value)
            );
            assert_eq!(read.headers, record.headers);
            count += 1;
        }
        assert_eq!(count, records.len());
    }
    let _ = batches.truncated();

    // Read the same bytes like a consumer, which also supports the message formats 0 and 1.
    let mut batches = AnyRecordBatches::new(Bytes::copy_from_slice(data));
    for batch in batches.by_ref().flatten() {
        let _ = (batch.check_crc(), batch.next_offset(), batch.timestamp_type());
        for record in batch.records(LIMIT).into_iter().flatten().flatten() {
            assert!(record.key.as_ref().map_or(0, Bytes::len) <= LIMIT.max(data.len()));
        }
    }
    let _ = batches.truncated();
});
