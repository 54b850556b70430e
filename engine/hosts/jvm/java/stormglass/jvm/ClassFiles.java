package stormglass.jvm;

import java.nio.ByteBuffer;
import org.objectweb.asm.ClassReader;
import org.objectweb.asm.ClassWriter;
import org.objectweb.asm.Opcodes;
import org.objectweb.asm.tree.ClassNode;

/** Reads and writes class files, including those of Java versions that are newer than ASM. */
public final class ClassFiles {
    private static final int OFFSET_OF_VERSION = 4;

    public static ClassNode read(byte[] code) {
        return read(code, 0);
    }

    /** `options` are those of `ClassReader`. */
    public static ClassNode read(byte[] code, int options) {
        ByteBuffer older = ByteBuffer.wrap(code.clone()).putInt(OFFSET_OF_VERSION, Opcodes.V17);
        ClassNode type = new ClassNode();
        new ClassReader(older.array()).accept(type, options);
        type.version = ByteBuffer.wrap(code).getInt(OFFSET_OF_VERSION);
        return type;
    }

    public static byte[] write(ClassNode type) {
        ClassWriter writer = new ClassWriter(ClassWriter.COMPUTE_MAXS);
        type.accept(writer);
        return writer.toByteArray();
    }
}
