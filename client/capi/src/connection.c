/* Finding the agent, and reconnecting to it. */
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <spawn.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <sys/wait.h>
#include <unistd.h>

#include "internal.h"

#define NODE_SOCKET "/run/strake-agent/agent.sock"

enum {
	RECONNECT_PAUSE_MS = 50,
	NODE_AGENT_MS = 30000,
	/* A request that breaks this many connections is not sent again. */
	MAX_ATTEMPTS = 3
};

/* Refuses an agent before release 0.6.0, by its reply to hello. A version that names no release passes. */
static int check_release(const strake *s, strake_error *error)
{
	char release[64];
	strake__string(s->body, "release", release, sizeof release);
	const char *number = release + (*release == 'v');
	if (strncmp(number, "0.", 2) != 0 || number[2] < '1' || number[2] > '5' || number[3] != '.')
		return 0;
	return strake__fail(error, STRAKE_VERSION, "upgrade strake on this node, and restart the agent",
			    "the agent at %s runs strake %s, and this library needs 0.6.0 or later", s->path, release);
}

int strake__connect_to(strake *s, const char *path, strake_error *error)
{
	struct sockaddr_un address = {.sun_family = AF_UNIX};
	if (strlen(path) >= MAX_PATH)
		return strake__fail(error, STRAKE_INVALID_ARGUMENT, "", "the socket path %s is longer than %d bytes", path, MAX_PATH - 1);
	strcpy(address.sun_path, path);
	strcpy(s->path, path);
	/* It connects without blocking, and so fails if the agent's backlog is full. */
	s->socket = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
	struct timeval tick = {.tv_sec = TICK_MS / 1000};
	s->pid = getpid();
	s->generation++;
	int kind;
	if (s->socket < 0 || TEMP_FAILURE_RETRY(connect(s->socket, (struct sockaddr *)&address, sizeof address)) != 0 ||
	    fcntl(s->socket, F_SETFL, 0) != 0 || setsockopt(s->socket, SOL_SOCKET, SO_RCVTIMEO, &tick, sizeof tick) != 0)
		kind = strake__fail(error, errno == EACCES ? STRAKE_PERMISSION_DENIED : STRAKE_UNAVAILABLE,
				    "start an agent with `strake agent serve`, or unset STRAKE_AGENT", "connect to the agent at %s: %m", path);
	else
		kind = strake__invoke(s, "hello", strake__json("{\"version\":1,\"cell\":%q,\"job\":%q,\"class\":%q}", s->cell, s->job, s->qos), error);
	if (!kind)
		kind = check_release(s, error);
	if (kind)
		strake__hang_up(s);
	return kind;
}

/* Starts a program with one extra environment variable, and its output in a pipe. Returns 0 or an errno value. */
static int spawn(char *const argv[], char *variable, pid_t *pid, int *output)
{
	size_t count = 0;
	while (environ && environ[count])
		count++;
	char **variables = calloc(count + 2, sizeof *variables);
	int ends[2];
	if (!variables || pipe2(ends, O_CLOEXEC) != 0) {
		int failure = errno;
		free(variables);
		return failure;
	}
	variables[0] = variable; /* first, so that it overrides an inherited one */
	for (size_t i = 0; i < count; i++)
		variables[i + 1] = environ[i];
	posix_spawn_file_actions_t actions;
	posix_spawn_file_actions_init(&actions);
	posix_spawn_file_actions_adddup2(&actions, ends[1], STDOUT_FILENO);
	posix_spawn_file_actions_adddup2(&actions, ends[1], STDERR_FILENO);
	int failure = posix_spawnp(pid, argv[0], &actions, NULL, argv, variables);
	posix_spawn_file_actions_destroy(&actions);
	free(variables);
	close(ends[1]);
	*output = ends[0];
	if (failure)
		close(ends[0]);
	return failure;
}

/* Keeps the start of a program's output and reaps it. At the deadline it kills the program. */
static int collect(strake *s, pid_t pid, int from, char *output, size_t size, strake_error *error)
{
	size_t used = 0;
	int kind;
	for (ssize_t n; (kind = strake__await(s, from, POLLIN, "the cell has not answered a new private agent", 0, error)) == 0 &&
			(n = TEMP_FAILURE_RETRY(read(from, output + used, size - 1 - used))) > 0;)
		used += (size_t)n;
	output[used] = 0;
	close(from);
	if (kind)
		kill(pid, SIGKILL);
	TEMP_FAILURE_RETRY(waitpid(pid, NULL, 0)); /* the output has the result, even if the application reaps the child */
	return kind;
}

static int connect_to_private(strake *s, strake_error *error)
{
	char *binary = getenv("STRAKE_BIN"), output[8192], path[MAX_PATH + 1], owner[48];
	char *argv[] = {binary && *binary ? binary : "strake", "agent", "start", "-o", "json", *s->cell ? "--cell" : NULL, s->cell, NULL};
	snprintf(owner, sizeof owner, "STRAKE_AGENT_OWNER=%d", (int)s->owner);
	pid_t pid = 0;
	int from = -1;
	if ((errno = spawn(argv, owner, &pid, &from)) != 0)
		return strake__fail(error, STRAKE_NOT_FOUND, "install strake on PATH, or set STRAKE_BIN or STRAKE_AGENT", "start a private agent: run %s: %m", argv[0]);
	int kind = collect(s, pid, from, output, sizeof output, error);
	if (kind)
		return kind;
	const char *json = strchr(output, '{'), *failure = strake__member(json, "error");
	if (failure)
		return strake__fail_json(error, STRAKE_UNAVAILABLE, failure);
	strake__string(json, "socket", path, sizeof path);
	if (!*path)
		return strake__fail(error, STRAKE_UNAVAILABLE, "", "start a private agent: %s printed no socket: %s", argv[0], output);
	return strake__connect_to(s, path, error);
}

static int find_agent(strake *s, strake_error *error)
{
	if (*s->agent)
		return strake__connect_to(s, s->agent, error);
	/* Fall back to a private agent if the node agent does not answer. */
	int64_t deadline = s->wait.deadline, limit = strake__now() + NODE_AGENT_MS;
	s->wait.deadline = limit < deadline ? limit : deadline;
	int kind = strake__connect_to(s, NODE_SOCKET, NULL);
	s->wait.deadline = deadline;
	if (kind == STRAKE_DEADLINE && strake__tick(s, "the agent at " NODE_SOCKET " does not answer", 0, error))
		return kind;
	return kind ? connect_to_private(s, error) : 0;
}

bool strake__is_current(const strake *s, uint64_t generation)
{
	return s->socket >= 0 && s->pid == getpid() && generation == s->generation;
}

/* Connects unless this process is connected. It waits for an agent until the deadline. */
int strake__reconnect(strake *s, strake_error *error)
{
	if (strake__is_current(s, s->generation))
		return 0;
	strake__hang_up(s);
	for (;; usleep(RECONNECT_PAUSE_MS * 1000)) {
		strake_error why;
		int kind = find_agent(s, &why);
		if (kind != STRAKE_UNAVAILABLE) {
			if (kind && error)
				*error = why;
			return kind;
		}
		if ((kind = strake__tick(s, why.message, 0, error)) != 0)
			return kind;
	}
}

/* Reports whether a request failed because its connection broke, and may be retried. */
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
	return strake_connect_timeout(options, 0, out, error);
}

int strake_connect_timeout(const strake_options *options, uint32_t timeout_ms, strake **out, strake_error *error)
{
	strake_options o = options ? *options : (strake_options){0};
	strake *s = calloc(1, sizeof *s);
	*out = NULL;
	if (!s)
		return strake__no_memory(error);
	s->socket = -1;
	s->owner = getpid();
	s->timeout_ms = timeout_ms;
	s->cell = setting(o.cell, "STRAKE_CELL");
	s->agent = setting(o.agent, "STRAKE_AGENT");
	s->job = setting(o.job, "STRAKE_JOB");
	s->qos = setting(o.qos, "STRAKE_CLASS");
	strake__begin(s, 0, "connect", "");
	int kind;
	if (!s->cell || !s->agent || !s->job || !s->qos)
		kind = strake__no_memory(error);
	else /* without a timeout, a wrong address would be retried for ever */
		kind = timeout_ms ? strake__reconnect(s, error) : find_agent(s, error);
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
	strake__begin(s, 0, method, "");
	if (strake__is_current(s, s->generation) && recv(s->socket, &byte, 1, MSG_PEEK | MSG_DONTWAIT) == 0)
		strake__hang_up(s); /* the agent exited while the connection was idle */
	int kind = strake__reconnect(s, error);
	if (!kind)
		kind = strake__invoke(s, method, strdup(params ? params : "{}"), error);
	if (result && !(*result = kind ? NULL : strdup(s->body)) && !kind)
		kind = strake__no_memory(error);
	return kind;
}
