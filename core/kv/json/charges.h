// Charges the meter for the memory and work of documents that cluster version 6 did not count (Rules::full_charges).
//
//   charges.reserve(bytes);       // before they are allocated; they count until the command ends
//   Temporary memory(charges);
//   memory.add(bytes);            // the same, but only while `memory` exists
//
// For an older entry these calls do nothing. Otherwise each may throw or suspend like Meter::check().
#pragma once

#include <algorithm>
#include <span>

#include "core/base/check.h"
#include "core/kv/costs/meter.h"
#include "core/store/rules.h"

namespace mneme::kv::json {

class Charges {
 public:
  Charges(Meter& meter, const Rules& rules) : meter_(meter), are_full_(rules.full_charges) {}

  Meter& meter() const { return meter_; }
  void spend(uint64_t work) {
    if (!are_full_) return;
    meter_.spend(work);
    meter_.check();
  }
  void prepay(uint64_t work) {
    if (!are_full_) return;
    meter_.prepay(work);
    meter_.check();
  }
  void reserve(uint64_t bytes) {
    if (!are_full_) return;
    meter_.reserve(bytes);
    meter_.check();
  }

 private:
  friend class Temporary;

  Meter& meter_;
  const bool are_full_;
  uint64_t borrowed_ = 0;  // The sum of the bytes of all Temporary objects.
};

class Temporary {
 public:
  explicit Temporary(Charges& charges) : charges_(charges) {}
  ~Temporary() { clear(); }
  Temporary(const Temporary&) = delete;
  Temporary& operator=(const Temporary&) = delete;

  void add(uint64_t bytes) {
    if (!charges_.are_full_) return;
    bytes_ += bytes;
    charges_.borrowed_ += bytes;
    charges_.meter_.borrow(charges_.borrowed_);
    charges_.meter_.check();
  }
  void clear() {
    CHECK(bytes_ <= charges_.borrowed_);
    charges_.borrowed_ -= bytes_;
    bytes_ = 0;
  }
  uint64_t bytes() const { return bytes_; }

 private:
  Charges& charges_;
  uint64_t bytes_ = 0;
};

// A stable sort that lets other fibers run in a lane. Nothing of it counts against the budget, and it never throws.
template <class Item>
void sort_with_pauses(std::span<Item> items, Meter& meter, const auto& is_less) {
  constexpr uint64_t kComparisonsAtOnce = 4096;
  constexpr uint64_t kWorkOfComparison = 8;
  uint64_t comparisons = 0;
  if (items.size() < 2) return;
  std::stable_sort(items.begin(), items.end(), [&](const Item& a, const Item& b) {
    if (++comparisons % kComparisonsAtOnce == 0) meter.spend_aside(kComparisonsAtOnce * kWorkOfComparison);
    return is_less(a, b);
  });
}

}  // namespace mneme::kv::json
