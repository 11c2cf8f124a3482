/* SPDX-License-Identifier: Apache-2.0 */
/* Formats samples and histograms in the text format of Prometheus. */
#include "wire/ctl/ctl.h"

#include <stdio.h>
#include <stdlib.h>

#include "core/api/k8s_objects.h"

enum { MILLION = 1000000, DECIMAL_MAX = 32 };

static const struct {
	enum request_type type;
	const char *label;
} cni_commands[METRICS_CNI_COMMANDS] = {
	{ REQUEST_ADD, "add" },
	{ REQUEST_DEL, "del" },
	{ REQUEST_CHECK, "check" },
};

/* The upper bounds of the histogram buckets. Keep the one at 0.5 s, because the CniSlow alert in
 * the Helm chart depends on it. */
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
	for (size_t i = 0; i < METRICS_CNI_COMMANDS; i++)
		if (cni_commands[i].type == type)
			observe_time(&metrics->cni[i][succeeded], cni_bounds_us, took_us);
}

/* ---- writing label values, numbers and sample lines */

struct body {
	FILE *text;         /* the output, which is an in-memory stream */
	const char *family; /* the name of the metric family being written */
};

/* The labels of one sample. The list ends at the first label without a key. */
struct series {
	struct label labels[METRIC_LABELS_MAX];
};

/* Escapes a label value. Non-ASCII bytes become '?', because any invalid UTF-8 would make
 * Prometheus reject the whole scrape. */
static void add_escaped(struct body *body, const char *value)
{
	for (const char *c = value; *c; c++)
		if (*c == '\n')
			fputs("\\n", body->text);
		else if (*c == '"' || *c == '\\')
			fprintf(body->text, "\\%c", *c);
		else
			fputc(*c >= ' ' && *c <= '~' ? *c : '?', body->text);
}

static void add_line(struct body *body, const char *suffix, struct series series, const char *value)
{
	size_t n = 0;

	fprintf(body->text, "%s%s", body->family, suffix);
	for (; n < METRIC_LABELS_MAX && series.labels[n].key; n++) {
		fprintf(body->text, "%c%s=\"", n ? ',' : '{', series.labels[n].key);
		add_escaped(body, series.labels[n].value);
		fprintf(body->text, "\"");
	}
	fprintf(body->text, "%s %s\n", n ? "}" : "", value);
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

/* Writes a histogram's cumulative buckets, sum and count. `series` must have room for one more
 * label, because each bucket carries its upper bound in the label "le". */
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

/* ---- metric families: all samples of one metric, under its HELP and TYPE lines */

static void add_family(struct body *body, const struct metric *metric)
{
	body->family = metric->name;
	fprintf(body->text, "# HELP %s %s\n", metric->name, metric->help);
	fprintf(body->text, "# TYPE %s %s\n", metric->name, metric->type);
}

static void add_sample(struct body *body, const struct metric_sample *sample)
{
	const struct metric *metric = &metric_table[sample->id];
	char number[DECIMAL_MAX];
	struct series series;

	if (body->family != metric->name)
		add_family(body, metric);
	for (size_t i = 0; i < METRIC_LABELS_MAX; i++)
		series.labels[i] = (struct label){ metric->labels[i], sample->labels[i] };
	add_line(body, "", series,
		 metric->millionths ? text_of_millionths(number, sample->value)
				    : text_of_count(number, sample->value));
}

static void add_cni(struct body *body, const struct metrics *metrics)
{
	add_family(body, &metric_table[METRIC_CNI_SECONDS]);
	for (size_t i = 0; i < METRICS_CNI_COMMANDS; i++)
		for (size_t ok = 0; ok < 2; ok++)
			add_histogram(body,
				      (struct series){ { { "command", cni_commands[i].label },
							 { "result", ok ? "ok" : "error" } } },
				      &metrics->cni[i][ok], cni_bounds_us);
}

const char *metrics_encode(struct metrics *metrics, const struct scrape *scrape, bool per_peer,
			   struct arena *arena)
{
	char *buffer, *text;
	size_t len;
	struct body body = { open_memstream(&buffer, &len) };

	if (!body.text)
		abort(); /* out of memory */

	/* Prometheus wants the samples of one family next to each other. */
	for (enum metric_id id = 0; id < METRIC_COUNT; id++) {
		if (!metric_table[id].name || (metric_table[id].per_peer && !per_peer))
			continue;
		for (size_t i = 0; i < scrape->n; i++)
			if (scrape->items[i].id == id)
				add_sample(&body, &scrape->items[i]);
	}
	for (size_t i = 0; i < scrape->n; i++)
		if (scrape->items[i].id == METRIC_PEER_RTT_SECONDS)
			observe_time(&metrics->rtt, rtt_bounds_us, scrape->items[i].value);
	add_family(&body, &metric_table[METRIC_PATH_RTT_SECONDS]);
	add_histogram(&body, (struct series){ 0 }, &metrics->rtt, rtt_bounds_us);
	add_cni(&body, metrics);
	if (ferror(body.text) || fclose(body.text) != 0)
		abort();
	text = arena_printf(arena, "%.*s", (int)len - 1, buffer);
	free(buffer);
	return text;
}
