//! Collects tracks with their slices and counters, and encodes them as packets.

use std::collections::BTreeMap;
use std::ops::Range;

use serde_json::Value;
use stormglass_sim::time::Instant;

use super::TraceInput;
use super::flows::Arrows;
use super::proto::{Message, annotation, counter, event, packet, process, trace, track};

/// Packet sequence ID, shared by all packets of a trace.
const SEQUENCE_ID: u64 = 1;

/// A slice or an instant on a track.
#[derive(Clone, Debug)]
pub(super) struct Slice {
    from: Instant,
    /// End of the slice; `None` for an instant.
    pub(super) until: Option<Instant>,
    name: String,
    arrows: Arrows,
    /// Debug annotations, by name.
    pub(super) annotations: Vec<(&'static str, Value)>,
}

impl Slice {
    pub(super) const fn instant(at: Instant, name: String, arrows: Arrows) -> Slice {
        Slice { from: at, until: None, name, arrows, annotations: Vec::new() }
    }
}

/// A track of a process.
#[derive(Clone, Debug)]
struct Track {
    uuid: u64,
    /// Unit of the values, if this is a counter track.
    unit: Option<&'static str>,
    slices: Vec<Slice>,
    values: Vec<(Instant, u64)>,
}

/// All tracks of a trace, by process and name. UUIDs are assigned in order of first use.
#[derive(Clone, Debug, Default)]
pub(super) struct Tracks {
    processes: Vec<(String, u64)>,
    tracks: BTreeMap<(u64, String), Track>,
    last_uuid: u64,
}

impl Tracks {
    /// Returns the UUID of a process, adding the process if it is new. Insertion order is kept.
    pub(super) fn ensure_process(&mut self, name: &str) -> u64 {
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

    /// Adds a slice or an instant to a track.
    pub(super) fn add(&mut self, process: &str, name: &str, slice: Slice) {
        self.ensure_track(process, name).slices.push(slice);
    }

    /// Adds a slice, clipped to the exported time window.
    pub(super) fn add_clipped(
        &mut self,
        input: &TraceInput<'_>,
        process: &str,
        track: &str,
        times: Range<Instant>,
        name: String,
    ) {
        let (from, until) = (times.start.max(input.window.start), times.end.min(input.window.end));
        if times.start < input.window.end && times.end >= input.window.start {
            let slice = Slice::instant(from, name, Arrows::default());
            let until = (until > from).then_some(until);
            self.add(process, track, Slice { until, ..slice });
        }
    }

    pub(super) fn add_counter_value(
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
    pub(super) fn into_bytes(self) -> Vec<u8> {
        let mut file = Vec::new();
        let mut write_packet = |packet: Message| {
            file.extend(Message::default().message(trace::PACKET, &packet).into_bytes());
        };
        for (number, (name, uuid)) in (1..).zip(&self.processes) {
            let process_descriptor =
                Message::default().number(process::PID, number).text(process::NAME, name);
            write_packet(descriptor_packet(
                Message::default()
                    .number(track::UUID, *uuid)
                    .message(track::PROCESS, &process_descriptor)
                    .number(track::CHILD_ORDERING, track::EXPLICIT),
            ));
        }
        let mut events: Vec<(Instant, u8, Message)> = Vec::new();
        for (rank, ((parent, name), contents)) in (0..).zip(&self.tracks) {
            let mut message = Message::default()
                .number(track::UUID, contents.uuid)
                .text(track::NAME, name)
                .number(track::PARENT, *parent)
                .number(track::RANK, rank);
            if let Some(unit) = contents.unit {
                let unit = Message::default().text(counter::UNIT_NAME, unit);
                message = message.message(track::COUNTER, &unit);
            }
            write_packet(descriptor_packet(message));
            contents.slices.iter().for_each(|slice| slice.push_events(contents.uuid, &mut events));
            for (at, value) in &contents.values {
                let value =
                    track_event(contents.uuid, event::COUNTER).number(event::COUNTER_VALUE, *value);
                events.push((*at, 1, value));
            }
        }
        // At the same instant, ends come before starts.
        events.sort_by_key(|(at, order, _)| (*at, *order));
        for (at, _, event) in events {
            let packet = Message::default().number(packet::TIMESTAMP, at.nanos());
            let packet = packet.number(packet::SEQUENCE, SEQUENCE_ID);
            write_packet(packet.message(packet::TRACK_EVENT, &event));
        }
        file
    }
}

impl Slice {
    fn push_events(&self, track: u64, out: &mut Vec<(Instant, u8, Message)>) {
        let kind = if self.until.is_some() { event::SLICE_BEGIN } else { event::INSTANT };
        let mut begin = track_event(track, kind).text(event::NAME, &self.name);
        begin = begin.text(event::CATEGORY, "stormglass");
        for (name, value) in &self.annotations {
            begin = begin.message(event::ANNOTATION, &debug_annotation(name, value));
        }
        for flow in &self.arrows.outgoing {
            begin = begin.fixed64(event::FLOW, *flow);
        }
        for flow in &self.arrows.incoming {
            begin = begin.fixed64(event::LAST_FLOW, *flow);
        }
        out.push((self.from, 1, begin));
        if let Some(until) = self.until {
            out.push((until, 0, track_event(track, event::SLICE_END)));
        }
    }
}

fn track_event(track: u64, kind: u64) -> Message {
    Message::default().number(event::TYPE, kind).number(event::TRACK, track)
}

fn descriptor_packet(track_descriptor: Message) -> Message {
    let packet = Message::default().number(packet::SEQUENCE, SEQUENCE_ID);
    packet.message(packet::TRACK_DESCRIPTOR, &track_descriptor)
}

fn debug_annotation(name: &str, value: &Value) -> Message {
    let message = Message::default().text(annotation::NAME, name);
    match value {
        Value::Bool(value) => message.number(annotation::BOOL, u64::from(*value)),
        Value::Number(value) => match (value.as_u64(), value.as_i64()) {
            (Some(value), _) => message.number(annotation::UINT, value),
            // A negative number takes all ten bytes of its two's complement.
            (None, Some(value)) => message.number(annotation::INT, value as u64),
            (None, None) => message.text(annotation::TEXT, &value.to_string()),
        },
        Value::String(value) => message.text(annotation::TEXT, value),
        value => message.text(annotation::TEXT, &value.to_string()),
    }
}
