/* SPDX-License-Identifier: Apache-2.0 */
/* The decoders of the plugins for podman and Docker, and the agent's decoder behind them.
 *
 * Input: an HTTP message, whose body goes to each decoder. */
#include "wire/plugin/plugin.h"

#include "wire/ctl/ctl.h"
#include "wire/util/http.h"

static void send_to_agent(const struct plugin_pod *pod, bool update)
{
	SCOPED_ARENA(arena);
	Weft__Local__Request request = WEFT__LOCAL__REQUEST__INIT;
	Weft__Local__Cni cni = plugin_encode(pod, "ADD", &arena);
	struct local_request decoded;
	struct bytes frame, refusal;
	uint8_t *room;

	cni.update = update;
	request.what_case = WEFT__LOCAL__REQUEST__WHAT_CNI;
	request.cni = &cni;
	room = arena_alloc(&arena, weft__local__request__get_packed_size(&request));
	frame = (struct bytes){ room, weft__local__request__pack(&request, room) };
	local_request_decode(LOCAL_SOCKET_ROOT, frame, &arena, &decoded, &refusal,
			     &(struct err){ 0 });
}

static void decode_as_docker(const cJSON *json)
{
	struct docker_id id = { 0 };
	struct err err = { 0 };
	SCOPED_POD(pod, "a");

	pod.name = "web";
	docker_decode_id(json, &id);
	docker_check_network(json, &err);
	docker_find_name(json, &id);
	docker_decode_endpoint(json, &pod, &err);
	docker_has_own_dns(json);
	JSON_FOR_EACH (item, docker_find_portmap(json))
		docker_decode_port(item, &(struct host_port){ 0 }, &(uint16_t){ 0 }, &err);
	docker_decode_bridges(json, json, &pod);
	docker_is_on_others(json, json);
	docker_listed_name(json);
	docker_may_ask(json, json);
	docker_fits_image(json, json);
	docker_decode_container(json, &id, &pod);
	send_to_agent(&pod, true);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct bytes message = { data, size }, body;
	struct err err = { 0 };
	SCOPED_JSON(json, NULL);
	SCOPED_POD(pod, "");

	http_split(message, &body);
	http_target(message);
	json = json_parse(body, &err);
	decode_as_docker(json);
	pod.netns = "/run/netns/a";
	if (netavark_decode(json, true, 1, &pod, &err) == 0)
		send_to_agent(&pod, false);
	if (cJSON_IsObject(json))
		netavark_create(json, &err);
	return 0;
}
