/* SPDX-License-Identifier: Apache-2.0 */
/* portMappings as runtimes write them, and as they should not (CFG9 and CFG10 of the notes). */
#include "wire/cni/private.h"

#include "base/array.h"
#include "base/text.h"
#include "core/api/k8s_objects.h"

#include "lib/check.h"
#include "lib/cni_configs.h"

static struct arena arena = { .limit = ARENA_UNLIMITED };

/* The ports in words, or the refusal. */
static const char *decode(const char *json, enum cni_verb verb)
{
	struct cni_problem problem = { 0 };
	struct cni_config config;
	const char *text = "";

	if (!cni_config_decode((struct bytes){ (const uint8_t *)json, strlen(json) }, verb, "eth0",
			       &arena, &config, &problem)) {
		CHECK_INT(problem.code, CNI_BAD_CONFIG);
		CHECK(*problem.details);
		return arena_strdup(&arena, problem.text);
	}
	for (size_t i = 0; i < config.caps.n_ports; i++) {
		const struct host_port *port = &config.caps.ports[i];

		text = arena_printf(&arena, "%s%s %u/%s %u;", text,
				    text_ip(TEXT_BUF(IP), port->host_ip.b, port->host_ip.len),
				    port->port, protocol_name(port->protocol), port->pod_port);
	}
	return text;
}

/* Takes ' for ". */
static const char *config_with(const char *member)
{
	char *json = arena_strdup(
		&arena, arena_printf(&arena, "{'cniVersion':'1.0.0','name':'weft',%s}", member));

	for (char *at = json; (at = strchr(at, '\''));)
		*at = '"';
	return json;
}

static const char *ports_of(const char *list)
{
	return decode(
		config_with(arena_printf(&arena, "'runtimeConfig':{'portMappings':%s}", list)),
		CNI_ADD);
}

TEST(keys_and_protocols_have_any_case)
{
	CHECK_STR(decode(containerd_add, CNI_ADD), "- 18081/tcp 80;");
	CHECK_STR(ports_of("[{'hostPort':65535,'containerPort':1,'protocol':'Sctp','hostIP':'::'},"
			   "{'hostport':53,'containerport':54,'protocol':'UDP','hostip':'0.0.0.0'},"
			   "{'hostPort':53,'containerPort':55,'hostIP':'127.0.0.2'}]"),
		  "127.0.0.2 53/tcp 55;0.0.0.0 53/udp 54;:: 65535/sctp 1;");
}

TEST(some_entries_ask_for_nothing)
{
	CHECK_STR(ports_of("null"), "");
	CHECK_STR(ports_of("[]"), "");
	CHECK_STR(ports_of("[{'hostPort':0,'containerPort':80},{'containerPort':81}]"), "");
	CHECK_STR(ports_of("[{'hostPort':2,'containerPort':3},{'hostPort':1,'containerPort':3},"
			   "{'hostPort':2,'containerPort':3,'protocol':'tcp'}]"),
		  "- 1/tcp 3;- 2/tcp 3;");
}

TEST(only_runtime_config_of_an_add_counts)
{
	CHECK_STR(decode(config_with("'args':{'cni':{'portMappings':[{'hostPort':1,"
				     "'containerPort':1}]}}"),
			 CNI_ADD),
		  "");
	CHECK_STR(decode(config_with("'runtimeConfig':{'portMappings':7}"), CNI_DEL), "");
}

TEST(faults_are_named)
{
	static const char *const rows[] = {
		"{}",
		"[80]",
		"[{'hostPort':65536,'containerPort':1}]",
		"[{'hostPort':-1,'containerPort':1}]",
		"[{'hostPort':1e99,'containerPort':1}]",
		"[{'hostPort':0.5,'containerPort':1}]",
		"[{'hostPort':'80','containerPort':1}]",
		"[{'hostPort':1}]",
		"[{'hostPort':1,'containerPort':1,'protocol':'icmp'}]",
		"[{'hostPort':1,'containerPort':1,'hostIP':'node'}]",
		"[{'hostPort':1,'containerPort':1,'hostIP':7}]",
		"[{'hostPort':1,'containerPort':1,'hostIP':'::1'}]",
		"[{'hostPort':1,'containerPort':1,'hostIP':'fe80::1'}]",
		"[{'hostPort':1,'containerPort':1},{'hostPort':1,'containerPort':2}]",
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
		CHECK_SCREEN_FOR(rows[i], ports_of(rows[i]));
}

static const char *many_ports(unsigned n)
{
	static char list[40 * (POD_PORTS_MAX + 1)];
	size_t len = 0;

	for (unsigned i = 1; i <= n; i++)
		len += (size_t)sprintf(list + len, "%c{'hostPort':%u,'containerPort':1}",
				       i == 1 ? '[' : ',', i);
	strcpy(list + len, "]");
	return ports_of(list);
}

TEST(the_limit_is_named)
{
	CHECK(strstr(many_ports(POD_PORTS_MAX), "- 1024/tcp 1;"));
	CHECK_SCREEN(many_ports(POD_PORTS_MAX + 1));
}
