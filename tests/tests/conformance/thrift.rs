//! Compares encodings with Apache Thrift's. A case describes a value in text and records its bytes
//! in each protocol.
//!
//! Thrift libraries order sets and maps differently. We follow the Rust library, which sorts them.

use std::fmt::Write;

use serde_json::Value as Json;
use stormglass_engine::wire::thrift::binary::BinaryProtocol;
use stormglass_engine::wire::thrift::compact::CompactProtocol;
use stormglass_engine::wire::thrift::{ThriftMessage, ThriftMessageKind, ThriftProtocol};

use crate::Outcome;

mod library;
mod text;
mod tree;

use text::ValueParser;
use tree::{assert_round_trip, write_struct};

/// Whether a case is from Thrift.
pub(crate) fn handles_case(folder: &str, system: &str) -> bool {
    folder == "thrift" || system.starts_with("Apache Thrift")
}

pub(crate) fn run(case: &Json) -> Outcome {
    let steps = case["steps"].as_array().map_or(&[][..], Vec::as_slice);
    for (at, step) in steps.iter().enumerate() {
        let (step, seen) = (step.as_str().unwrap_or_default(), &case["seen"][at]);
        let recorded = seen["rust"].as_str().or(seen.as_str()).unwrap_or_default();
        let description = case["what"].as_str().unwrap_or_default();
        let bytes = match step {
            _ if !step.starts_with("write ") => return Outcome::NotRun("reading"),
            _ if step.contains("compact") => encode::<CompactProtocol>(description),
            _ if description.starts_with("message") && !step.contains("(strict)") => {
                return Outcome::NotRun("messages without a version");
            }
            _ => encode::<BinaryProtocol>(description),
        };
        let got = match bytes {
            Ok(bytes) => hexadecimal(&bytes),
            Err(unknown) => return Outcome::Differs(format!("  {unknown}")),
        };
        if got != recorded {
            return Outcome::Differs(format!("  recorded {recorded}\n  got      {got}"));
        }
    }
    Outcome::Equal
}

fn hexadecimal(bytes: &[u8]) -> String {
    bytes.iter().fold(String::new(), |mut text, byte| {
        write!(text, "{byte:02x}").expect("a string takes everything");
        text
    })
}

/// Encodes the described struct or message, and checks that it survives a round trip.
fn encode<P: ThriftProtocol>(description: &str) -> Result<Vec<u8>, String> {
    let mut bytes = Vec::new();
    if let Some(message) = description.strip_prefix("message:") {
        let (kind, name, number) =
            parse_message(message).ok_or(format!("what is {description}"))?;
        let message = ThriftMessage { kind, name: &name, sequence_id: number };
        P::write_message(&message, &mut bytes);
        let mut rest = &bytes[..];
        assert_eq!(P::read_message(&mut rest), Some(message));
        assert!(rest.is_empty());
        write_struct::<P>(&[], &mut bytes);
        return Ok(bytes);
    }
    let fields = ValueParser::new(description).structure()?;
    write_struct::<P>(&fields, &mut bytes);
    assert_round_trip::<P>(&bytes);
    Ok(bytes)
}

/// Parses `call "ping", sequence number 1, arguments an empty struct`.
fn parse_message(text: &str) -> Option<(ThriftMessageKind, String, i32)> {
    let (kind, rest) = text.trim().split_once(' ')?;
    let kind = match kind {
        "call" => ThriftMessageKind::Call,
        "reply" => ThriftMessageKind::Reply,
        "exception" => ThriftMessageKind::Exception,
        "oneway" => ThriftMessageKind::Oneway,
        _ => return None,
    };
    let (name, rest) = rest.strip_prefix('"')?.split_once("\", sequence number ")?;
    let number = rest.strip_suffix(", arguments an empty struct")?.parse().ok()?;
    Some((kind, name.to_string(), number))
}
