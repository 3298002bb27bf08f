// delay-flushes FILE: mounts a file of 2 GiB in memory at FILE, whose fsync takes FLUSH_US microseconds.
// Below a loop device, that is the time of each cache flush. slow-disk.sh builds and runs this program.
#define FUSE_USE_VERSION 31
#include <errno.h>
#include <fuse.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static const off_t size = 2LL << 30;
static char *contents;
static useconds_t flush_us;

static int get_attributes(const char *path, struct stat *attributes, struct fuse_file_info *file) {
  attributes->st_mode = S_IFREG | 0600;
  attributes->st_nlink = 1;
  attributes->st_size = size;
  return 0;
}

static int open_file(const char *path, struct fuse_file_info *file) {
  file->direct_io = 1;
  return 0;
}

static int read_file(const char *path, char *to, size_t count, off_t at, struct fuse_file_info *file) {
  if (at + (off_t)count > size) return 0;
  memcpy(to, contents + at, count);
  return count;
}

static int write_file(const char *path, const char *from, size_t count, off_t at, struct fuse_file_info *file) {
  if (at + (off_t)count > size) return -ENOSPC;
  memcpy(contents + at, from, count);
  return count;
}

static int sync_file(const char *path, int is_data_only, struct fuse_file_info *file) {
  usleep(flush_us);
  return 0;
}

int main(int argc, char **argv) {
  const struct fuse_operations operations = {
      .getattr = get_attributes, .open = open_file, .read = read_file, .write = write_file, .fsync = sync_file};
  const char *delay = getenv("FLUSH_US");
  contents = calloc(size, 1);
  if (delay == NULL || contents == NULL) return 1;
  flush_us = atoi(delay);
  return fuse_main(argc, argv, &operations, NULL);
}
