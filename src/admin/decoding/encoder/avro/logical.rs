//! Encodes Avro's UUIDs, decimals, dates, times and durations. Nothing is rounded: a value with too many digits is
//! refused.

use chrono::{DateTime, NaiveDate, NaiveDateTime, NaiveTime, Utc};
use num_bigint::{BigInt, Sign};
use schemas::Json;
use schemas::avro_layout::{Logical, Type};
use uuid::Uuid;

use super::write_bytes;
use crate::avro::{DURATION_UNITS, MAX_DECIMAL_BYTES, NANOS_PER_SECOND, units_per_second};
use crate::encoder::tree::Expect as _;
use crate::encoder::{Encoded, write_zigzag};

/// The digits that fit into [`MAX_DECIMAL_BYTES`].
const MAX_DIGITS: usize = 2_400;

pub fn write(meaning: Logical, underlying: &Type, json: &Json, out: &mut Vec<u8>) -> Encoded {
    match meaning {
        Logical::Uuid => {
            let uuid = Uuid::parse_str(json.string()?).map_err(|_| json.is_not("a UUID"))?;
            match underlying {
                Type::String => write_bytes(json.string()?.as_bytes(), out),
                _ => out.extend(uuid.as_bytes()),
            }
        }
        Logical::Decimal { precision, scale } => decimal(precision, scale, underlying, json, out)?,
        Logical::BigDecimal => big_decimal(json, out)?,
        Logical::Duration => duration(json, out)?,
        _ => write_zigzag(time(meaning, underlying, json)?, out),
    }
    Ok(())
}

fn decimal(precision: u32, scale: u32, underlying: &Type, json: &Json, out: &mut Vec<u8>) -> Encoded {
    let unfit = || json.is_not(&format!("a number of up to {precision} digits, {scale} of them after the point"));
    let number = digits(json).and_then(|(number, from)| rescaled(number, i128::from(scale) - i128::from(from)));
    let number = number.filter(|number| number.magnitude().to_string().len() <= (precision as usize).min(MAX_DIGITS));
    let number = number.ok_or_else(unfit)?;
    let bytes = number.to_signed_bytes_be();
    match underlying {
        Type::Fixed(size) if (bytes.len()..=MAX_DECIMAL_BYTES).contains(size) => {
            let padding = if number.sign() == Sign::Minus { 0xff } else { 0 };
            out.extend(std::iter::repeat_n(padding, size - bytes.len()).chain(bytes));
        }
        Type::Fixed(_) => return Err(unfit()),
        _ => write_bytes(&bytes, out),
    }
    Ok(())
}

fn big_decimal(json: &Json, out: &mut Vec<u8>) -> Encoded {
    let (number, scale) = digits(json).ok_or_else(|| json.is_not("a decimal number"))?;
    let mut inner = Vec::new();
    write_bytes(&number.to_signed_bytes_be(), &mut inner);
    write_zigzag(scale.into(), &mut inner);
    write_bytes(&inner, out);
    Ok(())
}

/// Returns the unscaled value and the scale of a number.
fn digits(json: &Json) -> Option<(BigInt, i32)> {
    let Json::Number(text) = json else { return None };
    let (mantissa, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
    let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    if mantissa.len() > MAX_DIGITS {
        return None;
    }
    Some(([whole, fraction].concat().parse().ok()?, (fraction.len() as i32).checked_sub(exponent.parse().ok()?)?))
}

/// Multiplies by a power of ten, if the result is an integer.
fn rescaled(number: BigInt, exponent: i128) -> Option<BigInt> {
    let places = u32::try_from(exponent.abs()).ok().filter(|places| *places as usize <= MAX_DIGITS)?;
    let factor = BigInt::from(10).pow(places);
    if exponent >= 0 { Some(number * factor) } else { (&number % &factor == BigInt::ZERO).then(|| number / factor) }
}

fn duration(json: &Json, out: &mut Vec<u8>) -> Encoded {
    let members = json.object()?;
    for unit in DURATION_UNITS {
        let count = members.get(unit).filter(|_| members.len() == DURATION_UNITS.len());
        let count = count.ok_or_else(|| json.is_not("a duration of months, days and milliseconds"))?;
        out.extend(count.integer::<u32>().map_err(|error| error.within(unit))?.to_le_bytes());
    }
    Ok(())
}

/// Returns the number that Avro stores for a date or time. The JSON may have that number, or a text in the format of
/// ISO 8601.
fn time(meaning: Logical, underlying: &Type, json: &Json) -> Encoded<i64> {
    let text = match (json, underlying) {
        (Json::Number(_), Type::Int) => return json.integer::<i32>().map(i64::from),
        (Json::Number(_), _) => return json.integer(),
        _ => json.string().unwrap_or_default(),
    };
    let epoch = DateTime::UNIX_EPOCH.date_naive();
    let (instant, example) = match meaning {
        Logical::Date => {
            let date: NaiveDate = text.parse().map_err(|_| json.is_not("a date such as \"2026-01-31\""))?;
            return Ok((date - epoch).num_days());
        }
        Logical::Time(_) => (text.parse::<NaiveTime>().map(|time| epoch.and_time(time).and_utc()), "12:00:00"),
        Logical::Timestamp(_) => (text.parse::<DateTime<Utc>>(), "2026-01-31T12:00:00Z"),
        _ => (text.parse::<NaiveDateTime>().map(|time| time.and_utc()), "2026-01-31T12:00:00"),
    };
    let instant = instant.map_err(|_| json.is_not(&format!("a time such as \"{example}\"")))?;
    let nanos =
        i128::from(instant.timestamp()) * i128::from(NANOS_PER_SECOND) + i128::from(instant.timestamp_subsec_nanos());
    let unit = i128::from(NANOS_PER_SECOND / units_per_second(meaning));
    let number = i64::try_from(nanos / unit).ok().filter(|_| nanos % unit == 0);
    number.ok_or_else(|| json.is_not("within the range and the precision of its type"))
}
