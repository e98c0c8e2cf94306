// Random numbers, the cycle counter, addresses and /proc. Lines that begin with '~' differ between native runs, but not
// between two runs of one seed.
#include "show.h"
// After show.h, which defines _GNU_SOURCE.
#include <sys/auxv.h>
#include <sys/mman.h>
#include <sys/random.h>
#include <sys/stat.h>

int main(void) {
  long first = 0, second = 0;
  SHOW(getrandom(&first, sizeof first, 0));
  SHOW(read(open("/dev/urandom", O_RDONLY), &second, sizeof second));
  SHOW(first != second);
  dprintf(1, "~ %lx %lx %lx\n", first, second, *(long*)getauxval(AT_RANDOM));
  dprintf(1, "~ %llu %p %p %d\n", __builtin_ia32_rdtsc(), (void*)&first, malloc(1), getpid());
  unsigned char resident = 0;
  SHOW(mincore((void*)((long)&first & -4096), 1, &resident) + (resident & 1));
  SHOW(mincore(NULL, 1, &resident));
  SHOW(pkey_alloc(0, 0) >= 0 || errno == ENOSPC || errno == EINVAL);
  SHOW(
      system("cd /proc; read pid rest <self/stat; [ $pid = $$ ] && [ -r /proc/meminfo -a -f /proc/uptime ] && "
             "cat /sys/devices/system/cpu/online uptime version mounts sys/kernel/random/uuid self/maps "
             "$$/task/$$/status self/mountinfo >/dev/null && sed 's/^/~ /' uptime self/maps self/status"));
  SHOW(
      system("grep -c MemTotal /proc/meminfo; touch new; { date +%N; nproc; cat /proc/self/stat;"
             "echo | stat -L -c '%d %i %x %y %z' new /tmp /etc/hosts /proc/self /dev/stdin; } | sed 's/^/~ /'"));
}
