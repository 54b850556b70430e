import java.io.File;
import java.io.FileOutputStream;
import java.net.DatagramPacket;
import java.net.DatagramSocket;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.net.URI;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardOpenOption;
import java.security.SecureRandom;
import java.text.SimpleDateFormat;
import java.time.Clock;
import java.time.Instant;
import java.time.ZonedDateTime;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Calendar;
import java.util.Collections;
import java.util.Date;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Random;
import java.util.Set;
import java.util.SplittableRandom;
import java.util.TreeSet;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ForkJoinPool;
import java.util.concurrent.ThreadLocalRandom;
import java.util.concurrent.TimeUnit;
import java.util.stream.Stream;
import org.apache.flink.api.common.functions.MapFunction;
import org.apache.flink.api.common.serialization.SerializerConfigImpl;
import org.apache.flink.api.common.state.State;
import org.apache.flink.api.common.typeinfo.TypeInformation;
import org.apache.flink.api.common.typeinfo.Types;
import org.apache.flink.api.common.typeutils.TypeSerializer;
import org.apache.flink.api.java.tuple.Tuple2;
import org.apache.flink.shaded.jackson2.com.fasterxml.jackson.databind.ObjectMapper;
import org.apache.flink.streaming.api.operators.StreamMap;
import org.apache.flink.types.Row;
import org.apache.flink.util.InstantiationUtil;
import org.apache.flink.util.function.SerializableSupplier;
import stormglass.sandbox.Failure;
import stormglass.sandbox.Fields;
import stormglass.sandbox.Keys;
import stormglass.sandbox.Sandbox;
import stormglass.sandbox.Texts;

/** The code of a job, for Checks. */
public final class Probes {
    static class Constants {
        static final Instant START = Instant.ofEpochMilli(1);
    }

    static class Variable {
        static int count;
    }

    static class FinalArray {
        static final int[] COUNT = {0};
    }

    static class FinalList {
        static final List<String> SEEN = new ArrayList<>();
    }

    static class Effect {
        static {
            System.setProperty("loaded", "yes");
        }
    }

    private static final List<String> NAMES = new ArrayList<>();
    private static int limit;

    static final class Lazy {
        static final UUID ID = UUID.randomUUID();
    }

    public enum Color {
        RED
    }

    public record WithEnum(String name, Color color) {}

    public record Palette(List<Color> colors) {}

    public record ByName(Color color) {
        @Override
        public int hashCode() {
            return color.name().hashCode();
        }
    }

    public static final class Cached {
        public String name = "a";
        public transient int sum;
    }

    static final class Node {
        Node next = this;
        Map<String, Integer> counts = new HashMap<>(Map.of("q", 1, "b", 2));
    }

    static final class Counter implements MapFunction<Integer, Integer> {
        transient State handle;
        transient int seen;

        @Override
        public Integer map(Integer value) {
            return ++seen + ++limit;
        }
    }

    public static void configure() throws Exception {
        limit = 5;
        NAMES.add(Lazy.ID.toString());
        Files.writeString(Files.createDirectory(Path.of("out")).resolve("log"), "main");
    }

    public static Object files() throws Exception {
        Files.writeString(Path.of("out/log"), ",task", StandardOpenOption.APPEND);
        Files.delete(Files.createTempFile("own", null));
        File.createTempFile("own", null).delete();
        boolean seesUsers = new File("Probes.class").length() > 0
                && Files.readAllBytes(Path.of("Probes.class")).length > 0;
        return List.of(seesUsers, Files.readString(Path.of("out/log")));
    }

    public static Object fields() throws Exception {
        Counter counter = new Counter();
        counter.map(1);
        return Fields.ofOperator(new StreamMap<>(counter)).stream()
                .map(field -> field.name() + "=" + field.text())
                .toList();
    }

    public static Object clocks() throws Exception {
        SerializableSupplier<Long> reference = System::currentTimeMillis;
        return new TreeSet<>(List.of(
                System.nanoTime() / 1_000_000,
                new Date().getTime(),
                InstantiationUtil.clone(reference).get(),
                Clock.systemUTC().millis(),
                ZonedDateTime.now().toInstant().toEpochMilli(),
                Instant.now().toEpochMilli(),
                Calendar.getInstance().getTimeInMillis()));
    }

    public static Object sleeps() throws Exception {
        long start = System.currentTimeMillis();
        Thread.sleep(1_000);
        TimeUnit.HOURS.sleep(1);
        return System.currentTimeMillis() - start;
    }

    public static Object seeded() throws Exception {
        new SimpleDateFormat("yyyy").parse("2020");
        return new Random(1).nextInt();
    }

    public static Object draws() throws Exception {
        List<String> letters = Arrays.asList("abcdefghijk".split(""));
        Collections.shuffle(letters);
        return List.of(
                UUID.randomUUID(),
                Math.random(),
                InstantiationUtil.clone(new Random()).nextLong(),
                ThreadLocalRandom.current().nextGaussian(),
                ThreadLocalRandom.current().nextInt(),
                new SecureRandom().nextInt(),
                new SplittableRandom().nextLong(),
                new Random(System.nanoTime()).nextInt(),
                String.join("", letters));
    }

    public static Object orders() throws Exception {
        return List.of(
                Color.RED.hashCode(), "" + Set.of("a", "b", "c", "d"), "" + Set.of("a", "b"));
    }

    public static void connect() throws Exception {
        new Socket("127.0.0.1", 9).close();
    }

    public static void post() throws Exception {
        URI.create("http://example.invalid/").toURL().openStream().close();
    }

    public static void send() throws Exception {
        InetAddress own = InetAddress.getLocalHost();
        new DatagramSocket().send(new DatagramPacket(new byte[1], 1, own, 9));
    }

    public static void listen() throws Exception {
        new ServerSocket(0).close();
    }

    public static void spawn() throws Exception {
        new ProcessBuilder("true").start();
    }

    public static void exit() throws Exception {
        System.exit(3);
    }

    public static void fork() throws Exception {
        ForkJoinPool.commonPool().invokeAll(List.of(() -> 1));
    }

    public static void delay() throws Exception {
        CompletableFuture.delayedExecutor(1, TimeUnit.DAYS).execute(() -> {});
    }

    public static void netty() throws Exception {
        System.loadLibrary("shaded_netty_transport_native_epoll");
    }

    public static Object blame() throws Exception {
        Object unprintable = new Exception() {
            @Override
            public String toString() {
                throw new IllegalStateException();
            }
        };
        List<Boolean> isOfHost = new ArrayList<>();
        for (AutoCloseable failing : List.<AutoCloseable>of(
                unprintable::toString,
                () -> Thread.sleep(-1),
                () -> Texts.show(unprintable),
                () -> Sandbox.userFrame(null))) {
            try {
                failing.close();
            } catch (RuntimeException thrown) {
                isOfHost.add(Failure.isOfHost(thrown));
            }
        }
        return isOfHost;
    }

    public static void stream() throws Exception {
        new FileOutputStream(outside().toFile()).close();
    }

    public static void channel() throws Exception {
        Files.writeString(outside(), "");
    }

    public static void delete() throws Exception {
        outside().toFile().delete();
    }

    public static void move() throws Exception {
        Files.move(Files.createFile(Path.of("own")), outside());
    }

    public static void link() throws Exception {
        Path link = Files.createSymbolicLink(Path.of("link"), outside().getParent());
        Files.createFile(link.resolve("absent"));
    }

    public static Object texts() throws Exception {
        return List.of(
                new Node(),
                Tuple2.of(Color.RED, Double.NaN),
                Row.of(Instant.EPOCH, null),
                new ObjectMapper().readTree("{\"a\": [1]}"));
    }

    public static Object alterations() throws Exception {
        TypeSerializer<Cached> serializer = serializer(TypeInformation.of(Cached.class));
        Cached filled = new Cached();
        filled.sum = 3;
        return Stream.of(new Cached(), filled)
                .map(value -> Fields.alteration(value, serializer))
                .toList();
    }

    public static Object keys() throws Exception {
        return Stream.of(
                        TypeInformation.of(WithEnum.class),
                        TypeInformation.of(ByName.class),
                        Types.TUPLE(Types.STRING, Types.PRIMITIVE_ARRAY(Types.INT)),
                        Types.GENERIC(Palette.class),
                        Types.TUPLE(Types.GENERIC(Node.class)),
                        Types.TUPLE(Types.STRING, Types.BIG_DEC))
                .map(type -> Keys.unstablePart(serializer(type)))
                .map(text -> text == null ? null : text.replaceAll(".* part |, whose.*", ""))
                .toList();
    }

    private static Path outside() {
        return Path.of(System.getProperty("outside"));
    }

    private static <T> TypeSerializer<T> serializer(TypeInformation<T> type) {
        return type.createSerializer(new SerializerConfigImpl());
    }
}
