// Tests of the source code itself: which folder may include which, and which names must not occur.
#include <algorithm>
#include <filesystem>
#include <fstream>
#include <map>
#include <regex>
#include <set>
#include <sstream>
#include <string>
#include <string_view>
#include <vector>

#include "tests/test.h"

namespace fs = std::filesystem;

namespace {

std::vector<fs::path> sources(const std::string& folder) {
  std::vector<fs::path> files;
  for (auto& entry : fs::recursive_directory_iterator(fs::path(MNEME_SOURCE_DIR) / folder))
    if (entry.path().extension() == ".h" || entry.path().extension() == ".cc") files.push_back(entry.path());
  std::sort(files.begin(), files.end());
  return files;
}

std::string text_of(const fs::path& path) {
  std::ifstream file(path);
  std::stringstream text;
  text << file.rdbuf();
  return text.str();
}

// The lines of `text` that contain `part`. std::regex needs seconds to scan all sources, so it gets only such lines.
std::string lines_with(std::string_view text, std::string_view part) {
  std::string lines;
  for (size_t at = text.find(part); at != text.npos; at = text.find(part, at)) {
    const size_t previous_end = text.rfind('\n', at);
    const size_t begin = previous_end == text.npos ? 0 : previous_end + 1;
    at = std::min(text.find('\n', at), text.size());
    lines += text.substr(begin, at - begin);
    lines += '\n';
  }
  return lines;
}

// "core/raft/log.h" -> "core/raft"; "sim/store/plan/plan.h" -> "sim/store"; "cmd/main.cc" -> "cmd".
std::string folder_of(const std::string& path) {
  return path.substr(0, std::min(path.rfind('/'), path.find('/', path.find('/') + 1)));
}

// `layers`: the sub-folders of `top`, the lowest first; "." stands for the files beside them. Any layer may
// call into "old", which has what only old data needs.
void check_layers(const std::string& top, const std::vector<std::string>& layers) {
  const auto layer_of = [&](const std::string& path) {
    return std::ranges::find(layers, path.contains('/') ? path.substr(0, path.find('/')) : ".");
  };
  const std::regex include("#include \"" + top + "/([^\"]+)");
  for (const fs::path& path : sources(top)) {
    INFO(path.string());
    const auto own = layer_of(fs::relative(path, fs::path(MNEME_SOURCE_DIR) / top).string());
    REQUIRE(own != layers.end());
    const std::string text = lines_with(text_of(path), "#include \"");
    for (std::sregex_iterator found(text.begin(), text.end(), include), end; found != end; ++found) {
      INFO(found->str());
      CHECK((layer_of(found->str(1)) <= own || found->str(1).starts_with("old/")));
    }
  }
}

}  // namespace

TEST_CASE("lines_with returns each matching line once, also the first and the last", "[tidy]") {
  CHECK(lines_with("a x\nb\nx x\n\nc x", "x") == "a x\nx x\nc x\n");
  CHECK(lines_with("a\nb\n", "x").empty());
}

TEST_CASE("every folder includes only what the architecture allows", "[tidy]") {
  const std::map<std::string, std::set<std::string>> allowed = {
      {"core/base", {}},
      {"core/store", {"core/base"}},
      {"core/fiber", {"core/base"}},
      {"core/env", {"core/base", "core/fiber"}},
      {"core/raft", {"core/base", "core/store"}},
      {"core/protocol", {"core/base", "core/store"}},
      {"core/message", {"core/base", "core/fiber", "core/env"}},
      {"core/storage", {"core/base", "core/store", "core/fiber", "core/env"}},
      {"core/script", {"core/base", "core/store", "core/fiber", "core/protocol"}},
      {"core/kv", {"core/base", "core/store", "core/script", "core/storage", "core/protocol", "core/shard"}},
      {"core/shard", {"core/base", "core/store"}},
      {"core/wal", {"core/base", "core/store", "core/fiber", "core/env", "core/raft"}},
      {"core/replica",
       {"core/base", "core/store", "core/fiber", "core/env", "core/storage", "core/raft", "core/kv", "core/wal"}},
      {"core/search",
       {"core/base", "core/store", "core/fiber", "core/env", "core/storage", "core/kv", "core/protocol", "core/shard"}},
      {"core/cluster", {"core/base", "core/store", "core/fiber", "core/env", "core/shard"}},
      {"core/transport",
       {"core/base", "core/store", "core/fiber", "core/env", "core/storage", "core/raft", "core/kv", "core/shard",
        "core/protocol", "core/replica", "core/cluster"}},
      {"core/control",
       {"core/base", "core/store", "core/fiber", "core/env", "core/raft", "core/kv", "core/shard", "core/protocol",
        "core/replica", "core/cluster", "core/transport"}},
      {"core/service",
       {"core/base", "core/store", "core/fiber", "core/env", "core/storage", "core/raft", "core/kv", "core/shard",
        "core/protocol", "core/script", "core/search", "core/replica", "core/cluster", "core/transport",
        "core/control"}},
      {"core/node",
       {"core/base", "core/store", "core/fiber", "core/env", "core/storage", "core/raft", "core/kv", "core/shard",
        "core/wal", "core/protocol", "core/search", "core/replica", "core/cluster", "core/transport", "core/control",
        "core/service"}},
      {"core/client", {"core/base", "core/store", "core/fiber", "core/env", "core/kv", "core/protocol"}},
      {"core/backup",
       {"core/base", "core/store", "core/fiber", "core/env", "core/storage", "core/kv", "core/shard", "core/protocol",
        "core/client"}},
      {"net", {"core/base", "core/fiber", "core/env"}},
      {"disk", {"core/base", "core/fiber", "core/env"}},
      {"sim/world", {"core/base", "core/fiber", "core/env"}},
      {"sim/check", {"core/base"}},
      {"sim/faults", {"core/base", "core/fiber", "core/env", "sim/world"}},
      {"sim/run", {"core/base", "core/fiber", "core/env", "sim/world", "sim/check", "sim/faults"}},
      {"sim/guest",
       {"core/base", "core/fiber", "core/env", "core/protocol", "sim/world", "sim/check", "sim/faults", "sim/run"}},
      {"sim/examples", {"core/base", "core/fiber", "core/env", "core/message", "cmd/runtime", "sim/run"}},
      {"sim/store", {"core/base",    "core/store", "core/fiber",  "core/env",      "core/storage", "core/raft",
                     "core/kv",      "core/shard", "core/wal",    "core/protocol", "core/replica", "core/cluster",
                     "core/service", "core/node",  "core/client", "core/backup",   "core/script",  "core/search",
                     "sim/world",    "sim/check",  "sim/faults",  "sim/run"}},
      {"cmd/input", {"core/base", "core/env"}},
      {"cmd/common", {"core/base", "sim/run", "cmd/input"}},
      {"cmd/heap", {"core/base", "core/store", "cmd/common"}},
      {"cmd/sim",
       {"core/base", "core/fiber", "core/env", "core/message", "sim/world", "sim/check", "sim/faults", "sim/run",
        "cmd/input", "cmd/common", "cmd/explain"}},
      {"cmd/explain", {"core/base", "core/message", "sim/world", "sim/run", "cmd/common", "cmd/sim"}},
      {"cmd/store",
       {"core/base", "core/store", "core/fiber", "core/env", "core/storage", "core/protocol", "core/shard", "core/kv",
        "core/wal", "core/cluster", "core/service", "core/node", "core/client", "core/backup", "net", "disk",
        "cmd/input", "cmd/common", "cmd/heap"}},
      {"cmd/systems",
       {"core/base", "core/store", "core/fiber", "sim/world", "sim/run", "sim/guest", "sim/store", "cmd/input",
        "cmd/common", "cmd/heap", "cmd/sim"}},
      {"cmd/runtime",
       {"core/base", "core/fiber", "core/env", "core/message", "net", "disk", "cmd/input", "cmd/common"}},
      {"cmd/cmake", {}},
      {"cmd/package", {}},
      {"cmd", {"core/fiber", "cmd/common", "cmd/sim", "cmd/store", "cmd/systems"}},
  };
  const std::regex include("#include \"(?:mneme/)?([^\"]+)\"");
  for (const char* top : {"core", "net", "disk", "sim", "cmd"}) {
    for (const fs::path& path : sources(top)) {
      const std::string name = fs::relative(path, MNEME_SOURCE_DIR).string();
      const std::string folder = folder_of(name);
      REQUIRE(allowed.contains(folder));
      const std::string text = lines_with(text_of(path), "#include \"");
      for (std::sregex_iterator found(text.begin(), text.end(), include), end; found != end; ++found) {
        const std::string included = (*found)[1];
        INFO(name << " includes " << included);
        CHECK((folder_of(included) == folder || allowed.at(folder).contains(folder_of(included))));
      }
    }
  }
}

TEST_CASE("a folder of sim/store includes only those before it", "[tidy]") {
  check_layers("sim/store",
               {"grammar", "plan", "model", "cluster", "faults", "clients", "oracles", "drills", "scripts", "."});
}

TEST_CASE("a folder of sim/guest includes only those before it", "[tidy]") {
  check_layers("sim/guest", {"host", ".", "antithesis", "network", "volumes", "sandbox", "files", "machine", "schedule",
                             "kernel", "calls", "inspection", "protocols", "launch", "clients", "system", "test"});
}

TEST_CASE("a folder of core/kv includes only those before it", "[tidy]") {
  check_layers("core/kv", {"replies", "costs", "rows", "entries", "state", "effects", "acl", "locks", "stored", "pages",
                           "table", "json", "executor", "commands", "transactions", "upkeep", "machine", "old"});
}

TEST_CASE("a folder of core/service includes only those before it", "[tidy]") {
  check_layers("core/service", {".", "transactions", "routing", "clients", "notify", "upkeep", "monitoring", "server",
                                "admin", "frontend"});
}

TEST_CASE("the store computes slots by its placement rules", "[tidy]") {
  for (const char* folder : {"core/kv", "core/replica", "core/control", "core/service", "core/node", "core/backup"})
    for (const fs::path& path : sources(folder)) {
      INFO(path.string());
      CHECK_FALSE((text_of(path).contains(" slot_of(") || text_of(path).contains("(slot_of(")));
    }
}

TEST_CASE("only Rules knows what a cluster version changes", "[tidy]") {
  const std::regex comparison(
      R"((cluster_version(_|\(\))?|rules(\(\))?(\.|->)version) ([<>]=?|[=!]=) ([1-9]|[\w:]*kVersion|first_version))");
  for (const char* top : {"core", "cmd/store"})
    for (const fs::path& path : sources(top)) {
      INFO(path.string() << " needs a field in core/store/rules.h");
      CHECK_FALSE(std::regex_search(lines_with(text_of(path), "version"), comparison));
    }
}

TEST_CASE("no folder is a heap of files", "[tidy]") {
  constexpr int kMaxFiles = 23;
  std::map<fs::path, int> files;  // by folder
  for (const char* top : {"core", "net", "disk", "sim", "cmd"})
    for (const fs::path& path : sources(top)) files[path.parent_path()] += path.extension() == ".cc";
  for (const auto& [folder, count] : files) {
    INFO(folder << " needs sub-folders");
    CHECK(count <= kMaxFiles);
  }
}

TEST_CASE("core and sim use no system clock, random device, thread or environment variable", "[tidy]") {
  const std::vector<std::string> forbidden = {"std::thread",  "std::mutex", "steady_clock::now", "system_clock::now",
                                              "std::mt19937", "getenv",     "_distribution<",    "this_thread"};
  const std::regex forbidden_word(R"(\b(random_device|rand\(|is_simulated))");
  for (const char* top : {"core", "sim"})
    for (const fs::path& path : sources(top)) {
      const std::string text = text_of(path);
      INFO(path.string());
      for (const std::string& name : forbidden) CHECK(lines_with(text, name) == "");
      const std::string lines = lines_with(text, "rand") + lines_with(text, "is_simulated");
      INFO(lines);
      CHECK_FALSE(std::regex_search(lines, forbidden_word));
    }
}

// No test can measure this reliably, so the source is checked: == would end at the first difference.
TEST_CASE("passwords and authentication codes are compared in constant time", "[tidy]") {
  const fs::path core = fs::path(MNEME_SOURCE_DIR) / "core";
  CHECK(text_of(core / "service/clients/user.cc").find("CRYPTO_memcmp(own.data(), hash.data()") != std::string::npos);
  CHECK(text_of(core / "protocol/frame_cipher.cc").find("CRYPTO_memcmp(a, b, size)") != std::string::npos);
  CHECK(text_of(core / "protocol/handshake.cc").find("equal_codes(") != std::string::npos);
}

TEST_CASE("every header has a #pragma once and begins with a comment", "[tidy]") {
  for (const char* top : {"core", "net", "disk", "sim", "cmd"})
    for (const fs::path& path : sources(top)) {
      if (path.extension() != ".h") continue;
      const std::string text = text_of(path);
      INFO(path.string());
      CHECK(text.find("#pragma once") != std::string::npos);
      CHECK(text.starts_with("// "));
    }
}

TEST_CASE("identifiers use the words of the field", "[tidy]") {
  // Names with a meaning only in this code base, and the terms that replaced them.
  const std::map<std::string, std::string> replaced = {
      {"heir", "transferee"},
      {"patience", "a timeout"},
      {"resting", "quiescent"},
      {"may_rest", "may_quiesce"},
      {"Groups", "ReplicaManager"},
      {"Conductor", "Reconciler"},
      {"Forwarded", "PendingForwards"},
      {"Laggards", "LogTruncator"},
      {"laggards", "lagging groups"},
      {"Hold", "LogPin"},
      {"birth", "split child"},
      {"newborn", "split child"},
      {"KvScribe", "HistoryRecorder"},
      {"KvLog", "ClientHistory"},
      {"prey", "victim"},
      {"Prey", "Victim"},
      {"Loan", "CommitAttempt"},
      {"LoanId", "TransactionId"},
      {"Repayment", "KeyRelease"},
      {"Joiner", "Batcher"},
      {"exile", "isolate"},
      {"delude", "isolate"},
      {"overthrow", "isolate"},
  };
  const std::regex comment("//[^\n]*"), text("\"(\\\\.|[^\"\\\\\n])*\""), word("[A-Za-z_][A-Za-z0-9_]*");
  for (const char* top : {"core", "net", "disk", "sim", "cmd"})
    for (const fs::path& path : sources(top)) {
      const std::string source = text_of(path);
      std::string lines;
      for (const auto& [name, term] : replaced) lines += lines_with(source, name);
      const std::string code = std::regex_replace(std::regex_replace(lines, text, ""), comment, "");
      for (std::sregex_iterator found(code.begin(), code.end(), word), end; found != end; ++found) {
        std::string name = found->str();
        while (name.ends_with('_')) name.pop_back();
        if (const auto old = replaced.find(name); old != replaced.end())
          FAIL_CHECK(path.string() << ": " << name << " is called " << old->second);
      }
    }
}
