import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.*;
import java.net.*;
import java.nio.ByteBuffer;
import java.nio.channels.*;
import java.nio.file.*;
import java.util.*;
import java.util.concurrent.*;
import java.util.regex.*;

/**
 * A client for `quorum-lock serve`. Needs Java 17.
 *
 * <pre>QuorumLock.with("invoice:42", Map.of("waitMs", 5000), lock -> { lock.check(); save(lock.token()); });</pre>
 */
public final class QuorumLock {
    /** "host:port" or the path of a Unix socket. */
    public static volatile String address = "127.0.0.1:7460";

    public static class LockException extends RuntimeException {
        LockException(String message) { super(message); }
    }

    /** Another process holds the lock, or the job has already run or is paused. */
    public static final class NotLocked extends LockException {
        NotLocked(String message) { super(message); }
    }

    /** The sidecar or a quorum of its backends can't be reached. */
    public static final class BackendsUnavailable extends LockException {
        BackendsUnavailable(String message) { super(message); }
    }

    /** The key or an option is invalid. */
    public static final class InvalidRequest extends LockException {
        InvalidRequest(String message) { super(message); }
    }

    /** The lock is no longer held, so another process may have it. */
    public static final class LockLost extends LockException {
        LockLost() { super("the lock is no longer held"); }
    }

    public interface Job<E extends Exception> {
        void run(QuorumLock lock) throws E;
    }

    private static final Pattern VALIDITY = Pattern.compile("\\{\"token\":\"(\\d+)\",\"untilMs\":(\\d+)");
    private static final Pattern MESSAGE = Pattern.compile("\"message\":\"((?:[^\"\\\\]++|\\\\.)*+)\"");

    private final long askedAt = System.nanoTime();
    private final CountDownLatch answered = new CountDownLatch(1), ended = new CountDownLatch(1);
    private volatile String token, status = "", message = "no answer from quorum-lock serve";
    private volatile long untilMs;
    private volatile boolean over;
    private SocketChannel channel;

    private QuorumLock() {}

    /** Runs the job under the lock, and reports its outcome. Throws LockLost if the lock was lost meanwhile. */
    public static <E extends Exception> void with(String key, Map<String, ?> options, Job<E> job)
            throws E, InterruptedException {
        var lock = new QuorumLock();
        try {
            lock.acquire(key, options);
            try {
                job.run(lock);
            } catch (Throwable error) {
                lock.release("failed: " + error);
                throw error;
            }
            if (!lock.release("succeeded")) throw new LockLost();
        } finally {
            lock.close();
        }
    }

    /** The fencing token. */
    public String token() { return token; }

    /** Throws LockLost unless the lock is still held. Call it before each write, from any thread. */
    public void check() {
        if (!isHeld()) throw new LockLost();
    }

    private boolean isHeld() {
        return !over && (System.nanoTime() - askedAt) / 1_000_000 < untilMs;
    }

    private void acquire(String key, Map<String, ?> options) throws InterruptedException {
        var all = new HashMap<String, Object>(options);
        all.put("key", key);
        all.computeIfAbsent("label", name -> defaultLabel());
        var query = new StringJoiner("&");
        all.forEach((name, value) -> query.add(encode(name) + "=" + encode(String.valueOf(value))));

        try {
            channel = SocketChannel.open(socketAddress(address));
            write("POST /lock?" + query + " HTTP/1.1\r\nHost: localhost\r\nTransfer-Encoding: chunked\r\n\r\n");
        } catch (IOException | UnresolvedAddressException error) {
            if (Thread.interrupted()) throw new InterruptedException("interrupted while asking for the lock");
            throw new BackendsUnavailable("no answer from quorum-lock serve at " + address + ": " + error);
        }
        var reader = new Thread(this::readUpdates, "quorum-lock");
        reader.setDaemon(true);
        reader.start();

        // The sidecar enforces the wait limit. This timeout only guards against a frozen sidecar.
        var wait = String.valueOf(all.get("waitMs"));
        answered.await((wait.matches("\\d{1,10}") ? Long.parseLong(wait) : 300_000) + 30_000, TimeUnit.MILLISECONDS);
        if (token != null) {
            if (isHeld()) return;
            release("failed: the lock had expired when it was granted");
            throw new BackendsUnavailable("the lock had expired when it was granted");
        }
        throw switch (status) {
            case "409" -> new NotLocked(message);
            case "400", "403" -> new InvalidRequest(message);
            default -> new BackendsUnavailable(message);
        };
    }

    private void readUpdates() {
        try {
            var lines = new BufferedReader(new InputStreamReader(Channels.newInputStream(channel), UTF_8));
            for (String line; (line = lines.readLine()) != null; ) {
                if (line.startsWith("HTTP/")) status = line.split(" ")[1];
                if (!line.startsWith("{")) continue; // Headers and chunk sizes.
                var validity = VALIDITY.matcher(line);
                if (!validity.lookingAt()) {
                    var text = MESSAGE.matcher(line);
                    message = text.find() ? text.group(1).replaceAll("\\\\([\"\\\\])", "$1") : line;
                    break;
                }
                untilMs = Long.parseLong(validity.group(2));
                token = validity.group(1);
                answered.countDown();
            }
        } catch (IOException error) {
            // A broken connection means that the lock is lost, just as a closed one does.
        } finally {
            over = true;
            answered.countDown();
            ended.countDown();
        }
    }

    /** Returns whether the lock was held until now. */
    private boolean release(String outcome) {
        var wasHeld = isHeld();
        over = true;
        if (!wasHeld && outcome.equals("succeeded")) outcome = "failed: the lock was lost";
        var body = outcome.substring(0, Math.min(outcome.length(), 1000));
        // A channel closes instead of writing if the thread is interrupted.
        var isInterrupted = Thread.interrupted();
        try {
            write(Integer.toHexString(body.getBytes(UTF_8).length) + "\r\n" + body + "\r\n0\r\n\r\n");
            // The sidecar ends the stream once it has recorded the outcome and released the lock.
            if (wasHeld) ended.await(10, TimeUnit.SECONDS);
        } catch (IOException error) {
            // If the sidecar is gone, the lock expires by itself.
        } catch (InterruptedException error) {
            isInterrupted = true;
        }
        if (isInterrupted) Thread.currentThread().interrupt();
        return wasHeld;
    }

    private void write(String text) throws IOException {
        var bytes = ByteBuffer.wrap(text.getBytes(UTF_8));
        while (bytes.hasRemaining()) channel.write(bytes);
    }

    private void close() {
        try {
            if (channel != null) channel.close();
        } catch (IOException error) {
            // The job's own result matters more.
        }
    }

    private static String encode(String text) {
        // URLEncoder would replace invalid characters with "?", so different keys would share one lock.
        if (!UTF_8.newEncoder().canEncode(text)) throw new InvalidRequest("the key and the options must be valid Unicode");
        return URLEncoder.encode(text, UTF_8);
    }

    private static SocketAddress socketAddress(String address) {
        if (address.contains("/")) return UnixDomainSocketAddress.of(address);
        var colon = address.lastIndexOf(':');
        return new InetSocketAddress(address.substring(0, colon), Integer.parseInt(address.substring(colon + 1)));
    }

    private static String defaultLabel() {
        String host;
        try {
            // getLocalHost() needs a DNS entry, which containers often lack.
            var file = Path.of("/proc/sys/kernel/hostname");
            host = Files.exists(file) ? Files.readAllLines(file).get(0) : InetAddress.getLocalHost().getHostName();
        } catch (IOException error) {
            host = "unknown";
        }
        return host.substring(Math.max(0, host.length() - 56)) + ":" + ProcessHandle.current().pid();
    }
}
