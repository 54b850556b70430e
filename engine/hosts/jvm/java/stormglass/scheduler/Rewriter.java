package stormglass.scheduler;

import static org.objectweb.asm.Opcodes.*;

import java.lang.instrument.ClassFileTransformer;
import java.security.ProtectionDomain;
import java.util.Arrays;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.Supplier;
import org.objectweb.asm.ClassReader;
import org.objectweb.asm.Handle;
import org.objectweb.asm.Type;
import org.objectweb.asm.tree.*;
import stormglass.jvm.ClassFiles;

/** Rewrites a class so that its waits, monitors and clock readings go through {@link Hooks}. */
final class Rewriter implements ClassFileTransformer {
    private static final String HOOKS = "stormglass/scheduler/Hooks";
    private static final String THREAD = "java/lang/Thread";
    private static final String OF_OBJECT = "(Ljava/lang/Object;)V";
    private static final String IDENTITY = "stormglass$identity";
    private static final Set<String> STATIC_CALLS = Set.of(
            "java/lang/ClassLoader.getSystemClassLoader",
            "java/lang/ClassLoader.getSystemResource",
            "java/lang/ClassLoader.getSystemResourceAsStream",
            "java/lang/System.nanoTime",
            "java/lang/System.currentTimeMillis",
            THREAD + ".sleep",
            THREAD + ".holdsLock");
    private static final Set<String> MONITOR_CALLS =
            Set.of("wait()V", "wait(J)V", "wait(JI)V", "notify()V", "notifyAll()V");
    /** Classes of the JDK outside of `java.util.concurrent` that read the clock or wait. */
    private static final Set<String> OF_JDK = Set.of(
            THREAD,
            "java/lang/ThreadBuilders$BoundVirtualThread",
            "java/util/Date",
            "java/util/GregorianCalendar",
            "java/time/Clock$SystemClock",
            "java/time/Clock$SystemInstantSource");

    /** A cache of rewritten classes, because each instance (simulated process) loads the same classes again. */
    private final Map<String, byte[]> rewritten = new ConcurrentHashMap<>();

    static boolean coversInJdk(String name) {
        return OF_JDK.contains(name)
                || name.startsWith("java/util/concurrent/") && !name.contains("ConcurrentHashMap");
    }

    @Override
    public byte[] transform(
            ClassLoader loader, String name, Class<?> old, ProtectionDomain domain, byte[] code) {
        try {
            // These use monitors and threads, like application code.
            boolean isLikeApplication = name != null
                    && (name.startsWith("java/util/Timer")
                            || name.startsWith("jdk/internal/net/http/"));
            if (name == null
                    || name.startsWith("jdk/") && !isLikeApplication
                    || DatabaseLink.isOwnLoader(loader)) {
                return null;
            }
            boolean isOfJdk = loader == null || loader == ClassLoader.getPlatformClassLoader();
            if (isOfJdk && !isLikeApplication) {
                return coversInJdk(name) ? rewrite(code, true, true) : null;
            }
            String key = name + Arrays.hashCode(code);
            byte[] known = rewritten.get(key);
            if (known == null) {
                known = rewrite(code, false, isOfJdk || ClassPath.isShared(loader));
                rewritten.put(key, known);
            }
            return known;
        } catch (RuntimeException failure) {
            throw Events.fail("the class " + name + " cannot be rewritten: " + failure);
        }
    }

    /** Rewrites a class. JDK classes keep their real monitors, since they are loaded already. `isShared` means that the class is loaded once for all instances and runs. */
    static byte[] rewrite(byte[] code, boolean isOfJdk, boolean isShared) {
        ClassNode type = ClassFiles.read(code, ClassReader.EXPAND_FRAMES);
        for (MethodNode method : type.methods) {
            if (method.instructions.size() == 0) {
                continue;
            }
            if (!type.name.equals(THREAD)) {
                for (AbstractInsnNode step : method.instructions.toArray()) {
                    redirect(type, method, step, isOfJdk);
                }
                skipHandlersWhenDead(method);
            }
            if (!isOfJdk && (method.access & ACC_SYNCHRONIZED) != 0) {
                unsynchronize(type, method);
            }
            if (isShared && method.name.equals("<clinit>")) {
                runOnce(type, method, isOfJdk);
            }
            if (method.name.equals("run") && method.desc.equals("()V")) {
                method.instructions.insert(hook("run", "()V"));
            }
        }
        if (!isOfJdk) {
            addIdentity(type);
        }
        return ClassFiles.write(type);
    }

    private static void redirect(
            ClassNode type, MethodNode method, AbstractInsnNode step, boolean isOfJdk) {
        AbstractInsnNode other = null;
        if (step instanceof MethodInsnNode call) {
            other = replacement(type, call, isOfJdk);
        } else if (step instanceof InvokeDynamicInsnNode lambda) {
            for (int i = 0; i < lambda.bsmArgs.length; i++) {
                if (lambda.bsmArgs[i] instanceof Handle target
                        && STATIC_CALLS.contains(target.getOwner() + "." + target.getName())) {
                    lambda.bsmArgs[i] = new Handle(
                            target.getTag(), HOOKS, target.getName(), target.getDesc(), false);
                }
            }
        } else if (!isOfJdk && step.getOpcode() == MONITORENTER) {
            other = hook("lock", OF_OBJECT);
        } else if (!isOfJdk && step.getOpcode() == MONITOREXIT) {
            other = hook("unlock", OF_OBJECT);
        }
        if (other != null) {
            method.instructions.set(step, other);
        }
    }

    /** Returns the hook call that replaces a method call, or null to keep it. */
    private static MethodInsnNode replacement(
            ClassNode type, MethodInsnNode call, boolean isOfJdk) {
        // A subclass calls the static methods of `Thread` under its own name.
        boolean isInherited = call.getOpcode() == INVOKESTATIC
                && call.owner.endsWith(type.name)
                && type.superName.endsWith("Thread")
                && type.methods.stream().noneMatch(own -> own.name.equals(call.name));
        String owner = isInherited ? THREAD : call.owner;
        String withReceiver = "(Ljava/lang/Object;" + call.desc.substring(1);
        if (STATIC_CALLS.contains(owner + "." + call.name)) {
            return hook(call.name, call.desc);
        } else if (owner.equals("jdk/internal/misc/Unsafe") && call.name.endsWith("park")) {
            return hook(call.name, withReceiver);
        } else if (isOfJdk && !type.name.endsWith("/TimeUnit")) {
            return null;
        } else if (call.getOpcode() != INVOKESTATIC
                && MONITOR_CALLS.contains(call.name + call.desc)) {
            return hook(call.name.equals("wait") ? "wait" : "notifyAll", withReceiver);
        } else if (owner.equals(THREAD) && call.name.matches("yield|onSpinWait")) {
            return hook("spin", "()V");
        }
        return null;
    }

    /** Starts each exception handler with a hook that keeps unwinding a killed thread, so that no `catch` or `finally` runs, as after `kill -9`. */
    private static void skipHandlersWhenDead(MethodNode method) {
        InsnList all = method.instructions;
        // javac lets some handlers cover their own start, where the throwing hook would loop
        // forever. Cut those ranges short.
        for (TryCatchBlockNode block : method.tryCatchBlocks) {
            int handler = all.indexOf(block.handler);
            if (all.indexOf(block.start) <= handler && handler < all.indexOf(block.end)) {
                block.end = block.handler;
            }
        }
        method.tryCatchBlocks.removeIf(block -> block.start == block.end);
        for (TryCatchBlockNode block : method.tryCatchBlocks) {
            AbstractInsnNode first = block.handler;
            while (first.getOpcode() < 0) {
                first = first.getNext();
            }
            if (!(first instanceof MethodInsnNode call
                    && call.owner.equals(HOOKS)
                    && call.name.equals("caught"))) {
                all.insertBefore(first, hook("caught", "()V"));
            }
        }
    }

    /** Replaces the `synchronized` modifier of a method with calls of the lock hooks. */
    private static void unsynchronize(ClassNode type, MethodNode method) {
        method.access &= ~ACC_SYNCHRONIZED;
        // Class files before Java 5 cannot load a class constant, so they lock the class name
        // instead.
        Object ofClass = (type.version & 0xffff) < V1_5 ? type.name : Type.getObjectType(type.name);
        Supplier<AbstractInsnNode> monitor =
                () -> (method.access & ACC_STATIC) != 0 ? new LdcInsnNode(ofClass) : self();
        enclose(
                type,
                method,
                list(monitor.get(), hook("lock", OF_OBJECT)),
                () -> list(monitor.get(), hook("unlock", OF_OBJECT)));
    }

    /** Marks the static initializer of a shared class as one-time work, since only the first run executes it. Also registers its atomic counters, which outlive a run. */
    private static void runOnce(ClassNode type, MethodNode method, boolean isOfJdk) {
        for (AbstractInsnNode step : method.instructions.toArray()) {
            if (!isOfJdk
                    && step instanceof FieldInsnNode field
                    && step.getOpcode() == PUTSTATIC
                    && field.desc.startsWith("Ljava/util/concurrent/atomic/")) {
                InsnList note = list(new InsnNode(DUP), hook("counter", OF_OBJECT));
                method.instructions.insertBefore(step, note);
            }
        }
        enclose(type, method, list(hook("beginOnce", "()V")), () -> list(hook("endOnce", "()V")));
    }

    /** Runs `before` at the start of a method, and `after` however that ends. */
    private static void enclose(
            ClassNode type, MethodNode method, InsnList before, Supplier<InsnList> after) {
        for (AbstractInsnNode step : method.instructions.toArray()) {
            if (step.getOpcode() >= IRETURN && step.getOpcode() <= RETURN) {
                method.instructions.insertBefore(step, after.get());
            }
        }
        LabelNode start = new LabelNode();
        LabelNode handler = new LabelNode();
        before.add(start);
        method.instructions.insert(before);
        int locals = (method.access & ACC_STATIC) != 0 ? 0 : 1;
        method.instructions.add(list(
                handler, new FrameNode(F_NEW, locals, new Object[] {type.name}, 1, new Object[] {
                    "java/lang/Throwable"
                })));
        method.instructions.add(after.get());
        method.instructions.add(new InsnNode(ATHROW));
        method.tryCatchBlocks.add(new TryCatchBlockNode(start, handler, handler, null));
    }

    /** Gives objects identity hashes that are distinct, and the same in each run of a seed. */
    private static void addIdentity(ClassNode type) {
        if (!"java/lang/Object".equals(type.superName) || (type.access & ACC_INTERFACE) != 0) {
            return;
        }
        type.methods.removeIf(own -> own.name.equals("hashCode") && onlyAsksIdentity(own));
        if (type.methods.stream().anyMatch(own -> own.name.equals("hashCode"))) {
            return;
        }
        int hidden = ACC_PRIVATE | ACC_TRANSIENT | ACC_SYNTHETIC;
        type.fields.add(new FieldNode(hidden, IDENTITY, "I", null, null));
        MethodNode method =
                new MethodNode(ACC_PUBLIC | ACC_SYNTHETIC, "hashCode", "()I", null, null);
        // Generates: return this.identity = Hooks.identity(this, this.identity);
        method.instructions = list(
                self(),
                self(),
                self(),
                new FieldInsnNode(GETFIELD, type.name, IDENTITY, "I"),
                hook("identity", "(Ljava/lang/Object;I)I"),
                new InsnNode(DUP_X1),
                new FieldInsnNode(PUTFIELD, type.name, IDENTITY, "I"),
                new InsnNode(IRETURN));
        type.methods.add(method);
    }

    /** Whether a method is `return super.hashCode()` or its like. */
    private static boolean onlyAsksIdentity(MethodNode method) {
        int steps = 0;
        boolean asks = false;
        for (AbstractInsnNode step : method.instructions) {
            steps += step.getOpcode() < 0 ? 0 : 1;
            asks |= step instanceof MethodInsnNode call
                    && (call.getOpcode() == INVOKESPECIAL || call.name.equals("identityHashCode"))
                    && call.owner.startsWith("java/lang/");
        }
        return steps == 3 && asks;
    }

    private static InsnList list(AbstractInsnNode... steps) {
        InsnList all = new InsnList();
        for (AbstractInsnNode step : steps) {
            all.add(step);
        }
        return all;
    }

    private static VarInsnNode self() {
        return new VarInsnNode(ALOAD, 0);
    }

    private static MethodInsnNode hook(String name, String descriptor) {
        return new MethodInsnNode(INVOKESTATIC, HOOKS, name, descriptor);
    }
}
