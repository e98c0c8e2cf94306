// LevelDB on the simulated disk: does it keep each write with sync = true when the power fails?
//
// LevelDB expects three things that POSIX does not promise. The adapter makes up for each, unless an option is 0:
//
//   leveldb sim                           every acknowledged write survives
//   leveldb sim --set sync_renames=0      the old manifest or log is removed, but the new CURRENT is lost (leveldb#195)
//   leveldb sim --set sync_creations=0    a new log is lost with its synced writes (leveldb#196)
//   leveldb sim --set atomic_manifest=0   the manifest's last record is torn, and the database does not open again
#include <fmt/format.h>
#include <leveldb/db.h>
#include <leveldb/env.h>

#include <mutex>
#include <optional>

#include "mneme/core/message/message.h"
#include "mneme/sim/run/models.h"
#include "mneme/sim/run/workload.h"

using namespace mneme;
using leveldb::Slice;
using leveldb::Status;

namespace {

constexpr const char* kFolder = "db";
constexpr uint32_t kMemtableBytes = 64 * 1024;  // the least that LevelDB allows, so new logs and tables are frequent

// The leveldb::Env through which LevelDB uses a mneme::Env.
//
// LevelDB is built without exceptions, so guarded() turns a crash of the process into an error. After a crash or a disk
// error all calls fail, and the disk does not change any more. There is no background thread: the owner calls
// run_background_work() between two calls of LevelDB, which is a schedule that a slow thread can have, too.
class Adapter final : public leveldb::Env {
 public:
  Adapter(mneme::Env& env, const sim::Builder& b)
      : env_(env),
        sync_creations_(b.option("sync_creations") != 0),
        sync_renames_(b.option("sync_renames") != 0),
        atomic_manifest_(b.option("atomic_manifest") != 0) {}

  void run_background_work() {
    while (background_work_) std::exchange(background_work_, nullptr)();
  }
  void stop() { error_ = Error{ErrorCode::kClosed, "the process has ended"}; }
  // Call when LevelDB has returned. kCorrupt: LevelDB failed, although the disk did not.
  Result<void> result_of(const Status& status) const {
    env_.scheduler.throw_if_cancelled();
    if (error_) return std::unexpected(*error_);
    if (!status.ok()) return fail(ErrorCode::kCorrupt, status.ToString());
    return {};
  }

 private:
  using Path = const std::string&;

  template <class F>
  Status guarded(F call) {
    try {
      if (error_) return Status::IOError(error_->message);
      const Result<void> done = call();
      if (done) return Status::OK();
      if (done.error().code == ErrorCode::kNotFound) return Status::NotFound(done.error().message);
      error_ = done.error();
    } catch (const fiber::Cancelled&) {
      stop();
    }
    return Status::IOError(error_->message);
  }
  template <class T>
  static Result<void> store(Result<T> result, T* into) {
    *into = MNEME_TRY(std::move(result));
    return {};
  }

  // Like LevelDB's own files, buffers until Flush(), and syncs the directory before a manifest.
  class File final : public leveldb::SequentialFile, public leveldb::RandomAccessFile, public leveldb::WritableFile {
   public:
    File(Adapter& adapter, std::unique_ptr<env::File> file, Path path)
        : adapter_(adapter), file_(std::move(file)), name_(path.substr(path.rfind('/') + 1)) {}

    Status Read(uint64_t offset, size_t size, Slice* result, char* scratch) const override {
      const std::span into(reinterpret_cast<uint8_t*>(scratch), size);
      size_t got = 0;
      Status status = adapter_.guarded([&] { return store(env::read_up_to(*file_, offset, into), &got); });
      *result = Slice(scratch, got);
      return status;
    }
    Status Read(size_t size, Slice* result, char* scratch) override {
      const Status status = Read(offset_, size, result, scratch);
      return status.ok() ? Skip(result->size()) : status;
    }
    Status Skip(uint64_t size) override {
      offset_ += size;
      return Status::OK();
    }
    Status Append(const Slice& data) override {
      buffer_.append(data.data(), data.size());
      return Status::OK();
    }
    Status Flush() override {
      return adapter_.guarded([&] { return write_buffer(); });
    }
    Status Close() override { return Flush(); }
    Status Sync() override {
      return adapter_.guarded([&]() -> Result<void> {
        MNEME_TRY(adapter_.sync_folder_if(is_manifest()));
        if (is_replaced()) return env::replace_file(adapter_.env_.disk, kFolder, name_, as_bytes(buffer_));
        MNEME_TRY(write_buffer());
        return file_->sync();
      });
    }

   private:
    bool is_manifest() const { return name_.starts_with("MANIFEST"); }
    bool is_replaced() const { return is_manifest() && adapter_.atomic_manifest_; }
    Result<void> write_buffer() {
      if (buffer_.empty() || is_replaced()) return {};
      MNEME_TRY(file_->write(offset_, as_bytes(buffer_)));
      offset_ += std::exchange(buffer_, {}).size();
      return {};
    }

    Adapter& adapter_;
    std::unique_ptr<env::File> file_;
    std::string name_;
    uint64_t offset_ = 0;
    std::string buffer_;
  };

  Result<void> sync_folder_if(bool wanted) { return wanted ? env_.disk.sync_dir(kFolder) : Result<void>(); }
  template <class Interface>
  Status open(Path path, env::OpenMode mode, Interface** result) {
    *result = nullptr;
    return guarded([&]() -> Result<void> {
      auto opened = env_.disk.open(path, mode);
      const bool replaces = !opened && opened.error().code == ErrorCode::kExists;
      auto file = MNEME_TRY(replaces ? env_.disk.open(path, env::OpenMode::kReadWrite) : std::move(opened));
      if (replaces) MNEME_TRY(file->truncate(0));
      MNEME_TRY(sync_folder_if(sync_creations_ && mode == env::OpenMode::kCreate));
      *result = new File(*this, std::move(file), path);
      return {};
    });
  }

  Status NewSequentialFile(Path path, leveldb::SequentialFile** file) override {
    return open(path, env::OpenMode::kRead, file);
  }
  Status NewRandomAccessFile(Path path, leveldb::RandomAccessFile** file) override {
    return open(path, env::OpenMode::kRead, file);
  }
  Status NewWritableFile(Path path, leveldb::WritableFile** file) override {
    return open(path, env::OpenMode::kCreate, file);
  }
  Status RenameFile(Path from, Path to) override {
    return guarded([&]() -> Result<void> {
      MNEME_TRY(env_.disk.rename(from, to));
      return sync_folder_if(sync_renames_);
    });
  }
  Status RemoveFile(Path path) override {
    return guarded([&] { return env_.disk.remove(path); });
  }
  Status CreateDir(Path path) override {
    return guarded([&] { return env_.disk.make_dir(path); });
  }
  Status GetChildren(Path path, std::vector<std::string>* names) override {
    return guarded([&] { return store(env_.disk.list(path), names); });
  }
  Status GetFileSize(Path path, uint64_t* size) override {
    return guarded([&]() -> Result<void> {
      const auto file = MNEME_TRY(env_.disk.open(path, env::OpenMode::kRead));
      return store(file->size(), size);
    });
  }
  bool FileExists(Path path) override {
    uint64_t size = 0;
    return GetFileSize(path, &size).ok();
  }
  // A database schedules one piece of work at a time.
  void Schedule(void (*work)(void*), void* argument) override {
    background_work_ = [=] { work(argument); };
  }
  uint64_t NowMicros() override { return static_cast<uint64_t>(env_.clock.now().ns / 1000); }
  void SleepForMicroseconds(int) override {}  // only to let the background work catch up
  Status LockFile(Path, leveldb::FileLock**) override { return Status::OK(); }  // no other process uses the database
  Status UnlockFile(leveldb::FileLock*) override { return Status::OK(); }
  Status NewLogger(Path, leveldb::Logger**) override { return Status::NotSupported("no file LOG"); }
  // Only LevelDB's own tests and benchmarks call these two.
  void StartThread(void (*)(void*), void*) override { std::abort(); }
  Status GetTestDirectory(std::string*) override { std::abort(); }

  mneme::Env& env_;
  bool sync_creations_;
  bool sync_renames_;
  bool atomic_manifest_;
  std::function<void()> background_work_;
  std::optional<Error> error_;
};

// Both an operation of the workload and its request. The database is used as a set of numbers.
struct Request {
  using Reply = std::vector<uint64_t>;  // of a read
  enum Kind : uint8_t { kRead, kAdd, kReopen } kind = kRead;
  uint64_t element = 0;
  uint32_t bytes = 0;  // of the element's value

  static Request draw(sim::Dice& dice) {
    if (dice.percent(20)) return {dice.one_of({kRead, kReopen})};
    return {kAdd, dice.unique(), dice.percent(20) ? kMemtableBytes : 100};
  }
  void describe(sim::Words& words) {
    words.choice(kind, {"read", "add", "reopen"});
    if (kind != kAdd) return;
    words.number(element);
    words.literal("with");
    words.number(bytes);
    words.literal("bytes");
  }
};

class Database {
 public:
  Database(Env& env, const sim::Builder& b) : adapter_(env, b) {}
  ~Database() {
    adapter_.stop();
    adapter_.run_background_work();  // LevelDB's destructor waits for it
  }

  // One call at a time: LevelDB holds a real mutex during some I/O, which would block all fibers.
  Result<Request::Reply> execute(const Request& request) {
    adapter_.run_background_work();
    Request::Reply elements;
    if (request.kind == Request::kReopen) MNEME_TRY(adapter_.result_of(reopen()));
    if (!db_) return fail(ErrorCode::kIo, "the database is not open");
    if (request.kind == Request::kRead) MNEME_TRY(adapter_.result_of(scan(elements)));
    if (request.kind == Request::kAdd) MNEME_TRY(adapter_.result_of(add(request)));
    return elements;
  }

 private:
  Status reopen() {
    db_.reset();
    leveldb::Options options;
    options.env = &adapter_;
    options.create_if_missing = true;
    options.write_buffer_size = kMemtableBytes;
    leveldb::DB* db = nullptr;
    Status status = leveldb::DB::Open(options, kFolder, &db);
    db_.reset(db);
    return status;
  }
  Status add(const Request& request) {
    leveldb::WriteOptions options;
    options.sync = true;
    return db_->Put(options, fmt::format("{:020}", request.element), std::string(request.bytes, 'v'));
  }
  Status scan(Request::Reply& elements) {
    const std::unique_ptr<leveldb::Iterator> at(db_->NewIterator({}));
    for (at->SeekToFirst(); at->Valid(); at->Next()) elements.push_back(std::stoull(at->key().ToString()));
    return at->status();
  }

  Adapter adapter_;
  std::unique_ptr<leveldb::DB> db_;
};

struct LevelDb final : sim::System {
  static constexpr std::string_view kWhat = "LevelDB, which must keep every synced write";
  static constexpr sim::OptionSpec kOptions[] = {
      sim::option("sync_creations", 0, 1, 1, 1, "1: sync the directory after a file is created; 0: as LevelDB does"),
      sim::option("sync_renames", 0, 1, 1, 1, "1: sync the directory after a file is renamed; 0: as LevelDB does"),
      sim::option("atomic_manifest", 0, 1, 1, 1, "1: replace the whole manifest; 0: append to it, as LevelDB does")};

  void build(sim::Builder& b) override {
    b.servers("s", 1, [this, &b](Env& env, uint32_t) { return serve(env, b); });
    const auto work = [this](Env& env, const sim::Operations<Request>& operations) {
      message::Client client(env);
      return operations.perform([&](const Request& request) { return call(client, operations, request); });
    };
    sim::add_workload<Request>(b,
                               {.pause = 100ms, .draw = Request::draw, .closing = {{Request::kRead}}, .client = work});
  }

  Result<void> serve(Env& env, const sim::Builder& b) const {
    MNEME_TRY(env.disk.make_dir(kFolder));  // as an installer would, long before
    MNEME_TRY(env.disk.sync_dir(""));
    Database database(env, b);
    MNEME_TRY(database.execute({Request::kReopen}));
    fiber::Mutex mutex(env.scheduler);
    const auto handle = [&](const Request& request) {
      const std::lock_guard lock(mutex);
      return database.execute(request);
    };
    return message::serve(env, server, {handle});
  }

  Result<std::string> call(message::Client& client, const sim::Operations<Request>& operations,
                           const Request& request) {
    if (request.kind == Request::kReopen) {
      MNEME_TRY(client.call(server, request, kTimeout));
      return "ok";
    }
    const bool adds = request.kind == Request::kAdd;
    const check::OpId id = history.invoke(
        {operations.client(), adds ? "add" : "read", adds ? request.element : check::Data()}, operations.now());
    const auto answer = client.call(server, request, kTimeout);
    if (answer.outcome() == message::Outcome::kNotDone) history.did_not_happen(id, operations.now());
    const check::Data elements = MNEME_TRY(answer);
    history.complete(id, adds ? check::Data() : elements, operations.now());
    return check::describe_reply(history[id]);
  }

  sim::Verdict judge() override { return sim::satisfies(history, {"set"}); }

  static constexpr Duration kTimeout = 2s;
  const env::Address server = {"s1", 7000};
  check::ModelHistory history;
};

}  // namespace

int main(int argc, char** argv) { return sim::main(argc, argv, {sim::system<LevelDb>("leveldb")}); }
