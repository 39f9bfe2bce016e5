/* What the library's source files share. docs/agent-protocol.md specifies the protocol. */
#ifndef STRAKE_INTERNAL_H
#define STRAKE_INTERNAL_H

#include <stdbool.h>
#include <stdio.h>
#include <sys/types.h>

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

struct strake {
	char *cell, *agent, *job, *qos; /* empty if not set */
	int socket;                     /* -1 while not connected */
	pid_t pid;                      /* of the process that connected */
	/* Counts connections. A handle or buffer number is valid on one connection only. */
	uint64_t generation;
	struct reply reply; /* the last one */
	char *body;         /* of the last reply, terminated by a zero byte */
};

struct strake_buffer {
	strake *s;
	int memfd;
	pid_t pid; /* of the process that allocated it */
	void *data;
	size_t size;
	uint32_t number;
	uint64_t generation; /* of number */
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

/* connection.c */
bool strake__is_current(const strake *s, uint64_t generation);
int strake__reconnect(strake *s, strake_error *error);
bool strake__should_retry(const strake *s, int kind, int *attempt);

/* buffer.c */
int strake__register(strake_buffer *buffer, strake_error *error);

#endif
