//! Tests of the broker with raw request bytes. The workspace's `tests/kafka` compares the exchanges
//! of real clients with a real Kafka.

use proptest::prelude::*;
use stormglass_kafka_wire::broker::{ADVERTISED, Peer, Served, WireBroker};
use stormglass_kafka_wire::events::BrokerEvent;

mod replication;
#[path = "../../examples/serve.rs"]
#[expect(dead_code, reason = "its `main` is not called")]
mod server;

const JOIN: i16 = 11;
const HEARTBEAT: i16 = 12;
const SYNC: i16 = 14;
const SESSION: i32 = 10_000;

fn text(text: &str) -> Vec<u8> {
    [&(text.len() as i16).to_be_bytes(), text.as_bytes()].concat()
}

fn number(number: i32) -> Vec<u8> {
    number.to_be_bytes().into()
}

fn request(key: i16, version: i16, body: &[u8]) -> Vec<u8> {
    let frame =
        [&key.to_be_bytes()[..], &version.to_be_bytes(), &[0; 4], &text("c"), body].concat();
    [number(frame.len() as i32), frame].concat()
}

/// Sends bytes on a connection, and returns all that the broker then does.
fn send(broker: &mut WireBroker, connection: u64, bytes: &[u8], now: i64) -> Vec<Served> {
    broker.receive(connection, bytes);
    std::iter::from_fn(|| broker.serve(now)).collect()
}

fn broker_with(connections: u64) -> WireBroker {
    let mut broker = WireBroker::new(Default::default(), 1, Default::default());
    let peer = Peer { ports: vec![9092], ..Peer::default() };
    (1..=connections).for_each(|connection| broker.open(connection, None, peer.clone()));
    broker
}

/// Returns each answer with its connection, after the length and the header.
fn answers(served: &[Served]) -> Vec<(u64, &[u8])> {
    served
        .iter()
        .filter_map(|response| Some((response.connection?, response.answer.get(8..)?)))
        .collect()
}

fn join(member: &str) -> Vec<u8> {
    let protocols = [number(1), text("own"), number(1), vec![7]].concat();
    let body = [text("g"), number(SESSION), text(member), text("consumer"), protocols];
    request(JOIN, 0, &body.concat())
}

fn in_generation(key: i16, generation: i32, member: &str, rest: &[u8]) -> Vec<u8> {
    request(key, 0, &[text("g"), number(generation), text(member), rest.into()].concat())
}

#[test]
fn the_leader_assigns_and_a_silent_member_expires() {
    let broker = &mut broker_with(2);
    send(broker, 1, &join(""), 0);
    send(broker, 1, &in_generation(SYNC, 1, "c-1", &number(0)), 0);
    assert_eq!(answers(&send(broker, 2, &join(""), 0)), [], "it waits for the first member");
    let heartbeat = in_generation(HEARTBEAT, 1, "c-1", &[]);
    assert_eq!(answers(&send(broker, 1, &heartbeat, 0)), [(1, &[0, 27][..])], "a rebalance");
    assert_eq!(answers(&send(broker, 1, &join("c-1"), 0)).len(), 2);

    let follower = in_generation(SYNC, 2, "c-2", &number(0));
    assert_eq!(answers(&send(broker, 2, &follower, 0)), [], "it waits for the leader");
    let assignment = [number(1), text("c-2"), number(2), vec![4, 2]].concat();
    let synced = send(broker, 1, &in_generation(SYNC, 2, "c-1", &assignment), 0);
    assert_eq!(answers(&synced), [(1, &[0; 6][..]), (2, &[0, 0, 0, 0, 0, 2, 4, 2])]);

    send(broker, 2, &in_generation(HEARTBEAT, 2, "c-2", &[]), 5_000);
    let expired = BrokerEvent::Expired { group: "g".into(), member: "c-1".into() };
    assert_eq!(send(broker, 2, &[], i64::from(SESSION) + 1)[0].events, [expired]);
}

#[test]
fn what_the_broker_lacks_is_refused_by_name() {
    let refusal = |bytes: &[u8]| match &send(&mut broker_with(1), 1, bytes, 0)[1..] {
        [Served { closes: true, events, .. }] => format!("{events:?}"),
        other => panic!("{other:?}"),
    };
    assert!(refusal(&request(15, 0, &[])).contains("DescribeGroups in version 0"));
    assert!(refusal(&request(76, 1, &[0])).contains("share groups"));
    assert!(refusal(&request(88, 0, &[0])).contains("group.protocol=streams"));
    assert!(refusal(&number(1 << 28)).contains("more than"));
    assert!(refusal(&request(JOIN, 0, &text("g"))).contains("a malformed request JoinGroup"));
    assert!(refusal(b"GET /health HTTP/1.1\r\n\r\n").contains("`GET /health`"));
}

#[test]
fn the_registry_gives_one_id_to_one_schema() {
    let broker = &mut broker_with(1);
    let mut ask = |line: &str, body: &str| {
        let request = format!("{line} HTTP/1.1\r\nContent-Length: {}\r\n\r\n{body}", body.len());
        let answer = send(broker, 1, request.as_bytes(), 0).pop().unwrap().answer;
        String::from_utf8(answer).unwrap().split("\r\n\r\n").last().unwrap().to_string()
    };
    let (long, spaced) = (r#"{"schema": "\"long\""}"#, r#"{"schema": " \"long\""}"#);
    assert_eq!(ask("POST /subjects/a/versions", long), r#"{"id":1}"#);
    assert_eq!(ask("POST /subjects/b/versions?normalize=false", spaced), r#"{"id":1}"#);
    assert_eq!(ask("POST /subjects/a/versions", r#"{"schema": "\"int\""}"#), r#"{"id":2}"#);
    assert!(ask("GET /subjects/a/versions/latest", "").contains(r#""version":2"#));
    assert!(ask("GET /schemas/ids/1", "").contains("long"));
    assert!(ask("GET /subjects/c/versions/1", "").contains("40401"));
}

#[test]
#[ignore = "slow: a few seconds"]
#[allow(clippy::disallowed_methods, clippy::disallowed_types, reason = "the client is real")]
fn medium_generated_dialogues_end_as_on_kafka() {
    const FOLDER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/kafka");
    let recorded = std::fs::read_to_string(format!("{FOLDER}/recorded/generated.txt")).unwrap();
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let (address, count) = (listener.local_addr().unwrap(), recorded.lines().count());
    std::thread::spawn(move || server::serve(&listener));
    let mut python = std::process::Command::new("python3");
    python.args(["-B", "generated.py", &address.to_string(), "0", &count.to_string()]);
    let output = python.current_dir(FOLDER).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let simulated = String::from_utf8(output.stdout).unwrap();
    assert_eq!(simulated.lines().count(), count);
    simulated.lines().zip(recorded.lines()).for_each(|(ours, real)| assert_eq!(ours, real));
}

/// Mostly small bytes: lengths then fit, and requests are often valid.
fn byte() -> impl Strategy<Value = u8> {
    prop_oneof![8 => Just(0), 3 => 1..3_u8, 1 => any::<u8>()]
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(2_000))]

    #[test]
    fn any_request_is_answered_or_waits_or_closes_its_connection(
        (key, min, max) in proptest::sample::select(ADVERTISED),
        version in 0..20_i16,
        body in proptest::collection::vec(byte(), 0..80),
    ) {
        let bytes = request(key as i16, min + version % (max - min + 1), &body);
        let served = send(&mut broker_with(1), 1, &bytes, 0);
        prop_assert!(served.iter().any(|served| served.connection == Some(1)));
        for event in served.iter().flat_map(|served| &served.events) {
            if let BrokerEvent::Unsupported { what, .. } = event {
                prop_assert!(!what.contains("not available"), "a wrong field: {what}");
            }
        }
    }
}
