// A network whose connections share one slow link, for a node that runs in the same process as its peers.
#pragma once

#include "core/env/env.h"

namespace mneme::sim {

class SlowNetwork final : public env::Network {
 public:
  explicit SlowNetwork(Env& env) : env_(env) {}

  uint64_t incoming_bytes_per_second = 0;  // 0: no limit
  Duration outgoing_delay{};

  Result<std::unique_ptr<env::Listener>> listen(const env::Address& address) override {
    return std::make_unique<SlowListener>(*this, TRY(env_.network.listen(address)));
  }
  Result<std::unique_ptr<env::Stream>> connect(const env::Address& address) override {
    return std::make_unique<SlowStream>(*this, TRY(env_.network.connect(address)));
  }

 private:
  class SlowStream final : public env::Stream {
   public:
    SlowStream(SlowNetwork& link, std::unique_ptr<env::Stream> inner) : link_(link), inner_(std::move(inner)) {}

    // A stream waits for the transfer time of one read only before the next read, so a cancellation loses no bytes.
    Result<size_t> read(std::span<uint8_t> into) override {
      if (link_.incoming_bytes_per_second == 0) return inner_->read(into);
      link_.sleep(paid_at_ - link_.env_.clock.now());
      const size_t bytes = TRY(inner_->read(into.first(std::min(into.size(), kPacketBytes))));
      paid_at_ = link_.carry(bytes);
      return bytes;
    }
    Result<void> write(ByteView data) override {
      link_.sleep(link_.outgoing_delay);
      return inner_->write(data);
    }
    Result<size_t> write_some(ByteView data) override {
      return link_.outgoing_delay > 0s ? 0 : inner_->write_some(data);
    }
    void close() override { inner_->close(); }
    const env::Address& peer() const override { return inner_->peer(); }
    uint64_t id() const override { return inner_->id(); }

   private:
    static constexpr size_t kPacketBytes = 1500;

    SlowNetwork& link_;
    const std::unique_ptr<env::Stream> inner_;
    Instant paid_at_;
  };

  class SlowListener final : public env::Listener {
   public:
    SlowListener(SlowNetwork& link, std::unique_ptr<env::Listener> inner) : link_(link), inner_(std::move(inner)) {}

    Result<std::unique_ptr<env::Stream>> accept() override {
      return std::make_unique<SlowStream>(link_, TRY(inner_->accept()));
    }
    const env::Address& address() const override { return inner_->address(); }

   private:
    SlowNetwork& link_;
    const std::unique_ptr<env::Listener> inner_;
  };

  void sleep(Duration time) {
    if (time > 0s) env_.clock.sleep_for(env_.scheduler, time);
  }
  // Returns the time at which the bytes have passed the link.
  Instant carry(size_t bytes) {
    free_at_ = std::max(free_at_, env_.clock.now()) +
               Duration(1s) * static_cast<int64_t>(bytes) / static_cast<int64_t>(incoming_bytes_per_second);
    return free_at_;
  }

  Env& env_;
  Instant free_at_;
};

}  // namespace mneme::sim
