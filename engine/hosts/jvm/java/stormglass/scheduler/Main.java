package stormglass.scheduler;

import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStream;
import java.io.InputStreamReader;
import java.io.OutputStream;
import java.io.PrintStream;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Base64;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import java.util.stream.Stream;

/**
 * The entry point of the application host. It executes the commands that
 * `engine/hosts/instances/src/jvm.rs` writes, one per line.
 *
 * <p>This JVM runs all instances (simulated processes) of one application under the deterministic
 * `Scheduler`.
 */
public final class Main {
    /** Real time for which a thread may run without yielding. */
    private static final int WATCHDOG_SECONDS = 60;

    private static volatile boolean isExecuting;
    private final Map<Integer, Instance> instances = new TreeMap<>();
    private final ClassPath classPath;
    private final String mainClass;

    private Main(ClassPath classPath, String mainClass) {
        this.classPath = classPath;
        this.mainClass = mainClass;
    }

    /**
     * The arguments are the user's folder, the main class (or empty), the jars separated by `:`,
     * the Storm adapter's jar (or empty), and then the further folders that may be written.
     */
    public static void main(String[] arguments) {
        try {
            RunGuard.ONE.usersFolder = Path.of(arguments[0]);
            Stream.of(arguments).skip(4).map(Path::of).forEach(RunGuard.ONE.allowed::add);
            Path unpacked = Files.createDirectory(RunGuard.ROOT.resolveSibling("unpacked"));
            ClassPath classPath = new ClassPath(List.of(arguments[2].split(":")), unpacked);
            String mainClass = arguments[1].isEmpty() ? classPath.mainClass : arguments[1];
            if (mainClass == null) {
                throw Events.fail("the jar names no main class; name one with --class");
            }
            if (!arguments[3].isEmpty()) {
                classPath.addAdapter(arguments[3]);
                System.setProperty("stormglass.main", mainClass);
                mainClass = Adapter.MAIN_CLASS;
            }
            new Main(classPath, mainClass).serve();
        } catch (IOException | RuntimeException failure) {
            throw Events.fail("the host of the application has failed: " + failure);
        }
    }

    private void serve() throws IOException {
        Thread watchdog = new Thread(Main::watch, "watchdog");
        watchdog.setDaemon(true);
        watchdog.start();
        var lines = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line; (line = lines.readLine()) != null; ) {
            isExecuting = true;
            Scheduler.count++;
            execute(line.split(" ", -1));
            isExecuting = false;
        }
        Runtime.getRuntime().halt(0);
    }

    private void execute(String[] words) throws IOException {
        // Depending on the command, the first argument is a seed, time, instance, connection,
        // fault or flag.
        long first = Long.parseLong(words[1]);
        switch (words[0]) {
            case "begin" -> {
                begin(first, Long.parseLong(words[2]));
                FileCalls.ONE.begin(Events.decode(words[3]));
                DatabaseLink.reset();
            }
            case "database" -> DatabaseLink.configure(words);
            case "at" -> Scheduler.now = first;
            case "start" -> start((int) first, words);
            case "kill" -> kill(instances.remove((int) first));
            case "terminate" -> instances.get((int) first).shutDown(Instance.TERMINATED);
            case "pause" -> instances.get((int) first).isPaused = true;
            case "resume" -> instances.get((int) first).isPaused = false;
            case "data" -> Link.deliver(first, Base64.getDecoder().decode(words[2]));
            case "close" -> Link.deliver(first, null);
            case "fail-write" -> FileCalls.ONE.arm(words);
            case "run" -> {
                Scheduler.runUntil(Events.areUrgent ? Scheduler.now : first);
                Events.note("wait", "" + Scheduler.now, "" + Scheduler.nextWake());
                Events.flush();
            }
            default -> throw new IllegalArgumentException(words[0]);
        }
    }

    /** Begins a run, and resets the JVM-wide state that instances share. */
    private void begin(long seed, long epoch) {
        Thread.setDefaultUncaughtExceptionHandler(null);
        PrintStream console =
                new PrintStream(
                        new OutputStream() {
                            @Override
                            public void write(int letter) {
                                if (Scheduler.current() != null) {
                                    Scheduler.current().instance.print(letter);
                                }
                            }
                        },
                        true,
                        StandardCharsets.UTF_8) {
                    @Override
                    public void close() {}
                };
        System.setOut(console);
        System.setErr(console);
        // As on a terminal at which nobody types.
        System.setIn(new InputStream() {
            @Override
            public int read() {
                while (Scheduler.current() != null) {
                    Scheduler.block(Scheduler.current(), null, Scheduler.NEVER);
                }
                return -1;
            }
        });
        Scheduler.begin(seed);
        Hooks.begin(epoch);
        Link.begin();
    }

    /**
     * Starts an instance. After the disk, each field begins with a letter for its kind: main class,
     * argument, environment variable, system property, or else Kafka client setting.
     */
    private void start(int number, String[] words) {
        Path disk = Path.of(Events.decode(words[2]));
        Instance instance = new Instance(number, disk, classPath.newLoader());
        String ownClass = mainClass;
        for (String word : List.of(words).subList(3, words.length)) {
            String text = Events.decode(word.substring(1));
            String[] pair = text.split("=", 2);
            switch (word.charAt(0)) {
                case 'c' -> ownClass = text;
                case 'a' -> instance.arguments.add(text);
                case 'v' -> instance.variables.put(pair[0], pair[1]);
                case 'p' -> instance.properties.put(pair[0], pair[1]);
                default -> instance.settings.put(pair[0], pair[1]);
            }
        }
        instances.put(number, instance);
        instance.start(ownClass);
    }

    private void kill(Instance instance) throws IOException {
        instance.kill();
        Scheduler.runUntil(Scheduler.now);
        instance.release();
    }

    /** Fails the run if a command executes for a whole period without a context switch. */
    private static void watch() {
        try {
            for (long seen = -1; ; seen = Scheduler.count) {
                Thread.sleep(WATCHDOG_SECONDS * 1_000L);
                if (isExecuting && seen == Scheduler.count) {
                    Thread busy = Scheduler.busyThread();
                    throw Events.fail("the thread `" + busy.getName() + "` has not yielded for "
                            + WATCHDOG_SECONDS + " s of real time" + RunGuard.place(busy)
                            + "; it loops, or waits for something that is not simulated");
                }
            }
        } catch (InterruptedException interrupt) {
            // Nothing interrupts it.
        }
    }
}
