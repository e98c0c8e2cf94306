// Fuzz target for the readers of history files: no input crashes them, and an accepted history survives writing and
// reading. The checker, with a small budget, must never contradict brute force.
#include "core/base/printable.h"
#include "sim/check/brute_force.h"
#include "sim/check/checker.h"
#include "sim/check/command.h"
#include "sim/check/file_text.h"
#include "sim/check/formats.h"
#include "sim/check/models/catalog.h"
#include "sim/check/models/files.h"
#include "tests/fuzz/target.h"

using namespace mneme;
using namespace mneme::check;
using fuzz::require;

namespace {

void judge(const History& history) {
  const CheckOptions short_of_time{.budget = {.steps = 2000, .memory_bytes = 1 << 20}, .explain = false};
  const Verdict verdict = check::check(history, short_of_time);
  if (verdict.answer == Answer::kLinearizable) require(replay(history, verdict.order), "an order proves what it says");
  constexpr size_t kBruteForce = 6;
  if (verdict.answer == Answer::kInconclusive || verdict.keys != 1 || history.operations.size() > kBruteForce) return;
  auto truth = linearizable_by_brute_force(history.operations, history.values, {&history.initial, 1});
  require(truth == (verdict.answer == Answer::kLinearizable), "brute force agrees");
}

void one(const Result<History>& parsed) {
  if (!parsed) {
    require(parsed.error().message.starts_with("line "), "an error says where it is");
    require(printable(parsed.error().message) == parsed.error().message, "an error is one line of text");
    return;
  }
  const std::string written = write_jsonl(*parsed);
  Result<History> back = parse_jsonl(written);
  require(back && write_jsonl(*back) == written, "what is written is read back");
  judge(*parsed);
}

// Every model gives a verdict or an error at every consistency.
void one(const Result<ModelFile>& parsed, bool is_utf8) {
  if (!parsed) return require(parsed.error().message.starts_with("line "), "an error says where it is");
  const std::string written = write_jsonl(parsed->history, parsed->model);
  const Result<ModelFile> back = parse_model_jsonl(written);
  require(back ? write_jsonl(back->history, back->model) == written : !is_utf8, "what is written is read back");
  for (const ModelSpec& model : model_specs()) {
    for (const std::string_view consistency : model.consistencies) {
      const auto verdict = check_built_in(parsed->history, {std::string(model.name), std::string(consistency)}, {2000});
      if (!verdict || parsed->history.operations.empty()) break;
      require(verdict->witnesses.empty() != (verdict->validity == Validity::kViolation), "a violation has witnesses");
    }
  }
}

// All of `mneme check`: it chooses the format and the model, and writes the reports.
void as_command(std::string_view file) {
  const Result<CheckReport> report = run_check({.text = file,
                                                .name = "f",
                                                .model = Model::kAuto,
                                                .format = Format::kAuto,
                                                .html = true,
                                                .options = {.budget = {.steps = 2000, .memory_bytes = 1 << 20}}});
  if (report) return require(report->exit_code != 70, "the checker's proof holds");
  require(report.error().message.starts_with("f: "), "an error names the file");
  require(printable(report.error().message) == report.error().message, "an error is one line of text");
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  // A block of exactly this size, so that the sanitizer detects a read past its end.
  std::vector<char> block(data, data + size);
  std::string_view text(block.data(), block.size());
  as_command(text);
  std::string storage;
  text = text_of_history(text, storage).value_or(text);
  require(format_of(text) != Format::kAuto, "every text has a format");
  one(parse_jepsen(text));
  one(parse_kv(text));
  one(parse_jsonl(text));
  one(parse_model_jepsen(text), false);
  one(parse_model_jsonl(text), true);
  return 0;
}

std::vector<std::string> fuzz_corpus() {
  return {
      "\xef\xbb\xbf"
      "0\t:invoke\t:write\t1\r\n0\t:info\t:write\t1\ttimed\nout\r\n",
      "0 :invoke :txn [[:r :x nil] [:append 2 1]]\n1 :invoke :txn [[:r 2 nil] [:append :x 1]]\n"
      "0 :ok :txn [[:r :x [1]] [:append 2 1]]\n1 :ok :txn [[:r 2 ()] [:append :x 1]]\n",
      "0 :invoke :add [7 1]\n0 :ok :add [7 1]\n1 :invoke :read [7 nil]\n1 :ok :read [7 #{1 \"a\" ^:m [#_2 3N]}]\n",
      "0 :invoke :transfer {:from 0, :to 1}\n1 :invoke :read nil\n1 :ok :read {0 5, [1] -2}\n",
      "0 :invoke :acquire nil\n0 :ok :acquire nil\n0 :invoke :release nil\n1 :invoke :acquire nil\n1 :ok :acquire nil",
      "0 :invoke :add -2\n0 :ok :add -2\n0 :invoke :read nil\n0 :ok :read 3\n",
      R"({"mneme_history":1,"model":"queue"})"
      "\n"
      R"({"client":1,"key":"q","op":"enqueue","value":{"a":[1.5,"\n"]},"call":0,"return":1})"
      "\n"
      R"({"client":2,"key":"q","op":"dequeue","call":2,"return":3,"result":null})",
      "; a comment\n[#jepsen.history.Op{:index 0, :time 5, :type :invoke, :process 0, :f :cas, :value [1 [nil 2N]]}\n"
      " #_{:a 1} {:process :nemesis, :type :info, :f :start, :value #{\\] #inst \"x\" ^:m #<A b> ##Inf}}\n"
      " {:process 0 :type :ok :f :cas :value (1 [nil 2])}\n"
      " {:process 0 :type :invoke :f :write :value [1 {:b \"\\u00e9\\n\" :a #{2 1}}]}]\n",
      R"([{"process":0,"type":"invoke","f":"write","value":1.0}, /* a comment */)"
      R"({"process":0,"type":"ok","f":"write","value":1,"error":{"a":["]"]}}])",
      R"({"logger_name":"jepsen.util","message":"0\t:invoke\t:read\tnil"})",
      "2021-02-26 23:39:01,526{GMT}\tINFO\t[jepsen worker 0] jepsen.print: 0\t:invoke\t:read\t[0 nil]\n\tat a.b(c)\n"
      "\x1b[32mINFO [2018-03-13 15:40:02,787] jepsen worker 0 - jepsen.util 0\t:ok\t:read\t[0 2]\x1b[0m\n",
      "INFO  jepsen.util - 0 :invoke :write 3\nINFO  jepsen.util - 1 :invoke :cas [3 4]\n"
      "INFO  jepsen.util - 0 :ok :write 3\nINFO  jepsen.util - 1 :info :cas :timed-out\n"
      "INFO  jepsen.util - 0 :invoke :read nil\nINFO  jepsen.util - 0 :ok :read 4\n",
      "{:process 0, :type :invoke, :f :append, :key \"4\", :value \"x 0 1 y\"}\n"
      "{:process 1, :type :invoke, :f :get, :key \"4\", :value nil}\n"
      "{:process 0, :type :ok, :f :append, :key \"4\", :value \"x 0 1 y\"}\n"
      "{:process 1, :type :ok, :f :get, :key \"4\", :value \"x 0 1 y\"}\n",
      R"({"mneme_history":1,"initial":"0"})"
      "\n"
      R"({"client":0,"key":"k","op":"incr","by":2,"call":0,"return":3,"result":2,"revision":5})"
      "\n"
      R"({"client":1,"key":"k","op":"cas","expected":"2","value":{"hex":"00ff"},"call":1,"return":4,"result":true})"
      "\n"
      R"({"key":"k","op":"expire","call":2})"
      "\n"
      R"({"client":2,"key":"k","op":"get","call":5,"return":6,"result":null})"
      "\n",
      R"({"client":1,"key":"k","op":"append","value":"a","call":0,"return":1,"result":1})"
      "\n"
      R"({"client":1,"key":"k","op":"set","value":"b","call":2})"
      "\n"
      R"({"client":2,"key":"k","op":"delete","call":3,"return":4,"result":true})"
      "\n"};
}
