//! The rules for ACLs, without a broker.

use std::hint::black_box;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Instant;

use milena_security::acl::AclOperation::{self, *};
use milena_security::acl::{AclBinding, ResourcePattern};

use super::Resource::{Cluster, Group, Topic};
use super::{Authorizer, Rights};
use crate::configs::{AuthorizerConfig, DynamicSettings, SharedConfigs};
use crate::network::ConnectionSession;
use crate::principal::Principal;

const ALICE: &str = "User:alice";

fn authorizer(acls: &[AclBinding], allow_everyone_if_no_acl_found: bool) -> Arc<Authorizer> {
    let mut settings = DynamicSettings::default();
    let configs = SharedConfigs::default();
    acls.iter().for_each(|acl| settings.add_acl(acl));
    configs.publish(1, Arc::default(), &settings);
    let super_users = vec!["User:admin".to_owned()];
    Authorizer::new(
        AuthorizerConfig { enabled: true, super_users, allow_everyone_if_no_acl_found },
        configs,
    )
}

fn session(user: &str, address: &str) -> ConnectionSession {
    let anonymous =
        ConnectionSession::anonymous(SocketAddr::new(address.parse().unwrap(), 1), "L".into());
    ConnectionSession { principal: Principal::user(user), ..anonymous }
}

fn alice(acls: &[AclBinding]) -> Rights {
    authorizer(acls, false).rights_of(&session("alice", "10.1.2.3"))
}

/// `a…` is the prefix `a`.
fn topics(name: &str) -> ResourcePattern {
    name.strip_suffix('…')
        .map_or(ResourcePattern::topic(name), |prefix| ResourcePattern::topic(prefix).prefixed())
}

fn allow(operation: AclOperation, name: &str) -> AclBinding {
    AclBinding::allow(ALICE, operation, topics(name))
}

fn deny(operation: AclOperation, name: &str) -> AclBinding {
    AclBinding::deny(ALICE, operation, topics(name))
}

#[test]
fn security_44_deny_wins_over_any_allow() {
    assert!(!alice(&[]).allows(Read, Topic("t")));
    for allowed in ["t", "t…", "*"] {
        assert!(alice(&[allow(Read, allowed)]).allows(Read, Topic("t")));
        for denied in ["t", "t…", "*"] {
            assert!(!alice(&[allow(Read, allowed), deny(Read, denied)]).allows(Read, Topic("t")));
        }
    }
}

#[test]
fn security_44_super_user_ignores_a_deny() {
    let authorizer = authorizer(&[AclBinding::deny("User:*", All, topics("*"))], true);
    let may_read = |user| authorizer.rights_of(&session(user, "::1")).allows(Read, Topic("t"));
    assert_eq!(["admin", "Admin", "*"].map(may_read), [true, false, false]);
}

#[test]
fn security_44_any_acl_closes_an_open_resource() {
    let bob =
        authorizer(&[deny(Write, "a"), allow(Alter, "b…")], true).rights_of(&session("bob", "::1"));
    assert_eq!(["a", "bc", "ab"].map(|name| bob.allows(Read, Topic(name))), [false, false, true]);
    assert!(bob.allows(Read, Group("a")));
}

#[test]
fn security_45_names_match_whole_by_prefix_or_by_star() {
    for (pattern, name, matches) in [
        ("ab", "abc", false),
        ("ab", "*", false),
        ("ab…", "abc", true),
        ("ab…", "a", false),
        ("a…", "ž", false),
        ("a*", "ab", false),
        ("*…", "ab", false),
        ("*", "ab", true),
    ] {
        let rights = alice(&[allow(Read, pattern), allow(Read, "other…")]);
        assert_eq!(rights.allows(Read, Topic(name)), matches, "{pattern} {name}");
        assert!(!rights.allows(Read, Group(name)));
    }
}

#[test]
fn security_45_principal_matches_whole_or_by_star() {
    let matches = |principal| {
        alice(&[AclBinding::allow(principal, Read, topics("t"))]).allows(Read, Topic("t"))
    };
    assert!([ALICE, "User:*"].into_iter().all(matches));
    assert!(!["User:Alice", "User:al*", "Group:alice", "Group:*"].into_iter().any(matches));
}

#[test]
fn security_45_host_matches_by_address_or_block() {
    for (host, address, matches) in [
        ("10.1.2.3", "10.1.2.3", true),
        ("10.1.2.3", "::ffff:10.1.2.3", true),
        ("10.1.2.3", "10.1.2.4", false),
        ("10.1.0.0/16", "10.1.255.3", true),
        ("10.1.0.0/16", "10.2.0.0", false),
        ("0:0:0:0:0:0:0:1", "::1", true),
        ("2001:db8::/32", "2001:db8::7", true),
        ("0.0.0.0/0", "::1", false),
        ("localhost", "127.0.0.1", false),
    ] {
        let rights =
            authorizer(&[allow(Read, "t").host(host)], false).rights_of(&session("alice", address));
        assert_eq!(rights.allows(Read, Topic("t")), matches, "{host} {address}");
    }
}

#[test]
fn security_46_only_an_allow_implies_other_operations() {
    let implied = [
        (Read, Describe),
        (Write, Describe),
        (Delete, Describe),
        (Alter, Describe),
        (AlterConfigs, DescribeConfigs),
    ];
    for &named in AclOperation::VALUES {
        let allowed = alice(&[allow(named, "t")]);
        let denied = alice(&[allow(All, "*"), deny(named, "t")]);
        for &asked in AclOperation::VALUES {
            let is_named = named == All || named == asked;
            assert_eq!(
                allowed.allows(asked, Topic("t")),
                is_named || implied.contains(&(named, asked)),
                "{named} {asked}"
            );
            assert_eq!(denied.allows(asked, Topic("t")), !is_named, "{named} {asked}");
        }
    }
}

#[test]
fn security_49_write_on_any_topic_needs_an_undenied_name() {
    for (allowed, denied, expected) in [
        ("a", "b", true),
        ("a", "a", false),
        ("a", "*", false),
        ("*", "a…", true),
        ("a…", "a", true),
        ("a…", "ab…", true),
        ("ab…", "a…", false),
    ] {
        let rights = alice(&[allow(Write, allowed), deny(Write, denied), allow(Read, "c")]);
        assert_eq!(rights.allows_on_any_topic(Write), expected, "{allowed} {denied}");
    }
}

#[test]
fn security_51_error_names_principal_operation_and_resource() {
    let rights = alice(&[]);
    let text = |resource| rights.authorize(Alter, resource).unwrap_err().to_string();
    assert_eq!(text(Cluster), "User:alice lacks the ALTER permission on the cluster.");
    assert_eq!(text(Topic("a\nb")), "User:alice lacks the ALTER permission on topic a\\nb.");
}

#[test]
#[ignore = "a benchmark: docs/dev/performance.md has the command"]
#[allow(clippy::print_stdout, reason = "the table is the result")]
fn authorize_benchmark() {
    const CHECKS: usize = 1_000_000;
    type Layout = (&'static str, fn(usize) -> String);
    let layouts: [Layout; 3] = [
        ("a topic each", |number| format!("orders-{number}")),
        ("a prefix each, up to 20 lengths", |number| {
            format!("team-{number:0width$}.…", width = 4 + number % 20)
        }),
        ("all on one topic", |_| "orders".to_owned()),
    ];
    for (layout, pattern) in layouts {
        for count in [10, 10_000] {
            let acl = |number| {
                AclBinding::allow(format!("User:app-{number}"), Write, topics(&pattern(number)))
            };
            let authorizer = authorizer(&(0..count).map(acl).collect::<Vec<_>>(), false);
            let request = |number| {
                (
                    session(&format!("app-{number}"), "10.1.2.3"),
                    pattern(number).replace('…', "orders"),
                )
            };
            let requests: Vec<_> =
                (0..count).map(|number| request(number * 7_919 % count)).collect();
            let [allowed, denied] = [Write, Read].map(|operation| {
                let mut rounds = [(); 7].map(|()| {
                    let started = Instant::now();
                    for (session, topic) in requests.iter().cycle().take(CHECKS) {
                        let rights = authorizer.rights_of(black_box(session));
                        assert_eq!(
                            rights.authorize(operation, Topic(topic)).is_ok(),
                            operation == Write
                        );
                    }
                    started.elapsed() / CHECKS as u32
                });
                rounds.sort();
                rounds[3].as_nanos()
            });
            println!("| {layout} | {count} | {allowed} ns | {denied} ns |");
        }
    }
}
