/* Runs one workload through the C library. Its usage and output are those of the Go program one folder up. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include <strake.h>

enum { LARGE_BYTES = 4 << 20, LARGE_BATCH = 16, SMALL_BYTES = 4096, SMALL_SECONDS = 2 };

static strake_error error;

static void check(int failed)
{
	if (failed) {
		fprintf(stderr, "%s\n%s\n", error.message, error.hint);
		exit(1);
	}
}

static double now(void)
{
	struct timespec t;
	clock_gettime(CLOCK_MONOTONIC, &t);
	return t.tv_sec + t.tv_nsec / 1e9;
}

static uint64_t run_large(strake_file *file, strake_buffer *buffer, uint64_t size, int writes)
{
	uint64_t moved = 0;
	while (moved + LARGE_BYTES <= size) {
		strake_range ranges[LARGE_BATCH];
		size_t count = 0;
		for (; count < LARGE_BATCH && moved + LARGE_BYTES <= size; count++, moved += LARGE_BYTES)
			ranges[count] = (strake_range){moved, LARGE_BYTES, count * LARGE_BYTES};
		check((writes ? strake_write : strake_read)(file, buffer, ranges, count, NULL, &error));
	}
	if (writes)
		check(strake_flush(file, NULL, &error));
	return moved;
}

static uint64_t run_small(strake_file *file, strake_buffer *buffer, uint64_t size, int writes)
{
	uint64_t moved = 0;
	for (double end = now() + SMALL_SECONDS; now() < end; moved += SMALL_BYTES) {
		strake_range range = {random() % (size / SMALL_BYTES) * SMALL_BYTES, SMALL_BYTES, 0};
		check((writes ? strake_write : strake_read)(file, buffer, &range, 1, NULL, &error));
		if (writes)
			check(strake_flush(file, NULL, &error));
	}
	return moved;
}

int main(int argc, char **argv)
{
	if (argc != 4) {
		fprintf(stderr, "usage: driver WORKLOAD NAME BYTES\n");
		return 2;
	}
	int writes = strstr(argv[1], "write") != NULL, large = strstr(argv[1], "large") != NULL;
	uint64_t size = strtoull(argv[3], NULL, 10);
	strake *s;
	strake_buffer *buffer;
	strake_file *file;
	check(strake_connect(NULL, &s, &error));
	check(strake_buffer_new(s, LARGE_BATCH * LARGE_BYTES, &buffer, &error));
	check(strake_open(s, argv[2], writes ? STRAKE_OPEN_WRITE : 0, &file, &error));
	long *words = strake_buffer_data(buffer);
	for (size_t i = 0; i < LARGE_BATCH * LARGE_BYTES / sizeof *words; i++)
		words[i] = random();
	puts("ready");
	fflush(stdout);
	if (getchar() != EOF) {
		printf("%" PRIu64 "\n", (large ? run_large : run_small)(file, buffer, size, writes));
		fflush(stdout);
	}
	check(strake_close(file, &error));
	strake_buffer_free(buffer);
	strake_disconnect(s);
	return 0;
}
