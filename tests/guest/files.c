// Files, directories, mappings and locks.
#include "show.h"
// After show.h, which defines _GNU_SOURCE.
#include <sys/file.h>
#include <sys/mman.h>
#include <sys/stat.h>

int main(void) {
  SHOW(open("dir/a", O_CREAT | O_RDWR, 0600));
  SHOW(mkdir("dir", 0700));
  SHOW(mkdir("dir", 0700));
  const int fd = open("dir/a", O_CREAT | O_EXCL | O_RDWR, 0600),
            appending = open("./dir/../dir/a", O_WRONLY | O_APPEND);
  SHOW(write(fd, "hello world", 11));
  SHOW(pwrite(fd, "W", 1, 6));
  SHOW(write(appending, "!\n", 2));
  SHOW(lseek(fd, 0, SEEK_CUR));
  SHOW(posix_fallocate(fd, 0, 10000));
  SHOW(lseek(fd, 0, SEEK_END));
  SHOW(ftruncate(fd, 13));
  SHOW(fsync(fd));
  char* mapped = mmap(0, 13, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
  mapped[0] = 'H';
  SHOW(msync(mapped, 13, MS_SYNC));
  mapped[1] = 'E';
  SHOW(lseek(fd, 0, SEEK_SET));  // beyond the end, a failed write lengthens the file on some file systems
  SHOW(write(fd, mmap(0, 1, PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0), 1));
  SHOW(rmdir("dir"));
  SHOW(rename("dir", "moved"));

  SHOW(flock(fd, LOCK_EX));
  SHOW(flock(appending, LOCK_EX | LOCK_NB));
  if (fork() == 0) _exit(usleep(10000) || flock(fd, LOCK_UN));
  SHOW(flock(appending, LOCK_EX));
  SHOW(system("echo long text >b; echo short >b; cp b c; mv c moved/d; rm b; ls -1R; cat moved/*"));
}
