/* Requests and replies on the socket. */
#include <errno.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "internal.h"

enum { MAX_REQUEST = 1 << 20, MAX_REPLY = 16 << 20 };

static int broken(strake *s, strake_error *error)
{
	int kind = strake__fail(error, STRAKE_UNAVAILABLE, "check the agent's log", "the connection to the agent failed: %m");
	strake__hang_up(s);
	return kind;
}

/* Sends a header and a body, with a descriptor unless fd is -1. */
static int send_all(strake *s, struct request *header, const void *body, int fd, strake_error *error)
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
		ssize_t sent = sendmsg(s->socket, &message, MSG_NOSIGNAL | MSG_DONTWAIT);
		if (sent < 0 && (errno == EINTR || errno == EAGAIN)) {
			int kind = strake__await(s, s->socket, POLLOUT, NULL, 0, error);
			if (!kind)
				continue;
			strake__hang_up(s); /* the agent may have a part of the request */
			return kind;
		}
		if (sent < 0) /* an agent that refuses a connection replies before it closes, so a reply may follow EPIPE */
			return errno == EPIPE ? 0 : broken(s, error);
		message.msg_control = NULL;
		message.msg_controllen = 0;
		for (struct iovec *part = parts; sent > 0; part++) {
			size_t n = (size_t)sent < part->iov_len ? (size_t)sent : part->iov_len;
			part->iov_base = (char *)part->iov_base + n;
			part->iov_len -= n;
			sent -= (ssize_t)n;
		}
	}
	return 0;
}

/* Without a deadline it blocks in recv, which returns after TICK_MS, and so saves a poll. */
static int receive_all(strake *s, void *to, size_t length, size_t *got, strake_error *error)
{
	int kind = 0;
	for (*got = 0; *got < length && !kind;) {
		if (s->wait.deadline != NO_DEADLINE && (kind = strake__await(s, s->socket, POLLIN, NULL, GRACE_MS, error)) != 0)
			break;
		ssize_t n = recv(s->socket, (char *)to + *got, length - *got, 0);
		if (n == 0)
			errno = ECONNRESET;
		if (n > 0)
			*got += (size_t)n;
		else
			kind = errno == EINTR || errno == EAGAIN ? strake__tick(s, NULL, GRACE_MS, error) : broken(s, error);
	}
	return kind;
}

static int receive_body(strake *s, strake_error *error)
{
	errno = EPROTO;
	if (s->reply.length > MAX_REPLY || s->reply.reserved != 0 || s->reply.status > UINT16_MAX)
		return broken(s, error);
	char *body = realloc(s->body, s->reply.length + 1);
	if (!body)
		return broken(s, error);
	s->body = body;
	body[s->reply.length] = 0;
	size_t got;
	return receive_all(s, body, s->reply.length, &got, error);
}

/* After a failure, the connection stays open only if the deadline passed before the reply began. */
static int receive_reply(strake *s, strake_error *error)
{
	size_t got;
	int kind = receive_all(s, &s->reply, sizeof s->reply, &got, error);
	if (!kind)
		kind = receive_body(s, error);
	if (kind && got > 0)
		strake__hang_up(s);
	return kind;
}

/* Waits for the reply to an abandoned request, and frees any handle or buffer that it obtained. */
static int settle(strake *s, strake_error *error)
{
	enum abandoned was = s->abandoned;
	int kind = receive_reply(s, error);
	if (kind)
		return kind;
	s->abandoned = ABANDONED_NONE;
	if (s->reply.status == 0 && was == ABANDONED_OPEN)
		kind = strake__invoke(s, "close", strake__json("{\"handle\":%u}", (unsigned)strake__number(s->body, "handle")), error);
	else if (s->reply.status == 0 && was == ABANDONED_REGISTER)
		kind = strake__exchange(s, (struct request){.op = OP_UNREGISTER, .buffer = (uint32_t)s->reply.value}, NULL, 0, -1, error);
	return s->socket < 0 || s->abandoned ? kind : 0;
}

/* Closes the socket. It avoids shutdown, which after fork would end the parent's connection too. */
void strake__hang_up(strake *s)
{
	if (s->socket >= 0)
		close(s->socket);
	s->socket = -1;
	s->abandoned = ABANDONED_NONE;
}

int strake__exchange(strake *s, struct request request, const void *body, size_t length, int fd, strake_error *error)
{
	if (length > MAX_REQUEST)
		return strake__fail(error, STRAKE_TOO_LARGE, "", "the request has %zu bytes, the limit is %d", length, MAX_REQUEST);
	int kind = s->abandoned ? settle(s, error) : 0;
	if (kind)
		return kind;
	request.length = (uint32_t)length;
	request.timeout_ms = strake__remaining(s);
	if ((kind = send_all(s, &request, body, fd, error)) != 0)
		return kind;
	if ((kind = receive_reply(s, error)) != 0) {
		if (s->socket >= 0)
			s->abandoned = request.op == OP_REGISTER ? ABANDONED_REGISTER : ABANDONED_REQUEST;
		return kind;
	}
	return s->reply.status ? strake__fail_json(error, (int)s->reply.status, s->body) : 0;
}

int strake__invoke(strake *s, const char *method, char *params, strake_error *error)
{
	char *call = params ? strake__json("{\"method\":%q,\"params\":%s}", method, params) : NULL;
	int kind = s->abandoned ? settle(s, error) : 0;
	if (!kind) {
		kind = call ? strake__exchange(s, (struct request){.op = OP_CALL}, call, strlen(call), -1, error) : strake__no_memory(error);
		if (s->abandoned && strcmp(method, "open") == 0)
			s->abandoned = ABANDONED_OPEN;
	}
	free(params);
	free(call);
	return kind;
}
