#include "sim/guest/kernel/system_files.h"

#include <fmt/format.h>
#include <grp.h>
#include <pwd.h>
#include <sys/mman.h>
#include <sys/utsname.h>

#include <algorithm>
#include <fstream>
#include <sstream>

#include "core/base/text.h"
#include "sim/guest/antithesis/interface.h"
#include "sim/guest/kernel/call.h"
#include "sim/guest/kernel/sdk_calls.h"
#include "sim/world/network.h"

namespace mneme::sim::guest {

namespace {

using NamedText = std::pair<std::string_view, std::string_view>;  // the text lacks its last newline

constexpr NamedText kSysTexts[] = {
    {"devices/system/cpu/kernel_max", "63"},
    {"devices/system/node/online", "0"},
    {"devices/system/node/possible", "0"},
    {"devices/system/clocksource/clocksource0/current_clocksource", "tsc"},
    {"devices/system/clocksource/clocksource0/available_clocksource", "tsc"},
    {"kernel/mm/transparent_hugepage/enabled", "always madvise [never]"},
    {"kernel/mm/transparent_hugepage/defrag", "always defer defer+madvise madvise [never]"},
    {"block/vda/queue/logical_block_size", "512"},
    {"block/vda/queue/physical_block_size", "512"},
    {"block/vda/queue/rotational", "0"},
    {"class/net/lo/address", "00:00:00:00:00:00"},
    {"class/net/lo/ifindex", "1"},
    {"class/net/lo/mtu", "65536"},
    {"class/net/lo/operstate", "unknown"},
    {"class/net/eth0/ifindex", "2"},
    {"class/net/eth0/mtu", "1500"},
    {"class/net/eth0/operstate", "up"},
};

constexpr std::string_view kMountTable =
    "/dev/root / ext4 ro 0 0\nproc /proc proc rw 0 0\nsysfs /sys sysfs ro 0 0\n/dev/vda /data ext4 rw 0 0\n"
    "tmpfs /tmp tmpfs rw 0 0\ntmpfs /dev/shm tmpfs rw 0 0\n/dev/vda /var ext4 rw 0 0\ntmpfs /run tmpfs rw 0 0";

constexpr NamedText kProcTexts[] = {
    {"loadavg", "0.00 0.00 0.00 1/1 2"},
    {"vmstat", "pgpgin 0\npgpgout 0\npswpin 0\npswpout 0\npgfault 0\npgmajfault 0"},
    {"diskstats", " 254       0 vda 0 0 0 0 0 0 0 0 0 0 0"},
    {"swaps", "Filename\tType\tSize\tUsed\tPriority"},
    {"filesystems", "nodev\tsysfs\nnodev\ttmpfs\nnodev\tproc\n\text4"},
    {"mounts", kMountTable},
    {"cmdline", "ro"},
    {"net/dev",
     "Inter-|   Receive |  Transmit\n face |bytes packets errs drop fifo frame compressed multicast"
     "|bytes packets errs drop fifo colls carrier compressed\n"
     "    lo: 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0\n  eth0: 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0"},
    {"sys/fs/file-max", "1048576"},
    {"sys/fs/file-nr", "1024\t0\t1048576"},
    {"sys/fs/nr_open", "1048576"},
    {"sys/kernel/ostype", "Linux"},
    {"sys/kernel/pid_max", "4194304"},
    {"sys/kernel/threads-max", "63000"},
    {"sys/kernel/random/entropy_avail", "256"},
    {"sys/net/core/somaxconn", "4096"},
    {"sys/net/ipv4/ip_local_port_range", "32768\t60999"},
    {"sys/vm/max_map_count", "1048576"},
    {"sys/vm/overcommit_memory", "1"},
    {"sys/vm/swappiness", "0"},
    {"sys/vm/zone_reclaim_mode", "0"},
};

// These tables are for the folder of a process or thread.
constexpr std::string_view kRealTaskFiles[] = {"",        "exe",     "cwd",  "root",   "fd",           "task",
                                               "cmdline", "environ", "comm", "limits", "oom_score_adj"};
constexpr NamedText kTaskTexts[] = {
    {"statm", "25000 2500 500 100 0 5000 0"},
    {"io", "rchar: 0\nwchar: 0\nsyscr: 0\nsyscw: 0\nread_bytes: 0\nwrite_bytes: 0\ncancelled_write_bytes: 0"},
    {"cgroup", "0::/"},
    {"mounts", kMountTable},
    {"mountinfo",
     "1 1 240:1 / / ro - ext4 /dev/root ro\n2 1 240:0 / /proc rw - proc proc rw\n"
     "3 1 240:7 / /sys ro - sysfs sysfs ro\n4 1 240:2 / /data rw - ext4 /dev/vda rw\n"
     "5 1 240:3 / /tmp rw - tmpfs tmpfs rw\n6 1 240:4 / /dev/shm rw - tmpfs tmpfs rw\n"
     "7 1 240:2 / /var rw - ext4 /dev/vda rw\n8 1 240:5 / /run rw - tmpfs tmpfs rw"},
};
constexpr NamedText kContainerTexts[] = {
    {"mounts", "/dev/vda / ext4 rw 0 0\nproc /proc proc rw 0 0\nsysfs /sys sysfs ro 0 0\ntmpfs /dev/shm tmpfs rw 0 0"},
    {"mountinfo",
     "1 1 240:1 / / rw - ext4 /dev/vda rw\n2 1 240:0 / /proc rw - proc proc rw\n"
     "3 1 240:5 / /sys ro - sysfs sysfs ro\n4 1 240:4 / /dev/shm rw - tmpfs tmpfs rw"},
};

// These return an empty text if there is no such file.

std::string text_among(std::span<const NamedText> texts, std::string_view name) {
  const auto found = std::ranges::find(texts, name, &NamedText::first);
  return found == texts.end() ? "" : fmt::format("{}\n", found->second);
}

std::string uuid_of(uint64_t seed) {
  const uint64_t high = mix(seed), low = mix(high);
  return fmt::format("{:08x}-{:04x}-4{:03x}-8{:03x}-{:012x}\n", high >> 32, high >> 16 & 0xffff, high & 0xfff,
                     low & 0xfff, low >> 16);
}

std::string list_of_processors(uint32_t count) { return count == 1 ? "0" : fmt::format("0-{}", count - 1); }
std::string mask_of_processors(uint32_t count) { return fmt::format("{:x}", (uint64_t{1} << count) - 1); }

// Each processor is a core of its own, and all are in one package.
void add_processors(std::map<std::string, std::string>& files, uint32_t count) {
  const std::string all = list_of_processors(count);
  const auto add = [&](const std::string& name, const auto& text) {
    files["sys/devices/system/" + name] = fmt::format("{}\n", text);
  };
  for (const char* name : {"cpu/online", "cpu/possible", "cpu/present", "node/node0/cpulist"}) add(name, all);
  add("node/node0/cpumap", mask_of_processors(count));
  for (uint32_t n = 0; n < count; ++n) {
    const std::string own = std::to_string(n), mask = fmt::format("{:x}", uint64_t{1} << n);
    const NamedText texts[] = {{"topology/core_id", own},
                               {"topology/physical_package_id", "0"},
                               {"topology/core_siblings_list", all},
                               {"topology/thread_siblings_list", own},
                               {"topology/thread_siblings", mask},
                               {"cache/index0/level", "1"},
                               {"cache/index0/type", "Data"},
                               {"cache/index0/size", "32K"},
                               {"cache/index0/coherency_line_size", "64"},
                               {"cache/index0/shared_cpu_list", own},
                               {"cache/index0/shared_cpu_map", mask}};
    for (const auto& [name, text] : texts) add(fmt::format("cpu/cpu{}/{}", n, name), text);
  }
}

std::string text_about_processors(uint32_t count, std::string_view name) {
  std::string info, times;
  for (uint32_t n = 0; n < count; ++n) {
    info += fmt::format(
        "processor\t: {0}\nvendor_id\t: Mneme\nmodel name\t: simulated processor\ncpu MHz\t\t: 2000.000\n"
        "cache size\t: 1024 KB\nphysical id\t: 0\nsiblings\t: {1}\ncore id\t\t: {0}\ncpu cores\t: {1}\n"
        "flags\t\t: fpu tsc cx8 cmov mmx fxsr sse sse2 lm constant_tsc\nbogomips\t: 4000.00\n\n",
        n, count);
    times += fmt::format("cpu{} 0 0 0 0 0 0 0 0 0 0\n", n);
  }
  if (name == "cpuinfo") return info;
  return "cpu  0 0 0 0 0 0 0 0 0 0\n" + times +
         "intr 0\nctxt 0\nbtime 1700000000\nprocesses 2\nprocs_running 1\nprocs_blocked 0\n";
}

std::string text_about_machine(Kernel& kernel, std::string_view name) {
  const Machine& machine = kernel.machine;
  if (name == "cpuinfo" || name == "stat") return text_about_processors(kernel.command.processors, name);
  if (name == "meminfo")
    return fmt::format(
        "MemTotal:        {0} kB\nMemFree:         {1} kB\nMemAvailable:    {1} kB\nBuffers: 0 kB\nCached: 0 kB\n"
        "Active: 0 kB\nInactive: 0 kB\nSwapTotal: 0 kB\nSwapFree: 0 kB\nDirty: 0 kB\nShmem: 0 kB\nSlab: 0 kB\n"
        "HugePages_Total: 0\nHugePages_Free: 0\nHugepagesize: 2048 kB\n",
        kMemoryBytes / 1024, kMemoryBytes / 2048);
  if (name == "uptime") {
    const int64_t hundredths = kernel.clocks.now(ClockKind::kMonotonic) / 10ms;
    return fmt::format("{0}.{1:02} {0}.{1:02}\n", hundredths / 100, hundredths % 100);
  }
  if (name == "net/if_inet6")
    return fmt::format("{:032x} 01 80 10 80       lo\nfd{:030x} 02 40 00 80     eth0\n", 1, machine.actor());
  if (name == "sys/kernel/hostname") return host_name_of(machine, kernel.command) + "\n";
  if (name == "mounts" && (kernel.command.container || kernel.command.workplace))
    return text_among(kContainerTexts, name);
  if (name == "sys/kernel/random/uuid") return uuid_of(xxh3(kernel.random_bytes(8)));
  if (name == "sys/kernel/random/boot_id") return uuid_of(fold(mix(machine.actor()), machine.boots()));
  if (utsname host{}; (name == "version" || name == "sys/kernel/osrelease") && ::uname(&host) == 0)
    return fmt::format("{}{}\n", name == "version" ? "Linux version " : "", &host.release[0]);
  return text_among(kProcTexts, name);
}

// The real lines, without the numbers of devices and files.
std::string mappings_of(const Thread& thread) {
  constexpr int kKeptColumns = 3;
  std::string text;
  std::ifstream maps(fmt::format("/proc/{}/maps", thread.tracee.id()));
  for (std::string line; std::getline(maps, line);) {
    size_t device = 0;
    for (int column = 0; column < kKeptColumns; ++column) device = line.find(' ', device) + 1;
    const std::string name = line.substr(std::min(line.find_first_of("/["), line.size()));
    const std::string numbers = name.starts_with('/') ? fmt::format("fe:00 {} ", 1 + (xxh3(name) >> 40)) : "00:00 0 ";
    text += fmt::format("{:{}}{}\n", line.substr(0, device) + numbers, name.empty() ? 1 : 73, name);
  }
  return text;
}

std::string text_about_task(Kernel& kernel, const Thread& thread, std::string_view name) {
  if (name == "maps") return mappings_of(thread);
  const Process& process = *thread.process;
  const std::shared_ptr<Process> parent = process.parent.lock();
  const pid_t parent_id = parent ? parent->id_in_guest : process.is_child || !kernel.command.is_process_one() ? 1 : 0;
  if (name == "stat")
    return fmt::format(
        "{} ({}) S {} 1 1 0 -1 4194560 0 0 0 0 0 0 0 0 20 0 {} 0 100 102400000 2500 18446744073709551615"
        " 0 0 0 0 0 0 0 0 0 0 0 0 17 0 0 0 0 0 0 0 0 0 0 0 0 0 0\n",
        thread.id_in_guest, process.program, parent_id, kernel.threads_of(process));
  if (name.starts_with("mount") && (kernel.command.container || kernel.command.workplace))
    return text_among(kContainerTexts, name);
  if (name != "status") return text_among(kTaskTexts, name);
  const std::string real = status_of_task(thread.tracee.id());
  std::string text = fmt::format(
      "Name:\t{0}\nState:\tS (sleeping)\nTgid:\t{1}\nPid:\t{2}\nPPid:\t{3}\nTracerPid:\t0\nUid:\t{4}\t{4}\t{4}\t{4}\n"
      "Gid:\t{5}\t{5}\t{5}\t{5}\nVmPeak:\t100000 kB\nVmSize:\t100000 kB\nVmHWM:\t10000 kB\nVmRSS:\t10000 kB\n"
      "VmSwap:\t0 kB\n",
      field_of_status(real, "Name"), process.id_in_guest, thread.id_in_guest, parent_id,
      kernel.command.container ? process.user.effective : user_in_guest(kernel.command, ::geteuid()),
      kernel.command.container ? process.group.effective : group_in_guest(kernel.command, ::getegid()));
  for (const char* field : {"Threads", "SigPnd", "ShdPnd", "SigBlk", "SigIgn", "SigCgt", "CapPrm", "CapEff"})
    text += fmt::format("{}:\t{}\n", field, field_of_status(real, field));
  const uint32_t processors = kernel.command.processors;
  return text +
         fmt::format("Cpus_allowed:\t{}\nCpus_allowed_list:\t{}\n", mask_of_processors(processors),
                     list_of_processors(processors)) +
         "Mems_allowed:\t00000001\nMems_allowed_list:\t0\n"
         "voluntary_ctxt_switches:\t0\nnonvoluntary_ctxt_switches:\t0\n";
}

// Adds the host's names for its loopback addresses. Also adds the user and group, which may be known only to a
// directory service that no guest can reach.
void add_names_of_host(std::map<std::string, std::string>& files) {
  const auto text_of = [](const char* path) { return HostFd(::open(path, O_RDONLY)).content(); };
  std::istringstream hosts(text_of("/etc/hosts"));
  for (std::string line; std::getline(hosts, line);)
    if (line.starts_with("127.") || line.starts_with("::1")) files["etc/hosts"] += line + '\n';
  const std::string users = text_of("/etc/passwd"), groups = text_of("/etc/group");
  if (const passwd* user = users.contains(fmt::format(":x:{}:", ::geteuid())) ? nullptr : ::getpwuid(::geteuid()))
    files["etc/passwd"] = fmt::format("{}:x:{}:{}::{}:{}\n{}", user->pw_name, user->pw_uid, user->pw_gid, user->pw_dir,
                                      user->pw_shell, users);
  if (const group* own = groups.contains(fmt::format(":x:{}:", ::getegid())) ? nullptr : ::getgrgid(::getegid()))
    files["etc/group"] = fmt::format("{}:x:{}:\n{}", own->gr_name, own->gr_gid, groups);
}

// Removes the first part of the path, and returns it.
std::string take_folder(std::string_view& path) {
  std::string first(path.substr(0, path.find('/')));
  path.remove_prefix(std::min(first.size() + 1, path.size()));
  return first;
}

// Returns nullopt if the real file will do.
std::optional<std::string> text_in_proc(Call& c, std::string_view name) {
  if (name.empty()) return {};
  std::string_view rest = name;
  std::string task = take_folder(rest);
  if (task != "self" && task != "thread-self" && !is_digit(name[0])) return text_about_machine(c.kernel, name);
  if (rest.starts_with("task/")) {
    take_folder(rest);
    task = take_folder(rest);
  }
  if (task == "1" && !c.kernel.command.is_process_one()) {  // This process 1 is a copy of the simulator.
    if (rest == "comm") return "init\n";
    if (rest == "cmdline" || rest == "environ") return std::string(rest == "cmdline" ? "/sbin/init" : "HOME=/") + '\0';
  }
  if (std::ranges::count(kRealTaskFiles, rest) > 0 || rest.starts_with("fd/")) return {};
  if (rest.starts_with("net/")) return text_about_machine(c.kernel, rest);
  const Thread* thread =
      task == "thread-self" ? &c.thread
      : task == "self"      ? c.kernel.find_thread(c.thread.process->id)
                            : c.kernel.find_thread_in_guest(static_cast<pid_t>(std::strtol(task.c_str(), nullptr, 10)));
  return thread ? text_about_task(c.kernel, *thread, rest) : text_among(kTaskTexts, rest);
}

}  // namespace

const std::string& host_name_of(const Machine& machine, const Command& command) {
  return command.container && !command.container->host_name.empty() ? command.container->host_name : machine.name();
}

std::map<std::string, std::string> system_files(Machine& machine, const Command& command) {
  std::map<std::string, std::string> files = {
      {"etc/hosts", "127.0.0.1 localhost\n::1 ip6-localhost\n"},
      {"etc/hostname", host_name_of(machine, command) + "\n"},
      {"etc/machine-id", fmt::format("{:032x}\n", mix(machine.actor()))},
      {"etc/resolv.conf", "lookup file\n"},  // gRPC would wait 3 s for a name server
      {&kVdsoPath[1], std::string(vdso_image()) + std::string(kVdsoPage, '\0')},
      {&kOwnSdkLibrary[1], std::string(sdk_library())},
      {&kSdkLibrary[1], std::string(sdk_library())},
      {"sys/class/net/eth0/address", fmt::format("02:00:0a:00:00:{:02x}\n", machine.actor())}};
  if (command.acknowledged) files[&kAcknowledgedFile[1]] = *command.acknowledged;
  if (command.workplace)
    add_names_of_host(files);
  else if (!command.container)
    files.insert({{"etc/passwd", "guest:x:1000:1000::/data:/bin/sh\n"},
                  {"etc/group", "guest:x:1000:\n"},
                  {"run/seeded_random.so", std::string(seeded_random_library())}});
  if (command.container) files["etc/hosts"] += command.container->extra_hosts;
  const ip::Layout& layout = machine.world().network().layout;
  for (uint32_t n = 1; n <= machine.world().machine_count(); ++n) {
    if (!layout.connects(n, machine.actor())) continue;
    std::string names = machine.world().machine(n).name();
    for (auto [alias, end] = command.aliases.equal_range(n); alias != end; ++alias) names += " " + alias->second;
    files["etc/hosts"] += fmt::format("{} {}\n", layout.address_for(n, machine.actor()).text(), names);
  }
  for (const auto& [name, text] : kSysTexts) files[fmt::format("sys/{}", name)] = fmt::format("{}\n", text);
  add_processors(files, command.processors);
  return files;
}

std::optional<int64_t> examine_made_up_file(Call& call, size_t at) {
  constexpr std::string_view kFolder = "/proc/";
  const std::string path = call.text(call[at]);
  if (is_sdk_library(path)) return execute_on_sdk_library(call, at);
  if (!path.starts_with(kFolder) || text_in_proc(call, path.substr(kFolder.size())).value_or("").empty()) return {};
  const OnStack alike(call.thread.tracee, std::to_array("/proc/self/cmdline"));
  call.arguments[at] = alike.address();
  return call.execute();
}

int64_t open_proc(Call& call, const std::string& name, uint64_t address, int flags) {
  const std::optional<std::string> text = text_in_proc(call, name);
  if (!text) return kNative;
  if (text->empty()) return -ENOENT;
  if ((flags & O_ACCMODE) != O_RDONLY) return -EACCES;
  const int64_t fd = call.thread.tracee.execute(SYS_memfd_create, {address, flags & O_CLOEXEC ? MFD_CLOEXEC : 0u});
  return fd < 0 || ::pwrite(call.fd(fd).get(), text->data(), text->size(), 0) > 0 ? fd : -ENOMEM;
}

}  // namespace mneme::sim::guest
