use super::{
    BATCH_HEADER_LEN, BatchBuilder, CompressedBatch, Compression, RecordBatch, RecordsError,
};

/// Divides a batch into smaller ones after a broker has rejected it as too large
/// (`ProducerBatch.split`).
///
/// Keys, values, headers, timestamps, the codec and the order of the records do not change. Each
/// new batch has at most `max_size` bytes *uncompressed*, unless it has only one record. A batch
/// with two or more records is always divided, so that repeated splits end. The caller seals the
/// new batches, and calculates their sequence numbers from [`CompressedBatch::record_count`].
///
/// # Errors
/// [`RecordsError`] if the batch is invalid (see [`RecordBatch::records`]), or if its codec does
/// not have this `level`.
pub fn split(
    batch: &RecordBatch,
    max_size: usize,
    level: Option<i32>,
    limit_inflated: usize,
) -> Result<Vec<CompressedBatch>, RecordsError> {
    let codec = batch.header().attributes.compression()?;
    let records = batch.records(limit_inflated)?.collect::<Result<Vec<_>, _>>()?;

    // Limit the pieces to half of the payload, so that the batch is divided even if it fits into
    // `max_size`.
    let total: usize = records.iter().map(super::Record::payload_size).sum();
    let max_size = max_size.min(BATCH_HEADER_LEN + total / 2);

    let mut pieces = Vec::new();
    let mut open = BatchBuilder::new(Vec::new());
    for record in &records {
        if !open.is_empty() && open.len() + open.size_of(record) > max_size {
            let full = std::mem::replace(&mut open, BatchBuilder::new(Vec::new()));
            pieces.push(finish(full, codec, level)?);
        }
        open.append_record(record);
    }
    if !open.is_empty() {
        pieces.push(finish(open, codec, level)?);
    }

    Ok(pieces)
}

fn finish(
    full: BatchBuilder,
    codec: Compression,
    level: Option<i32>,
) -> Result<CompressedBatch, RecordsError> {
    match codec {
        Compression::None => Ok(full.uncompressed()),
        codec => full.compress(codec, level, Vec::new()),
    }
}
