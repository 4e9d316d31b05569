// The delays of zones.mjs, which defines HOP_MS, SYNC_MS and SWITCH_FILE. As a program, this returns each packet of the TUN device
// "zones" after HOP_MS. As a preloaded library, it replaces fdatasync, which takes SYNC_MS while SWITCH_FILE exists.
#define _GNU_SOURCE
#include <fcntl.h>
#include <net/if.h>
#include <linux/if_tun.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <time.h>
#include <unistd.h>

__attribute__((constructor)) static void use_exact_timers(void) {
  prctl(PR_SET_TIMERSLACK, 1);
}

static double now_ms(void) {
  struct timespec time;
  clock_gettime(CLOCK_MONOTONIC, &time);
  return time.tv_sec * 1e3 + time.tv_nsec / 1e6;
}

static struct timespec duration(double ms) {
  long ns = ms > 0 ? ms * 1e6 : 0;
  return (struct timespec){ns / 1000000000, ns % 1000000000};
}

int fdatasync(int fd) {
  struct timespec left = duration(SYNC_MS);
  if (access(SWITCH_FILE, F_OK) == 0)
    while (nanosleep(&left, &left) != 0) continue;
  return 0;
}

int main(void) {
  // A ring, whose indexes wrap at 16 bits.
  static struct { double due_ms; int size; void *bytes; } queue[65536];
  unsigned short first = 0, end = 0;
  static unsigned char packet[65536];
  struct ifreq device = {.ifr_name = "zones", .ifr_flags = IFF_TUN | IFF_NO_PI};
  struct pollfd tun = {open("/dev/net/tun", O_RDWR | O_NONBLOCK), POLLIN};
  if (tun.fd < 0 || ioctl(tun.fd, TUNSETIFF, &device) != 0) {
    perror("cannot create a device with /dev/net/tun");
    return 1;
  }
  for (;;) {
    struct timespec wait = duration(queue[first].due_ms - now_ms());
    ppoll(&tun, 1, first == end ? NULL : &wait, NULL);
    for (int size; tun.revents && (size = read(tun.fd, packet, sizeof packet)) > 0; end++) {
      queue[end].due_ms = now_ms() + HOP_MS;
      queue[end].size = size;
      queue[end].bytes = memcpy(malloc(size), packet, size);
    }
    for (; first != end && queue[first].due_ms <= now_ms(); first++) {
      if (write(tun.fd, queue[first].bytes, queue[first].size) < 0) perror("a packet is lost");
      free(queue[first].bytes);
    }
  }
}
