#include "sim/store/scripts/scripts.h"

#include "sim/store/model/words.h"
#include "sim/store/scripts/text.h"

namespace mneme::sim {

namespace {

std::vector<const Script*> scripts_in(std::string_view folder) {
  std::vector<const Script*> some;
  for (const Script& script : built_in_scripts())
    if (script.file.starts_with(folder)) some.push_back(&script);
  return some;
}

}  // namespace

void add_scripts_of_file(std::string_view text, std::vector<Script>& scripts) {
  size_t line = 0;  // The number of the line with which the next section begins; line 0 has the path.
  std::optional<Script> prologue;
  for (std::string_view section : split_at(text, "\n== ")) {
    const size_t first = std::exchange(line, line + 1 + std::ranges::count(section, '\n'));
    const std::string_view heading = take_until(section, "\n");
    Script& script = prologue ? scripts.emplace_back(*prologue) : prologue.emplace(Script{.file = heading});
    script.heading = heading;
    Transcript own = transcript_of(section, first + 1);
    std::ranges::move(own.lines, std::back_inserter(script.transcript.lines));
  }
}

std::span<const Script> built_in_scripts() {
  static const std::vector<Script> kAll = [] {
    std::vector<Script> all;
    for (const std::string_view file : split_at(built_in_script_text(), "\n=== ")) add_scripts_of_file(file, all);
    return all;
  }();
  return kAll;
}

ScriptOutcome play_asked_scripts(const Options& options, uint64_t seed) {
  const std::pair<std::string_view, int64_t> asked[] = {{"procedures", options[KvOption::procedures]},
                                                        {"commands", 40 * options[KvOption::audit_commands]},
                                                        {"limits", 10 * options[KvOption::audit_limits]}};
  ScriptOutcome outcome;
  for (const auto& [folder, count] : asked) {
    if (count == 0) continue;
    const std::vector<const Script*> all = scripts_in(folder);
    for (int64_t nth = 0; nth < std::min(count, std::ssize(all)) && !outcome.finding; ++nth) {
      ScriptOutcome one = play_script(*all[(mix(seed) % all.size() + nth) % all.size()], seed);
      outcome = {std::move(one.finding), fold(outcome.trace_hash, one.trace_hash)};
    }
  }
  return outcome;
}

// A play may be interrupted.
static Result<void> play_during_faults(KvPlayer player, World& world, const Options& options) {
  std::vector<const Script*> usable = scripts_in("commands");
  std::erase_if(usable, [](const Script* one) {
    return one->heading.contains("[alone]") || one->heading.contains("[stepwise]");
  });
  const int64_t count = options[KvOption::transcripts];
  for (int64_t nth = 1; nth <= count; ++nth) {
    const WorldTime at = options[WorldOption::duration] * nth / (count + 1) * kMillisecond;
    if (at < world.now()) continue;  // the previous play has taken too long
    sleep_for(player.env(), Duration(at - world.now()));
    const Script& script = *usable[player.draw(usable.size())];
    const auto played = player.play(script.transcript);
    if (played) world.trace().note(Probe::transcript_played);
    if (is_corrupt(played)) return corrupt("{}: {}", script.file, played.error().message);
  }
  return {};
}

PartPtr make_script_player(KvCluster& cluster) {
  struct ScriptPlayer final : RunPart {
    using RunPart::RunPart;
    void begin() override {
      start("player", [this](Env& env) { return play_during_faults({env, cluster_}, world_, options_); });
    }
  };
  return std::make_unique<ScriptPlayer>(cluster);
}

}  // namespace mneme::sim
