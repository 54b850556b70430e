//! Formatting and parsing of durable-store messages in dialogues.

use std::sync::Arc;

use stormglass_api::ids::{Generation, Partition, Root, TaskId};
use stormglass_cluster::message::Message;
use stormglass_cluster::message::store::{CopyRequest, PacketNumber, PutPacket};
use stormglass_cluster::message::store::{Get, GetDone};
use stormglass_cluster::model::files::{FileId, FileReadError, FileRef, Replicas};
use stormglass_cluster::model::snapshot::Snapshot;
use stormglass_cluster::store_client::pipeline::{packet_count, slice_packet};
use stormglass_sim::payload::Payload;

use super::message_text::{LineTokens, snapshot};

/// Default pipeline, which dialogues do not name.
const DEFAULT_PIPELINE: u32 = 1;

fn format_pipeline(pipeline: u32) -> String {
    match pipeline {
        DEFAULT_PIPELINE => String::new(),
        copy if copy >> 31 == 1 => format!(" copy {}", copy & 0xffff),
        other => format!(" pipeline {other}"),
    }
}

fn format_stores(stores: Replicas) -> String {
    stores.iter().map(|at| format!("s{at}")).collect::<Vec<_>>().join(" ")
}

fn format_packet(packet: u32, packets: u32, data: &Payload) -> String {
    match packets {
        1 => snapshot(data),
        _ => format!("packet {} of {packets}, {} bytes", packet + 1, data.size()),
    }
}

/// Formats one packet of a file upload.
pub(crate) fn put(put: &PutPacket) -> String {
    let onward: String = put.downstream.iter().map(|at| format!(" then s{at}")).collect();
    let contents = format_packet(put.packet, put.packets, &put.data);
    format!("Put {}{}{onward}: {contents}", put.id, format_pipeline(put.pipeline))
}

/// Formats a durable-store message. Returns `None` for other messages.
pub(crate) fn format_message(message: &Message) -> Option<String> {
    Some(match message {
        Message::PutAck { id, pipeline: number, packets } => {
            format!("PutTaken {id}{}: {packets}", format_pipeline(*number))
        }
        Message::PutDone { id, pipeline: number, durable, stores } => {
            let negation = if *durable { "" } else { " not" };
            format!(
                "PutDone {id}{}:{negation} in {}",
                format_pipeline(*number),
                format_stores(*stores)
            )
        }
        Message::GetDone(got) => {
            let GetDone { task, generation, packet, data, .. } = &**got;
            let contents = match data {
                Ok(data) => format_packet(packet.index, packet.count, data),
                Err(flaw) => format!("{flaw:?}").to_lowercase(),
            };
            format!("GetDone {generation} {task}: {contents}")
        }
        Message::Inventory { up_to, files } => {
            let files: Vec<String> = files.iter().map(ToString::to_string).collect();
            format!("Inventory up to {up_to}: {}", files.join(", "))
        }
        Message::ReplicaCorrupt { id, store } => format!("Flawed {id} in s{store}"),
        Message::Unreadable { checkpoint, generation, task } => {
            format!("Unreadable {checkpoint} of {task} in {generation}")
        }
        Message::Copy(copy) => {
            let CopyRequest { file, to, pipeline: number, .. } = &**copy;
            format!("Copy {} to s{to}{}", file.id, format_pipeline(*number))
        }
        Message::Copied { id, to, durable } => {
            format!("Copied {id} to s{to}{}", if *durable { "" } else { ", not" })
        }
        _ => return None,
    })
}

/// Parses a list of stores such as `s0 s2`.
fn stores(words: &mut LineTokens<'_>) -> Replicas {
    let mut stores = Replicas::default();
    while words.0.peek().is_some_and(|word| word.starts_with('s')) {
        stores = stores.with(words.number() as u16);
    }
    stores
}

fn parse_pipeline(words: &mut LineTokens<'_>) -> u32 {
    if words.accept("pipeline") {
        words.number()
    } else if words.accept("copy") {
        1 << 31 | 1 << 16 | words.number()
    } else {
        DEFAULT_PIPELINE
    }
}

/// Parses a durable-store message. `saved` holds the packets uploaded so far.
pub(crate) fn parse(verb: &str, words: &mut LineTokens<'_>, saved: &[Arc<PutPacket>]) -> Message {
    if verb == "inventory" {
        let up_to = words.checkpoint();
        let mut files = Vec::new();
        while words.0.peek().is_some() {
            files.push(words.file());
        }
        return Message::Inventory { up_to, files: files.into() };
    }
    if verb == "unreadable" {
        let (checkpoint, generation) = (words.checkpoint(), words.generation());
        return Message::Unreadable { checkpoint, generation, task: words.task() };
    }
    if verb == "getdone" {
        return parse_get_done(words, saved);
    }
    let id = words.file();
    match verb {
        "put" => parse_put(id, words),
        "puttaken" => {
            let pipeline = parse_pipeline(words);
            Message::PutAck { id, pipeline, packets: words.number() }
        }
        "putdone" => {
            let pipeline = parse_pipeline(words);
            let durable = !words.accept("unknown");
            let stores = match stores(words) {
                Replicas(0) => Replicas::one(0),
                stores => stores,
            };
            Message::PutDone { id, pipeline, durable, stores }
        }
        "get" => {
            let generation = words.generation();
            let print = file(words.0.next().map_or(0, super::message_text::number)).checksum();
            Message::Get(Arc::new(Get { id, checksum: print, task: writer(id).0, generation }))
        }
        "flawed" => Message::ReplicaCorrupt { id, store: words.number() as u16 },
        "copy" => {
            let replicas = stores(words);
            assert!(words.accept("to"), "copy FILE [HOLDERS] to STORE VALUE");
            let to = words.number() as u16;
            let data = file(words.number());
            let (generation, pipeline) = (writer(id).1, 1 << 31 | 1 << 16 | 1);
            let file = FileRef { id, bytes: data.size(), checksum: data.checksum(), replicas };
            Message::Copy(Arc::new(CopyRequest { file, to, generation, pipeline }))
        }
        "copied" => {
            let to = words.number() as u16;
            Message::Copied { id, to, durable: !words.accept("not") }
        }
        _ => unreachable!("the verbs are listed where they are read"),
    }
}

/// Parses `getdone g2 chk1 g1 t3 [nothing | rotten | unknown]`. The reply carries the data uploaded
/// under that name, or the given error.
fn parse_get_done(words: &mut LineTokens<'_>, saved: &[Arc<PutPacket>]) -> Message {
    let (generation, id) = (words.generation(), words.file());
    let flaws = [
        ("nothing", FileReadError::Missing),
        ("rotten", FileReadError::Rotten),
        ("unknown", FileReadError::Unknown),
    ];
    let flaw = flaws.iter().find(|(word, _)| words.accept(word)).map(|(_, flaw)| *flaw);
    let mut packets: Vec<Payload> = Vec::new();
    for put in saved.iter().filter(|put| put.id == id) {
        if put.packet as usize == packets.len() {
            packets.push(put.data.clone());
        }
    }
    let data = flaw.map_or_else(|| Ok(Payload::concat(&packets)), Err);
    let packet = PacketNumber { index: 0, count: 1 };
    Message::GetDone(Arc::new(GetDone { task: writer(id).0, generation, id, packet, data }))
}

/// Returns a snapshot file that holds one source offset.
fn file(at: u32) -> Payload {
    let positions = vec![Root::new(Partition(0), at.into())];
    Snapshot { positions, ..Snapshot::default() }.encode()
}

/// Parses `put chk1 g1 t3 7 [pipeline 2] [then s1] [packet 1 of 28 bytes]`: the file's offset
/// value, the pipeline, the stores to forward to, and the packet number and size.
fn parse_put(id: FileId, words: &mut LineTokens<'_>) -> Message {
    let whole = file(words.number());
    let pipeline = parse_pipeline(words);
    let mut onward = Vec::new();
    while words.accept("then") {
        onward.push(words.number() as u16);
    }
    let (mut at, mut size) = (0, whole.size());
    if words.accept("packet") {
        at = words.number() - 1;
        assert!(words.accept("of"), "packet N of BYTES");
        size = words.number().into();
    }
    Message::Put(Arc::new(PutPacket {
        id,
        generation: writer(id).1,
        pipeline,
        downstream: onward,
        packet: at,
        packets: packet_count(whole.size(), size),
        checksum: whole.checksum(),
        data: slice_packet(&whole, size, at),
    }))
}

fn writer(id: FileId) -> (TaskId, Generation) {
    id.writer().expect("the file of a snapshot")
}
