// SQLite, simulated by the library: does a power loss take back transactions that were committed?
//
//   sqlite sim                        write-ahead log, synchronous=FULL: every committed row survives
//   sqlite sim --set synchronous=0    OFF: rows are lost, or the database is corrupt
//   sqlite sim --set wal=0            rollback journal: FULL does not sync the journal's deletion, so the journal can
//                                     come back and undo a committed transaction; synchronous=3 (EXTRA) prevents that
//   sqlite sim --set rewrite=0        after a failed sync, SQLite trusts the page cache: see open()
#include <fmt/format.h>
#include <sqlite3.h>

#include <algorithm>
#include <optional>

#include "mneme/core/fiber/scope.h"
#include "mneme/sim/run/workload.h"

using namespace mneme;

namespace {

constexpr uint16_t kPort = 7000;
constexpr Site kSqliteSeed = named_site("sqlite seed");

// A database on the disk of an Env, and the VFS through which SQLite uses that Env.
//
// When the simulated process crashes, calls of Env throw Cancelled, but no exception may pass through SQLite's C code:
//   1. call() catches the exception and returns an error to SQLite, now and for every later call.
//   2. When SQLite has returned, run() throws Cancelled again.
//   3. The destructor closes the database, which frees SQLite's memory. VFS calls fail, so the disk does not change.
// Disk errors are handled the same way, but run() returns them. So SQLite writes nothing after a failed sync.
class Database {
 public:
  Database(Env& env, bool rewrite) : env_(env), rewrite_(rewrite) {
    sqlite3_vfs_register(&vfs_, 1);  // as the default VFS
    sqlite3_randomness(0, nullptr);  // SQLite's random generator is global: makes it take a new seed from this VFS
  }
  ~Database() {
    error_ = Error{ErrorCode::kClosed, "the database is closed"};
    sqlite3_close(handle_);
    sqlite3_vfs_unregister(&vfs_);
  }

  // Returns the first column of the last row. kCorrupt: SQLite failed, although the disk did not.
  Result<std::string> run(const std::string& sql) {
    std::string value;
    const auto take_row = [](void* to, int, char** columns, char**) {
      *static_cast<std::string*>(to) = columns[0];
      return 0;
    };
    int code = handle_ ? SQLITE_OK : sqlite3_open("rows.db", &handle_);
    if (code == SQLITE_OK) code = sqlite3_exec(handle_, sql.c_str(), take_row, &value, nullptr);
    env_.scheduler.throw_if_cancelled();
    if (error_) return std::unexpected(*error_);
    if (code != SQLITE_OK) return fail(ErrorCode::kCorrupt, sqlite3_errmsg(handle_));
    return value;
  }

 private:
  struct File : sqlite3_file {
    Database* database;
    env::File* file;
  };
  static File& of(sqlite3_file* file) { return *static_cast<File*>(file); }
  static Database& database(sqlite3_file* file) { return *of(file).database; }
  static Database& database(sqlite3_vfs* vfs) { return *static_cast<Database*>(vfs->pAppData); }

  // SQLite calls the methods below through this function.
  template <auto Method, class Object, class... Args>
  static int call(Object* object, Args... args) {
    Database& self = database(object);
    if (self.error_) return SQLITE_IOERR;
    try {
      const Result<int> code = (self.*Method)(object, args...);
      if (code) return *code;
      self.error_ = code.error();
    } catch (const fiber::Cancelled&) {
      self.error_ = Error{ErrorCode::kClosed, "the process has crashed"};
    }
    return SQLITE_IOERR;
  }
  static Result<int> ok_if(Result<void> done) { return done ? Result<int>(SQLITE_OK) : std::unexpected(done.error()); }

  Result<int> open(sqlite3_vfs*, const char* path, sqlite3_file* out, int flags, int*) {
    auto file = env_.disk.open(path, env::OpenMode::kReadWrite);
    if (!file && (flags & SQLITE_OPEN_CREATE)) file = env_.disk.open(path, env::OpenMode::kCreate);
    if (!file) return std::unexpected(file.error());
    // After a failed sync, the page cache may have data that the disk lacks. Only writing it again makes it durable.
    if (rewrite_) TRY((*file)->write_and_sync(0, TRY(env::read_file(env_.disk, path, SIZE_MAX))));
    if (flags & SQLITE_OPEN_CREATE) TRY(env_.disk.sync_dir(""));
    of(out) = {{&kFileMethods}, this, file->release()};
    return SQLITE_OK;
  }
  Result<int> remove(sqlite3_vfs*, const char* path, int sync) {
    TRY(env_.disk.remove(path));
    return sync ? ok_if(env_.disk.sync_dir("")) : SQLITE_OK;
  }
  Result<int> exists(sqlite3_vfs*, const char* path, int, int* result) {
    *result = std::ranges::count(TRY(env_.disk.list("")), path) > 0;
    return SQLITE_OK;
  }
  static int full_path(sqlite3_vfs*, const char* path, int size, char* out) {
    return sqlite3_snprintf(size, out, "%s", path) ? SQLITE_OK : SQLITE_ERROR;
  }
  Result<int> randomness(sqlite3_vfs*, int size, char* out) {
    for (int i = 0; i < size; ++i) out[i] = static_cast<char>(env_.random.draw(kSqliteSeed, env_.clock.now().ns, i));
    return size;
  }
  Result<int> time(sqlite3_vfs*, double* julian_day) {
    *julian_day = 2440587.5 + static_cast<double>(env_.clock.wall().ms) / 86'400'000;
    return SQLITE_OK;
  }
  Result<int> read(sqlite3_file* file, void* into, int size, sqlite3_int64 offset) {
    const std::span bytes(static_cast<uint8_t*>(into), size);
    const size_t got = TRY(env::read_up_to(*of(file).file, offset, bytes));
    std::ranges::fill(bytes.subspan(got), 0);
    return got < bytes.size() ? SQLITE_IOERR_SHORT_READ : SQLITE_OK;
  }
  Result<int> write(sqlite3_file* file, const void* data, int size, sqlite3_int64 offset) {
    return ok_if(of(file).file->write(offset, ByteView(static_cast<const uint8_t*>(data), size)));
  }
  Result<int> truncate(sqlite3_file* file, sqlite3_int64 size) { return ok_if(of(file).file->truncate(size)); }
  Result<int> sync(sqlite3_file* file, int) { return ok_if(of(file).file->sync()); }
  Result<int> size(sqlite3_file* file, sqlite3_int64* result) {
    *result = TRY(of(file).file->size());
    return SQLITE_OK;
  }
  static int close(sqlite3_file* file) {
    delete of(file).file;
    return SQLITE_OK;
  }
  static int lock(sqlite3_file*, int) { return SQLITE_OK; }  // no other process uses the database
  static int is_locked(sqlite3_file*, int* result) { return *result = 0; }
  static int control(sqlite3_file*, int, void*) { return SQLITE_NOTFOUND; }
  static int sector_size(sqlite3_file*) { return 512; }
  static int traits(sqlite3_file*) { return SQLITE_IOCAP_POWERSAFE_OVERWRITE; }
  using D = Database;
  static constexpr sqlite3_io_methods kFileMethods = {
      1,    close, call<&D::read>, call<&D::write>, call<&D::truncate>, call<&D::sync>, call<&D::size>,
      lock, lock,  is_locked,      control,         sector_size,        traits};
  sqlite3_vfs vfs_ = {.iVersion = 1,
                      .szOsFile = sizeof(File),
                      .mxPathname = 255,
                      .zName = "env",
                      .pAppData = this,
                      .xOpen = call<&D::open>,
                      .xDelete = call<&D::remove>,
                      .xAccess = call<&D::exists>,
                      .xFullPathname = full_path,
                      .xRandomness = call<&D::randomness>,
                      .xCurrentTime = call<&D::time>};
  Env& env_;
  bool rewrite_;
  sqlite3* handle_ = nullptr;
  std::optional<Error> error_;  // if set, SQLite gets nothing but errors
};

// A request is one byte, and its reply is the same byte.
struct Request {
  enum Kind : uint8_t { kInsert, kReopen } kind = kInsert;

  static Request draw(sim::Dice& dice) { return {dice.percent(90) ? kInsert : kReopen}; }
  void describe(sim::Words& words) { words.choice(kind, {"INSERT", "REOPEN"}); }

  Result<void> send(env::Stream& stream, std::string_view name) const {
    const uint8_t bytes[] = {kind};
    stream.name_message(name);  // for traces and diagrams
    return stream.write(bytes);
  }
  static Result<Request> receive(env::Stream& stream) {
    uint8_t bytes[1];
    TRY(env::read_exactly(stream, bytes));
    return Request{static_cast<Kind>(bytes[0])};
  }
};

template <class Work>
auto within(Env& env, Duration time, Work work) {
  return fiber::with_deadline(env.scheduler, env.clock.timers(), env.clock.now() + time, work);
}

Result<void> send_requests(Env& env, const sim::Operations<Request>& requests) {
  return requests.perform([&](const Request& request) {
    return within(env, 2s, [&]() -> Result<std::string> {
      const auto stream = TRY(env.network.connect({"s1", kPort}));
      TRY(request.send(*stream, sim::Words::write(request).words));
      TRY(Request::receive(*stream));
      return "OK";
    });
  });
}

struct Sqlite final : sim::System {
  static constexpr std::string_view kWhat = "SQLite, which must keep every committed row";
  static constexpr sim::OptionSpec kOptions[] = {
      sim::option("synchronous", 0, 3, 2, 2, "PRAGMA synchronous: 0 OFF, 1 NORMAL, 2 FULL, 3 EXTRA"),
      sim::option("wal", 0, 1, 1, 1, "1: write-ahead log; 0: rollback journal"),
      sim::option("rewrite", 0, 1, 1, 1, "1: write each file again when it is opened")};

  void build(sim::Builder& b) override {
    b.servers("s", 1, [this, &b](Env& env, uint32_t) { return serve(b, env); });
    sim::add_workload<Request>(
        b, {.pause = 200ms, .draw = Request::draw, .closing = {{Request::kReopen}}, .client = send_requests});
  }

  // A row takes more than a page, and the log is short, so a few rows suffice for page splits and checkpoints.
  Result<void> serve(sim::Builder& b, Env& env) {
    const bool rewrite = b.option("rewrite") != 0;
    std::optional<Database> database;
    TRY(open_and_check(b, database.emplace(env, rewrite)));
    const auto listener = TRY(env.network.listen({"s1", kPort}));
    for (;;) {
      const auto stream = TRY(listener->accept());
      const auto request = within(env, 200ms, [&] { return Request::receive(*stream); });
      if (!request) continue;
      if (request->kind == Request::kReopen)
        TRY(open_and_check(b, database.emplace(env, rewrite)));
      else
        rows = std::stoull(TRY(database->run("INSERT INTO rows (content) VALUES (zeroblob(5000)) RETURNING id")));
      (void)request->send(*stream, "done");  // the client may have gone
    }
  }

  Result<void> open_and_check(sim::Builder& b, Database& database) const {
    // In exclusive mode, SQLite needs no memory that is shared between processes for its write-ahead log.
    TRY(database.run(b.option("wal") ? "PRAGMA locking_mode=EXCLUSIVE; PRAGMA journal_mode=WAL" : ""));
    TRY(database.run(fmt::format("PRAGMA synchronous={}; PRAGMA wal_autocheckpoint=8", b.option("synchronous"))));
    TRY(database.run("CREATE TABLE IF NOT EXISTS rows (id INTEGER PRIMARY KEY, content)"));
    const std::string state = TRY(database.run("PRAGMA integrity_check(1)"));
    if (state != "ok") b.violated("integrity", state.substr(state.rfind('\n') + 1));
    const std::string lost = TRY(database.run(fmt::format("SELECT {0} - count(*) FROM rows WHERE id <= {0}", rows)));
    if (lost != "0") b.violated("durability", fmt::format("{} of {} committed rows are lost", lost, rows));
    return {};
  }
  sim::Verdict judge() override { return sim::Verdict::holds(); }

  uint64_t rows = 0;  // committed so far; their ids are 1 to `rows`
};

}  // namespace

int main(int argc, char** argv) { return sim::main(argc, argv, {sim::system<Sqlite>("sqlite")}); }
