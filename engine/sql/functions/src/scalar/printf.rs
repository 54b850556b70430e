//! `PRINTF`, with the formats of `java.util.Formatter`. They differ from those of C's libraries in
//! their flags, their rounding and their errors.

use stormglass_api::value::Value;

use super::{Argument, text_result};
use crate::types::{SqlType, check_length};
use crate::{cast, datetime, decimal};

/// `%[position$][flags][width][.precision]conversion`.
struct Specifier<'a> {
    position: Option<usize>,
    flags: &'a str,
    width: usize,
    precision: Option<usize>,
    conversion: char,
}

/// Formats the arguments by the first one. Returns null for an invalid format, and for an argument
/// of the wrong type.
pub(super) fn printf(args: &[Argument], _: SqlType) -> Result<Value, String> {
    let Some(mut rest) = args[0].0.as_str() else { return Ok(Value::Null) };
    let (mut text, mut consumed, mut position) = (String::new(), 0, 0);
    while let Some((plain, after)) = rest.split_once('%') {
        rest = after;
        let Some(specifier) = Specifier::read(&mut rest) else { return Ok(Value::Null) };
        check_length(text.len() + specifier.width + specifier.precision.unwrap_or(0))?;
        let part = match specifier.conversion {
            letter if "aAhHtT".contains(letter) => {
                return Err(format!("%{letter} of PRINTF is not supported; it needs --flink"));
            }
            _ if !specifier.is_valid() => None,
            '%' => Some("%".into()),
            'n' => Some("\n".into()),
            _ => {
                // Choose the argument: `<` repeats the previous one, `n$` names one, and otherwise
                // it is the next in order.
                if !specifier.has('<') {
                    consumed += usize::from(specifier.position.is_none());
                    position = specifier.position.unwrap_or(consumed);
                }
                args.get(position).filter(|_| position > 0).and_then(|arg| specifier.convert(arg))
            }
        };
        let Some(part) = part else { return Ok(Value::Null) };
        text += plain;
        text += &specifier.justify(part);
    }
    text_result(text + rest)
}

/// Removes the leading characters that are among `letters`, and returns them.
fn take<'a>(text: &mut &'a str, letters: &str) -> &'a str {
    let taken;
    (taken, *text) = text.split_at(text.find(|next| !letters.contains(next)).unwrap_or(text.len()));
    taken
}

fn take_number(text: &mut &str) -> Option<usize> {
    take(text, "0123456789").parse::<u32>().ok().map(|number| number as usize)
}

impl<'a> Specifier<'a> {
    /// Parses the specifier that follows a `%`, and advances `text` past it.
    fn read(text: &mut &'a str) -> Option<Self> {
        let mut ahead = *text;
        let position = take_number(&mut ahead).filter(|_| take(&mut ahead, "$") == "$");
        if position.is_some() {
            *text = ahead;
        }
        let (flags, width) = (take(text, "-#+ 0,(<"), take_number(text).unwrap_or(0));
        let precision = if take(text, ".").is_empty() { None } else { Some(take_number(text)?) };
        let conversion = text.chars().next()?;
        *text = &text[conversion.len_utf8()..];
        Some(Specifier { position, flags, width, precision, conversion })
    }

    fn has(&self, flag: char) -> bool {
        self.flags.contains(flag)
    }

    /// Whether Java allows these flags and this precision for the conversion.
    fn is_valid(&self) -> bool {
        let (flags, takes_precision) = match self.conversion {
            's' | 'S' | 'b' | 'B' => ("<-", true),
            'c' | 'C' | '%' | 'n' => ("<-", false),
            'd' => ("<-+ 0,(", false),
            'o' | 'x' | 'X' => ("<-#0", false),
            'e' | 'E' => ("<-#+ 0(", true),
            'f' => ("<-#+ 0,(", true),
            'g' | 'G' => ("<-+ 0,(", true),
            _ => return false,
        };
        self.flags.chars().all(|flag| flags.contains(flag))
            && (takes_precision || self.precision.is_none())
            // `-` and `0` exclude each other and need a width. `+` and space exclude each other.
            && self.flags.matches(['-', '0']).count() <= self.width.min(1)
            && self.flags.matches(['+', ' ']).count() <= 1
    }

    fn justify(&self, text: String) -> String {
        let text = if self.conversion.is_uppercase() { text.to_uppercase() } else { text };
        let padding = " ".repeat(self.width.saturating_sub(text.encode_utf16().count()));
        if self.has('-') { text + &padding } else { padding + &text }
    }

    /// Formats an argument, without justification. Returns `None` if its type does not fit the
    /// conversion.
    fn convert(&self, (value, ty): &Argument) -> Option<String> {
        // Flink passes its internal values, so a date is a number but a decimal is not.
        let ty = if matches!(ty, SqlType::Date | SqlType::Time(_)) { SqlType::Int } else { *ty };
        let text = match (self.conversion.to_ascii_lowercase(), value, ty) {
            ('b', ..) => (!matches!(value, Value::Null | Value::Bool(false))).to_string(),
            (_, Value::Null, _) | ('s', Value::Bool(_), _) => value.to_string(),
            ('s', Value::Int(time), _) if ty.is_timestamp() => {
                datetime::to_java_text(*time, SqlType::Timestamp(3))
            }
            ('s', ..) => cast::to_text(value, ty),
            ('e' | 'f' | 'g', Value::Float(number), _) => return self.float(*number),
            (_, Value::Int(number), _) if ty.is_integer() => return self.integer(*number, ty),
            _ => return None,
        };
        Some(super::from_utf16(text.encode_utf16().take(self.precision.unwrap_or(usize::MAX))))
    }

    fn integer(&self, number: i64, ty: SqlType) -> Option<String> {
        let bits = match ty {
            SqlType::TinyInt => u64::from(number as u8),
            SqlType::SmallInt => u64::from(number as u16),
            SqlType::Int => u64::from(number as u32),
            _ => number as u64,
        };
        let prefix = |radix| if self.has('#') { radix } else { "" };
        Some(match self.conversion {
            'd' => self.signed(number < 0, number.unsigned_abs().to_string()),
            'o' => self.with_zeros(prefix("0"), &format!("{bits:o}")),
            'x' | 'X' => self.with_zeros(prefix("0x"), &format!("{bits:x}")),
            'c' | 'C' if ty != SqlType::BigInt => char::from_u32(number.try_into().ok()?)?.into(),
            _ => return None,
        })
    }

    /// Rounds the shortest decimal representation half up, as Java does.
    fn float(&self, number: f64) -> Option<String> {
        if !number.is_finite() {
            let text = cast::float_text(number.abs());
            let unpadded = Specifier { width: 0, ..*self };
            return Some(if number.is_nan() { text } else { unpadded.signed(number < 0.0, text) });
        }
        let (units, scale) = decimal::parse_wide(&format!("{:e}", number.abs()))?;
        // The digits of the number up to this place after the point.
        let digits_to = |place: i32| {
            let rounded = decimal::rescale(units, scale, place.min(scale)).unwrap_or_default();
            rounded.to_string() + &"0".repeat((place - scale).max(0) as usize)
        };
        let (kind, precision) = (self.conversion.to_ascii_lowercase(), self.precision.unwrap_or(6));
        let places = if kind == 'g' { precision.max(1) - 1 } else { precision } as i32;
        let mut exponent = units.to_string().len() as i32 - 1 - scale;
        // Rounding can carry into a new digit, as from 9.99 to 10.0.
        exponent += i32::from(digits_to(places - exponent).len() as i32 > places + 1);
        let (places, shift) = match kind {
            'f' => (places, None),
            'g' if (-4..=places).contains(&exponent) => (places - exponent, None),
            _ => (places, Some(exponent)),
        };
        let (digits, places) = (digits_to(places - shift.unwrap_or(0)), places as usize);
        let mut text = "0".repeat((places + 1).saturating_sub(digits.len())) + &digits;
        if places > 0 || self.has('#') {
            text.insert(text.len() - places, '.');
        }
        text.extend(shift.map(|exponent| format!("e{exponent:+03}")));
        Some(self.signed(number.is_sign_negative(), text))
    }

    /// Adds the sign, thousands separators and zero padding that the flags ask for.
    fn signed(&self, is_negative: bool, mut digits: String) -> String {
        let mut ungrouped = digits.bytes().take_while(u8::is_ascii_digit).count();
        while self.has(',') && ungrouped > 3 {
            ungrouped -= 3;
            digits.insert(ungrouped, ',');
        }
        match is_negative {
            true if self.has('(') => self.with_zeros("(", &(digits + ")")),
            true => self.with_zeros("-", &digits),
            false => self.with_zeros(self.flags.matches(['+', ' ']).next().unwrap_or(""), &digits),
        }
    }

    fn with_zeros(&self, prefix: &str, digits: &str) -> String {
        let width = if self.has('0') { self.width } else { 0 };
        [prefix, &"0".repeat(width.saturating_sub(prefix.len() + digits.len())), digits].concat()
    }
}
