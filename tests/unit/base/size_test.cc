#include "core/base/size.h"

#include <random>
#include <string>

#include "core/base/printable.h"
#include "tests/test.h"

using namespace mneme;

TEST_CASE("sizes have the units of Redis and Kubernetes", "[base]") {
  CHECK(parse_size("512mb") == uint64_t{512} << 20);
  CHECK(parse_size("512Mi") == uint64_t{512} << 20);
  CHECK(parse_size(" 1.5 GiB ") == uint64_t{3} << 29);
  CHECK(parse_size("2G") == uint64_t{2'000'000'000});
  CHECK(parse_size("7b", 1024) == uint64_t{7});
  CHECK(parse_size("0300", 1024) == uint64_t{300} * 1024);
  CHECK(parse_size("9223372036854775807") == uint64_t{9223372036854775807});
}

TEST_CASE("other forms and huge sizes are refused", "[base]") {
  for (const char* text : {"", "mb", "-1", "1,5G", "1.", "0x10", "1e6", "5 mbit", "9223372036854775808", "9000000tb",
                           "18446744073709551617"})
    CHECK_FALSE(parse_size(text));
}

TEST_CASE("printable text has no control characters and keeps UTF-8", "[base]") {
  CHECK(printable("a\r\n::error::\x1b[2J") == "a\\r\\n::error::\\x1b[2J");
  CHECK(printable("bl\xc3\xa5 \xf0\x9f\x98\x80") == "bl\xc3\xa5 \xf0\x9f\x98\x80");
  CHECK(printable("\xc2\x85\xe2\x80\xa8\xc0\x8a\xc3") == "\\xc2\\x85\\xe2\\x80\\xa8\\xc0\\x8a\\xc3");
  CHECK(printable("abcdef", 3) == "abc...");
}

TEST_CASE("any text gives a size or a message of one line", "[base]") {
  std::mt19937 random(1);
  const std::string_view letters = "0019. kKmgibB\n\xc3\xa5\xe2";
  for (int round = 0; round < 20'000; ++round) {
    std::string text;
    for (size_t n = random() % 8; n > 0; --n) text += letters[random() % letters.size()];
    REQUIRE(printable(printable(text)) == printable(text));
    const auto size = parse_size(text);
    if (size)
      REQUIRE(parse_size(std::to_string(*size)) == *size);
    else
      REQUIRE(size.error().message.find('\n') == std::string::npos);
  }
}
