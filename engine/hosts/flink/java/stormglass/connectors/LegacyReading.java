package stormglass.connectors;

import java.lang.reflect.Method;
import java.util.Arrays;
import java.util.Comparator;
import org.apache.flink.api.common.functions.DefaultOpenContext;
import org.apache.flink.api.common.functions.Function;
import org.apache.flink.api.common.functions.RuntimeContext;
import org.apache.flink.api.common.functions.util.FunctionUtils;
import org.apache.flink.api.common.io.InputFormat;
import org.apache.flink.api.common.io.RichInputFormat;
import org.apache.flink.api.common.typeutils.TypeSerializer;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.core.fs.FileInputSplit;
import org.apache.flink.core.io.InputSplit;
import org.apache.flink.streaming.api.checkpoint.CheckpointedFunction;
import org.apache.flink.streaming.api.watermark.Watermark;
import stormglass.sandbox.Reflection;

/** Reads a legacy SourceFunction or InputFormat once, with parallelism 1, into a recording. */
record LegacyReading(Recording recording, RuntimeContext context) {
    void readFunction(Function source) throws Exception {
        FunctionUtils.setFunctionRuntimeContext(source, context);
        if (source instanceof CheckpointedFunction checkpointed) {
            checkpointed.initializeState(Contexts.withEmptyState());
        }
        FunctionUtils.openFunction(source, DefaultOpenContext.INSTANCE);
        recording.onCancel(() -> Reflection.callInterface(source, "cancel"));
        Method run = Reflection.interfaceMethod(source, "run", 1);
        try {
            Reflection.invoke(run, source, Reflection.stub(run.getParameterTypes()[0], this::take));
        } finally {
            FunctionUtils.closeFunction(source);
        }
    }

    /** Handles a call that the source makes to its SourceContext. */
    private Object take(String method, Object[] arguments) throws Exception {
        switch (method) {
            case "collect" -> recording.add(arguments[0], null, null);
            case "collectWithTimestamp" -> recording.add(arguments[0], (Long) arguments[1], null);
            case "emitWatermark" ->
                recording.addWatermark(((Watermark) arguments[0]).getTimestamp(), null);
            default -> {}
        }
        return method.equals("getCheckpointLock") ? this : null;
    }

    void readFormat(InputFormat<Object, InputSplit> format, TypeSerializer<Object> type)
            throws Exception {
        format.configure(new Configuration());
        if (format instanceof RichInputFormat<?, ?> rich) {
            rich.setRuntimeContext(context);
            rich.openInputFormat();
        }
        InputSplit[] splits = format.createInputSplits(1);
        Arrays.sort(
                splits,
                Comparator.comparing(split ->
                        split instanceof FileInputSplit file ? file.getPath().toString() : ""));
        try {
            for (InputSplit split : splits) {
                format.open(split);
                readSplit(format, type);
            }
        } finally {
            if (format instanceof RichInputFormat<?, ?> rich) {
                rich.closeInputFormat();
            }
        }
    }

    private void readSplit(InputFormat<Object, ?> format, TypeSerializer<Object> type)
            throws Exception {
        try {
            Object element;
            while (!format.reachedEnd()
                    && (element = format.nextRecord(type.createInstance())) != null) {
                recording.add(element, null, null);
            }
        } finally {
            format.close();
        }
    }
}
