package right;

import common.Numbers;
import java.util.ArrayList;
import java.util.List;
import java.util.Timer;
import java.util.TimerTask;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Executors;
import java.util.concurrent.ScheduledExecutorService;
import java.util.concurrent.TimeUnit;
import java.util.stream.LongStream;
import org.apache.flink.api.common.functions.MapFunction;

/** Waits for other threads in every supported way. */
public class Threads implements MapFunction<Long, String> {
    private static final ScheduledExecutorService POOL = Executors.newScheduledThreadPool(2);
    private static final Timer TIMER = new Timer();

    @Override
    public String map(Long number) throws Exception {
        List<Long> seen = new ArrayList<>();
        seen.add(POOL.schedule(() -> number, 5, TimeUnit.MILLISECONDS).get());
        seen.add(CompletableFuture.supplyAsync(() -> number).get(1, TimeUnit.HOURS));
        seen.add(LongStream.range(0, number).parallel().sum());
        Thread thread = new Thread(() -> seen.add(number));
        thread.start();
        thread.join();
        TIMER.schedule(
                new TimerTask() {
                    @Override
                    public void run() {
                        synchronized (seen) {
                            seen.add(number);
                            seen.notify();
                        }
                    }
                },
                5);
        synchronized (seen) {
            while (seen.size() < 5) {
                seen.wait();
            }
        }
        return seen.toString();
    }

    public static void main(String[] arguments) throws Exception {
        Numbers.print(Numbers.keyed().map(new Threads()));
    }
}
