// Holds the times to live of copied keys and fields (replica/hold.h), and releases all held times in the cluster.
#pragma once

#include "cmd/store/import/account.h"
#include "cmd/store/import/page.h"
#include "cmd/store/import/replica/hold.h"
#include "cmd/store/import/target.h"

namespace mneme::cmd::importing {

Result<void> hold_times(Page& page, Account& account);  // kIo

// Visits all keys, and with `of_fields` all fields of hashes, until it finds no time that is held. May be repeated, and
// clients may use the cluster meanwhile. Suspends.
Result<void> release_times(Target& target, bool of_fields);

}  // namespace mneme::cmd::importing
