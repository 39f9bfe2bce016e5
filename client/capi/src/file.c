/* Open volumes, snapshots and datasets. */
#include <stdlib.h>
#include <string.h>

#include "internal.h"

struct strake_file {
	strake *s;
	char *name;
	unsigned flags;
	char id[128]; /* identifies the content, which must be the same after a reopen */
	uint64_t size, samples;
	uint32_t handle;
	uint64_t generation; /* the connection generation of handle; 0 before the first open */
};

static int lost_writer(const strake_file *f, strake_error *error)
{
	return strake__fail(error, STRAKE_LEASE_LOST, "open the volume again, and repeat the writes since the last flush",
			    "%s was opened for writing on an earlier connection to the agent", f->name);
}

/* Opens the file on the current connection, unless it is already open. */
static int open_handle(strake_file *f, strake_error *error)
{
	strake *s = f->s;
	if (f->generation == s->generation)
		return 0;
	int kind = strake__invoke(s, "open",
				  strake__json("{\"name\":%q,\"write\":%b,\"force\":%b,\"dataset\":%b,\"expect_id\":%q}", f->name,
					       f->flags & STRAKE_OPEN_WRITE, f->flags & STRAKE_OPEN_FORCE, f->flags & STRAKE_OPEN_DATASET, f->id),
				  error);
	if (kind)
		return kind;
	strake__string(s->body, "id", f->id, sizeof f->id);
	f->size = strake__number(s->body, "size");
	f->samples = strake__number(s->body, "samples");
	f->handle = (uint32_t)strake__number(s->body, "handle");
	f->generation = s->generation;
	return 0;
}

/* One request on a file. It returns 0 or an error kind. */
typedef int step(strake_file *f, void *argument, strake_error *error);

/* Runs a step with a valid handle. If the connection breaks, it reconnects and repeats it. */
static int with_handle(strake_file *f, step *run, void *argument, strake_error *error)
{
	int kind, attempt = 0;
	do {
		if (f->flags & STRAKE_OPEN_WRITE && f->generation && !strake__is_current(f->s, f->generation))
			return lost_writer(f, error);
		if ((kind = strake__reconnect(f->s, error)) != 0)
			break;
		if ((kind = open_handle(f, error)) == 0 && run)
			kind = run(f, argument, error);
	} while (strake__should_retry(f->s, kind, &attempt));
	return kind;
}

int strake_open(strake *s, const char *name, unsigned flags, strake_file **out, strake_error *error)
{
	*out = NULL;
	if (flags & ~(unsigned)(STRAKE_OPEN_WRITE | STRAKE_OPEN_FORCE | STRAKE_OPEN_DATASET))
		return strake__fail(error, STRAKE_INVALID_ARGUMENT, "", "open %s: unknown flags in %#x", name, flags);
	strake_file *f = malloc(sizeof *f);
	if (!f)
		return strake__no_memory(error);
	*f = (strake_file){.s = s, .name = strdup(name), .flags = flags};
	strake__begin(s, 0, "open", name);
	int kind = f->name ? with_handle(f, NULL, NULL, error) : strake__no_memory(error);
	if (kind)
		strake_close(f, NULL);
	else
		*out = f;
	return kind;
}

int strake_close(strake_file *f, strake_error *error)
{
	if (!f)
		return 0;
	int kind = 0;
	strake__begin(f->s, 0, "close", f->name ? f->name : "");
	if (strake__is_current(f->s, f->generation))
		kind = strake__invoke(f->s, "close", strake__json("{\"handle\":%u}", f->handle), error);
	if (!strake__is_current(f->s, f->generation)) /* the handle ended with its connection */
		kind = f->flags & STRAKE_OPEN_WRITE && f->generation ? lost_writer(f, error) : 0;
	free(f->name);
	free(f);
	return kind;
}

uint64_t strake_size(const strake_file *f)
{
	return f->size;
}

uint64_t strake_samples(const strake_file *f)
{
	return f->samples;
}

struct transfer {
	uint16_t op;
	strake_buffer *buffer; /* NULL for a flush */
	const void *body;
	size_t length;
	const strake_io *io;
};

static int transfer(strake_file *f, void *argument, strake_error *error)
{
	struct transfer *t = argument;
	strake_io io = t->io ? *t->io : (strake_io){0};
	struct request request = {.op = t->op, .flags = io.stall ? FLAG_STALL : 0, .handle = f->handle, .qos = io.qos};
	if (t->buffer) {
		int kind = strake__register(t->buffer, error);
		if (kind)
			return kind;
		request.buffer = t->buffer->number;
	}
	return strake__exchange(f->s, request, t->body, t->length, -1, error);
}

static int run_transfer(strake_file *f, struct transfer t, strake_error *error)
{
	strake__begin(f->s, t.io ? t.io->timeout_ms : 0, t.op == OP_WRITE ? "write" : t.op == OP_FLUSH ? "flush" : "read", f->name);
	return with_handle(f, transfer, &t, error);
}

static int check_batch(const strake_file *f, const strake_buffer *buffer, size_t count, strake_error *error)
{
	if (!buffer || buffer->s != f->s)
		return strake__fail(error, STRAKE_INVALID_ARGUMENT, "", "%s: the buffer does not belong to the file's connection", f->name);
	if (count > STRAKE_MAX_BATCH)
		return strake__fail(error, STRAKE_TOO_LARGE, "split the batch", "%s: the batch has %zu items, the limit is %d", f->name, count, STRAKE_MAX_BATCH);
	return 0;
}

int strake_read(strake_file *f, strake_buffer *buffer, const strake_range *ranges, size_t count, const strake_io *io, strake_error *error)
{
	int kind = check_batch(f, buffer, count, error);
	return kind ? kind : run_transfer(f, (struct transfer){OP_READ, buffer, ranges, count * sizeof *ranges, io}, error);
}

int strake_write(strake_file *f, strake_buffer *buffer, const strake_range *ranges, size_t count, const strake_io *io, strake_error *error)
{
	int kind = check_batch(f, buffer, count, error);
	return kind ? kind : run_transfer(f, (struct transfer){OP_WRITE, buffer, ranges, count * sizeof *ranges, io}, error);
}

int strake_flush(strake_file *f, const strake_io *io, strake_error *error)
{
	return run_transfer(f, (struct transfer){.op = OP_FLUSH, .io = io}, error);
}

int strake_read_samples(strake_file *f, strake_buffer *buffer, const uint64_t *samples, size_t count, uint64_t *lengths, const strake_io *io,
			strake_error *error)
{
	int kind = check_batch(f, buffer, count, error);
	if (kind || count == 0)
		return kind;
	size_t bytes = count * sizeof *samples;
	uint64_t *body = malloc(2 * sizeof *body + bytes);
	if (!body)
		return strake__no_memory(error);
	body[0] = 0; /* where the first sample goes */
	body[1] = buffer->size;
	memcpy(body + 2, samples, bytes);
	kind = run_transfer(f, (struct transfer){OP_READ_SAMPLES, buffer, body, 2 * sizeof *body + bytes, io}, error);
	free(body);
	if (kind)
		return kind;
	if (f->s->reply.length != bytes)
		return strake__fail(error, STRAKE_VERSION, "", "%s: the agent returned %u bytes of lengths for %zu samples", f->name, f->s->reply.length, count);
	memcpy(lengths, f->s->body, bytes);
	return 0;
}

static int lookup(strake_file *f, void *path, strake_error *error)
{
	return strake__invoke(f->s, "dataset.lookup", strake__json("{\"handle\":%u,\"path\":%q,\"follow\":true}", f->handle, path), error);
}

int strake_lookup(strake_file *f, const char *path, strake_entry *out, strake_error *error)
{
	strake__begin(f->s, 0, "read", f->name);
	int kind = with_handle(f, lookup, (void *)path, error);
	if (kind)
		return kind;
	const char *entry = f->s->body;
	char type[16];
	strake__string(entry, "type", type, sizeof type);
	if (strcmp(type, "file") != 0)
		return strake__fail(error, STRAKE_INVALID_ARGUMENT, "", "%s in %s is a %s", path, f->name, type);
	*out = (strake_entry){strake__number(entry, "sample"), strake__number(entry, "offset"), strake__number(entry, "size")};
	return 0;
}
