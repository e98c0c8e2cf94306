// Runs `mneme check HISTORY [--model M] [--format F] [--html FILE]`. The caller reads and writes the files and parses
// the flags.
#pragma once

#include <string>
#include <string_view>

#include "core/base/error.h"
#include "sim/check/checker.h"
#include "sim/check/models/built_in.h"

namespace mneme::check {

// kAuto: the one that fits the file's contents.
enum class Model : uint8_t { kRegister, kKv, kAuto };
enum class Format : uint8_t { kJepsen, kKv, kJsonl, kAuto };

// Parse the arguments of --model and --format. An error (kInvalid, kUnsupported) lists the allowed words.
Result<Model> model_named(std::string_view name);
Result<Format> format_named(std::string_view name);

// The format of a history, judged by its first operation. Never kAuto.
Format format_of(std::string_view text);

struct CheckRequest {
  std::string_view text;  // the file's contents, in any encoding that file_text.h knows
  std::string_view name;  // the file's name, for messages
  Model model = Model::kKv;
  Format format = Format::kJsonl;
  bool html = false;
  CheckOptions options = {};
  // With one of the six names of built_in.h, this replaces `model`. Fields that are left out come from the file.
  BuiltInModel built_in = {};
};

struct CheckReport {
  Answer answer = Answer::kInconclusive;
  // 0 linearizable or valid, 1 violation, 4 inconclusive, 70 a bug in the checker: its own proof does not hold.
  int exit_code = 0;
  std::string text;  // for stdout
  std::string json;  // the same as one JSON object
  std::string html;  // empty unless asked for
};

// Fails if the text is malformed, does not fit the model, or has no operation whose outcome is known. The error is one
// sentence, with the line number if there is one, and the command exits with 2.
Result<CheckReport> run_check(const CheckRequest& request);

}  // namespace mneme::check
