//! franz-go's client of a schema registry.

use anyhow::{Context as _, Result};
use milena_interop::{Client, start_milena};

const EXPECTED: &str = r#"types [AVRO PROTOBUF JSON]
contexts [.]
create numbers/1=1
create numbers/2=2
create 409
create types/money/1=3
create orders/1=4
create events/1=5
check true 0
check false 1
subjects [events numbers orders types/money]
versions [1 2]
latest numbers/2=2
text "int"
text {"type":"object"}
id PROTOBUF [{money.proto types/money 1}]
id [types/money]
id [{numbers 2}]
lookup orders/1=4
guid true
guid [{. 4}]
all 5
all 2
referrers 1
level BACKWARD
level FULL
level FULL
level 40408
mode IMPORT
import old/7=100
mode IMPORT
mode READWRITE
delete 42206
delete done
delete [2]
delete [1 2]
text 40403"#;

#[test]
fn schema_server_01_franz_go_uses_each_endpoint() -> Result<()> {
    let mut broker =
        start_milena(&["broker", "--memory", "--port", "0", "--schema-registry", "0"])?;
    let url = broker.wait_for(|line| line.starts_with("http://")).context("no URL")?;
    let Some(client) = Client::FranzGo.start(&["registry", &url, "numbers"])? else {
        return Ok(());
    };
    assert_eq!(client.finish()?, EXPECTED.lines().collect::<Vec<_>>());
    Ok(())
}
