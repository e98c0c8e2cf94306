// Uses the disk in the way that its argument names, for disks.py.
#include "../show.h"
// After show.h, which defines _GNU_SOURCE.
#include <netinet/in.h>
#include <sys/mman.h>
#include <sys/sendfile.h>
#include <sys/stat.h>
#include <sys/uio.h>

enum { kPage = 4096, kTwoPages = 2 * kPage, kSize = 100 * kPage, kTooMuch = 2 * kSize };

// The file has "old" in its first two pages. Writes "new" to both, and syncs at most the second.
static void sync_second_page(int fd, const char* how) {
  if (strcmp(how, "msync") == 0 || strcmp(how, "mmap") == 0) {
    char* mapped = mmap(NULL, kTwoPages, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    const char bytes[] = {'n', 'e', 'w'};
    memcpy(mapped, bytes, sizeof bytes);
    memcpy(mapped + kPage, bytes, sizeof bytes);
    if (strcmp(how, "msync") == 0) msync(mapped + kPage, 1, MS_SYNC);
    return;
  }
  pwrite(fd, "new", 3, 0);
  if (strcmp(how, "O_DSYNC") == 0)
    pwrite(open("f", O_WRONLY | O_DSYNC), "new", 3, kPage);
  else
    pwritev2(fd, &(struct iovec){"new", 3}, 1, kPage, RWF_DSYNC);
}

static long bytes_sent_over_tcp(int fd) {
  const struct sockaddr_in address = {AF_INET, htons(7000), {htonl(INADDR_LOOPBACK)}};
  const int listener = socket(AF_INET, SOCK_STREAM, 0);
  if (bind(listener, &address, sizeof address) != 0 || listen(listener, 1) != 0) return -1;
  if (fork() == 0) _exit(sendfile(accept(listener, NULL, NULL), fd, NULL, kTooMuch) < 0);
  const int client = socket(AF_INET, SOCK_STREAM, 0);
  static char received[kTooMuch];
  return connect(client, &address, sizeof address) == 0 ? recv(client, received, sizeof received, MSG_WAITALL) : -1;
}

// Prints each answer that differs from that of ext4. The generator lacks these, because they depend on the file system.
#define EXPECT(condition) (void)((condition) || puts(#condition))
static void check_answers(int fd) {
  static _Alignas(kPage) char page[kPage];
  struct stat status;
  EXPECT(fallocate(fd, FALLOC_FL_KEEP_SIZE, 0, kSize) == 0 && fstat(fd, &status) == 0);
  EXPECT(status.st_blocks == kSize / 512 && status.st_size < kSize);
  EXPECT(fallocate(fd, FALLOC_FL_ZERO_RANGE, 1, kSize - 1) == 0 && pread(fd, page, 3, 0) == 3);
  EXPECT(strcmp(page, "o") == 0);
  EXPECT(bytes_sent_over_tcp(fd) == kSize);
  const int direct = open("f", O_RDWR | O_DIRECT);
  if (direct < 0) return;  // the host is older than Linux 6.6
  EXPECT(pwrite(direct, page, 512, 512) == 512);
  EXPECT(pwrite(direct, page, 512, 1) < 0 && errno == EINVAL);
  EXPECT(pread(direct, page, 100, 0) < 0 && errno == EINVAL);
}

int main(int count, char** arguments) {
  if (count != 2) return 2;
  const int fd = open("f", O_RDWR | O_CREAT, 0600);
  pwrite(fd, "old", 3, 0);
  pwrite(fd, "old\n", 4, kPage);
  sync();
  if (strcmp(arguments[1], "answers") == 0)
    check_answers(fd);
  else
    sync_second_page(fd, arguments[1]);
}
