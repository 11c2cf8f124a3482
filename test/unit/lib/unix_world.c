/* SPDX-License-Identifier: Apache-2.0 */
#include "lib/unix_world.h"

static void unix_world_poll(struct world *w)
{
	if (w->enough && w->enough(w))
		fixture_satisfy(&w->fixture);
}

static void on_asked(void *arg, uint32_t client, struct bytes question)
{
	struct world *w = arg;

	w->asked++;
	w->client = client;
	bytes_free(w->question);
	w->question =
		(struct bytes){ .data = xmemdup(question.data, question.len), .len = question.len };
	if (w->answer_at_once)
		local_server_answer(&w->server, client, question);
	unix_world_poll(w);
}

static void on_gone(void *arg, uint32_t client)
{
	struct world *w = arg;

	w->gone++;
	w->left = client;
	unix_world_poll(w);
}

static void on_refused(void *arg, const char *why)
{
	struct world *w = arg;

	w->refused++;
	snprintf(w->why, sizeof(w->why), "%s", why);
	unix_world_poll(w);
}

const struct local_owner owner = {
	.asked = on_asked,
	.gone = on_gone,
	.refused = on_refused,
};

void unix_world_open(struct world *w, struct local_address place)
{
	struct err err = { 0 };

	*w = (struct world){ 0 };
	w->directory = fixture_directory();
	snprintf(w->path, sizeof(w->path), "%s/weft.sock", w->directory);
	if (place.http.ip_len == 0)
		place.path = w->path;
	fixture_init(&w->fixture);
	REQUIRE(local_server_open(&w->server, &w->fixture.loop, &place, QUESTION_MAX, &owner, w,
				  &err) == 0);
}

void unix_world_done(struct world *w)
{
	local_server_done(&w->server);
	fixture_done(&w->fixture);
	bytes_free(w->question);
	fixture_remove(w->directory);
}

void wait_until(struct world *w, bool (*enough)(const struct world *w))
{
	w->enough = enough;
	if (!enough(w))
		REQUIRE(fixture_wait(&w->fixture));
	w->enough = NULL;
}

bool one_asked(const struct world *w)
{
	return w->asked >= 1;
}

void run_what_is_ready(struct world *w)
{
	for (int i = 0; i < 5; i++)
		uv_run(&w->fixture.loop.uv, UV_RUN_NOWAIT);
}
