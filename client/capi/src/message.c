/* Requests and replies on the socket. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "internal.h"

enum { MAX_REQUEST = 1 << 20, MAX_REPLY = 16 << 20 };

/* Sends a header and a body, with a descriptor unless fd is -1. */
static bool send_all(int socket, struct request *header, const void *body, int fd)
{
	struct iovec parts[] = {{header, sizeof *header}, {(void *)body, header->length}};
	struct msghdr message = {.msg_iov = parts, .msg_iovlen = 2};
	union {
		struct cmsghdr header;
		char space[CMSG_SPACE(sizeof fd)];
	} control = {.space = {0}};
	if (fd >= 0) {
		control.header = (struct cmsghdr){.cmsg_len = CMSG_LEN(sizeof fd), .cmsg_level = SOL_SOCKET, .cmsg_type = SCM_RIGHTS};
		memcpy(control.space + CMSG_LEN(0), &fd, sizeof fd);
		message.msg_control = &control;
		message.msg_controllen = sizeof control;
	}
	while (parts[0].iov_len + parts[1].iov_len > 0) {
		ssize_t sent = sendmsg(socket, &message, MSG_NOSIGNAL);
		if (sent < 0 && errno == EINTR)
			continue;
		if (sent < 0)
			return false;
		message.msg_control = NULL;
		message.msg_controllen = 0;
		for (struct iovec *part = parts; sent > 0; part++) {
			size_t n = (size_t)sent < part->iov_len ? (size_t)sent : part->iov_len;
			part->iov_base = (char *)part->iov_base + n;
			part->iov_len -= n;
			sent -= (ssize_t)n;
		}
	}
	return true;
}

static bool receive_all(int socket, void *to, size_t length)
{
	for (size_t got = 0; got < length;) {
		ssize_t n = recv(socket, (char *)to + got, length - got, 0);
		if (n == 0)
			errno = ECONNRESET;
		if (n > 0)
			got += (size_t)n;
		else if (errno != EINTR)
			return false;
	}
	return true;
}

static bool receive_reply(strake *s)
{
	if (!receive_all(s->socket, &s->reply, sizeof s->reply))
		return false;
	if (s->reply.length > MAX_REPLY || s->reply.reserved != 0 || s->reply.status > UINT16_MAX) {
		errno = EPROTO;
		return false;
	}
	char *body = realloc(s->body, s->reply.length + 1);
	if (!body)
		return false;
	s->body = body;
	body[s->reply.length] = 0;
	return receive_all(s->socket, body, s->reply.length);
}

/* It does not call shutdown, which after fork would end the parent's connection too. */
void strake__hang_up(strake *s)
{
	if (s->socket >= 0)
		close(s->socket);
	s->socket = -1;
}

int strake__exchange(strake *s, struct request request, const void *body, size_t length, int fd, strake_error *error)
{
	if (length > MAX_REQUEST)
		return strake__fail(error, STRAKE_TOO_LARGE, "", "the request has %zu bytes, the limit is %d", length, MAX_REQUEST);
	request.length = (uint32_t)length;
	/* An agent that refuses a connection replies before it closes, so a reply may follow EPIPE. */
	if ((!send_all(s->socket, &request, body, fd) && errno != EPIPE) || !receive_reply(s)) {
		int kind = strake__fail(error, STRAKE_UNAVAILABLE, "check the agent's log", "the connection to the agent failed: %m");
		strake__hang_up(s);
		return kind;
	}
	return s->reply.status ? strake__fail_json(error, (int)s->reply.status, s->body) : 0;
}

int strake__invoke(strake *s, const char *method, char *params, strake_error *error)
{
	char *call = params ? strake__json("{\"method\":%q,\"params\":%s}", method, params) : NULL;
	int kind = call ? strake__exchange(s, (struct request){.op = OP_CALL}, call, strlen(call), -1, error) : strake__no_memory(error);
	free(params);
	free(call);
	return kind;
}
