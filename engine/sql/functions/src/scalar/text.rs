//! Scalar SQL functions for URLs, encodings, hashes and single characters. In the function table,
//! `a` is the arguments and `t` their types. A `strict` function returns null for any null argument
//! without being called; a `lenient` one handles nulls itself.

use std::fmt::Write as _;

use base64::Engine as _;
use base64::engine::general_purpose::{PAD, STANDARD};
use base64::engine::{DecodePaddingMode, GeneralPurpose};
use sha2::Digest;
use stormglass_api::grouping::java;
use stormglass_api::value::Value;

use super::{
    Argument, ScalarFunction, TEXT_INT_TO_TEXT, TEXT_TO_INT, TEXT_TO_TEXT, TypeRule, from_utf16,
    int_arg, lenient, strict, string_arg, text_result, texts_then_ints,
};
use crate::types::{STRING, SqlType, check_length};
use crate::{cast, decimal};

/// Java's decoder needs no padding.
const BASE64_DECODER: GeneralPurpose = GeneralPurpose::new(
    &base64::alphabet::STANDARD,
    PAD.with_decode_padding_mode(DecodePaddingMode::Indifferent)
        .with_decode_allow_trailing_bits(true),
);

const TEXTS_OR_BYTES: TypeRule =
    |t| TEXT_TO_TEXT(t).or(t.iter().all(|ty| *ty == SqlType::Bytes).then_some(SqlType::Bytes));
const AFFIX_TEST: TypeRule = |t| TEXTS_OR_BYTES(t).and(Some(SqlType::Boolean));
const CLASS_TEST: TypeRule = |t| (t[0].is_text() || t[0].is_number()).then_some(SqlType::Boolean);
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
        ("AUTHORITY", _) => rest.starts_with("//").then_some(authority),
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

enum Charset {
    Utf8,
    /// One byte per character, with this highest code.
    Narrow(u8),
    Utf16 {
        is_little_endian: bool,
        has_mark: bool,
    },
}

const BYTE_ORDER_MARK: u16 = 0xfeff;

fn charset_arg(args: &[Argument]) -> Result<Charset, String> {
    Ok(match string_arg(args, 1).to_ascii_uppercase().as_str() {
        "UTF-8" | "UTF8" => Charset::Utf8,
        "US-ASCII" | "ASCII" => Charset::Narrow(0x7f),
        "ISO-8859-1" | "LATIN1" => Charset::Narrow(0xff),
        name @ ("UTF-16" | "UTF-16BE" | "UTF-16LE") => {
            Charset::Utf16 { is_little_endian: name == "UTF-16LE", has_mark: name == "UTF-16" }
        }
        other => {
            let known = "UTF-8, UTF-16, UTF-16BE, UTF-16LE, US-ASCII, ISO-8859-1";
            return Err(format!("the character set '{other}' is not one of {known}"));
        }
    })
}

fn encode(args: &[Argument], _: SqlType) -> Result<Value, String> {
    let text = string_arg(args, 0);
    Ok(Value::Bytes(match charset_arg(args)? {
        Charset::Utf8 => text.as_bytes().into(),
        Charset::Narrow(highest) => {
            let code = |letter| u8::try_from(letter).ok().filter(|code| *code <= highest);
            text.chars().map(|letter| code(letter).unwrap_or(b'?')).collect()
        }
        Charset::Utf16 { is_little_endian, has_mark } => {
            let mark = (has_mark && !text.is_empty()).then_some(BYTE_ORDER_MARK);
            let write = if is_little_endian { u16::to_le_bytes } else { u16::to_be_bytes };
            mark.into_iter().chain(text.encode_utf16()).flat_map(write).collect()
        }
    }))
}

fn decode(args: &[Argument], _: SqlType) -> Result<Value, String> {
    let (bytes, unknown) = (bytes_arg(args), char::REPLACEMENT_CHARACTER);
    text_result(match charset_arg(args)? {
        Charset::Utf8 => String::from_utf8_lossy(bytes).into_owned(),
        Charset::Narrow(highest) => bytes
            .iter()
            .map(|&code| if code <= highest { char::from(code) } else { unknown })
            .collect(),
        Charset::Utf16 { mut is_little_endian, has_mark } => {
            is_little_endian |= has_mark && bytes.starts_with(&BYTE_ORDER_MARK.to_le_bytes());
            let read = if is_little_endian { u16::from_le_bytes } else { u16::from_be_bytes };
            let unit = |pair: &[u8]| pair.try_into().map_or(unknown as u16, read);
            let units = Vec::from_iter(bytes.chunks(2).map(unit));
            let unmarked = units.strip_prefix(&[BYTE_ORDER_MARK]).filter(|_| has_mark);
            String::from_utf16_lossy(unmarked.unwrap_or(&units))
        }
    })
}

/// `INET_ATON`. The last part is always the lowest byte: `127.1` is `127.0.0.1`.
fn parse_address(text: &str) -> Option<i64> {
    let byte = |part: &str| part.parse::<u8>().ok().filter(|_| !part.starts_with('+'));
    let parts: Vec<u8> = text.split('.').map(byte).collect::<Option<_>>()?;
    let (last, leading) = parts.split_last().filter(|_| parts.len() <= 4)?;
    let mut bytes = [0, 0, 0, *last];
    bytes[..leading.len()].copy_from_slice(leading);
    Some(u32::from_be_bytes(bytes).into())
}

/// `HASH_CODE`: Java's `hashCode` of Flink's internal value. For a string, the absolute value.
fn hash_code((value, ty): &Argument) -> i32 {
    let add = |hash: i32, part: i32| hash.wrapping_mul(31).wrapping_add(part);
    match (value, ty) {
        (Value::Str(_), _) => java::hash_code(value).wrapping_abs(),
        (Value::Bool(_), _) | (_, SqlType::BigInt) => java::hash_code(value),
        (Value::Float(number), SqlType::Float) => (*number as f32).to_bits() as i32,
        (Value::Float(number), _) => java::hash_code(&Value::Int(number.to_bits() as i64)),
        _ if ty.is_timestamp() => add(java::hash_code(value), 0),
        (_, SqlType::Decimal(_, scale)) => {
            let units = decimal::unpack(value);
            let words = [96, 64, 32, 0].map(|shift: u32| (units.unsigned_abs() >> shift) as i32);
            add(words.into_iter().fold(0, add).wrapping_mul(units.signum() as i32), (*scale).into())
        }
        _ => value.as_int().unwrap_or(0) as i32,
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
    let (units, new) = (text.encode_utf16(), new.encode_utf16());
    let length = if args.len() > 3 { int_arg(args, 3) } else { new.clone().count() as i64 };
    if !(1..=units.clone().count() as i64).contains(&start) {
        return text.to_string();
    }
    let prefix_length = start as usize - 1;
    let rest =
        units.clone().skip(prefix_length.saturating_add(length as usize)).filter(|_| length > 0);
    from_utf16(units.take(prefix_length).chain(new).chain(rest))
}

/// Converts a decimal digit of any script to ASCII, if it fits in Java's `char`. `char::is_numeric`
/// would also accept fractions and Roman numerals.
fn ascii_digit(letter: char) -> Option<char> {
    // The code point of the digit zero in each script. The other nine digits follow it.
    const ZEROS: [u32; 37] = [
        0x30, 0x660, 0x6f0, 0x7c0, 0x966, 0x9e6, 0xa66, 0xae6, 0xb66, 0xbe6, 0xc66, 0xce6, 0xd66,
        0xde6, 0xe50, 0xed0, 0xf20, 0x1040, 0x1090, 0x17e0, 0x1810, 0x1946, 0x19d0, 0x1a80, 0x1a90,
        0x1b50, 0x1bb0, 0x1c40, 0x1c50, 0xa620, 0xa8d0, 0xa900, 0xa9d0, 0xa9f0, 0xaa50, 0xabf0,
        0xff10,
    ];
    ZEROS.iter().find_map(|zero| char::from_digit(u32::from(letter).checked_sub(*zero)?, 10))
}

/// Truncates bytes to the length in the second argument, and pads them with zeros if the third is
/// true.
pub const FIT_BYTES: ScalarFunction = strict(
    "CAST AS BINARY",
    (3, 3),
    |t| t[1].is_integer().then_some(SqlType::Bytes),
    |a, _| {
        let (mut bytes, length) = (bytes_arg(a).to_vec(), int_arg(a, 1).max(0) as usize);
        let length = if a[2].0 == Value::Bool(true) { length } else { length.min(bytes.len()) };
        check_length(length)?;
        bytes.resize(length, 0);
        Ok(Value::Bytes(bytes.into()))
    },
);

/// Whether the first argument is a non-empty string whose characters are all allowed.
fn consists_of(args: &[Argument], is_allowed: fn(char) -> bool) -> Result<Value, String> {
    Ok((!string_arg(args, 0).is_empty() && string_arg(args, 0).chars().all(is_allowed)).into())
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
    strict("ENCODE", (2, 2), |t| texts_then_ints(2, t).then_some(SqlType::Bytes), encode),
    strict(
        "DECODE",
        (2, 2),
        |t| (t[0] == SqlType::Bytes && t[1].is_text()).then_some(STRING),
        decode,
    ),
    strict(
        "INET_ATON",
        (1, 1),
        |t| TEXT_TO_TEXT(t).and(Some(SqlType::BigInt)),
        |a, _| Ok(parse_address(string_arg(a, 0)).map_or(Value::Null, Value::Int)),
    ),
    strict("INET_NTOA", (1, 1), INT_TO_TEXT, |a, _| match u32::try_from(int_arg(a, 0)) {
        Ok(bits) => text_result(std::net::Ipv4Addr::from_bits(bits).to_string()),
        Err(_) => Ok(Value::Null),
    }),
    strict("TO_BASE64", (1, 1), BYTES_TO_TEXT, |a, _| text_result(to_base64(bytes_arg(a)))),
    strict("FROM_BASE64", (1, 1), BYTES_TO_TEXT, |a, _| {
        match BASE64_DECODER.decode(bytes_arg(a)) {
            Ok(bytes) => text_result(String::from_utf8_lossy(&bytes)),
            Err(_) => {
                Err(format!("'{}' is not valid Base64", String::from_utf8_lossy(bytes_arg(a))))
            }
        }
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
    strict("MD5", (1, 1), BYTES_TO_TEXT, digest::<md5::Md5>),
    strict("SHA1", (1, 1), BYTES_TO_TEXT, digest::<sha1::Sha1>),
    strict("SHA224", (1, 1), BYTES_TO_TEXT, digest::<sha2::Sha224>),
    strict("SHA256", (1, 1), BYTES_TO_TEXT, digest::<sha2::Sha256>),
    strict("SHA384", (1, 1), BYTES_TO_TEXT, digest::<sha2::Sha384>),
    strict("SHA512", (1, 1), BYTES_TO_TEXT, digest::<sha2::Sha512>),
    strict("SHA2", (2, 2), TEXT_INT_TO_TEXT, |a, ty| match int_arg(a, 1) {
        1 => digest::<sha1::Sha1>(a, ty),
        224 => digest::<sha2::Sha224>(a, ty),
        256 => digest::<sha2::Sha256>(a, ty),
        384 => digest::<sha2::Sha384>(a, ty),
        512 => digest::<sha2::Sha512>(a, ty),
        bits => Err(format!("SHA2 has 224, 256, 384 or 512 bits, not {bits}")),
    }),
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
        |t| INT_TO_TEXT(&t[..1]).and(TEXTS_OR_BYTES(&t[1..])),
        |a, _| {
            let at = usize::try_from(int_arg(a, 0)).ok().filter(|at| *at > 0);
            Ok(at.and_then(|at| a.get(at)).map_or(Value::Null, |(text, _)| text.clone()))
        },
    ),
    strict(
        "HASH_CODE",
        (1, 1),
        |t| {
            let is_other = t[0].is_timestamp() || matches!(t[0], SqlType::Date | SqlType::Boolean);
            (t[0].is_text() || t[0].is_number() || is_other).then_some(SqlType::Int)
        },
        |a, _| Ok(i64::from(hash_code(&a[0])).into()),
    ),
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
    strict("STARTSWITH", (2, 2), AFFIX_TEST, |a, _| {
        Ok(bytes_arg(a).starts_with(bytes_arg(&a[1..])).into())
    }),
    strict("ENDSWITH", (2, 2), AFFIX_TEST, |a, _| {
        Ok(bytes_arg(a).ends_with(bytes_arg(&a[1..])).into())
    }),
    lenient("IS_DIGIT", (1, 1), CLASS_TEST, |a, _| match a[0] {
        (Value::Int(_), ty) => Ok(ty.is_integer().into()),
        _ => consists_of(a, |letter| ascii_digit(letter).is_some()),
    }),
    lenient("IS_ALPHA", (1, 1), CLASS_TEST, |a, _| consists_of(a, char::is_alphabetic)),
    lenient("IS_DECIMAL", (1, 1), CLASS_TEST, |a, _| {
        Ok(Value::Bool(match &a[0] {
            (Value::Str(text), _) => {
                let ascii = text.chars().map(|letter| ascii_digit(letter).unwrap_or(letter));
                cast::parse_double(text.trim()).is_some()
                    || String::from_iter(ascii).parse::<i64>().is_ok()
            }
            // As in Flink, this is false for a `DECIMAL`.
            (value, ty) => *value != Value::Null && (ty.is_integer() || ty.is_float()),
        }))
    }),
];
