import java.io.*;
import java.util.*;

/** Drives the Java client for serve-clients.test.ts, which describes the commands. */
public class Driver {
    static QuorumLock held;

    public static void main(String[] args) throws Exception {
        QuorumLock.address = args[0];
        var options = new HashMap<String, String>();
        for (var pair : Arrays.copyOfRange(args, 2, args.length)) options.put(pair.split("=")[0], pair.split("=", 2)[1]);

        String result;
        try {
            QuorumLock.with(args[1], options, Driver::job);
            result = "succeeded, then " + check();
        } catch (QuorumLock.NotLocked error) {
            result = "held";
        } catch (QuorumLock.BackendsUnavailable error) {
            result = "unavailable";
        } catch (QuorumLock.InvalidRequest error) {
            result = "invalid";
        } catch (QuorumLock.LockLost error) {
            result = "lost";
        } catch (IOException error) {
            result = "failed";
        }
        System.out.println(result);
    }

    static void job(QuorumLock lock) throws Exception {
        held = lock;
        System.out.println("locked " + lock.token());
        var commands = new BufferedReader(new InputStreamReader(System.in));
        while (true) {
            switch (commands.readLine()) {
                case "succeed" -> { return; }
                case "fail" -> throw new IOException("disk full: caf\u00e9");
                case "check" -> System.out.println(check());
                case "start-child" -> System.out.println(new ProcessBuilder("sleep", "60").start().pid());
                case "run-child" -> System.out.println("child exited with " + new ProcessBuilder("true").start().waitFor());
            }
        }
    }

    static String check() {
        try {
            held.check();
            return "valid";
        } catch (QuorumLock.LockLost error) {
            return "lost";
        }
    }
}
