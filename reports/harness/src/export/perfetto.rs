//! Builds a Perfetto trace: collects slices and counter values on tracks, and encodes them as
//! protobuf packets.

use std::collections::BTreeMap;
use std::ops::Range;

use prost::Message;
use serde_json::Value;
use stormglass_sim::time::Instant;

use self::proto::{
    CounterDescriptor, DebugAnnotation, EXPLICIT_ORDERING, ProcessDescriptor, Trace, TracePacket,
    TrackDescriptor, TrackEvent, TrackEventType,
};

mod proto;

/// Ids of the Perfetto flows, drawn as arrows, that start or end at one slice.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Arrows {
    /// Flows that start here.
    pub outgoing: Vec<u64>,
    /// Flows that end here.
    pub incoming: Vec<u64>,
}

/// Packet sequence ID, shared by all packets of a trace.
const SEQUENCE_ID: u32 = 1;

/// Whether these are the first bytes of a trace.
pub(crate) fn is_trace(head: &[u8]) -> bool {
    // The first byte is the key of the field `Trace::packet`.
    let packet = head.strip_prefix(b"\n").map(TracePacket::decode_length_delimited);
    matches!(packet, Some(Ok(TracePacket { trusted_packet_sequence_id: Some(SEQUENCE_ID), .. })))
}

/// A slice or an instant on a track.
#[derive(Clone, Debug)]
pub struct Slice {
    from: Instant,
    /// End of the slice; `None` for an instant.
    pub until: Option<Instant>,
    name: String,
    arrows: Arrows,
    /// Debug annotations, by name.
    pub annotations: Vec<(&'static str, Value)>,
}

impl Slice {
    /// Creates an instant event without annotations.
    pub const fn instant(at: Instant, name: String, arrows: Arrows) -> Slice {
        Slice { from: at, until: None, name, arrows, annotations: Vec::new() }
    }
}

#[derive(Clone, Debug)]
struct Track {
    uuid: u64,
    /// Unit of the values, if this is a counter track.
    unit: Option<&'static str>,
    slices: Vec<Slice>,
    values: Vec<(Instant, u64)>,
}

/// All tracks of a trace, by process UUID and name. UUIDs are assigned in order of first use.
#[derive(Clone, Debug)]
pub struct Tracks {
    /// The exported time window.
    window: Range<Instant>,
    processes: Vec<(String, u64)>,
    tracks: BTreeMap<(u64, String), Track>,
    last_uuid: u64,
}

impl Tracks {
    /// Creates an empty trace that covers `window`.
    pub fn new(window: Range<Instant>) -> Tracks {
        Tracks { window, processes: Vec::new(), tracks: BTreeMap::new(), last_uuid: 0 }
    }

    /// Returns the UUID of a process, adding the process if it is new. Insertion order is kept.
    pub fn ensure_process(&mut self, name: &str) -> u64 {
        if let Some((_, uuid)) = self.processes.iter().find(|(known, _)| known == name) {
            return *uuid;
        }
        self.last_uuid += 1;
        self.processes.push((name.to_string(), self.last_uuid));
        self.last_uuid
    }

    fn ensure_track(&mut self, process: &str, name: &str) -> &mut Track {
        let key = (self.ensure_process(process), name.to_string());
        let last_uuid = &mut self.last_uuid;
        self.tracks.entry(key).or_insert_with(|| {
            *last_uuid += 1;
            Track { uuid: *last_uuid, unit: None, slices: Vec::new(), values: Vec::new() }
        })
    }

    /// Adds a slice to the track `name` of a process, creating both if necessary.
    pub fn add(&mut self, process: &str, name: &str, slice: Slice) {
        self.ensure_track(process, name).slices.push(slice);
    }

    /// Adds a slice, clipped to the exported time window.
    pub fn add_clipped(&mut self, process: &str, track: &str, times: Range<Instant>, name: String) {
        let window = &self.window;
        let (from, until) = (times.start.max(window.start), times.end.min(window.end));
        if times.start < window.end && times.end >= window.start {
            let slice = Slice::instant(from, name, Arrows::default());
            let until = (until > from).then_some(until);
            self.add(process, track, Slice { until, ..slice });
        }
    }

    /// Adds a sample to the counter track `name` of a process, creating both if necessary.
    pub fn add_counter_value(
        &mut self,
        process: &str,
        name: &str,
        unit: &'static str,
        at: Instant,
        value: u64,
    ) {
        let track = self.ensure_track(process, name);
        track.unit = Some(unit);
        track.values.push((at, value));
    }

    /// Encodes the trace: descriptors first, then events in time order.
    pub fn into_bytes(self) -> Vec<u8> {
        let mut file = Vec::new();
        // Concatenated traces are one trace, so the packets need not be in memory all at once.
        let mut write = |packet| {
            let packet = TracePacket { trusted_packet_sequence_id: Some(SEQUENCE_ID), ..packet };
            file.extend(Trace { packet: vec![packet] }.encode_to_vec());
        };
        let mut describe =
            |track| write(TracePacket { track_descriptor: Some(track), ..Default::default() });
        for (pid, (name, uuid)) in (1..).zip(self.processes) {
            describe(TrackDescriptor {
                uuid: Some(uuid),
                process: Some(ProcessDescriptor { pid: Some(pid), process_name: Some(name) }),
                child_ordering: Some(EXPLICIT_ORDERING),
                ..Default::default()
            });
        }
        let mut events: Vec<(Instant, TrackEvent)> = Vec::new();
        for (rank, ((parent, name), track)) in (0..).zip(self.tracks) {
            describe(TrackDescriptor {
                uuid: Some(track.uuid),
                name: Some(name),
                parent_uuid: Some(parent),
                sibling_order_rank: Some(rank),
                counter: track.unit.map(|unit| CounterDescriptor { unit_name: Some(unit.into()) }),
                ..Default::default()
            });
            track.slices.into_iter().for_each(|slice| slice.push_events(track.uuid, &mut events));
            for (at, value) in track.values {
                let event = track_event(track.uuid, TrackEventType::Counter);
                events.push((at, TrackEvent { counter_value: Some(value as i64), ..event }));
            }
        }
        // At the same instant, ends come before starts.
        let end = Some(TrackEventType::SliceEnd as i32);
        events.sort_by_key(|(at, event)| (*at, event.r#type != end));
        for (at, event) in events {
            let (timestamp, track_event) = (Some(at.nanos()), Some(event));
            write(TracePacket { timestamp, track_event, ..Default::default() });
        }
        file
    }
}

impl Slice {
    fn push_events(self, track: u64, out: &mut Vec<(Instant, TrackEvent)>) {
        let kind = self.until.map_or(TrackEventType::Instant, |_| TrackEventType::SliceBegin);
        let begin = TrackEvent {
            name: Some(self.name),
            categories: vec!["stormglass".to_string()],
            debug_annotations: self.annotations.into_iter().map(debug_annotation).collect(),
            flow_ids: self.arrows.outgoing,
            terminating_flow_ids: self.arrows.incoming,
            ..track_event(track, kind)
        };
        out.push((self.from, begin));
        out.extend(self.until.map(|until| (until, track_event(track, TrackEventType::SliceEnd))));
    }
}

fn track_event(track: u64, kind: TrackEventType) -> TrackEvent {
    TrackEvent { r#type: Some(kind as i32), track_uuid: Some(track), ..Default::default() }
}

fn debug_annotation((name, value): (&str, Value)) -> DebugAnnotation {
    let mut annotation = DebugAnnotation { name: Some(name.to_string()), ..Default::default() };
    match value {
        Value::Bool(value) => annotation.bool_value = Some(value),
        Value::Number(value) if value.is_u64() => annotation.uint_value = value.as_u64(),
        Value::Number(value) if value.is_i64() => annotation.int_value = value.as_i64(),
        Value::String(value) => annotation.string_value = Some(value),
        value => annotation.string_value = Some(value.to_string()),
    }
    annotation
}
