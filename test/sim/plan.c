/* SPDX-License-Identifier: Apache-2.0 */
#include "plan.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/vec.h"
#include "faults.h"

enum {
	HEALING_MS = 30000,     /* about */
	PROBING_NODES_MAX = 20, /* the cost of probes and of slices is quadratic */
	LONG_CUT_NODES_MAX = 5,
	LONG_CUT_MS = 15 * 60000,
};

static const struct setting {
	const char *name;
	size_t offset;
	uint32_t least, most;
	uint32_t percent; /* of the seeds draw it evenly; 0: it is drawn in its own way */
} settings[] = {
	{ "nodes", offsetof(struct plan, nodes), 1, WORLD_NODES_MAX, 0 },
	{ "blocks", offsetof(struct plan, climate.blocks), 4, 4096, 0 },
	{ "doublings", offsetof(struct plan, climate.doublings), 0, 2, 50 },
	{ "first-blocks", offsetof(struct plan, climate.first_blocks), 1, 2, 0 },
	{ "same-peers", offsetof(struct plan, climate.same_peers), 0, 1, 50 },
	{ "shared", offsetof(struct plan, climate.shared), 0, 1, 40 },
	{ "latency-ms", offsetof(struct plan, climate.latency_max_ms), 1, 300, 0 },
	{ "reset-per-million", offsetof(struct plan, climate.reset_per_million), 0, 3000, 50 },
	{ "refuse-percent", offsetof(struct plan, climate.refuse_percent), 0, 20, 40 },
	{ "split-percent", offsetof(struct plan, climate.split_percent), 0, 100, 80 },
	{ "window-halved", offsetof(struct plan, climate.window_halved), 0, 10, 100 },
	{ "slow-bytes-per-ms", offsetof(struct plan, climate.slow_bytes_per_ms), 1, 32, 50 },
	{ "late-ms", offsetof(struct plan, climate.late_ms), 0, 30, 70 },
	{ "kernel-percent", offsetof(struct plan, climate.kernel_percent), 0, 10, 50 },
	{ "disk-slow-percent", offsetof(struct plan, climate.disk_slow_percent), 0, 5, 40 },
	{ "encrypt", offsetof(struct plan, climate.encrypt), 0, 1, 0 },
	{ "probes", offsetof(struct plan, climate.probes), 0, 1, 0 },
	{ "relays", offsetof(struct plan, climate.relays), 0, 1, 0 },
	{ "pod-slices", offsetof(struct plan, climate.pod_slices), 0, 1, 0 },
	{ "defaults", offsetof(struct plan, climate.defaults), 0, 1, 0 },
	{ "labels", offsetof(struct plan, climate.labels), 0, 1, 0 },
	{ "homes", offsetof(struct plan, climate.homes), 0, PROBING_NODES_MAX, 0 },
	{ 0 },
};

static void setting_put(struct plan *plan, const struct setting *setting, uint32_t value)
{
	memcpy((char *)plan + setting->offset, &value, sizeof(value));
}

static void step_add(struct plan *plan, struct step step)
{
	size_t at = plan->n_steps;

	while (at > 0 && plan->steps[at - 1].at_ms > step.at_ms)
		at--;
	plan->steps =
		vec_open_gap(plan->steps, &plan->cap_steps, plan->n_steps++, at, sizeof(step));
	plan->steps[at] = step;
}

static const struct fault *find_verb(const struct fault *table, const char *name)
{
	for (const struct fault *fault = table; fault->name; fault++)
		if (strcmp(fault->name, name) == 0)
			return fault;
	return NULL;
}

static const struct fault *fault_named(const char *name)
{
	return find_verb(faults, name) ?: find_verb(features, name);
}

void plan_done(struct plan *plan)
{
	free(plan->steps);
}

/* ---- drawing */

static uint32_t below(struct choices *choices, uint32_t n)
{
	return (uint32_t)choose(choices, RNG_PLAN, n);
}

static uint32_t sometimes(struct choices *choices, uint32_t percent, uint32_t most)
{
	return below(choices, 100) < percent ? 1 + below(choices, most) : 0;
}

static uint32_t draw_value(struct choices *choices, enum fault_value value)
{
	uint32_t shape = below(choices, 10);

	switch (value) {
	case VALUE_MS:
		return 50 + below(choices, shape < 2 ? 180000 : shape < 6 ? 30000 : 3000);
	case VALUE_SHORT_MS:
		return 100 + below(choices, 5000);
	case VALUE_LONG_MS:
		return 60000 + below(choices, 60000);
	case VALUE_CUT_MS:
		return LONG_CUT_MS;
	case VALUE_ACTIONS:
		return 1 + below(choices, 20);
	case VALUE_MTU:
		return 1280 + below(choices, 8000);
	case VALUE_PODS:
		return below(choices, shape < 5 ? 12 : shape < 8 ? 70 : 180);
	case VALUE_CHOICE:
		return below(choices, 720); /* which many numbers divide */
	case VALUE_NONE:
		break;
	}
	return 0;
}

static void draw_settings(struct plan *plan, struct choices *choices, uint32_t nodes)
{
	uint32_t shape = below(choices, 10);
	/* Tight: about as many blocks as nodes; usual: some for everybody; wide. */
	uint32_t blocks = nodes * (shape < 2 ? 1 : shape < 8 ? 4 : 12);

	for (const struct setting *s = settings; s->name; s++)
		setting_put(plan, s, s->least + sometimes(choices, s->percent, s->most - s->least));
	plan->nodes = nodes;
	while (plan->climate.blocks < blocks && plan->climate.blocks < 4096)
		plan->climate.blocks *= 2;
	plan->climate.latency_max_ms += below(choices, below(choices, 5) ? 40 : 300);
}

/* Three seeds in five run the agent as shipped. The choice follows the seed's number and is not
 * random, so that a few consecutive seeds have that share too. Five is coprime to the periods of
 * the other kinds of worlds. */
static void draw_agent_settings(struct plan *plan, struct choices *choices, uint64_t seed)
{
	struct climate *climate = &plan->climate;
	bool affords_probes = plan->nodes <= PROBING_NODES_MAX;

	climate->defaults = affords_probes && seed % 5 < 3;
	if (climate->defaults)
		return;
	climate->first_blocks += sometimes(choices, 25, 1);
	if (!affords_probes)
		return;
	climate->probes = climate->pod_slices = 1;
	climate->relays = sometimes(choices, 50, 1);
	climate->encrypt = sometimes(choices, 50, 1);
}

/* Each verb of the table that this world has, once for each point of its weight. */
static const struct fault **draw_lots(struct choices *choices, const struct fault *table,
				      uint32_t *ret_n)
{
	const struct fault **lots = NULL;
	size_t cap = 0;

	*ret_n = 0;
	for (const struct fault *fault = table; fault->name; fault++)
		for (uint32_t n = sometimes(choices, fault->percent, 10); n > 0; n--) {
			lots = vec_reserve(lots, &cap, *ret_n + 1, sizeof(struct fault *));
			lots[(*ret_n)++] = fault;
		}
	return lots;
}

static void draw_steps(struct plan *plan, struct choices *choices, const struct fault *table,
		       uint64_t end_ms, uint32_t pause_ms)
{
	uint32_t n_lots;
	const struct fault **lots = draw_lots(choices, table, &n_lots);
	struct step step = { .at_ms = below(choices, pause_ms) };

	for (; n_lots && step.at_ms < end_ms; step.at_ms += below(choices, pause_ms)) {
		step.fault = lots[below(choices, n_lots)];
		step.node = below(choices, plan->nodes);
		step.other = step.fault->n_nodes == 2 ? below(choices, plan->nodes) : 0;
		step.value = draw_value(choices, step.fault->value);
		step_add(plan, step);
	}
	free(lots);
}

/* It outlasts all timers of the protocol. Returns its end. */
static uint64_t draw_long_cut(struct plan *plan, struct choices *choices)
{
	struct step step = { .fault = fault_named("long-cut"), .value = LONG_CUT_MS };

	step.at_ms = below(choices, 90000);
	step.node = below(choices, plan->nodes);
	step.other = (step.node + below(choices, plan->nodes - 1)) % plan->nodes;
	step_add(plan, step);
	return step.at_ms + step.value;
}

static void draw_features(struct plan *plan, struct choices *choices, uint64_t seed,
			  uint64_t end_ms)
{
	struct climate *climate = &plan->climate;

	climate->labels = 1;
	draw_steps(plan, choices, features, end_ms, 2000 + below(choices, 12000));
	if (seed % 21 != 5 && seed % 21 != 9)
		return;
	climate->shared = climate->relays = 1;
	climate->homes = plan->nodes - 1 - below(choices, plan->nodes / 2);
}

void plan_draw(struct plan *ret, const struct world_options *options)
{
	uint64_t end_ms = (uint64_t)options->minutes * 60000, at_ms = 0;
	/* Faults that overlap, few pods and many healings: hard on links and gossip. */
	bool stormy = options->seed % 3 == 0;
	uint32_t round_ms = stormy ? 10000 : 150000;
	struct choices choices;

	*ret = (struct plan){ 0 };
	choices_init(&choices, options->seed, 0, options->log_choices);
	draw_settings(ret, &choices, options->nodes);
	draw_agent_settings(ret, &choices, options->seed);
	if (options->seed % 6 == 1 && ret->nodes > 1 && ret->nodes <= LONG_CUT_NODES_MAX) {
		at_ms = draw_long_cut(ret, &choices);
		end_ms = end_ms > at_ms ? end_ms : at_ms;
	}
	while ((at_ms += round_ms + below(&choices, 3 * round_ms)) + HEALING_MS < end_ms) {
		step_add(ret, (struct step){ .at_ms = at_ms });
		end_ms -= HEALING_MS;
	}
	step_add(ret, (struct step){ .at_ms = end_ms });
	draw_steps(ret, &choices, faults, end_ms,
		   stormy ? 500 + below(&choices, 4000) : 2000 + below(&choices, 80000));
	for (uint32_t node = stormy ? ret->nodes - 1 : 0; node < ret->nodes; node++)
		for (at_ms = 0; at_ms < end_ms; at_ms += 30000 + below(&choices, 600000))
			step_add(ret, (struct step){ at_ms, fault_named("pods"), node, 0,
						     draw_value(&choices, VALUE_PODS) });
	/* The features about double the cost of a world, so only two in seven use them. */
	if (ret->nodes <= PROBING_NODES_MAX && (options->seed % 7 == 2 || options->seed % 7 == 5))
		draw_features(ret, &choices, options->seed, end_ms);
	choices_done(&choices);
}

/* ---- as text */

void plan_print(const struct plan *plan)
{
	for (const struct setting *setting = settings; setting->name; setting++) {
		uint32_t value;

		memcpy(&value, (const char *)plan + setting->offset, sizeof(value));
		if (setting == settings || value != setting->least)
			printf("%s %u\n", setting->name, value);
	}
	for (size_t i = 0; i < plan->n_steps; i++) {
		const struct step *step = &plan->steps[i];

		if (!step->fault) {
			printf("%" PRIu64 " heal\n", step->at_ms);
			continue;
		}
		printf("%" PRIu64 " %s n%u", step->at_ms, step->fault->name, step->node + 1);
		if (step->fault->n_nodes == 2)
			printf(" n%u", step->other + 1);
		if (step->fault->value != VALUE_NONE)
			printf(" %u", step->value);
		putchar('\n');
	}
}

static const char *next_word(char **rest)
{
	return *rest ? strsep(rest, " ") : "";
}

static bool read_number(const char *word, uint32_t least, uint32_t most, uint32_t *ret)
{
	char *end;
	unsigned long long value = strtoull(word, &end, 10);

	*ret = (uint32_t)value;
	return end != word && !*end && value >= least && value <= most;
}

static bool read_node(const struct plan *plan, const char *word, uint32_t *ret)
{
	if (word[0] != 'n' || !read_number(word + 1, 1, plan->nodes, ret))
		return false;
	--*ret;
	return true;
}

static bool read_step(const struct plan *plan, char **rest, struct step *step)
{
	const char *verb = next_word(rest);

	step->fault = fault_named(verb);
	if (!step->fault)
		return strcmp(verb, "heal") == 0;
	return read_node(plan, next_word(rest), &step->node) &&
	       (step->fault->n_nodes < 2 || read_node(plan, next_word(rest), &step->other)) &&
	       (step->fault->value == VALUE_NONE ||
		read_number(next_word(rest), step->fault->value == VALUE_MTU ? 1280 : 0, UINT32_MAX,
			    &step->value));
}

static bool read_line(struct plan *plan, char *rest)
{
	const char *first = next_word(&rest);
	struct step step = { 0 };
	uint32_t value;

	for (const struct setting *s = settings; s->name && plan->n_steps == 0; s++)
		if (strcmp(s->name, first) == 0 &&
		    read_number(next_word(&rest), s->least, s->most, &value)) {
			setting_put(plan, s, value);
			return !rest;
		}
	if (!read_number(first, 0, UINT32_MAX, &value) || !read_step(plan, &rest, &step))
		return false;
	step.at_ms = value;
	step_add(plan, step);
	return !rest;
}

bool plan_read(struct plan *ret, const char *path)
{
	FILE *file = fopen(path, "re");
	char line[WORLD_LINE_MAX];
	unsigned number = 0;
	bool good = true;

	*ret = (struct plan){ 0 };
	if (!file) {
		perror(path);
		return false;
	}
	for (const struct setting *setting = settings; setting->name; setting++)
		setting_put(ret, setting, setting->least);
	for (; good && fgets(line, sizeof(line), file); number++) {
		line[strcspn(line, "#\n")] = '\0';
		good = !line[0] || read_line(ret, line);
	}
	fclose(file);
	if (good && ret->n_steps > 0)
		return true;
	fprintf(stderr, "%s:%u: expected a setting or a step -> see test/sim/plan.h\n", path,
		number);
	return false;
}
