#include "sim/guest/inspection/gdb/stub.h"

#include <fmt/format.h>
#include <sys/wait.h>

#include <algorithm>

#include "core/base/printable.h"
#include "core/base/text.h"
#include "sim/guest/inspection/process_image.h"
#include "sim/guest/inspection/program_files.h"
#include "sim/guest/inspection/threads.h"
#include "sim/guest/network/wire.h"

namespace mneme::sim::guest::gdb {

namespace {

constexpr char kOk[] = "OK", kError[] = "E01";

// In the order of gdb's own description of x86-64 with SSE on Linux.
std::string registers_in_hex(const Thread& thread) {
  const user_regs_struct r = registers_of(thread);
  const user_fpregs_struct f = vector_registers_of(thread);
  std::string bytes;
  const auto add = [&](const void* from, size_t size) { bytes.append(static_cast<const char*>(from), size); };
  for (const uint64_t value : {r.rax, r.rbx, r.rcx, r.rdx, r.rsi, r.rdi, r.rbp, r.rsp, r.r8, r.r9, r.r10, r.r11, r.r12,
                               r.r13, r.r14, r.r15, r.rip})
    add(&value, 8);
  for (const uint64_t value : {r.eflags, r.cs, r.ss, r.ds, r.es, r.fs, r.gs}) add(&value, 4);
  constexpr size_t kFloats = 8, kFloatBytes = 10;
  uint64_t tags = 0;  // gdb wants two bits for each register, 3 if it is empty. The processor saves only one bit.
  for (size_t i = 0; i < kFloats; ++i) {
    add(&f.st_space[4 * i], kFloatBytes);
    if ((f.ftw >> i & 1) == 0) tags |= uint64_t{3} << 2 * i;
  }
  for (const uint64_t value :
       std::initializer_list<uint64_t>{f.cwd, f.swd, tags, f.rip >> 32, f.rip, f.rdp >> 32, f.rdp, f.fop})
    add(&value, 4);
  add(f.xmm_space, sizeof f.xmm_space);
  add(&f.mxcsr, 4);
  for (const uint64_t value : {r.orig_rax, r.fs_base, r.gs_base}) add(&value, 8);
  return to_hex(bytes);
}

std::string in_xml(std::string_view text) {
  std::string escaped;
  for (const char c : printable(text))
    escaped += std::string_view("<>&\"").contains(c) ? fmt::format("&#{};", int{c}) : std::string(1, c);
  return escaped;
}

// These commands contain no text from the guest; symbolic links stand for its paths.
std::string commands_to_load(const std::filesystem::path& folder, const Command& command, const ProgramFiles& files) {
  std::error_code ignored;
  std::filesystem::create_symlink(files.path_of_program(true), folder / "program", ignored);
  std::string commands = "set sysroot /\n";
  if (command.container) {
    std::filesystem::create_symlink(std::filesystem::absolute(command.container->image, ignored), folder / "image",
                                    ignored);
    commands = fmt::format(
        "set sysroot {0}/root\ndirectory {0}/image\nset debug-file-directory {0}/image/usr/lib/debug:/usr/lib/debug\n",
        folder.string());
  }
  return commands + fmt::format("file {}/program\n", folder.string());
}

std::string commands_to_reach_main(const Thread& thread, const ProgramFiles& files) {
  for (const std::string_view name : {"main.main", "main"})  // the first is Go's
    if (files.has_function(name)) return fmt::format("tbreak -qualified {}\ncontinue\n", name);
  const uint64_t entry = ProcessImage(thread).entry();  // At the entry point, the libraries have been loaded.
  return entry == registers_of(thread).rip ? "" : fmt::format("tbreak *{:#x}\ncontinue\n", entry);
}

}  // namespace

uint8_t gdb_signal(int signal) {
  constexpr uint8_t kUnknown = 143;
  constexpr uint8_t kNumbers[] = {0,        1,  2,  3,  4,  5,  6,  10, 8,  9,  30, 11, 31, 13, 14, 15,
                                  kUnknown, 20, 19, 17, 18, 21, 22, 16, 24, 25, 26, 27, 28, 23, 32, 12};
  return signal < std::ssize(kNumbers) ? kNumbers[signal] : kUnknown;
}

Stub::Stub(const GdbSession& session, Kernel& kernel, const Thread& thread, bool runs_to_main)
    : breakpoints(thread.process->traps), session_(session), kernel_(kernel), process_(thread.process) {
  const ProgramFiles files(kernel, thread);
  if (const Result<void> saved = files.save(session.folder, true); !saved) session.say(saved.error().message);
  connection_ = HostFd(session.connect(commands_to_load(session.folder, kernel.command, files),
                                       runs_to_main ? commands_to_reach_main(thread, files) : ""));
}

std::optional<Packet> Stub::receive(bool waits) {
  for (;;) {
    while (taken_ < input_.size())
      if (std::optional<Packet> packet = reader_.take(input_[taken_++])) return packet;
    char bytes[4096];
    const ssize_t got = ::recv(connection_.get(), bytes, sizeof bytes, waits ? 0 : MSG_DONTWAIT);
    if (got < 0 && errno == EAGAIN) return {};
    if (got < 0 && errno == EINTR) continue;
    if (got <= 0) session_.quit();
    input_.assign(bytes, static_cast<size_t>(got));
    taken_ = 0;
  }
}

void Stub::send(std::string_view bytes) {
  while (!bytes.empty()) {
    const ssize_t sent = ::send(connection_.get(), bytes.data(), bytes.size(), MSG_NOSIGNAL);
    if (sent < 0 && errno != EINTR) session_.quit();
    if (sent > 0) bytes.remove_prefix(static_cast<size_t>(sent));
  }
}

bool Stub::is_interrupted() {
  const std::optional<Packet> packet = receive(false);
  return packet && packet->kind == Packet::Kind::kInterrupt;
}

Request Stub::report(const Thread& thread, uint8_t signal, std::string_view details) {
  selected_ = &thread;
  last_stop_ = fmt::format("T{:02x}thread:{:x};{}", signal, thread.id_in_guest, details);
  const bool was_awaited = is_awaited_;
  is_awaited_ = true;
  if (was_awaited) send(frame(last_stop_));
  for (;;) {
    const Packet packet = *receive(true);
    if (packet.kind == Packet::Kind::kInterrupt) continue;
    if (acknowledges_) send(packet.kind == Packet::Kind::kData ? "+" : "-");
    if (packet.kind == Packet::Kind::kDamaged) continue;
    const Request request = parse_request(packet.data);
    if (request.kind == Request::Kind::kResume) return request;
    send(frame(answer(request)));
    if (request.kind == Request::Kind::kKill) session_.quit();
    if (request.kind == Request::Kind::kDetach) return request;
  }
}

void Stub::report_end(int status) {
  send(frame(WIFSIGNALED(status) ? fmt::format("X{:02x}", gdb_signal(WTERMSIG(status)))
                                 : fmt::format("W{:02x}", WEXITSTATUS(status))));
}

const Thread* Stub::find_thread(int id) {
  const Thread* thread = id == 0 ? selected_ : kernel_.find_thread_in_guest(id);
  return thread && thread->process == process_ ? thread : nullptr;
}

std::string Stub::answer(const Request& request) {
  using enum Request::Kind;
  switch (request.kind) {
    case kUnknown:
    case kResume: return "";
    case kMalformed: return kError;
    case kFeatures:
      return fmt::format(
          "PacketSize={:x};QStartNoAckMode+;swbreak+;qXfer:features:read+;qXfer:auxv:read+;qXfer:threads:read+;"
          "qXfer:libraries-svr4:read+;qXfer:siginfo:read+",
          kMaxPacketBytes);
    case kNoAcknowledgements: acknowledges_ = false; return kOk;
    case kWhyStopped: return last_stop_;
    case kCurrentThread: return fmt::format("QC{:x}", selected_->id_in_guest);
    case kSelectThread:
    case kIsAlive: {
      const Thread* thread = find_thread(request.thread);
      if (thread && request.kind == kSelectThread) selected_ = thread;
      return thread ? kOk : kError;
    }
    case kNoEffect:
    case kDetach:
    case kKill: return kOk;
    case kIsAttached: return "0";  // "Not attached", so that gdb's `quit` ends the run.
    case kResumeActions: return "vCont;c;C;s;S";
    case kReadRegisters: return registers_in_hex(*selected_);
    case kReadMemory: {
      Bytes bytes(std::min<uint64_t>(request.length, kMaxPacketBytes / 2));
      bytes.resize(read_memory(*selected_, request.address, bytes));
      return bytes.empty() ? kError : to_hex(as_text(bytes));
    }
    case kWrite:
      session_.say("refused, because writing memory or registers, or calling a function, would change the run");
      return kError;
    case kInsert:
    case kRemove:
      // x86 has no read-only watchpoints; gdb then watches all accesses.
      if (request.type == Request::kReadWatch) return "";
      return set_point(request) ? kOk : kError;
    case kReadObject: return read_object(request);
    case kThreadLocal: {
      const Thread* thread = find_thread(request.thread);
      const auto block = thread ? ProcessImage(*thread).thread_local_block(request.link_map) : std::nullopt;
      return block ? fmt::format("{:x}", *block + request.address) : kError;
    }
    case kMonitor: return obey_monitor(without_blanks(request.text));
  }
  return "";
}

bool Stub::set_point(const Request& request) {
  const bool is_breakpoint = request.type == Request::kBreakpoint || request.type == Request::kHardwareBreakpoint;
  const Watchpoints::Range range{request.address, request.length, request.type == Request::kAccessWatch};
  if (request.kind == Request::Kind::kRemove) {
    if (is_breakpoint)
      breakpoints.remove(request.address);
    else
      watchpoints.remove(range);
    return true;
  }
  if (is_breakpoint) return request.type == Request::kBreakpoint && breakpoints.insert(*selected_, request.address);
  if (!kernel_.command.yield_points.contains(process_->program)) return watchpoints.insert(*selected_, range);
  session_.say("there are no watchpoints in this program, because its yield_at has the debug registers");
  return false;
}

std::string Stub::read_object(const Request& request) {
  if (request.address == 0) {
    if (request.text == "features")
      object_ = "<target><architecture>i386:x86-64</architecture><osabi>GNU/Linux</osabi></target>";
    else if (request.text == "auxv")
      object_ = ProcessImage(*selected_).auxiliary_vector;
    else if (request.text == "threads")
      object_ = list_threads();
    else if (request.text == "libraries-svr4")
      object_ = list_libraries();
    else if (request.text != "siginfo")
      return "";
  }
  // gdb may begin to read this object at any offset.
  if (request.text == "siginfo") object_ = as_text(packed(selected_->tracee.signal()));
  const size_t begin = std::min<uint64_t>(request.address, object_.size());
  const std::string part = object_.substr(begin, std::min<uint64_t>(request.length, kMaxPacketBytes / 4));
  return (begin + part.size() < object_.size() ? "m" : "l") + part;
}

std::string Stub::list_threads() {
  std::string list = "<threads>";
  for (Thread& thread : kernel_.threads())
    if (thread.process == process_ && !thread.tracee.ended())
      list += fmt::format("<thread id=\"{:x}\" name=\"{}\">{}</thread>", thread.id_in_guest,
                          in_xml(name_of_task(thread.tracee.id())), in_xml(describe_activity(kernel_, thread)));
  return list + "</threads>";
}

// gdb opens the files next, so they are saved here.
std::string Stub::list_libraries() {
  const ProgramFiles files(kernel_, *selected_);
  if (const Result<void> saved = files.save(session_.folder, true); !saved) session_.say(saved.error().message);
  const ProcessImage image(*selected_);
  std::string list = fmt::format("<library-list-svr4 version=\"1.0\" main-lm=\"{:#x}\">", image.first_link_map());
  for (const ProcessImage::Library& one : image.libraries()) {
    const std::filesystem::path path =
        kernel_.command.container ? std::filesystem::path(one.path) : session_.folder / files.path_of(one.path, true);
    list += fmt::format("<library name=\"{}\" lm=\"{:#x}\" l_addr=\"{:#x}\" l_ld=\"{:#x}\" lmid=\"0x0\"/>",
                        in_xml(path.string()), one.link_map, one.bias, one.dynamic_section);
  }
  return list + "</library-list-svr4>";
}

std::string Stub::obey_monitor(std::string_view command) {
  if (command == "stalls on" || command == "stalls off") {
    stops_at_stalls = command == "stalls on";
    return kOk;
  }
  if (World& world = kernel_.machine.world(); command == "time")
    return to_hex(fmt::format("{}, event {}\n", format_seconds(world.now()), world.trace().event_count()));
  return to_hex(
      "monitor stalls on    stops wherever a thread of this process is stalled\n"
      "monitor stalls off   does not\n"
      "monitor time         the virtual time, and the number of the event\n");
}

}  // namespace mneme::sim::guest::gdb
