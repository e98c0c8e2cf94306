// Records the trace of a run, and the states of its servers (explain.h).
#include <fmt/format.h>
#include <sys/mman.h>
#include <unistd.h>

#include <algorithm>
#include <map>

#include "cmd/explain/explain.h"
#include "cmd/explain/losses.h"
#include "core/base/bytes.h"
#include "core/base/check.h"
#include "core/message/codec.h"
#include "sim/world/machine.h"

namespace mneme::cmd {

namespace {

constexpr std::string_view kStateArea = "state";  // of the lines that carry a server's new state

// Writes the trace to a file in memory, because the run has a process of its own, which may crash.
class TraceFile final : public sim::Recorder {
 public:
  TraceFile() : file_(::memfd_create("trace", MFD_CLOEXEC)) { CHECK(file_ >= 0); }
  ~TraceFile() override { ::close(file_); }
  void machine(uint32_t actor, std::string_view name) override { line(-1, actor, env::Level::kError, "", name); }
  void line(sim::WorldTime at, uint32_t actor, env::Level level, std::string_view area,
            std::string_view text) override {
    event_line({}, at, actor, level, area, text);
  }
  void event_line(const env::TraceEvent& event, sim::WorldTime at, uint32_t actor, env::Level level,
                  std::string_view area, std::string_view text) override {
    if (++lines_ > kMostLines) return;
    const LogLine record{at, actor, level, std::string(area), std::string(text), event};
    std::string bytes;
    Writer(bytes).blob(message::encode(record));
    write_all(file_, bytes);
  }
  void disk_loss(sim::WorldTime at, uint32_t actor, const sim::DiskLoss& loss) override {
    line(at, actor, env::Level::kDebug, kLossArea, message::encode(loss));
  }

  void read(RecordedRun& run) const {
    std::string bytes(static_cast<size_t>(::lseek(file_, 0, SEEK_END)), '\0');
    for (size_t at = 0; at < bytes.size();) {
      const ssize_t got = ::pread(file_, bytes.data() + at, bytes.size() - at, static_cast<off_t>(at));
      CHECK(got > 0);
      at += static_cast<size_t>(got);
    }
    for (Reader r(bytes); !r.at_end();) {
      auto record = message::decode<LogLine>(r.blob());
      if (!record) break;  // the run crashed while it wrote this line
      if (record->at >= 0) {
        run.lines.push_back(std::move(*record));
      } else {
        run.machines.resize(std::max<size_t>(run.machines.size(), record->actor + 1));
        run.machines[record->actor] = std::move(record->text);
      }
    }
  }

 private:
  static constexpr size_t kMostLines = 3'000'000;  // for runs that hang
  int file_;
  size_t lines_ = 0;
};

std::string describe_server(sim::Machine& machine, const sim::Inspector& inspector,
                            const std::vector<std::string>& keys) {
  std::string state = machine.running() ? "running\n" : "not running\n";
  if (machine.running() && !machine.unwinding()) {
    if (std::string own = inspector.state_of(machine.actor()); !own.empty()) state = std::move(own);
    for (const std::string& key : keys)
      if (const std::string value = inspector.value_of(machine.actor(), key); !value.empty())
        state += fmt::format("{}: {}\n", key, value);
  }
  for (const sim::DiskState::File& file : machine.disk().files())
    if (file.unsynced > 0 || file.unsynced_name)
      state += fmt::format("not synced: {} bytes{} of {}\n", file.unsynced, file.unsynced_name ? " and the name" : "",
                           file.path);
  return state;
}

// Moves the states from the lines to RecordedRun::states. The work that a message or a timer causes takes several
// events, so a line's `after` is the state when the server next logs something, or a millisecond later.
void attach_states(RecordedRun& run) {
  std::vector<LogLine> lines;
  std::map<uint32_t, int> current;               // by server
  std::map<uint32_t, std::vector<size_t>> last;  // by server: its latest lines, which all have the same time
  for (LogLine& line : run.lines) {
    std::vector<size_t>& latest = last[line.actor];
    int& state = current.try_emplace(line.actor, -1).first->second;
    if (line.area == kStateArea) {
      state = static_cast<int>(run.states.size());
      run.states.push_back(std::move(line.text));
      for (const size_t i : latest)
        if (line.at <= lines[i].at + sim::kMillisecond) lines[i].after = state;
      continue;
    }
    if (!latest.empty() && lines[latest[0]].at != line.at) latest.clear();
    line.before = latest.empty() ? state : lines[latest[0]].before;
    line.after = state;
    latest.push_back(lines.size());
    lines.push_back(std::move(line));
  }
  run.lines = std::move(lines);
}

// A history knows clients by number. Gives the evidence the names of the machines that have logged the calls.
void name_clients(RecordedRun& run) {
  for (sim::Evidence& one : run.outcome.result.evidence) {
    const size_t space = std::min(one.text.find(' '), one.text.size());
    if (std::ranges::count(run.machines, one.text.substr(0, space)) > 0) continue;
    const auto call = std::ranges::find_if(run.lines, [&](const LogLine& line) {
      return line.at == one.called && line.text == "calls" + one.text.substr(space);
    });
    if (call != run.lines.end()) one.text.replace(0, space, run.machines[call->actor]);
  }
}

// Makes one line of a fault and the report, right behind it, that the fault was harmless.
void join_harmless_faults(RecordedRun& run) {
  std::vector<LogLine> lines;
  std::optional<size_t> fault;  // the place in `lines` of the last fault, while nothing is known of its effect
  for (LogLine& line : run.lines) {
    if (line.is(env::TraceEvent::kFaultHarmless) && fault && lines[*fault].at == line.at) {
      if (!lines[*fault].text.ends_with(line.text)) lines[*fault].text += ", but " + line.text;
      continue;
    }
    if (line.area == "fault") fault = line.is_fault() ? std::optional(lines.size()) : std::nullopt;
    lines.push_back(std::move(line));
  }
  run.lines = std::move(lines);
}

}  // namespace

std::string as_struck(const RecordedRun& run, const sim::Fault& fault) {
  std::string text = fault.text_with_cue();
  for (const LogLine& line : std::ranges::equal_range(run.lines, fault.at, {}, &LogLine::at))
    if (line.is_fault() && line.text.starts_with(text + ", but ")) return line.text;
  return text;
}

std::optional<RecordedRun> record_run(const sim::Recipe& recipe, TrialPool& pool,
                                      const std::vector<std::string>* keys) {
  const auto options = recipe.options.expand(sim::Fate(recipe.seed));
  const uint32_t servers = options ? recipe.system->servers(*options) : 0;
  TraceFile trace;
  sim::RunHooks hooks{.recorder = &trace};

  sim::World* world = nullptr;
  const sim::Inspector* inspector = nullptr;
  std::vector<std::string> states(servers + 1);  // by server
  uint32_t actor = 0;                            // of the event that has just ended
  sim::WorldTime at = 0;
  hooks.begins = [&](sim::World& its_world, const sim::Inspector& its_inspector) {
    world = &its_world;
    inspector = &its_inspector;
  };
  if (keys)
    hooks.after_event = [&](uint64_t, uint64_t) {
      for (uint32_t server = 1; server <= std::min<size_t>(servers, world->machine_count()); ++server) {
        if (actor != server && actor != 0) continue;  // only the world's events, such as faults, change other machines
        std::string state = describe_server(world->machine(server), *inspector, *keys);
        if (state != states[server]) trace.line(at, server, env::Level::kDebug, kStateArea, state);
        states[server] = std::move(state);
      }
      actor = world->trace().event_actor();
      at = world->now();
    };

  std::optional<SeedOutcome> outcome = pool.run(recipe, hooks);
  if (!outcome) return {};
  RecordedRun run{.outcome = std::move(*outcome), .servers = servers};
  trace.read(run);
  extract_losses(run);
  name_clients(run);
  join_harmless_faults(run);
  if (keys) attach_states(run);
  return run;
}

}  // namespace mneme::cmd
