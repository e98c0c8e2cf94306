// Moves the bytes of one connection to and from the kernel, through its Cipher if it has one. No function suspends.
//
// The reactor makes the system calls itself, with receive() and send(). While it is busy, an IoThread (io_threads.h)
// makes them, and the reactor only copies bytes out of an inbox and into an outbox:
//
//   reactor                                 I/O thread
//   receive(): EAGAIN, so a reader waits
//                                           receive_ahead(): recv(2) and decryption, into the inbox
//   receive(): from the inbox
//   post(): into the outbox
//                                           send_posted(): encryption and send(2)
//
// The two ways may alternate at any time, and the bytes keep their order. The inbox is filled only for a reader that
// waits, so a session that stops reading still slows its client down.
#pragma once

#include <functional>
#include <memory>
#include <mutex>
#include <span>
#include <string>

#include "core/base/bytes.h"
#include "net/cipher.h"

namespace mneme::net {

class Channel : public std::enable_shared_from_this<Channel> {
 public:
  static constexpr int kCipherFailed = -1;  // in place of an errno

  struct Moved {
    size_t bytes = 0;
    int error = 0;            // an errno; EAGAIN: the rest must wait for an event
    bool is_drained = false;  // the kernel has no more bytes to receive
  };
  // What an I/O thread has found.
  struct Events {
    uint32_t events = 0;     // The epoll events, without EPOLLIN if the I/O thread has received all there is.
    bool has_bytes = false;  // The inbox has bytes.
    bool is_stuck = false;   // the kernel has not taken all posted bytes, so the reactor must call send()
  };

  // The caller closes the descriptor, after close().
  explicit Channel(int descriptor) : descriptor_(descriptor) {}

  // --- For the reactor

  // `received` has bytes for the cipher that the caller has read already.
  void use(std::unique_ptr<Cipher> cipher, std::string_view received);
  // Call before an I/O thread gets the channel. Until then, the channel takes no locks.
  void share() {
    if (!is_shared_) is_shared_ = true;  // A former I/O thread may be reading the field.
  }

  // Without `asks_kernel`, only looks into the inbox. Returns no bytes and no error if the other side sends nothing
  // more.
  Moved receive(std::span<uint8_t> into, bool asks_kernel);
  // Sends posted bytes first. With a cipher, some bytes beyond the accepted ones may be encrypted already. So the next
  // call with data must continue with the same bytes, unless abandon_rest() comes first.
  Moved send(ByteView data);
  void abandon_rest() { unreported_ = 0; }

  enum class Posted : uint8_t { kRefused, kFirst, kAdded };
  // After kFirst, an I/O thread must call send_posted(). After kRefused, earlier bytes wait for the kernel, so call
  // send().
  Posted post(ByteView data);
  // Sends what the kernel takes at once. Afterwards no thread uses the descriptor.
  void close();
  std::string failure() const { return cipher_->failure(); }  // after kCipherFailed

  std::function<void(const Events&)> on_events;  // called on the reactor's thread; empty after close()

  // --- For the I/O thread

  Events receive_ahead(uint32_t events);
  Events send_posted();

 private:
  std::unique_lock<std::mutex> lock(std::mutex& mutex) const {
    return is_shared_ ? std::unique_lock(mutex) : std::unique_lock<std::mutex>();
  }
  Moved take_from_inbox(std::span<uint8_t> into);

  // These need `moving_`.
  Moved call_recv(std::span<uint8_t> into);
  Moved call_send(std::string_view bytes);
  Moved fill_inbox();
  void deliver(std::string_view received);
  int seal(std::string_view plain);
  int send_unsent();
  int send_outbox();

  bool is_shared_ = false;
  // Bytes that are encrypted, but that no send() has reported as accepted. Only the reactor uses it.
  size_t unreported_ = 0;

  // Held during system calls. The woken client may take the I/O thread's core then, so the usual calls of a busy
  // reactor do without this lock. Taken before `boxes_`.
  std::mutex moving_;
  int descriptor_;                  // -1: closed
  std::unique_ptr<Cipher> cipher_;  // may be null
  std::string unsent_;              // Bytes that wait for the kernel.
  std::string scratch_;             // empty between calls
  int error_ = 0;                   // the kernel reports a reset only once
  bool has_ended_ = false;          // The cipher has found the end of the stream, or has failed.

  std::mutex boxes_;  // guards the fields below
  std::string inbox_;
  size_t taken_ = 0;  // The number of bytes of the inbox that were read.
  std::string outbox_;
  bool has_reader_ = false;  // A reader waits for the inbox.
  bool is_stuck_ = false;    // `unsent_` has bytes that the kernel has refused
};

}  // namespace mneme::net
