import java.util.Map;
import org.apache.storm.Config;
import org.apache.storm.StormSubmitter;
import org.apache.storm.task.TopologyContext;
import org.apache.storm.trident.TridentTopology;
import org.apache.storm.trident.operation.TridentCollector;
import org.apache.storm.trident.operation.builtin.Count;
import org.apache.storm.trident.spout.IBatchSpout;
import org.apache.storm.tuple.Fields;
import org.apache.storm.tuple.Values;

/** Counts batches whose replays are equal. `transactional` and `opaque` are the right states. */
public class Batches implements IBatchSpout {
    public static void main(String[] arguments) throws Exception {
        TridentTopology trident = new TridentTopology();
        trident.newStream("words", new Batches())
                .groupBy(new Fields("word"))
                .persistentAggregate(FromKafka.state(arguments[0]), new Count(), new Fields("n"))
                .parallelismHint(2);
        StormSubmitter.submitTopology("batches", new Config(), trident.build());
    }

    public void emitBatch(long txid, TridentCollector out) {
        for (long number = 3 * txid; number < 3 * txid + 3; number++) {
            out.emit(new Values("w" + number * number % 13));
        }
    }

    public Fields getOutputFields() {
        return new Fields("word");
    }

    public Map<String, Object> getComponentConfiguration() {
        return null;
    }

    public void open(Map<String, Object> settings, TopologyContext context) {}

    public void ack(long txid) {}

    public void close() {}
}
