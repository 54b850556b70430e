package stormglass.sandbox;

import java.io.Serializable;
import java.lang.invoke.SerializedLambda;
import java.lang.reflect.Field;
import java.lang.reflect.Modifier;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Objects;
import java.util.Optional;
import java.util.Set;
import java.util.TreeSet;
import java.util.function.Predicate;
import java.util.regex.Pattern;
import java.util.stream.Stream;
import org.objectweb.asm.Handle;
import org.objectweb.asm.Opcodes;
import org.objectweb.asm.Type;
import org.objectweb.asm.tree.AbstractInsnNode;
import org.objectweb.asm.tree.ClassNode;
import org.objectweb.asm.tree.FieldInsnNode;
import org.objectweb.asm.tree.InvokeDynamicInsnNode;
import org.objectweb.asm.tree.MethodInsnNode;
import org.objectweb.asm.tree.MethodNode;
import stormglass.jvm.ClassFiles;

/**
 * Scans the user's classes for static fields and for code that registers state.
 *
 * <p>An instance walks the call graph from some entry methods, matching callees by name only. It collects the static fields that the reached code accesses in `used`.
 */
public final class CodeScan {
    /** Methods that have already run once a function is open. */
    private static final Set<String> STARTING =
            Set.of("<init>", "<clinit>", "main", "setup", "initializeState", "open");
    /** Methods without side effects whose result is immutable. */
    private static final Pattern PURE = Pattern.compile(
            "org/slf4j/LoggerFactory.getLogger|java/lang/Class.desiredAssertionStatus"
                    + "|java/lang/(Integer|Long|Double).valueOf|java/util/regex/Pattern.compile"
                    + "|java/time/(Instant|Duration).(parse|of.*)");

    private final WorkerLoader loader;
    private final Set<MethodNode> reached = new HashSet<>();
    private final Set<Field> used = new LinkedHashSet<>();
    private boolean asksForState;

    private CodeScan(WorkerLoader loader) {
        this.loader = loader;
    }

    /** Returns the static fields that `main` has changed from their initial values. */
    static List<String> staticsChangedIn(WorkerLoader main) {
        List<Class<?>> classes = main.defined.stream()
                .filter(JobCode::isUsers)
                .filter(Reflection::isInitialised)
                .toList();
        Set<String> changed = new TreeSet<>();
        Sandbox.asInMain(new WorkerLoader(main.job), fresh -> {
            classes.forEach(type -> initialise(type, fresh));
            classes.stream()
                    .flatMap(CodeScan::declared)
                    .filter(field -> !text(field).equals(initialText(field, fresh)))
                    .forEach(field -> changed.add(Fields.name(field)));
        });
        return List.copyOf(changed);
    }

    /** Returns the static fields that the code of a user function can reach. */
    static List<Fields.Shown> staticsUsedBy(Object function) {
        Class<?> type = function.getClass();
        CodeScan scan = new CodeScan((WorkerLoader) type.getClassLoader());
        if (!type.isHidden()) {
            scan.reachInstance(Type.getInternalName(type));
        } else if (function instanceof Serializable) {
            var lambda = (SerializedLambda) Reflection.call(type, function, "writeReplace");
            scan.reachMethod(lambda.getImplClass(), lambda.getImplMethodName());
        }
        return scan.shown();
    }

    /**
     * Whether an opened function, or an object in its fields, has code that may still register
     * state.
     */
    public static boolean asksForStateLater(Object function) {
        CodeScan scan = new CodeScan((WorkerLoader) function.getClass().getClassLoader());
        Predicate<MethodNode> isEntry = method -> !STARTING.contains(method.name)
                && (!Modifier.isPrivate(method.access) || method.name.startsWith("lambda$"));
        Stream.concat(Stream.of(function), Reflection.values(function))
                .filter(Objects::nonNull)
                .forEach(part -> scan.reachMethods(Type.getInternalName(part.getClass()), isEntry));
        return scan.asksForState;
    }

    /**
     * Whether all static fields are constants, so that a used class equals a freshly loaded one.
     */
    static boolean hasOnlyConstants(ClassNode type) {
        return type.fields.stream()
                        .filter(field -> Modifier.isStatic(field.access))
                        .allMatch(field -> Modifier.isFinal(field.access))
                && type.methods.stream()
                        .filter(method -> method.name.equals("<clinit>"))
                        .flatMap(method -> Stream.of(method.instructions.toArray()))
                        .allMatch(CodeScan::isPure);
    }

    private static boolean isPure(AbstractInsnNode step) {
        return switch (step.getOpcode()) {
            case Opcodes.NEWARRAY,
                    Opcodes.ANEWARRAY,
                    Opcodes.MULTIANEWARRAY,
                    Opcodes.GETSTATIC,
                    Opcodes.INVOKEDYNAMIC -> false;
            default ->
                !(step instanceof MethodInsnNode call)
                        || PURE.matcher(call.owner + "." + call.name).matches();
        };
    }

    /** Returns the used fields with their values. Uninitialised classes are read from a fresh loader, because a trace must not change the run. */
    private List<Fields.Shown> shown() {
        List<Fields.Shown> shown = new ArrayList<>();
        Sandbox.asInMain(new WorkerLoader(loader.job), fresh -> {
            for (Field field : used) {
                String text = Reflection.isInitialised(field.getDeclaringClass())
                        ? text(field)
                        : initialText(field, fresh);
                shown.add(new Fields.Shown(Fields.name(field), true, text));
            }
        });
        return shown;
    }

    private static Stream<Field> declared(Class<?> type) {
        return Reflection.declared(type)
                .filter(field -> Modifier.isStatic(field.getModifiers())
                        && !field.isSynthetic()
                        && !isPlainConstant(field));
    }

    /** Whether a field is the constant of an enum without instance fields. Any other enum can be a singleton with state. */
    private static boolean isPlainConstant(Field field) {
        return field.isEnumConstant()
                && Reflection.instanceFields(field.getType()).stream()
                        .allMatch(own -> own.getDeclaringClass() == Enum.class);
    }

    private static String text(Field field) {
        return Texts.ofField(Reflection.get(field, null));
    }

    /** Prints the value that a static field has in the `fresh` loader, in which `main` has not run. */
    private static String initialText(Field field, ClassLoader fresh) {
        return initialise(field.getDeclaringClass(), fresh)
                .map(copy -> text(Reflection.field(copy, field.getName())))
                .orElse("(its class cannot be initialised)");
    }

    private static Optional<Class<?>> initialise(Class<?> type, ClassLoader fresh) {
        try {
            return Optional.of(Class.forName(type.getName(), true, fresh));
        } catch (ClassNotFoundException | LinkageError failsWithoutMain) {
            return Optional.empty();
        }
    }

    private void reachInstance(String owner) {
        reachMethods(
                owner,
                method -> !Modifier.isStatic(method.access) && !method.name.equals("<init>"));
    }

    private void reachMethod(String owner, String name) {
        reachMethods(owner, method -> method.name.equals(name));
        if (name.equals("<init>")) {
            reachInstance(owner);
        }
    }

    private void reachMethods(String owner, Predicate<MethodNode> isCalled) {
        for (ClassNode type : withSupertypes(owner)) {
            for (MethodNode method : type.methods) {
                if (isCalled.test(method) && reached.add(method)) {
                    method.instructions.forEach(this::follow);
                }
            }
        }
    }

    /** Follows one instruction: visits the methods that it calls or refers to, or records the static field that it accesses. */
    private void follow(AbstractInsnNode step) {
        if (step instanceof MethodInsnNode call) {
            asksForState |= call.name.endsWith("State") && call.desc.contains("StateDescriptor;");
            reachMethod(call.owner, call.name);
        } else if (step instanceof InvokeDynamicInsnNode lambda) {
            for (Object argument : lambda.bsmArgs) {
                if (argument instanceof Handle target) {
                    reachMethod(target.getOwner(), target.getName());
                }
            }
        } else if (step.getOpcode() == Opcodes.GETSTATIC || step.getOpcode() == Opcodes.PUTSTATIC) {
            FieldInsnNode access = (FieldInsnNode) step;
            withSupertypes(access.owner).stream()
                    .flatMap(this::fields)
                    .filter(field -> field.getName().equals(access.name))
                    .limit(1)
                    .filter(field -> !Fields.isPlumbing(field.getType()))
                    .forEach(used::add);
        }
    }

    private Stream<Field> fields(ClassNode type) {
        try {
            return declared(loader.loadClass(type.name.replace('/', '.')));
        } catch (ClassNotFoundException | LinkageError neverUsable) {
            return Stream.empty();
        }
    }

    /** Returns a class and its supertypes, as long as they are user classes. */
    private List<ClassNode> withSupertypes(String owner) {
        String name = owner.replace('/', '.');
        Jars.Code code = Packages.SHARED.contain(name) || JobCode.isLibrary(name)
                ? null
                : loader.job.jars.code(name);
        List<ClassNode> types = new ArrayList<>();
        if (code != null) {
            ClassNode type = loader.job.jars.scanned.computeIfAbsent(
                    owner, absent -> ClassFiles.read(code.bytes()));
            types.add(type);
            type.interfaces.forEach(parent -> types.addAll(withSupertypes(parent)));
            types.addAll(withSupertypes(type.superName));
        }
        return types;
    }
}
