/* What the library's source files share. proto/agent/README.md specifies the protocol. */
#ifndef STRAKE_INTERNAL_H
#define STRAKE_INTERNAL_H

#include <stdbool.h>
#include <stdio.h>
#include <sys/types.h>
#include <sys/un.h>

#include "strake.h"

#if __BYTE_ORDER__ != __ORDER_LITTLE_ENDIAN__
#error "messages are sent as structs, so the machine must be little-endian"
#endif

enum { OP_CALL = 1, OP_REGISTER, OP_UNREGISTER, OP_READ, OP_READ_SAMPLES, OP_WRITE, OP_FLUSH };
enum { FLAG_STALL = 2 };

struct request {
	uint32_t length, id;
	uint16_t op, flags;
	uint32_t handle, buffer, qos, timeout_ms, reserved;
};

struct reply {
	uint32_t length, id, status, reserved;
	uint64_t value;
};

enum {
	MAX_PATH = sizeof((struct sockaddr_un *)0)->sun_path,
	/* The longest that a waiting call sleeps before it looks at the clock. */
	TICK_MS = 1000,
	/* How long after a deadline the agent may take to report it. Its error names the cause. */
	GRACE_MS = 250
};
#define NO_DEADLINE INT64_MAX

/* The call in progress. Times are milliseconds of CLOCK_MONOTONIC. */
struct wait {
	const char *verb, *name; /* name may be empty */
	int64_t began, deadline, notice_at;
};

/* A request that timed out before its reply. The next one first waits for that reply. */
enum abandoned { ABANDONED_NONE, ABANDONED_REQUEST, ABANDONED_OPEN, ABANDONED_REGISTER };

struct strake {
	char *cell, *agent, *job, *qos; /* empty if not set */
	int socket;                     /* -1 while not connected */
	pid_t pid;                      /* the process that connected */
	pid_t owner;                    /* the creator process; its children share its private agent */
	char path[MAX_PATH];            /* the socket's path */
	uint32_t timeout_ms;
	struct wait wait;
	enum abandoned abandoned;
	/* Counts connections. A handle or buffer number is valid on one connection only. */
	uint64_t generation;
	struct reply reply; /* the last reply */
	char *body;         /* the body of the last reply, terminated by a zero byte */
};

struct strake_buffer {
	strake *s;
	int memfd;
	pid_t pid; /* the process that allocated the buffer */
	void *data;
	size_t size;
	uint32_t number;
	uint64_t generation; /* the connection generation in which number is valid */
};

/* error.c. Each fills in *error, which may be NULL, and returns the kind. */
int strake__fail(strake_error *error, int kind, const char *hint, const char *format, ...) __attribute__((format(printf, 4, 5)));
int strake__fail_json(strake_error *error, int kind, const char *object);
int strake__no_memory(strake_error *error);

/* json.c. These read the agent's replies. A missing member is NULL, 0 or "". */
const char *strake__member(const char *object, const char *name);
uint64_t strake__number(const char *object, const char *name);
void strake__string(const char *object, const char *name, char *to, size_t size);
/* Formats JSON into new memory: %q is a quoted string, %s JSON text, %u and %b an unsigned and a bool. */
char *strake__json(const char *format, ...);

/* message.c. One exchange on the current connection. A failed socket is closed. */
int strake__exchange(strake *s, struct request request, const void *body, size_t length, int fd, strake_error *error);
int strake__invoke(strake *s, const char *method, char *params /* freed */, strake_error *error);
void strake__hang_up(strake *s);

/*
 * wait.c. Each public function that may wait calls strake__begin first. A timeout of 0 selects
 * the connection's timeout.
 */
void strake__begin(strake *s, uint32_t timeout_ms, const char *verb, const char *name);
int64_t strake__now(void);
/* The milliseconds that the call has left, or 0 if it has no deadline. */
uint32_t strake__remaining(const strake *s);
/*
 * Fails past the deadline, and prints a notice if one is due. A NULL reason means that the call
 * is waiting for the agent.
 */
int strake__tick(strake *s, const char *reason, int grace_ms, strake_error *error);
/* Waits until a descriptor is ready for a poll event, and calls strake__tick meanwhile. */
int strake__await(strake *s, int fd, short event, const char *reason, int grace_ms, strake_error *error);

/* connection.c */
int strake__connect_to(strake *s, const char *path, strake_error *error);
bool strake__is_current(const strake *s, uint64_t generation);
int strake__reconnect(strake *s, strake_error *error);
bool strake__should_retry(const strake *s, int kind, int *attempt);

/* buffer.c */
int strake__register(strake_buffer *buffer, strake_error *error);

#endif
