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

/** Lets a class of the user report its comparisons and its reads of JSON to {@link Uses}. */
public final class Watcher {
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
            // A switch compares a text only with the constants of its hash.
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

    /** Gives the hook the operand at `first`, the next one or null, and `method` if it has one. */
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

    /** Each operand has two slots, as a long needs. */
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
