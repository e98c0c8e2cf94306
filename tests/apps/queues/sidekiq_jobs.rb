# Sidekiq under a backlog. ../backlog.py says how this program is called. `sidekiq --require` loads this file, too.
ENV["REDIS_URL"] = "redis://127.0.0.1:#{ENV.fetch("PORT")}"
require "json"
require "sidekiq"

SETTINGS = JSON.parse(File.read("settings.json"))
PADDING = "x" * SETTINGS["bytes"]

def append(file, lines) = File.write(file, "#{lines.join("\n")}\n", mode: "a")

Sidekiq.configure_server do |config|
  options = config.respond_to?(:[]=) ? config : config.options # the latter before Sidekiq 6.5
  options[:poll_interval_average] = 1
  config.error_handlers.replace([proc { |error| append("errors", [error.message[/.*/]]) }])
  # A failed heartbeat reaches only the log.
  config.logger.level = :error
  config.logger.formatter = proc do |*, message|
    append("errors", [message[/.*/]]) if message.start_with?("heartbeat")
    "#{message}\n"
  end
end

class Record
  include Sidekiq::Job

  def perform(number, padding)
    raise "the payload is damaged" unless padding == PADDING
    append("done", [number])
  end
end

def enqueue(first, stop)
  (first.to_i...stop.to_i).each_slice(SETTINGS["batch"]) do |numbers|
    Sidekiq::Client.push_bulk("class" => Record, "args" => numbers.product([PADDING]), "at" => Time.now.to_f)
    append("enqueued", numbers)
  end
end

def push(first, stop)
  Sidekiq.configure_client { |config| config.redis = { size: SETTINGS["workers"] } }
  shares = (first.to_i...stop.to_i).group_by { |number| number % SETTINGS["workers"] }.values
  shares.map { |numbers| Thread.new { numbers.each { |number| Record.perform_async(number, PADDING) } } }.each(&:join)
end

def work = exec("/usr/bin/sidekiq", "--require", __FILE__, "--concurrency", SETTINGS["workers"].to_s)

send(*ARGV) if $PROGRAM_NAME == __FILE__
