//! Tests the decoders on truncated files. `write_files.py` wrote the complete files.

use stormglass_format::problem::Diagnostic;
use stormglass_format::scenario::Scenario;
use stormglass_inputs::decoding::Decoders;
use stormglass_inputs::file::InputFile;
use stormglass_inputs::records::for_input;
use stormglass_samples::DECODERS;

fn bytes_of(name: &str) -> Vec<u8> {
    std::fs::read(format!("{}/tests/files/{name}", env!("CARGO_MANIFEST_DIR"))).unwrap()
}

/// Returns a function that counts the records in some content of the file `name`.
fn counter(name: &str, decoders: Decoders) -> impl Fn(&[u8]) -> Result<u64, Diagnostic> {
    let text = format!(
        "name = 'cut'\ntopology.name = 'word-count'\ninput.rate = '9/s'
        input.jsonl.file = '{name}'"
    );
    let scenario = Scenario::parse_tested(&text, "cut.toml").unwrap();
    move |content| {
        let load = |file: &str| {
            let bytes = if file == name { content.to_vec() } else { bytes_of(file) };
            Ok(InputFile { decoders, ..InputFile::from_bytes(bytes) })
        };
        for_input(&scenario, 1, &load).map(|log| log.len())
    }
}

/// Returns the record count of each valid prefix. The error of any other prefix must name its
/// position.
fn valid_prefixes(name: &str, start: usize, places: &[&str]) -> Vec<u64> {
    let (whole, count) = (bytes_of(name), counter(name, DECODERS));
    let check = |error: Diagnostic| {
        let has_place = places.iter().any(|place| error.message.contains(place));
        let has_name = error.source == name || error.message.contains(name);
        assert!(has_name && (has_place || error.location.is_some()), "{error}");
    };
    (start..=whole.len()).filter_map(|end| count(&whole[..end]).map_err(check).ok()).collect()
}

#[test]
fn avro_ends_only_after_a_block() {
    for name in ["null.avro", "deflate.avro", "snappy.avro", "zstandard.avro"] {
        assert_eq!(valid_prefixes(name, 0, &["header", "at byte", "no records"]), [2, 3]);
    }
}

#[test]
fn an_empty_block_does_not_end_avro_and_a_wrong_count_is_refused() {
    let (whole, count) = (bytes_of("null.avro"), counter("null.avro", DECODERS));
    let marker = [b'm'; 16];
    let at = whole.windows(16).position(|bytes| bytes == marker).unwrap() + 16;
    assert_eq!(count(&[&whole[..at], &[0, 0], &marker, &whole[at..]].concat()), Ok(3));
    let error = count(&[&whole[..at], &[2], &whole[at + 1..]].concat()).unwrap_err();
    assert!(error.message.contains(&format!("block at byte {at}: it has more")), "{error}");
}

#[test]
fn a_declared_size_is_compared_with_the_limit() {
    let name_of_64_mib = b"Obj\x01\x02\x80\x80\x80\x40";
    let error = counter("null.avro", DECODERS)(name_of_64_mib).unwrap_err();
    assert_eq!(error.message, "Avro, header: a value exceeds the limit of 32 MiB");
}

#[test]
fn a_dump_ends_only_after_a_line() {
    let first = bytes_of("orders.kcat").iter().position(|byte| *byte == b'\n').unwrap();
    assert_eq!(valid_prefixes("orders.kcat", first, &[]), [1, 1, 2, 2, 3, 3]);
}

#[test]
fn parquet_needs_its_footer() {
    assert_eq!(valid_prefixes("zstd.parquet", 0, &["footer before byte"]), [3]);
}

#[test]
fn protobuf_ends_only_after_a_message() {
    assert_eq!(valid_prefixes("orders.pb", 1, &["message at byte"]), [1, 2, 3]);
}

#[test]
fn a_build_without_a_format_says_how_to_get_it() {
    for name in ["null.avro", "zstd.parquet", "orders.pb"] {
        let error = counter(name, Decoders::default())(&bytes_of(name)).unwrap_err();
        assert!(error.to_string().contains("--all-features"), "{error}");
    }
}
