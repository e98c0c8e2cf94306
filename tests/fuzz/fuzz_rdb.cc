// Fuzz target for the readers of RDB files and of the commands behind them. An input is a file.
#include "core/backup/rdb/reader.h"
#include "tests/fuzz/target.h"
#include "tests/unit/kv/payloads.h"

namespace rdb = mneme::backup::rdb;
namespace dump = mneme::kv::dump;
using mneme::Result;
using mneme::fuzz::require;

namespace {

// All payloads, keys and words, and the error at the end.
std::vector<std::string> read_all(std::string_view file, size_t bytes_at_once) {
  rdb::ByteStream in([&](std::span<char> into) -> Result<size_t> {
    const size_t count = file.copy(into.data(), std::min(into.size(), bytes_at_once));
    file.remove_prefix(count);
    return count;
  });
  std::vector<std::string> seen;
  std::string payload;
  const rdb::FileVisitor visitor{[&](std::string_view chunk) -> Result<void> {
                                   payload += chunk;
                                   return {};
                                 },
                                 [&](const rdb::FileKey& key) -> Result<void> {
                                   require(dump::check_checksum(payload).has_value(), "a payload has its checksum");
                                   seen.insert(seen.end(), {key.name, std::exchange(payload, {})});
                                   return {};
                                 },
                                 [&](std::string code) { seen.push_back(std::move(code)); }, [] {}};
  const Result<void> ended = [&]() -> Result<void> {
    TRY(rdb::read(in, visitor));
    while (!TRY(in.peek(1)).empty()) std::ranges::move(TRY(rdb::read_command(in)), std::back_inserter(seen));
    return {};
  }();
  seen.push_back(ended ? "" : ended.error().message);
  return seen;
}

std::string file_with(const std::string& body) {
  return "REDIS0012\xfa\1a\xc0\7\xfe\1\xfc"
         "12345678" +
         body.substr(0, 1) + "\1k" + body.substr(1) + "\xff" + std::string(8, '\0');
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const std::string input(data, data + size);
  require(read_all(input, SIZE_MAX) == read_all(input, 1 + size / 7), "the size of reads changes nothing");
  const std::string payload = dump::with_footer(input, 12);
  if (dump::Budget budget{.limit = mneme::limits::kMiB}; dump::decode(payload, budget))
    require(read_all(file_with(input), SIZE_MAX) == std::vector<std::string>{"k", payload, ""},
            "a value ends where RESTORE finds its end");
  return 0;
}

std::vector<std::string> fuzz_corpus() {
  std::vector<std::string> inputs;
  for (const std::string& body : mneme::kv::testing::sample_bodies())
    inputs.insert(inputs.end(), {body, file_with(body) + "#TS:1\r\n*2\r\n$3\r\nDEL\r\n$1\r\nk\r\n"});
  inputs.push_back(file_with(std::string("\7\1\2\5\5\1x\4"
                                         "12345678") +
                             '\0'));  // The value of a module.
  return inputs;
}
