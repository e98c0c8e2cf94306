// Closes the connections of clients that have sent nothing for a while (--idle-timeout), unless they are blocked,
// subscribed, monitoring, or have unsent replies.
#pragma once

#include "core/env/env.h"
#include "core/fiber/timer.h"

namespace mneme::node {

class ClientTable;

class IdleClients : private fiber::Timer {
 public:
  // Both references outlive this object.
  IdleClients(Env& env, const ClientTable& clients, uint32_t timeout_s) : Timer(review), env_(env), clients_(clients) {
    set_timeout(timeout_s);
  }

  uint32_t timeout_s() const { return timeout_s_; }
  void set_timeout(uint32_t seconds);  // 0: none

 private:
  static void review(fiber::Timer& timer);

  Env& env_;
  const ClientTable& clients_;
  uint32_t timeout_s_ = 0;
};

}  // namespace mneme::node
