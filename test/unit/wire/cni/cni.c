/* SPDX-License-Identifier: Apache-2.0 */
/* The CNI contract, rule by rule: ENV, CFG, RES and ERR of the notes. */
#include "wire/cni/cni.h"

#include "base/array.h"
#include "weft/limits.h"
#include "wire/util/json.h"

#include "lib/check.h"
#include "lib/cni_configs.h"

/* ---- environment */

static struct cni_env env_of(const char *command)
{
	return (struct cni_env){ command, "0123abcd", "/var/run/netns/x", "eth0", false };
}

static void env_good(const struct cni_env *env)
{
	struct cni_problem problem = { 0 };

	if (!CHECK(cni_check_env(env, &problem)))
		printf("  %s; %s\n", problem.text, problem.details);
}

static void env_bad(const struct cni_env *env)
{
	struct cni_problem problem = { 0 };

	CHECK(!cni_check_env(env, &problem));
	CHECK_INT(problem.code, 4);
	CHECK_SCREEN(problem.text);
}

TEST(commands)
{
	struct cni_env env = env_of("ADD");

	env_good(&env);
	env = env_of("DEL");
	env_good(&env);
	env = env_of("add");
	env_bad(&env);
	env = env_of("");
	env_bad(&env);
}

/* ENV3: all that are missing, in one message */
TEST(missing_variables)
{
	struct cni_env env = { "ADD", "", "", "", false };

	env_bad(&env);
	env.command = "DEL";
	env_bad(&env);
	env.ifname = "eth0";
	env_bad(&env);
	env.container_id = "a";
	env_good(&env); /* DEL needs no namespace */
	env.command = "ADD";
	env_bad(&env);
	env.plain = true;
	env.ifname = "";
	env_bad(&env);
}

/* ENV5 */
TEST(container_ids)
{
	static const char *const wrong[] = { "-a",  ".a",  "_a",  "a/b",     "a+b",
					     "a%b", "a b", "a\n", "\xc3\xa9" };
	struct cni_env env = env_of("ADD");
	char longest[CONTAINER_ID_MAX + 2];

	memset(longest, 'f', sizeof(longest));
	longest[CONTAINER_ID_MAX] = '\0';
	env.container_id = "default-pod_1.x";
	env_good(&env);
	env.container_id = "0";
	env_good(&env);
	env.container_id = longest;
	env_good(&env);
	longest[CONTAINER_ID_MAX] = 'f';
	longest[CONTAINER_ID_MAX + 1] = '\0';
	env_bad(&env);
	env.command = "DEL";
	env_good(&env); /* there is nothing to undo; wire/ctl/local.c answers */
	for (size_t i = 0; i < ARRAY_SIZE(wrong); i++) {
		env.container_id = wrong[i];
		env_bad(&env);
	}
}

/* ENV6 */
TEST(interface_names)
{
	static const char *const right[] = { "e",   "eth0",        "0123456789abcde", "a.b",
					     "...", "\xc3\xa9th0", "\xe2\x82\xac" };
	static const char *const wrong[] = {
		"0123456789abcdef",
		".",
		"..",
		"a/b",
		"a:b",
		"eth%d",
		"eth 0",
		"eth\t",
		"\x7f",
		"a\xc2\xa0",
		"a\xc2\x85",
		"a\xe2\x80\x89",
		"a\xe3\x80\x80",
		"\xc3\xa0", /* the kernel's isspace(0xa0) */
	};
	struct cni_env env = env_of("ADD");

	for (size_t i = 0; i < ARRAY_SIZE(right); i++) {
		env.ifname = right[i];
		env_good(&env);
	}
	for (size_t i = 0; i < ARRAY_SIZE(wrong); i++) {
		env.ifname = wrong[i];
		env_bad(&env);
	}
}

TEST(paths)
{
	struct cni_env env = env_of("ADD");
	char path[NETNS_PATH_MAX + 2];

	memset(path, 'x', sizeof(path));
	path[NETNS_PATH_MAX] = '\0';
	env.netns = path;
	env_good(&env);
	path[NETNS_PATH_MAX] = 'x';
	path[NETNS_PATH_MAX + 1] = '\0';
	env_bad(&env);
	env.command = "DEL";
	env_good(&env);
}

/* ---- configuration */

/* The result lasts until the next call. */
static bool decode(const char *json, enum cni_verb verb, struct cni_config *ret,
		   struct cni_problem *ret_problem)
{
	static struct arena arena = { .limit = ARENA_UNLIMITED };

	arena_reset(&arena);
	return cni_config_decode(bytes_of(json), verb, "eth0", &arena, ret, ret_problem);
}

static void config_good(const char *json, bool add, const char *version, const char *name)
{
	struct cni_problem problem = { 0 };
	struct cni_config config;

	if (!CHECK(decode(json, add ? CNI_ADD : CNI_DEL, &config, &problem)))
		printf("  %s; %s\n", problem.text, problem.details);
	CHECK_STR(config.version, version);
	CHECK_STR(config.name, name);
}

static void config_bad(const char *json, int code)
{
	struct cni_problem problem = { 0 };
	struct cni_config config;

	if (!CHECK(!decode(json, CNI_ADD, &config, &problem)))
		printf("  accepted %s\n", json);
	CHECK_INT(problem.code, code);
	CHECK_SCREEN_FOR(json, problem.text);
	if (*problem.details)
		CHECK_SCREEN(problem.details);
}

TEST(real_configs)
{
	config_good(containerd_add, true, "1.0.0", "weft");
	config_good(containerd_del, false, "0.4.0", "weft");
	config_bad("{\"cniVersion\":\"1.0.0\",\"name\":\"lab\","
		   "\"runtimeConfig\":{\"aliases\":{\"lab\":[\"pod\"]}}}",
		   2);
	config_good(podman_add, true, "1.1.0", "lab.net_1-x");
	config_good("{\"cniVersion\":\"0.3.0\",\"name\":\"a\"}", true, "0.3.0", "a");
	config_good("{\"cniVersion\":\"0.3.1\",\"name\":\"a\"}", false, "0.3.1", "a");
}

/* CFG2 */
TEST(malformed)
{
	static const char *const wrong[] = { "", "{", "garbage", "{\"name\":\"a\"} trailing" };

	for (size_t i = 0; i < ARRAY_SIZE(wrong); i++) {
		struct cni_problem problem = { 0 };
		struct cni_config config;

		CHECK(!decode(wrong[i], CNI_ADD, &config, &problem));
		CHECK_INT(problem.code, 6);
		CHECK_SCREEN(problem.text);
		CHECK_STR(config.version, "1.1.0");
	}
	config_bad("[]", 6);
	config_bad("null", 6);
	config_bad("{\"cniVersion\":1,\"name\":\"a\"}", 6);
	config_bad("{\"cniVersion\":\"1.0.0\",\"name\":{}}", 6);
}

/* CFG3 */
TEST(names)
{
	config_bad("{\"cniVersion\":\"1.0.0\"}", 7);
	config_bad("{\"cniVersion\":\"1.0.0\",\"name\":\"\"}", 7);
	config_bad("{\"cniVersion\":\"1.0.0\",\"name\":null}", 7);
	config_bad("{\"cniVersion\":\"1.0.0\",\"name\":\"a b\"}", 7);
	config_bad("{\"cniVersion\":\"1.0.0\",\"name\":\"-a\"}", 7);
	config_good("{\"cniVersion\":\"1.0.0\",\"name\":\"\\u0061\"}", true, "1.0.0", "a");
}

/* CFG4, CFG5 */
TEST(configured_versions)
{
	static const char *const wrong[] = { "0.1.0",  "0.2.0", "1.0",   "1.1", "1.0.0 ",
					     "v1.0.0", "2.0.0", "1.1.1", "x.y" };
	char json[128];

	for (size_t i = 0; i < ARRAY_SIZE(wrong); i++) {
		snprintf(json, sizeof(json), "{\"cniVersion\":\"%s\",\"name\":\"a\"}", wrong[i]);
		config_bad(json, 1);
	}
	config_bad("{\"name\":\"a\"}", 1);
	config_bad("{\"cniVersion\":\"\",\"name\":\"a\"}", 1);
	config_bad("{\"cniVersion\":null,\"name\":\"a\"}", 1);
	/* CFG14: the last one counts */
	config_good("{\"cniVersion\":\"9\",\"name\":\"a\",\"name\":\"b\",\"cniVersion\":\"0.4.0\"}",
		    true, "0.4.0", "b");
}

/* PREV1, CFG12 */
TEST(nothing_is_dropped_in_silence)
{
	config_bad("{\"cniVersion\":\"1.0.0\",\"name\":\"a\",\"prevResult\":{}}", 7);
	config_bad("{\"cniVersion\":\"1.0.0\",\"name\":\"a\",\"ipam\":{\"type\":\"host-local\"}}",
		   7);
	config_bad("{\"cniVersion\":\"1.0.0\",\"name\":\"a\",\"ipam\":{\"type\":7}}", 7);
	config_good("{\"cniVersion\":\"1.0.0\",\"name\":\"a\",\"prevResult\":null}", true, "1.0.0",
		    "a");
	config_good("{\"cniVersion\":\"1.0.0\",\"name\":\"a\",\"ipam\":{\"type\":\"weft\"}}", true,
		    "1.0.0", "a");
	config_good("{\"cniVersion\":\"1.0.0\",\"name\":\"a\",\"ipam\":{\"type\":\"\"}}", true,
		    "1.0.0", "a");
	/* DEL cleans up whatever the configuration has become */
	config_good("{\"cniVersion\":\"1.0.0\",\"name\":\"a\",\"ipam\":{\"type\":\"dhcp\"}}", false,
		    "1.0.0", "a");
}

/* CFG11 */
TEST(sizes)
{
	static const char head[] = "{\"cniVersion\":\"1.0.0\",\"name\":\"a\",\"x\":\"";
	char *json = malloc(WEFT_CONFIG_MAX + 2);

	memset(json, 'y', WEFT_CONFIG_MAX + 1);
	memcpy(json, head, sizeof(head) - 1);
	memcpy(json + WEFT_CONFIG_MAX - 2, "\"}", 3);
	config_good(json, true, "1.0.0", "a");
	memcpy(json + WEFT_CONFIG_MAX - 2, "y\"}", 4);
	config_bad(json, 7);
	free(json);
}

/* ---- CNI_ARGS */

static void args(const char *given, const char *expected)
{
	char pod[POD_NAME_MAX + 1];

	cni_args_pod(given, pod, sizeof(pod));
	CHECK_STR(pod, expected);
}

TEST(pods_from_args)
{
	char small[8];

	args("IgnoreUnknown=1;K8S_POD_NAMESPACE=default;K8S_POD_NAME=web-0;"
	     "K8S_POD_INFRA_CONTAINER_ID=ab;K8S_POD_UID=1-2",
	     "default/web-0");
	args("K8S_POD_NAME=web-0;K8S_POD_NAMESPACE=default;IgnoreUnknown=1", "default/web-0");
	args("K8S_POD_NAME=old;K8S_POD_NAME=new", "new");
	args("K8S_POD_NAMESPACE=only", "only");
	args("", "");
	args(";;=;K8S_POD_NAME;K8S_POD_NAMEX=1;K8S_POD_NAME=", "");
	args("K8S_POD_NAME=a=b", "a=b");
	args("K8S_POD_NAME=a\nb\x1b[2J", "a?b?[2J");
	args("NERDCTL_CNI_DHCP_HOSTNAME=web", "web");
	args("NOMAD_NAMESPACE=a;NOMAD_JOB_ID=shop;NOMAD_GROUP_NAME=db;K8S_POD_NAMESPACE=b",
	     "a/db.shop");
	cni_args_pod("K8S_POD_NAMESPACE=default;K8S_POD_NAME=web-0", small, sizeof(small));
	CHECK_STR(small, "default");
}

static struct pod_request wished;

/* ENV11, ENV13, CFG9: `more` is within the configuration. */
static uint32_t wish(const char *more, const char *given, bool served)
{
	struct cni_problem problem = { 0 };
	struct cni_config config;
	char json[256];

	wished = (struct pod_request){ 0 };
	snprintf(json, sizeof(json), "{\"cniVersion\":\"0.3.1\",\"name\":\"a\",%s}", more);
	REQUIRE(decode(json, CNI_ADD, &config, &problem));
	CHECK(cni_read_requested(&config, given, &wished, &problem) == served);
	CHECK_INT(problem.code, served ? 0 : 2);
	CHECK(served == !*problem.text && served == !*problem.details);
	if (!served)
		CHECK_SCREEN(problem.text);
	return wished.ip;
}

#define ANNOTATED(key, value) \
	"\"runtimeConfig\":{\"" CNI_ANNOTATIONS "\":{\"" key "\":\"" value "\"}}"

TEST(addresses_of_the_callers_choice)
{
	static const char none[] = "\"type\":\"weft\"";
	static const char reloaded[] = "\"runtimeConfig\":{\"ips\":[\"10.32.0.2\",\"10.32.0.2\"]}";

	CHECK_UINT(wish(none, "IP=10.32.0.9/12", true), 0x0a200009);
	wish(none, "IP=10.32.0.9/33", false);
	CHECK_UINT(wish("\"args\":{\"cni\":{\"ips\":[\"10.32.0.3\"]}}", "IP=10.32.0.9", true),
		   0x0a200003);
	CHECK_UINT(wish("\"runtimeConfig\":{\"ips\":[\"10.32.0.4\"]},"
			"\"args\":{\"cni\":{\"ips\":[\"10.32.0.3\"]}}",
			"", true),
		   0x0a200004);
	CHECK_UINT(wish(none, "IP=fd12::a20:9/128", true), 0x0a200009);
	CHECK_UINT(wish("\"runtimeConfig\":{\"ips\":[\"10.32.0.2\",\"fd12::a20:2\",\"10.32.0.2\"]}",
			"", true),
		   0x0a200002);
	wish(none, "IP=10.32.0.2,fd12::a20:3", false);
	wish(none, "IP=fd12::a20:3,fd13::a20:3", false);
	wish(none, "IP=0.0.0.0", false);
	wish("\"runtimeConfig\":{\"ips\":[\"10.1.2.3/24\",\"fd00::1\"]}", "", false);
	wish("\"runtimeConfig\":{\"IPs\":[7]}", "", false);
	wish("\"runtimeConfig\":{\"Mac\":\"02:11:22:33:44:55\"}", "MAC=02:00:00:00:00:01", true);
	CHECK(mac_eq(&wished.caps.mac, &(struct mac){ { 2, 0x11, 0x22, 0x33, 0x44, 0x55 } }));
	wish(none, "MAC=03:00:00:00:00:01", false);
	wish(none, "MAC=00:00:00:00:00:00", false);
	wish(none, "MAC=02:00:00:00:00-01", false);
	wish(none, "MAC=02:00:00:00:01", false);
	/* a tenant's annotation has the lowest rank, and only its exact key counts */
	CHECK_UINT(wish(ANNOTATED("weft/ip", "10.32.0.7"), "", true), 0x0a200007);
	CHECK_UINT(wish(ANNOTATED("weft/ip", "10.32.0.7"), "IP=10.32.0.9", true), 0x0a200009);
	CHECK_UINT(wish(ANNOTATED("Weft/IP", "10.32.0.7"), "", true), 0);
	wish(ANNOTATED("weft/mac", "02-00-00-00-00-09"), "", true);
	CHECK_UINT(wished.caps.mac.b[5], 9);
	/* nothing is asked for */
	wish("\"runtimeConfig\":{\"ips\":[],\"mac\":\"\"},\"args\":{\"cni\":{\"ips\":null}}",
	     "IP=;MAC=", true);
	wish(none, "IgnoreUnknown=0;FOO=bar;IPX=1;ip=10.1.2.3;K8S_POD_IP=10.1.2.3", true);
	wish(none, "FOO=bar", true);
	/* as 'podman network reload' says what it was told itself, once and again */
	wish(none, "IP=10.32.0.2;MAC=0e:77:0a:20:00:02", true);
	wish(reloaded, "MAC=0E:77:0a:20:00:02", true);
	CHECK_UINT(wish(reloaded, "", true), 0x0a200002);
}

/* ---- results and errors */

static struct cni_result some_result(const char *version)
{
	return (struct cni_result){ .version = version,
				    .host_if = "wf0123456789ab",
				    .pod_if = "eth0",
				    .netns = "/var/run/netns/\"odd\\\x01",
				    .host_mac = { { 2, 0, 0, 0, 0, 1 } },
				    .pod_mac = { { 2, 0, 0, 0, 0, 2 } },
				    .ip = 0x0a200002,
				    .gateway = 0xa9fe0101,
				    .mtu = 1450 };
}

/* RES, whole: also what is not printed for an older version. */
TEST(results)
{
	static const char v0[] =
		"\"interfaces\":[{\"name\":\"wf0123456789ab\","
		"\"mac\":\"02:00:00:00:00:01\"},{\"name\":\"eth0\",\"mac\":\"02:00:00:00:00:02\","
		"\"sandbox\":\"/var/run/netns/\\\"odd\\\\\\u0001\"}],\"ips\":[{\"version\":\"4\","
		"\"address\":\"10.32.0.2/32\",\"gateway\":\"169.254.1.1\",\"interface\":1}],"
		"\"routes\":[{\"dst\":\"0.0.0.0/0\",\"gw\":\"169.254.1.1\"}],\"dns\":{}}";
	static const char v100[] =
		"\"interfaces\":[{\"name\":\"wf0123456789ab\","
		"\"mac\":\"02:00:00:00:00:01\"},{\"name\":\"eth0\",\"mac\":\"02:00:00:00:00:02\","
		"\"sandbox\":\"/var/run/netns/\\\"odd\\\\\\u0001\"}],\"ips\":[{"
		"\"address\":\"10.32.0.2/32\",\"gateway\":\"169.254.1.1\",\"interface\":1}],"
		"\"routes\":[{\"dst\":\"0.0.0.0/0\",\"gw\":\"169.254.1.1\"}],\"dns\":{}}";
	static const char v110[] =
		"\"interfaces\":[{\"name\":\"wf0123456789ab\","
		"\"mac\":\"02:00:00:00:00:01\",\"mtu\":1450},{\"name\":\"eth0\","
		"\"mac\":\"02:00:00:00:00:02\",\"mtu\":1450,"
		"\"sandbox\":\"/var/run/netns/\\\"odd\\\\\\u0001\"}],\"ips\":[{"
		"\"address\":\"10.32.0.2/32\",\"gateway\":\"169.254.1.1\",\"interface\":1}],"
		"\"routes\":[{\"dst\":\"0.0.0.0/0\",\"gw\":\"169.254.1.1\"}],\"dns\":{}}";
	static const struct {
		const char *version, *json;
	} cases[] = { { "0.3.0", v0 },
		      { "0.3.1", v0 },
		      { "0.4.0", v0 },
		      { "1.0.0", v100 },
		      { "1.1.0", v110 } };
	struct arena arena;

	arena_init(&arena, ARENA_UNLIMITED);
	for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
		struct cni_result result = some_result(cases[i].version);

		CHECK_STR(cni_result_encode(&result, &arena),
			  arena_printf(&arena, "{\"cniVersion\":\"%s\",%s", cases[i].version,
				       cases[i].json));
	}
	arena_done(&arena);
}

TEST(results_with_ipv6)
{
	static const char *const versions[] = { "0.3.0", "0.3.1", "0.4.0", "1.0.0", "1.1.0" };
	struct arena arena;

	arena_init(&arena, ARENA_UNLIMITED);
	for (size_t i = 0; i < ARRAY_SIZE(versions); i++) {
		struct cni_result result = some_result(versions[i]);
		const char *json;

		result.ip6 = ip6_ending_in((struct ip){ { 0xfd, 0x12 }, 16 }, result.ip);
		json = strstr(cni_result_encode(&result, &arena), "\"10.32.0.2/32\"");
		REQUIRE(json);
		CHECK_STR(
			json,
			arena_printf(
				&arena,
				"\"10.32.0.2/32\",\"gateway\":\"169.254.1.1\",\"interface\":1},{%s"
				"\"address\":\"fd12::a20:2/128\",\"gateway\":\"fe80::a9fe:101\","
				"\"interface\":1}],\"routes\":[{\"dst\":\"0.0.0.0/0\","
				"\"gw\":\"169.254.1.1\"},{\"dst\":\"::/"
				"0\",\"gw\":\"fe80::a9fe:101\"}],"
				"\"dns\":{}}",
				*versions[i] == '0' ? "\"version\":\"6\"," : ""));
	}
	arena_done(&arena);
}

/* ERR1 */
TEST(errors)
{
	struct arena arena;

	arena_init(&arena, ARENA_UNLIMITED);
	CHECK_STR(cni_error_encode("0.4.0", 11, "no \"block\"", "wait", &arena),
		  "{\"cniVersion\":\"0.4.0\",\"code\":11,\"msg\":\"no \\\"block\\\"\","
		  "\"details\":\"wait\"}");
	CHECK_STR(cni_error_encode("", 100, "x", "", &arena),
		  "{\"cniVersion\":\"1.1.0\",\"code\":100,\"msg\":\"x\"}");
	arena_done(&arena);
}

/* ERR6 */
TEST(swallowed_words)
{
	char text[] = "link not found: No such file or directory, Not Found";

	cni_reword_not_found(text);
	CHECK(!strcasestr(text, "not found") && !strcasestr(text, "no such file"));
	CHECK_SCREEN(text);
	strcpy(text, "nothing to see");
	cni_reword_not_found(text);
	CHECK_STR(text, "nothing to see");
}
