// Faults that wait for a given write of a new connection between two nodes. A handshake or the transfer of a snapshot
// takes milliseconds, so faults at random times hardly ever strike in its middle.
//
//   connecting node   greeting         hello            offer        chunk  chunk ...
//   accepting node              greeting       answer          reply
//   handshake_faults     1         2     3       4
//   transfer_faults                                              1     2      3   ...
//
// On a control connection the accepting node writes nothing after its answer, so a reply marks a snapshot or a join.
#include <fmt/format.h>

#include <map>

#include "core/base/text.h"
#include "core/protocol/first_byte.h"
#include "core/protocol/handshake.h"
#include "sim/store/faults/faults.h"
#include "sim/world/network.h"

namespace mneme::sim {

namespace {

constexpr uint32_t kHandshakeWrites = 4;
constexpr uint32_t kMaxTransferWrites = 24;

enum class Mishap : uint8_t { kReset, kChangedBit, kFailedSync };

// A connection between two nodes.
struct Exchange {
  uint32_t connecting = 0;  // machines
  uint32_t accepting = 0;
  uint32_t writes = 0;
  uint32_t transfer_writes = 0;
};

template <bool kInTransfer>
class ExchangeFault final : public KvFault<> {
 public:
  bool draw(const FaultDraws& d) override {
    if (kInTransfer) at /= 4;  // transfers are rare
    nth_ =
        static_cast<uint32_t>(kInTransfer ? d.magnitude(1, kMaxTransferWrites, 5) : d.between(1, kHandshakeWrites, 5));
    mishap_ = static_cast<Mishap>(d.between(0, kInTransfer && d.options["failed_syncs"] > 0 ? 2 : 1, 6));
    const auto latency = static_cast<uint64_t>(d.options[WorldOption::latency]) * 1000;
    delay_ = mishap_ == Mishap::kReset ? static_cast<WorldTime>(d.between(0, 3 * latency, 7)) : 0;
    bit_ = d.between(0, ~uint64_t{0}, 8);
    return d.targets.servers > 1;
  }

  void strike(KvFaults& run) const override {
    auto& overhear = run.network().overhear;
    overhear = [&run, self = *this, others = std::move(overhear),
                begun = std::optional(std::map<uint64_t, Exchange>())](uint64_t connection, uint32_t from, uint32_t to,
                                                                       ByteView data) mutable {
      if (others) others(connection, from, to, data);
      if (!begun || !run.striking() || std::max(from, to) > run.nodes().size()) return;
      if (data.size() == protocol::kGreetingBytes && data[0] == protocol::kPeerFirstByte)
        begun->try_emplace(connection, Exchange{from, to});
      if (!begun->contains(connection)) return;
      Exchange& met = begun->at(connection);
      if (++met.writes > kHandshakeWrites && (from == met.accepting || met.transfer_writes > 0)) ++met.transfer_writes;
      if ((kInTransfer ? met.transfer_writes : met.writes) != self.nth_) return;
      run.later(self.delay_, [&run, self, met] { self.happen(run, met.connecting, met.accepting); });
      begun.reset();
    };
  }

  std::string text() const override {
    static constexpr std::string_view kWords[] = {"reset the connections of its nodes",
                                                  "change one bit of the next data between its nodes",
                                                  "fail the receiver's next sync"};
    return fmt::format("{} after write {} of a {}, {}", format_seconds(delay_), nth_,
                       kInTransfer ? "transfer" : "handshake", kWords[static_cast<size_t>(mishap_)]);
  }

  void parameters(FaultParameters& p) override {
    static constexpr std::string_view kNames[] = {"reset", "change", "failed_sync"};
    p.named("how", mishap_, kNames);
    p.number("write", nth_, 1, 1000);
    p.add("delay", FaultParameters::Type::kTime, delay_);
    p.add("choice", FaultParameters::Type::kChoice, bit_);
  }

 private:
  void happen(KvFaults& run, uint32_t connecting, uint32_t accepting) const {
    run.world().trace().record(accepting, "fault", fmt::format("with n{}: {}", connecting, text()));
    run.until(*this);
    switch (mishap_) {
      case Mishap::kReset: run.network().reset(connecting, accepting); break;
      case Mishap::kChangedBit:
        run.network().tamper(connecting, accepting, Tampering::kChange, bit_);
        run.network().tamper(accepting, connecting, Tampering::kChange, bit_);
        break;
      case Mishap::kFailedSync: run.machine(accepting).disk().failures.next_sync = true; break;
    }
  }

  Mishap mishap_ = Mishap::kReset;
  uint32_t nth_ = 1;
  WorldTime delay_ = 0;  // The time from the chosen write to the mishap.
  uint64_t bit_ = 0;     // chooses the changed bit
};

constexpr FaultKind kExchangeKinds[] = {
    fault_kind<ExchangeFault<false>>(130, {"faults", "handshake_faults", "", 0, 100, 0, 4,
                                           "resets and changed bits within a handshake between nodes"}),
    fault_kind<ExchangeFault<true>>(131, {"faults", "transfer_faults", "", 0, 100, 0, 6,
                                          "resets, changed bits and failed syncs within the transfer of a snapshot"}),
};

}  // namespace

std::span<const FaultKind> kv_exchange_kinds() { return kExchangeKinds; }

}  // namespace mneme::sim
