/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Makes sure that Docker has the network "weft". No other program creates it, because Docker 20.10
 * accepts two networks of one name if they are created at once, and can then use neither.
 *
 * `docker system prune` removes every network without running containers, and ignores a driver's
 * refusal. However, the name is already free when Docker tells the driver. We create the next
 * network before we answer, so the user's next command finds it.
 */
#include "plugin/docker.h"

#include <fcntl.h>
#include <sys/file.h>
#include <unistd.h>

#include "weft/codes.h"
#include "weft/containers.h"

#define DESCRIPTION                                                                          \
	"{\"Name\":\"" WEFT_NETWORK "\",\"Driver\":\"weft\",\"IPAM\":{\"Driver\":\"null\"}," \
	"\"CheckDuplicate\":true}"

/* A network of that name with another driver is the user's, so we leave it to `weftctl doctor`. */
static bool create_if_missing(const char *api, struct log *log)
{
	SCOPED_JSON(found,
		    docker_api_get(api, "/networks?filters={\"name\":[\"^", WEFT_NETWORK, "$\"]}"));
	SCOPED_JSON(answer, NULL);

	if (!found || found->child)
		return found;
	answer = docker_api_post(api, "/networks/create", DESCRIPTION);
	if (*json_text_of(answer, "Id"))
		log_line(log, LOG_INFO, "Docker lacks the network " WEFT_NETWORK " -> created");
	else if (answer)
		log_line(log, LOG_ERR, "Docker refuses the network " WEFT_NETWORK ": %s -> missing",
			 json_text_of(answer, "message"));
	return answer;
}

bool docker_network_keep(const char *api, struct log *log)
{
	SCOPED_CLIENT(client);
	const Weft__Local__Status *status = client_status_if_running(&client);
	bool is_done;
	int lock;

	/* A purge removes the network after it has stopped the agent. */
	if (!status || status->state == AGENT_IS_LEFT)
		return status;
	/* Containers that start meanwhile need docker_notes_lock(), so this is another lock. */
	lock = open(DOCKER_NETWORK_NOTES, O_DIRECTORY | O_CLOEXEC);
	(void)flock(lock, LOCK_EX);
	is_done = create_if_missing(api, log);
	close(lock);
	return is_done;
}
