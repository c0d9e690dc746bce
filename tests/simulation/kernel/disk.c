// Real files that behave as on a disk: a sync takes time, and a power cut loses some of what was not synced.

#include "kernel.h"

#include <dirent.h>
#include <fcntl.h>
#include <sys/stat.h>

#define DESCRIPTORS_MAX 4096
// Size of the units that a disk writes completely or not at all.
#define SECTOR 512

// A write or the creation of a file, which no sync has made durable.
struct change {
  struct change *earlier;
  int machine;
  // The file whose sync makes the change durable. For a creation, this is its directory.
  ino_t inode;
  int64_t time;
  // The present name of the file.
  char *path;
  bool is_creation;
  off_t offset;
  size_t length;
  uint8_t before[];
};

static struct change *latest;
static struct {
  int machine;
  char *path;
} files[DESCRIPTORS_MAX];

static bool is_tracked(int descriptor) {
  return descriptor >= 0 && descriptor < DESCRIPTORS_MAX && files[descriptor].path;
}

static ino_t inode_of(int descriptor) {
  struct stat status;
  return fstat(descriptor, &status) ? 0 : status.st_ino;
}

static char *directory_of(const char *path) {
  const char *slash = strrchr(path, '/');
  return slash ? strndup(path, slash - path) : strdup(".");
}

static struct change *add_change(int descriptor, size_t length) {
  struct change *change = calloc(1, sizeof *change + length);
  if (!change) fail("out of memory");

  change->earlier = latest;
  change->machine = files[descriptor].machine;
  change->time = now;
  change->path = strdup(files[descriptor].path);
  change->length = length;
  return latest = change;
}

static void drop_change(struct change **link) {
  struct change *change = *link;
  *link = change->earlier;
  free(change->path);
  free(change);
}

static void forget_changes(const char *path) {
  for (struct change **link = &latest; *link;) {
    if (!strcmp((*link)->path, path)) drop_change(link);
    else link = &(*link)->earlier;
  }
}

void track_file(int descriptor, const char *path, bool is_new) {
  if (descriptor >= DESCRIPTORS_MAX) fail("too many open files");
  files[descriptor].machine = own_machine;
  files[descriptor].path = strdup(path);
  if (!is_new) return;

  // A file of this name may have been deleted with its directory.
  forget_changes(path);

  char *directory = directory_of(path);
  struct stat status;
  if (!stat(directory, &status)) {
    struct change *creation = add_change(descriptor, 0);
    creation->is_creation = true;
    creation->inode = status.st_ino;
  }
  free(directory);
}

static bool is_zero(const uint8_t *data, size_t length) {
  return !length || (!data[0] && !memcmp(data, data + 1, length - 1));
}

void remember_write(int descriptor, const void *data, size_t length, off_t offset) {
  struct stat status;
  if (!is_tracked(descriptor) || fstat(descriptor, &status) || !S_ISREG(status.st_mode)) return;
  // A lost write beyond the end leaves zeros too.
  if (offset >= status.st_size && is_zero(data, length)) return;

  struct change *change = add_change(descriptor, length);
  change->inode = status.st_ino;
  change->offset = offset;
  // A file that is open only for writing is new, so it had zeros.
  (void)!pread64(descriptor, change->before, length, offset);
}

ssize_t pwrite64(int descriptor, const void *data, size_t length, off_t offset) {
  remember_write(descriptor, data, length, offset);
  return REAL(pwrite64)(descriptor, data, length, offset);
}

int fsync(int descriptor) {
  if (!is_tracked(descriptor)) return 0;
  int64_t start = now;
  int64_t time = machines[own_machine].sync_time;
  if (--machines[own_machine].syncs_until_hang == 0) wait_for(NULL, NEVER);
  wait_for(NULL, now + time / 2 + (int64_t)(next_random() % (uint64_t)(time + 1)));

  ino_t inode = inode_of(descriptor);
  for (struct change **link = &latest; *link;) {
    if ((*link)->inode == inode && (*link)->time <= start) drop_change(link);
    else link = &(*link)->earlier;
  }
  return 0;
}

int fdatasync(int descriptor) { return fsync(descriptor); }

// Deletions are durable at once.
int unlink(const char *path) {
  forget_changes(path);
  return REAL(unlink)(path);
}

// A file that replaces another one has its name at once. Its content still needs a sync.
int rename(const char *from, const char *to) {
  bool replaces = !access(to, F_OK);
  forget_changes(to);

  for (struct change **link = &latest; *link;) {
    struct change *change = *link;
    if (!strcmp(change->path, from)) {
      if (change->is_creation && replaces) {
        drop_change(link);
        continue;
      }
      free(change->path);
      change->path = strdup(to);
    }
    link = &change->earlier;
  }
  return REAL(rename)(from, to);
}

int close(int descriptor) {
  if (is_tracked(descriptor)) {
    free(files[descriptor].path);
    files[descriptor].path = NULL;
  }
  return REAL(close)(descriptor);
}

// This also releases the file locks of a killed process.
void close_files(int machine) {
  for (int descriptor = 0; descriptor < DESCRIPTORS_MAX; descriptor++) {
    if (is_tracked(descriptor) && files[descriptor].machine == machine) close(descriptor);
  }
}

// Finds the file by its inode, because the crate rustix renames files without the C library.
static int open_changed_file(const struct change *change) {
  char *name = directory_of(change->path);
  DIR *directory = opendir(name);
  free(name);
  if (!directory) return -1;

  int descriptor = -1;
  for (struct dirent *entry; descriptor < 0 && (entry = readdir(directory));) {
    if (entry->d_ino == change->inode) descriptor = openat(dirfd(directory), entry->d_name, O_WRONLY);
  }
  closedir(directory);
  return descriptor;
}

static void undo_write(const struct change *change, uint64_t lost_percent) {
  int descriptor = open_changed_file(change);
  struct stat status;
  if (descriptor < 0 || fstat(descriptor, &status)) return;

  off_t end = change->offset + (off_t)change->length;
  if (end > status.st_size) end = status.st_size;
  for (off_t from = change->offset, to; from < end; from = to) {
    to = (from / SECTOR + 1) * SECTOR;
    if (to > end) to = end;
    if (next_random() % 100 >= lost_percent) continue;
    if (REAL(pwrite64)(descriptor, change->before + (from - change->offset), to - from, from) < 0) {
      fail("cannot undo a write");
    }
  }
  REAL(close)(descriptor);
}

void cut_power(int machine) {
  static const uint64_t LOST_PERCENTS[] = {20, 50, 100};
  uint64_t lost_percent = LOST_PERCENTS[next_random() % 3];

  for (struct change **link = &latest; *link;) {
    struct change *change = *link;
    if (change->machine != machine) {
      link = &change->earlier;
      continue;
    }

    if (!change->is_creation) undo_write(change, lost_percent);
    else if (next_random() % 100 < lost_percent) REAL(unlink)(change->path);
    drop_change(link);
  }
}
