/* SPDX-License-Identifier: Apache-2.0 */
/* Minimal HTTP support for weft-docker. It reads dockerd's calls to the network driver, and sends
 * our own queries to Docker's API. */
#include "plugin/docker.h"

#include <poll.h>
#include <stdio.h>
#include <unistd.h>

#include "base/xalloc.h"
#include "cni-shim/talk.h"
#include "weft/cni.h"
#include "wire/util/http.h"

#define EVENTS "{\"event\":[\"connect\",\"disconnect\",\"rename\",\"start\"]}"

enum { MESSAGE_MAX = 4 << 20, READ_MS = 2000, POST_MS = 20000 };

cJSON *docker_api_read(int fd, struct arena *arena, const char **ret_word)
{
	_cleanup_(freep) uint8_t *room = xmalloc(MESSAGE_MAX);
	struct bytes text = { room, 0 }, body, word;
	ssize_t n;

	while (!http_split(text, &body) && poll(&(struct pollfd){ fd, POLLIN }, 1, READ_MS) > 0 &&
	       (n = read(fd, room + text.len, MESSAGE_MAX - text.len)) > 0)
		text.len += (size_t)n;
	word = http_target(text);
	*ret_word = word.len ? arena_printf(arena, "%.*s", (int)word.len, word.data) : "";
	return body.len ? json_parse(body, &(struct err){ 0 }) : NULL;
}

/* We use HTTP/1.0 so that dockerd does not reply with chunked encoding, which we cannot parse. */
int docker_api_ask(const char *api, const char *before, const char *name, const char *after)
{
	int fd = cni_is_name(name) ? talk_dial(api) : -1;

	if (fd >= 0 && dprintf(fd, "GET %s%s%s HTTP/1.0\r\n\r\n", before, name, after) > 0)
		return fd;
	close(fd);
	return -1;
}

cJSON *docker_api_get(const char *api, const char *before, const char *name, const char *after)
{
	int fd = docker_api_ask(api, before, name, after);
	const char *status = "";
	cJSON *json;
	SCOPED_ARENA(arena);

	if (fd < 0)
		return NULL;
	json = docker_api_read(fd, &arena, &status);
	close(fd);
	if (strcmp(status, "200") == 0)
		return json;
	cJSON_Delete(json);
	return strcmp(status, "404") == 0 ? cJSON_CreateObject() : NULL;
}

/* We wait longer than for a query, because Docker would carry on after we had given up. */
cJSON *docker_api_post(const char *api, const char *path, const char *body)
{
	int fd = talk_dial(api);
	const char *status;
	cJSON *json = NULL;
	SCOPED_ARENA(arena);

	if (fd < 0)
		return NULL;
	if (dprintf(fd,
		    "POST %s HTTP/1.0\r\nContent-Type: application/json\r\n"
		    "Content-Length: %zu\r\n\r\n%s",
		    path, strlen(body), body) > 0 &&
	    poll(&(struct pollfd){ fd, POLLIN }, 1, POST_MS) > 0)
		json = docker_api_read(fd, &arena, &status);
	close(fd);
	return json;
}

int docker_api_watch(const char *api)
{
	int fd = talk_dial(api);

	if (fd >= 0)
		dprintf(fd, "GET /events?filters=" EVENTS " HTTP/1.0\r\n\r\n");
	return fd;
}
