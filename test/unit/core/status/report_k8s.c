/* SPDX-License-Identifier: Apache-2.0 */
/* Warnings as status shows them: each comes when it should, and goes. */
#include "core/private.h"

#include "lib/jwts.h"

/* Until the next step. */
static const Weft__Local__Status *status(struct harness *h)
{
	return harness_status(h);
}

static const char *warning(struct harness *h)
{
	const Weft__Local__Status *report = status(h);

	REQUIRE(report->n_warnings == 1);
	return report->warnings[0]->text;
}

static void start_ready(struct harness *h)
{
	fake_kube_start_alone(h);
	CHECK_UINT(status(h)->n_warnings, 0);
	CHECK_INT(status(h)->state, AGENT_IS_READY);
}

TEST(trouble_is_shown_until_it_is_over)
{
	struct k8s_news news = { .trouble = "the API server is away -> does it run?" };
	struct harness h;

	start_ready(&h);
	h.log[0] = '\0';
	fake_kube_send(&h, &news);
	fake_kube_send(&h, &news);
	CHECK_SCREEN(h.log);
	CHECK_SCREEN(warning(&h));
	CHECK_INT(status(&h)->state, AGENT_IS_READY);
	CHECK(h.k8s->ready);
	h.log[0] = '\0';
	fake_kube_wait(&h, 0);
	CHECK_UINT(status(&h)->n_warnings, 0);
	CHECK_SCREEN(h.log);
	harness_done(&h);
}

TEST(silence_is_shown_until_it_is_over)
{
	struct k8s_news news = { .trouble = "the API server is away" };
	struct harness h;

	start_ready(&h);
	fake_kube_send(&h, &news);
	harness_wait(&h, K8S_SILENCE_MS - 1);
	CHECK(strstr(warning(&h), "away") != NULL);
	harness_wait(&h, 1);
	CHECK_SCREEN(warning(&h));
	CHECK_INT(status(&h)->state, AGENT_IS_READY);
	harness_wait(&h, 105 * 1000);
	CHECK_SCREEN(warning(&h));
	fake_kube_wait(&h, 0);
	CHECK_UINT(status(&h)->n_warnings, 0);
	harness_done(&h);

	fake_kube_start(&h, 0);
	CHECK_UINT(status(&h)->n_warnings, 0);
	harness_wait(&h, K8S_SILENCE_MS);
	CHECK_SCREEN(warning(&h));
	harness_done(&h);
}

TEST(nodes_without_agent_are_shown)
{
	struct harness h;

	start_ready(&h);
	fake_kube_send_nodes(&h, 6, 11, 2);
	fake_kube_wait(&h, K8S_NEW_MS - 1);
	CHECK_UINT(status(&h)->n_warnings, 0);
	fake_kube_send_nodes(&h, 7, 11, 2); /* makes no node new */
	fake_kube_wait(&h, 1);
	CHECK_SCREEN(warning(&h));
	CHECK_INT(status(&h)->state, AGENT_IS_READY);
	/* The agent of number 11 comes and tells of itself. */
	join_proven(&h, 11);
	harness_receive_member(&h, accept_peer(&h, 11), member_update_of(11, 1, 1));
	CHECK_SCREEN(warning(&h));
	fake_kube_delete_node(&h, 7, "node-12");
	CHECK_UINT(status(&h)->n_warnings, 0);
	/* Registered again it has as long as any other. */
	fake_kube_send_nodes(&h, 8, 11, 2);
	fake_kube_wait(&h, K8S_NEW_MS - 1);
	CHECK_UINT(status(&h)->n_warnings, 0);
	harness_done(&h);
}

TEST(few_of_many_nodes_are_named)
{
	struct harness h;

	start_ready(&h);
	fake_kube_send_nodes(&h, 6, 11, 39);
	fake_kube_wait(&h, K8S_NEW_MS);
	CHECK_SCREEN(warning(&h));
	harness_done(&h);
}

/* `n` nodes beside this one, in one list, in messages of 256. */
static void tell_many(struct harness *h, uint64_t list, size_t n)
{
	struct k8s_node nodes[256] = { 0 };
	struct k8s_news news = { .list = list, .nodes = nodes };

	for (size_t at = 0; at < n; at += news.n) {
		news.first = at == 0;
		news.n = n - at < 256 ? n - at : 256;
		news.last = at + news.n == n;
		for (size_t i = 0; i < news.n; i++)
			snprintf(nodes[i].name, sizeof(nodes[i].name), "m%zu", at + i);
		fake_kube_send(h, &news);
	}
}

TEST(a_list_that_is_too_long_is_reported)
{
	struct harness h;

	start_ready(&h);
	h.log[0] = '\0';
	tell_many(&h, 6, K8S_NODES_MAX);
	CHECK_UINT(status(&h)->n_warnings, 0);
	CHECK_STR(h.log, "");
	tell_many(&h, 7, K8S_NODES_MAX + 3);
	tell_many(&h, 8, K8S_NODES_MAX + 3);
	CHECK_UINT(h.k8s->list, 8);
	CHECK_SCREEN(h.log);
	CHECK_SCREEN(warning(&h));
	/* There is room now: the list is asked for again. */
	fake_kube_delete_node(&h, 8, "m0");
	CHECK_UINT(h.k8s->list, 0);
	CHECK_UINT(status(&h)->n_warnings, 1);
	tell_many(&h, 8, K8S_NODES_MAX - 1);
	CHECK_UINT(h.k8s->list, 8);
	CHECK_UINT(status(&h)->n_warnings, 0);
	harness_done(&h);
}
