<?php
// A client for `quorum-lock serve`. Needs PHP 8.0.
//
//   QuorumLock::with('invoice:42', ['waitMs' => 5000], function (QuorumLock $lock) {
//       $lock->check();
//       save($lock->token);
//   });

class LockException extends RuntimeException {}
/** Another process holds the lock, or the job has already run or is paused. */
class NotLocked extends LockException {}
/** The sidecar or a quorum of its backends can't be reached. */
class BackendsUnavailable extends LockException {}
/** The key or an option is invalid. */
class InvalidRequest extends LockException {}
/** The lock is no longer held, so another process may have it. */
class LockLost extends LockException {}

final class QuorumLock
{
    /** "host:port" or the path of a Unix socket. */
    public static string $address = '127.0.0.1:7460';
    /** The fencing token. */
    public ?string $token = null;

    /** The locks of this request that have a connection, by object id. */
    private static ?array $open = null;

    private $socket;
    private int $pid, $status = 0, $untilMs = 0;
    private float $askedAt;
    private string $buffer = '', $message = '';
    private bool $ended = false, $over = false;

    /** Runs the job under the lock, reports its outcome and returns its result. Throws LockLost if the lock was lost meanwhile. */
    public static function with(string $key, array $options, callable $job): mixed
    {
        $lock = new self();
        try {
            $lock->acquire($key, $options);
            try {
                $result = $job($lock);
            } catch (Throwable $error) {
                $lock->release('failed: ' . $error::class . ': ' . $error->getMessage());
                throw $error;
            }
            if (!$lock->release('succeeded')) throw new LockLost('the lock was lost before the job finished');
            return $result;
        } finally {
            $lock->close();
        }
    }

    /** Throws LockLost unless this process still holds the lock. Call it before each write. */
    public function check(): void
    {
        if ($this->pid !== getmypid()) throw new LockLost('the lock belongs to the parent process');
        if (!$this->isHeld()) throw new LockLost($this->message ?: 'the lock is no longer held');
    }

    private function __construct()
    {
        $this->pid = getmypid();
        $this->askedAt = hrtime(true);
    }

    private function acquire(string $key, array $options): void
    {
        $options = ['key' => $key] + $options + [
            'label' => substr(gethostname(), -56) . ":$this->pid",
            // Child processes inherit the connection and keep it open, so the sidecar also watches this process.
            'pid' => $this->pid,
            'pidNamespace' => @readlink('/proc/self/ns/pid') ?: null,
        ];
        $format = fn ($value) => $value instanceof DateTimeInterface ? $value->format(DATE_RFC3339_EXTENDED) : $value;
        $query = http_build_query(array_map($format, $options), '', '&');

        $address = self::$address;
        $scheme = str_contains($address, '/') ? 'unix' : 'tcp';
        $this->socket = @stream_socket_client("$scheme://$address", $code, $reason, 10);
        if (!$this->socket) throw new BackendsUnavailable("no answer from quorum-lock serve at $address: $reason");
        $this->closeOnExit();
        @fwrite($this->socket, "POST /lock?$query HTTP/1.1\r\nHost: localhost\r\nTransfer-Encoding: chunked\r\n\r\n");

        // The sidecar enforces the wait limit. This timeout only guards against a frozen sidecar.
        $timeoutMs = (int) min(max(0, (float) ($options['waitMs'] ?? 300_000)), 2 ** 31) + 30_000;
        while ($this->token === null && $this->receive($timeoutMs));
        if ($this->token !== null) {
            if (!$this->ended && !$this->isExpired()) return;
            $this->report('failed: the lock had expired when it was granted');
            throw new BackendsUnavailable('the lock had expired when it was granted');
        }
        $message = $this->message ?: "no answer from quorum-lock serve at $address";
        throw match ($this->status) {
            409 => new NotLocked($message),
            400, 403 => new InvalidRequest($message),
            default => new BackendsUnavailable($message),
        };
    }

    private function isHeld(): bool
    {
        // After a long time without a check, newer lines may be queued behind the old ones.
        $deadlineMs = $this->elapsedMs() + 500;
        while (!$this->over) {
            $timeoutMs = $this->isExpired() ? $deadlineMs - $this->elapsedMs() : 0;
            if ($timeoutMs < 0 || !$this->receive($timeoutMs)) break;
        }
        $this->over = $this->over || $this->ended || $this->isExpired();
        return !$this->over;
    }

    private function isExpired(): bool
    {
        return $this->elapsedMs() >= $this->untilMs;
    }

    private function elapsedMs(): int
    {
        return (int) ((hrtime(true) - $this->askedAt) / 1e6);
    }

    /** Returns false if the lock was lost. */
    private function release(string $outcome): bool
    {
        // A forked child must not release its parent's lock.
        if ($this->pid !== getmypid()) return true;
        $wasHeld = $this->isHeld();
        $this->over = true;
        $this->report(!$wasHeld && $outcome === 'succeeded' ? 'failed: the lock was lost' : $outcome);
        // The sidecar ends the stream once it has recorded the outcome and released the lock.
        while ($wasHeld && $this->receive(10_000));
        return $wasHeld;
    }

    private function report(string $outcome): void
    {
        $body = substr($outcome, 0, 1000);
        // If the sidecar is gone, the lock expires by itself.
        @fwrite($this->socket, dechex(strlen($body)) . "\r\n$body\r\n0\r\n\r\n");
    }

    /** `exit` and fatal errors skip `finally`, and a worker such as PHP-FPM lives on after them. */
    private function closeOnExit(): void
    {
        if (self::$open === null) {
            register_shutdown_function(static function () {
                foreach (self::$open as $lock) $lock->close();
            });
        }
        self::$open[spl_object_id($this)] = $this;
    }

    private function close(): void
    {
        $this->over = true;
        if (!is_resource($this->socket)) return;
        unset(self::$open[spl_object_id($this)]);
        // Unlike fclose(), this ends the connection even if a child process has inherited it.
        if ($this->pid === getmypid()) @stream_socket_shutdown($this->socket, STREAM_SHUT_RDWR);
        fclose($this->socket);
    }

    /** Returns false if nothing arrived in time, or the stream has ended. */
    private function receive(int $timeoutMs): bool
    {
        if ($this->ended) return false;
        stream_set_blocking($this->socket, $timeoutMs > 0);
        stream_set_timeout($this->socket, intdiv($timeoutMs, 1000), $timeoutMs % 1000 * 1000);
        $data = (string) @fread($this->socket, 8192);
        if ($data === '') {
            $this->ended = feof($this->socket);
            return false;
        }

        $lines = explode("\n", $this->buffer . $data);
        $this->buffer = array_pop($lines);
        foreach ($lines as $line) {
            if (str_starts_with($line, 'HTTP/')) $this->status = (int) explode(' ', $line)[1];
            if (!str_starts_with($line, '{')) continue; // Headers and chunk sizes.
            $update = json_decode($line);
            if ($this->status === 200 && !empty($update->untilMs)) {
                [$this->token, $this->untilMs] = [$update->token, $update->untilMs];
            } else {
                [$this->ended, $this->message] = [true, $update->message ?? ''];
            }
        }
        return true;
    }
}
