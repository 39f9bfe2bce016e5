/* Finding the agent, and reconnecting to it. */
#include <errno.h>
#include <fcntl.h>
#include <spawn.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "internal.h"

#define NODE_SOCKET "/run/strake-agent/agent.sock"

enum {
	/* After a connection breaks, a call waits this long for the agent to restart. */
	RECONNECT_MS = 10000,
	RECONNECT_PAUSE_MS = 50,
	/* A request that breaks this many connections is not sent again. */
	MAX_ATTEMPTS = 3,
	MAX_PATH = sizeof((struct sockaddr_un *)0)->sun_path
};

static int connect_to(strake *s, const char *path, strake_error *error)
{
	struct sockaddr_un address = {.sun_family = AF_UNIX};
	if (strlen(path) >= MAX_PATH)
		return strake__fail(error, STRAKE_INVALID_ARGUMENT, "", "the socket path %s is longer than %d bytes", path, MAX_PATH - 1);
	strcpy(address.sun_path, path);
	s->socket = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
	s->pid = getpid();
	s->generation++;
	int kind;
	if (s->socket < 0 || TEMP_FAILURE_RETRY(connect(s->socket, (struct sockaddr *)&address, sizeof address)) != 0)
		kind = strake__fail(error, errno == EACCES ? STRAKE_PERMISSION_DENIED : STRAKE_UNAVAILABLE,
				    "start an agent with `strake agent serve`, or unset STRAKE_AGENT", "connect to the agent at %s: %m", path);
	else
		kind = strake__invoke(s, "hello", strake__json("{\"version\":1,\"cell\":%q,\"job\":%q,\"class\":%q}", s->cell, s->job, s->qos), error);
	if (kind)
		strake__hang_up(s);
	return kind;
}

/* Runs a program and keeps the start of its output. Returns 0 or an errno value. */
static int run(char *const argv[], char *output, size_t size)
{
	int ends[2];
	if (pipe2(ends, O_CLOEXEC) != 0)
		return errno;
	pid_t pid;
	posix_spawn_file_actions_t actions;
	posix_spawn_file_actions_init(&actions);
	posix_spawn_file_actions_adddup2(&actions, ends[1], STDOUT_FILENO);
	posix_spawn_file_actions_adddup2(&actions, ends[1], STDERR_FILENO);
	int failure = posix_spawnp(&pid, argv[0], &actions, NULL, argv, environ);
	posix_spawn_file_actions_destroy(&actions);
	close(ends[1]);
	size_t used = 0;
	for (ssize_t n; (n = TEMP_FAILURE_RETRY(read(ends[0], output + used, size - 1 - used))) > 0;)
		used += (size_t)n;
	output[used] = 0;
	close(ends[0]);
	if (!failure)
		TEMP_FAILURE_RETRY(waitpid(pid, NULL, 0)); /* the output has the result, even if the application reaps the child */
	return failure;
}

static int connect_to_private(strake *s, strake_error *error)
{
	char *binary = getenv("STRAKE_BIN"), output[8192], path[MAX_PATH + 1];
	char *argv[] = {binary && *binary ? binary : "strake", "agent", "start", "-o", "json", *s->cell ? "--cell" : NULL, s->cell, NULL};
	if ((errno = run(argv, output, sizeof output)) != 0)
		return strake__fail(error, STRAKE_NOT_FOUND, "install strake on PATH, or set STRAKE_BIN or STRAKE_AGENT", "start a private agent: run %s: %m", argv[0]);
	const char *json = strchr(output, '{'), *failure = strake__member(json, "error");
	if (failure)
		return strake__fail_json(error, STRAKE_UNAVAILABLE, failure);
	strake__string(json, "socket", path, sizeof path);
	if (!*path)
		return strake__fail(error, STRAKE_UNAVAILABLE, "", "start a private agent: %s printed no socket: %s", argv[0], output);
	return connect_to(s, path, error);
}

static int find_agent(strake *s, strake_error *error)
{
	if (*s->agent)
		return connect_to(s, s->agent, error);
	return connect_to(s, NODE_SOCKET, NULL) == 0 ? 0 : connect_to_private(s, error);
}

bool strake__is_current(const strake *s, uint64_t generation)
{
	return s->socket >= 0 && s->pid == getpid() && generation == s->generation;
}

static int64_t now_ms(void)
{
	struct timespec t;
	clock_gettime(CLOCK_MONOTONIC, &t);
	return (int64_t)t.tv_sec * 1000 + t.tv_nsec / 1000000;
}

/* Connects unless this process is connected. */
int strake__reconnect(strake *s, strake_error *error)
{
	if (strake__is_current(s, s->generation))
		return 0;
	strake__hang_up(s);
	for (int64_t deadline = now_ms() + RECONNECT_MS;; usleep(RECONNECT_PAUSE_MS * 1000)) {
		int kind = find_agent(s, error);
		if (kind != STRAKE_UNAVAILABLE || now_ms() >= deadline)
			return kind;
	}
}

/* Reports whether a request failed with its connection, and may be sent on a new one. */
bool strake__should_retry(const strake *s, int kind, int *attempt)
{
	return kind == STRAKE_UNAVAILABLE && s->socket < 0 && ++*attempt < MAX_ATTEMPTS;
}

static char *setting(const char *value, const char *variable)
{
	if (!value)
		value = getenv(variable);
	return strdup(value ? value : "");
}

int strake_connect(const strake_options *options, strake **out, strake_error *error)
{
	strake_options o = options ? *options : (strake_options){0};
	strake *s = calloc(1, sizeof *s);
	*out = NULL;
	if (!s)
		return strake__no_memory(error);
	s->socket = -1;
	s->cell = setting(o.cell, "STRAKE_CELL");
	s->agent = setting(o.agent, "STRAKE_AGENT");
	s->job = setting(o.job, "STRAKE_JOB");
	s->qos = setting(o.qos, "STRAKE_CLASS");
	int kind = s->cell && s->agent && s->job && s->qos ? find_agent(s, error) : strake__no_memory(error);
	if (kind)
		strake_disconnect(s);
	else
		*out = s;
	return kind;
}

void strake_disconnect(strake *s)
{
	if (!s)
		return;
	strake__hang_up(s);
	free(s->cell);
	free(s->agent);
	free(s->job);
	free(s->qos);
	free(s->body);
	free(s);
}

/* A call is not retried, because the agent may have carried it out. */
int strake_call(strake *s, const char *method, const char *params, char **result, strake_error *error)
{
	char byte;
	if (strake__is_current(s, s->generation) && recv(s->socket, &byte, 1, MSG_PEEK | MSG_DONTWAIT) == 0)
		strake__hang_up(s); /* the agent exited while the connection was idle */
	int kind = strake__reconnect(s, error);
	if (!kind)
		kind = strake__invoke(s, method, strdup(params ? params : "{}"), error);
	if (result && !(*result = kind ? NULL : strdup(s->body)) && !kind)
		kind = strake__no_memory(error);
	return kind;
}
