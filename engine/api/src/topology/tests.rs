//! Tests of topology building and its validation errors.

use alloc::string::ToString;
use alloc::vec::Vec;

use stormglass_sim::time::Span;

use crate::component::{Bolt, BoltContext, Outcome, Record, Spout, SpoutContext};
use crate::ids::{ComponentId, StreamId, TaskId};
use crate::state::{BroadcastState, ListState, OperatorListState, ValueState};
use crate::time::{Timing, WatermarkStrategy};
use crate::topology::Delivery;
use crate::topology::builder::TopologyBuilder;
use crate::topology::stream::{Declarer, TableAccess};
use crate::tuple::Tuple;
use crate::value::Value;

/// Spout or bolt that only makes the declarations of its function.
#[derive(Clone, Debug)]
struct StubComponent(fn(&mut Declarer));
impl Spout for StubComponent {
    fn declare(&self, declarer: &mut Declarer) {
        (self.0)(declarer);
    }
    fn next(&mut self, _record: &Record, _out: &mut dyn SpoutContext) -> Outcome {
        Ok(())
    }
}
impl Bolt for StubComponent {
    fn declare(&self, declarer: &mut Declarer) {
        (self.0)(declarer);
    }
    fn execute(&mut self, _tuple: &Tuple<'_>, _cx: &mut dyn BoltContext) -> Outcome {
        Ok(())
    }
}

const ONE_STREAM: StubComponent = StubComponent(|declarer| {
    declarer.stream(&["x", "y"]);
});
const KEYED: StubComponent = StubComponent(|declarer| {
    declarer.state(ValueState::new(0, "n"));
});
const NOTHING: StubComponent = StubComponent(|_| {});

fn builder() -> TopologyBuilder {
    let mut builder = TopologyBuilder::new("trial");
    builder.spout("source", ONE_STREAM, 1);
    builder
}

/// Asserts that a topology with the spout `source`, plus the components of `add`, fails with
/// `message`.
#[track_caller]
fn assert_rejected(add: impl FnOnce(&mut TopologyBuilder), message: &str) {
    let mut builder = builder();
    add(&mut builder);
    assert_eq!(builder.build().expect_err("it is wrong").to_string(), message);
}

#[test]
fn a_topology_needs_a_component_and_a_key_group() {
    let error = TopologyBuilder::new("trial").build().expect_err("it is empty");
    assert_eq!(error.to_string(), "topology `trial` has no component: add a spout");
    assert_eq!(error.component, None);
    assert_rejected(
        |builder| {
            builder.max_parallelism(0);
        },
        "`max_parallelism` is 0: a topology needs at least 1 key group",
    );
}

#[test]
fn names_are_unique_and_a_component_has_tasks() {
    assert_rejected(
        |builder| {
            builder.sink("source", 1).shuffle("source");
        },
        "component `source`: another component has the same name: names must be unique",
    );
    assert_rejected(
        |builder| {
            builder.sink("a", 0).shuffle("source");
        },
        "component `a`: it has 0 tasks: a component needs at least 1",
    );
}

#[test]
fn a_best_effort_bolt_is_refused_beside_look_ups() {
    let looks_up = StubComponent(|declarer| _ = declarer.table(TableAccess::LookUps));
    assert_rejected(
        |builder| {
            builder.bolt("filter", ONE_STREAM, 1).shuffle("source").best_effort();
            builder.bolt("enrich", looks_up, 1).shuffle("filter");
        },
        "`filter` is `.best_effort()`, which cannot be verified because `enrich` uses a table: \
         keep its data in declared state",
    );
}

#[test]
fn there_is_a_limit_to_tasks() {
    assert_rejected(
        |builder| {
            builder.sink("a", u16::MAX).shuffle("source");
        },
        "the components have 65536 tasks in total: the maximum is 65534",
    );
}

#[test]
fn declarations_are_checked() {
    let twice = StubComponent(|declarer| {
        declarer.stream(&["x"]).stream(&["y"]);
    });
    assert_rejected(
        |builder| {
            builder.bolt("a", twice, 1).shuffle("source");
        },
        "component `a`: it declares stream `default` twice: give one of them another name with \
         `.named_stream(..)`",
    );
    let gap = StubComponent(|declarer| {
        declarer.state(ValueState::new(1, "n"));
    });
    assert_rejected(
        |builder| {
            builder.bolt("a", gap, 1).fields("source", &["x"]);
        },
        "component `a`: state `n` has slot 1, but must have slot 0: keyed states are numbered \
         from 0 in the order of their declarations",
    );
}

#[test]
fn spouts_read_nothing_and_all_others_something() {
    assert_rejected(
        |builder| {
            builder.spout("other", ONE_STREAM, 1).shuffle("source");
        },
        "component `other`: a spout cannot subscribe to a stream: only bolts and sinks can",
    );
    assert_rejected(
        |builder| {
            builder.sink("a", 1);
        },
        "component `a`: it has no input: subscribe to a component, for example with \
         `.shuffle(..)`",
    );
}

#[test]
fn subscriptions_name_what_exists() {
    assert_rejected(
        |builder| {
            builder.sink("a", 1).shuffle("sorce");
        },
        "component `a`: it subscribes to `sorce`, which does not exist; the components are a, \
         source",
    );
    assert_rejected(
        |builder| {
            builder.sink("a", 1).shuffle_stream("source", "late");
        },
        "component `a`: it subscribes to stream `late` of `source`, which does not exist; the \
         streams are default",
    );
    assert_rejected(
        |builder| {
            builder.bolt("a", NOTHING, 1).shuffle("source");
            builder.sink("b", 1).shuffle("a");
        },
        "component `b`: it subscribes to stream `default` of `a`, which does not exist; declare it \
         with `declarer.stream(..)`",
    );
    assert_rejected(
        |builder| {
            builder.bolt("a", KEYED, 1).fields("source", &["z"]);
        },
        "component `a`: it groups by field `z`, but the stream has the fields x, y",
    );
    assert_rejected(
        |builder| {
            builder.bolt("a", KEYED, 1).fields("source", &[]);
        },
        "component `a`: `.fields(..)` needs at least one field",
    );
}

#[test]
fn nobody_subscribes_twice_to_a_stream() {
    assert_rejected(
        |builder| {
            builder.bolt("a", KEYED, 1).fields("source", &["x"]).fields("source", &["y"]);
        },
        "component `a`: it subscribes twice to stream `default` of `source`: remove one \
         subscription",
    );
}

#[test]
fn direct_streams_and_direct_groupings_belong_together() {
    assert_rejected(
        |builder| {
            builder.sink("a", 1).direct("source", "default");
        },
        "component `a`: stream `default` of `source` is not direct: declare it with \
         `.direct_stream(..)`, or subscribe with another grouping",
    );
    let direct = StubComponent(|declarer| {
        declarer.direct_stream("told", &["x"]);
    });
    assert_rejected(
        |builder| {
            builder.bolt("a", direct, 1).shuffle("source");
            builder.sink("b", 1).all("a", "told");
        },
        "component `b`: stream `told` of `a` is direct: subscribe with `.direct(..)` instead of \
         all",
    );
}

#[test]
fn keyed_state_needs_keys_and_groups() {
    assert_rejected(
        |builder| {
            builder.bolt("a", KEYED, 1).shuffle("source");
        },
        "component `a`: it has keyed state, so its input from `source` needs a key: subscribe with \
         `.fields(..)` instead of shuffle",
    );
    assert_rejected(
        |builder| {
            builder.max_parallelism(3).bolt("a", KEYED, 4).fields("source", &["x"]);
        },
        "component `a`: it has 4 tasks, but only 3 key groups: raise `.max_parallelism(3)` of the \
         topology, or `topology.max-parallelism` in the scenario",
    );
}

#[test]
fn a_cycle_is_named() {
    assert_rejected(
        |builder| {
            builder.bolt("a", ONE_STREAM, 1).shuffle("source").shuffle("b");
            builder.bolt("b", ONE_STREAM, 1).shuffle("a");
            builder.sink("c", 1).shuffle("b");
        },
        "a topology cannot have a cycle: a, b",
    );
    assert_rejected(
        |builder| {
            builder.bolt("a", ONE_STREAM, 1).shuffle("a");
        },
        "a topology cannot have a cycle: a",
    );
}

#[test]
fn tasks_are_numbered_in_name_order_from_one() {
    let mut builder = TopologyBuilder::new("trial");
    builder.sink("z", 1).shuffle("m");
    builder.spout("x", ONE_STREAM, 2);
    builder.bolt("m", ONE_STREAM, 3).shuffle("x");
    assert!(builder.set_parallelism("z", 2));
    assert!(!builder.set_parallelism("y", 2));
    assert_eq!(builder.component_names().collect::<Vec<_>>(), ["z", "x", "m"]);
    let topology = builder.build().expect("it is right");
    let tasks = |name: &str| {
        let component = topology.find(name).expect("it is there");
        component.tasks().map(|task| task.0).collect::<Vec<_>>()
    };
    assert_eq!(
        (tasks("m"), tasks("x"), tasks("z")),
        ([1, 2, 3].into(), [4, 5].into(), [6, 7].into())
    );
    assert_eq!(topology.tasks(), 7);
    let names: Vec<_> = (1..8).map(|task| topology.task_name(TaskId(task))).collect();
    assert_eq!(names, ["m[0]", "m[1]", "m[2]", "x[0]", "x[1]", "z[0]", "z[1]"]);
    assert_eq!(topology.component_of(TaskId(5)).name, "x");
}

#[test]
fn the_order_has_emitters_first_and_names_second() {
    let mut builder = TopologyBuilder::new("trial");
    builder.sink("a", 1).shuffle("b").shuffle("d");
    builder.bolt("b", ONE_STREAM, 1).shuffle("d");
    builder.bolt("c", ONE_STREAM, 1).shuffle("e");
    builder.spout("d", ONE_STREAM, 1);
    builder.spout("e", ONE_STREAM, 1);
    let topology = builder.build().expect("it is right");
    let order: Vec<&str> = topology.in_order().map(|c| c.name.as_str()).collect();
    assert_eq!(order, ["d", "b", "a", "e", "c"]);
    let subscribers = topology.subscribers(ComponentId(3)).map(|(c, _)| c.name.as_str());
    assert_eq!(subscribers.collect::<Vec<_>>(), ["a", "b"]);
}

/// Asserts the error of a sink `a` with three tasks and the subscription that `subscribe` adds.
#[track_caller]
fn assert_sink_rejected(
    subscribe: impl FnOnce(&mut crate::topology::builder::ComponentBuilder),
    message: &str,
) {
    assert_rejected(|builder| subscribe(builder.sink("a", 3)), message);
}

#[test]
fn keys_and_ranges_name_fields_that_exist() {
    assert_sink_rejected(
        |a| {
            a.partial_key_grouping("source", "default", &["x", "z"]);
        },
        "component `a`: it groups by field `z`, but the stream has the fields x, y",
    );
    assert_sink_rejected(
        |a| {
            a.partial_key_grouping("source", "default", &[]);
        },
        "component `a`: `.partial_key_grouping(..)` needs at least one field",
    );
    assert_sink_rejected(
        |a| {
            a.range_partition("source", "default", "z", [1.into(), 2.into()]);
        },
        "component `a`: it groups by field `z`, but the stream has the fields x, y",
    );
}

#[test]
fn boundaries_ascend_and_are_one_fewer_than_tasks() {
    let range = |boundaries: &'static [i64]| {
        move |a: &mut crate::topology::builder::ComponentBuilder| {
            let boundaries = boundaries.iter().copied().map(Value::Int);
            a.range_partition("source", "default", "x", boundaries);
        }
    };
    assert_sink_rejected(
        range(&[1, 2, 3]),
        "component `a`: its range partitioning has 3 boundaries, but 3 tasks need 2",
    );
    assert_sink_rejected(
        range(&[5, 5]),
        "component `a`: the boundaries of its range partitioning must ascend, but 5 comes before 5",
    );
    let mut valid = builder();
    range(&[4, 5])(valid.sink("a", 3));
    valid.build().expect("boundaries ascend");
}

#[test]
fn a_direct_stream_takes_no_other_grouping() {
    let direct = StubComponent(|declarer| {
        declarer.direct_stream("told", &["x"]);
    });
    assert_rejected(
        |builder| {
            builder.bolt("b", direct, 1).shuffle("source");
            builder.sink("c", 1).none_grouping("b", "told");
        },
        "component `c`: stream `told` of `b` is direct: subscribe with `.direct(..)` instead of \
         none",
    );
}

#[test]
fn keyed_state_needs_whole_keys() {
    assert_rejected(
        |builder| {
            builder.bolt("a", KEYED, 2).partial_key_grouping("source", "default", &["x"]);
        },
        "component `a`: it has keyed state, so its input from `source` needs a key: subscribe with \
         `.fields(..)` instead of partial-key",
    );
}

#[test]
fn states_are_checked() {
    let same = StubComponent(|declarer| {
        declarer.state(ValueState::new(0, "n")).state(ListState::new(1, "n"));
    });
    assert_rejected(
        |builder| {
            builder.bolt("a", same, 1).fields("source", &["x"]);
        },
        "component `a`: it declares two states called `n`: names must be unique, because they \
         identify states in checkpoints",
    );
    let gap = StubComponent(|declarer| {
        declarer.state(OperatorListState::new(1, "n"));
    });
    assert_rejected(
        |builder| {
            builder.bolt("a", gap, 1).shuffle("source");
        },
        "component `a`: state `n` has slot 1, but must have slot 0: operator and broadcast states \
         are numbered from 0 in the order of their declarations",
    );
    let rules = StubComponent(|declarer| {
        declarer.state(BroadcastState::new(0, "rules"));
    });
    assert_rejected(
        |builder| {
            builder.bolt("a", rules, 1).shuffle("source");
        },
        "component `a`: it has broadcast state, which only tuples of an input grouped by `all` can \
         write: subscribe with `.all(..)`",
    );
}

#[test]
fn an_idempotent_sink_is_grouped_by_its_keys() {
    assert_rejected(
        |builder| {
            builder.sink("a", 2).shuffle("source").idempotent();
        },
        "component `a`: it is an idempotent sink, so its input from `source` needs a key: add \
         `.key(&[\"FIELD\"])` after the subscription",
    );
    let mut valid = builder();
    valid.sink("a", 2).shuffle("source").key(&["y"]);
    let grouping = |builder: &TopologyBuilder| {
        let topology = builder.build().expect("it is right");
        topology.find("a").expect("it is there").inputs[0].grouping.to_string()
    };
    assert_eq!(grouping(&valid), "shuffle");
    assert!(valid.set_delivery("a", Delivery::Idempotent));
    assert_eq!(grouping(&valid), "fields");
    assert!(valid.set_delivery("a", Delivery::Plain));
    assert_eq!(grouping(&valid), "shuffle");
    assert!(!valid.set_delivery("source", Delivery::Plain));
}

#[test]
fn watermarks_go_where_timers_are_and_nowhere_else() {
    const TIMED: StubComponent = StubComponent(|declarer| {
        declarer.stream(&["x"]).timers();
    });
    let error = "component `source`: `timed` or a downstream bolt sets timers, which need \
                 watermarks: add `.watermarks(\"FIELD\", WatermarkStrategy::bounded(..))`";
    assert_rejected(|b| _ = b.bolt("timed", TIMED, 1).fields("source", &["x"]), error);
    let mut builder = TopologyBuilder::new("trial");
    let strategy = WatermarkStrategy::bounded(Span::secs(1));
    builder.spout("source", ONE_STREAM, 2).watermarks("y", strategy);
    builder.bolt("passes", ONE_STREAM, 1).shuffle("source");
    builder.bolt("timed", TIMED, 3).fields("passes", &["x"]);
    builder.bolt("beside", ONE_STREAM, 1).shuffle("source");
    let topology = builder.build().unwrap();
    let timing = |name| topology.find(name).unwrap().timing;
    assert_eq!(
        timing("source").source,
        Some(crate::time::WatermarkSource { stream: StreamId(0), field: 1, strategy })
    );
    assert_eq!(timing("source").stream, Some(StreamId(1)));
    assert_eq!(timing("passes").stream, Some(StreamId(1)));
    assert_eq!((timing("timed").stream, timing("timed").timer_slot), (None, Some(0)));
    assert_eq!(timing("beside"), Timing::default());
    builder.commutative();
    assert!(builder.build().is_err(), "the order decides what is late");
}

#[test]
fn the_state_of_others_is_used_by_their_keys() {
    const READS: StubComponent = StubComponent(|declarer| {
        declarer.stream(&["x"]).reads("owner", &["x"]).writes("owner", &["x"]);
    });
    let mut builder = builder();
    builder.bolt("owner", KEYED, 2).fields("source", &["x"]);
    builder.bolt("user", READS, 1).shuffle("source");
    let topology = builder.build().unwrap();
    let (owner, user) = (topology.find("owner").unwrap(), topology.find("user").unwrap());
    assert_eq!((user.reads[0].component, &user.reads[0].keys[0][..]), (owner.id, &[0][..]));
    assert_eq!((owner.inputs[1].from, owner.inputs[1].stream), (user.id, StreamId(1)));

    assert_rejected(
        |builder| _ = builder.bolt("user", READS, 1).shuffle("source"),
        "component `user`: it writes state of `owner`, which does not exist; the components are \
         source, user",
    );
    assert_rejected(
        |builder| {
            builder.bolt("owner", KEYED, 2).fields("source", &["x", "y"]);
            builder.bolt("user", READS, 1).shuffle("source");
        },
        "component `user`: it writes state of `owner` with a key of length 1, but its keys have \
         length 2",
    );
    let other = StubComponent(|declarer| _ = declarer.reads("owner", &["z"]));
    assert_rejected(
        |builder| {
            builder.bolt("owner", KEYED, 2).fields("source", &["x"]);
            builder.bolt("user", other, 1).shuffle("source");
        },
        "component `user`: it reads state of `owner` by z, but none of its inputs has these fields",
    );
}
