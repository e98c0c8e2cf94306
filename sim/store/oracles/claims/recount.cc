// Adds up again what a node keeps running sums of, and compares each result with the sum and with its bound.
//
// A node decides by these sums when to evict, flush and refuse, so a wrong one shows to clients only after days.
// Recount reads private members (core/store/recount.h) and changes nothing. Use it while no fiber of the node runs.

#include "core/kv/table/demand.h"
#include "sim/store/oracles/growth.h"
#include "sim/store/oracles/parts.h"

namespace mneme {

// What the node counts for the containers around an item.
constexpr size_t kAroundEntry = 64;
constexpr size_t kAroundReply = 96;
constexpr size_t kAroundScript = 512;
constexpr size_t kAroundSubscription = 256;

class Recount {
 public:
  // `is_at_rest` promises that no fiber holds memory of its own, and that eviction has had its time.
  Recount(const node::Server& node, bool is_at_rest)
      : node_(node), tuning_(node.local.env.tuning), is_at_rest_(is_at_rest) {
    if (!node.local.ready) return;
    for (const auto& [group, replica] : node.local.replicas.all()) count_replica(*replica);
    count_cache(*node.local.storage.cache);
    count_files(node.local.storage.files);
    count_clients();
    count_peers();
  }

  // The first finding. Its property is "account" for a wrong sum, and "resources" for an exceeded bound.
  const std::optional<sim::Finding>& finding() const { return finding_; }
  size_t items() const { return items_; }  // How many items were looked at.

 private:
  void count_replica(const replica::Replica& replica) {
    const raft::Status& status = replica.raft().status();
    const raft::EntryLog& log = replica.raft().log();
    size_t uncommitted = 0, backlog = 0, pinned = 0;
    for (LogIndex index = status.commit.next(); index <= log.last() && status.role == raft::Role::kLeader;
         index = index.next())
      if (const raft::Entry& entry = log.at(index); entry.term == status.term && entry.kind == raft::EntryKind::kData)
        uncommitted += entry.payload_bytes();
    compare("uncommitted bytes", status.uncommitted_bytes, uncommitted);
    for (const raft::Entry& entry : replica.backlog().entries_) backlog += entry.payload_bytes();
    compare("bytes of entries that are not applied", replica.backlog().bytes(), backlog);
    for (const auto& wanted : replica.backlog().look_ahead_.wanted_) {
      bound("keys pinned ahead before another entry", pinned, tuning_.look_ahead_keys - 1);
      pinned += wanted.demand->pinned_keys();
    }
    compare("keys pinned ahead", replica.backlog().look_ahead_.pinned_keys_, pinned);
    if (log.base().index <= replica.machine().applied()) count_applied_entries(replica);  // else a snapshot comes next
    count_sessions(replica.machine().sessions());
    count_scripts(replica.machine().scripts());
  }

  void count_applied_entries(const replica::Replica& replica) {
    const raft::EntryLog& log = replica.raft().log();
    const replica::Checkpointer& checkpointer = replica.checkpointer();
    size_t bytes = 0, covered = 0, covered_bytes = 0;
    for (LogIndex index = log.first(); index <= replica.machine().applied(); index = index.next(), ++items_) {
      bytes += log.at(index).payload_bytes() + kAroundEntry;
      if (index > checkpointer.index()) continue;
      ++covered;
      covered_bytes = bytes;
    }
    compare("applied entries", replica.raft().status().applied.value, replica.machine().applied().value);
    compare("bytes of applied entries", checkpointer.log_bytes(), bytes);
    bound("entries in memory that a checkpoint covers", covered, node_.local.config.keep_entries);
    bound("bytes of entries in memory that a checkpoint covers", covered_bytes,
          node_.local.config.checkpoint_log_bytes);
    if (!checkpointer.asked_ && !checkpointer.taking() && !replica.machine().waiting())
      bound("bytes of entries for which no checkpoint is planned", bytes - covered_bytes,
            node_.local.config.checkpoint_log_bytes - 1);
  }

  void count_sessions(const kv::SessionTable& sessions) {
    size_t bytes = 0, ordered = 0;
    uint64_t digest = 0;
    for (const auto& [id, session] : sessions.all()) {
      size_t kept = 0, largest = 0;
      for (const kv::KeptReplies& reply : session.kept) {
        kept += reply.replies.size() + kAroundReply;
        largest = std::max(largest, reply.replies.size() + kAroundReply);
      }
      compare("bytes of a session's replies", session.kept_bytes, kept);
      bound("replies in a session", session.kept.size(), tuning_.session_replies);
      bound("bytes of replies in a session, beside the largest", kept - largest, tuning_.session_bytes - 1);
      bytes += kv::kSessionBytes + kept;
      ordered += sessions.by_use_.count({session.last_used_ms, id});
      digest += kv::SessionTable::digest_of(id, session);
      items_ += 1 + session.kept.size();
    }
    compare("bytes of sessions", sessions.bytes_used(), bytes);
    compare("as the digest of sessions", sessions.digest(), digest);
    compare("sessions", sessions.by_use_.size(), sessions.size());
    compare("sessions with the right time of use", ordered, sessions.size());
    bound("sessions", sessions.size(), tuning_.max_sessions);
  }

  void count_scripts(const kv::ScriptTable& scripts) {
    size_t loaded = 0, evaluated = 0, evaluated_scripts = 0;
    for (const auto& [sha, script] : scripts.all()) {
      (script.order == 0 ? loaded : evaluated) += script.source->size() + kAroundScript;
      evaluated_scripts += script.order == 0 ? 0 : 1;
    }
    compare("bytes of scripts", scripts.bytes(), loaded + evaluated);
    bound("bytes of loaded scripts", loaded, tuning_.loaded_script_bytes);
    if (evaluated_scripts > 1) bound("bytes of scripts of EVAL", evaluated, tuning_.eval_script_bytes);
  }

  void count_clients() {
    size_t buffered = 0, unsent = 0, name_bytes = 0, message_bytes = 0, names = 0, listed = 0;
    for (const node::Buffers::Share* share : node_.clients.memory.buffers.by_progress_) buffered += share->bytes_;
    compare("bytes of unfinished requests", node_.clients.memory.buffers.bytes(), buffered);
    bound("bytes of unfinished requests", buffered, node_.local.config.max_buffered_bytes);
    for (const auto& [id, client] : node_.clients.table) {
      const node::Subscriber* subscriber = client->subscriber;
      if (!subscriber) continue;
      unsent += subscriber->unsent_bytes_;
      message_bytes += subscriber->messages_.size();
      bound("bytes of messages for a subscriber", subscriber->messages_.size(), tuning_.subscriber_bytes);
      names += subscriber->count_;
      for (const node::Topic topic : node::kTopics)
        for (const std::string& name : subscriber->names(topic)) name_bytes += 2 * name.size() + kAroundSubscription;
    }
    for (const node::Topic topic : node::kTopics)
      for (const auto& [name, subscribers] : node_.notify.channels.subscriptions.of(topic))
        listed += subscribers.size();
    compare("bytes of unsent replies", node_.clients.memory.replies.unsent_bytes, unsent);
    compare("subscriptions", names, listed);
    compare("bytes of subscriptions", node_.notify.channels.subscriptions.name_bytes_, name_bytes);
    compare("bytes of messages", node_.notify.channels.subscriptions.message_bytes_, message_bytes);
    bound("bytes of subscriptions", name_bytes, tuning_.subscription_bytes);
    bound("connections above the limit of clients", node_.clients.table.unplaced(), tuning_.unplaced_connections);
    items_ += node_.clients.table.size();
  }

  void count_peers() {
    constexpr size_t kInboundConnections = 2;  // the newest, and the one before it
    size_t bytes = 0;
    for (const auto& received : node_.local.map.received_) bytes += received.change->size();
    compare("bytes of changes of the shard map", node_.local.map.received_bytes_, bytes);
    bound("bytes of changes of the shard map", bytes, tuning_.map_change_bytes);
    bound("earlier shard maps", node_.local.map.earlier_.size(), tuning_.earlier_maps);
    bound("incoming snapshots", node_.local.peers.snapshots.receiving_, tuning_.snapshot_transfers);
    for (const auto& link : node_.local.peers.connections.links())
      bound("control connections from one peer", link->inbound.size(), kInboundConnections);
  }

  void count_cache(const kv::Cache& cache) {
    // The steps of a suspended unit own records and events, and its changes are not sealed yet. A private table
    // is that of a suspended unit, too.
    if (std::ranges::any_of(cache.evictors_, [](const kv::Evictor* evictor) {
          return evictor->context_.meter.lane() != nullptr || evictor->context_.is_private;
        }))
      return;
    compare("bytes of a unit in the slow lane", cache.slow_unit_bytes, 0);
    for (const kv::Evictor* evictor : cache.evictors_) count_table(evictor->contents_);
    // Garbage, and collections that are being loaded, belong to no table.
    if (cache.heap_.bytes() < heap_bytes_ || (!cache.heap_.has_garbage() && node_.local.storage.loader.fibers() == 0))
      compare("bytes of records", cache.heap_.bytes(), heap_bytes_);
    size_t run_bytes = 0, event_bytes = 0;
    for (const storage::MemoryRun* run : runs_) run_bytes += run->bytes();
    // A flush or a scan may hold runs that no table has any more.
    if (*cache.run_bytes() < run_bytes || is_at_rest_)
      compare("bytes of runs in memory", *cache.run_bytes(), run_bytes);
    for (const kv::Event& event : node_.local.storage.announcer.events.events_) {
      bound("bytes of keyspace events before another one", event_bytes, tuning_.event_bytes - 1);
      event_bytes += event.bytes();
    }
    compare("bytes of keyspace events", cache.event_bytes, event_bytes);
    bound("bytes as the limit of its cache", cache.limit, tuning_.cache_bytes);
    // Eviction may give up for a while if a step is too short to pass the records that must stay.
    if (is_at_rest_ && clean_records_ > 0 && records_ < tuning_.tidied_records)
      bound("bytes in a cache that has records to evict", cache.bytes(), cache.limit);
  }

  void count_table(const kv::TableContents& contents) {
    kv::Totals all;
    uint64_t resident = 0;
    for (const kv::Keyspace& keyspace : contents.keys.all()) {
      if (!keyspace.slots) continue;
      kv::Totals sum;
      keyspace.slots->for_each([&](uint16_t number, const kv::Slot& slot) {
        sum += slot.totals;
        resident += slot.resident_keys;
        ++items_;
        if (slot.records.size() > 0 || slot.resident_keys > 0) count_slot(contents, *keyspace.slots, number);
      });
      compare("keys in a database", keyspace.totals.keys, sum.keys);
      compare("bytes in a database", keyspace.totals.bytes, sum.bytes);
      all += sum;
    }
    compare("keys in a shard", contents.keys.totals().keys, all.keys);
    compare("bytes in a shard", contents.keys.totals().bytes, all.bytes);
    compare("keys of a shard in memory", contents.keys.resident_keys(), resident);
    if (const uint64_t due = contents.expiries.items.size(); !contents.expiries.horizon)  // a hash may count twice
      compare("expiring keys", due, std::clamp(due, std::max(all.expiring, all.timed), all.expiring + all.timed));

    size_t run_bytes = 0, changed_bytes = 0;
    for (const auto& run : contents.runs.layers().recent) {
      run_bytes += run->bytes();
      runs_.insert(run.get());
    }
    compare("bytes of a shard's runs in memory", contents.runs.run_bytes_, run_bytes);
    for (const auto& change : contents.runs.changes.changes_) changed_bytes += change.bytes;
    compare("bytes of changes", contents.runs.changes.bytes_, changed_bytes);
    bound("changed keys that are in no run", contents.runs.changes.changes_.size(), tuning_.sealed_changes - 1);
    bound("keys in the expiry window", contents.expiries.items.size(), tuning_.expiry_window);
  }

  void count_slot(const kv::TableContents& contents, const kv::Slots& slots, uint16_t number) {
    const kv::Slot& slot = *slots.find(number);
    size_t records = 0, keys = 0, clean = 0;
    for (size_t nth = 0; nth < slot.records.parts(); ++nth) {
      const kv::RecordMap::Part& part = nth == 0 ? slot.records.first_ : (*slot.records.more_)[nth - 1];
      if (part.capacity > 0) heap_bytes_ += kv::Heap::chunk_bytes(part.capacity * sizeof(uint64_t));
      for (const uint64_t bucket : std::span(part.buckets, part.capacity)) {
        if (bucket == 0) continue;
        const kv::Record& record = *kv::RecordMap::record_in(bucket);
        count_record(record);
        ++records;
        keys += record.is_absent() ? 0 : 1;
        clean += contents.runs.is_dirty(record) ? 0 : 1;
      }
    }
    compare("records in a slot", slot.records.size(), records);
    compare("keys of a slot in memory", slot.resident_keys, keys);
    bound("keys of a slot in memory", keys, slot.totals.keys);
    if (clean > 0 && slots.next_marked(number) != number) compare("records to evict in a slot", 0, clean);
    records_ += records;
    clean_records_ += clean;
    items_ += records;
  }

  void count_record(const kv::Record& record) {
    heap_bytes_ += kv::Heap::chunk_bytes(
        kv::Record::size_for(record.key_size_, record.value_size_, record.expires_, record.kind()));
    const kv::Fields* fields = record.fields();
    if (fields == nullptr) return;
    heap_bytes_ += kv::Fields::kBytes;
    for (const kv::FieldTree& tree : fields->trees()) {
      const bool has_deadlines = fields->type() == kv::Type::kHash && &tree != fields->trees().data();
      const kv::CollectionHead head = record.collection();
      compare("elements of a collection", (has_deadlines ? head.deadlines : head.sums).count, tree.size());
      count_page(tree.root, fields->is_linked() || !fields->generation.is_paged());
    }
    compare("records of one collection", fields->records, 1);
  }

  void count_page(const kv::TreePage& page, bool may_be_dirty) {
    if (page.is_gap()) return;
    const bool is_dirty = page.state == kv::TreePage::State::kDirty;
    if (is_dirty && !may_be_dirty) compare("pages to save", 0, 1);
    heap_bytes_ += page.changes ? page.changes->size() : 0;
    uint64_t count = 0, bytes = 0, bound_bytes = 0;
    for (size_t at = 0; at < page.items.size(); ++at) {
      const kv::Field* field = page.items[at].field;
      if (field != nullptr) heap_bytes_ += kv::Heap::chunk_bytes(field->allocated_bytes()) / field->owners;
      bound_bytes += page.is_leaf() ? 0 : page.items[at].name().size();
      heap_bytes_ += page.is_leaf() ? kv::TreePage::kItemBytes : kv::TreePage::kChildBytes;
      count += page.is_leaf() ? 1 : page.inner->counts[at];
      bytes += page.is_leaf() ? page.items[at].field->bytes() : page.child(at).link.sums.bytes;
      if (page.inner) count_page(page.child(at), is_dirty);
    }
    compare("elements below a page", page.count(), count);
    compare("bytes below a page", page.link.sums.bytes, bytes);
    if (page.inner) compare("bytes in the bounds of a page", page.own_bytes(), bound_bytes);
    items_ += page.items.size();
  }

  void count_files(const storage::FileStore& store) {
    size_t files = 0, bytes = 0, pages = 0, page_bytes = 0;
    for (const auto& [number, file] : store.files_) {
      if (file->pages_.empty()) continue;  // not complete
      ++files;
      bytes += file->info().bytes;
      page_bytes += file->top().memory();
      for (const auto& slot : file->pages_) {
        pages += slot.page ? 1 : 0;
        page_bytes += slot.page ? slot.page->memory() : 0;
      }
      items_ += file->pages_.size();
    }
    compare("sorted files", store.counts().files, files);
    compare("bytes of sorted files", store.counts().bytes, bytes);
    compare("pages in memory", store.pages_.size(), pages);
    compare("bytes of pages", store.page_bytes(), page_bytes);
    compare("descriptors of sorted files", store.opened_.size(), store.descriptors());
  }

  void compare(std::string_view what, uint64_t counted, uint64_t truth) {
    if (counted == truth || finding_) return;
    finding_ = {"account",
                fmt::format("n{} counts {} {}, but has {}", node_.local.identity.node, counted, what, truth)};
  }

  void bound(std::string_view what, uint64_t amount, uint64_t max_value) {
    if (!finding_) finding_ = sim::beyond("resources", node_.local.identity.node.value, what, amount, max_value);
  }

  const node::Server& node_;
  const Tuning& tuning_;
  const bool is_at_rest_;
  std::optional<sim::Finding> finding_;
  size_t items_ = 0;
  // Sums over all tables so far.
  size_t heap_bytes_ = 0;
  size_t records_ = 0;
  size_t clean_records_ = 0;
  std::set<const storage::MemoryRun*> runs_;  // both halves of a split may have a run
};

sim::Recounted sim::recount(const node::Server& node, bool is_at_rest) {
  const Recount counted(node, is_at_rest);
  return {counted.finding(), counted.items()};
}

}  // namespace mneme
