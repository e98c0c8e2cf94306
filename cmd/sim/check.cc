// mneme check: checks whether a recorded history is possible under its model.
#include <fmt/format.h>
#include <fmt/ranges.h>
#include <sys/resource.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <new>

#include "cmd/common/command_line.h"
#include "cmd/common/config_file.h"
#include "cmd/common/exit_code.h"
#include "cmd/common/flags.h"
#include "cmd/common/messages.h"
#include "cmd/common/plain_text.h"
#include "cmd/sim/harness.h"
#include "core/base/printable.h"
#include "sim/check/command.h"
#include "sim/check/file_text.h"
#include "sim/check/models/catalog.h"

namespace mneme::cmd {

namespace {

struct CheckFlags {
  std::string history;
  check::BuiltInModel model;  // without a name: by content
  std::string format;         // empty: by content
  std::string html;
  uint64_t steps = check::Budget{}.steps;
  bool json = false;
};

// Reads a file or a pipe. Refuses a binary file after its first block. kIo: reading failed.
Result<std::string> read_history_file(const std::string& path) {
  const std::string name = printable(path);
  auto refuse = [&](const Error& error) { return fail(error.code, fmt::format("{}: {}", name, error.message)); };
  std::error_code ignored;
  const std::filesystem::file_status status = std::filesystem::status(path, ignored);
  if (status.type() == std::filesystem::file_type::not_found) {
    return fail(ErrorCode::kNotFound, fmt::format("there is no file {}", name));
  }
  if (std::filesystem::is_directory(status)) {
    return fail(ErrorCode::kInvalid, fmt::format("{} is a directory; name a file, such as its history.edn", name));
  }
  const uintmax_t size = std::filesystem::is_regular_file(status) ? std::filesystem::file_size(path, ignored) : 0;
  std::ifstream file(path, std::ios::binary);
  std::string content;
  std::string block(64 * limits::kKiB, '\0');
  while (file.read(block.data(), static_cast<std::streamsize>(block.size())).gcount() > 0) {
    const std::string_view part(block.data(), static_cast<size_t>(file.gcount()));
    if (std::max<uintmax_t>(size, content.size() + part.size()) > check::kMaxHistoryBytes) {
      return refuse(check::history_too_large().error());
    }
    if (content.empty()) {
      if (const Result<void> text = check::refuse_binary(part); !text) return refuse(text.error());
      content.reserve(size);
    }
    content += part;
  }
  if (!file.eof()) return fail(ErrorCode::kIo, fmt::format("cannot read {}: {}", name, std::strerror(errno)));
  return content;
}

// The memory for a search, so that it ends as inconclusive before the process reaches `ulimit -v` or `ulimit -d`. A
// table that doubles needs three times its size for a moment.
uint64_t search_memory_bytes() {
  uint64_t bytes = check::Budget{}.memory_bytes;
  for (const auto resource : {RLIMIT_AS, RLIMIT_DATA}) {
    rlimit limit{};
    if (getrlimit(resource, &limit) == 0) bytes = std::min<uint64_t>(bytes, limit.rlim_cur / 4);
  }
  return bytes;
}

int check_file(const CheckFlags& flags) {
  const auto model =
      check::is_register_model(flags.model.name) ? check::model_named(flags.model.name) : check::Model::kAuto;
  if (!model) return complain(kUsage, model.error().message);
  const auto format = flags.format.empty() ? check::Format::kAuto : check::format_named(flags.format);
  if (!format) return complain(kUsage, format.error().message);
  if (std::error_code ignored; std::filesystem::equivalent(flags.history, flags.html, ignored)) {
    return complain(kUsage, fmt::format("--html would overwrite the history {}", printable(flags.history)));
  }
  const Result<std::string> content = read_history_file(flags.history);
  if (!content) return complain(content.error().code == ErrorCode::kIo ? kIo : kUsage, content.error().message);
  show_progress(fmt::format("checking {}", printable(flags.history)));
  auto report = check::run_check({.text = *content,
                                  .name = flags.history,
                                  .model = *model,
                                  .format = *format,
                                  .html = !flags.html.empty(),
                                  .options = {.budget = {.steps = flags.steps, .memory_bytes = search_memory_bytes()}},
                                  .built_in = flags.model});
  show_progress("");
  if (!report) return complain(kUsage, report.error().message);
  fmt::print("{}", flags.json ? report->json : plain_lines(report->text));
  if (!flags.html.empty()) {
    std::ofstream out(flags.html, std::ios::trunc);
    out << report->html;
    out.close();
    if (!out) return complain(kIo, fmt::format("cannot write {}", printable(flags.html)));
  }
  return report->exit_code;
}

int run_check(const CheckFlags& flags) {
  try {
    return check_file(flags);
  } catch (const std::bad_alloc&) {
    show_progress("");
    return complain(kUsage, fmt::format("{}: is too large for the memory that this process may use; raise that limit",
                                        printable(flags.history)));
  }
}

std::string consistency_help() {
  std::string help = "what the system promises; the first of a model is its default";
  for (const check::ModelSpec& model : check::model_specs()) {
    if (model.consistencies.size() > 1)
      help += fmt::format(";\n{}: {}", model.name, fmt::join(model.consistencies, ", "));
  }
  return help;
}

}  // namespace

void add_check(CLI::App& app, Run& run) {
  auto flags = std::make_shared<CheckFlags>();
  CLI::App* check = app.add_subcommand("check", "Check a recorded history against a model");
  check
      ->add_option("HISTORY", flags->history,
                   fmt::format("file or pipe with the history, at most {} MiB", check::kMaxHistoryBytes / limits::kMiB))
      ->required();
  check
      ->add_option("--model", flags->model.name,
                   "what the clients used: a register, keys (kv), a mutex, counter, set, queue\n"
                   "or bank, or transactions on lists (list-append); default: by content")
      ->check(one_of(check::model_names()));
  check->add_option("--consistency", flags->model.consistency, consistency_help());
  check->add_option_function<int64_t>(
      "--total", [flags](int64_t total) { flags->model.total = total; },
      "bank: the sum of all balances; default: the sum that most reads have");
  check->add_flag("--overdrafts", flags->model.overdrafts, "bank: balances may be negative");
  check
      ->add_option("--format", flags->format,
                   "jsonl: one JSON object per operation, as --history of sim and replay\n"
                   "writes; jepsen: a Jepsen test as history.edn, history.txt, JSON\n"
                   "or a log; kv: one EDN map per event, such as\n"
                   "{:process 0, :type :invoke, :f :get, :key \"4\", :value nil};\n"
                   "default: by content")
      ->check(one_of({"jepsen", "kv", "jsonl"}));
  check->add_option("--html", flags->html, "write a page with a timeline, and with the cycle of an anomaly");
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
