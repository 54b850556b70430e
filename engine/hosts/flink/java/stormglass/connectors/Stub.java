package stormglass.connectors;

import java.util.function.Consumer;
import org.apache.flink.api.common.typeinfo.TypeInformation;
import org.apache.flink.api.connector.source.Boundedness;
import org.apache.flink.connector.datagen.source.DataGeneratorSource;
import org.apache.flink.streaming.api.functions.sink.v2.DiscardingSink;
import org.apache.flink.table.data.RowData;

/**
 * Placeholder connectors for a SQL script. They only mark their nodes, and are replaced before any
 * task runs.
 */
public final class Stub {
    private Stub() {}

    /** Extends one of Flink's sources only to inherit the methods that are never called. */
    public static final class Reading extends DataGeneratorSource<RowData> {
        final String table;
        final transient Decoder decoder;

        public Reading(String table, Decoder decoder) {
            super(number -> null, 1, TypeInformation.of(RowData.class));
            this.table = table;
            this.decoder = decoder;
        }

        @Override
        public Boundedness getBoundedness() {
            return Boundedness.CONTINUOUS_UNBOUNDED;
        }
    }

    public static final class Writing extends DiscardingSink<RowData> {
        final String table;
        final transient Writer writer;
        final JobSink.Kind kind;
        final transient JobSink.Transactions transactions;

        public Writing(
                String table, Writer writer, JobSink.Kind kind, JobSink.Transactions transactions) {
            this.table = table;
            this.writer = writer;
            this.kind = kind;
            this.transactions = transactions;
        }
    }

    /** A sink operator that decides itself when to pass a row to the host. */
    public abstract static class Writer extends SinkNodes.Drain {
        protected transient int sink;
        protected transient Consumer<JobSink.Row> host;

        public void attach(int index, Consumer<JobSink.Row> rows) {
            sink = index;
            host = rows;
        }
    }
}
