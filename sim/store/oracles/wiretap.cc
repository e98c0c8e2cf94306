// Reads the traffic between nodes as an eavesdropper does (property "encryption").
//
// Pings, Raft messages and batches all have numbers of 64 bits with small values, so readable frames soon show a run of
// zero bytes, and encrypted ones practically never do. The check causes no events, so it does not change a run.

#include "core/protocol/handshake.h"
#include "sim/store/oracles/parts.h"

namespace mneme::sim {

namespace {

class Wiretap final : public RunPart {
 public:
  using RunPart::RunPart;

  void begin() override {
    auto& overhear = world_.network().overhear;
    overhear = [this, others = std::move(overhear)](uint64_t connection, uint32_t from, uint32_t to, ByteView data) {
      if (others) others(connection, from, to, data);
      if (std::max(from, to) <= nodes_.size()) hear(connection, from, to, as_text(data));
    };
  }

 private:
  static constexpr size_t kHandshakeBytes = protocol::kGreetingBytes + protocol::kMaxAnswerBytes;  // An upper bound.
  static constexpr size_t kJudgedBytes = 4 * limits::kKiB;  // A connection keeps its cipher.
  // A frame's header has up to 7 zero bytes in a row, and random bytes beside it.
  static constexpr std::string_view kZeros{"\0\0\0\0\0\0\0\0\0\0\0\0\0\0", 14};

  void hear(uint64_t connection, uint32_t from, uint32_t to, std::string_view bytes) {
    const std::pair direction(connection, from);
    if (bytes.size() == protocol::kGreetingBytes && protocol::decode_greeting(bytes))
      heard_bytes_.try_emplace(direction, 0);
    const auto heard = heard_bytes_.find(direction);
    if (heard == heard_bytes_.end()) return;
    const size_t of_handshake = kHandshakeBytes - std::min(kHandshakeBytes, heard->second);
    if (bytes.substr(std::min(of_handshake, bytes.size()), kJudgedBytes).contains(kZeros))
      report("encryption", "n{} sends readable frames to n{}", from, to);
    heard->second += bytes.size();
    if (heard->second > kJudgedBytes) heard_bytes_.erase(heard);
  }

  // Indexed by connection and sender, while the connection is judged.
  std::map<std::pair<uint64_t, uint32_t>, size_t> heard_bytes_;
};

}  // namespace

PartPtr make_wiretap(KvCluster& cluster) { return std::make_unique<Wiretap>(cluster); }

}  // namespace mneme::sim
