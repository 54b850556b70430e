package stormglass.sandbox;

import java.lang.instrument.ClassFileTransformer;
import java.nio.charset.StandardCharsets;
import java.security.ProtectionDomain;
import java.util.Set;
import java.util.regex.Pattern;
import org.objectweb.asm.Handle;
import org.objectweb.asm.Opcodes;
import org.objectweb.asm.Type;
import org.objectweb.asm.tree.AbstractInsnNode;
import org.objectweb.asm.tree.ClassNode;
import org.objectweb.asm.tree.FieldInsnNode;
import org.objectweb.asm.tree.InsnList;
import org.objectweb.asm.tree.InvokeDynamicInsnNode;
import org.objectweb.asm.tree.MethodInsnNode;
import org.objectweb.asm.tree.MethodNode;
import stormglass.jvm.ClassFiles;
import stormglass.jvm.Patches;

/**
 * Rewrites bytecode to redirect calls of JDK methods that cannot be patched because they are
 * native.
 *
 * <p>In the job's classes it also redirects monitor methods to the {@link ThreadScheduler} and JDBC connections to the embedded database, and reports reads of nondeterministic values.
 */
final class Bytecode implements ClassFileTransformer {
    private static final String TIME = "stormglass/sandbox/Time";
    private static final String THREAD = "java/lang/Thread";
    private static final Set<String> TIMED = Set.of(
            "java/lang/System.currentTimeMillis",
            "java/lang/System.nanoTime",
            "java/lang/Thread.sleep");
    private static final Set<String> READ_CLOCK =
            Set.of("currentProcessingTime", "getCurrentProcessingTime");
    private static final Set<String> READ_SUBTASK = Set.of(
            "getIndexOfThisSubtask",
            "getNumberOfParallelSubtasks",
            "getAttemptNumber",
            "getSubtaskId",
            "getTaskNameWithSubtasks");
    private static final String FOR_NAME =
            "java/lang/Class.forName(Ljava/lang/String;)Ljava/lang/Class;";
    private static final String NOW = "java/time/Instant.now()Ljava/time/Instant;";

    private static final Pattern CONNECTS = Pattern.compile(
            ".*Driver\\.connect|java/sql/DriverManager\\.getConnection|.*Source\\.getXAConnection");
    private static final Set<String> OF_MONITOR =
            Set.of("wait()V", "wait(J)V", "notify()V", "notifyAll()V");

    private final Patches patches;

    Bytecode(Patches patches) {
        this.patches = patches;
    }

    @Override
    public byte[] transform(
            ClassLoader loader, String path, Class<?> old, ProtectionDomain domain, byte[] code) {
        String name = path == null ? "" : path.replace('/', '.');
        if (loader == null || patches.covers(name)) {
            return null;
        }
        if (loader == ClassLoader.getSystemClassLoader()) {
            return Packages.TIMED_IN_FLINK.contain(name) ? ofFlink(code) : null;
        }
        return JobCode.holdsGeneratedCode(loader) ? ofJob(code) : null;
    }

    /** Rewrites a Flink class to use the virtual clock. */
    static byte[] ofFlink(byte[] code) {
        ClassNode type = ClassFiles.read(code);
        for (MethodNode method : type.methods) {
            redirectTime(method, TIME + "$Unnoticed");
        }
        return ClassFiles.write(type);
    }

    /** Rewrites a job class to use the virtual clock and to report each {@link Influence}. */
    static byte[] ofJob(byte[] code) {
        ClassNode type = ClassFiles.read(code);
        boolean isShared = Packages.SHARED.contain(type.name.replace('/', '.'));
        for (MethodNode method : type.methods) {
            redirectTime(method, isShared ? TIME + "$Shared" : TIME);
            for (AbstractInsnNode step : method.instructions.toArray()) {
                if (step instanceof MethodInsnNode call) {
                    method.instructions.insert(call, after(call));
                    if (OF_MONITOR.contains(call.name + call.desc)) {
                        call.name = call.name.equals("wait") ? "wait" : "notifyAll";
                        redirect(call, Type.getInternalName(ThreadScheduler.class));
                    } else if (call.name.equals("isAlive") && call.owner.equals(THREAD)) {
                        redirect(call, Type.getInternalName(ThreadScheduler.class));
                    }
                    // A class that all workers share must look up classes through JobCode.
                    if (isShared && FOR_NAME.equals(call.owner + "." + call.name + call.desc)) {
                        call.owner = Type.getInternalName(JobCode.class);
                    }
                }
            }
        }
        return ClassFiles.write(type);
    }

    /** Rewrites a class to use the embedded database instead of any JDBC driver. */
    static byte[] withDatabase(byte[] code) {
        if (!new String(code, StandardCharsets.ISO_8859_1).contains("Connection;")) {
            return code;
        }
        ClassNode type = ClassFiles.read(code);
        for (MethodNode method : type.methods) {
            for (AbstractInsnNode step : method.instructions) {
                if (step instanceof MethodInsnNode call
                        && call.desc.endsWith("Connection;")
                        && call.desc.matches(".*\\)Ljavax?/sql/.*")
                        && CONNECTS.matcher(call.owner + "." + call.name).matches()) {
                    redirect(call, "stormglass/stores/Drivers");
                }
            }
        }
        return ClassFiles.write(type);
    }

    /**
     * Redirects a call to the static method of the same name in `owner`, with the receiver as its
     * first argument.
     */
    private static void redirect(MethodInsnNode call, String owner) {
        if (call.getOpcode() != Opcodes.INVOKESTATIC) {
            call.desc = "(Ljava/lang/Object;" + call.desc.substring(1);
        }
        call.setOpcode(Opcodes.INVOKESTATIC);
        call.owner = owner;
        call.itf = false;
    }

    /** Redirects clock reads and sleeps, including method references to them, to the class `clock`. */
    private static void redirectTime(MethodNode method, String clock) {
        for (AbstractInsnNode step : method.instructions) {
            if (step instanceof MethodInsnNode call && isTimed(call.owner, call.name)) {
                call.owner = clock;
            } else if (step instanceof MethodInsnNode call
                    && NOW.equals(call.owner + "." + call.name + call.desc)) {
                // Rewrite `Instant.now()` in place: record constructors call it often, and the JDK
                // patch would walk the stack each time.
                method.instructions.insertBefore(
                        call,
                        new MethodInsnNode(
                                Opcodes.INVOKESTATIC, clock, "currentTimeMillis", "()J"));
                call.name = "ofEpochMilli";
                call.desc = "(J)Ljava/time/Instant;";
            } else if (step instanceof InvokeDynamicInsnNode lambda) {
                for (int i = 0; i < lambda.bsmArgs.length; i++) {
                    if (lambda.bsmArgs[i] instanceof Handle target
                            && isTimed(target.getOwner(), target.getName())) {
                        lambda.bsmArgs[i] = new Handle(
                                target.getTag(), clock, target.getName(), target.getDesc(), false);
                    }
                }
            }
        }
    }

    private static boolean isTimed(String owner, String method) {
        return owner.startsWith("java/lang/") && TIMED.contains(owner + "." + method);
    }

    /** Returns the instructions to insert after a call. They report its influence, or undo the redirection in the class name of a serialized method reference. */
    private static InsnList after(MethodInsnNode call) {
        InsnList steps = new InsnList();
        if (call.owner.startsWith("org/apache/flink/") && READ_CLOCK.contains(call.name)) {
            report(steps, Influence.CLOCK);
        } else if (call.owner.startsWith("org/apache/flink/") && READ_SUBTASK.contains(call.name)) {
            report(steps, Influence.SUBTASK);
        } else if (call.name.equals("currentWatermark")) {
            report(steps, Influence.WATERMARK);
        } else if (call.owner.equals("java/lang/invoke/SerializedLambda")
                && call.name.equals("getImplClass")) {
            steps.add(new MethodInsnNode(
                    Opcodes.INVOKESTATIC,
                    TIME,
                    "ownerAsCompiled",
                    "(Ljava/lang/String;)Ljava/lang/String;"));
        }
        return steps;
    }

    private static void report(InsnList steps, Influence influence) {
        Type type = Type.getType(Influence.class);
        steps.add(new FieldInsnNode(
                Opcodes.GETSTATIC, type.getInternalName(), influence.name(), type.getDescriptor()));
        steps.add(new MethodInsnNode(
                Opcodes.INVOKESTATIC,
                Type.getInternalName(Sandbox.class),
                "used",
                Type.getMethodDescriptor(Type.VOID_TYPE, type)));
    }
}
