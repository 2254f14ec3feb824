<?php
// Drives the PHP client for serve-clients.test.ts, which describes the commands.
require __DIR__ . '/../../../examples/QuorumLock.php';

QuorumLock::$address = $argv[1];
$options = [];
foreach (array_slice($argv, 3) as $pair) {
    [$name, $value] = explode('=', $pair, 2);
    $options[$name] = $name === 'scheduledAt' ? new DateTimeImmutable($value) : $value;
}

function check(QuorumLock $lock): string
{
    try {
        $lock->check();
        return 'valid';
    } catch (LockLost) {
        return 'lost';
    }
}

function job(QuorumLock $lock): QuorumLock
{
    echo "locked $lock->token\n";
    while (true) {
        switch (trim(fgets(STDIN))) {
            case 'succeed':
                return $lock;
            case 'exit':
                exit(0);
            case 'check':
                echo check($lock), "\n";
                break;
            case 'start-child':
                $child = pcntl_fork();
                if ($child === 0) exit(sleep(60));
                echo "$child\n";
                break;
            case 'run-child':
                if (pcntl_fork() === 0) return $lock;
                pcntl_wait($status);
                echo "child exited with $status\n";
                break;
            default:
                throw new DomainException('disk full: café');
        }
    }
}

$parent = getmypid();
try {
    $lock = QuorumLock::with($argv[2], $options, 'job');
    if (getmypid() !== $parent) exit(check($lock) === 'lost' ? 0 : 1);
    echo 'succeeded, then ', check($lock), "\n";
} catch (LockException | DomainException $error) {
    echo match ($error::class) {
        NotLocked::class => 'held',
        BackendsUnavailable::class => 'unavailable',
        InvalidRequest::class => 'invalid',
        LockLost::class => 'lost',
        DomainException::class => 'failed',
    }, "\n";
}
