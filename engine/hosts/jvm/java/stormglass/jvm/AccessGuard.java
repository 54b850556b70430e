package stormglass.jvm;

import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.util.List;

/**
 * Intercepts each use of the network, files and subprocesses, so that a host can reject it with an
 * exception. It guards against accidents; a hostile jar is out of scope. A file name is a String, a
 * File or a Path.
 *
 * <p>In each hook, `call[0]` is the receiver of the intercepted method, and its arguments follow.
 */
public abstract class AccessGuard {
    /** O_WRONLY and O_RDWR of the system. */
    private static final int WRITING_FLAGS = 3;
    /** O_RDWR of RandomAccessFile. */
    private static final int WRITING_MODE = 2;

    /** The ways in which code can modify or use a file. */
    public enum Deed {
        WRITES,
        CREATES,
        DELETES,
        RENAMES,
        OPENS
    }

    /**
     * Throws if the address is forbidden. `deed` is a verb for the message, such as "connects to".
     */
    protected abstract void checkAddress(String deed, InetSocketAddress target);

    /** `server` is a socket or a channel. */
    protected void checkServer(Object server, InetSocketAddress local) {
        checkAddress("listens on", local);
    }

    protected abstract void checkProgram(String program);

    /** Returns the file that a read of `name` really opens. */
    protected abstract Object locate(Object name);

    /** Checks that a file may be modified, and returns `name`. */
    protected abstract Object change(Deed deed, Object name);

    /** Called before a folder is created. The folder may exist already. */
    protected abstract void makeFolder(Object name);

    protected abstract void rename(Object from, Object to);

    public final void guard(Patches patches) {
        installSockets(patches);
        installIo(patches);
        installNio(patches);
        patches.before(
                "java.lang.ProcessImpl", "start", call -> checkProgram(((String[]) call[1])[0]));
    }

    private void installSockets(Patches patches) {
        String toAddress = "\\(Ljava/net/ProtocolFamily;.*InetAddress;I\\)";
        patches.before(
                "sun.nio.ch.Net",
                "connect" + toAddress,
                call -> checkAddress(
                        "connects to",
                        new InetSocketAddress((InetAddress) call[3], (int) call[4])));
        patches.before("sun.nio.ch.Net", "bind" + toAddress, call -> {
            if ((int) call[4] != 0) {
                checkAddress(
                        "listens on", new InetSocketAddress((InetAddress) call[3], (int) call[4]));
            }
        });
        for (String server : List.of(
                "java.net.ServerSocket",
                "sun.nio.ch.ServerSocketChannelImpl",
                "sun.nio.ch.AsynchronousServerSocketChannelImpl")) {
            patches.before(
                    server,
                    "bind\\(.*;I\\)",
                    call -> checkServer(
                            call[0],
                            call[1] instanceof InetSocketAddress local
                                    ? local
                                    : new InetSocketAddress(0)));
        }
        patches.before(
                "sun.nio.ch.DatagramChannelImpl",
                "send\\(Ljava/io/FileDescriptor",
                call -> checkAddress("sends a datagram to", (InetSocketAddress) call[3]));
        patches.before(
                "sun.nio.ch.UnixDomainSockets",
                "connect\\(.*Path;\\)",
                call -> change(Deed.OPENS, call[2]));
        // Netty's native sockets are not guarded. It falls back to the JDK's, even if it is shaded.
        patches.before("java.lang.Runtime", "load(Library)?0", call -> {
            if (String.valueOf(call[2]).contains("netty_transport_native")) {
                throw new UnsatisfiedLinkError("Stormglass loads no native transport of Netty");
            }
        });
        int echoPort = 7;
        patches.before(
                "java.net.InetAddress",
                "isReachable",
                call -> checkAddress(
                        "pings", new InetSocketAddress((InetAddress) call[0], echoPort)));
    }

    private void installIo(Patches patches) {
        String file = "java.io.File";
        patches.before(
                file,
                "(exists|isFile|isDirectory|canRead|length|lastModified|normalizedList)\\(",
                call -> call[0] = locate(call[0]));
        patches.before(
                file,
                "createNewFile|set(LastModified|Read|Writable|Executable)",
                call -> change(Deed.WRITES, call[0]));
        patches.before(file, "delete", call -> change(Deed.DELETES, call[0]));
        patches.before(file, "mkdir\\(", call -> makeFolder(call[0]));
        patches.before(file, "renameTo", call -> rename(call[0], call[1]));
        patches.filter(file, "generateFile", temporary -> change(Deed.WRITES, temporary));
        patches.before("java.io.FileInputStream", "open\\(", call -> call[1] = locate(call[1]));
        patches.before("java.io.FileOutputStream", "open\\(", call -> change(Deed.WRITES, call[1]));
        patches.before("java.io.RandomAccessFile", "open\\(", call -> open(call, WRITING_MODE));
    }

    private void installNio(Patches patches) {
        String system = "sun.nio.fs.UnixNativeDispatcher";
        patches.before(
                system,
                "(l?stat2?|access|exists|opendir|realpath)\\(",
                call -> call[1] = locate(call[1]));
        patches.before(system, "open\\(", call -> open(call, WRITING_FLAGS));
        patches.before(system, "(unlink|rmdir)\\(", call -> change(Deed.DELETES, call[1]));
        patches.before(system, "(mknod|chmod|l?chown)\\(", call -> change(Deed.WRITES, call[1]));
        patches.before(system, "(symlink|fchmodat)\\(", call -> change(Deed.WRITES, call[2]));
        patches.before(system, "mkdir\\(", call -> makeFolder(call[1]));
        patches.before(system, "(rename|link)\\(", call -> rename(call[1], call[2]));
        // A SecureDirectoryStream would delete without a path.
        patches.instead(system, "openatSupported", call -> false);
        patches.before(
                "sun.nio.fs.UnixFileSystemProvider",
                "copy\\(",
                call -> change(Deed.WRITES, call[2]));
    }

    /**
     * Redirects an `open` call for reading, and checks one whose flags have any of `writingBits`.
     */
    private void open(Object[] call, int writingBits) {
        boolean onlyReads = ((int) call[2] & writingBits) == 0;
        call[1] = onlyReads ? locate(call[1]) : change(Deed.WRITES, call[1]);
    }
}
