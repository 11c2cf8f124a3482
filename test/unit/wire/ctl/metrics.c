/* SPDX-License-Identifier: Apache-2.0 */
/* The text of /metrics. test/rig/test_metrics.py checks that real numbers reach it. */
#include "wire/ctl/metrics.h"

#include "check.h"
#include "core/api/explanation.h"

static struct arena arena;
static struct metrics metrics;
static struct metrics_scrape scrape;

static void begin(void)
{
	static const struct policy_report no_policies;

	metrics = (struct metrics){ 0 };
	scrape = (struct metrics_scrape){ .gauges = { .agent_version = "1.2", .keeper = "alive" },
					  .policies = &no_policies };
	for (size_t i = 0; i < GAUGES_PATH_STATES; i++)
		scrape.gauges.path_states[i].name = "any";
}

static bool has_line(const char *text, const char *line)
{
	return strstr(arena_printf(&arena, "%s\n", text), arena_printf(&arena, "\n%s\n", line));
}

static const char *encoded(void)
{
	return metrics_encode(&metrics, &scrape, &arena);
}

static void no_label_value_leaves_its_quotes(void)
{
	begin();
	scrape.gauges.agent_version = "a\"b\\c\nd\r\xff";
	CHECK(has_line(encoded(), "weft_build_info{version=\"a\\\"b\\\\c\\nd??\"} 1"));
}

static void a_bucket_includes_its_bound_and_all_below(void)
{
	const char *text;

	begin();
	metrics_count_request(&metrics, REQUEST_ADD, true, 1000);
	metrics_count_request(&metrics, REQUEST_ADD, true, 500001);
	metrics_count_request(&metrics, REQUEST_ADD, true, 20000000);
	metrics_count_request(&metrics, REQUEST_DEL, false, 10000000);
	metrics_count_request(&metrics, REQUEST_STATUS, false, 1);
	text = encoded();
#define ADD_OK "{command=\"add\",result=\"ok\""
	CHECK(has_line(text, "weft_cni_seconds_bucket" ADD_OK ",le=\"0.001\"} 1"));
	CHECK(has_line(text, "weft_cni_seconds_bucket" ADD_OK ",le=\"0.5\"} 1"));
	CHECK(has_line(text, "weft_cni_seconds_bucket" ADD_OK ",le=\"10\"} 2"));
	CHECK(has_line(text, "weft_cni_seconds_bucket" ADD_OK ",le=\"+Inf\"} 3"));
	CHECK(has_line(text, "weft_cni_seconds_sum" ADD_OK "} 20.501001"));
	CHECK(has_line(text, "weft_cni_seconds_count" ADD_OK "} 3"));
	CHECK(has_line(text, "weft_cni_seconds_sum{command=\"del\",result=\"error\"} 10"));
	CHECK(has_line(text, "weft_cni_seconds_sum{command=\"del\",result=\"ok\"} 0"));
	CHECK(has_line(text, "weft_path_rtt_seconds_count 0"));
}

static void peers_are_named_only_on_request(void)
{
	const char *text;

	begin();
	scrape.gauges.n_paths = 2;
	scrape.gauges.paths[0] = (struct gauges_path){ "n2", "whole", true, 250 };
	scrape.gauges.paths[1] = (struct gauges_path){ "n3", "torn", false, 900 };
	CHECK(!strstr(encoded(), "peer=\""));
	scrape.each_path = true;
	text = encoded();
	CHECK(has_line(text, "weft_peer_path{peer=\"n3\",state=\"torn\"} 1"));
	CHECK(has_line(text, "weft_peer_rtt_seconds{peer=\"n2\"} 0.00025"));
	CHECK(!strstr(text, "weft_peer_rtt_seconds{peer=\"n3\"}"));
	CHECK(has_line(text, "weft_path_rtt_seconds_sum 0.0005"));
}

/* The kernel's counters outlive an agent: a 0 in between would count them all again. */
static void unknown_numbers_are_left_out(void)
{
	const char *const names[] = { "reason=\"spoofed\"", "weft_tunnel_bytes", "weft_blocks",
				      "process_resident", "unreachable_percentage" };

	begin();
	for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++)
		CHECK(!strstr(encoded(), names[i]));
	scrape.has_tunnel = true;
	scrape.resident_bytes = scrape.gauges.kernel_wanted = 1;
	scrape.gauges.blocks = (struct gauges_blocks){ .all = 16384, .unreachable = 4160 };
	for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++)
		CHECK(strstr(encoded(), names[i]) != NULL);
	CHECK(has_line(encoded(), "weave_ipam_unreachable_percentage 25.390625"));
}

int main(void)
{
	arena_init(&arena, ARENA_UNLIMITED);
	RUN(no_label_value_leaves_its_quotes);
	RUN(a_bucket_includes_its_bound_and_all_below);
	RUN(peers_are_named_only_on_request);
	RUN(unknown_numbers_are_left_out);
	arena_done(&arena);
	return check_report();
}
