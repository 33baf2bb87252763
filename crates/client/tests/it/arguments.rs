//! The constructors of the API accept the values that a program has at hand.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;

use milena::record::{Header, Headers};
use milena::{ConsumerRecord, TopicPartition};

#[test]
fn topic_name_can_be_any_kind_of_string() {
    let name = String::from("orders");
    let borrowed: &String = &name;
    let expected = TopicPartition::new("orders", 0);

    assert_eq!(TopicPartition::new(borrowed, 0), expected);
    assert_eq!(TopicPartition::new(name.clone(), 0), expected);
    assert_eq!(TopicPartition::new(Cow::from(borrowed), 0), expected);
    assert!(["orders"].iter().all(|topic| TopicPartition::new(topic, 0) == expected));
    assert_eq!(ConsumerRecord::new(borrowed, 0, 0).topic, expected.topic);
}

#[test]
fn shared_topic_name_is_not_copied() {
    let name = Arc::<str>::from("orders");
    for partition in [TopicPartition::new(&name, 0), TopicPartition::new(Arc::clone(&name), 0)] {
        assert!(Arc::ptr_eq(&partition.topic, &name));
    }
}

#[test]
fn collected_headers_keep_their_order_duplicates_and_null_values() {
    let headers = [Header::new("b", "1"), Header::null("a"), Header::new("b", "")];
    assert_eq!(Headers::from_iter(headers), Headers::default().with(&headers));
}

#[test]
fn headers_are_collected_from_pairs() {
    let expected = Headers::default().with(&[Header::new("trace", "ab12")]);
    let map = BTreeMap::from([("trace".to_owned(), b"ab12".to_vec())]);

    assert_eq!(Headers::from_iter([("trace", "ab12")]), expected);
    assert_eq!(map.iter().collect::<Headers>(), expected);
}

#[test]
fn headers_of_a_record_can_be_filtered() {
    let consumed = Headers::default().with(&[
        Header::new("secret", "1"),
        Header::null("a"),
        Header::new("b", "2"),
    ]);
    let filtered: Headers = consumed.iter().filter(|header| header.key != "secret").collect();
    assert_eq!(filtered, Headers::default().with(&[Header::null("a"), Header::new("b", "2")]));
}
