// Makes the kernel break a TCP connection whose other machine has stopped answering (env::Stream::limit_silence()).
//
// Two socket options do that: TCP_USER_TIMEOUT while sent bytes are unacknowledged, and keep-alive probes while none
// are. But Linux also applies the user timeout to a receiver that answers and only does not read (tcp(7)). So while
// bytes are outstanding, a timer looks at the connection, and lifts the timeout for as long as the receiver's window is
// closed and its machine answers the window probes.
#pragma once

#include "core/env/clock.h"

namespace mneme::net {

class SilenceLimit : private fiber::Timer {
 public:
  // `clock` outlives this object, and the socket stays open as long as this object exists.
  SilenceLimit(env::Clock& clock, int descriptor, Duration limit);

  // Call after bytes were written to the socket.
  void sent() {
    if (!armed()) look_later();
  }

 private:
  void look_later() { clock_.timers().arm(*this, clock_.now() + limit_ / 4); }
  void look();
  void set_user_timeout(Duration timeout) const;

  env::Clock& clock_;
  const int descriptor_;
  const Duration limit_;
  bool lifted_ = false;
};

}  // namespace mneme::net
