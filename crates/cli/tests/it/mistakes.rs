//! The command never does something else than was meant: it names its cluster, and it points out
//! arguments that are probably mistakes.

use std::net::TcpListener;

use crate::bad_input::refusing_port;
use crate::support::{Sandbox, words};

/// Each case is an environment variable, the content of the file `p`, the options, and a part of
/// the error.
#[rustfmt::skip]
const ATTEMPTS_TO_NAME_A_CLUSTER: &[(&str, &str, &str, &str)] = &[
    ("A=", "", "--bootstrap=", "-b is empty"),
    ("MILENA_BOOTSTRAP=", "", "-v", "MILENA_BOOTSTRAP is empty"),
    ("MILENA_BOOTSTRAP= ", "", "-v", "MILENA_BOOTSTRAP is empty"),
    ("MILENA_BOOTSTRAP_SERVERS=kafka:9092", "", "-v", "rename MILENA_BOOTSTRAP_SERVERS to MILENA_BOOTSTRAP"),
    ("MILENA_BOOSTRAP=kafka:9092", "", "-v", "rename MILENA_BOOSTRAP to MILENA_BOOTSTRAP"),
    ("milena_bootstrap=kafka:9092", "", "-v", "rename milena_bootstrap to MILENA_BOOTSTRAP"),
    ("MILENA_BROKERS=kafka:9092", "", "-v", "rename MILENA_BROKERS to MILENA_BOOTSTRAP"),
    ("MILENA_CONFIG_FILE=p", "", "-v", "add -F FILE"),
    ("A=", "brokers=kafka:9092", "-F p", "rename entry 1 to bootstrap.servers"),
    ("A=", "kafka:\n  servers: kafka:9092", "-F p --data data", "it must be a properties file"),
    ("MILENA_BOOTSTRAP=127.0.0.1:1", "export KAFKA=kafka:9092", "-F p", "it must be a properties file"),
    ("A=", "bootstrap.server=kafka:9092", "-F p", "rename `bootstrap.server` to bootstrap.servers"),
    ("A=", "boostrap.severs=kafka:9092", "-F p", "rename `boostrap.severs`"),
    ("A=", "BOOTSTRAP_SERVERS=kafka:9092", "-F p", "rename `BOOTSTRAP_SERVERS`"),
    ("A=", "spring.kafka.bootstrap-servers=kafka:9092", "-F p", "to bootstrap.servers"),
    ("A=", "metadata.broker.list=kafka:9092", "-F p", "to bootstrap.servers"),
    ("A=", "bootstrap.server=kafka:9092", "-F p --data data", "to bootstrap.servers"),
    ("MILENA_BOOTSTRAP=127.0.0.1:1", "bootstrap.server=kafka:9092", "-F p", "to bootstrap.servers"),
    ("A=", "bootstrap.servers=", "-F p", "bootstrap.servers in p is empty"),
    ("A=", "bootstrap.servers=${env:A}", "-F p", "bootstrap.servers in p is empty"),
    ("MILENA_BOOTSTRAP=127.0.0.1:1", "bootstrap.servers=", "-F p", "bootstrap.servers in p is empty"),
    ("A=", "#bootstrap.servers=kafka:9092", "-F p", "p has no bootstrap.servers"),
    ("A=", "kafka=kafka:9092", "-F p", "p has no bootstrap.servers"),
    ("A=", "security.protocol=SSL", "-F p", "p has no bootstrap.servers"),
    ("A=", "acks=all", "-F p", "p has no bootstrap.servers"),
    ("A=", "", "-X bootstrap.server=kafka:9092", "`-b kafka:9092`"),
    ("A=", "", "-X metadata.broker.list=kafka:9092", "`-b kafka:9092`"),
    ("A=", "", "-X security.protocol=SSL", "-X security.protocol is for an existing cluster"),
    ("A=", "", "-X milena.address.map=kafka:9092=localhost:1", "-X milena.address.map is for an existing cluster"),
    ("A=", "", "--broker-list kafka:9092", "-b HOST:PORT"),
];

#[test]
fn command_30_attempt_to_name_a_cluster_never_gets_the_embedded_broker() {
    let mut failures = Vec::new();

    for (variable, file, options, expected) in ATTEMPTS_TO_NAME_A_CLUSTER {
        for command in ["produce -t t", "topics list"] {
            let sandbox = Sandbox::new();
            sandbox.file("p", file);
            let line = format!("{command} {options}");
            let end = sandbox.start_with_variable(variable, &words(&line)).finish();

            if end.status.code() != Some(2)
                || !end.stderr.contains(expected)
                || sandbox.data().exists()
            {
                failures.push(format!(
                    "{variable} {line} with `{file}`: {}: {:.300}",
                    end.status, end.stderr
                ));
            }
        }
    }

    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

#[test]
fn command_30_explicit_option_settles_the_cluster() {
    let sandbox = Sandbox::new();
    let (_broker, bootstrap) = sandbox.broker("0");
    sandbox.file("plain", "acks=all");
    sandbox.file("misspelt", "bootstrap.server=kafka:9092");

    for line in [
        "topics list --data data".to_owned(),
        "topics list --data data -F plain".to_owned(),
        format!("topics list -b {bootstrap} -F misspelt"),
        "completions bash".to_owned(),
    ] {
        let end = sandbox.start_with_variable("MILENA_BOOTSTRAP=", &words(&line)).finish();
        assert!(end.status.success(), "{line}: {}", end.stderr);
    }
}

#[test]
fn command_30_attempt_to_name_a_cluster_never_gets_the_embedded_registry() {
    let sandbox = Sandbox::new();
    let mut broker = sandbox.start(&words("broker --port 0 --schema-registry 0"));
    broker.first_line();
    sandbox.file("p", "schema.registy.url=http://registry:8081");

    sandbox.ok(&words("schemas list"));
    let error = sandbox.run(&words("schemas list -F p")).error(2);
    assert!(error.contains("no registry is configured"), "{error}");

    for setting in ["schema.registry.ulr=http://registry:8081", "basic.auth.user.info=a:b"] {
        for command in ["schemas list", "produce t", "consume t -e", "produce t -b 127.0.0.1:1"] {
            let error = sandbox.run(&words(&format!("{command} -X {setting}"))).error(2);
            assert!(
                error.contains("schema.registry.url is not set"),
                "{command} -X {setting}: {error}"
            );
        }
    }
}

#[test]
fn command_31_each_change_names_its_cluster() {
    let sandbox = Sandbox::new();
    let mut broker = sandbox.start(&words("broker --port 0 --schema-registry 0"));
    let mut lines = broker.lines();
    let bootstrap = lines.next().unwrap();
    let registry = lines.next().unwrap();
    sandbox.file("s.avsc", r#""string""#);

    // Some of these fail, because the notice must come before the change.
    for line in [
        "topics create t dlq",
        "produce t",
        "topics alter t -p 2",
        "topics reassign --cancel",
        "configs alter -t t retention.ms=86400000",
        "consume t -g g -c 1",
        "consume t --share-group q -c 0",
        "replay dlq",
        "groups reset g -t t --to-earliest",
        "groups delete g",
        "acls add --allow-principal User:a --producer -t t",
        "acls remove --allow-principal User:a -t t",
        "quotas set --user a producer_byte_rate=1",
        "users add a",
        "users remove a",
        "features --upgrade unknown.version=1",
        "transactions abort -t t -p 0 --start-offset 0",
        "topics empty t",
        "topics delete t",
    ] {
        let end = sandbox.run_with(&words(&format!("{line} -b {bootstrap}")), "a\n");
        let output = String::from_utf8_lossy(&end.stdout) + end.stderr.as_str();
        assert!(output.contains(&bootstrap), "{line}: {output}");
    }

    for line in ["schemas register s s.avsc", "schemas delete s"] {
        let errors = sandbox.run(&words(line)).stderr;
        assert!(
            errors.contains(&format!("using the schema registry at {registry}")),
            "{line}: {errors}"
        );
    }

    let errors = sandbox.run(&words("topics create u")).stderr;
    assert!(errors.contains("using the embedded broker on"), "{errors}");
    assert_eq!(sandbox.run(&words("topics list")).stderr, "");
}

#[test]
fn command_31_fault_names_its_cluster() {
    let sandbox = Sandbox::new();
    let mut cluster = sandbox.start(&words("broker --port 0 --brokers 3"));
    cluster.first_line();

    for line in ["cluster kill 3", "cluster heal"] {
        let errors = sandbox.run(&words(line)).stderr;
        assert!(errors.contains("using the cluster on"), "{line}: {errors}");
    }
    assert_eq!(sandbox.run(&words("cluster status")).stderr, "");
}

#[test]
fn command_31_produce_says_when_it_has_created_its_topic() {
    let sandbox = Sandbox::new();
    let (_broker, _) = sandbox.broker("0");

    for line in ["produce plain", "produce atomic --transactional-id x"] {
        let topic = words(line)[1];
        let first = sandbox.run_with(&words(line), "a\n").stderr;
        assert!(
            first.contains(&format!("created topic {topic} with 1 partition")),
            "{line}: {first}"
        );

        let second = sandbox.run_with(&words(line), "a\n").stderr;
        assert!(!second.contains("created"), "{line}: {second}");
    }
}

/// Each case is a command, its input, and a part of its hint. An empty one means that there must be
/// no hint.
#[rustfmt::skip]
const HINTS: &[(&str, &str, &str)] = &[
    ("produce t -H a:b", "v\n", "write -H KEY=VALUE"),
    ("produce t -H url:http://b?c=d", "v\n", "write -H KEY=VALUE"),
    ("produce t -H Accept=text/html,text/xml;q=0.9", "v\n", ""),
    ("produce t -H a=1,b=2", "v\n", "repeat -H"),
    ("produce t -H a -H url=http://b -H ce:id=1 -H baggage=a=1,b=2", "v\n", ""),
    ("produce t -K ;", "k:v\nk:w\n", "no line has the key separator `;`"),
    ("produce t -K :", "no key\nk:v\n", ""),
    ("produce t -K :", "", ""),
    ("produce t -K :", "{\"id\":1}\n", "--json-key"),
    ("produce t -K :", "k:{\"id\":1}\n", ""),
    ("produce t --json", "{\"payload\":\"v\",\"ts\":1700000000}\n", "looks like seconds"),
    ("produce t --json", "{\"payload\":\"v\",\"ts\":1700000000000000}\n", "looks like microseconds"),
    ("produce t --json", "{\"payload\":\"v\",\"ts\":1700000000000}\n", ""),
    ("produce t", "{\"tstype\":\"create\",\"payload\":\"v\"}\n", "add --json"),
    ("consume t -e -o @1700000000", "", "looks like seconds"),
    ("consume t -e --until @1700000000", "", "looks like seconds"),
    ("consume t -e -o @20260301", "", "@2026-03-01"),
    ("consume t -e --until 1700000000000", "", "write @1700000000000"),
    ("consume t -e -o @1700000000000 --until 5", "", ""),
    ("consume t -e -o @2026", "", "@2026-01-01"),
    ("consume t -e -f json", "", "--json"),
    ("consume t -e -f {key}", "", "use tokens"),
    ("consume t -e -f {%k}", "", ""),
    ("consume -g g --pattern t* -c 0", "", "`.*`"),
    ("consume -g g --pattern t.* -c 0", "", ""),
    ("groups reset h -t t --create --to-offset 1700000000000", "", "--to-datetime"),
    ("topics create u -c retention.ms=604800", "", "retention.ms=604800000"),
    ("topics alter u -c retention.ms=86400", "", "retention.ms=86400000"),
    ("configs alter -t u segment.ms=3600", "", "segment.ms=3600000"),
    ("configs alter -t u retention.ms=43200", "", "retention.ms=43200000"),
    ("configs alter -t u retention.ms=90000", "", ""),
    ("configs alter -t u retention.ms=86400000 segment.ms=60000", "", ""),
    ("acls add --allow-principal User:a --producer -t orders-*", "", "--prefixed"),
    ("acls add --allow-principal User:a --producer -t *", "", ""),
];

#[test]
fn command_32_probable_mistake_gets_a_hint() {
    let sandbox = Sandbox::new();
    let (_broker, _) = sandbox.broker("0");
    let mut failures = Vec::new();

    for (line, input, expected) in HINTS {
        let errors = sandbox.run_with(&words(line), input).stderr;
        let hints =
            Vec::from_iter(errors.lines().filter(|line| line.starts_with("milena: hint: ")));
        let is_right = match hints[..] {
            [] => expected.is_empty(),
            [hint] => !expected.is_empty() && hint.contains(expected),
            _ => false,
        };
        if !is_right {
            failures.push(format!("{line}: {errors}"));
        }
    }

    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

#[test]
fn command_32_endless_input_gets_its_hint_before_its_end() {
    let sandbox = Sandbox::new();
    let mut producer = sandbox.start(&words("produce t -K ;"));
    let mut input = producer.stdin();
    std::io::Write::write_all(&mut input, "k:v\n".repeat(1_000).as_bytes()).unwrap();
    assert!(producer.error_lines().any(|line| line.contains("none of the first 1,000 lines")));
}

#[test]
fn command_32_refused_arguments_get_the_right_form() {
    let sandbox = Sandbox::new();
    sandbox.file("lines", "a\n");

    for (line, expected) in [
        ("check python service.py", "put `--` before"),
        ("check --feed t=lines python -u service.py", "put `--` before"),
        ("check java -jar service.jar", "put `--` before"),
        ("produce lines orders", "put the topic before it"),
    ] {
        let error = sandbox.run(&words(line)).error(2);
        assert!(error.contains(expected), "{line}: {error}");
    }
}

#[test]
fn settings_11_parser_does_not_repeat_a_misplaced_secret() {
    let sandbox = Sandbox::new();

    for (line, expected) in [
        ("topics list -X sasl.password= Hunter2", "remove the space"),
        ("topics list -X sasl.password= --Hunter2", "argument 5"),
        ("topics create -X sasl.password= Hunter2", "remove the space"),
        ("produce t -Xssl.key.password= Hunter2", "remove the space"),
        ("consume t --property=basic.auth.user.info= a:Hunter2", "remove the space"),
        ("topics list -X sasl.jaas.config=PlainLoginModule password=Hunter2", "argument 5"),
        ("topics list -X client.id=a Hunter2", "argument 5"),
        ("users add ada Hunter2", "argument 4"),
        ("topics Hunter2", "argument 2"),
        ("topics list --json=Hunter2", "--json"),
        (
            "check --dependency db=postgres://ada:Hunter2@db:5432 -- true",
            "A URL belongs in --set-env",
        ),
        ("check --set-env Hunter2 -- true", "NAME=VALUE"),
        // The names of options and commands are no secrets.
        ("topics list --jsn", "'--jsn'"),
        ("topics lst", "'lst'"),
    ] {
        let error = sandbox.run(&words(line)).error(2);
        assert!(error.contains(expected) && !error.contains("Hunter2"), "{line}: {error}");
    }
}

#[test]
fn command_33_setting_that_waits_for_a_starting_cluster_is_accepted() {
    let sandbox = Sandbox::new();
    let (_socket, refusing) = refusing_port();

    std::thread::scope(|scope| {
        for command in
            ["produce t", "produce t --transactional-id x", "consume t", "replay t", "topics list"]
        {
            let line = format!("{command} -b {refusing}");
            let sandbox = &sandbox;
            scope.spawn(move || {
                let error = sandbox.run_with(&words(&line), "a\n").stderr;
                let (_, advice) = error.split_once("add -X ").expect(&error);
                let (setting, _) = advice.split_once(';').expect(&error);

                let mut waiting = sandbox.start(&words(&format!("{line} -X {setting}")));
                let _input = waiting.stdin();
                let notice = waiting.error_lines().find(|line| line.contains("retrying until"));
                assert!(notice.is_some(), "{line} does not wait with {setting}");
            });
        }
    });
}

/// The TLS listener of a broker stands in for the HTTPS server, because only the handshake matters.
#[test]
fn command_33_error_for_a_private_ca_names_the_setting_that_trusts_it() {
    let sandbox = Sandbox::new();
    let mut broker = sandbox.start(&words("broker --secured --port 0"));
    let address = broker.first_line();
    let is_about_the_ca =
        |error: &str| error.contains("no trusted CA") || error.contains("no CA certificates");

    let mut oauth_broker = sandbox.start(&words(
        "broker --data oauth -X listeners=SASL_PLAINTEXT://127.0.0.1:0 -X \
         sasl.enabled.mechanisms=OAUTHBEARER -X \
         sasl.server.callback.handler.class=OAuthBearerUnsecuredValidatorCallbackHandler",
    ));
    let bootstrap = oauth_broker.first_line();
    let login = format!(
        "bootstrap.servers={bootstrap}\nsecurity.protocol=SASL_PLAINTEXT\n\
         sasl.mechanism=OAUTHBEARER\nsasl.oauthbearer.token.endpoint.url=https://{address}/token\n\
         sasl.oauthbearer.client.credentials.client.id=a\nsasl.oauthbearer.client.credentials.client.secret=b\n"
    );
    sandbox.file("p", &login);
    let error = sandbox.run(&words("-F p topics list")).stderr;
    assert!(is_about_the_ca(&error), "{error}");
    assert!(error.contains("the option ssl.truststore.location in sasl.jaas.config"), "{error}");

    let line =
        format!("schemas list --schema-registry https://{address} -X http.read.timeout.ms=60000");
    let error = sandbox.run(&words(&line)).stderr;
    assert!(
        is_about_the_ca(&error) && error.contains("schema.registry.ssl.truststore.location"),
        "{error}"
    );
}

#[test]
fn connections_66_silent_tunnel_is_named_by_errors_and_the_doctor() {
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    let tunnel = silent.local_addr().unwrap();
    let sandbox = Sandbox::new();

    std::thread::scope(|scope| {
        for (setting, route) in [
            (
                format!("milena.address.map=kafka:9092={tunnel}"),
                format!("through {tunnel} of milena.address.map"),
            ),
            (format!("milena.socks5.proxy={tunnel}"), format!("through the SOCKS5 proxy {tunnel}")),
        ] {
            let sandbox = &sandbox;
            scope.spawn(move || {
                let doctor =
                    sandbox.start(&words(&format!("doctor -b kafka:9092 -X {setting} --json")));
                let line = format!(
                    "topics list -b kafka:9092 -X {setting} -X default.api.timeout.ms=4000"
                );
                let error = sandbox.run(&words(&line)).stderr;
                assert!(error.contains(&format!("kafka:9092 ({route})")), "{error}");

                let report: serde_json::Value =
                    serde_json::from_slice(&doctor.finish().stdout).unwrap();
                let finding = &report["findings"][0];
                assert!(finding["summary"].as_str().unwrap().contains(&route), "{report}");
                assert!(finding["remedy"].as_str().unwrap().starts_with("First check"), "{report}");
            });
        }
    });
}

#[test]
fn connections_66_invalid_map_names_its_entry() {
    for map in ["a:1=b:1,c:1,d:1=e:1", "a:1=b:1,A:1=c:1"] {
        let line = format!("topics list -b a:1 -X milena.address.map={map}");
        let error = Sandbox::new().run(&words(&line)).error(2);
        assert!(error.contains("in entry 2 of the list"), "{error}");
    }
}
