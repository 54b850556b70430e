//! Bytes of Apache Thrift: values in words, and what its protocols make of them.
//!
//! Libraries differ in the order of sets and maps; ours is that of the Rust library, which sorts.

use std::fmt::Write;

use serde_json::Value as Json;
use stormglass_engine::wire::thrift::binary::BinaryProtocol;
use stormglass_engine::wire::thrift::compact::CompactProtocol;
use stormglass_engine::wire::thrift::{ThriftMessage, ThriftMessageKind, ThriftProtocol};

use crate::Outcome;

mod library;
mod text;
mod tree;

use text::Text;
use tree::{read_again, write_struct};

/// Whether a case is from Thrift.
pub(crate) fn is_meant(folder: &str, system: &str) -> bool {
    folder == "thrift" || system.starts_with("Apache Thrift")
}

pub(crate) fn run(case: &Json) -> Outcome {
    let steps = case["steps"].as_array().map_or(&[][..], Vec::as_slice);
    for (at, step) in steps.iter().enumerate() {
        let (step, seen) = (step.as_str().unwrap_or_default(), &case["seen"][at]);
        let recorded = seen["rust"].as_str().or(seen.as_str()).unwrap_or_default();
        let what = case["what"].as_str().unwrap_or_default();
        let bytes = match step {
            _ if !step.starts_with("write ") => return Outcome::NotRun("reading"),
            _ if step.contains("compact") => written::<CompactProtocol>(what),
            _ if what.starts_with("message") && !step.contains("(strict)") => {
                return Outcome::NotRun("messages without a version");
            }
            _ => written::<BinaryProtocol>(what),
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

/// What a protocol writes for a struct or a message; reading it back gives the same.
fn written<P: ThriftProtocol>(what: &str) -> Result<Vec<u8>, String> {
    let mut bytes = Vec::new();
    if let Some(message) = what.strip_prefix("message:") {
        let (kind, name, number) = message_of(message).ok_or(format!("what is {what}"))?;
        let message = ThriftMessage { kind, name: &name, number };
        P::write_message(&message, &mut bytes);
        let mut rest = &bytes[..];
        assert_eq!(P::read_message(&mut rest), Some(message));
        assert!(rest.is_empty());
        write_struct::<P>(&[], &mut bytes);
        return Ok(bytes);
    }
    let fields = Text::new(what).structure()?;
    write_struct::<P>(&fields, &mut bytes);
    read_again::<P>(&bytes);
    Ok(bytes)
}

/// `call "ping", sequence number 1, arguments an empty struct`
fn message_of(text: &str) -> Option<(ThriftMessageKind, String, i32)> {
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
