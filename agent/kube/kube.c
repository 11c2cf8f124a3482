/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The event loop of weft-kube, which talks to the Kubernetes API server on the agent's behalf. It
 * starts the requests that are due and dispatches the responses. It sends the agent an update after
 * each change, and at each tick.
 *
 * A "task" is one of weft-kube's own jobs, such as reading the Secret, or running an informer that
 * lists and watches one resource type. Each request in progress occupies a numbered slot of the
 * HTTP client.
 */
#include "kube/kube.h"

#include <errno.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/random.h>
#include <sys/signalfd.h>
#include <time.h>
#include <unistd.h>

static struct instant now(void)
{
	return (struct instant){ talk_now_ms() };
}

/* Fills a small buffer with random bytes. No loop is needed, because getrandom(2) always satisfies
 * a request of up to 256 bytes in full. */
static void randomize(void *to, size_t len)
{
	if (getrandom(to, len, 0) != (ssize_t)len)
		abort();
}

/* ---- tracking and logging each task's errors */

/* A task's current error, and the time of its next retry. */
struct task_state {
	const struct failure *failure;
	struct backoff *backoff;
};

static struct task_state state_of_task(struct kube *kube, size_t task)
{
	if (task == SLOT_SECRET)
		return (struct task_state){ &kube->secret.failure, &kube->secret.backoff };
	if (task == SLOT_RANGES)
		return (struct task_state){ &kube->ranges.failure, &kube->ranges.backoff };
	if (task == SLOT_CONDITION)
		return (struct task_state){ &kube->condition.failure, &kube->condition.backoff };
	if (task == SLOT_RESET)
		return (struct task_state){ &kube->reset.failure, &kube->reset.backoff };
	return (struct task_state){ &kube->informers[task].failure,
				    &kube->informers[task].unavailable };
}

static const char *first_failure(struct kube *kube)
{
	for (size_t task = 0; task < KUBE_TASK_COUNT; task++) {
		const struct failure *failure = state_of_task(kube, task).failure;

		if (failure->kind != FAILURE_NONE)
			return failure->text;
	}
	return "";
}

static bool is_shown(const struct kube *kube, enum failure_kind kind)
{
	for (size_t i = 0; i < KUBE_TASK_COUNT; i++)
		if (kube->shown[i] == kind)
			return true;
	return false;
}

/* An outage of the API server affects all tasks. When one request succeeds again, the others may
 * retry at once, unless the API server told them to wait. A task that has not failed keeps its
 * pause, in which it waits for its own change to show up in a watch. */
static void ask_others_again(struct kube *kube)
{
	for (size_t task = 0; task < KUBE_TASK_COUNT; task++) {
		struct task_state task_state = state_of_task(kube, task);

		if (task_state.failure->kind != FAILURE_NONE &&
		    task_state.failure->kind != FAILURE_BUSY)
			request_backoff_reset(task_state.backoff);
	}
}

/* Logs one line when a kind of error begins, however many tasks have it, and one when it ends. */
static void log_failure(struct kube *kube, size_t task)
{
	const struct failure *failure = state_of_task(kube, task).failure;
	enum failure_kind before = kube->shown[task], kind = failure->kind;
	bool new = kind != FAILURE_NONE && !is_shown(kube, kind);

	if (kind == before)
		return;
	kube->shown[task] = kind;
	if (kind == FAILURE_NONE)
		ask_others_again(kube);
	if (new)
		log_line(kube->log, request_failure_is_transient(kind) ? LOG_WARN : LOG_ERR, "%s",
			 failure->text);
	if (kind == FAILURE_NONE && !is_shown(kube, before))
		log_line(kube->log, LOG_INFO, "the API server at %s works again -> continuing",
			 kube->context.url);
}

/* ---- the agent's calls and questions */

static void start_call(void *arg, const Weft__Local__Call *call)
{
	struct kube *kube = arg;
	size_t slot = call_is_of_lease(call->type) ? SLOT_LEASE : SLOT_LEDGER;
	struct request request;
	struct timespec wall;
	SCOPED_ARENA(arena);

	api_stop(&kube->api, slot);
	clock_gettime(CLOCK_REALTIME, &wall);
	if (call_request(&kube->calls[slot - SLOT_LEDGER], call, &kube->context, wall, &arena,
			 &request))
		api_start(&kube->api, slot, &request);
}

static void finish_call(struct kube *kube, const struct kube_call *call, const struct reply *reply)
{
	SCOPED_ARENA(arena);

	push_result(&kube->push, call_ended(call, reply, &kube->context, &arena));
}

/* Starts a token review or Node lookup for the agent. If all slots are busy, we drop the question,
 * which is safe because the agent repeats any question that goes unanswered. */
static void start_question(void *arg, const Weft__Local__Question *question)
{
	struct kube *kube = arg;
	size_t i = 0;
	struct request request;
	SCOPED_ARENA(arena);

	while (kube->questions[i].state != QUESTION_NONE)
		if (++i == WEFT_QUESTIONS_MAX)
			return;
	if (call_question_request(&kube->questions[i], question, &arena, &request))
		api_start(&kube->api, SLOT_QUESTIONS + i, &request);
}

/* Handles the response to a token review or Node lookup. A result is sent to the agent immediately,
 * but a failure waits for the next tick. The agent may repeat a failed question at once, so without
 * that delay we would retry in a busy loop. */
static void finish_question(struct kube *kube, struct question *question, const struct reply *reply)
{
	struct failure failure;

	call_question_ended(question, reply, &kube->context, &failure);
	if (failure.kind == FAILURE_NONE)
		kube->news = true;
	else if (failure.kind != kube->question_failure)
		log_line(kube->log, LOG_WARN, "%s", failure.text);
	kube->question_failure = failure.kind;
}

static const struct push_owner push_owner = { .question = start_question, .call = start_call };

/* ---- responses from the API server */

static void on_watch_began(void *arg, size_t slot)
{
	informer_began(&((struct kube *)arg)->informers[slot], now());
}

static bool on_watch_data(void *arg, size_t slot, struct bytes piece)
{
	struct kube *kube = arg;
	bool good = informer_piece(&kube->informers[slot], now(), piece);

	if (kube->informers[slot].held.n_unsent > 0)
		kube->news = true;
	return good;
}

static void on_reply(void *arg, size_t slot, const struct reply *reply)
{
	struct kube *kube = arg;

	if (slot < KUBE_RESOURCES)
		informer_ended(&kube->informers[slot], now(), reply);
	else if (slot == SLOT_SECRET)
		secret_ended(&kube->secret, now(), reply);
	else if (slot == SLOT_RANGES)
		ranges_ended(&kube->ranges, now(), reply);
	else if (slot == SLOT_CONDITION)
		own_node_condition_ended(&kube->condition, now(), reply);
	else if (slot == SLOT_RESET)
		own_node_reset_ended(&kube->reset, now(), reply);
	else if (slot == SLOT_NOTICE)
		own_node_notice_ended(&kube->notice, reply);
	else if (slot == SLOT_LEDGER || slot == SLOT_LEASE)
		finish_call(kube, &kube->calls[slot - SLOT_LEDGER], reply);
	else
		finish_question(kube, &kube->questions[slot - SLOT_QUESTIONS], reply);
	if (slot < KUBE_RESOURCES || slot == SLOT_SECRET)
		kube->news = true;
}

static const struct api_owner api_owner = { on_watch_began, on_watch_data, on_reply };

/* ---- sending updates to the agent */

/* Collects the answered questions and frees their slots. The results are valid until the next
 * question starts. */
static size_t collect_findings(struct kube *kube, Weft__Local__Finding **ret)
{
	size_t n = 0;

	for (size_t i = 0; i < WEFT_QUESTIONS_MAX; i++) {
		struct question *question = &kube->questions[i];

		if (question->state != QUESTION_ANSWERED)
			continue;
		question->state = QUESTION_NONE;
		ret[n++] = &question->finding;
	}
	return n;
}

/* Reads the service account token with which the agent proves which node it runs on. It is not
 * cached, because the kubelet rotates it every few minutes. */
static const char *read_proof(struct kube *kube, char buf[static WEFT_JWT_MAX + 1])
{
	struct err err = { 0 };
	bool lacks = api_read_jwt(kube->options->proof_file, buf, WEFT_JWT_MAX + 1, &err) < 0;

	if (lacks && !kube->lacks_proof)
		log_line(kube->log, LOG_ERR,
			 "%s -> the agent cannot prove which node it runs on; apply Weft's "
			 "manifest again",
			 err.text);
	kube->lacks_proof = lacks;
	return lacks ? "" : buf;
}

static bool agent_is_ready(const struct kube *kube)
{
	return kube->push.state == PUSH_ANSWERS && kube->push.agent.ready;
}

static bool agent_lacks_cluster(const struct kube *kube)
{
	return kube->push.state == PUSH_ANSWERS && !kube->push.agent.has_cluster;
}

/* An agent without a range may be waiting beside another pod network, and be deleted again. */
static bool agent_has_range(const struct kube *kube)
{
	return kube->push.state == PUSH_ANSWERS && !kube->push.agent.lacks_range;
}

static uint64_t measure_stale_ms(struct kube *kube)
{
	bool stale = false;

	for (size_t i = KUBE_NAMESPACES; i < KUBE_RESOURCES; i++)
		stale = stale || kube->informers[i].failure.kind != FAILURE_NONE;
	if (!stale || kube->stale_at.ms == 0)
		kube->stale_at = stale ? now() : (struct instant){ 0 };
	return stale ? 1 + (uint64_t)instant_diff_ms(now(), kube->stale_at) : 0;
}

static enum node_role role_of(const struct kube *kube)
{
	const struct informer *nodes = &kube->informers[KUBE_NODES];
	const struct cache_item *own = cache_find(&nodes->held, kube->context.node);

	for (size_t i = 0; i < nodes->held.n; i++)
		if (nodes->held.all[i].control_plane && !nodes->held.all[i].gone)
			return own && own->control_plane ? ROLE_CONTROL_PLANE : ROLE_WORKER;
	return nodes->list ? ROLE_ANY : ROLE_UNKNOWN;
}

/* Returns true if an agent that has not joined a cluster knows enough to choose the pod range. It
 * needs the stored ledger's range, if any, and the list of Nodes to check the range against. */
static bool may_choose_range(const struct kube *kube)
{
	return kube->ranges.has_read_ledger && agent_lacks_cluster(kube) &&
	       kube->push.agent.lists[KUBE_NODES] != 0 && kube->informers[KUBE_NODES].list != 0;
}

static void update_agent(struct kube *kube)
{
	const struct cache_item *own =
		cache_find(&kube->informers[KUBE_NODES].held, kube->context.node);
	Weft__Local__Finding *findings[WEFT_QUESTIONS_MAX];
	char jwt[WEFT_JWT_MAX + 1];
	struct push_input news = {
		.common = { .secret = secret_file(&kube->secret),
			    .ledger_range = may_choose_range(kube) ? kube->ranges.of_ledger : NULL,
			    .host = own ? own->host : (struct k8s_host){ .ip_len = 0 },
			    .services = kube->ranges.services,
			    .api_port = kube->ranges.api_port,
			    .failure = first_failure(kube),
			    .stale_ms = measure_stale_ms(kube),
			    .role = role_of(kube),
			    .jwt = read_proof(kube, jwt),
			    .n_findings = collect_findings(kube, findings),
			    .findings = findings },
	};
	uint64_t *outer = &news.lists[KUBE_CLUSTER_POLICIES].number;
	uint64_t *inner = &news.lists[KUBE_POLICIES].number;

	for (size_t i = 0; i < KUBE_RESOURCES; i++) {
		struct informer *informer = &kube->informers[i];

		news.lists[i] = (struct push_list){ &informer->held, informer->list };
	}
	/* The agent receives ClusterNetworkPolicies and NetworkPolicies as a single list, so we
	 * combine their two list IDs. The result is 0 (no list) until both have been fetched. */
	*outer = *inner = *outer && *inner ? (*outer ^ *inner) | 1 : 0;
	push_update(&kube->push, &news);
	kube->news = false;
	kube->tick = instant_add_ms(now(), agent_is_ready(kube) ? KUBE_TICK_MS : KUBE_TICK_SOON_MS);
}

/* ---- the event loop */

static void start_notice(struct kube *kube, const struct cache_item *own, struct arena *arena)
{
	const char *why_down = kube->push.agent.detail, *lost = kube->push.agent.lost;
	char obstacle[TALK_OBSTACLE_SIZE];
	struct request request;

	if (kube->push.state != PUSH_ANSWERS) {
		why_down = talk_obstacle(obstacle) ?: "";
		lost = "";
	}
	if (own_node_notice_request(&kube->notice, now(), time(NULL), why_down, lost, own, arena,
				    &request))
		api_start(&kube->api, SLOT_NOTICE, &request);
}

/* The API server would refuse a control-plane Node that does not have its annotation yet. */
static bool may_create_secret(const struct kube *kube)
{
	return role_of(kube) == ROLE_CONTROL_PLANE ? agent_has_range(kube)
						   : role_of(kube) != ROLE_WORKER;
}

static void start_due(struct kube *kube, struct arena *arena)
{
	const struct cache *nodes = &kube->informers[KUBE_NODES].held;
	struct request request;
	uint8_t key[SECRET_RANDOM_BYTES];

	for (size_t i = 0; i < KUBE_RESOURCES; i++) {
		if (informer_is_silent(&kube->informers[i], now()))
			api_stop(&kube->api, i);
		if (informer_request(&kube->informers[i], now(), arena, &request))
			api_start(&kube->api, i, &request);
	}
	kube->condition.may_be_trial = !agent_has_range(kube);
	if (kube->secret.only_reads && may_create_secret(kube))
		request_backoff_reset(&kube->secret.backoff);
	kube->secret.only_reads = !may_create_secret(kube);
	if (!kube->api.calls[SLOT_RANGES].running &&
	    ranges_request(&kube->ranges, agent_lacks_cluster(kube), now(), arena, &request))
		api_start(&kube->api, SLOT_RANGES, &request);
	randomize(key, sizeof(key));
	if (secret_request(&kube->secret, now(), key, arena, &request))
		api_start(&kube->api, SLOT_SECRET, &request);
	if (own_node_condition_request(&kube->condition, now(), time(NULL), agent_is_ready(kube),
				       nodes, arena, &request))
		api_start(&kube->api, SLOT_CONDITION, &request);
	if (!kube->api.calls[SLOT_NOTICE].running)
		start_notice(kube, cache_find(nodes, kube->context.node), arena);
}

/* Returns how long the loop may sleep. Only the informers have their own deadlines; the other tasks
 * are checked on each tick. */
static int64_t wait_ms(const struct kube *kube)
{
	struct instant next = kube->tick;

	for (size_t i = 0; i < KUBE_RESOURCES && !kube->options->reset; i++)
		next = instant_min(next, informer_deadline(&kube->informers[i]));
	return kube->news ? 0 : instant_diff_ms(next, now());
}

static bool got_signal(const struct kube *kube)
{
	struct signalfd_siginfo info;

	return read(kube->signal_fd, &info, sizeof(info)) == sizeof(info);
}

static void run_due_tasks(struct kube *kube, struct arena *arena)
{
	if (kube->options->reset) {
		struct request request;

		if (own_node_reset_request(&kube->reset, now(), arena, &request))
			api_start(&kube->api, SLOT_RESET, &request);
		kube->tick = instant_add_ms(now(), KUBE_TICK_SOON_MS);
		return;
	}
	push_fetch_call(&kube->push);
	if (kube->news || instant_reached(now(), kube->tick))
		update_agent(kube);
	start_due(kube, arena);
}

bool kube_run(struct kube *kube)
{
	SCOPED_ARENA(arena);
	bool over;

	do {
		api_run(&kube->api);
		for (size_t task = 0; task < KUBE_TASK_COUNT; task++)
			log_failure(kube, task);
		run_due_tasks(kube, &arena);
		arena_reset(&arena);
		over = kube->reset.state == RESET_OVER;
		if (!over)
			api_wait(&kube->api, kube->signal_fd, kube->push.wait_fd, wait_ms(kube));
	} while (!over && !got_signal(kube));
	return over;
}

static int watch_signals(struct kube *kube, struct err *err)
{
	sigset_t ends;

	sigemptyset(&ends);
	sigaddset(&ends, SIGTERM);
	sigaddset(&ends, SIGINT);
	/* Ignore SIGPIPE, because the TLS library may write to a closed socket. */
	if (signal(SIGPIPE, SIG_IGN) == SIG_ERR || sigprocmask(SIG_BLOCK, &ends, NULL) < 0)
		return err_set(err, errno, "set up signals");
	kube->signal_fd = signalfd(-1, &ends, SFD_CLOEXEC | SFD_NONBLOCK);
	return kube->signal_fd < 0 ? err_set(err, errno, "open a descriptor for signals") : 0;
}

int kube_init(struct kube *kube, const struct options *options, struct log *log, struct err *err)
{
	uint64_t seed;
	int result;

	*kube = (struct kube){
		.options = options,
		.log = log,
		.ranges.context = &kube->context,
		.secret.context = &kube->context,
		.secret.existing = *options->secret ? options->secret : NULL,
		.condition.context = &kube->context,
		.notice.context = &kube->context,
		.reset.context = &kube->context,
		.push = { options->socket, log, &push_owner, kube, .wait_fd = -1 },
		.context = { options->url, options->token_file, options->ca_file,
			     options->namespace, options->node, &kube->prng, log,
			     .leader_label = options->leader_label },
	};
	result = watch_signals(kube, err);
	if (result < 0)
		return result;
	if (curl_global_init(CURL_GLOBAL_DEFAULT) != CURLE_OK) {
		close(kube->signal_fd);
		return err_set(err, ENOTSUP, "initialise libcurl");
	}
	randomize(&seed, sizeof(seed));
	prng_seed(&kube->prng, seed);
	api_init(&kube->api, &kube->context, SLOT_QUESTIONS + WEFT_QUESTIONS_MAX, &api_owner, kube);
	for (enum k8s_resource i = 0; i < KUBE_RESOURCES; i++)
		informer_init(&kube->informers[i], i, &kube->context);
	return 0;
}

void kube_done(struct kube *kube)
{
	push_done(&kube->push);
	api_done(&kube->api);
	for (size_t i = 0; i < KUBE_RESOURCES; i++)
		informer_done(&kube->informers[i]);
	curl_global_cleanup();
	close(kube->signal_fd);
}
