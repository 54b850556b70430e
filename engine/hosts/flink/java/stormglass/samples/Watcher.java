package stormglass.samples;

import java.util.ArrayList;
import java.util.List;
import java.util.Objects;
import java.util.stream.Stream;
import org.objectweb.asm.Opcodes;
import org.objectweb.asm.Type;
import org.objectweb.asm.commons.GeneratorAdapter;
import org.objectweb.asm.tree.AbstractInsnNode;
import org.objectweb.asm.tree.ClassNode;
import org.objectweb.asm.tree.JumpInsnNode;
import org.objectweb.asm.tree.LabelNode;
import org.objectweb.asm.tree.LdcInsnNode;
import org.objectweb.asm.tree.LookupSwitchInsnNode;
import org.objectweb.asm.tree.MethodInsnNode;
import org.objectweb.asm.tree.MethodNode;
import org.objectweb.asm.tree.TableSwitchInsnNode;
import org.objectweb.asm.tree.TypeInsnNode;
import stormglass.jvm.ClassFiles;

/**
 * Instruments a user class so that it reports its comparisons and JSON reads to {@link Uses}.
 *
 * <p>This reveals which fields and constants the job expects in its input. An instance handles one method call, and collects in `steps` the instructions to insert before it.
 */
public final class Watcher {
    /** Matches the JSON tree classes of common libraries, and the JDK's maps. */
    private static final String NODES = "(?i).*/(json(node|object|array|element|primitive)"
            + "|(object|array)node)|java/util/\\w*Map";

    private static final String OBJECT = "Ljava/lang/Object;";

    private final MethodInsnNode call;
    private final MethodNode steps = new MethodNode();
    private final GeneratorAdapter code =
            new GeneratorAdapter(steps, Opcodes.ACC_STATIC, "", "()V");
    /** The receiver, if the call has one, and the arguments. */
    private final List<Type> operands = new ArrayList<>();

    private final int firstFreeSlot;

    private Watcher(MethodInsnNode call, int firstFreeSlot) {
        this.call = call;
        this.firstFreeSlot = firstFreeSlot;
        if (call.getOpcode() != Opcodes.INVOKESTATIC) {
            operands.add(Type.getObjectType(call.owner));
        }
        operands.addAll(List.of(Type.getArgumentTypes(call.desc)));
    }

    public static byte[] watch(byte[] bytes) {
        ClassNode type = ClassFiles.read(bytes);
        for (MethodNode method : type.methods) {
            for (AbstractInsnNode step : method.instructions.toArray()) {
                if (step instanceof MethodInsnNode call && !call.name.equals("<init>")) {
                    Watcher watcher = new Watcher(call, method.maxLocals);
                    watcher.report();
                    method.instructions.insertBefore(call, watcher.steps.instructions);
                }
            }
        }
        return ClassFiles.write(type);
    }

    /** Emits the hook that fits the call, if any: for mapping JSON to a class, a comparison, an access to a JSON node, or a string switch. */
    private void report() {
        int last = operands.size() - 1;
        if (last >= 1
                && call.desc.contains("Ljava/lang/Class;)")
                && call.name.matches(".*(Value|Json|JSON|Object)")) {
            report("onMapping", last - 1, null);
        } else if (last == 1 && call.name.matches("equals.*|contains|startsWith|endsWith")) {
            report("onComparison", 0, null);
        } else if (call.owner.matches(NODES)
                && call.getOpcode() != Opcodes.INVOKESTATIC
                && call.name.matches("(get|path|has|opt|find|required|containsKey|as|is|can).*"
                        + "|at|.*Value|elements|iterator|forEach")) {
            String cast = call.getNext() instanceof TypeInsnNode type
                            && type.getOpcode() == Opcodes.CHECKCAST
                    ? type.desc
                    : "";
            report("onAccess", 0, call.name + cast.replaceAll(".*/", ""));
        } else if (call.name.equals("hashCode") && call.owner.equals("java/lang/String")) {
            // A string switch calls `equals` only for constants with the same hash.
            for (LabelNode label : cases(call.getNext())) {
                Stream.<AbstractInsnNode>iterate(label, Objects::nonNull, AbstractInsnNode::getNext)
                        .takeWhile(step -> !(step instanceof JumpInsnNode))
                        .filter(Watcher::isText)
                        .forEach(constant -> {
                            code.dup();
                            constant.accept(steps);
                            callHook("onComparison", "");
                        });
            }
        }
    }

    private static boolean isText(AbstractInsnNode step) {
        return step instanceof LdcInsnNode load && load.cst instanceof String;
    }

    private static List<LabelNode> cases(AbstractInsnNode step) {
        if (step instanceof TableSwitchInsnNode table) {
            return table.labels.stream().filter(label -> label != table.dflt).toList();
        }
        return step instanceof LookupSwitchInsnNode lookup ? lookup.labels : List.of();
    }

    /** Emits a call of `hook` with the operand at `first`, the next operand or null, and `method` unless that is null. All operands are saved in locals and pushed again, so the stack is unchanged. */
    private void report(String hook, int first, String method) {
        for (int at = operands.size() - 1; at >= 0; at--) {
            move(at, Opcodes.ISTORE);
        }
        for (int at = first; at < first + 2; at++) {
            if (at < operands.size()) {
                move(at, Opcodes.ILOAD);
                code.valueOf(operands.get(at));
            } else {
                code.push((String) null);
            }
        }
        if (method != null) {
            code.push(method);
        }
        callHook(hook, method == null ? "" : "Ljava/lang/String;");
        for (int at = 0; at < operands.size(); at++) {
            move(at, Opcodes.ILOAD);
        }
    }

    /** Stores or loads an operand. Each gets two local slots, enough for a long. */
    private void move(int operand, int opcode) {
        steps.visitVarInsn(operands.get(operand).getOpcode(opcode), firstFreeSlot + 2 * operand);
    }

    private void callHook(String hook, String third) {
        steps.visitMethodInsn(
                Opcodes.INVOKESTATIC,
                Type.getInternalName(Uses.class),
                hook,
                "(" + OBJECT + OBJECT + third + ")V",
                false);
    }
}
