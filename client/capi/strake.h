/*
 * libstrake reads and writes strake volumes and datasets through the node agent.
 *
 * The library starts no threads, installs no signal handlers and has no global state.
 * Every call blocks. One thread at a time may use a connection with its files and
 * buffers; use one connection per thread for parallel I/O.
 *
 * If the agent restarts, the next call reconnects. Files that are open for reading
 * continue. Files that are open for writing fail with STRAKE_LEASE_LOST, because writes
 * that were not flushed may be lost. The same holds in a child after fork(), which must
 * also allocate buffers of its own.
 *
 * A timeout bounds a whole call, whichever process is stuck, and ends it with STRAKE_DEADLINE.
 * Without one, a call blocks during an outage, and says why on stderr after 10 s. An agent that was
 * stuck may still carry out a call that has timed out, and so use its buffer. It has finished
 * by the time that a later call on the connection succeeds.
 *
 * Functions that return int return 0 or an error kind, and describe the error in *error
 * unless that is NULL.
 */
#ifndef STRAKE_H
#define STRAKE_H

#include <stddef.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif
#pragma GCC visibility push(default)

/* Common error kinds. The numbers never change; the agent may return others. */
enum {
	STRAKE_OK = 0,
	STRAKE_INVALID_ARGUMENT = 1,
	STRAKE_NOT_FOUND = 2,
	STRAKE_ALREADY_EXISTS = 3,
	STRAKE_LEASE_HELD = 6,
	STRAKE_LEASE_LOST = 7,
	STRAKE_UNAVAILABLE = 8,
	STRAKE_NO_SPACE = 9,
	STRAKE_CORRUPT = 10,
	STRAKE_DEADLINE = 14,
	STRAKE_OVERLOADED = 15,
	STRAKE_PERMISSION_DENIED = 17,
	STRAKE_CONFLICT = 19,
	STRAKE_READ_ONLY = 20,
	STRAKE_VERSION = 22,
	STRAKE_TOO_LARGE = 25,
	STRAKE_WRONG_CELL = 27,
	STRAKE_CLOSED = 28,
	STRAKE_BUSY = 29,
	STRAKE_OUT_OF_RANGE = 30
};

/* The most ranges or samples in one call. */
#define STRAKE_MAX_BATCH 16384

typedef struct {
	int kind;
	char message[1024];
	char hint[512]; /* what to do about it; may be empty */
} strake_error;

typedef struct strake strake;               /* a connection to the agent */
typedef struct strake_buffer strake_buffer; /* memory that is shared with the agent */
typedef struct strake_file strake_file;     /* an open volume, snapshot or dataset */

/* NULL fields select the defaults. */
typedef struct {
	const char *cell;  /* STRAKE_CELL, else the agent's cell */
	const char *agent; /* a socket path: STRAKE_AGENT, else the node's agent, else a private one */
	const char *job;   /* names a reservation, and labels the agent's metrics: STRAKE_JOB */
	const char *qos;   /* the QoS class of files: STRAKE_CLASS, else each volume's own */
} strake_options;

/* options may be NULL. */
int strake_connect(const strake_options *options, strake **out, strake_error *error);
/*
 * Like strake_connect followed by strake_set_timeout, but the timeout also bounds the connecting,
 * which is retried until then. Without a timeout, it fails if the agent or the cell is not there.
 */
int strake_connect_timeout(const strake_options *options, uint32_t timeout_ms, strake **out, strake_error *error);
/* Sets the timeout of later calls on the connection, its files and its buffers. 0 disables it. */
void strake_set_timeout(strake *s, uint32_t timeout_ms);
/* Close the connection's files and free its buffers first. */
void strake_disconnect(strake *s);

/* Allocates page-aligned memory, which the agent reads into without a copy. Reuse it. */
int strake_buffer_new(strake *s, size_t size, strake_buffer **out, strake_error *error);
void *strake_buffer_data(const strake_buffer *buffer);
void strake_buffer_free(strake_buffer *buffer);

enum {
	STRAKE_OPEN_WRITE = 1,
	STRAKE_OPEN_FORCE = 2,  /* with WRITE: take the volume over from its writer */
	STRAKE_OPEN_DATASET = 4 /* allow strake_read_samples and strake_lookup */
};

/* name is [tenant/]volume[@snapshot]. */
int strake_open(strake *s, const char *name, unsigned flags, strake_file **out, strake_error *error);
/* Flushes a writable file. The file is freed even if this fails. */
int strake_close(strake_file *file, strake_error *error);
uint64_t strake_size(const strake_file *file);
/* The number of regular files in a dataset. */
uint64_t strake_samples(const strake_file *file);

typedef struct {
	uint64_t offset; /* in the volume; needs no alignment */
	uint64_t length;
	uint64_t at; /* offset in the buffer */
} strake_range;

enum {
	STRAKE_CLASS_OF_FILE = 0,
	STRAKE_CLASS_INFERENCE = 1,
	STRAKE_CLASS_TRAINING = 2,
	STRAKE_CLASS_CHECKPOINT = 3,
	STRAKE_CLASS_BACKGROUND = 4
};

/* Settings of one request. A NULL pointer means all zeros. */
typedef struct {
	uint32_t qos;        /* STRAKE_CLASS_*; writes always use the file's class */
	uint32_t timeout_ms; /* 0 selects the connection's timeout */
	int stall;           /* training waits for this request: count it as stall time */
} strake_io;

/* Reads every range in one batch, or fails. A range past the end is STRAKE_OUT_OF_RANGE. */
int strake_read(strake_file *file, strake_buffer *buffer, const strake_range *ranges, size_t count,
		const strake_io *io, strake_error *error);
/* Writes the ranges in order. They are durable after strake_flush. */
int strake_write(strake_file *file, strake_buffer *buffer, const strake_range *ranges, size_t count,
		 const strake_io *io, strake_error *error);
int strake_flush(strake_file *file, const strake_io *io, strake_error *error);

/*
 * Reads samples by number in one batch, and stores them back to back from the start of the
 * buffer. lengths receives count values. If they do not fit, the error is STRAKE_TOO_LARGE.
 */
int strake_read_samples(strake_file *file, strake_buffer *buffer, const uint64_t *samples, size_t count,
			uint64_t *lengths, const strake_io *io, strake_error *error);

typedef struct {
	uint64_t sample; /* for strake_read_samples */
	uint64_t offset; /* for strake_read */
	uint64_t size;
} strake_entry;

/* Finds a regular file in a dataset, following symbolic links. */
int strake_lookup(strake_file *file, const char *path, strake_entry *out, strake_error *error);

/*
 * Calls any method of the agent protocol, such as "volume.create". params is a JSON object.
 * Unless result is NULL it receives a JSON object, which the caller passes to free().
 */
int strake_call(strake *s, const char *method, const char *params, char **result, strake_error *error);

#pragma GCC visibility pop
#ifdef __cplusplus
}
#endif
#endif
