//! Converts between the words of scripts and rdkafka's types.

use std::fmt::Debug;
use std::str::FromStr;

use rdkafka::error::{KafkaError, KafkaResult};
use rdkafka::metadata::Metadata;
use rdkafka::{Offset, TopicPartitionList};

use super::host::topic_and_index;

pub(super) fn split(line: &str) -> Vec<&str> {
    line.split_whitespace().collect()
}

pub(super) fn parse_number<T: FromStr<Err: Debug>>(word: &str) -> T {
    word.parse().expect("a number")
}

pub(super) fn parse_offset(word: &str) -> Offset {
    match word {
        "" => Offset::Invalid,
        "beginning" => Offset::Beginning,
        "end" => Offset::End,
        "stored" => Offset::Stored,
        "tail" => Offset::OffsetTail(2),
        number => Offset::Offset(parse_number(number)),
    }
}

/// Reads words such as `t0`, `t0=5` and `t0=5/metadata`.
pub(super) fn parse_list(words: &[impl AsRef<str>]) -> TopicPartitionList {
    let mut list = TopicPartitionList::new();
    for word in words.iter().map(AsRef::as_ref) {
        let (word, metadata) = word.split_once('/').unwrap_or((word, ""));
        let (partition, offset) = word.split_once('=').unwrap_or((word, ""));
        let (topic, index) = topic_and_index(partition);
        let mut element = list.add_partition(topic, index);
        element.set_offset(parse_offset(offset)).expect("a valid offset");
        if !metadata.is_empty() {
            element.set_metadata(metadata);
        }
    }
    list
}

pub(super) fn partition_names(list: &TopicPartitionList) -> Vec<String> {
    let mut names: Vec<_> = list
        .elements()
        .iter()
        .map(|element| format!("{}{}", element.topic(), element.partition()))
        .collect();
    names.sort();
    names
}

pub(super) fn show_list(list: KafkaResult<TopicPartitionList>) -> String {
    let list = match list {
        Ok(list) => list,
        Err(error) => return show_error(&error),
    };
    let mut words = Vec::new();
    for element in list.elements() {
        let mut word = format!("{}{}", element.topic(), element.partition());
        match element.offset() {
            Offset::Invalid => {}
            Offset::Offset(offset) => word += &format!("={offset}"),
            logical => word += &format!("={logical:?}"),
        }
        if !element.metadata().is_empty() {
            word += &format!("/{}", element.metadata());
        }
        words.push(word);
    }
    words.sort();
    format!("[{}]", words.join(" "))
}

/// Shows how many partitions the topic `t` has.
pub(super) fn show_partition_count(metadata: KafkaResult<Metadata>) -> String {
    let metadata = match metadata {
        Ok(metadata) => metadata,
        Err(error) => return show_error(&error),
    };
    let topic = metadata.topics().iter().find(|topic| topic.name() == "t");
    topic.map_or(0, |topic| topic.partitions().len()).to_string()
}

pub(super) fn show_result(result: KafkaResult<()>) -> String {
    result.map_or_else(|error| show_error(&error), |()| "ok".to_owned())
}

/// Shows the code of an error, or its text if rdkafka has no code for it.
pub(super) fn show_error(error: &KafkaError) -> String {
    match (error, error.rdkafka_error_code()) {
        (KafkaError::Transaction(error), _) if error.is_fatal() => {
            format!("{:?} (fatal)", error.code())
        }
        (KafkaError::Transaction(error), _) if error.txn_requires_abort() => {
            format!("{:?} (abort)", error.code())
        }
        (KafkaError::MessageConsumptionFatal(code), _) => format!("{code:?} (fatal)"),
        (_, Some(code)) => format!("{code:?}"),
        (_, None) => error.to_string(),
    }
}
