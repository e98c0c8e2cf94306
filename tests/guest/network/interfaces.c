// Prints the addresses that getifaddrs() lists, and those that the requests of netdevice(7) give.
#include <ifaddrs.h>
#include <net/if.h>
#include <netdb.h>
#include <stdio.h>
#include <sys/ioctl.h>

static void print_host(const struct sockaddr* address, char end) {
  char host[NI_MAXHOST] = "";
  getnameinfo(address, sizeof(struct sockaddr_in6), host, sizeof host, NULL, 0, NI_NUMERICHOST);
  printf("%s%c", host, end);
}

int main(void) {
  struct ifaddrs* all = NULL;
  getifaddrs(&all);
  for (const struct ifaddrs* one = all; one; one = one->ifa_next) {
    if (one->ifa_addr->sa_family == AF_PACKET || !(one->ifa_flags & IFF_RUNNING)) continue;
    printf("%u %s ", if_nametoindex(one->ifa_name), one->ifa_name);
    print_host(one->ifa_addr, '/');
    print_host(one->ifa_netmask, '\n');
  }
  struct ifreq interfaces[5];
  struct ifconf list = {sizeof interfaces, {.ifcu_req = interfaces}};
  if (ioctl(socket(AF_INET, SOCK_DGRAM, 0), SIOCGIFCONF, &list) != 0) return 1;
  for (size_t i = 0; i < list.ifc_len / sizeof *interfaces; ++i) print_host(&interfaces[i].ifr_addr, '\n');
}
