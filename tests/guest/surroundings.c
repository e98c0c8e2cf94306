// Random numbers, the cycle counter, addresses and /proc. Lines that begin with '~' differ between native runs, but not
// between two runs of one seed.
#include "show.h"
// After show.h, which defines _GNU_SOURCE.
#include <sys/auxv.h>
#include <sys/random.h>
#include <sys/stat.h>

int main(void) {
  long first = 0, second = 0;
  SHOW(getrandom(&first, sizeof first, 0));
  SHOW(read(open("/dev/urandom", O_RDONLY), &second, sizeof second));
  SHOW(first != second);
  dprintf(1, "~ %lx %lx %lx\n", first, second, *(long*)getauxval(AT_RANDOM));
  dprintf(1, "~ %llu %p %p %d\n", __builtin_ia32_rdtsc(), (void*)&first, malloc(1), getpid());
  SHOW(
      system("grep -c MemTotal /proc/meminfo; touch new; { date +%N; nproc; cat /proc/self/stat;"
             "echo | stat -L -c '%d %i %x %y %z' new /tmp /etc/hosts /proc/self /dev/stdin; } | sed 's/^/~ /'"));
}
