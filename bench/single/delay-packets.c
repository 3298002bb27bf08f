// delay-packets DEVICE MICROSECONDS: writes each packet of a TUN device back to it after that delay.
// It stands in for netem, which many kernels lack. The timers of Node.js are too coarse for it.
#define _GNU_SOURCE
#include <fcntl.h>
#include <linux/if.h>
#include <linux/if_tun.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <time.h>
#include <unistd.h>

enum { packetsMax = 2048, packetBytesMax = 16400 };

static struct packet {
  long dueNs;
  long length;
  char bytes[packetBytesMax];
} queue[packetsMax];

static long nowNs(void) {
  struct timespec now;
  clock_gettime(CLOCK_MONOTONIC, &now);
  return now.tv_sec * 1000000000L + now.tv_nsec;
}

int main(int argc, char **argv) {
  if (argc != 3) return 2;
  struct ifreq request = {.ifr_flags = IFF_TUN | IFF_NO_PI};
  strncpy(request.ifr_name, argv[1], IFNAMSIZ - 1);
  long delayNs = 1000 * atol(argv[2]), head = 0, tail = 0;
  int device = open("/dev/net/tun", O_RDWR | O_NONBLOCK);
  if (ioctl(device, TUNSETIFF, &request) != 0) return perror("cannot open the TUN device"), 1;
  prctl(PR_SET_TIMERSLACK, 1);
  for (;;) {
    for (; tail - head < packetsMax; tail++) {
      struct packet *packet = &queue[tail % packetsMax];
      packet->length = read(device, packet->bytes, packetBytesMax);
      if (packet->length <= 0) break;
      packet->dueNs = nowNs() + delayNs;
    }
    // TCP retransmits a packet whose write fails.
    for (; head < tail && queue[head % packetsMax].dueNs <= nowNs(); head++)
      (void)!write(device, queue[head % packetsMax].bytes, queue[head % packetsMax].length);
    long waitNs = queue[head % packetsMax].dueNs - nowNs();
    struct timespec timeout = {0, waitNs > 0 ? waitNs : 0};
    ppoll(&(struct pollfd){.fd = device, .events = POLLIN}, 1, head < tail ? &timeout : NULL, NULL);
  }
}
