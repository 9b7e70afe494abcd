// Runs the main classes of Kafka's tools in one JVM, also in parallel, because the start of a JVM takes longer than most tools.
//
// stdin, each request: int id, int number of strings, the strings (int length, UTF-8): the main class and its arguments.
// stdout, each response: int id, int exit status, stdout, stderr (int length, bytes). The JVM exits when stdin is closed.

import java.io.ByteArrayOutputStream;
import java.io.DataInputStream;
import java.io.DataOutputStream;
import java.io.EOFException;
import java.io.OutputStream;
import java.io.PrintStream;
import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Method;
import java.net.URL;
import java.net.URLClassLoader;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.function.Function;
import net.sourceforge.argparse4j.inf.Namespace;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.common.utils.Time;
import org.apache.kafka.common.utils.internals.Exit;

public class Launcher {
    /** Thrown when a tool exits, in place of the end of the JVM. */
    static final class Exited extends Error {
        final int status;

        Exited(int status) {
            super("exit " + status, null, false, false);
            this.status = status;
        }
    }

    /** A run of a tool: its output and exit status. Output after the exit is dropped. */
    static final class Call {
        final ByteArrayOutputStream stdout = new ByteArrayOutputStream();
        final ByteArrayOutputStream stderr = new ByteArrayOutputStream();
        final List<Runnable> hooks = new CopyOnWriteArrayList<>();
        volatile Integer status;
        volatile boolean silent;
    }

    /** The call of the current thread, inherited by the threads that it starts. */
    static final InheritableThreadLocal<Call> CALL = new InheritableThreadLocal<>();

    /** Writes to the buffer of the current thread's call. */
    static final class PerCall extends OutputStream {
        final boolean isError;

        PerCall(boolean isError) {
            this.isError = isError;
        }

        @Override
        public void write(int b) {
            write(new byte[] {(byte) b}, 0, 1);
        }

        @Override
        public void write(byte[] bytes, int from, int length) {
            Call call = CALL.get();
            if (call != null && !call.silent) (isError ? call.stderr : call.stdout).write(bytes, from, length);
        }
    }

    /** Loads the classes of the tools again for each call, because some of them keep state in static fields. */
    static final class ToolClassLoader extends URLClassLoader {
        ToolClassLoader(URL tools) {
            super(new URL[] {tools}, Launcher.class.getClassLoader());
        }

        @Override
        protected Class<?> loadClass(String name, boolean resolve) throws ClassNotFoundException {
            synchronized (getClassLoadingLock(name)) {
                Class<?> found = findLoadedClass(name);
                if (found != null) return found;
                if (name.startsWith("org.apache.kafka.tools.")) {
                    try {
                        return findClass(name);
                    } catch (ClassNotFoundException elsewhere) {
                        // Another jar has a part of this package.
                    }
                }
                return super.loadClass(name, resolve);
            }
        }
    }

    public static void main(String[] args) throws Exception {
        DataInputStream in = new DataInputStream(System.in);
        DataOutputStream out = new DataOutputStream(System.out);
        // Before any class of Scala is loaded: its Console keeps the streams of that moment.
        System.setOut(new PrintStream(new PerCall(false), true));
        System.setErr(new PrintStream(new PerCall(true), true));
        Exit.Procedure exit = (status, message) -> {
            if (message != null) System.err.println(message);
            Call call = CALL.get();
            // Some tools catch this error and exit again. The first status counts.
            if (call != null && call.status == null) {
                call.status = status;
                call.silent = true;
            }
            throw new Exited(status);
        };
        Exit.setExitProcedure(exit);
        Exit.setHaltProcedure(exit);
        Exit.setShutdownHookAdder((name, hook) -> CALL.get().hooks.add(hook));
        URL tools = Class.forName("org.apache.kafka.tools.TopicCommand").getProtectionDomain().getCodeSource().getLocation();
        while (true) {
            int id;
            try {
                id = in.readInt();
            } catch (EOFException end) {
                Runtime.getRuntime().halt(0);
                return;
            }
            String[] command = new String[in.readInt()];
            for (int i = 0; i < command.length; i++) {
                command[i] = new String(in.readNBytes(in.readInt()), StandardCharsets.UTF_8);
            }
            new Thread(() -> call(id, command, tools, out), "call-" + id).start();
        }
    }

    /** Does the same as TransactionsCommand.main, and closes the client, which would otherwise try to reach its broker until the JVM exits. */
    private static void transactions(Class<?> tool, String[] args) throws Exception {
        Method build = tool.getDeclaredMethod("buildAdminClient", Namespace.class);
        Method execute = tool.getDeclaredMethod("execute", String[].class, Function.class, PrintStream.class, Time.class);
        build.setAccessible(true);
        execute.setAccessible(true);
        List<Admin> clients = new ArrayList<>();
        Function<Namespace, Admin> buildAndKeep = options -> {
            try {
                clients.add((Admin) build.invoke(null, options));
                return clients.get(clients.size() - 1);
            } catch (InvocationTargetException thrown) {
                if (thrown.getCause() instanceof Error) throw (Error) thrown.getCause();
                throw (RuntimeException) thrown.getCause();
            } catch (IllegalAccessException never) {
                throw new AssertionError(never);
            }
        };
        try {
            execute.invoke(null, args, buildAndKeep, System.out, Time.SYSTEM);
        } finally {
            clients.forEach(Admin::close);
        }
    }

    private static void call(int id, String[] command, URL tools, DataOutputStream out) {
        Call call = new Call();
        CALL.set(call);
        int status = 0;
        ClassLoader loader = new ToolClassLoader(tools);
        Thread.currentThread().setContextClassLoader(loader);
        try {
            Class<?> tool = Class.forName(command[0], true, loader);
            String[] args = Arrays.copyOfRange(command, 1, command.length);
            if (tool.getSimpleName().equals("TransactionsCommand")) {
                transactions(tool, args);
            } else {
                tool.getMethod("main", String[].class).invoke(null, (Object) args);
            }
        } catch (Throwable thrown) {
            Throwable cause = thrown instanceof InvocationTargetException ? thrown.getCause() : thrown;
            if (!(cause instanceof Exited)) {
                cause.printStackTrace();
                status = 1;
            }
        }
        if (call.status != null) status = call.status;
        // Shutdown hooks of the tool: some tools close their producer only there.
        call.silent = false;
        for (Runnable hook : call.hooks) {
            Thread thread = new Thread(hook);
            thread.setDaemon(true);
            thread.start();
            try {
                thread.join(20_000);
            } catch (InterruptedException none) {
                Thread.currentThread().interrupt();
            }
        }
        // Output of threads that still run is dropped.
        call.silent = true;
        synchronized (out) {
            try {
                out.writeInt(id);
                out.writeInt(status);
                for (ByteArrayOutputStream bytes : new ByteArrayOutputStream[] {call.stdout, call.stderr}) {
                    byte[] all = bytes.toByteArray();
                    out.writeInt(all.length);
                    out.write(all);
                }
                out.flush();
            } catch (Exception gone) {
                Runtime.getRuntime().halt(1);
            }
        }
    }
}
