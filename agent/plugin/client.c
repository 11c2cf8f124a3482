/* SPDX-License-Identifier: Apache-2.0 */
/* Sends the requests of the Docker and podman network plugins to the agent over its Unix socket.
 * Containers are attached and detached with the CNI commands ADD and DEL. */
#include "plugin/client.h"

#include <errno.h>

#include "cni-shim/host_veth.h"
#include "cni-shim/netns.h"
#include "cni-shim/talk.h"
#include "weft/limits.h"

/* How long to keep trying to connect to the agent, and how long a whole request may take. Docker
 * abandons a driver call after 30 s, so we must time out earlier for the user to see our error. */
enum { REACH_MS = 4000, TOTAL_MS = 20000 };

void client_done(struct client *client)
{
	if (client->answer)
		weft__local__answer__free_unpacked(client->answer, NULL);
	*client = (struct client){ 0 };
}

/* Sends a request and stores the reply in client->answer. Returns -ECONNREFUSED if the agent is
 * still not running after `reach_ms`. */
static int ask_agent(struct client *client, Weft__Local__Request *request, int reach_ms,
		     const int *fds)
{
	struct talk talk = { talk_socket(), reach_ms, REACH_MS, TOTAL_MS };
	int error = 0;

	client_done(client);
	request->version = WEFT_LOCAL_VERSION;
	talk_ask(&talk, request, fds, fds ? TALK_FDS_MAX : 0, &client->answer, &error);
	if (error == ENOENT || error == ECONNREFUSED)
		return err_refuse(&client->err, ECONNREFUSED,
				  "the agent is not running on this node: see 'systemctl status "
				  "weftd'");
	if (!client->answer)
		return err_refuse(&client->err, EIO,
				  "the agent on this node does not answer: see 'journalctl -u "
				  "weftd'");
	if (client->answer->exit_code)
		return err_refuse(&client->err, client->answer->try_later ? EAGAIN : EINVAL, "%s",
				  client->answer->error);
	return 0;
}

static int ask_cni(struct client *client, Weft__Local__Cni cni, int reach_ms, const int *fds)
{
	Weft__Local__Request request = WEFT__LOCAL__REQUEST__INIT;

	cni.number = talk_number();
	request.what_case = WEFT__LOCAL__REQUEST__WHAT_CNI;
	request.cni = &cni;
	return ask_agent(client, &request, reach_ms, fds);
}

static const Weft__Local__Status *ask_status(struct client *client, bool holders, int reach_ms)
{
	Weft__Local__Request request = WEFT__LOCAL__REQUEST__INIT;
	Weft__Local__StatusAsk ask = WEFT__LOCAL__STATUS_ASK__INIT;

	ask.pods = !holders;
	ask.holders = holders;
	request.what_case = WEFT__LOCAL__REQUEST__WHAT_STATUS;
	request.status = &ask;
	return ask_agent(client, &request, reach_ms, NULL) < 0 ? NULL : client->answer->status;
}

const Weft__Local__Status *client_status(struct client *client)
{
	return ask_status(client, false, REACH_MS);
}

const Weft__Local__Status *client_status_if_running(struct client *client)
{
	return ask_status(client, false, 0);
}

const Weft__Local__Status *client_holders(struct client *client)
{
	return ask_status(client, true, 0);
}

const Weft__Local__Pod *client_add(struct client *client, const struct plugin_pod *pod)
{
	char why[NETNS_WHY_SIZE];
	int fds[TALK_FDS_MAX];
	SCOPED_ARENA(arena);

	if (netns_open(pod->netns, &fds[0], why) < 0 ||
	    netns_route_socket(fds[0], &fds[1], why) < 0)
		err_refuse(&client->err, EINVAL, "%s", why);
	else if (ask_cni(client, plugin_encode(pod, "ADD", &arena), REACH_MS, fds) == 0)
		return client->answer->pod;
	return NULL;
}

int client_update(struct client *client, const struct plugin_pod *pod)
{
	SCOPED_ARENA(arena);
	Weft__Local__Cni cni = plugin_encode(pod, "ADD", &arena);

	cni.update = true;
	return ask_cni(client, cni, REACH_MS, NULL);
}

/* If the agent is not running, we remove the container's veth ourselves, and the agent frees the
 * address when it starts and finds the veth gone. An agent that started just before our removal
 * would miss that, so we send the DEL once more afterwards. */
int client_del(struct client *client, const struct plugin_pod *pod)
{
	SCOPED_ARENA(arena);
	Weft__Local__Cni cni = plugin_encode(pod, "DEL", &arena);
	int result = ask_cni(client, cni, 0, NULL);

	if (result != -ECONNREFUSED || host_veth_remove(pod->id, pod->ifname) < 0)
		return result;
	result = ask_cni(client, cni, 0, NULL);
	return result == -ECONNREFUSED ? 0 : result;
}
