package stormglass.sandbox;

import java.lang.reflect.AccessibleObject;
import java.lang.reflect.Constructor;
import java.lang.reflect.Executable;
import java.lang.reflect.Field;
import java.lang.reflect.InvocationHandler;
import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Method;
import java.lang.reflect.Modifier;
import java.lang.reflect.Proxy;
import java.util.ArrayList;
import java.util.List;
import java.util.Objects;
import java.util.Optional;
import java.util.concurrent.Callable;
import java.util.function.Predicate;
import java.util.stream.Stream;
import org.apache.commons.lang3.ClassUtils;
import org.apache.flink.util.ExceptionUtils;
import org.apache.flink.util.function.FunctionUtils;
import org.apache.flink.util.function.ThrowingRunnable;

/**
 * Reflection helpers for members that are private, are in the job's jar, or differ between Flink
 * versions.
 *
 * <p>`read` and `write` access a field by its name, and `get` and `set` access a given `Field`.
 * `invoke` calls a given `Method`. Four helpers call a method by its name, and differ in where they
 * look for it: `callInterface` in the object's interfaces, `send` among the public methods and
 * constructors, `ask` among the public methods without parameters, and `call` among the methods that
 * one class declares, including private ones.
 */
public final class Reflection {
    /** Computes the result of each call to a proxy that `stub` has created. */
    public interface Answers {
        Object to(String method, Object[] arguments) throws Exception;
    }

    /** Runs around each call to a proxy that `wrap` has created. */
    public interface Advice {
        Object around(String method, Callable<Object> call) throws Exception;
    }

    private record Wrapper(Object target, Advice advice) implements InvocationHandler {
        @Override
        public Object invoke(Object proxy, Method method, Object[] given) throws Exception {
            return advice.around(method.getName(), () -> Reflection.invoke(method, target, given));
        }
    }

    /**
     * The JDK's internal `setAccessible`, which skips the module check. It opens one member for the
     * sandbox, whereas `--add-opens` would also open the whole package to the job's code.
     */
    private static final Method FORCE = method(AccessibleObject.class, "setAccessible0", 1);

    private static final Object UNSAFE;
    private static final ClassValue<List<Field>> FIELDS = new ClassValue<>() {
        @Override
        protected List<Field> computeValue(Class<?> type) {
            List<Field> fields = new ArrayList<>();
            if (type.getSuperclass() != null) {
                fields.addAll(get(type.getSuperclass()));
            }
            declared(type)
                    .filter(field -> !Modifier.isStatic(field.getModifiers()))
                    .forEach(fields::add);
            return fields;
        }
    };

    static {
        FORCE.setAccessible(true);
        Class<?> unsafe = Class.forName(Object.class.getModule(), "jdk.internal.misc.Unsafe");
        UNSAFE = get(field(unsafe, "theUnsafe"), null);
    }

    /** Returns all instance fields, those of superclasses first. */
    public static List<Field> instanceFields(Class<?> type) {
        return FIELDS.get(type);
    }

    /** Returns the declared fields, or none if the jar lacks the type of one of them. */
    static Stream<Field> declared(Class<?> type) {
        try {
            return Stream.of(type.getDeclaredFields()).map(Reflection::open);
        } catch (NoClassDefFoundError missing) {
            return Stream.empty();
        }
    }

    /** Returns the field that the class or its nearest superclass declares. It must exist. */
    static Field field(Class<?> type, String name) {
        return declared(type)
                .filter(field -> field.getName().equals(name))
                .findFirst()
                .orElseGet(() -> field(type.getSuperclass(), name));
    }

    /** Returns the value of a field. The owner of a static field is null. */
    static Object get(Field field, Object owner) {
        try {
            return field.get(owner);
        } catch (IllegalAccessException closed) {
            throw new IllegalStateException(closed);
        }
    }

    public static boolean has(Object owner, String name) {
        return find(owner, name).isPresent();
    }

    /** Returns the instance field with this name. Fails as unsupported if there is none. */
    @SuppressWarnings("unchecked")
    public static <T> T read(Object owner, String name) {
        return (T) get(find(owner, name).orElseThrow(() -> lacks(owner, name)), owner);
    }

    /** Like `read`, but returns null if the owner is null or has no such field. */
    public static <T> T readOrNull(Object owner, String name) {
        return owner != null && has(owner, name) ? read(owner, name) : null;
    }

    /** The values of all instance fields. */
    public static Stream<Object> values(Object owner) {
        return instanceFields(owner.getClass()).stream().map(field -> get(field, owner));
    }

    /** Sets the instance field with this name. Fails as unsupported if there is none. */
    public static void write(Object owner, String name, Object value) {
        Field field = find(owner, name).orElseThrow(() -> lacks(owner, name));
        ThrowingRunnable.unchecked(() -> field.set(owner, value)).run();
    }

    /** A field of Flink takes precedence over one of a user's subclass with the same name. */
    private static Optional<Field> find(Object owner, String name) {
        for (Field field : instanceFields(owner.getClass())) {
            if (field.getName().equals(name)) {
                return Optional.of(field);
            }
        }
        return Optional.empty();
    }

    /** Whether the object's class is or extends a class of Flink with this simple name. */
    public static boolean isFlinks(Object object, String name) {
        return lineage(object)
                .anyMatch(type -> type.getName().contains("org.apache.flink.")
                        && type.getSimpleName().equals(name));
    }

    /**
     * Finds a method as one of the owner's interfaces declares it, which excludes the user's
     * overloads.
     */
    public static Method interfaceMethod(Object owner, String name, int arity) {
        return interfaceMethod(owner, name, method -> method.getParameterCount() == arity);
    }

    private static Method interfaceMethod(Object owner, String name, Predicate<Method> fits) {
        return open(lineage(owner)
                .flatMap(type -> Stream.of(type.getInterfaces()))
                .flatMap(type -> Stream.of(type.getMethods()))
                .filter(method -> method.getName().equals(name))
                .filter(fits)
                .findFirst()
                .orElseThrow(() -> lacks(owner, name)));
    }

    /** Calls the interface method that accepts these arguments, and throws its own exception. */
    public static Object callInterface(Object owner, String name, Object... arguments)
            throws Exception {
        return invoke(
                interfaceMethod(owner, name, method -> takes(method, arguments)), owner, arguments);
    }

    /**
     * Calls the first public method with this name that accepts the arguments. If `target` is a
     * class, the method is a static one, and the name `new` selects a constructor.
     */
    @SuppressWarnings("unchecked")
    public static <T> T send(Object target, String name, Object... arguments) {
        Class<?> type = target instanceof Class<?> own ? own : target.getClass();
        Executable[] all = name.equals("new") ? type.getConstructors() : type.getMethods();
        Executable found = Stream.of(all)
                .filter(candidate ->
                        candidate instanceof Constructor || candidate.getName().equals(name))
                .filter(candidate -> takes(candidate, arguments))
                .findFirst()
                .orElseThrow(() -> lacks(target, name));
        return (T) FunctionUtils.uncheckedSupplier(() -> found instanceof Method method
                        ? invoke(open(method), target, arguments)
                        : ((Constructor<?>) found).newInstance(arguments))
                .get();
    }

    /** Whether the arguments can be assigned to the parameters of the method. */
    private static boolean takes(Executable method, Object[] arguments) {
        return ClassUtils.isAssignable(ClassUtils.toClass(arguments), method.getParameterTypes());
    }

    /** Calls a method, and throws its own exception instead of the reflective wrapper. */
    public static Object invoke(Method method, Object owner, Object... arguments) throws Exception {
        try {
            return method.invoke(owner, arguments);
        } catch (InvocationTargetException wrapper) {
            ExceptionUtils.rethrowException(wrapper.getCause());
            throw wrapper;
        }
    }

    /**
     * Returns a proxy that implements an interface with `answers`. If the answer is null, a default
     * method runs its own body, another boolean method returns false, and the rest return null.
     */
    public static <T> T stub(Class<T> type, Answers answers) {
        InvocationHandler handler = (proxy, method, arguments) -> {
            if (method.getDeclaringClass() == Object.class) {
                return method.invoke(answers, arguments);
            }
            Object answer = answers.to(method.getName(), arguments);
            if (answer == null && method.isDefault()) {
                return InvocationHandler.invokeDefault(proxy, method, arguments);
            }
            return answer == null && method.getReturnType() == boolean.class ? false : answer;
        };
        return type.cast(
                Proxy.newProxyInstance(type.getClassLoader(), new Class<?>[] {type}, handler));
    }

    /**
     * Returns a proxy that implements the target's public Flink interfaces, and forwards each call to
     * the target through `advice`.
     */
    public static Object wrap(Object target, Advice advice) {
        ClassLoader flink = ClassLoader.getSystemClassLoader();
        Class<?>[] interfaces = ClassUtils.getAllInterfaces(target.getClass()).stream()
                .filter(type -> type.getClassLoader() == flink)
                .filter(type -> Modifier.isPublic(type.getModifiers()))
                .toArray(Class<?>[]::new);
        return Proxy.newProxyInstance(flink, interfaces, new Wrapper(target, advice));
    }

    public static Object unwrap(Object value) {
        return value instanceof Proxy
                        && Proxy.getInvocationHandler(value) instanceof Wrapper wrapper
                ? wrapper.target
                : value;
    }

    /** Returns the object's class, followed by its superclasses. */
    private static Stream<Class<?>> lineage(Object object) {
        return Stream.iterate(object.getClass(), Objects::nonNull, Class::getSuperclass);
    }

    /** Reports a missing member as an unsupported version of its class. */
    private static Failure lacks(Object owner, String member) {
        Class<?> type = owner instanceof Class<?> own ? own : owner.getClass();
        return Sandbox.fail(
                Failure.Kind.UNSUPPORTED,
                "this version of " + type.getName() + " is not supported: it has no `" + member
                        + "`");
    }

    /** Calls a public method without arguments. */
    public static Object ask(Object owner, String name) {
        try {
            return invokeUnchecked(open(owner.getClass().getMethod(name)), owner);
        } catch (NoSuchMethodException missing) {
            throw new IllegalStateException(missing);
        }
    }

    /** Calls the method that `declarer` declares with this name and arity, even a private one. */
    public static Object call(Class<?> declarer, Object owner, String name, Object... arguments) {
        return invokeUnchecked(open(method(declarer, name, arguments.length)), owner, arguments);
    }

    /**
     * Returns the class or supertype whose name ends with `name`, even if it is shaded, or null.
     */
    public static Class<?> supertype(Class<?> type, String name) {
        if (type == null || type.getName().endsWith(name)) {
            return type;
        }
        return Stream.concat(Stream.of(type.getSuperclass()), Stream.of(type.getInterfaces()))
                .map(parent -> supertype(parent, name))
                .filter(Objects::nonNull)
                .findFirst()
                .orElse(null);
    }

    static boolean isInitialised(Class<?> type) {
        return !(boolean) unsafe("shouldBeInitialized", type);
    }

    /** Allocates an object without running a constructor. */
    static Object allocate(Class<?> type) {
        return unsafe("allocateInstance", type);
    }

    /**
     * Sets a reference field through `Unsafe`, which unlike `write` also works for a record. Ignores
     * null and a value of the wrong type.
     */
    static void set(Field field, Object owner, Object value) {
        if (field.getType().isInstance(value)) {
            unsafe("putReference", owner, unsafe("objectFieldOffset", field), value);
        }
    }

    /** Calls a method of the JDK's internal `Unsafe`. */
    private static Object unsafe(String name, Object... arguments) {
        return call(UNSAFE.getClass(), UNSAFE, name, arguments);
    }

    private static Method method(Class<?> declarer, String name, int arity) {
        for (Method method : declarer.getDeclaredMethods()) {
            if (method.getName().equals(name) && method.getParameterCount() == arity) {
                return method;
            }
        }
        throw new IllegalStateException(declarer + " has no method " + name);
    }

    /** Makes a member accessible, even in a module that is not open. */
    private static <T extends AccessibleObject> T open(T member) {
        invokeUnchecked(FORCE, member, true);
        return member;
    }

    /** Like `invoke`, but wraps what the method throws in an `IllegalStateException`. */
    private static Object invokeUnchecked(Method method, Object owner, Object... arguments) {
        try {
            return method.invoke(owner, arguments);
        } catch (ReflectiveOperationException failure) {
            throw new IllegalStateException(failure);
        }
    }
}
