//! Functions of URLs, encodings and single characters.

use std::fmt::Write as _;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use sha2::Digest;
use stormglass_api::value::Value;

use super::{
    Argument, ScalarFunction, TEXT_TO_INT, TEXT_TO_TEXT, TypeRule, int_arg, lenient, strict,
    string_arg, text_result, texts_then_ints,
};
use crate::types::{STRING, SqlType};

const TEXT_TO_BOOLEAN: TypeRule = |t| texts_then_ints(t.len(), t).then_some(SqlType::Boolean);
const INT_TO_TEXT: TypeRule = |t| texts_then_ints(0, t).then_some(STRING);
const BYTES_TO_TEXT: TypeRule = |t| (t[0].is_text() || t[0] == SqlType::Bytes).then_some(STRING);

/// Returns the bytes of the first argument, which may also be a text.
fn bytes_arg(args: &[Argument]) -> &[u8] {
    match &args[0].0 {
        Value::Bytes(bytes) => bytes,
        _ => string_arg(args, 0).as_bytes(),
    }
}

pub(super) fn to_base64(bytes: &[u8]) -> String {
    STANDARD.encode(bytes)
}

fn to_hex(bytes: &[u8]) -> String {
    let mut text = String::new();
    bytes.iter().for_each(|byte| _ = write!(text, "{byte:02x}"));
    text
}

/// Reads pairs of hexadecimal digits.
pub fn from_hex(text: &str) -> Option<Vec<u8>> {
    let digit = |byte: &u8| char::from(*byte).to_digit(16);
    let byte = |pair: &[u8]| Some((digit(&pair[0])? * 16 + digit(pair.get(1)?)?) as u8);
    text.as_bytes().chunks(2).map(byte).collect()
}

fn digest<D: Digest>(args: &[Argument], _: SqlType) -> Result<Value, String> {
    text_result(to_hex(&D::digest(bytes_arg(args))))
}

/// Returns a part of a URL as `java.net.URL` does, which neither decodes nor normalizes it.
fn url_part<'a>(url: &'a str, part: &str, key: Option<&str>) -> Option<&'a str> {
    fn split(text: &str, separator: char) -> (&str, Option<&str>) {
        text.split_once(separator).map_or((text, None), |(head, tail)| (head, Some(tail)))
    }
    let (protocol, rest) = url.trim().split_once(':')?;
    let known = ["http", "https", "ftp", "file", "jar", "mailto"];
    let protocol = known.into_iter().find(|known| known.eq_ignore_ascii_case(protocol))?;
    let (rest, fragment) = split(rest, '#');
    let (authority, file) = match rest.strip_prefix("//") {
        Some(rest) => rest.split_at(rest.find(['/', '?']).unwrap_or(rest.len())),
        None => ("", rest),
    };
    let (user, host) =
        authority.rsplit_once('@').map_or((None, authority), |(user, host)| (Some(user), host));
    let (host, port) = host.rsplit_once(':').filter(|_| !host.ends_with(']')).unwrap_or((host, ""));
    let (path, query) = split(file, '?');
    match (part, key) {
        _ if !port.bytes().all(|byte| byte.is_ascii_digit()) => None,
        ("QUERY", Some(key)) => {
            query?.split('&').find_map(|pair| pair.strip_prefix(key)?.strip_prefix('='))
        }
        (_, Some(_)) => None,
        ("HOST", _) => Some(host),
        ("PATH", _) => Some(path),
        ("QUERY", _) => query,
        ("REF", _) => fragment,
        ("PROTOCOL", _) => Some(protocol),
        ("FILE", _) => Some(file),
        ("AUTHORITY", _) => Some(authority),
        ("USERINFO", _) => user,
        _ => None,
    }
}

fn url_decode(text: &str) -> Option<String> {
    let text = text.replace('+', " ");
    let mut parts = text.split('%');
    let mut bytes = parts.next()?.as_bytes().to_vec();
    for part in parts {
        let (code, rest) = part.split_at_checked(2)?;
        bytes.extend(from_hex(code)?.into_iter().chain(rest.bytes()));
    }
    Some(String::from_utf8_lossy(&bytes).into_owned())
}

fn url_encode(text: &str) -> String {
    let encode = |byte: u8| match byte {
        b' ' => "+".to_string(),
        _ if byte.is_ascii_alphanumeric() || b".-*_".contains(&byte) => char::from(byte).into(),
        _ => format!("%{byte:02X}"),
    };
    text.bytes().map(encode).collect()
}

/// Returns the highest code of a character set with one byte per character; `None` for UTF-8.
fn highest_code(args: &[Argument]) -> Result<Option<u8>, String> {
    match string_arg(args, 1).to_ascii_uppercase().as_str() {
        "UTF-8" | "UTF8" => Ok(None),
        "US-ASCII" => Ok(Some(0x7f)),
        "ISO-8859-1" => Ok(Some(0xff)),
        other => Err(format!("the character set '{other}' is none of UTF-8, US-ASCII, ISO-8859-1")),
    }
}

fn initcap(text: &str) -> String {
    let mut is_in_word = false;
    let convert =
        |letter: char| match std::mem::replace(&mut is_in_word, letter.is_ascii_alphanumeric()) {
            true => letter.to_ascii_lowercase(),
            false => letter.to_ascii_uppercase(),
        };
    text.chars().map(convert).collect()
}

/// `OVERLAY(text PLACING new FROM start FOR length)`.
fn overlay(args: &[Argument]) -> String {
    let (text, new, start) = (string_arg(args, 0), string_arg(args, 1), int_arg(args, 2));
    let length = if args.len() > 3 { int_arg(args, 3) } else { new.chars().count() as i64 };
    if !(1..=text.chars().count() as i64).contains(&start) {
        return text.to_string();
    }
    let kept = start as usize - 1;
    let rest = text.chars().skip(kept.saturating_add(length as usize)).filter(|_| length > 0);
    text.chars().take(kept).chain(new.chars()).chain(rest).collect()
}

/// Whether the first argument is a text that is not empty, and whose characters all pass a test.
fn consists_of(args: &[Argument], test: fn(char) -> bool) -> Result<Value, String> {
    Ok((!string_arg(args, 0).is_empty() && string_arg(args, 0).chars().all(test)).into())
}

pub(super) const FUNCTIONS: &[ScalarFunction] = &[
    strict("PARSE_URL", (2, 3), TEXT_TO_TEXT, |a, _| {
        let key = a.get(2).and_then(|(key, _)| key.as_str());
        Ok(url_part(string_arg(a, 0), string_arg(a, 1), key).map_or(Value::Null, Value::from))
    }),
    strict("URL_DECODE", (1, 1), TEXT_TO_TEXT, |a, _| {
        Ok(url_decode(string_arg(a, 0)).map_or(Value::Null, Value::from))
    }),
    strict("URL_ENCODE", (1, 1), TEXT_TO_TEXT, |a, _| text_result(url_encode(string_arg(a, 0)))),
    strict(
        "ENCODE",
        (2, 2),
        |t| texts_then_ints(2, t).then_some(SqlType::Bytes),
        |a, _| {
            let Some(highest) = highest_code(a)? else {
                return Ok(Value::Bytes(bytes_arg(a).into()));
            };
            let code = |letter| u8::try_from(letter).ok().filter(|code| *code <= highest);
            Ok(Value::Bytes(
                string_arg(a, 0).chars().map(|letter| code(letter).unwrap_or(b'?')).collect(),
            ))
        },
    ),
    strict(
        "DECODE",
        (2, 2),
        |t| (t[0] == SqlType::Bytes && t[1].is_text()).then_some(STRING),
        |a, _| {
            let Some(highest) = highest_code(a)? else {
                return text_result(String::from_utf8_lossy(bytes_arg(a)));
            };
            let letter = |code: &u8| if *code <= highest { char::from(*code) } else { '\u{fffd}' };
            text_result(bytes_arg(a).iter().map(letter).collect::<String>())
        },
    ),
    strict("TO_BASE64", (1, 1), BYTES_TO_TEXT, |a, _| text_result(to_base64(bytes_arg(a)))),
    strict("FROM_BASE64", (1, 1), BYTES_TO_TEXT, |a, _| match STANDARD.decode(bytes_arg(a)) {
        Ok(bytes) => text_result(String::from_utf8_lossy(&bytes)),
        Err(_) => Err(format!("'{}' is no Base64", String::from_utf8_lossy(bytes_arg(a)))),
    }),
    strict(
        "HEX",
        (1, 1),
        |t| INT_TO_TEXT(t).or(TEXT_TO_TEXT(t)),
        |a, _| match a[0].0 {
            Value::Int(number) => text_result(format!("{number:X}")),
            _ => text_result(to_hex(bytes_arg(a)).to_ascii_uppercase()),
        },
    ),
    strict(
        "UNHEX",
        (1, 1),
        |t| TEXT_TO_TEXT(t).and(Some(SqlType::Bytes)),
        |a, _| {
            // As in Flink, the first of an odd number of digits becomes a zero byte.
            let (text, odd) = (string_arg(a, 0), string_arg(a, 0).len() % 2);
            let Some(mut bytes) = from_hex(&("0".repeat(odd) + text)) else {
                return Ok(Value::Null);
            };
            bytes[..odd].fill(0);
            Ok(Value::Bytes(bytes.as_slice().into()))
        },
    ),
    strict("BIN", (1, 1), INT_TO_TEXT, |a, _| text_result(format!("{:b}", int_arg(a, 0)))),
    strict("MD5", (1, 1), TEXT_TO_TEXT, digest::<md5::Md5>),
    strict("SHA1", (1, 1), TEXT_TO_TEXT, digest::<sha1::Sha1>),
    strict("SHA224", (1, 1), TEXT_TO_TEXT, digest::<sha2::Sha224>),
    strict("SHA256", (1, 1), TEXT_TO_TEXT, digest::<sha2::Sha256>),
    strict("SHA384", (1, 1), TEXT_TO_TEXT, digest::<sha2::Sha384>),
    strict("SHA512", (1, 1), TEXT_TO_TEXT, digest::<sha2::Sha512>),
    strict(
        "SHA2",
        (2, 2),
        |t| texts_then_ints(1, t).then_some(STRING),
        |a, ty| match int_arg(a, 1) {
            224 => digest::<sha2::Sha224>(a, ty),
            256 => digest::<sha2::Sha256>(a, ty),
            384 => digest::<sha2::Sha384>(a, ty),
            512 => digest::<sha2::Sha512>(a, ty),
            bits => Err(format!("SHA2 has 224, 256, 384 or 512 bits, not {bits}")),
        },
    ),
    lenient("TRANSLATE", (3, 3), TEXT_TO_TEXT, |a, _| {
        let Some(text) = a[0].0.as_str() else { return Ok(Value::Null) };
        let translate = |letter| match string_arg(a, 1).chars().position(|other| other == letter) {
            Some(at) => string_arg(a, 2).chars().nth(at),
            None => Some(letter),
        };
        text_result(text.chars().filter_map(translate).collect::<String>())
    }),
    lenient(
        "ELT",
        (2, usize::MAX),
        |t| INT_TO_TEXT(&t[..1]).and(TEXT_TO_TEXT(&t[1..])),
        |a, _| {
            let at = usize::try_from(int_arg(a, 0)).ok().filter(|at| *at > 0);
            Ok(at.and_then(|at| a.get(at)).map_or(Value::Null, |(text, _)| text.clone()))
        },
    ),
    strict("HASH_CODE", (1, 1), TEXT_TO_INT, |a, _| {
        let add = |hash: i32, unit: u16| hash.wrapping_mul(31).wrapping_add(unit.into());
        Ok(i64::from(string_arg(a, 0).encode_utf16().fold(0, add).wrapping_abs()).into())
    }),
    strict("ASCII", (1, 1), TEXT_TO_INT, |a, _| {
        Ok(bytes_arg(a).first().map_or(0, |byte| i64::from(*byte as i8)).into())
    }),
    strict("CHR", (1, 1), INT_TO_TEXT, |a, _| match int_arg(a, 0) {
        ..0 => text_result(""),
        code => text_result(char::from(code as u8)),
    }),
    strict("INITCAP", (1, 1), TEXT_TO_TEXT, |a, _| text_result(initcap(string_arg(a, 0)))),
    strict(
        "OVERLAY",
        (3, 4),
        |t| texts_then_ints(2, t).then_some(STRING),
        |a, _| text_result(overlay(a)),
    ),
    strict("STARTSWITH", (2, 2), TEXT_TO_BOOLEAN, |a, _| {
        Ok(string_arg(a, 0).starts_with(string_arg(a, 1)).into())
    }),
    strict("ENDSWITH", (2, 2), TEXT_TO_BOOLEAN, |a, _| {
        Ok(string_arg(a, 0).ends_with(string_arg(a, 1)).into())
    }),
    lenient("IS_DIGIT", (1, 1), TEXT_TO_BOOLEAN, |a, _| {
        consists_of(a, |letter| letter.is_ascii_digit())
    }),
    lenient("IS_ALPHA", (1, 1), TEXT_TO_BOOLEAN, |a, _| consists_of(a, char::is_alphabetic)),
    lenient("IS_DECIMAL", (1, 1), TEXT_TO_BOOLEAN, |a, _| {
        Ok(string_arg(a, 0).trim().parse::<f64>().is_ok_and(f64::is_finite).into())
    }),
];
