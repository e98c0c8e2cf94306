// Tests the URLs of `mneme import`.
#include "cmd/input/redis_url.h"

#include <fmt/format.h>

#include "core/base/hash.h"
#include "tests/test.h"

using namespace mneme;
using namespace mneme::cmd;

TEST_CASE("all parts of a URL but its host are optional", "[input]") {
  const auto parts = [](std::string_view text) {
    const RedisUrl url = parse_redis_url(text).value();
    return fmt::format("{}|{}|{}|{}|{}", url.uses_tls, url.user, url.password, env::to_string(url.address),
                       url.database ? std::to_string(*url.database) : "all");
  };
  CHECK(parts("h") == "false|||h:6379|all");
  CHECK(parts(" REDIS://p@h:1/\r\n") == "false||p|h:1|all");
  CHECK(parts("valkeys://u%3a:p:/?@%25@[::1]/010") == "true|u:|p:/?@%|[::1]:6379|10");
}

TEST_CASE("any password can be written in a URL", "[input]") {
  for (uint64_t seed = 0; seed < 500; ++seed) {
    std::string password;
    std::string written;
    for (uint64_t bits = mix(seed); bits != 0; bits >>= 9) {
      password += static_cast<char>(bits);
      written += password.back() == '%' || (bits & 256) != 0 ? fmt::format("%{:02x}", bits & 255)
                                                             : std::string(1, password.back());
    }
    REQUIRE(parse_redis_url("redis://:" + written + "@h").value().password == password);
  }
}

TEST_CASE("the error for a wrong URL does not show its password", "[input]") {
  for (const char* text : {"", "redis://u:s3cret", "s3cret://h", "redis://:s3cret%@h", "redis://h?password=s3cret",
                           "redis://h/s3cret", "redis://:s3cret@h:65536", "redis://:s3cret@h/-1", "redis://s3cret@"}) {
    const auto url = parse_redis_url(text);
    REQUIRE(!url);
    CHECK(!url.error().message.contains("s3cret"));
  }
}
