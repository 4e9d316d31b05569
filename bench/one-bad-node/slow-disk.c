// Preloaded into a node. A sync takes as many milliseconds as the file in SLOW_DISK_FILE says, and no time without it.
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

static int delay_ms(void) {
  int ms = 0;
  FILE *file = fopen(getenv("SLOW_DISK_FILE"), "r");
  if (!file) return 0;
  if (fscanf(file, "%d", &ms) != 1) ms = 0;
  fclose(file);
  return ms;
}

int fsync(int fd) {
  for (int waited_ms = 0; waited_ms < delay_ms(); waited_ms += 10) usleep(10000);
  return 0;
}

int fdatasync(int fd) {
  return fsync(fd);
}
