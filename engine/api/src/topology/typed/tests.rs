use alloc::collections::BTreeMap;
use alloc::string::{String, ToString};
use alloc::vec::Vec;

use proptest::prelude::*;
use serde::{Deserialize, Serialize};
use stormglass_sim::time::{Instant, Span};

use super::record::{Layout, Shape, from_value, to_value};
use super::*;
use crate::operators::window::Window;
use crate::test_driver::TopologyHarness;

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
enum Event {
    Closed,
    Paid(u64),
    Moved(i8, char),
    Named { name: Option<String>, weight: f64 },
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Account {
    id: u64,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    events: Vec<Event>,
    limits: BTreeMap<i32, (bool, Option<i64>)>,
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Click {
    page: String,
    time: i64,
}

fn accounts() -> impl Strategy<Value = Account> {
    let event = prop_oneof![
        Just(Event::Closed),
        any::<u64>().prop_map(Event::Paid),
        any::<(i8, char)>().prop_map(|(by, to)| Event::Moved(by, to)),
        any::<(Option<String>, f64)>().prop_map(|(name, weight)| Event::Named { name, weight }),
    ];
    let limits = prop::collection::btree_map(any::<i32>(), any::<(bool, Option<i64>)>(), 0..3);
    (any::<u64>(), prop::collection::vec(event, 0..4), limits)
        .prop_map(|(id, events, limits)| Account { id, events, limits })
}

proptest! {
    #[test]
    fn data_survives_as_state_as_a_tuple_and_as_input(account in accounts()) {
        prop_assert_eq!(&from_value::<Account>(&to_value(&account).unwrap()).unwrap(), &account);
        let (shape, mut row) = (Shape::of::<Account>(), Vec::new());
        shape.write(&account, &mut row).unwrap();
        prop_assert_eq!(&from_row::<Account>(&shape.fields(), &row).unwrap(), &account);
        prop_assert_eq!(&from_values::<Account>(&row).unwrap(), &account);
        let record = Record::new(Instant::ZERO, to_line(&account.events).unwrap());
        prop_assert_eq!(Shape::Single.parse::<Vec<Event>>(&record).unwrap(), account.events);
    }
}

#[test]
fn what_would_change_silently_is_refused() {
    assert!(to_value(&Some(None::<u8>)).is_err());
    assert!(to_line(&Some(f64::INFINITY)).is_err());
    assert!(from_value::<u64>(&to_value(&-1).unwrap()).is_err());
    assert!(from_value::<Click>(&to_value(&('a', 1, 2)).unwrap()).is_err());
    assert!(from_row::<i64>(&["a".into(), "b".into()], &[1.into(), 2.into()]).is_err());
}

#[test]
fn a_skipped_field_gets_its_default() {
    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct Price {
        #[serde(default = "euro", skip_serializing_if = "is_euro")]
        currency: String,
        #[serde(default, skip_serializing_if = "core::ops::Not::not")]
        is_net: bool,
        cents: u32,
    }
    fn euro() -> String {
        "EUR".into()
    }
    fn is_euro(currency: &str) -> bool {
        currency == "EUR"
    }
    let price = Price { currency: euro(), is_net: false, cents: 5 };
    assert_eq!(from_value(&to_value(&price).unwrap()), Ok(price));
}

#[test]
fn a_line_of_text_stays_as_it_is() {
    let parse = |line: &str| Shape::Single.parse::<String>(&Record::new(Instant::ZERO, line));
    for text in ["a b", r#"{"id":1,"value":"x"}"#] {
        assert_eq!(to_line(&text.to_string()).unwrap(), text);
        assert_eq!(parse(text).unwrap(), text);
    }
    for text in ["", "a\nb", r#"{"(record)":1}"#] {
        assert_eq!(parse(&to_line(&text.to_string()).unwrap()).unwrap(), text);
    }
}

#[test]
fn the_key_of_a_sink_applies_to_each_stream_of_a_union() {
    let flow = Dataflow::new("test");
    let both = clicks(&flow, "left").union(&clicks(&flow, "right"));
    both.sink_with("publish", 2, |sink| sink.key(&["page"]).idempotent());
    flow.finish().build().unwrap();
}

#[test]
fn a_row_of_csv_is_parsed_by_the_types_of_the_fields() {
    let parse = |text: &str| Shape::of::<Click>().parse::<Click>(&Record::new(Instant::ZERO, text));
    assert_eq!(parse("12,7"), Ok(Click { page: "12".into(), time: 7 }));
    assert_eq!(parse(",7"), Ok(Click { page: String::new(), time: 7 }));
    assert_eq!(parse("{6F96},7"), Ok(Click { page: "{6F96}".into(), time: 7 }));
    assert!(parse("home,").is_err() && parse("home,7,8").is_err());
    assert!(parse("home").unwrap_err().0.contains("the number of values in the row is 1"));
    assert!(parse("home,soon").unwrap_err().0.contains("Click`: invalid type: string \"soon\""));
    let error = Layout::of::<Click>(&["page".into()]).positions.unwrap_err();
    assert!(error.ends_with("Click` needs the field `time`, but gets `page`"), "{error}");
}

fn clicks<'a>(flow: &'a Dataflow, name: &str) -> Stream<'a, Click> {
    flow.spout(name, 1).watermarks("time", WatermarkStrategy::bounded(Span::ZERO))
}

/// Runs records, each with its spout, to the end of time, and returns the published rows.
fn published(flow: Dataflow, records: &[(&str, &str)]) -> Result<Vec<String>, ComponentError> {
    let mut job = TopologyHarness::new(&flow.finish().build().unwrap());
    records.iter().try_for_each(|(spout, text)| job.record(spout, text))?;
    records.iter().try_for_each(|(spout, _)| job.watermark(spout, i64::MAX))?;
    Ok(job.take_published().iter().map(|row| format!("{row:?}")).collect())
}

#[test]
fn windows_and_joins_get_the_records_of_their_key() {
    let (flow, second) = (Dataflow::new("test"), || (Window::tumbling(Span::secs(1)), "time"));
    let [shown, clicked] =
        ["shown", "clicked"].map(|name| clicks(&flow, name).key_by(|click| click.page.len()));
    let joined = shown.join(&clicked, "join", 2, second(), |shown, clicked| Click {
        page: shown.page.clone() + &clicked.page,
        time: clicked.time,
    });
    joined
        .fields(&["page"])
        .window("count", 2, second(), |bounds, all| (all[0].page.clone(), bounds.end, all.len()))
        .sink("publish", 1);
    let records = [
        ("shown", "a,1"),
        ("shown", "a,2"),
        ("shown", "cc,3"),
        ("clicked", "b,999"),
        ("clicked", "b,1000"),
    ];
    assert_eq!(published(flow, &records).unwrap(), [r#"["ab", 1000, 2]"#]);
}

#[test]
fn interval_and_temporal_joins_get_both_records() {
    let run = |is_temporal| {
        let flow = Dataflow::new("test");
        let shown = clicks(&flow, "shown").key_by(|click| click.page.to_lowercase());
        let clicked = clicks(&flow, "clicked").key_by(|click| click.page.clone());
        let joined = match is_temporal {
            true => clicked.temporal_join(&shown, "join", 2, "time", |clicked, shown| {
                (clicked.time, shown.map(|shown| shown.time))
            }),
            false => shown.interval_join(&clicked, "join", 2, (0..=5, "time"), |shown, clicked| {
                (clicked.time, Some(shown.time))
            }),
        };
        joined.sink("publish", 1);
        let clicked = ["a,1", "a,7", "a,30"].map(|text| ("clicked", text));
        published(flow, &[&clicked[..], &[("shown", "A,2"), ("shown", "A,20")]].concat()).unwrap()
    };
    assert_eq!(run(false), ["[7, 2]"]);
    assert_eq!(run(true), ["[1, null]", "[7, 2]", "[30, 20]"]);
}

#[test]
fn a_window_passes_its_late_records_on() -> Result<(), ComponentError> {
    let (flow, second) = (Dataflow::new("test"), (Window::tumbling(Span::secs(1)), "time"));
    let by_page = clicks(&flow, "in").key_by(|click| click.page.clone());
    let (counts, late) = by_page.window_with_late("count", 1, second, |_, all| all.len());
    counts.sink("counts", 1);
    late.sink("late", 1);
    let mut job = TopologyHarness::new(&flow.finish().build().unwrap());
    let click = |time| Click { page: "a".into(), time };
    job.send("in", &click(1))?;
    job.watermark("in", 999)?;
    job.send("in", &click(2))?;
    assert_eq!(job.take_records::<usize>("counts")?, [1]);
    assert_eq!(job.take_records::<Click>("late")?, [click(2)]);
    Ok(())
}

#[test]
fn a_sink_does_not_publish_the_result_of_a_key_function() {
    let flow = Dataflow::new("test");
    clicks(&flow, "in").key_by(|click| click.page.len()).sink("publish", 2);
    assert_eq!(published(flow, &[("in", "a,7")]).unwrap(), [r#"["a", 7]"#]);
}

#[test]
fn each_stream_of_a_union_keeps_its_grouping() {
    let flow = Dataflow::new("test");
    clicks(&flow, "rules").all().union(&clicks(&flow, "events")).sink("publish", 2);
    let topology = flow.finish().build().unwrap();
    let inputs = &topology.find("publish").unwrap().inputs;
    let groupings = Vec::from_iter(inputs.iter().map(|input| input.grouping.to_string()));
    assert_eq!(groupings, ["all", "shuffle"]);
}

#[test]
fn a_join_that_cannot_match_and_a_state_that_would_revert_are_refused() {
    #[derive(Serialize, Deserialize)]
    struct Limit(Option<u32>);
    impl Default for Limit {
        fn default() -> Self {
            Limit(Some(10))
        }
    }
    let error = |flow: Dataflow| flow.finish().build().unwrap_err().message;

    let (flow, second) = (Dataflow::new("test"), (Window::tumbling(Span::secs(1)), "time"));
    let [left, right] = ["left", "right"].map(|name| clicks(&flow, name));
    left.fields(&["page", "time"]).join(&right.fields(&["page"]), "join", 1, second, |_, _| 0);
    assert!(error(flow).starts_with("the keys of its inputs have 2 and 1 fields"));

    let flow = Dataflow::new("test");
    clicks(&flow, "in").fields(&["page"]).stateful_map("limit", 1, |_, limit: &mut Limit| limit.0);
    assert!(error(flow).starts_with("its state can be `None`"));
}

const TIMES: ListState<i64> = ListState::new("times");
const PARITIES: MapState<bool, u32> = MapState::new("parities");
const FIRST: SideOutput<Click> = SideOutput::new("first");

#[derive(Clone)]
struct Summary {
    declares_times: bool,
}

impl Bolt for Summary {
    type Input = Click;
    type Output = (String, Vec<i64>, Vec<(bool, u32)>);

    fn declare(&self, declarer: &mut Declarer<'_>) {
        declarer.state(PARITIES).timers().side_output(FIRST);
        if self.declares_times {
            declarer.state(TIMES);
        }
    }

    fn execute(
        &mut self,
        click: Click,
        cx: &mut Context<'_, Self::Output>,
    ) -> Result<(), ComponentError> {
        let is_even = click.time % 2 == 0;
        let count = PARITIES.get(cx, &is_even).unwrap_or(0);
        PARITIES.put(cx, &is_even, &(count + 1));
        TIMES.add(cx, &click.time);
        cx.set_timer(100);
        if TIMES.get(cx).len() == 1 {
            cx.emit_to(FIRST, click);
        }
        Ok(())
    }

    fn on_timer(
        &mut self,
        timer: Timer<'_>,
        cx: &mut Context<'_, Self::Output>,
    ) -> Result<(), ComponentError> {
        let summary = (timer.key()?, TIMES.get(cx), PARITIES.entries(cx));
        cx.emit(summary);
        Ok(())
    }
}

#[test]
fn a_bolt_has_declared_state_timers_and_side_outputs() {
    let run = |declares_times| {
        let flow = Dataflow::new("test");
        let summaries =
            clicks(&flow, "in").fields(&["page"]).bolt("sum", 1, Summary { declares_times });
        summaries.sink("summaries", 1);
        summaries.side_output(FIRST).sink("first", 1);
        published(flow, &[("in", "a,1"), ("in", "a,3"), ("in", "a,4")])
    };
    assert_eq!(run(true).unwrap(), [r#"["a", 1]"#, r#"["a", [1, 3, 4], [[false, 2], [true, 1]]]"#]);
    assert!(run(false).unwrap_err().0.contains("state `times`: it is not declared"));
}

#[test]
fn an_unknown_field_is_named_when_the_topology_is_built() {
    let flow = Dataflow::new("test");
    clicks(&flow, "in").fields(&["pgae"]).map("copy", 1, |click| click).sink("publish", 1);
    assert!(flow.finish().build().unwrap_err().to_string().contains("`pgae`"));
}
