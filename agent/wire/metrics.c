/* SPDX-License-Identifier: Apache-2.0 */
#include "wire/metrics.h"

#include <stdarg.h>
#include <stdio.h>

#include "base/vec.h"
#include "core/explanation.h"

struct metrics {
	char *text; /* owned */
	size_t len, cap;
	const char *family; /* of the samples that follow */
};

__attribute__((format(printf, 2, 3))) static void add_text(struct metrics *m, const char *format,
							   ...)
{
	va_list args;
	size_t len;

	va_start(args, format);
	len = (size_t)vsnprintf(NULL, 0, format, args);
	va_end(args);
	m->text = vec_reserve(m->text, &m->cap, m->len + len + 1, 1);
	va_start(args, format);
	m->len += (size_t)vsnprintf(m->text + m->len, len + 1, format, args);
	va_end(args);
}

static void add_family(struct metrics *m, const char *name, const char *type, const char *help)
{
	m->family = name;
	add_text(m, "# HELP %s %s\n# TYPE %s %s\n", name, help, name, type);
}

static void add_sample(struct metrics *m, size_t n, const struct label *labels, uint64_t value)
{
	add_text(m, "%s", m->family);
	for (size_t i = 0; i < n; i++) {
		/* Such a value would need escapes. wire/objects accepts none as a name. */
		assert(!strpbrk(labels[i].value, "\"\\\n"));
		add_text(m, "%c%s=\"%s\"", i ? ',' : '{', labels[i].key, labels[i].value);
	}
	add_text(m, "%s %ju\n", n ? "}" : "", (uintmax_t)value);
}

static void add_policies(struct metrics *m, const struct policy_report *report)
{
	add_family(m, "weft_policies", "gauge", "Network policies that this node knows.");
	add_sample(m, 0, NULL, report->n_policies);
	add_family(m, "weft_dropped_packets_total", "counter", "Packets that this node dropped.");
	add_sample(m, 1, &(struct label){ "reason", "policy" }, report->refused);
	add_family(m, "weft_policy_packets_total", "counter",
		   "Packets that a policy allowed, or that were refused while it isolated a pod.");
	for (size_t i = 0; i < report->n_rows; i++) {
		const struct policy_row *row = &report->rows[i];
		struct label labels[] = { { "namespace", row->object->ns },
					  { "policy", row->object->name },
					  { "verdict", "allowed" } };

		add_sample(m, 3, labels, row->allowed);
		labels[2].value = "refused";
		add_sample(m, 3, labels, row->refused);
	}
}

const char *metrics_encode(const struct answer *answer, struct arena *arena)
{
	struct metrics m = { 0 };
	const char *text;

	add_policies(&m, answer->policies);
	text = arena_printf(arena, "%.*s", (int)m.len - 1, m.text);
	free(m.text);
	return text;
}
