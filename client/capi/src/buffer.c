/* Memory that is shared with the agent. */
#include <fcntl.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <unistd.h>

#include "internal.h"

/* Registers the buffer on the current connection, unless it is already registered. */
int strake__register(strake_buffer *b, strake_error *error)
{
	if (b->pid != getpid())
		return strake__fail(error, STRAKE_INVALID_ARGUMENT, "allocate a buffer after fork", "the buffer is shared with the parent process");
	if (b->generation == b->s->generation)
		return 0;
	int kind = strake__exchange(b->s, (struct request){.op = OP_REGISTER}, NULL, 0, b->memfd, error);
	if (!kind) {
		b->number = (uint32_t)b->s->reply.value;
		b->generation = b->s->generation;
	}
	return kind;
}

static int allocate(strake_buffer *b, strake_error *error)
{
	if (b->size == 0 || b->size > INT64_MAX)
		return strake__fail(error, STRAKE_INVALID_ARGUMENT, "", "a buffer cannot have %zu bytes", b->size);
	if ((b->memfd = memfd_create("strake", MFD_CLOEXEC | MFD_ALLOW_SEALING)) < 0 || ftruncate(b->memfd, (off_t)b->size) != 0 ||
	    fcntl(b->memfd, F_ADD_SEALS, F_SEAL_SHRINK) != 0 ||
	    (b->data = mmap(NULL, b->size, PROT_READ | PROT_WRITE, MAP_SHARED, b->memfd, 0)) == MAP_FAILED)
		return strake__fail(error, STRAKE_NO_SPACE, "", "allocate a buffer of %zu bytes: %m", b->size);
	int kind, attempt = 0;
	strake__begin(b->s, 0, "register a buffer", "");
	do {
		if ((kind = strake__reconnect(b->s, error)) != 0)
			break;
		kind = strake__register(b, error);
	} while (strake__should_retry(b->s, kind, &attempt));
	return kind;
}

int strake_buffer_new(strake *s, size_t size, strake_buffer **out, strake_error *error)
{
	strake_buffer *b = malloc(sizeof *b);
	*out = NULL;
	if (!b)
		return strake__no_memory(error);
	*b = (strake_buffer){.s = s, .memfd = -1, .pid = getpid(), .data = MAP_FAILED, .size = size};
	int kind = allocate(b, error);
	if (kind)
		strake_buffer_free(b);
	else
		*out = b;
	return kind;
}

void *strake_buffer_data(const strake_buffer *b)
{
	return b->data;
}

void strake_buffer_free(strake_buffer *b)
{
	if (!b)
		return;
	strake__begin(b->s, 0, "free a buffer", "");
	if (strake__is_current(b->s, b->generation)) /* if this fails, the end of the connection frees it */
		strake__exchange(b->s, (struct request){.op = OP_UNREGISTER, .buffer = b->number}, NULL, 0, -1, NULL);
	if (b->data != MAP_FAILED)
		munmap(b->data, b->size);
	if (b->memfd >= 0)
		close(b->memfd);
	free(b);
}
