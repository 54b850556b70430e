package right;

import common.Numbers;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import org.apache.flink.streaming.api.datastream.AsyncDataStream;
import org.apache.flink.streaming.api.functions.async.AsyncFunction;
import org.apache.flink.streaming.api.functions.async.ResultFuture;

/** Gets its results from other threads, in any order. */
public class AsyncSquares implements AsyncFunction<Long, String> {
    @Override
    public void asyncInvoke(Long number, ResultFuture<String> result) {
        CompletableFuture.supplyAsync(() -> List.of(number + ": " + number * number))
                .thenAccept(rows -> result.complete(rows));
    }

    public static void main(String[] arguments) throws Exception {
        Numbers.print(AsyncDataStream.unorderedWait(
                Numbers.stream(), new AsyncSquares(), 1, TimeUnit.HOURS));
    }
}
