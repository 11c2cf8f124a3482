/* SPDX-License-Identifier: Apache-2.0 */
#include "core/pod/cni.h"

#include <stdlib.h>

#include "base/text.h"
#include "base/vec.h"
#include "core/node/node.h"
#include "core/node/reply.h"
#include "core/pod/hostport.h"
#include "core/pod/lifecycle.h"
#include "core/pod/static_ip.h"

void pod_requests_done(struct pod_requests *requests)
{
	for (size_t i = 0; i < requests->n_hungry; i++)
		extras_free(&requests->hungry[i].request.pod.extras);
	for (size_t i = 0; i < requests->n_waiting; i++)
		extras_free(&requests->waiting[i].pod.extras);
	free(requests->hungry);
	free(requests->waiting);
	*requests = (struct pod_requests){ 0 };
}

/* A request that waits owns its extras. */
static struct request hold_request(const struct request *request)
{
	struct request held = *request;

	held.pod.extras = extras_copy(&request->pod.extras);
	return held;
}

/* The result lasts for this step. */
static struct request release_request(struct core *core, struct request *held)
{
	struct request request = *held;

	request.pod.extras = extras_copy_into(&core->out.arena, &held->pod.extras);
	extras_free(&held->pod.extras);
	return request;
}

static struct request remove_hungry(struct core *core, size_t at)
{
	struct pod_requests *all = &core->pod_requests;
	struct request request = release_request(core, &all->hungry[at].request);

	VEC_REMOVE(all->hungry, all->n_hungry, at);
	return request;
}

/* ---- requests for a busy pod */

static bool is_for(const struct request *request, const struct pod *pod)
{
	return strcmp(request->pod.container_id, pod->container_id) == 0 &&
	       strcmp(request->pod.ifname, pod->ifname) == 0;
}

static void wait_on(struct core *core, const struct pod *pod, const struct request *request)
{
	struct pod_requests *all = &core->pod_requests;
	size_t n = 0;

	for (size_t i = 0; i < all->n_waiting; i++)
		n += is_for(&all->waiting[i], pod);
	if (n == POD_WAITERS_MAX) {
		answer_refuse(core, request->client, ANSWER_TRY_LATER, "send one request at a time",
			      "%d requests for this pod are waiting already", POD_WAITERS_MAX);
		return;
	}
	*VEC_PUSH(all->waiting, all->n_waiting, all->cap_waiting) = hold_request(request);
}

static size_t take_waiting(struct core *core, const struct pod *pod,
			   struct request ret[static POD_WAITERS_MAX])
{
	struct pod_requests *all = &core->pod_requests;
	size_t n = 0, kept = 0;

	for (size_t i = 0; i < all->n_waiting; i++) {
		if (is_for(&all->waiting[i], pod))
			ret[n++] = release_request(core, &all->waiting[i]);
		else
			all->waiting[kept++] = all->waiting[i];
	}
	all->n_waiting = kept;
	return n;
}

void pod_requests_refuse_waiting(struct core *core, const struct pod *pod, const char *why)
{
	struct request waiting[POD_WAITERS_MAX];
	size_t n = take_waiting(core, pod, waiting);

	for (size_t i = 0; i < n; i++)
		answer_refuse(core, waiting[i].client, ANSWER_FAILED, "the runtime will retry",
			      "%s", why);
}

void pod_requests_wake(struct core *core, struct pod *pod, bool gone)
{
	struct request awake[POD_WAITERS_MAX];
	size_t n = take_waiting(core, pod, awake);

	if (gone)
		pods_remove(&core->pods, pod);
	for (size_t i = 0; i < n; i++) {
		if (awake[i].type == REQUEST_ADD)
			pod_requests_add(core, &awake[i]);
		else
			pod_requests_del(core, &awake[i]);
	}
}

/* ---- ADD */

static const char *no_further_block(const struct core *core, char text[static TEXT_LEN_MAX + 1])
{
	if (core->blocks.n >= ledger_max_blocks(&core->view))
		return answer_limit_words(core, text);
	if (ledger_is_full(&core->view) && core->session.state == SESSION_ATTACHED)
		return "the range is full; unused blocks come back within 2 minutes, or see "
		       "'weftctl range --help'";
	if (!core_in_cluster(core))
		return "no cluster found yet";
	if (core->view.version == 0 && !core->session.why[0])
		return "no linked peer has the ledger; is the founder's agent running?";
	return core->session.why[0] ? core->session.why : "the keeper has not granted one yet";
}

static void say_no_address(const struct core *core, struct answer *ret)
{
	struct blocks_counts counts = blocks_count(&core->blocks);
	char text[TEXT_LEN_MAX + 1];
	const char *why = no_further_block(core, text);

	if (clone_alarm(core))
		answer_say(ret, ANSWER_TRY_LATER, "give each node its own disk and machine-id",
			   "another agent runs with this node's identity: this node gives no "
			   "new addresses");
	else if (core->session.state == SESSION_LEFT)
		answer_say(ret, ANSWER_TRY_LATER, "run 'weftctl status' on this node", "%s", why);
	else if (core->session.leave_wanted)
		answer_say(ret, ANSWER_TRY_LATER, "'weftctl leave' shows what it waits for",
			   "this node is leaving the cluster, and accepts no new pods");
	else if (core->clock.holds)
		answer_say(
			ret, ANSWER_TRY_LATER, "start another node, or run 'weftctl peers'",
			"this node's clock jumped, as after a restored snapshot: it gives no new "
			"addresses until another node confirms the ledger");
	else if (counts.confirmed == 0)
		answer_say(ret, ANSWER_TRY_LATER,
			   "run 'weftctl status' on this node to see what it waits for",
			   "this node has no block of addresses yet: %s", why);
	else
		answer_say(ret, ANSWER_TRY_LATER,
			   "run 'weftctl ipam' to see which node owns how much",
			   "no free address: %u in use and %u resting of %u in %u block%s; no "
			   "further block: %s",
			   counts.used, counts.resting, counts.size, counts.confirmed,
			   counts.confirmed == 1 ? "" : "s", why);
}

static void say_another_cluster(struct answer *ret)
{
	answer_say(ret, ANSWER_TRY_LATER, "run 'weftctl status' on this node for more",
		   "the ConfigMap names another cluster than this node's, and the same addresses "
		   "may be in use there");
}

/* False: refuse at once, as waiting for an address would not help. */
static bool serves(const struct core *core, struct answer *ret_why)
{
	if (core->stopping)
		answer_say(ret_why, ANSWER_TRY_LATER, "retry when it runs again",
			   "the agent is stopping");
	else if (core->settings.gossip_only)
		answer_say(ret_why, ANSWER_FAILED, "start weftd without this flag",
			   "weftd runs with --data-plane=off: this node serves no pods");
	else if (!core->underlay.have)
		answer_say(ret_why, ANSWER_TRY_LATER,
			   "a pod would reach only this node; the agent retries by itself",
			   "this node has no address that other nodes can reach: %s",
			   core->underlay.text);
	else if (platform_is_another(core))
		say_another_cluster(ret_why);
	else if (clone_alarm(core))
		say_no_address(core, ret_why);
	else if (core->pods.n >= PODS_MAX)
		answer_say(ret_why, ANSWER_TRY_LATER, "delete some of them",
			   "%d pods are attached here, which is the limit", PODS_MAX);
	else
		return true;
	return false;
}

/* Is there an address for one more, at once or within the wait? Under pressure none rests longer
 * than that. */
static bool has_address(const struct core *core)
{
	struct blocks_counts counts = blocks_count(&core->blocks);

	return !core->session.leave_wanted &&
	       counts.free + counts.resting > core->pod_requests.n_hungry;
}

_Static_assert((int)REST_PRESSED_MS <= (int)POD_WAIT_MS, "what rests can be waited for");

/* Is a block likely to come within the wait? */
static bool block_may_come(const struct core *core)
{
	return !core->stopping && core->session.state != SESSION_DENIED &&
	       core->session.state != SESSION_LEFT && !core->session.leave_wanted &&
	       (core->blocks.n < ledger_max_blocks(&core->view) ||
		blocks_count(&core->blocks).confirmed < core->blocks.n);
}

/* In a burst the addresses run out for a moment, and ADDs wait for the next block. A runtime that
 * heard "not ready" then would report the whole node as NotReady. */
static bool awaits_block(const struct core *core)
{
	return core->session.state == SESSION_ATTACHED && core->pod_requests.short_with > 0 &&
	       block_may_come(core) && !ledger_is_full(&core->view) &&
	       instant_diff_ms(core->out.now, core->pod_requests.short_since) < POD_WAIT_MS;
}

bool pod_requests_ready(const struct core *core, struct answer *ret_why)
{
	ret_why->cause = WARNING_OTHER;
	if (!serves(core, ret_why)) {
		ret_why->cause = core->underlay.have ? WARNING_OTHER : WARNING_NO_UNDERLAY;
		return false;
	}
	if (core->runtime_trouble[0]) {
		answer_say(ret_why, ANSWER_TRY_LATER,
			   "the runtime sends no ADD until this is fixed", "%s",
			   core->runtime_trouble);
		ret_why->cause = WARNING_CNI_PROGRAM;
		return false;
	}
	if (core->kernel.no_table[0]) {
		answer_say(ret_why, ANSWER_TRY_LATER,
			   "Weft needs Linux 5.10 or later; it is tried again by itself",
			   "nothing guards pods and nodes: %s", core->kernel.no_table);
		return false;
	}
	if (core->kernel.no_tunnel) {
		answer_say(ret_why, ANSWER_TRY_LATER, "fix this; the agent retries by itself",
			   "there is no tunnel to other nodes: %s", core->kernel.text);
		ret_why->cause = core->kernel.cause;
		return false;
	}
	/* So a rollout of --encrypt=all stops at the first nodes that it cuts off. */
	if (lanes_cut_off(&core->lanes)) {
		answer_say(ret_why, ANSWER_TRY_LATER, "fix this; the agent retries by itself",
			   "this node must encrypt, and cannot: %s",
			   core->lanes.trouble ? lanes_no_wg(core) : "its device is not up yet");
		ret_why->cause = WARNING_NO_WIREGUARD;
		return false;
	}
	/* An ADD is tried nevertheless; this is over when a record could be written. */
	if (core->trouble[0] && core->trouble_of == STORE_PODS) {
		answer_say(ret_why, ANSWER_IO, "check the agent's --run directory", "%s",
			   core->trouble);
		return false;
	}
	if ((has_address(core) || awaits_block(core)) && !core->clock.holds)
		return core->pod_hooks->admits(core->top, ret_why);
	say_no_address(core, ret_why);
	return false;
}

static bool is_hopeless(const struct core *core, const struct request *request)
{
	struct answer why;

	return request->pod.ip && !exact_may_come(core, request->pod.ip, &why);
}

static void refuse_no_address(struct core *core, const struct request *request)
{
	uint32_t ip = request->pod.ip;
	char text[TEXT_LEN_MAX + 1];
	struct answer why;

	if (has_address(core) && !core->pod_hooks->admits(core->top, &why)) {
		answer_refuse_as(core, request->client, &why);
		return;
	}
	if (!ip || core->clock.holds)
		say_no_address(core, &why);
	else if (serves(core, &why) && exact_may_come(core, ip, &why))
		answer_say(&why, ANSWER_TRY_LATER, "run 'weftctl status' on this node",
			   "this node cannot give %s yet: %s", text_ip4(TEXT_BUF(IP4), ip),
			   blocks_of_ip(&core->blocks, ip) ? "its block does not serve"
							   : no_further_block(core, text));
	answer_refuse_as(core, request->client, &why);
}

/* A pod must not start before the facts that judge it. Its own labels are not waited for long. */
static bool lacks_facts(const struct core *core, const struct request *request, bool patient)
{
	struct answer why;

	return !core->pod_hooks->admits(core->top, &why) ||
	       (patient && !MUTANT(no_wait_for_labels) &&
		core->pod_hooks->labels_may_come(core->top, &request->pod));
}

static struct instant labels_deadline(const struct hungry *hungry)
{
	return instant_add_ms(hungry->until, LABELS_WAIT_MS - POD_WAIT_MS);
}

static bool take_address(struct core *core, const struct request *request, uint32_t *ret_ip)
{
	*ret_ip = request->pod.ip;
	return *ret_ip ? blocks_take_exact(&core->blocks, core->out.now, *ret_ip)
		       : blocks_take(&core->blocks, core->out.now, ret_ip);
}

static void wait_for_address(struct core *core, const struct request *request)
{
	struct pod_requests *all = &core->pod_requests;

	if ((!has_address(core) && !block_may_come(core)) || all->n_hungry >= PODS_MAX ||
	    is_hopeless(core, request)) {
		refuse_no_address(core, request);
		return;
	}
	*VEC_PUSH(all->hungry, all->n_hungry, all->cap_hungry) =
		(struct hungry){ .request = hold_request(request),
				 .until = instant_add_ms(core->out.now, POD_WAIT_MS) };
}

static void add_again(struct core *core, struct pod *pod, const struct request *request)
{
	/* A pod that has yielded its ports must claim them anew. */
	bool repeated = pod->number == request->pod.number && pod->number != 0 &&
			(pod->has_end || pod->extras.n_ports == request->pod.extras.n_ports);
	char ip[TEXT_IP4_MAX];

	if (pod->state != POD_UP) {
		wait_on(core, pod, request);
		return;
	}
	if (!repeated && !pod->has_end) {
		/* Detached when there was no agent, and now attached anew. */
		wait_on(core, pod, request);
		pod_steps_unwire(core, pod);
		return;
	}
	if (!repeated) {
		text_ip4(ip, pod->ip);
		answer_refuse(core, request->client, ANSWER_DUPLICATE,
			      "the runtime must send DEL before it sends ADD again",
			      "%s of this pod has an address already: %s on %s",
			      request->pod.ifname, ip, pod->host_if);
		return;
	}
	if (!pod->earlier && pod->has_end) {
		answer_pod(core, pod, request->client);
		return;
	}
	/* The same request again: the agent that got it died before it answered. How far it came is
	 * unknown, so wire the pod again. */
	pod->earlier = true;
	pod->kept &= pod->has_end; /* else it never ran, and is judged like a new one */
	pod->client = request->client;
	pod_steps_wire(core, pod);
}

static void add_new(struct core *core, const struct request *request, uint32_t ip)
{
	const struct pod_request *asked = &request->pod;
	struct record_pod record = {
		.ip = ip,
		.prefix6 = ipv6_for_new_pod(core),
		.number = asked->number,
		.mtu = lanes_pod_mtu(core),
		.made_at_s = asked->wall_s,
		.extras = asked->extras,
	};
	struct answer why;

	if (!ports_claim(core, asked, &why)) {
		blocks_untake(&core->blocks, ip);
		answer_refuse_as(core, request->client, &why);
		return;
	}
	memcpy(record.container_id, asked->container_id, sizeof(record.container_id));
	memcpy(record.ifname, asked->ifname, sizeof(record.ifname));
	memcpy(record.pod, asked->pod, sizeof(record.pod));
	memcpy(record.netns, asked->netns, sizeof(record.netns));
	core->pod_hooks->add_labels(core->top, request, &record);
	pod_steps_record(core, &record, request->client);
}

void pod_requests_add(struct core *core, const struct request *request)
{
	struct pod *pod = pods_find(&core->pods, request->pod.container_id, request->pod.ifname);
	struct answer why;
	uint32_t ip;

	if (pod && !core->stopping)
		add_again(core, pod, request);
	else if (!serves(core, &why) || !exact_ip6_fits(core, &request->pod, &why) ||
		 !ports_are_settled(core, &request->pod, &why))
		answer_refuse_as(core, request->client, &why);
	else if (core->session.leave_wanted || core->pod_requests.n_hungry || core->clock.holds ||
		 lacks_facts(core, request, true) || !take_address(core, request, &ip))
		wait_for_address(core, request);
	else
		add_new(core, request, ip);
}

/* ---- CHECK */

static void answer_checked(struct core *core, const struct pod *pod, uint32_t client)
{
	struct wire_pod *wire = pod_steps_describe(core, pod);

	if (!pod_is_under(pod, core->ipv6.prefix))
		wire->ip6 = (struct ip){ 0 }; /* the node no longer serves it */
	answer_new(core, client)->check = wire;
}

void pod_requests_check(struct core *core, const struct request *request)
{
	const struct pod *pod =
		pods_find(&core->pods, request->pod.container_id, request->pod.ifname);
	char ip[TEXT_IP4_MAX];

	if (!pod || pod->state != POD_UP || !pod->has_end)
		answer_refuse(core, request->client, ANSWER_FAILED, "recreate the pod",
			      "%s of this pod is not attached", request->pod.ifname);
	else if (!core_may_own(core, pod->ip))
		answer_refuse(core, request->client, ANSWER_FAILED, "recreate the pod",
			      "this node has lost the block of %s", text_ip4(ip, pod->ip));
	else
		answer_checked(core, pod, request->client);
}

/* ---- DEL */

void pod_requests_del(struct core *core, const struct request *request)
{
	struct pod_requests *all = &core->pod_requests;
	struct pod *pod = pods_find(&core->pods, request->pod.container_id, request->pod.ifname);

	/* DEL overtakes an ADD that waits: that one must not come true later. */
	for (size_t i = 0; i < all->n_hungry; i++) {
		const struct pod_request *waiting = &all->hungry[i].request.pod;

		if (strcmp(waiting->container_id, request->pod.container_id) != 0 ||
		    strcmp(waiting->ifname, request->pod.ifname) != 0)
			continue;
		answer_refuse(core, remove_hungry(core, i--).client, ANSWER_TRY_LATER, "",
			      "DEL came in the meantime");
	}
	if (!pod) {
		if (!pod_steps_remove_left(core, request))
			answer_done(core, request->client);
	} else if (pod->state != POD_UP) {
		wait_on(core, pod, request);
	} else {
		pod->client = request->client;
		pod_steps_unwire(core, pod);
	}
}

/* ---- clients that leave */

/* A DEL is carried out even if its client left: the pod must go all the same. */
static void forget_waiting(struct pod_requests *all, uint32_t client)
{
	for (size_t i = 0; i < all->n_waiting; i++) {
		if (all->waiting[i].client != client)
			continue;
		all->waiting[i].client = 0;
		if (all->waiting[i].type == REQUEST_DEL)
			continue;
		extras_free(&all->waiting[i].pod.extras);
		VEC_REMOVE(all->waiting, all->n_waiting, i--);
	}
}

void pod_requests_client_gone(struct core *core, uint32_t client)
{
	struct pod_requests *all = &core->pod_requests;
	struct pods *pods = &core->pods;

	for (struct pod *pod = pods->busy; pod; pod = pod->next_busy)
		if (pod->client == client)
			pod->client = 0;
	forget_waiting(all, client);
	for (size_t i = 0; i < pods->n_left; i++)
		if (pods->left[i].client == client)
			pods->left[i].client = 0;
	for (size_t i = 0; i < all->n_hungry; i++)
		if (all->hungry[i].request.client == client)
			(void)remove_hungry(core, i--);
}

/* ---- what time brings */

static void feed_hungry(struct core *core)
{
	struct pod_requests *all = &core->pod_requests;

	for (size_t i = 0; i < all->n_hungry; i++) {
		struct request request = all->hungry[i].request;
		bool late = core->session.leave_wanted ||
			    instant_reached(core->out.now, all->hungry[i].until);
		struct pod *known =
			pods_find(&core->pods, request.pod.container_id, request.pod.ifname);
		bool patient = !instant_reached(core->out.now, labels_deadline(&all->hungry[i]));
		uint32_t ip;
		bool has = !known && !core->session.leave_wanted && core->underlay.have &&
			   !clone_alarm(core) && !core->clock.holds &&
			   !lacks_facts(core, &request, patient) &&
			   take_address(core, &request, &ip);

		if (!known && !has && !late && !is_hopeless(core, &request))
			continue;
		request = remove_hungry(core, i--);
		if (known)
			pod_requests_add(core, &request);
		else if (has)
			add_new(core, &request, ip);
		else
			refuse_no_address(core, &request);
	}
}

void pod_requests_run(struct core *core)
{
	struct pod_requests *all = &core->pod_requests;
	uint32_t short_with;

	blocks_rested(&core->blocks, core->out.now);
	feed_hungry(core);
	short_with = has_address(core) ? 0 : blocks_count(&core->blocks).confirmed;
	if (short_with != all->short_with)
		all->short_since = core->out.now;
	all->short_with = short_with;
}

struct instant pod_requests_deadline(const struct core *core)
{
	const struct pod_requests *requests = &core->pod_requests;
	struct instant at = blocks_rest_deadline(&core->blocks);

	for (size_t i = 0; i < requests->n_hungry; i++) {
		const struct hungry *hungry = &requests->hungry[i];

		at = instant_min(at, hungry->until);
		if (!instant_reached(core->out.now, labels_deadline(hungry)))
			at = instant_min(at, labels_deadline(hungry));
	}
	/* Under pressure a resting address is usable before its rest is over. */
	if (requests->n_hungry)
		at = instant_min(at, instant_add_ms(core->out.now, 500));
	return at;
}

bool core_ready(const struct core *core)
{
	struct answer why;

	return core->started && pod_requests_ready(core, &why);
}
