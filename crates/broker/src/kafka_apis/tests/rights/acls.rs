//! CreateAcls, DescribeAcls and DeleteAcls.

use milena_security::acl::{AclPermission, PatternType, ResourceType};

use super::*;
use crate::tests::test_cluster::TestCluster;

async fn create(broker: &Broker, acls: &[AclBinding]) -> Vec<ErrorCode> {
    let creations = each(acls, |acl| AclCreation {
        principal: acl.principal.clone(),
        host: acl.host.clone(),
        permission_type: acl.permission.code(),
        operation: acl.operation.code(),
        resource_name: acl.pattern.name.clone(),
        resource_type: acl.pattern.resource_type.code(),
        resource_pattern_type: acl.pattern.pattern_type.code(),
    });
    each(&call(broker, "admin", 3, &CreateAclsRequest { creations }).await.results, |result| {
        result.error_code
    })
}

async fn delete(
    broker: &Broker,
    name: Option<&str>,
    pattern_type: PatternType,
) -> DeleteAclsFilterResult {
    let filter = DeleteAclsFilter {
        resource_type_filter: ResourceType::Topic.code(),
        resource_name_filter: name.map(str::to_owned),
        pattern_type_filter: pattern_type.code(),
        principal_filter: None,
        host_filter: None,
        operation: Any.code(),
        permission_type: AclPermission::Any.code(),
    };
    call(broker, "admin", 3, &DeleteAclsRequest { filters: vec![filter] })
        .await
        .filter_results
        .remove(0)
}

fn read(pattern: ResourcePattern) -> AclBinding {
    AclBinding::allow("User:alice", Read, pattern)
}

#[tokio::test]
async fn security_44_acl_requests_need_an_authorizer() {
    let broker = Broker::start(in_memory()).await.unwrap();
    let mut codes = create(&broker, &[on_group(Read)]).await;
    codes.push(delete(&broker, None, PatternType::Any).await.error_code);
    codes.push(call(&broker, "admin", 3, &DescribeAclsRequest::default()).await.error_code);
    assert_eq!(codes, [ErrorCode::SECURITY_DISABLED; 3]);
}

#[tokio::test]
async fn security_47_invalid_acl_does_not_affect_the_others() {
    let broker = start().await;
    let valid = on_topic(Read, "t").host("no-address");
    for invalid in [
        AclBinding { principal: "alice".into(), ..on_group(Read) },
        AclBinding { permission: AclPermission::Any, ..on_group(Read) },
        on_topic(Read, ""),
        on_group(Any),
        on_group(Read).host(""),
        on_group(Read).host("10.0.0.0/33"),
        on_group(Read).host("::ffff:10.0.0.0/104"),
        read(ResourcePattern::new(ResourceType::Cluster, "mine")),
        read(ResourcePattern::new(ResourceType::Unknown, "t")),
        read(ResourcePattern { pattern_type: PatternType::Any, ..ResourcePattern::topic("t") }),
    ] {
        assert_eq!(
            create(&broker, &[invalid.clone(), valid.clone()]).await,
            [ErrorCode::INVALID_REQUEST, OK],
            "{invalid}"
        );
        assert_eq!(broker.context().configs.load().acls.all(), [&valid]);
    }
}

#[tokio::test]
async fn filter_deletes_the_acls_of_its_pattern_type() {
    let broker = start().await;
    let prefix = |name| read(ResourcePattern::topic(name).prefixed());
    let acls = [
        on_topic(Read, "*"),
        prefix("a"),
        on_topic(Read, "ab"),
        prefix("ab"),
        prefix("abc"),
        on_group(Read),
    ];
    for (name, pattern_type, expected) in [
        (Some("ab"), PatternType::Literal, &["ab"][..]),
        (Some("ab"), PatternType::Any, &["ab", "ab"]),
        (Some("ab"), PatternType::Match, &["*", "a", "ab", "ab"]),
        (None, PatternType::Prefixed, &["a", "ab", "abc"]),
        (None, PatternType::Unknown, &[]),
    ] {
        create(&broker, &acls).await;
        let deleted = delete(&broker, name, pattern_type).await.matching_acls;
        assert_eq!(each(&deleted, |acl| acl.resource_name.clone()), expected);
        assert_eq!(broker.context().configs.load().acls.all().len(), acls.len() - expected.len());
    }
}

#[tokio::test]
async fn security_48_ten_thousand_acls_survive_a_kill() {
    let broker = start().await;
    let mut acls: Vec<_> =
        (0..10_000).map(|number| on_topic(Read, &format!("t{number:04}"))).collect();
    create(&broker, &acls).await;
    // The first change has filled the log, so the ACLs are in a snapshot and the last change is in
    // the log.
    for _ in 0..2 {
        delete(&broker, Some(&acls.remove(0).pattern.name), PatternType::Literal).await;
    }
    let broker = restart(broker).await;
    assert!(broker.context().configs.load().acls.all().into_iter().eq(&acls));
}

async fn start_cluster() -> TestCluster {
    let cluster =
        TestCluster::start_configured(MemoryFileSystem::shared(), 1..=3, enable_authorizer).await;
    for name in ["t", "secret"] {
        for broker in cluster.brokers.values() {
            while call(broker, "admin", 12, &metadata(&[name])).await.topics[0].error_code != OK {
                tokio::task::yield_now().await;
            }
        }
    }
    cluster
}

#[tokio::test]
async fn security_48_all_brokers_obey_when_the_response_comes() {
    let cluster = start_cluster().await;
    let expect = async |code| {
        for broker in cluster.brokers.values() {
            assert_eq!(
                call(broker, "alice", 12, &metadata(&["t"])).await.topics[0].error_code,
                code
            );
        }
    };
    for broker in cluster.brokers.values() {
        create(broker, &[on_topic(Read, "t")]).await;
        expect(OK).await;
        delete(broker, None, PatternType::Any).await;
        expect(TOPIC_DENIED).await;
    }
}

#[tokio::test]
async fn security_56_forwarded_request_has_the_clients_rights() {
    let cluster = start_cluster().await;
    let broker =
        cluster.brokers.values().find(|broker| !broker.context().controller.is_active()).unwrap();
    // The client has the first address, the forwarding broker the second one.
    let acls = [
        on_topic(All, "t").host("10.0.0.1"),
        on_topic(All, "*").host("127.0.0.1"),
        on_topic(Describe, "*"),
    ];
    create(broker, &acls).await;
    let codes = loop {
        let altered = call(broker, "alice", 1, &set_retention(2, &["secret", "t"])).await.responses;
        if altered[1].error_code != ErrorCode::NOT_CONTROLLER {
            break each(&altered, |topic| topic.error_code);
        }
        tokio::task::yield_now().await;
    };
    assert_eq!(codes, [TOPIC_DENIED, OK]);
    assert_eq!(
        ["secret", "t"].map(|name| broker.context().configs.load().topic_settings(name).len()),
        [0, 1]
    );
    assert_eq!(
        call(broker, "alice", 12, &metadata(&["new"])).await.topics[0].error_code,
        TOPIC_DENIED
    );
}
