/* SPDX-License-Identifier: Apache-2.0 */
#include "wire/ctl/metrics.h"

#include <stdarg.h>
#include <stdio.h>

#include "base/vec.h"
#include "core/api/explanation.h"
#include "wire/ctl/status.h"

enum { MILLION = 1000000, DECIMAL_MAX = 32, LABELS_MAX = 3 };

_Static_assert(REQUEST_ADD == 0 && REQUEST_DEL == 1 && REQUEST_CHECK == 2, "CNI's come first");

/* The alert CniSlow needs the bound of 0.5 s. */
static const uint64_t cni_bounds_us[METRICS_BUCKETS] = {
	1000, 2500, 5000, 10000, 25000, 100000, 500000, 1000000, 2500000, 10000000
};
static const uint64_t rtt_bounds_us[METRICS_BUCKETS] = { 100,   250,   500,   1000,   2500,
							 10000, 25000, 50000, 200000, 500000 };

static void observe_time(struct metrics_histogram *histogram, const uint64_t *bounds_us,
			 uint64_t us)
{
	size_t i = 0;

	while (i < METRICS_BUCKETS && us > bounds_us[i])
		i++;
	histogram->counts[i]++;
	histogram->sum_us += us;
}

void metrics_count_request(struct metrics *metrics, enum request_type type, bool succeeded,
			   uint64_t took_us)
{
	if (type <= REQUEST_CHECK)
		observe_time(&metrics->cni[type][succeeded], cni_bounds_us, took_us);
}

/* ---- the format */

struct body {
	char *text; /* owned; not terminated */
	size_t len, cap;
	const char *family; /* of the samples that follow */
};

/* Up to the first without a key. */
struct series {
	struct label labels[LABELS_MAX];
};

static const struct series no_labels;

static void add_bytes(struct body *body, const char *bytes, size_t len)
{
	body->text = vec_reserve(body->text, &body->cap, body->len + len + 1, 1);
	memcpy(body->text + body->len, bytes, len);
	body->len += len;
}

/* Up to NULL. */
__attribute__((sentinel)) static void add_texts(struct body *body, ...)
{
	va_list args;

	va_start(args, body);
	for (const char *text; (text = va_arg(args, const char *));)
		add_bytes(body, text, strlen(text));
	va_end(args);
}

/* One byte that is not UTF-8 would make Prometheus reject the whole scrape. */
static void add_escaped(struct body *body, const char *value)
{
	for (const char *c = value; *c; c++)
		if (*c == '\n')
			add_bytes(body, "\\n", 2);
		else if (*c == '"' || *c == '\\')
			add_bytes(body, (char[]){ '\\', *c }, 2);
		else
			add_bytes(body, *c >= ' ' && *c <= '~' ? c : "?", 1);
}

static void add_line(struct body *body, const char *suffix, struct series series, const char *value)
{
	size_t n = 0;

	add_texts(body, body->family, suffix, NULL);
	for (; n < LABELS_MAX && series.labels[n].key; n++) {
		add_texts(body, n ? "," : "{", series.labels[n].key, "=\"", NULL);
		add_escaped(body, series.labels[n].value);
		add_texts(body, "\"", NULL);
	}
	add_texts(body, n ? "} " : " ", value, "\n", NULL);
}

static const char *text_of_count(char buf[static DECIMAL_MAX], uint64_t count)
{
	snprintf(buf, DECIMAL_MAX, "%ju", (uintmax_t)count);
	return buf;
}

static const char *text_of_millionths(char buf[static DECIMAL_MAX], uint64_t millionths)
{
	int len = snprintf(buf, DECIMAL_MAX, "%ju.%06ju", (uintmax_t)(millionths / MILLION),
			   (uintmax_t)(millionths % MILLION));

	while (buf[len - 1] == '0')
		len--;
	buf[buf[len - 1] == '.' ? len - 1 : len] = '\0';
	return buf;
}

static void add_family(struct body *body, const char *name, const char *type, const char *help)
{
	body->family = name;
	add_texts(body, "# HELP ", name, " ", help, "\n# TYPE ", name, " ", type, "\n", NULL);
}

static void add_count(struct body *body, struct series series, uint64_t count)
{
	add_line(body, "", series, text_of_count((char[DECIMAL_MAX]){ 0 }, count));
}

static void add_millionths(struct body *body, struct series series, uint64_t millionths)
{
	add_line(body, "", series, text_of_millionths((char[DECIMAL_MAX]){ 0 }, millionths));
}

static void add_labelled(struct body *body, const char *key, const char *value, uint64_t count)
{
	add_count(body, (struct series){ { { key, value } } }, count);
}

static void add_gauge(struct body *body, const char *name, uint64_t count, const char *help)
{
	add_family(body, name, "gauge", help);
	add_count(body, no_labels, count);
}

/* The series leaves room for one more label. */
static void add_histogram(struct body *body, struct series series,
			  const struct metrics_histogram *histogram, const uint64_t *bounds_us)
{
	char bound[DECIMAL_MAX], number[DECIMAL_MAX];
	struct series bucket = series;
	struct label *le = bucket.labels;
	uint64_t count = 0;

	while (le->key)
		le++;
	for (size_t i = 0; i <= METRICS_BUCKETS; i++) {
		le->key = "le";
		le->value = i < METRICS_BUCKETS ? text_of_millionths(bound, bounds_us[i]) : "+Inf";
		count += histogram->counts[i];
		add_line(body, "_bucket", bucket, text_of_count(number, count));
	}
	add_line(body, "_sum", series, text_of_millionths(number, histogram->sum_us));
	add_line(body, "_count", series, text_of_count(number, count));
}

/* ---- the families */

static void add_agent(struct body *body, const struct metrics_scrape *scrape)
{
	add_family(body, "weft_build_info", "gauge", "The agent's version.");
	add_labelled(body, "version", scrape->gauges.agent_version, 1);
	add_gauge(body, "weft_ready", scrape->gauges.ready, "1 if a pod could be attached now.");
	add_family(body, "weft_log_lines_total", "counter", "Lines that the agent has printed.");
	for (size_t i = 0; i < scrape->n_levels; i++)
		add_labelled(body, "level", scrape->levels[i].name, scrape->levels[i].lines);
	add_family(body, "process_cpu_seconds_total", "counter", "User and system CPU time.");
	add_millionths(body, no_labels, scrape->cpu_us);
	if (scrape->resident_bytes)
		add_gauge(body, "process_resident_memory_bytes", scrape->resident_bytes,
			  "Resident memory.");
}

static void add_peers(struct body *body, const struct gauges_peers *peers)
{
	add_family(body, "weft_peers", "gauge", "The other nodes of the cluster.");
	add_labelled(body, "state", "alive", peers->alive);
	add_labelled(body, "state", "suspect", peers->suspect);
	add_labelled(body, "state", "down", peers->down);
	add_labelled(body, "state", "unheard", peers->unheard);
	add_gauge(body, "weft_peers_longest_down_seconds", peers->longest_down_ms / 1000,
		  "The longest time for which a peer that is down has been away.");
}

static void add_paths(struct body *body, const struct gauges *gauges,
		      const struct metrics_histogram *rtt)
{
	add_family(body, "weft_fault", "gauge",
		   "1 if pods' packets are lost here, and no other node takes the blame.");
	add_labelled(body, "kind", "torn", gauges->torn);
	add_labelled(body, "kind", "firewall", gauges->firewall);
	add_family(body, "weft_paths", "gauge", "Probed paths; above 100 peers a sample.");
	for (size_t i = 0; i < GAUGES_PATH_STATES; i++)
		add_labelled(body, "state", gauges->path_states[i].name, gauges->path_states[i].n);
	add_family(body, "weft_path_rtt_seconds", "histogram",
		   "Round trips to peers. Each scrape adds the last one of each path.");
	add_histogram(body, no_labels, rtt, rtt_bounds_us);
}

static void add_each_path(struct body *body, const struct gauges *gauges)
{
	const struct gauges_path *end = gauges->paths + gauges->n_paths;

	add_family(body, "weft_peer_path", "gauge", "The state of the path to a peer.");
	for (const struct gauges_path *path = gauges->paths; path < end; path++)
		add_count(body,
			  (struct series){ { { "peer", path->peer }, { "state", path->state } } },
			  1);
	add_family(body, "weft_peer_rtt_seconds", "gauge", "The last round trip to a peer.");
	for (const struct gauges_path *path = gauges->paths; path < end; path++)
		if (path->answers)
			add_millionths(body, (struct series){ { { "peer", path->peer } } },
				       path->rtt_us);
}

static void add_kernel(struct body *body, const struct metrics_scrape *scrape)
{
	static const char *const reasons[DROP_REASONS] = {
		[DROP_SPOOFED] = "spoofed",   [DROP_FORGED] = "forged",
		[DROP_NOT_NODE] = "not_node", [DROP_STRANGER] = "stranger",
		[DROP_LOOPBACK] = "loopback",
	};
	const struct gauges *gauges = &scrape->gauges;

	add_gauge(body, "weft_kernel_wanted", gauges->kernel_wanted, "Kernel objects managed.");
	add_gauge(body, "weft_kernel_refused", gauges->kernel_refused,
		  "Changes that the kernel refused in the last check.");
	add_family(body, "weft_repairs_total", "counter",
		   "Kernel objects that another program changed, and the agent restored.");
	for (enum drift_kind kind = 0; kind < DRIFT_KINDS; kind++)
		add_labelled(body, "object", drift_kind_name(kind), gauges->repaired[kind]);
	add_family(body, "weft_dropped_packets_total", "counter",
		   "Packets that this node dropped.");
	for (size_t i = 0; i < DROP_REASONS && gauges->kernel_wanted; i++)
		add_labelled(body, "reason", reasons[i], gauges->dropped[i]);
	add_labelled(body, "reason", "policy", scrape->policies->refused);
	if (!scrape->has_tunnel)
		return;
	add_family(body, "weft_tunnel_bytes_total", "counter", "Bytes through the tunnel.");
	add_labelled(body, "direction", "in", scrape->received_bytes);
	add_labelled(body, "direction", "out", scrape->sent_bytes);
	if (!scrape->has_ebpf)
		return;
	add_family(body, "weft_ebpf_packets_total", "counter",
		   "Packets of the tunnel that weft-fast carried.");
	add_labelled(body, "direction", "in", scrape->ebpf_received);
	add_labelled(body, "direction", "out", scrape->ebpf_sent);
}

static void add_encryption(struct body *body, const struct metrics_scrape *scrape)
{
	if (!scrape->gauges.encrypts)
		return;
	add_family(body, "weft_encryption_pairs", "gauge", "The pairs of this node and another.");
	for (enum pair_state state = PAIR_IS_PLAIN; state < PAIR_STATES; state++)
		add_labelled(body, "state", pair_state_name(state),
			     scrape->gauges.pairs.in_state[state]);
	if (!scrape->has_wg)
		return;
	add_family(body, "weft_wireguard_bytes_total", "counter", "Bytes through weft-wg.");
	add_labelled(body, "direction", "in", scrape->wg_received_bytes);
	add_labelled(body, "direction", "out", scrape->wg_sent_bytes);
}

static void add_ledger(struct body *body, const struct gauges *gauges)
{
	add_family(body, "weft_addresses", "gauge", "Addresses in this node's blocks.");
	add_labelled(body, "state", "used", gauges->addresses.used);
	add_labelled(body, "state", "resting", gauges->addresses.resting);
	add_labelled(body, "state", "free", gauges->addresses.free);
	add_gauge(body, "weft_orphans", gauges->addresses.orphans,
		  "Attached pods that Kubernetes no longer has.");
	add_gauge(body, "weft_ledger_version", gauges->ledger_version,
		  "The version of the ledger that this node has; 0: none.");
	add_family(body, "weft_keeper", "gauge", "The keeper's state, as this node sees it.");
	add_labelled(body, "state", gauges->keeper, 1);
	if (gauges->blocks.all == 0)
		return;
	add_family(body, "weft_blocks", "gauge", "Blocks of 64 addresses in the cluster's range.");
	add_labelled(body, "state", "free", gauges->blocks.free);
	add_labelled(body, "state", "owned", gauges->blocks.owned);
	add_labelled(body, "state", "cooling", gauges->blocks.cooling);
	add_labelled(body, "state", "held", gauges->blocks.held);
}

static void add_cni(struct body *body, const struct metrics *metrics)
{
	static const char *const commands[] = {
		[REQUEST_ADD] = "add", [REQUEST_DEL] = "del", [REQUEST_CHECK] = "check"
	};

	add_family(body, "weft_cni_seconds", "histogram", "Time from a CNI request to its answer.");
	for (size_t type = 0; type <= REQUEST_CHECK; type++)
		for (size_t ok = 0; ok < 2; ok++)
			add_histogram(body,
				      (struct series){ { { "command", commands[type] },
							 { "result", ok ? "ok" : "error" } } },
				      &metrics->cni[type][ok], cni_bounds_us);
}

static void add_policies(struct body *body, const struct policy_report *report)
{
	add_gauge(body, "weft_policies", report->n_policies,
		  "Network policies that this node knows.");
	add_family(body, "weft_policy_packets_total", "counter",
		   "Packets that a policy allowed, or that were refused while it isolated a pod.");
	for (size_t i = 0; i < report->n_rows; i++) {
		const struct policy_row *row = &report->rows[i];
		struct series series = { { { "namespace", row->object->ns },
					   { "policy", row->object->name },
					   { "verdict", "allowed" } } };

		add_count(body, series, row->allowed);
		series.labels[2].value = "refused";
		add_count(body, series, row->refused);
	}
}

/* For the dashboards of Weave Net's users: its names, where they mean the same here. */
static void add_weave(struct body *body, const struct gauges *gauges)
{
	const struct gauges_blocks *blocks = &gauges->blocks;

	add_family(body, "weave_connections", "gauge", "Links with other agents.");
	add_labelled(body, "state", "established", gauges->links.up);
	add_labelled(body, "state", "pending", gauges->links.greeting);
	add_labelled(body, "state", "connecting", gauges->links.connecting);
	add_labelled(body, "state", "failed", gauges->links.missed);
	add_family(body, "weave_connection_terminations_total", "counter", "Links that ended.");
	add_count(body, no_labels, gauges->links.closed);
	add_family(body, "weave_ips", "gauge", "Addresses that this node's pods have.");
	add_labelled(body, "state", "local-used", gauges->addresses.pods);
	add_gauge(body, "weave_ipam_pending_allocates", gauges->addresses.awaited,
		  "ADDs that wait for any address.");
	add_gauge(body, "weave_ipam_pending_claims", gauges->addresses.awaited_exact,
		  "ADDs that wait for the address that they name.");
	if (blocks->all == 0)
		return;
	add_gauge(body, "weave_max_ips", (uint64_t)blocks->all * BLOCK_SIZE,
		  "Addresses in the range.");
	add_family(body, "weave_ipam_unreachable_percentage", "gauge",
		   "The part of the range whose owners are down or not heard of.");
	add_millionths(body, no_labels,
		       (uint64_t)blocks->unreachable * 100 * MILLION / blocks->all);
}

const char *metrics_encode(struct metrics *metrics, const struct metrics_scrape *scrape,
			   struct arena *arena)
{
	const struct gauges *gauges = &scrape->gauges;
	struct body body = { 0 };
	const char *text;

	for (size_t i = 0; i < gauges->n_paths; i++)
		if (gauges->paths[i].answers)
			observe_time(&metrics->rtt, rtt_bounds_us, gauges->paths[i].rtt_us);
	add_agent(&body, scrape);
	add_peers(&body, &gauges->peers);
	add_paths(&body, gauges, &metrics->rtt);
	if (scrape->each_path)
		add_each_path(&body, gauges);
	add_kernel(&body, scrape);
	add_encryption(&body, scrape);
	add_ledger(&body, gauges);
	add_cni(&body, metrics);
	add_policies(&body, scrape->policies);
	add_weave(&body, gauges);
	text = arena_printf(arena, "%.*s", (int)body.len - 1, body.text);
	free(body.text);
	return text;
}
