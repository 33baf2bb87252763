//! The part of the differential test that needs no Java. See docs/dev/conversations.md.

use anyhow::Result;
use milena_interop::conversations::{
    KnownDifferences, Stories, Target, Transcript, in_parallel, read_data, replay,
};

fn assert_recorded_answers(brokers: usize) -> Result<()> {
    let mut recorded = Transcript::parse_all(&read_data("recorded.txt")?)?;
    recorded.retain(|transcript| transcript.conversation.brokers == brokers);
    assert!(!recorded.is_empty());
    let cluster = Target::milena(brokers)?;
    let known = KnownDifferences::read()?;
    let differences =
        in_parallel(&cluster, &recorded, |transcript| replay(&cluster, transcript, &known))?;
    let reports = Vec::from_iter(recorded.iter().zip(&differences).filter_map(
        |(transcript, differences)| {
            let first = differences.first()?;
            Some(format!(
                "{transcript}{}, in our response {}: {}\n",
                first.kind,
                first.step + 1,
                first.response
            ))
        },
    ));
    assert!(reports.is_empty(), "{}", reports.join("\n"));
    Ok(())
}

#[test]
fn like_kafka_12_one_broker_gives_the_answers_that_were_recorded_from_kafka() {
    assert_recorded_answers(1).unwrap();
}

#[test]
fn like_kafka_12_three_brokers_give_the_answers_that_were_recorded_from_kafka() {
    assert_recorded_answers(3).unwrap();
}

#[test]
fn a_replay_finds_another_error_code_and_another_field() {
    let invented = r#"conversation invented 1
> a@1 CreateTopics 5 {"timeout_ms":30000,"topics":[{"name":"~topic","num_partitions":1,"replication_factor":1}]}
< {"topics":[{"name":"~topic","num_partitions":2,"replication_factor":1}]}
> a@1 Heartbeat 4 {"group_id":"~group"}
< {}
"#;
    let transcript = Transcript::parse_all(invented).unwrap().remove(0);
    let differences =
        replay(&Target::milena(1).unwrap(), &transcript, &KnownDifferences::read().unwrap())
            .unwrap();
    let kinds = Vec::from_iter(differences.iter().map(|difference| difference.kind.as_str()));
    assert_eq!(
        kinds,
        ["CreateTopics.topics.num_partitions", "Heartbeat: NONE -> UNKNOWN_MEMBER_ID"]
    );
}

#[test]
fn a_seed_always_gives_the_same_conversation() {
    for brokers in [1, 3] {
        let stories = Stories::read(brokers, "").unwrap();
        for seed in 0..100 {
            assert_eq!(stories.generate(seed, 3).unwrap(), stories.generate(seed, 3).unwrap());
        }
    }
}
