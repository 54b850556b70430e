//! Tests that parse Perfetto traces as Perfetto does.

use std::collections::{BTreeMap, BTreeSet};

use crate::executable::Folder;

/// A short run with three faults.
const SHORT: [&str; 6] = ["run", "word-count", "--seed", "3", "--set", "input.words.count=5000"];

/// Protobuf type of a field in Perfetto's published schema.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Type {
    Number,
    Fixed,
    Text,
    Nested(&'static str),
}

/// Fields that Stormglass writes, as defined in `protos/perfetto/trace`: message, number, name,
/// type.
const SCHEMA: [(&str, u32, &str, Type); 27] = [
    ("Trace", 1, "packet", Type::Nested("TracePacket")),
    ("TracePacket", 8, "timestamp", Type::Number),
    ("TracePacket", 10, "trusted_packet_sequence_id", Type::Number),
    ("TracePacket", 11, "track_event", Type::Nested("TrackEvent")),
    ("TracePacket", 60, "track_descriptor", Type::Nested("TrackDescriptor")),
    ("TrackDescriptor", 1, "uuid", Type::Number),
    ("TrackDescriptor", 2, "name", Type::Text),
    ("TrackDescriptor", 3, "process", Type::Nested("ProcessDescriptor")),
    ("TrackDescriptor", 5, "parent_uuid", Type::Number),
    ("TrackDescriptor", 8, "counter", Type::Nested("CounterDescriptor")),
    ("TrackDescriptor", 11, "child_ordering", Type::Number),
    ("TrackDescriptor", 12, "sibling_order_rank", Type::Number),
    ("ProcessDescriptor", 1, "pid", Type::Number),
    ("ProcessDescriptor", 6, "process_name", Type::Text),
    ("CounterDescriptor", 6, "unit_name", Type::Text),
    ("TrackEvent", 4, "debug_annotations", Type::Nested("DebugAnnotation")),
    ("TrackEvent", 9, "type", Type::Number),
    ("TrackEvent", 11, "track_uuid", Type::Number),
    ("TrackEvent", 22, "categories", Type::Text),
    ("TrackEvent", 23, "name", Type::Text),
    ("TrackEvent", 30, "counter_value", Type::Number),
    ("TrackEvent", 47, "flow_ids", Type::Fixed),
    ("TrackEvent", 48, "terminating_flow_ids", Type::Fixed),
    ("DebugAnnotation", 2, "bool_value", Type::Number),
    ("DebugAnnotation", 3, "uint_value", Type::Number),
    ("DebugAnnotation", 6, "string_value", Type::Text),
    ("DebugAnnotation", 10, "name", Type::Text),
];

/// Decoded protobuf message, with its fields in order.
#[derive(Clone, Debug)]
struct Message(Vec<(&'static str, Field)>);

#[derive(Clone, Debug)]
enum Field {
    Number(u64),
    Text(String),
    Nested(Message),
}

impl Message {
    /// Decodes a message of type `message_type`. Panics if it does not match the schema.
    fn read(message_type: &str, mut bytes: &[u8]) -> Message {
        let mut fields = Vec::new();
        while !bytes.is_empty() {
            let key = varint(&mut bytes);
            let number = (key >> 3) as u32;
            let known =
                SCHEMA.iter().find(|(message, n, ..)| *message == message_type && *n == number);
            let (_, _, name, kind) =
                known.unwrap_or_else(|| panic!("{message_type} has no field {number}"));
            let field = match (key & 7, kind) {
                (0, Type::Number) => Field::Number(varint(&mut bytes)),
                (1, Type::Fixed) => {
                    let (value, rest) = bytes.split_at(8);
                    bytes = rest;
                    Field::Number(u64::from_le_bytes(value.try_into().unwrap()))
                }
                (2, Type::Text | Type::Nested(_)) => {
                    let length = varint(&mut bytes) as usize;
                    let (value, rest) = bytes.split_at(length);
                    bytes = rest;
                    match kind {
                        Type::Nested(schema) => Field::Nested(Message::read(schema, value)),
                        _ => Field::Text(String::from_utf8(value.to_vec()).unwrap()),
                    }
                }
                (wire, kind) => {
                    panic!("{message_type}.{name} is {kind:?} and has wire type {wire}")
                }
            };
            fields.push((*name, field));
        }
        Message(fields)
    }

    fn all(&self, name: &str) -> impl Iterator<Item = &Field> {
        self.0.iter().filter(move |(known, _)| *known == name).map(|(_, field)| field)
    }
    fn numbers(&self, name: &str) -> Vec<u64> {
        let number = |field: &Field| match field {
            Field::Number(n) => *n,
            other => panic!("{name} is {other:?}"),
        };
        self.all(name).map(number).collect()
    }
    fn number(&self, name: &str) -> Option<u64> {
        self.numbers(name).first().copied()
    }
    fn text(&self, name: &str) -> Option<&str> {
        self.all(name).find_map(|field| match field {
            Field::Text(text) => Some(text.as_str()),
            _ => None,
        })
    }
    fn nested(&self, name: &str) -> Option<&Message> {
        self.all(name).find_map(|field| match field {
            Field::Nested(message) => Some(message),
            _ => None,
        })
    }
}

fn varint(bytes: &mut &[u8]) -> u64 {
    let mut value = 0;
    for shift in (0..).step_by(7) {
        let (first, rest) = bytes.split_first().unwrap();
        *bytes = rest;
        value |= u64::from(first & 0x7f) << shift;
        if first & 0x80 == 0 {
            break;
        }
    }
    value
}

/// All packets match the schema, tracks are described before use, slices nest, timestamps never
/// decrease, and every flow has two ends.
#[test]
fn a_trace_is_what_perfetto_reads() {
    let folder = Folder::new("perfetto");
    let export = ["--export", "perfetto=run.trace"];
    let output = folder.run(&[&SHORT[..], &export].concat());
    assert_eq!((output.code, output.err.as_str()), (Some(0), ""), "{}", output.out);
    let trace = Message::read("Trace", &std::fs::read(folder.path("run.trace")).unwrap());
    let mut tracks: BTreeMap<u64, String> = BTreeMap::new();
    let mut parents = BTreeSet::new();
    let mut open: BTreeMap<u64, u32> = BTreeMap::new();
    let (mut begun, mut arrived) = (BTreeMap::new(), BTreeMap::new());
    let mut names: BTreeSet<String> = BTreeSet::new();
    let mut last = 0;
    for packet in trace.all("packet") {
        let Field::Nested(packet) = packet else { panic!("a packet is a message") };
        assert_eq!(packet.number("trusted_packet_sequence_id"), Some(1));
        if let Some(track) = packet.nested("track_descriptor") {
            let process = track.nested("process").and_then(|process| process.text("process_name"));
            let name = process.or(track.text("name")).unwrap().to_string();
            if process.is_some() {
                parents.insert(track.number("uuid").unwrap());
            } else {
                assert!(parents.contains(&track.number("parent_uuid").unwrap()), "{name}");
            }
            assert_eq!(tracks.insert(track.number("uuid").unwrap(), name), None);
            continue;
        }
        let (event, time) = (packet.nested("track_event").unwrap(), packet.number("timestamp"));
        let track = event.number("track_uuid").unwrap();
        assert!(tracks.contains_key(&track), "an event on no track");
        assert!(time >= Some(last), "time runs backwards");
        last = time.unwrap();
        match event.number("type").unwrap() {
            1 => *open.entry(track).or_default() += 1,
            2 => {
                let depth = open.get_mut(&track).filter(|depth| **depth > 0);
                *depth.expect("it ends what has not begun") -= 1;
            }
            3 => {}
            4 => assert!(event.number("counter_value").is_some()),
            other => panic!("no type of event: {other}"),
        }
        names.extend(event.text("name").map(str::to_string));
        for flow in event.numbers("flow_ids") {
            assert_eq!(begun.insert(flow, last), None, "an arrow begins twice");
        }
        for flow in event.numbers("terminating_flow_ids") {
            assert_eq!(arrived.insert(flow, last), None, "an arrow ends twice");
        }
    }
    assert!(open.values().all(|depth| *depth == 0), "something never ends");
    for process in ["cluster", "coordinator-1", "broker", "store", "worker-1", "worker-4"] {
        assert!(tracks.values().any(|name| name == process), "there is no {process}");
    }
    for part in ["faults", "tuples", "chk1", "checkpoint-completed", "restored", "process 2"] {
        let some = names
            .iter()
            .chain(tracks.values())
            .any(|name| name.contains(part) || part == "faults" && name.starts_with("fault "));
        assert!(some, "nothing is called {part}");
    }
    assert!(begun.len() > 500, "only {} arrows", begun.len());
    for (flow, from) in &begun {
        let to = arrived.get(flow).unwrap_or_else(|| panic!("arrow {flow} has no end"));
        assert!(from <= to, "an arrow against time");
    }
    assert_eq!(begun.len(), arrived.len());
}

#[test]
fn a_trace_of_a_window_has_nothing_else() {
    let folder = Folder::new("perfetto_window");
    let export = ["--export", "perfetto=run.trace", "--from", "1s", "--until", "1200ms"];
    assert_eq!(folder.run(&[&SHORT[..], &export].concat()).err, "");
    let trace = Message::read("Trace", &std::fs::read(folder.path("run.trace")).unwrap());
    let times: Vec<u64> = trace
        .all("packet")
        .filter_map(|packet| match packet {
            Field::Nested(packet) => packet.number("timestamp"),
            _ => None,
        })
        .collect();
    assert!(times.len() > 50);
    // A batch that begins inside the window may end slightly after it.
    assert!(times.iter().all(|time| (1_000_000_000..1_210_000_000).contains(time)));
}
