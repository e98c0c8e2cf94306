// The part of gdb's remote serial protocol that the stub understands (appendix E of "Debugging with GDB").
//
//   $m401000,4#f2      a packet: its data, and their sum modulo 256. '}' and the next byte xor 0x20 stand for a byte
//   + and -            acknowledge a packet; on a socket nothing is lost, so they mean nothing
//   byte 3             between packets: Ctrl-C
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace mneme::sim::guest::gdb {

inline constexpr size_t kMaxPacketBytes = 64 << 10;

struct Packet {
  enum class Kind : uint8_t { kData, kInterrupt, kDamaged };  // kDamaged means a wrong checksum, or too many bytes.
  Kind kind = Kind::kData;
  std::string data = {};
  bool operator==(const Packet&) const = default;
};

class PacketReader {
 public:
  // Takes the next byte of the connection. Returns the packet that it completes.
  std::optional<Packet> take(char byte);

 private:
  enum class State : uint8_t { kBetween, kData, kEscaped, kSum, kEndOfSum };
  State state_ = State::kBetween;
  Packet packet_;
  uint8_t sum_ = 0;
};

std::string frame(std::string_view data);
std::string to_hex(std::string_view bytes);

struct Request {
  enum class Kind : uint8_t {
    kUnknown,
    kMalformed,
    kFeatures,
    kNoAcknowledgements,
    kWhyStopped,
    kCurrentThread,
    kSelectThread,  // `thread`
    kIsAlive,       // `thread`
    kNoEffect,      // needs only an OK
    kIsAttached,
    kReadRegisters,
    kReadMemory,  // `address`, `length`
    kWrite,       // to registers or memory
    kInsert,      // `type`, `address`, `length`
    kRemove,      // the same
    kResumeActions,
    kResume,       // `thread` is to be stepped, or 0; `only_thread`, `signal`
    kReadObject,   // `text` names it; `address` is the offset; `length`
    kThreadLocal,  // `thread`; `address` is the offset; `link_map`
    kMonitor,      // `text`
    kDetach,
    kKill,
  };
  enum Type : uint8_t { kBreakpoint, kHardwareBreakpoint, kWriteWatch, kReadWatch, kAccessWatch };

  Kind kind = Kind::kUnknown;
  int thread = 0;  // 0: any, or all
  uint64_t address = 0;
  uint64_t length = 0;
  uint8_t type = 0;
  int only_thread = 0;  // If not 0, gdb expects that only this thread runs.
  uint8_t signal = 0;   // In gdb's numbering.
  uint64_t link_map = 0;
  std::string text = {};
  bool operator==(const Request&) const = default;
};

Request parse_request(std::string_view data);

}  // namespace mneme::sim::guest::gdb
