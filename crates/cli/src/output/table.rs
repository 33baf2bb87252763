//! Formats tables and numbers.

use comfy_table::{CellAlignment, ContentArrangement, Table, presets};
use indicatif::{DecimalBytes, HumanCount};
use milena::TopicPartition;

use super::terminal::printable_line;

/// The alignment of a column.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Align {
    Left,
    Right,
}

/// Formats a table without lines, so that tools like `cut` and `grep` can process it.
pub(crate) fn table<const N: usize>(
    columns: [(&str, Align); N],
    rows: impl IntoIterator<Item = [String; N]>,
) -> String {
    let mut table = Table::new();
    table.load_style(presets::NOTHING).set_content_arrangement(ContentArrangement::Disabled);
    table.set_header(columns.map(|(name, _)| name));
    for row in rows {
        table.add_row(row.map(|cell| printable_line(&cell)));
    }

    for (index, (_, align)) in columns.iter().enumerate() {
        if let Some(column) = table.column_mut(index) {
            column.set_cell_alignment(match align {
                Align::Left => CellAlignment::Left,
                Align::Right => CellAlignment::Right,
            });
            column.set_padding((0, 2));
        }
    }

    let mut text = String::new();
    for line in table.lines() {
        text.push_str(line.trim_end());
        text.push('\n');
    }
    text
}

/// Formats the ids of brokers as `1,2,3`.
pub(crate) fn node_list(nodes: &[i32]) -> String {
    nodes.iter().map(ToString::to_string).collect::<Vec<_>>().join(",")
}

/// Formats partitions as `orders:0,1 refunds:2`.
pub(crate) fn partition_list(partitions: &[TopicPartition]) -> String {
    if partitions.is_empty() {
        return "none".to_owned();
    }

    let mut sorted: Vec<_> = partitions.iter().collect();
    sorted.sort();

    let topics = sorted.chunk_by(|a, b| a.topic == b.topic).map(|of_topic| {
        let ids: Vec<_> =
            of_topic.iter().map(|partition| partition.partition.to_string()).collect();
        format!("{}:{}", of_topic[0].topic, ids.join(","))
    });
    topics.collect::<Vec<_>>().join(" ")
}

/// Formats a number as `1,707`.
pub(crate) fn count(n: u64) -> HumanCount {
    HumanCount(n)
}

/// Formats a size as `251.14 kB`.
pub(crate) fn size(bytes: u64) -> DecimalBytes {
    DecimalBytes(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn table_columns_are_aligned_without_trailing_spaces() {
        let rows = [
            ["a".to_owned(), "1".to_owned(), "x".to_owned()],
            ["bb".to_owned(), "22".to_owned(), String::new()],
        ];
        let text = table([("NAME", Align::Left), ("N", Align::Right), ("REST", Align::Left)], rows);
        assert_eq!(text, "NAME   N  REST\na      1  x\nbb    22\n");
    }

    #[test]
    fn numbers() {
        assert_eq!(count(1_234_567).to_string(), "1,234,567");
        assert_eq!(size(251_137).to_string(), "251.14 kB");
    }
}
