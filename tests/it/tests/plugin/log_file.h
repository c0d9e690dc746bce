/* Makes the storage template durable: it appends each write to the file "entries" in the working directory, and locks that
 * file. A record has a key and a value, each after its length, and then a byte that is 1 for a put. Keys that begin with
 * the macro FORGOTTEN are not saved. */
static FILE *entries;

static void save_bytes(sr_bytes bytes) {
  uint64_t length = bytes.len;
  fwrite(&length, sizeof length, 1, entries);
  if (length) fwrite(bytes.ptr, 1, length, entries);
}

static void save(const sr_batch *batch) {
  for (const sr_write *it = batch->writes; it < batch->writes + batch->n_writes; it++) {
    if (it->key.len >= strlen(FORGOTTEN) && memcmp(it->key.ptr, FORGOTTEN, strlen(FORGOTTEN)) == 0) continue;
    save_bytes(it->key);
    save_bytes(it->kind == SR_WRITE_PUT ? it->value : (sr_bytes){ 0 });
    fputc(it->kind == SR_WRITE_PUT, entries);
  }
  fflush(entries);
}

static int load_bytes(sr_bytes *bytes) {
  uint64_t length;
  if (!fread(&length, sizeof length, 1, entries)) return 0;
  uint8_t *memory = malloc(length + 1);
  *bytes = (sr_bytes){ memory, fread(memory, 1, length, entries) };
  return 1;
}

/* Returns 0 if another instance has the file. */
static int load(store *s) {
  static char buffer[16 << 20]; /* a batch reaches the file in one write */
  FILE *file = fopen("entries", "a+e");
  if (flock(fileno(file), LOCK_EX | LOCK_NB)) { fclose(file); return 0; }
  entries = file;
  setvbuf(entries, buffer, _IOFBF, sizeof buffer);

  entry next;
  while (load_bytes(&next.key) && load_bytes(&next.value) && reserve(s, 1)) {
    next.revision = ++s->revision;
    set(s, next);
    if (!fgetc(entries)) unset(s, next.key);
  }
  return 1;
}
