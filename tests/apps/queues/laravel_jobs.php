<?php
// Laravel's queue under a backlog, with phpredis. ../backlog.py says how this program is called.
require "Illuminate/Events/autoload.php";
require "Illuminate/Queue/autoload.php";
require "Illuminate/Redis/autoload.php";

use Illuminate\Contracts\Debug\ExceptionHandler;
use Illuminate\Events\Dispatcher;
use Illuminate\Queue\{Capsule, QueueManager, Worker, WorkerOptions};
use Illuminate\Redis\{Events\CommandExecuted, RedisManager};

define("SETTINGS", json_decode(file_get_contents("settings.json"), true));
define("PADDING", str_repeat("x", SETTINGS["bytes"]));

function append(string $file, string $text): void
{
    file_put_contents($file, strtok($text, "\n\0") . "\n", FILE_APPEND);
}

class Record
{
    public function fire($job, array $data): void
    {
        if ($data["padding"] !== PADDING) {
            throw new RuntimeException("the payload is damaged");
        }
        append("done", $data["number"]);
        $job->delete();
    }
}

class Reporter implements ExceptionHandler
{
    public function report(Throwable $error) { append("errors", $error->getMessage()); }
    public function shouldReport(Throwable $error) { return true; }
    public function render($request, Throwable $error) {}
    public function renderForConsole($output, Throwable $error) {}
}

// For an ERR reply phpredis returns false and throws nothing, so Laravel takes a refused script for an empty queue.
function reportIgnoredError(CommandExecuted $event): void
{
    $client = $event->connection->client();
    if (str_starts_with($client->getLastError() ?? "", "ERR")) {
        append("errors", $client->getLastError());
    }
    $client->clearLastError();
}

function queues(): QueueManager
{
    $capsule = new Capsule\Manager();
    $app = $capsule->getContainer();
    $app->instance("events", new Dispatcher($app));
    $app->alias("events", Illuminate\Contracts\Events\Dispatcher::class);
    $app["events"]->listen(CommandExecuted::class, reportIgnoredError(...));
    $server = ["host" => "127.0.0.1", "port" => (int) getenv("PORT")];
    $app->instance("redis", new RedisManager($app, "phpredis", ["default" => $server]));
    $app["redis"]->enableEvents();
    // A job whose reply was lost is delivered again after `retry_after` seconds. A new application has 90.
    $capsule->addConnection(["driver" => "redis", "queue" => "jobs", "retry_after" => SETTINGS["kill"] ? 15 : 90]);
    return $capsule->getQueueManager();
}

function enqueue(int $first, int $end): void
{
    $queue = queues()->connection();
    for ($number = $first; $number < $end; $number++) {
        $queue->later(0, Record::class, ["number" => $number, "padding" => PADDING]);
        append("enqueued", $number);
    }
}

// A worker stops when it loses its connection or exceeds its memory. The loop restarts it, as a supervisor would.
function work(): void
{
    while (true) {
        $worker = new Worker(queues(), new Dispatcher(), new Reporter(), fn () => false);
        $worker->daemon("default", "jobs", new WorkerOptions(maxTries: 3));
    }
}

$argv[1](...array_slice($argv, 2));
