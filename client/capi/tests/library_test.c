/*
 * Usage: library_test SCENARIO. e2e/capi_test.go runs it against a cell with the dataset
 * pets@v1, whose files are a/empty, b/"q"\é ("quoted") and c/text ("hello").
 */
#define _GNU_SOURCE
#include <dirent.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include <strake.h>

static strake_error error;
static strake *s;
static strake_buffer *buffer;
static char *data;

enum { BUFFER_SIZE = 1 << 20 };

static void check(int ok, int line, const char *text)
{
	if (!ok) {
		fprintf(stderr, "line %d: %s; the last error was %d: %s\n", line, text, error.kind, error.message);
		exit(1);
	}
}

#define CHECK(condition) check(condition, __LINE__, #condition)
#define OK(call) CHECK((call) == 0)
#define FAILS(call, want, text) CHECK((call) == want && error.kind == want && strstr(error.message, text))

static strake_file *open_file(const char *name, unsigned flags)
{
	strake_file *f;
	OK(strake_open(s, name, flags, &f, &error));
	return f;
}

static strake_file *create(const char *name)
{
	char params[100];
	snprintf(params, sizeof params, "{\"name\":\"%s\",\"size\":16777216}", name);
	OK(strake_call(s, "volume.create", params, NULL, &error));
	return open_file(name, STRAKE_OPEN_WRITE);
}

static void read_samples(strake_file *pets, strake_buffer *into)
{
	uint64_t samples[] = {2, 0, 1}, lengths[3];
	memset(strake_buffer_data(into), 0, 16);
	OK(strake_read_samples(pets, into, samples, 3, lengths, &(strake_io){.qos = STRAKE_CLASS_TRAINING, .stall = 1}, &error));
	CHECK(lengths[0] == 5 && lengths[1] == 0 && lengths[2] == 6 && strcmp(strake_buffer_data(into), "helloquoted") == 0);
}

static void test_volume(void)
{
	strake_file *f = create("c");
	for (int i = 0; i < BUFFER_SIZE; i++)
		data[i] = (char)(i % 251);
	OK(strake_write(f, buffer, &(strake_range){.offset = 1000, .length = BUFFER_SIZE}, 1, NULL, &error));
	OK(strake_flush(f, NULL, &error));
	OK(strake_close(f, &error));
	char *result;
	OK(strake_call(s, "snapshot.create", "{\"names\":[\"c@one\"]}", &result, &error));
	CHECK(strstr(result, "one") != NULL);
	free(result);

	f = open_file("c@one", 0);
	CHECK(strake_size(f) == 16 << 20);
	static strake_range ranges[STRAKE_MAX_BATCH]; /* larger than the socket's buffer */
	for (uint64_t i = 0; i < STRAKE_MAX_BATCH; i++)
		ranges[i] = (strake_range){.offset = 1000 + 61 * i, .length = 1, .at = i};
	OK(strake_read(f, buffer, ranges, STRAKE_MAX_BATCH, NULL, &error));
	for (int i = 0; i < STRAKE_MAX_BATCH; i++)
		CHECK(data[i] == (char)(61 * i % 251));
	FAILS(strake_read(f, buffer, ranges, STRAKE_MAX_BATCH + 1, NULL, &error), STRAKE_TOO_LARGE, "16384");
	FAILS(strake_read(f, buffer, &(strake_range){.offset = 16 << 20, .length = 1}, 1, NULL, &error), STRAKE_OUT_OF_RANGE, "");
	CHECK(strake_read(f, buffer, &(strake_range){.length = 2, .at = BUFFER_SIZE - 1}, 1, NULL, &error) && strstr(error.message, "buffer"));
	FAILS(strake_write(f, buffer, ranges, 1, NULL, &error), STRAKE_READ_ONLY, "");
	OK(strake_close(f, &error));
	FAILS(strake_open(s, "c@one", STRAKE_OPEN_DATASET, &f, &error), STRAKE_INVALID_ARGUMENT, "dataset");
	FAILS(strake_open(s, "c@two", 0, &f, &error), STRAKE_NOT_FOUND, "two");
	FAILS(strake_open(s, "\",\"write\":true,\"x\":\"<é\n", 0, &f, &error), STRAKE_INVALID_ARGUMENT, "<é");
	CHECK(f == NULL && strake_open(s, "", 0, &f, NULL) == STRAKE_INVALID_ARGUMENT);
}

static void test_dataset(void)
{
	strake_file *pets = open_file("pets@v1", STRAKE_OPEN_DATASET);
	CHECK(strake_samples(pets) == 3);
	read_samples(pets, buffer);
	strake_entry entry;
	OK(strake_lookup(pets, "b/\"q\"\\é", &entry, &error));
	OK(strake_read(pets, buffer, &(strake_range){.offset = entry.offset, .length = entry.size}, 1, NULL, &error));
	CHECK(entry.sample == 1 && entry.size == 6 && memcmp(data, "quoted", 6) == 0);
	FAILS(strake_lookup(pets, "b", &entry, &error), STRAKE_INVALID_ARGUMENT, "directory");
	FAILS(strake_lookup(pets, "missing", &entry, &error), STRAKE_NOT_FOUND, "missing");
	strake_buffer *small;
	uint64_t length;
	FAILS(strake_buffer_new(s, 0, &small, &error), STRAKE_INVALID_ARGUMENT, "0 bytes");
	OK(strake_buffer_new(s, 4, &small, &error));
	FAILS(strake_read_samples(pets, small, &entry.sample, 1, &length, NULL, &error), STRAKE_TOO_LARGE, "");
	strake_buffer_free(small);
	OK(strake_close(pets, &error));
}

static void test_fork(void)
{
	strake_file *pets = open_file("pets@v1", STRAKE_OPEN_DATASET), *writer = create("forked");
	pid_t child = fork();
	if (child == 0) {
		FAILS(strake_read(pets, buffer, &(strake_range){.length = 1}, 1, NULL, &error), STRAKE_INVALID_ARGUMENT, "parent");
		strake_buffer_free(buffer);
		OK(strake_buffer_new(s, 4096, &buffer, &error));
		read_samples(pets, buffer);
		FAILS(strake_close(writer, &error), STRAKE_LEASE_LOST, "forked");
		OK(strake_close(pets, &error));
		return;
	}
	int status;
	CHECK(waitpid(child, &status, 0) == child && status == 0);
	read_samples(pets, buffer);
	OK(strake_close(writer, &error));
	OK(strake_close(pets, &error));
}

static void test_restart(void)
{
	strake_file *pets = open_file("pets@v1", STRAKE_OPEN_DATASET), *writer = create("restarted");
	puts("restart the agent");
	fflush(stdout);
	CHECK(getchar() == EOF);
	FAILS(strake_flush(writer, NULL, &error), STRAKE_LEASE_LOST, "restarted");
	read_samples(pets, buffer);
	FAILS(strake_close(writer, &error), STRAKE_LEASE_LOST, "restarted");
	OK(strake_close(pets, &error));
}

/* Tells the harness to take its next step, and waits until it has. */
static void step(const char *what)
{
	puts(what);
	fflush(stdout);
	CHECK(getchar() == '\n');
}

static void test_frozen(void)
{
	strake_file *pets = open_file("pets@v1", STRAKE_OPEN_DATASET), *writer = create("frozen"), *late;
	OK(strake_call(s, "volume.create", "{\"name\":\"late\",\"size\":4096}", NULL, &error));
	step("freeze the agent");
	strake_set_timeout(s, 50);
	FAILS(strake_open(s, "late", STRAKE_OPEN_WRITE, &late, &error), STRAKE_DEADLINE, "does not answer");
	strake_set_timeout(s, 0);
	FAILS(strake_read(pets, buffer, &(strake_range){.length = 1}, 1, &(strake_io){.timeout_ms = 50}, &error), STRAKE_DEADLINE, "read pets@v1");
	strake *other;
	FAILS(strake_connect_timeout(NULL, 50, &other, &error), STRAKE_DEADLINE, "does not answer");
	step("resume the agent");
	read_samples(pets, buffer);
	OK(strake_close(open_file("late", STRAKE_OPEN_WRITE), &error)); /* the abandoned open keeps no lease */
	OK(strake_close(writer, &error));

	step("kill the agent");
	FAILS(strake_read(pets, buffer, &(strake_range){.length = 1}, 1, &(strake_io){.timeout_ms = 50}, &error), STRAKE_DEADLINE, "connect to the agent");
	puts("start the agent once stderr says what the read is waiting for");
	fflush(stdout);
	read_samples(pets, buffer);
	OK(strake_close(pets, &error));
}

static void test_no_agent(void)
{
	strake *other;
	FAILS(strake_connect(&(strake_options){.agent = "missing.sock"}, &other, &error), STRAKE_UNAVAILABLE, "missing.sock");
	CHECK(other == NULL && strstr(error.hint, "agent serve"));
}

static int count_threads(void)
{
	int n = 0;
	DIR *tasks = opendir("/proc/self/task");
	for (struct dirent *e; (e = readdir(tasks));)
		n += e->d_name[0] != '.';
	closedir(tasks);
	return n;
}

int main(int argc, char **argv)
{
	static const struct {
		const char *name;
		void (*run)(void);
	} tests[] = {{"volume", test_volume}, {"dataset", test_dataset}, {"fork", test_fork}, {"restart", test_restart},
		     {"frozen", test_frozen}, {"no-agent", test_no_agent}};
	for (size_t i = 0; argc == 2 && i < sizeof tests / sizeof *tests; i++) {
		if (strcmp(argv[1], tests[i].name) != 0)
			continue;
		OK(strake_connect(NULL, &s, &error));
		OK(strake_buffer_new(s, BUFFER_SIZE, &buffer, &error));
		data = strake_buffer_data(buffer);
		tests[i].run();
		CHECK(count_threads() == 1);
		strake_buffer_free(buffer);
		strake_disconnect(s);
		return 0;
	}
	return 2;
}
