/* The deadline of a call, and the notices of a call that waits. docs/guides/agent.md states the rule. */
#include <poll.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

#include "internal.h"

enum { FIRST_NOTICE_MS = 10000, NOTICE_INTERVAL_MS = 60000, ASK_MS = 2000 };

int64_t strake__now(void)
{
	struct timespec t;
	clock_gettime(CLOCK_MONOTONIC, &t);
	return (int64_t)t.tv_sec * 1000 + t.tv_nsec / 1000000;
}

void strake_set_timeout(strake *s, uint32_t timeout_ms)
{
	s->timeout_ms = timeout_ms;
}

void strake__begin(strake *s, uint32_t timeout_ms, const char *verb, const char *name)
{
	int64_t now = strake__now();
	if (!timeout_ms)
		timeout_ms = s->timeout_ms;
	s->wait = (struct wait){verb, name, now, timeout_ms ? now + timeout_ms : NO_DEADLINE, now + FIRST_NOTICE_MS};
}

uint32_t strake__remaining(const strake *s)
{
	if (s->wait.deadline == NO_DEADLINE)
		return 0;
	int64_t left = s->wait.deadline - strake__now();
	return left < 1 ? 1 : (uint32_t)left;
}

/* Asks the agent what it is waiting for. The caller's connection is blocked, so this uses another. */
static void ask(const strake *s, char *reason, size_t size)
{
	strake other = {.cell = s->cell, .job = s->job, .qos = s->qos, .socket = -1};
	uint32_t left = strake__remaining(s);
	strake__begin(&other, left && left < ASK_MS ? left : ASK_MS, "", "");
	int kind = strake__connect_to(&other, s->path, NULL);
	if (!kind)
		kind = strake__invoke(&other, "waiting", strake__json("{\"name\":%q}", s->wait.name), NULL);
	if (!kind)
		strake__string(other.body, "reason", reason, size);
	strake__hang_up(&other);
	free(other.body);
}

int strake__tick(strake *s, const char *reason, int grace_ms, strake_error *error)
{
	struct wait *w = &s->wait;
	char text[sizeof error->message];
	if (reason)
		snprintf(text, sizeof text, "%s", reason);
	else
		snprintf(text, sizeof text, "the agent at %s does not answer", s->path);
	int64_t now = strake__now();
	const char *space = *w->name ? " " : "";
	if (now - grace_ms >= w->deadline)
		return strake__fail(error, STRAKE_DEADLINE, "check `strake status` and the agent's log, or raise the timeout",
				    "%s%s%s: timed out after %lld ms: %s", w->verb, space, w->name, (long long)(w->deadline - w->began), text);
	if (now >= w->notice_at) {
		w->notice_at = now + NOTICE_INTERVAL_MS;
		if (!reason)
			ask(s, text, sizeof text);
		dprintf(STDERR_FILENO, "strake: %s%s%s: waiting for %lld s: %s\n", w->verb, space, w->name, (long long)(now - w->began) / 1000, text);
	}
	return 0;
}

int strake__await(strake *s, int fd, short event, const char *reason, int grace_ms, strake_error *error)
{
	for (int kind = 0;; kind = strake__tick(s, reason, grace_ms, error)) {
		if (kind)
			return kind;
		int64_t left = s->wait.deadline - (strake__now() - grace_ms);
		if (poll(&(struct pollfd){.fd = fd, .events = event}, 1, left < 0 ? 0 : left < TICK_MS ? (int)left : TICK_MS) > 0)
			return 0;
	}
}
