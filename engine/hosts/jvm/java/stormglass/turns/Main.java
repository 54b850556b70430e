package stormglass.turns;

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

/** Executes the commands that `engine/hosts/instances/src/jvm.rs` writes, a line each. */
public final class Main {
    /** Real time for which a thread may keep its turn. */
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
     * The arguments are the user's folder, the main class or nothing, jars, the adapter for Storm
     * or nothing, and open folders.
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
            throw Events.fail("the host of the program has failed: " + failure);
        }
    }

    private void serve() throws IOException {
        Thread watchdog = new Thread(Main::watch, "watchdog");
        watchdog.setDaemon(true);
        watchdog.start();
        var lines = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line; (line = lines.readLine()) != null; ) {
            isExecuting = true;
            Turns.count++;
            execute(line.split(" ", -1));
            isExecuting = false;
        }
        Runtime.getRuntime().halt(0);
    }

    private void execute(String[] words) throws IOException {
        long first = Long.parseLong(words[1]);
        switch (words[0]) {
            case "begin" -> begin(first, Long.parseLong(words[2]));
            case "at" -> Turns.now = first;
            case "start" -> start((int) first, words);
            case "kill" -> kill(instances.remove((int) first));
            case "terminate" -> instances.get((int) first).shutDown(Instance.TERMINATED);
            case "pause" -> instances.get((int) first).isPaused = true;
            case "resume" -> instances.get((int) first).isPaused = false;
            case "data" -> Link.deliver(first, Base64.getDecoder().decode(words[2]));
            case "close" -> Link.deliver(first, null);
            case "run" -> {
                Turns.runUntil(Events.areUrgent ? Turns.now : first);
                Events.note("wait", "" + Turns.now, "" + Turns.nextWake());
                Events.flush();
            }
            default -> throw new IllegalArgumentException(words[0]);
        }
    }

    /** Restores what instances share with the JVM. */
    private void begin(long seed, long epoch) {
        Thread.setDefaultUncaughtExceptionHandler(null);
        PrintStream console =
                new PrintStream(
                        new OutputStream() {
                            @Override
                            public void write(int letter) {
                                if (Turns.current() != null) {
                                    Turns.current().instance.print(letter);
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
                while (Turns.current() != null) {
                    Turns.block(Turns.current(), null, Turns.NEVER);
                }
                return -1;
            }
        });
        Turns.begin(seed);
        Hooks.begin(epoch);
        Link.begin();
    }

    /** After the disk, each field has a letter for its kind. */
    private void start(int number, String[] words) {
        Path disk = Path.of(Events.decode(words[2]));
        Instance instance = new Instance(number, disk, classPath.newLoader());
        for (String word : List.of(words).subList(3, words.length)) {
            String text = Events.decode(word.substring(1));
            String[] pair = text.split("=", 2);
            switch (word.charAt(0)) {
                case 'a' -> instance.arguments.add(text);
                case 'v' -> instance.variables.put(pair[0], pair[1]);
                case 'p' -> instance.properties.put(pair[0], pair[1]);
                default -> instance.settings.put(pair[0], pair[1]);
            }
        }
        instances.put(number, instance);
        instance.start(mainClass);
    }

    private void kill(Instance instance) throws IOException {
        instance.kill();
        Turns.runUntil(Turns.now);
        instance.release();
    }

    private static void watch() {
        try {
            for (long seen = -1; ; seen = Turns.count) {
                Thread.sleep(WATCHDOG_SECONDS * 1_000L);
                if (isExecuting && seen == Turns.count) {
                    Thread busy = Turns.busyThread();
                    throw Events.fail("the thread `" + busy.getName() + "` has kept its turn for "
                            + WATCHDOG_SECONDS + " s of real time" + RunGuard.place(busy)
                            + "; it loops, or waits for something that is not simulated");
                }
            }
        } catch (InterruptedException interrupt) {
            // Nothing interrupts it.
        }
    }
}
