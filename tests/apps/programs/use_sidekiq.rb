# Sidekiq: jobs in bulk, the scheduler, retries, dead jobs and statistics. `sidekiq --require` loads this file, too.
ENV["REDIS_URL"] = "redis://127.0.0.1:#{ENV.fetch("PORT")}"
require "sidekiq"
require "sidekiq/api"

Sidekiq.configure_client { |config| config.logger.level = :warn } # the output is for acknowledged jobs
Sidekiq.configure_server do |config|
  options = config.respond_to?(:[]=) ? config : config.options # the latter before Sidekiq 6.5
  options[:poll_interval_average] = 0.2
end

class Record
  include Sidekiq::Job

  def perform(line) = File.write("done", "#{line}\n", mode: "a")
end

class Failing
  include Sidekiq::Job
  sidekiq_options retry: 1
  sidekiq_retry_in { 3600 }

  def perform = raise("as planned")
end

def done = File.exist?("done") ? File.readlines("done").map(&:to_i).sort : []

def wait_until = (sleep 0.02 until yield)

def assert_equal(expected, actual) = expected == actual || raise("expected #{expected.inspect}, got #{actual.inspect}")

def check
  Record.perform_async(1)
  Record.perform_bulk((2..19).map { |number| [number] })
  Record.perform_in(0.2, 20)
  tomorrow = Record.perform_in(86_400, 21)
  Failing.perform_async

  wait_until { Sidekiq::RetrySet.new.size == 1 }
  Sidekiq::RetrySet.new.retry_all # does not count as an attempt
  wait_until { Sidekiq::RetrySet.new.size + Sidekiq::DeadSet.new.size == 1 }
  Sidekiq::RetrySet.new.kill_all
  assert_equal ["as planned"], Sidekiq::DeadSet.new.map { |job| job["error_message"] }

  wait_until { done.size >= 20 && Sidekiq::ProcessSet.new.size == 1 }
  assert_equal (1..20).to_a, done
  assert_equal [21], Sidekiq::ScheduledSet.new.find_job(tomorrow).args
  stats = Sidekiq::Stats.new
  assert_equal [0, 1, 0, 1], [stats.enqueued, stats.scheduled_size, stats.retry_size, stats.dead_size]
end

def enqueue
  $stdout.sync = true
  $stdin.each_line do |line|
    Record.perform_async(line.strip)
    print line
  end
end

send(ARGV.fetch(0)) if $PROGRAM_NAME == __FILE__
