/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Finds out for which container Docker is asking an address, so that it can have its old one.
 *
 * The call does not say. However, Docker keeps the container locked until we have answered, and
 * `docker inspect` waits for that lock. We therefore inspect every container that could be asking,
 * and rule out each one for which an answer comes. If just one is left, that is the one. A slow
 * Docker can thus keep us from knowing, but cannot mislead us.
 *
 * Containers that start together are all locked. The call lists the asker's ports, which rules out
 * those whose image exposes others. If several are still left, we do not guess.
 */
#include "plugin/docker.h"

#include <fcntl.h>
#include <poll.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/xalloc.h"

/* Exists while dockerd does not serve its API, so that only its first container waits for it. */
#define API_IS_SILENT DOCKER_ENDPOINT_NOTES "/silent"

enum { QUIET_MS = 25, QUIET_ROUNDS = 6 };

struct suspects {
	size_t n;
	struct suspect {
		const cJSON *container; /* its entry in Docker's list */
		uint64_t holder;        /* 0 if no address is remembered for it */
	} * items;
	struct pollfd *inspections; /* one for each item */
};

static bool is_remembered(const Weft__Local__Status *status, uint64_t holder)
{
	for (size_t i = 0; i < status->n_holders; i++)
		if (status->holders[i] == holder)
			return true;
	return false;
}

static struct suspects list_suspects(const Weft__Local__Status *status, const cJSON *network,
				     const cJSON *containers)
{
	size_t most = (size_t)cJSON_GetArraySize(containers) + 1;
	struct suspects all = { 0, xcalloc(most, sizeof(*all.items)),
				xcalloc(most, sizeof(*all.inspections)) };

	JSON_FOR_EACH (container, containers) {
		uint64_t holder =
			plugin_holder(json_text_of(network, "Name"), docker_listed_name(container));

		if (!docker_may_ask(container, network))
			continue;
		all.inspections[all.n].fd = -1;
		all.items[all.n++] =
			(struct suspect){ container, is_remembered(status, holder) ? holder : 0 };
	}
	return all;
}

static void rule_out(struct suspects *all, size_t at)
{
	close(all->inspections[at].fd);
	all->n--;
	all->items[at] = all->items[all->n];
	all->inspections[at] = all->inspections[all->n];
}

/* Whether it would make a difference to know more. */
static bool is_open(const struct suspects *all)
{
	for (size_t i = 0; all->n > 1 && i < all->n; i++)
		if (all->items[i].holder)
			return true;
	return false;
}

static bool rule_out_unlocked(struct suspects *all)
{
	size_t before = all->n;

	poll(all->inspections, all->n, QUIET_MS);
	for (size_t i = all->n; i-- > 0;)
		if (all->inspections[i].revents)
			rule_out(all, i);
	return all->n < before;
}

static void rule_out_by_ports(struct suspects *all, const char *api, const cJSON *call)
{
	for (size_t i = all->n; i-- > 0;) {
		const char *id = strchr(json_text_of(all->items[i].container, "ImageID"), ':');
		SCOPED_JSON(image, docker_api_get(api, "/images/", id ? id + 1 : "", "/json"));

		if (!docker_fits_image(call, image))
			rule_out(all, i);
	}
}

/* Each quiet round includes requests to Docker, so our patience grows when Docker is busy. */
static void narrow_down(struct suspects *all, const char *api, const cJSON *call)
{
	for (size_t i = 0; i < all->n && is_open(all); i++) {
		const char *id = json_text_of(all->items[i].container, "Id");

		all->inspections[i] =
			(struct pollfd){ docker_api_ask(api, "/containers/", id, "/json"), POLLIN };
	}
	for (int quiet = 0; quiet < QUIET_ROUNDS && is_open(all);) {
		if (rule_out_unlocked(all))
			continue;
		rule_out_by_ports(all, api, call);
		quiet++;
	}
}

void docker_asker_resume(void)
{
	(void)unlink(API_IS_SILENT);
}

uint64_t docker_asker_find(const char *api, const cJSON *call, const struct docker_id *id)
{
	SCOPED_CLIENT(client);
	const Weft__Local__Status *status = client_holders(&client);
	SCOPED_JSON(containers, NULL);
	SCOPED_JSON(network, NULL);
	struct suspects all;
	uint64_t holder;

	if (!status || status->n_holders == 0 || access(API_IS_SILENT, F_OK) == 0)
		return 0;
	network = docker_api_get(api, "/networks/", id->network, "");
	if (!network) {
		close(creat(API_IS_SILENT, 0600));
		return 0;
	}
	containers = docker_api_get(api, "/containers/", "json", "?all=1");
	all = list_suspects(status, network, containers);
	narrow_down(&all, api, call);
	holder = all.n == 1 ? all.items[0].holder : 0;
	while (all.n > 0)
		rule_out(&all, 0);
	free(all.items);
	free(all.inspections);
	return holder;
}
