//! The constructors of the API accept the values that a program has at hand.

use std::borrow::Cow;
use std::sync::Arc;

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
