//! Round trips through kcat: librdkafka reads back what it wrote.

use std::fmt::Write;

use anyhow::{Result, bail};
use checks::Need;

use super::harness::Harness;
use super::{Entry, Tier};
use crate::compat::support::output_comparison::difference;
use crate::kit::programs::kcat;

const CODECS: &[&str] = &["none", "gzip", "snappy", "lz4", "zstd"];
const FORMAT: &str = "%p %o %k=%s %h %S\\n";

pub fn entries() -> Vec<Entry> {
    let codecs = CODECS.iter().map(|codec| Entry::shared_with(format!("kcat round trip {codec}"), *codec, round_trip));
    let others = [
        Entry::shared("kcat list", list),
        Entry::shared("kcat null and tombstone", nulls_and_tombstones),
        Entry::shared("kcat records of 1 MB", large),
        Entry::shared("kcat idempotent", idempotent),
        Entry::shared("kcat from the middle of a batch", from_inside_a_batch),
        Entry::shared("kcat acks", acks),
    ];
    codecs.chain(others).map(|entry| entry.tier(Tier::Test).needs(&[Need::Kcat])).collect()
}

fn list(harness: &Harness, _: &str) -> Result<String> {
    let address = &harness.judged()?.address;
    produce(address, "k-list", &["-p", "3"], "x\n")?;
    let text = kcat(address, &["-L", "-t", "k-list"], b"")?.ok()?;
    for part in [
        "1 brokers:",
        &format!(" at {address} (controller)"),
        "topic \"k-list\" with 4 partitions:",
        "partition 3, leader ",
    ] {
        if harness.options.address.is_none() && !text.contains(part) {
            bail!("`{part}` is missing in\n{text}");
        }
    }
    Ok(String::new())
}

/// Produces and consumes several batches of records with keys, headers and some empty values.
fn round_trip(harness: &Harness, _: &str, codec: &str) -> Result<String> {
    let address = &harness.judged()?.address;
    let topic = format!("k-{codec}");
    let (mut input, mut expected) = (String::new(), String::new());
    for n in 0..500 {
        let value = if n % 50 == 0 { String::new() } else { format!("value {n} {}", "compressible ".repeat(n % 20)) };
        writeln!(input, "key-{n}\t{value}")?;
        // Expect length 0 for an empty value: kcat would send it as null (length -1) only with -Z.
        writeln!(expected, "2 {n} key-{n}={value} a=1,b=two {}", value.len())?;
    }
    let options = ["-p", "2", "-K", "\t", "-H", "a=1", "-H", "b=two", "-z", codec, "-X", "batch.num.messages=100"];
    produce(address, &topic, &options, &input)?;
    same(&expected, &consume(address, &topic, &["-o", "beginning", "-p", "2"])?)?;
    let last = expected.lines().last().map(|line| format!("{line}\n")).unwrap_or_default();
    same(&last, &consume(address, &topic, &["-o", "-1", "-p", "2"])?)?;
    Ok(String::new())
}

/// Checks that null keys and null values (tombstones) are preserved, and that an empty value does not become null.
fn nulls_and_tombstones(harness: &Harness, _: &str) -> Result<String> {
    let address = &harness.judged()?.address;
    produce(address, "k-null", &["-p", "0", "-K", "\t", "-Z"], "gone\t\n\tvalue\n\t\n")?;
    produce(address, "k-null", &["-p", "0", "-K", "\t"], "empty\t\n")?;
    let text =
        kcat(address, &["-C", "-e", "-q", "-Z", "-t", "k-null", "-p", "0", "-f", "%o %K %k %S %s\\n"], b"")?.ok()?;
    same("0 4 gone -1 NULL\n1 -1 NULL 5 value\n2 -1 NULL -1 NULL\n3 5 empty 0 NULL\n", &text)?;
    Ok(String::new())
}

/// Produces records just below the default size limit of 1 MB, one per batch. Reads them back twice: with a fetch size
/// of 1 MB, and with a fetch size of 1 byte.
fn large(harness: &Harness, name: &str) -> Result<String> {
    let address = &harness.judged()?.address;
    let folder = harness.folder(name)?;
    let mut args = vec!["-P".to_owned(), "-t".into(), "k-large".into(), "-p".into(), "1".into()];
    let mut expected = String::new();
    for n in 0..4_u8 {
        let path = folder.join(n.to_string());
        // Build the value from unique ten-byte pieces, so that the comparison also detects misplaced bytes.
        let mut value = String::new();
        for piece in 0..99_990 {
            write!(value, "{n}:{piece:07},")?;
        }
        writeln!(expected, "{n} 999900 {value}")?;
        std::fs::write(&path, value)?;
        args.push(path.display().to_string());
    }
    let args: Vec<&str> = args.iter().map(String::as_str).collect();
    kcat(address, &args, b"")?.ok()?;
    for limit in ["fetch.message.max.bytes=1000000", "fetch.message.max.bytes=1"] {
        let text =
            kcat(address, &["-C", "-e", "-q", "-t", "k-large", "-p", "1", "-X", limit, "-f", "%o %S %s\\n"], b"")?
                .ok()?;
        if text != expected {
            let at = text.bytes().zip(expected.bytes()).take_while(|(read, written)| read == written).count();
            bail!("{limit}: the output differs at byte {at}: got {} bytes, expected {}", text.len(), expected.len());
        }
    }
    Ok(String::new())
}

fn idempotent(harness: &Harness, _: &str) -> Result<String> {
    let address = &harness.judged()?.address;
    let (mut input, mut expected) = (String::new(), String::new());
    for n in 0..2000 {
        writeln!(input, "{n}")?;
        writeln!(expected, "0 {n} ={n}  {}", n.to_string().len())?;
    }
    let options = ["-p", "0", "-X", "enable.idempotence=true", "-X", "batch.num.messages=50"];
    produce(address, "k-idempotent", &options, &input)?;
    same(&expected, &consume(address, "k-idempotent", &["-o", "beginning", "-p", "0"])?)?;
    Ok(String::new())
}

/// Fetches from an offset inside a batch: the broker returns the whole batch, and the client drops the records below
/// the offset.
fn from_inside_a_batch(harness: &Harness, _: &str) -> Result<String> {
    let address = &harness.judged()?.address;
    let input: String = (0..20).map(|n| format!("{n}\n")).collect();
    produce(address, "k-middle", &["-p", "0", "-X", "linger.ms=200", "-z", "gzip"], &input)?;
    let expected: String = (13..20).map(|n| format!("0 {n} ={n}  2\n")).collect();
    same(&expected, &consume(address, "k-middle", &["-p", "0", "-o", "13"])?)?;
    Ok(String::new())
}

fn acks(harness: &Harness, _: &str) -> Result<String> {
    let address = &harness.judged()?.address;
    for acks in ["-1", "1", "0"] {
        produce(address, "k-acks", &["-p", "0", "-X", &format!("acks={acks}")], "a\nb\n")?;
    }
    // Records sent with acks=0 may still be in flight, so wait for six records instead of stopping at the log's end.
    let text =
        kcat(address, &["-C", "-q", "-t", "k-acks", "-p", "0", "-o", "beginning", "-c", "6", "-f", "%o%s "], b"")?
            .ok()?;
    same("0a 1b 2a 3b 4a 5b ", &text)?;
    Ok(String::new())
}

fn produce(address: &str, topic: &str, options: &[&str], input: &str) -> Result<()> {
    let mut args = vec!["-P", "-t", topic];
    args.extend(options);
    kcat(address, &args, input.as_bytes())?.ok()?;
    Ok(())
}

fn consume(address: &str, topic: &str, options: &[&str]) -> Result<String> {
    let mut args = vec!["-C", "-e", "-q", "-X", "check.crcs=true", "-t", topic, "-f", FORMAT];
    args.extend(options);
    kcat(address, &args, b"")?.ok()
}

fn same(expected: &str, seen: &str) -> Result<()> {
    if expected != seen {
        bail!("kcat did not read back what it wrote (-: written, +: read)\n{}", difference(expected, seen));
    }
    Ok(())
}
