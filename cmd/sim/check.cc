// mneme check: checks whether a recorded history is linearizable.
#include <fmt/format.h>
#include <sys/resource.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <new>

#include "cmd/common/common.h"
#include "cmd/common/flags.h"
#include "cmd/common/plain_text.h"
#include "core/base/printable.h"
#include "sim/check/command.h"
#include "sim/check/file_text.h"

namespace mneme::cmd {

namespace {

struct CheckFlags {
  std::string history;
  std::string model;   // empty: by content
  std::string format;  // empty: by content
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
  const auto model = flags.model.empty() ? check::Model::kAuto : check::model_named(flags.model);
  if (!model) return complain(kUsage, model.error().message);
  const auto format = flags.format.empty() ? check::Format::kAuto : check::format_named(flags.format);
  if (!format) return complain(kUsage, format.error().message);
  if (std::error_code ignored; std::filesystem::equivalent(flags.history, flags.html, ignored)) {
    return complain(kUsage, fmt::format("--html would overwrite the history {}", printable(flags.history)));
  }
  const Result<std::string> content = read_history_file(flags.history);
  if (!content) return complain(content.error().code == ErrorCode::kIo ? kIo : kUsage, content.error().message);
  show_progress(fmt::format("checking {}", printable(flags.history)));
  auto report =
      check::run_check({.text = *content,
                        .name = flags.history,
                        .model = *model,
                        .format = *format,
                        .html = !flags.html.empty(),
                        .options = {.budget = {.steps = flags.steps, .memory_bytes = search_memory_bytes()}}});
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

}  // namespace

void add_check(CLI::App& app, Run& run) {
  auto flags = std::make_shared<CheckFlags>();
  CLI::App* check = app.add_subcommand("check", "Check whether a recorded history is linearizable");
  check
      ->add_option("HISTORY", flags->history,
                   fmt::format("file or pipe with the history, at most {} MiB", check::kMaxHistoryBytes / limits::kMiB))
      ->required();
  check
      ->add_option("--model", flags->model,
                   "what the history reads and writes: a register, or keys (kv);\n"
                   "default: by content")
      ->check(one_of({"register", "kv"}));
  check
      ->add_option("--format", flags->format,
                   "jsonl: one JSON object per operation, as --history of sim and replay\n"
                   "writes; jepsen: a Jepsen register test as history.edn, history.txt, JSON\n"
                   "or a log; kv: one EDN map per event, such as\n"
                   "{:process 0, :type :invoke, :f :get, :key \"4\", :value nil};\n"
                   "default: by content")
      ->check(one_of({"jepsen", "kv", "jsonl"}));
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
