// Tests the packets and requests of gdb's remote protocol.
#include "sim/guest/inspection/gdb/packets.h"

#include <fmt/format.h>

#include <vector>

#include "core/base/hash.h"
#include "tests/test.h"

using namespace mneme;
using namespace mneme::sim::guest::gdb;
using enum Request::Kind;

namespace {

std::vector<Packet> packets_in(std::string_view bytes) {
  PacketReader reader;
  std::vector<Packet> packets;
  for (const char byte : bytes)
    if (std::optional<Packet> packet = reader.take(byte)) packets.push_back(std::move(*packet));
  return packets;
}

std::string drawn_bytes(uint64_t seed) {
  constexpr std::string_view kSpecial = "$#}*\x03+-";
  std::string bytes(mix(seed) % 40, '\0');
  for (uint64_t drawn = seed; char& byte : bytes) {
    drawn = mix(drawn + 1);
    byte = drawn % 3 == 0 ? kSpecial[drawn / 3 % kSpecial.size()] : static_cast<char>(drawn >> 8);
  }
  return bytes;
}

}  // namespace

TEST_CASE("any data survives its frame, between acknowledgements and interrupts", "[gdb]") {
  CHECK(frame("m401000,4") == "$m401000,4#f2");
  for (uint64_t seed = 1; seed <= 2000; ++seed) {
    const std::string first = drawn_bytes(seed), second = drawn_bytes(~seed);
    const std::vector<Packet> sent{{.data = first}, {Packet::Kind::kInterrupt}, {.data = second}};
    INFO(seed);
    REQUIRE((packets_in("+" + frame(first) + "\x03-" + frame(second)) == sent));
  }
}

TEST_CASE("a packet with a changed bit, or too many bytes, is not taken", "[gdb]") {
  for (uint64_t seed = 1; seed <= 2000; ++seed) {
    std::string bytes = frame(to_hex(drawn_bytes(seed)));
    char& changed = bytes[mix(~seed) % bytes.size()];
    changed = static_cast<char>(changed ^ 1 << seed % 4);
    INFO(seed);
    for (const Packet& packet : packets_in(bytes)) REQUIRE(packet.kind != Packet::Kind::kData);
  }
  CHECK(packets_in(frame(std::string(kMaxPacketBytes, 'a'))).at(0).kind == Packet::Kind::kData);
  CHECK(packets_in(frame(std::string(kMaxPacketBytes + 1, 'a'))).at(0).kind == Packet::Kind::kDamaged);
}

TEST_CASE("the fields of a request come back as they were written", "[gdb]") {
  for (uint64_t seed = 1; seed <= 2000; ++seed) {
    const uint64_t address = mix(seed) >> seed % 64, length = mix(~seed) >> seed % 61;
    const int thread = static_cast<int>(1 + mix(address) % INT32_MAX);
    const auto type = static_cast<uint8_t>(seed % 5), signal = static_cast<uint8_t>(seed);
    const std::pair<std::string, Request> written[] = {
        {fmt::format("m{:x},{:x}", address, length), {.kind = kReadMemory, .address = address, .length = length}},
        {fmt::format("Z{},{:x},{:x}", type, address, length),
         {.kind = kInsert, .address = address, .length = length, .type = type}},
        {fmt::format("qXfer:auxv:read::{:x},{:x}", address, length),
         {.kind = kReadObject, .address = address, .length = length, .text = "auxv"}},
        {fmt::format("vCont;s:{:x};c", thread), {.kind = kResume, .thread = thread}},
        {fmt::format("vCont;S{:02x}:{:x}", signal, thread),
         {.kind = kResume, .thread = thread, .only_thread = thread, .signal = signal}},
        {"qRcmd," + to_hex(drawn_bytes(seed)), {.kind = kMonitor, .text = drawn_bytes(seed)}}};
    for (const auto& [text, request] : written) {
      INFO(text);
      REQUIRE((parse_request(text) == request));
      REQUIRE(parse_request(text + "!").kind == kMalformed);
    }
  }
}

TEST_CASE("numbers out of range are malformed, and all writes are known as such", "[gdb]") {
  for (const char* text : {"m10000000000000000,1", "m1", "Hg-2", "T80000000", "Z5,1,1", "vCont;", "vCont;s", "qRcmd,a"})
    CHECK(parse_request(text).kind == kMalformed);
  for (const char* text : {"G00", "P0=00", "M1,1:00", "X1,3:,0:"}) CHECK(parse_request(text).kind == kWrite);
  CHECK(parse_request("X1,0:").kind == kNoEffect);
  CHECK(parse_request("vFile:open:2f,0,0").kind == kUnknown);
}
