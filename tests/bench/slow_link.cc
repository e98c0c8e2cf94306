// A proxy on loopback that delays the bytes of both directions, as the network between two machines does.
//
//   usage: bench_slow_link MICROSECONDS PORT TARGET_PORT [PORT TARGET_PORT]...
#include <sys/prctl.h>

#include <utility>  // Asio 1.74 uses std::exchange without it
//
#include <array>
#include <boost/asio.hpp>
#include <chrono>
#include <deque>
#include <iostream>
#include <memory>
#include <string>

namespace asio = boost::asio;
using asio::ip::tcp;
using boost::system::error_code;

namespace {

using Clock = std::chrono::steady_clock;

// One direction of a connection. It ends both directions when its sender has gone.
class Direction : public std::enable_shared_from_this<Direction> {
 public:
  Direction(std::shared_ptr<tcp::socket> from, std::shared_ptr<tcp::socket> to, Clock::duration delay)
      : from_(std::move(from)), to_(std::move(to)), delay_(delay), timer_(from_->get_executor()) {}

  void read() {
    from_->async_read_some(asio::buffer(buffer_), [this, self = shared_from_this()](error_code error, size_t got) {
      if (error) return to_->close();
      under_way_.emplace_back(Clock::now() + delay_, std::string(buffer_.data(), got));
      if (under_way_.size() == 1) deliver();
      read();
    });
  }

 private:
  void deliver() {
    timer_.expires_at(under_way_.front().first);
    timer_.async_wait([this, self = shared_from_this()](error_code) {
      asio::async_write(*to_, asio::buffer(under_way_.front().second), [this, self](error_code error, size_t) {
        under_way_.pop_front();
        if (!error && !under_way_.empty()) deliver();
      });
    });
  }

  std::shared_ptr<tcp::socket> from_, to_;
  Clock::duration delay_;
  asio::steady_timer timer_;
  std::array<char, size_t{1} << 16> buffer_{};
  // The delayed chunks, each with the time of its arrival.
  std::deque<std::pair<Clock::time_point, std::string>> under_way_;
};

tcp::endpoint loopback(const std::string& port) {
  return {asio::ip::address_v4::loopback(), static_cast<uint16_t>(std::stoi(port))};
}

void accept(tcp::acceptor& acceptor, const tcp::endpoint& target, Clock::duration delay) {
  acceptor.async_accept([&acceptor, target, delay](error_code error, tcp::socket accepted) {
    const auto near = std::make_shared<tcp::socket>(std::move(accepted));
    const auto far = std::make_shared<tcp::socket>(acceptor.get_executor());
    if (!error && !far->connect(target, error)) {
      for (const auto& socket : {near, far}) socket->set_option(tcp::no_delay(true));
      std::make_shared<Direction>(near, far, delay)->read();
      std::make_shared<Direction>(far, near, delay)->read();
    }
    accept(acceptor, target, delay);
  });
}

void run(const std::vector<std::string>& words) {
  ::prctl(PR_SET_TIMERSLACK, 1);
  asio::io_context context(1);
  std::deque<tcp::acceptor> acceptors;
  for (size_t at = 1; at + 1 < words.size(); at += 2)
    accept(acceptors.emplace_back(context, loopback(words[at])), loopback(words[at + 1]),
           std::chrono::microseconds(std::stol(words[0])));
  context.run();
}

}  // namespace

int main(int argc, char** argv) {
  try {
    run({argv + 1, argv + argc});
  } catch (const std::exception& error) {
    std::cerr << "bench_slow_link: " << error.what() << '\n';
    return 1;
  }
}
