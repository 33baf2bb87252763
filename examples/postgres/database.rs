//! The database code that both programs share.

use milena::processor::HandlerError;
use milena::{BoxError, ConsumerRecord};
use tokio_postgres::Client;

pub(crate) async fn insert(
    client: &Client,
    records: &[ConsumerRecord],
) -> Result<(), HandlerError> {
    let mut ids = Vec::new();
    let mut amounts = Vec::new();
    for record in records {
        let (id, cents) =
            parse_payment(record).map_err(|error| HandlerError::bad_record(record, error))?;
        ids.push(id);
        amounts.push(cents);
    }

    // A redelivered payment is already in the table, so a conflict is not an error.
    let sql = "insert into payments select * from unnest($1::text[], $2::bigint[])
               on conflict do nothing";
    client.execute(sql, &[&ids, &amounts]).await.map_err(classify)?;
    Ok(())
}

fn parse_payment(record: &ConsumerRecord) -> Result<(&str, i64), BoxError> {
    Ok((record.key_str()?, record.value_str()?.parse()?))
}

/// Blames a record for invalid data (SQLSTATE class 22) and for a violated constraint (class 23).
fn classify(error: tokio_postgres::Error) -> HandlerError {
    match error.code().and_then(|state| state.code().get(..2)) {
        Some("22" | "23") => HandlerError::permanent(error),
        _ => error.into(),
    }
}
