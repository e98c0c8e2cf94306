// mneme check: checks whether a recorded history is linearizable.
#include <fmt/format.h>

#include <filesystem>
#include <fstream>
#include <sstream>

#include "cmd/common.h"
#include "sim/check/command.h"

namespace mneme::cmd {

namespace {

struct CheckFlags {
  std::string history;
  std::string model = "kv";
  std::string format = "jsonl";
  std::string html;
  uint64_t steps = check::Budget{}.steps;
  bool json = false;
};

int run_check(const CheckFlags& flags) {
  auto model = check::model_named(flags.model);
  if (!model) return complain(kUsage, model.error().message);
  auto format = check::format_named(flags.format);
  if (!format) return complain(kUsage, format.error().message);
  if (!std::filesystem::is_regular_file(flags.history))
    return complain(kUsage, fmt::format("there is no file {}", flags.history));
  std::ifstream file(flags.history, std::ios::binary);
  std::stringstream text;
  text << file.rdbuf();
  if (!file) return complain(kIo, fmt::format("cannot read {}", flags.history));
  const std::string content = text.str();
  show_progress(fmt::format("checking {}", flags.history));
  auto report = check::run_check({.text = content,
                                  .name = flags.history,
                                  .model = *model,
                                  .format = *format,
                                  .html = !flags.html.empty(),
                                  .options = {.budget = {.steps = flags.steps}}});
  show_progress("");
  if (!report) return complain(kUsage, report.error().message);
  fmt::print("{}", flags.json ? report->json : report->text);
  if (!flags.html.empty()) {
    std::ofstream out(flags.html, std::ios::trunc);
    out << report->html;
    out.close();
    if (!out) return complain(kIo, fmt::format("cannot write {}", flags.html));
  }
  return report->exit_code;
}

}  // namespace

void add_check(CLI::App& app, Run& run) {
  auto flags = std::make_shared<CheckFlags>();
  CLI::App* check = app.add_subcommand("check", "Check whether a recorded history is linearizable");
  check->add_option("HISTORY", flags->history, "file with the history")->required();
  check->add_option("--model", flags->model, "what the history reads and writes: one register, or keys (kv)")
      ->check(one_of({"register", "kv"}))
      ->capture_default_str();
  check
      ->add_option("--format", flags->format,
                   "jsonl: one JSON object per operation, as --history of sim and replay\n"
                   "writes; jepsen: the log of a Jepsen register test; kv: one EDN map per\n"
                   "event, such as {:process 0, :type :invoke, :f :get, :key \"4\", :value nil}")
      ->check(one_of({"jepsen", "kv", "jsonl"}))
      ->capture_default_str();
  check->add_option("--html", flags->html, "write a timeline of the history to this file");
  check->add_option("--steps", flags->steps, "limit of search steps per key; beyond it the verdict is inconclusive")
      ->check(CLI::Range(uint64_t{1}, UINT64_MAX))
      ->capture_default_str();
  check->add_flag("--json", flags->json, "print one JSON object");
  add_config(*check, "MNEME_CHECK_");
  check->footer(
      fmt::format("Examples:\n  {0} replay 7 --history run.jsonl\n  {0} check run.jsonl --html run.html", program));
  check->callback([flags, &run] { run = [flags] { return run_check(*flags); }; });
}

}  // namespace mneme::cmd
