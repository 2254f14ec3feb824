import java.net.URI;
import java.net.URLEncoder;
import java.net.http.*;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.regex.*;
import java.util.stream.Stream;

/** A lock of `quorum-lock serve`, until it is closed: try (var lock = new QuorumLock("invoice:42")) { ... } */
public class QuorumLock implements AutoCloseable {
    public static String address = "127.0.0.1:7460";
    public final String token;

    private static final HttpClient CLIENT = HttpClient.newHttpClient();
    private static final Pattern LINE = Pattern.compile("(?:\"token\":\"(\\d+)\",)?\"untilMs\":(\\d+)");
    private final long askedAt = System.nanoTime();
    private final Stream<String> lines;
    private volatile long untilMs;
    private volatile boolean closed;

    /** Options are such as "waitMs=5000". */
    public QuorumLock(String key, String... options) throws Exception {
        var query = "key=" + URLEncoder.encode(key, StandardCharsets.UTF_8) + "&" + String.join("&", options);
        var request = HttpRequest.newBuilder(URI.create("http://" + address + "/lock?" + query))
            .POST(HttpRequest.BodyPublishers.noBody()).timeout(Duration.ofMinutes(1));
        lines = CLIENT.send(request.build(), HttpResponse.BodyHandlers.ofLines()).body();
        var all = lines.iterator();
        token = read(all.next());
        var reader = new Thread(() -> { while (all.hasNext()) read(all.next()); });
        reader.setUncaughtExceptionHandler((thread, end) -> {}); // Without news, the lock ends at untilMs.
        reader.setDaemon(true);
        reader.start();
    }

    private String read(String line) {
        var news = LINE.matcher(line);
        if (!news.find()) throw new IllegalStateException("not locked: " + line);
        untilMs = Long.parseLong(news.group(2));
        return news.group(1);
    }

    /** Call it before each write. */
    public void check() {
        if (closed || (System.nanoTime() - askedAt) / 1_000_000 >= untilMs)
            throw new IllegalStateException("the lock is lost");
    }

    @Override public void close() { closed = true; lines.close(); }
}
