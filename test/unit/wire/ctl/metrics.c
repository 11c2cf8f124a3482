/* SPDX-License-Identifier: Apache-2.0 */
/* The text of /metrics. test/system/status/test_metrics.py checks that real numbers reach it. */
#include "wire/ctl/ctl.h"

#include "base/array.h"
#include "lib/check.h"

static struct arena arena = { .limit = ARENA_UNLIMITED };
static struct metrics metrics;
static struct scrape scrape;
static bool per_peer;

static void begin(void)
{
	metrics = (struct metrics){ 0 };
	scrape.n = 0;
}

static bool has_line(const char *text, const char *line)
{
	return strstr(arena_printf(&arena, "%s\n", text), arena_printf(&arena, "\n%s\n", line));
}

static const char *encoded(void)
{
	return metrics_encode(&metrics, &scrape, per_peer, &arena);
}

TEST(no_label_value_leaves_its_quotes)
{
	begin();
	metrics_add(&scrape, METRIC_BUILD_INFO, "a\"b\\c\nd\r\xff", 1);
	CHECK(has_line(encoded(), "weft_build_info{version=\"a\\\"b\\\\c\\nd??\"} 1"));
}

TEST(a_bucket_includes_its_bound_and_all_below)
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

TEST(peers_are_named_only_on_request)
{
	const char *text;

	begin();
	metrics_add(&scrape, METRIC_PEER_RTT_SECONDS, "n2", 250);
	metrics_add_sample(&scrape,
			   (struct metric_sample){ METRIC_PEER_PATH, { "n3", "unreachable" }, 1 });
	CHECK(!strstr(encoded(), "peer=\""));
	per_peer = true;
	text = encoded();
	CHECK(has_line(text, "weft_peer_path{peer=\"n3\",state=\"unreachable\"} 1"));
	CHECK(has_line(text, "weft_peer_rtt_seconds{peer=\"n2\"} 0.00025"));
	CHECK(!strstr(text, "weft_peer_rtt_seconds{peer=\"n3\"}"));
	CHECK(has_line(text, "weft_path_rtt_seconds_sum 0.0005"));
}

/* The kernel's counters outlive an agent: a 0 in between would count them all again. */
TEST(unknown_numbers_are_left_out)
{
	const char *const names[] = { "reason=\"spoofed\"", "weft_tunnel_bytes", "weft_blocks",
				      "process_resident", "unreachable_percentage" };

	begin();
	for (size_t i = 0; i < ARRAY_SIZE(names); i++)
		CHECK(!strstr(encoded(), names[i]));
	metrics_add(&scrape, METRIC_DROPPED_PACKETS, "spoofed", 0);
	metrics_add(&scrape, METRIC_TUNNEL_BYTES, "in", 0);
	metrics_add(&scrape, METRIC_BLOCKS, "free", 0);
	metrics_add(&scrape, METRIC_RESIDENT_MEMORY_BYTES, NULL, 1);
	metrics_add(&scrape, METRIC_WEAVE_UNREACHABLE_PERCENTAGE, NULL, 25390625);
	for (size_t i = 0; i < ARRAY_SIZE(names); i++)
		CHECK(strstr(encoded(), names[i]) != NULL);
	CHECK(has_line(encoded(), "weave_ipam_unreachable_percentage 25.390625"));
}
