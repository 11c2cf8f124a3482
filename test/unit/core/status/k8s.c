/* SPDX-License-Identifier: Apache-2.0 */
/* Warnings as status shows them: each comes when it should, and goes. */
#include "core/private.h"

#include "tokens.h"

/* Until the next step. */
static const struct status_report *status(struct door *door)
{
	return door_ask(door, REQUEST_STATUS, "").status;
}

static const char *warning(struct door *door)
{
	const struct status_report *report = status(door);

	REQUIRE(report->n_warnings == 1);
	return report->warnings[0].text;
}

static void start_ready(struct door *door)
{
	start_alone(door);
	CHECK_UINT(status(door)->n_warnings, 0);
	CHECK_STR(agent_state_name(status(door)->state), "ready");
}

TEST(trouble_is_shown_until_it_is_over)
{
	struct k8s_news news = { .trouble = "the API server is away -> does it run?" };
	struct door door;

	start_ready(&door);
	door.said[0] = '\0';
	tell(&door, &news);
	tell(&door, &news);
	CHECK_STR(door.said, "weft-kube: the API server is away -> does it run?\n");
	CHECK_STR(warning(&door), "weft-kube: the API server is away -> does it run? (traffic "
				  "continues; new nodes may not be noticed)");
	CHECK_STR(agent_state_name(status(&door)->state), "ready");
	CHECK(door.k8s.ready);
	door.said[0] = '\0';
	wait(&door, 0);
	CHECK_UINT(status(&door)->n_warnings, 0);
	CHECK_STR(door.said, "weft-kube: the problem is over -> node updates continue\n");
	door_done(&door);
}

TEST(silence_is_shown_until_it_is_over)
{
	struct k8s_news news = { .trouble = "the API server is away" };
	struct door door;

	start_ready(&door);
	tell(&door, &news);
	door_wait(&door, K8S_SILENCE_MS - 1);
	CHECK(strstr(warning(&door), "away") != NULL);
	door_wait(&door, 1);
	CHECK_STR(warning(&door),
		  "weft-kube, which runs beside this agent, has been silent for 15 s: traffic "
		  "continues, new nodes are not noticed; check that it runs, and read its log");
	CHECK_STR(agent_state_name(status(&door)->state), "ready");
	door_wait(&door, 105 * 1000);
	CHECK(strstr(warning(&door), "silent for 2 min:") != NULL);
	wait(&door, 0);
	CHECK_UINT(status(&door)->n_warnings, 0);
	door_done(&door);

	start(&door, 0);
	CHECK_UINT(status(&door)->n_warnings, 0);
	door_wait(&door, K8S_SILENCE_MS);
	CHECK(strstr(warning(&door), "has been silent for 15 s") != NULL);
	door_done(&door);
}

TEST(nodes_without_agent_are_shown)
{
	struct door door;

	start_ready(&door);
	tell_nodes(&door, 6, 11, 2);
	wait(&door, K8S_NEW_MS - 1);
	CHECK_UINT(status(&door)->n_warnings, 0);
	tell_nodes(&door, 7, 11, 2); /* makes no node new */
	wait(&door, 1);
	CHECK_STR(warning(&door),
		  "Kubernetes lists 3 nodes; no agent is known on: node-11, node-12; pods there "
		  "get no address: check that Weft's own pod runs there, and that its TCP port "
		  "6785 can be reached");
	CHECK_STR(agent_state_name(status(&door)->state), "ready");
	/* The agent of number 11 comes and tells of itself. */
	join_proven(&door, 11);
	door_tell(&door, linked(&door, 11), door_member_of(11, 1, 1));
	CHECK(strstr(warning(&door), "lists 3 nodes; no agent is known on: node-12;") != NULL);
	tell_gone(&door, 7, "node-12");
	CHECK_UINT(status(&door)->n_warnings, 0);
	/* Registered again it has as long as any other. */
	tell_nodes(&door, 8, 11, 2);
	wait(&door, K8S_NEW_MS - 1);
	CHECK_UINT(status(&door)->n_warnings, 0);
	door_done(&door);
}

TEST(few_of_many_nodes_are_named)
{
	struct door door;

	start_ready(&door);
	tell_nodes(&door, 6, 11, 39);
	wait(&door, K8S_NEW_MS);
	CHECK(strstr(warning(&door),
		     "lists 40 nodes; no agent is known on: node-11, node-12, node-13, node-14, "
		     "node-15 and 34 more; pods") != NULL);
	door_done(&door);
}

/* `n` nodes beside this one, in one list, in messages of 256. */
static void tell_many(struct door *door, uint64_t list, size_t n)
{
	struct k8s_node nodes[256] = { 0 };
	struct k8s_news news = { .list = list, .nodes = nodes };

	for (size_t at = 0; at < n; at += news.n) {
		news.first = at == 0;
		news.n = n - at < 256 ? n - at : 256;
		news.last = at + news.n == n;
		for (size_t i = 0; i < news.n; i++)
			snprintf(nodes[i].name, sizeof(nodes[i].name), "m%zu", at + i);
		tell(door, &news);
	}
}

static size_t times(const char *text, const char *part)
{
	size_t n = 0;

	while ((text = strstr(text, part)) != NULL) {
		text += strlen(part);
		n++;
	}
	return n;
}

TEST(a_list_that_is_too_long_is_said)
{
	struct door door;

	start_ready(&door);
	door.said[0] = '\0';
	tell_many(&door, 6, K8S_NODES_MAX);
	CHECK_UINT(status(&door)->n_warnings, 0);
	CHECK_STR(door.said, "");
	tell_many(&door, 7, K8S_NODES_MAX + 3);
	tell_many(&door, 8, K8S_NODES_MAX + 3);
	CHECK_UINT(door.k8s.list, 8);
	CHECK_UINT(times(door.said, "the API server lists more than 16384 other nodes -> the "
				    "rest is ignored\n"),
		   1);
	CHECK_STR(warning(&door),
		  "Kubernetes lists more than 16384 other nodes, which is more than Weft can "
		  "serve: the rest is ignored; delete Nodes that no longer exist");
	/* There is room now: the list is asked for again. */
	tell_gone(&door, 8, "m0");
	CHECK_UINT(door.k8s.list, 0);
	CHECK_UINT(status(&door)->n_warnings, 1);
	tell_many(&door, 8, K8S_NODES_MAX - 1);
	CHECK_UINT(door.k8s.list, 8);
	CHECK_UINT(status(&door)->n_warnings, 0);
	door_done(&door);
}
