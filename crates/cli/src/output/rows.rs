//! Prints the results of admin commands as a table or as JSON.

use serde_json::Value;

use super::{Align, print, print_lines, table};
use crate::{Outcome, say};

/// Prints one JSON object per line, or a table of the fields `columns`.
pub(crate) fn print_rows<const N: usize>(
    is_json: bool,
    columns: [&str; N],
    rows: impl IntoIterator<Item = Value>,
) -> anyhow::Result<Outcome> {
    if is_json {
        return print_lines(rows);
    }

    let rows: Vec<_> = rows.into_iter().collect();
    let titles = columns.map(|column| column.replace('_', "-").to_uppercase());
    let align = |column: &str| {
        if rows.iter().any(|row| row[column].is_number()) { Align::Right } else { Align::Left }
    };
    let header = std::array::from_fn(|index| (titles[index].as_str(), align(columns[index])));

    print(&table(header, rows.iter().map(|row| columns.map(|column| cell(&row[column])))))
}

fn cell(value: &Value) -> String {
    match value {
        Value::Null => "-".to_owned(),
        Value::String(text) => text.clone(),
        Value::Array(items) => items.iter().map(cell).collect::<Vec<_>>().join(","),
        other => other.to_string(),
    }
}

/// Prints the errors of a call. Returns the other items, and whether the command has failed.
pub(crate) fn successes<K, T>(results: milena::admin::PerItem<K, T>) -> (Vec<(K, T)>, Outcome) {
    let mut items = Vec::new();
    let mut outcome = Outcome::Done;
    for (key, result) in results {
        match result {
            Ok(value) => items.push((key, value)),
            Err(error) => {
                say(&error.to_string());
                outcome = Outcome::Failed;
            }
        }
    }
    (items, outcome)
}
