import java.util.*;
import org.apache.storm.Config;
import org.apache.storm.StormSubmitter;
import org.apache.storm.spout.CheckPointState;
import org.apache.storm.spout.SpoutOutputCollector;
import org.apache.storm.state.KeyValueState;
import org.apache.storm.task.OutputCollector;
import org.apache.storm.task.TopologyContext;
import org.apache.storm.topology.*;
import org.apache.storm.topology.base.*;
import org.apache.storm.tuple.*;
import org.apache.storm.utils.Utils;
import org.apache.storm.windowing.TupleWindow;

/**
 * Splits lines into words, and counts these. The argument is `plain`, `stateful` or `window`, which
 * are right, or the name of a bug.
 */
public class Words {
    public static void main(String[] arguments) throws Exception {
        String way = arguments[0];
        Config settings = new Config();
        TopologyBuilder builder = new TopologyBuilder();
        builder.setSpout("lines", new Lines(way));
        builder.setBolt("split", new Split(way), 2).shuffleGrouping("lines");
        BoltDeclarer count =
                switch (way) {
                    case "stateful", "memory" -> builder.setBolt("count", new StatefulCount(), 2);
                    case "window", "long-window" ->
                        builder.setBolt(
                                "count",
                                new WindowCount()
                                        .withTumblingWindow(BaseWindowedBolt.Count.of(
                                                way.equals("window") ? 7 : 150)),
                                2);
                    default -> builder.setBolt("count", new Count(way.equals("field")), 2);
                };
        count.fieldsGrouping("split", new Fields("word"));
        builder.setBolt("print", new Print()).shuffleGrouping("count");
        if (way.equals("stateful")) {
            settings.put(
                    Config.TOPOLOGY_STATE_PROVIDER,
                    "org.apache.storm.redis.state.RedisKeyValueStateProvider");
        }
        // Storm itself forgets this.
        settings.registerSerialization(CheckPointState.Action.class);
        settings.setMessageTimeoutSecs(way.equals("long-window") ? 4 : 30);
        StormSubmitter.submitTopology("words", settings, builder.createTopology());
    }

    /** Begins with its first line after each start. */
    public static class Lines extends BaseRichSpout {
        private final String way;
        private final Queue<Integer> failed = new ArrayDeque<>();
        private SpoutOutputCollector out;
        private int next;

        public Lines(String way) {
            this.way = way;
        }

        public void open(Map<String, Object> all, TopologyContext task, SpoutOutputCollector out) {
            this.out = out;
        }

        public void nextTuple() {
            Utils.sleep(way.equals("long-window") ? 100 : 0);
            int number = failed.isEmpty() ? next++ : failed.remove();
            out.emit(new Values("a" + number % 7 + " b" + number % 11 + " n" + number), number);
        }

        public void fail(Object id) {
            if (!way.equals("no-replay")) {
                failed.add((Integer) id);
            }
        }

        public void declareOutputFields(OutputFieldsDeclarer fields) {
            fields.declare(new Fields("line"));
        }
    }

    record Word(String text) {}

    public static class Split extends BaseRichBolt {
        private final String way;
        private final Values reused = new Values("");
        private OutputCollector out;

        public Split(String way) {
            this.way = way;
        }

        public void prepare(Map<String, Object> all, TopologyContext context, OutputCollector out) {
            this.out = out;
        }

        public void execute(Tuple line) {
            if (way.equals("early-ack")) {
                out.ack(line);
                Utils.sleep(20);
            }
            for (String word : line.getString(0).split(" ")) {
                reused.set(0, word);
                switch (way) {
                    case "unanchored" -> out.emit(new Values(word));
                    case "unregistered" -> out.emit(line, new Values(new Word(word)));
                    case "reused" -> out.emit(line, reused);
                    default -> out.emit(line, new Values(word));
                }
            }
            boolean forgets = way.equals("no-ack") && line.getString(0).endsWith("7");
            if (!way.equals("early-ack") && !forgets) {
                out.ack(line);
            }
        }

        public void declareOutputFields(OutputFieldsDeclarer fields) {
            fields.declare(new Fields("word"));
        }
    }

    /** Emits ones, or else totals from a field. */
    public static class Count extends BaseBasicBolt {
        private final Map<Object, Integer> counts = new HashMap<>();
        private final boolean hasTotals;

        public Count(boolean hasTotals) {
            this.hasTotals = hasTotals;
        }

        public void execute(Tuple word, BasicOutputCollector out) {
            int total = counts.merge(word.getValue(0), 1, Integer::sum);
            out.emit(new Values(word.getValue(0), hasTotals ? total : 1));
        }

        public void declareOutputFields(OutputFieldsDeclarer fields) {
            fields.declare(new Fields("word", "count"));
        }
    }

    static class StatefulCount extends BaseStatefulBolt<KeyValueState<String, Integer>> {
        private KeyValueState<String, Integer> counts;
        private OutputCollector out;

        public void prepare(Map<String, Object> all, TopologyContext context, OutputCollector out) {
            this.out = out;
        }

        public void initState(KeyValueState<String, Integer> state) {
            counts = state;
        }

        public void execute(Tuple word) {
            int total = counts.get(word.getString(0), 0) + 1;
            counts.put(word.getString(0), total);
            out.emit(word, new Values(word.getString(0), total));
            out.ack(word);
        }

        public void declareOutputFields(OutputFieldsDeclarer fields) {
            fields.declare(new Fields("word", "count"));
        }
    }

    static class WindowCount extends BaseWindowedBolt {
        private OutputCollector out;

        public void prepare(Map<String, Object> all, TopologyContext context, OutputCollector out) {
            this.out = out;
        }

        public void execute(TupleWindow window) {
            out.emit(new Values(window.get().get(0).getString(0), window.get().size()));
        }

        public void declareOutputFields(OutputFieldsDeclarer fields) {
            fields.declare(new Fields("word", "count"));
        }
    }

    public static class Print extends BaseBasicBolt {
        public void execute(Tuple count, BasicOutputCollector out) {
            System.out.println(count.getValues());
        }

        public void declareOutputFields(OutputFieldsDeclarer fields) {}
    }
}
