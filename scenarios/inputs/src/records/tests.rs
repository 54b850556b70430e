//! Tests of generated and loaded input records.

use stormglass_format::scenario::{Burst, Scenario};
use stormglass_scenarios::catalog;
use stormglass_sim::draw::{RandomStream, Rng};
use stormglass_sim::units::{Between, Rate, Share};

use super::*;
use crate::file::InputFile;

fn shipped(name: &str) -> Result<InputFile, String> {
    catalog::file(name)?.into_text(name).map(InputFile::from_text)
}

fn words(count: u64, rate: Rate) -> Scenario {
    let source = InputSource::words(count, 5_000, 1.0);
    Scenario::new("test", "word-count", rate, source)
}

/// Returns a fingerprint of all texts and arrival times in a log.
fn log_fingerprint(log: &InputLog) -> String {
    let mix = |one: u64, other: u64, text: &str| {
        let mut mixer = Mixer::new();
        mixer.pair(one, other);
        if !text.is_empty() {
            mixer.word(text.len() as u64);
            for word in text.as_bytes().chunks(8) {
                mixer.word(word.iter().rev().fold(0, |word, byte| word << 8 | u64::from(*byte)));
            }
        }
        mixer.finish64()
    };
    let hashes = log.partitions.iter().map(|partition| {
        let records = partition.records();
        let all = records.fold(0, |print, record| mix(print, record.arrival.nanos(), &record.text));
        mix(0, all, "").to_le_bytes()
    });
    format!("{:016x}", fingerprint(&hashes.collect::<Vec<_>>().concat()))
}

#[test]
fn generated_inputs_never_change() {
    let scenario = words(20_000, Rate::per_second(1_000));
    let for_seed = |seed| log_fingerprint(&for_input(&scenario, seed, &shipped).unwrap());
    insta::assert_snapshot!(for_seed(1), @"beb6fcd05b860f2b");
    insta::assert_snapshot!(for_seed(2), @"65c4e72fe28bbb49");
    let skewed = |skew| {
        let mut scenario = words(20_000, Rate::per_second(1_000));
        scenario.input.source = InputSource::words(20_000, 5_000, skew);
        log_fingerprint(&for_input(&scenario, 1, &shipped).unwrap())
    };
    insta::assert_snapshot!(skewed(0.0), @"4801ea5409f3be02");
    insta::assert_snapshot!(skewed(0.5), @"08cc4d9765951cdf");
    insta::assert_snapshot!(skewed(1.25), @"db2c62236f50b322");
}

#[test]
fn a_file_is_the_same_for_every_seed() {
    let scenario = catalog::load("flight-delays", &[] as &[&str]).unwrap();
    let [one, two] =
        [1, 2].map(|seed| log_fingerprint(&for_input(&scenario, seed, &shipped).unwrap()));
    assert_eq!(one, two);
    insta::assert_snapshot!(one, @"467f8c6f42d5a98a");
}

#[test]
fn records_arrive_evenly() {
    for rate in [Rate::per_second(3), Rate::per_second(1_000_000_007), "90/min".parse_rate()] {
        let log = for_input(&words(1_000, rate), 7, &shipped).unwrap();
        for i in 0..1_000u64 {
            let partition = &log.partitions[(i % 4) as usize];
            let record = &partition.record(i / 4).unwrap();
            assert_eq!(
                record.arrival,
                Instant::ZERO + rate.time_for(i + 1),
                "record {i} at {rate:?}"
            );
        }
        assert_eq!(duration(&log), rate.time_for(1_000));
    }
}

trait ParseRate {
    fn parse_rate(&self) -> Rate;
}
impl ParseRate for str {
    fn parse_rate(&self) -> Rate {
        stormglass_sim::units::Text::parse(self).unwrap()
    }
}

#[test]
fn partitions_get_their_shares_for_as_long_as_records_arrive() {
    let lengths = |settings: &[&str]| {
        let scenario = catalog::load("word-count", settings).unwrap();
        let log = for_input(&scenario, 1, &shipped).unwrap();
        log.partitions.iter().map(|partition| partition.len()).collect::<Vec<_>>()
    };
    let (shares, count) = ("input.shares=[5, 2, 1, 0]", "input.words.count=8000");
    assert_eq!(lengths(&[shares, count]), [5_000, 2_000, 1_000, 0]);
    assert_eq!(lengths(&[shares, count, "input.partitions=5"]), [3_077, 1_231, 615, 0, 3_077]);
    assert_eq!(lengths(&[count, "input.for=2s"]), [500; 4]);
}

#[test]
fn rows_are_taken_as_they_stand() {
    let files = |name: &str| -> Result<InputFile, String> {
        Ok(InputFile::from_text(match name {
            "good" => "header\r\na,b\r\n\r\nbroken\r\n",
            "header" => "header\n",
            "empty" => "",
            _ => return Err(format!("cannot read `{name}`")),
        }))
    };
    let with = |file: &str, limit| {
        let source = InputSource::csv(file, limit);
        let mut scenario = Scenario::new("test", "flight-delays", Rate::per_second(1), source);
        scenario.input.partitions = 1;
        for_input(&scenario, 1, &files)
    };
    let log = with("good", None).unwrap();
    let texts = log.partitions[0].records().map(|record| record.text);
    assert_eq!(texts.collect::<Vec<_>>(), ["a,b", "", "broken"]);
    assert_eq!(with("good", Some(2)).unwrap().len(), 2);
    insta::assert_snapshot!(with("header", None).unwrap_err(), @r#"
    input.csv.file: `header` has no records
    help: it needs at least one
    "#);
    insta::assert_snapshot!(with("empty", None).unwrap_err(), @r#"
    input.csv.file: `empty` is empty
    help: it needs a header line and at least one row
    "#);
    let missing = with("missing", None).unwrap_err().to_string();
    assert_eq!(missing, "input.csv.file: cannot read `missing`");
}

#[test]
fn a_missing_file_is_shown_where_it_is_named() {
    let setting = ["input.csv.file=flight.csv"];
    let scenario = catalog::load("flight-delays", &setting).unwrap();
    insta::assert_snapshot!(for_input(&scenario, 1, &shipped).unwrap_err(), @r#"
    --set:1:16: there is no file `flight.csv`; did you mean `flights.csv`?
      |
    1 | input.csv.file="flight.csv"
      |                ^^^^^^^^^^^^
    "#);
}

#[test]
fn zipf_weights_follow_the_distribution() {
    let flat = Zipf::new(100, 0);
    assert!((0..100).all(|rank| flat.share(rank).0 == flat.share(0).0));
    let zipf = Zipf::new(5_000, 1_000_000);
    for rank in [1, 9, 99, 4_999] {
        let (first, weight) = (zipf.share(0).0, zipf.share(rank).0);
        assert_eq!(weight, first / u64::from(rank + 1));
    }
    let steep = Zipf::new(1_000, 8_000_000);
    assert_eq!(steep.share(999).0, 1, "no rank is impossible");
}

#[test]
fn draws_fall_into_the_table() {
    let tables = [(1, 1_000_000), (2, 0), (7, 500_000), (5_000, 1_000_000), (300, 8_000_000)];
    for (ranks, skew) in tables {
        let zipf = Zipf::new(ranks, skew);
        assert_eq!(zipf.rank(0), 0);
        assert_eq!(zipf.rank(u64::MAX), ranks - 1);
        // Check the low ranks against the cumulative weights.
        let mut draw = RandomStream::new(1, &[]);
        for _ in 0..10_000 {
            let word = draw.next_u64();
            let sum = zipf.share(0).1;
            let point = ((u128::from(word) * u128::from(sum)) >> 64) as u64;
            let rank = zipf.rank(word);
            let before: u64 = (0..rank).map(|r| zipf.share(r).0).take(10).sum();
            assert!(rank > 10 || (before <= point && point < before + zipf.share(rank).0));
        }
    }
    let zipf = Zipf::new(5_000, 1_000_000);
    let mut draw = RandomStream::new(7, &[]);
    let mut seen = vec![0u32; 5_000];
    (0..200_000).for_each(|_| seen[zipf.rank(draw.next_u64()) as usize] += 1);
    for rank in [0, 1, 9, 99] {
        let (weight, sum) = zipf.share(rank);
        let expected = 200_000 * weight / sum;
        let got = u64::from(seen[rank as usize]);
        assert!(got.abs_diff(expected) * got.abs_diff(expected) < 16 * expected, "rank {rank}");
    }
}

#[test]
fn words_are_all_different_and_short_in_front() {
    let all: std::collections::BTreeSet<_> = (0..100_000).map(word).collect();
    assert_eq!(all.len(), 100_000);
    let some = [0, 1, 79, 80, 6_479, 6_480, u32::MAX - 1].map(word);
    assert_eq!(some.join(" "), "te ne ku tete kuku tetete tecarukosive");
}

/// Returns the arrival time and text of every record, sorted.
fn records(log: &InputLog) -> Vec<(Instant, String)> {
    let all = log.partitions.iter().flat_map(|partition| partition.records());
    let mut all: Vec<_> = all.map(|record| (record.arrival, record.text.to_string())).collect();
    all.sort();
    all
}

fn log_with(change: impl Fn(&mut InputSettings)) -> InputLog {
    let mut scenario = words(20_000, Rate::per_second(1_000));
    change(&mut scenario.input);
    for_input(&scenario, 7, &shipped).unwrap()
}

/// A burst with factor 3 triples the rate. Outside bursts the configured rate applies.
#[test]
fn bursts_multiply_the_rate() {
    let secs = |n| Between::just(Span::secs(n));
    let burst = Burst { times: Between::just(3), every: secs(2), duration: secs(1) };
    let log = log_with(|input| input.burst = Some(burst));
    let arrivals: Vec<Instant> = records(&log).into_iter().map(|(at, _)| at).collect();
    let in_second = |n: u64| {
        let span = Instant::ZERO + Span::secs(n)..Instant::ZERO + Span::secs(n + 1);
        arrivals.iter().filter(|at| span.contains(at)).count() as i64
    };
    for (second, expected) in
        [(0, 1_000), (1, 1_000), (2, 3_000), (3, 1_000), (4, 1_000), (5, 3_000)]
    {
        let actual = in_second(second);
        assert!((actual - expected).abs() <= 2, "{actual} records in second {second}");
    }
}

/// A shift only rotates the ranks. Records before the first shift are unchanged.
#[test]
fn shifts_rotate_the_ranking() {
    let even = records(&log_with(|_| ()));
    let shifted = records(&log_with(|input| {
        let InputSource::Words { shift, .. } = &mut input.source else { panic!("they are words") };
        *shift = Some(Between::just(Span::secs(5)));
    }));
    let top_word = |records: &[(Instant, String)], from: usize| {
        let mut counts = std::collections::BTreeMap::<String, u32>::new();
        for (_, text) in &records[from..from + 4_000] {
            *counts.entry(text.clone()).or_default() += 1;
        }
        counts.into_iter().max_by_key(|(_, count)| *count).unwrap()
    };
    assert_eq!(even[..4_900], shifted[..4_900]);
    let (first, second) = (top_word(&shifted, 500), top_word(&shifted, 5_500));
    assert_ne!(first.0, second.0, "another word is the most frequent one");
    assert!(second.1 * 2 > first.1, "{first:?}, {second:?}");
}

/// Poison changes one character in the configured share of records, and leaves the rest intact.
#[test]
fn poison_makes_some_records_unreadable() {
    let even = records(&log_with(|_| ()));
    let poison = Some(Between::just(Share::percent(1)));
    let log = log_with(|input| input.poison = poison);
    let both: Vec<_> = even.into_iter().zip(records(&log)).collect();
    let poisoned: Vec<_> = both.iter().filter(|(one, other)| one != other).collect();
    assert!((150..250).contains(&poisoned.len()), "{}", poisoned.len());
    for ((at, text), (same, other)) in poisoned {
        assert_eq!((at, text.chars().count()), (same, other.chars().count()));
        assert_eq!(other.chars().filter(|letter| *letter == '\u{fffd}').count(), 1);
    }
}

/// Duplicates arrive within a second, and appear only in the log as published.
#[test]
fn repeats_come_again() {
    let repeats = Some(Between::just(Share::percent(2)));
    let log = log_with(|input| input.repeats = repeats);
    assert_eq!(records(&log), records(&log_with(|_| ())));
    let repeated: usize = log.repeats.iter().map(Vec::len).sum();
    assert!((300..500).contains(&repeated), "{repeated}");
    let published = log.with_duplicates();
    assert_eq!(published.len(), log.len() + repeated as u64);
    for (partition, repeats) in log.repeats.iter().enumerate() {
        for repeat in repeats {
            let record = &log.partitions[partition].record(repeat.offset).unwrap();
            assert!(record.arrival < repeat.at && repeat.at <= record.arrival + Span::secs(1));
        }
    }
}

/// Reads `text` as the file of a source with these keys, into two partitions.
fn read_file(source: &str, keys: &str, text: &'static str) -> Result<InputLog, Diagnostic> {
    let scenario = format!(
        "name = 't'\ntopology.name = 'word-count'\n\
         input = {{ rate = '1/s', partitions = 2, {source} = {{ file = 'in', {keys} }} }}"
    );
    let scenario = Scenario::parse_with(&scenario, "t.toml", &[] as &[&str]).unwrap();
    for_input(&scenario, 1, &|_: &str| Ok(InputFile::from_text(text)))
}

const KEYED_CSV: &str = "id,at,trace\n7,5,\"a,b\"\n7,1970-01-01 00:01:00,\n,,c\n8,x,\n";
const KEYED_JSON: &str = r#"{"id": 7, "at": 5, "trace": "a,b"}
{"id": "7", "at": "1970-01-01T00:01:00Z", "trace": null}
{"trace": "c"}
{"id": 8, "at": "x"}"#;

#[test]
fn a_file_gives_its_records_keys_timestamps_and_headers() {
    for (source, text) in [("csv", KEYED_CSV), ("jsonl", KEYED_JSON)] {
        let keys = "limit = 3, key = 'id', timestamp = 'at', headers = ['trace']";
        let log = read_file(source, keys, text).unwrap();
        let [first, second, third] = &Vec::from_iter(log.partitions[0].records())[..] else {
            panic!("the second record follows its key: {log:?}")
        };
        let seven = Some("7".as_bytes());
        assert_eq!([first, second, third].map(Record::key), [seven, seven, None]);
        assert_eq!([first, second, third].map(Record::timestamp), [5, 60_000, 3_000]);
        assert_eq!(first.headers(), [("trace".to_string(), b"a,b".to_vec())]);
        assert!(second.headers().is_empty());
        let plain = read_file(source, "limit = 3, key = 'id'", text).unwrap();
        assert_eq!(plain.partitions[0].record(0).unwrap().text, first.text);
        assert!(digest(&plain) != digest(&log));
    }
}

#[test]
fn an_unknown_field_and_a_bad_timestamp_are_refused() {
    for (source, text, line) in [("csv", KEYED_CSV, 5), ("jsonl", KEYED_JSON, 4)] {
        let unknown = read_file(source, "headers = ['trce']", text).unwrap_err();
        assert!(unknown.location.is_some(), "{unknown}");
        assert_eq!(unknown.help.as_deref(), Some("did you mean `trace`?"));
        let bad = read_file(source, "timestamp = 'at'", text).unwrap_err();
        assert_eq!(bad.message, "`at` must be a timestamp, not `x`");
        assert_eq!(bad.location.unwrap().line, line);
    }
}

#[test]
fn a_topic_cannot_differ_from_the_input_in_its_end_or_its_retention() {
    let text = "name = 't'\ntopology.name = 'word-count'\n\
        input = { rate = '1/s', words.count = 9, endless = true }\n\
        topics.more = { rate = '1/s', words.count = 9 }";
    assert!(Scenario::parse_with(text, "t.toml", &[] as &[&str]).is_ok());
    for setting in ["endless=false", "endless=true", "retention=5s"] {
        let setting = format!("topics.more.{setting}");
        let problem = Scenario::parse_with(text, "t.toml", &[setting.as_str()]).unwrap_err();
        assert!(problem.message.ends_with("cannot be set for one topic"), "{problem}");
    }
}

#[test]
fn a_file_of_whole_records_sets_all_their_parts() {
    let mut scenario = words(1, Rate::per_second(10));
    let (file, headers) = ("in.records.jsonl".to_string(), Vec::new());
    scenario.input.source = InputSource::Jsonl {
        file,
        limit: None,
        key: None,
        timestamp: None,
        headers,
        lenient: false,
        unread_headers: false,
    };
    let read = |text: &'static str| for_input(&scenario, 1, &|_| Ok(InputFile::from_text(text)));
    let log = read(
        r#"{"key":"a","value":"base64:AP8=","partition":3,"timestamp":7,"headers":{"h":"x"}}
           {"key":"a","value":null}
           {"value":{"n":1},"partition":3}"#,
    );
    let records = Vec::from_iter(log.unwrap().partitions[3].records());
    let first = Record::from_value(records[0].arrival, Some(&[0, 255]));
    assert_eq!(records[0], first.with_key(b"a").with_timestamp(7).with_header("h", b"x"));
    assert_eq!((records[1].value(), records[2].text.as_str()), (None, r#"{"n":1}"#));
    for (line, error) in [
        (r#"{"value":1,"partition":4}"#, "partition 4 does not exist"),
        (r#"{"valeu":1}"#, "unknown record field `valeu`"),
        (r#"{"value":"base64:?"}"#, "not valid Base64"),
    ] {
        assert!(read(line).is_err_and(|problem| problem.message.contains(error)), "{line}");
    }
}
