/* SPDX-License-Identifier: Apache-2.0 */
/* weft-kube's updates and their answers, on its own socket. */
#include <errno.h>

#include "base/array.h"
#include "proto/local.pb-c.h"
#include "wire/ctl/ctl.h"

#include "lib/check.h"

struct exchange {
	struct arena arena;
	struct local_request request;
	struct bytes answer;
	struct err err;
	uint8_t room[1 << 17];
};

static int tell(struct exchange *exchange, enum local_socket where, Weft__Local__Request *from)
{
	size_t len = weft__local__request__get_packed_size(from);

	REQUIRE(len <= sizeof(exchange->room));
	weft__local__request__pack(from, exchange->room);
	arena_init(&exchange->arena, ARENA_UNLIMITED);
	exchange->answer = (struct bytes){ 0 };
	return local_request_decode(where, (struct bytes){ exchange->room, len }, &exchange->arena,
				    &exchange->request, &exchange->answer, &exchange->err);
}

static int tell_kube(struct exchange *exchange, Weft__Local__Kube *kube)
{
	Weft__Local__Request request = WEFT__LOCAL__REQUEST__INIT;

	request.version = 1;
	request.what_case = WEFT__LOCAL__REQUEST__WHAT_KUBE;
	request.kube = kube;
	return tell(exchange, LOCAL_SOCKET_KUBE, &request);
}

TEST(news_are_decoded)
{
	Weft__Local__Kube kube = WEFT__LOCAL__KUBE__INIT;
	Weft__Local__KubeNode one = WEFT__LOCAL__KUBE_NODE__INIT,
			      two = WEFT__LOCAL__KUBE_NODE__INIT, *nodes[] = { &one, &two };
	const struct k8s_news *news;
	struct exchange exchange;

	one.name = (char *)"n1";
	one.uid = (char *)"b9d5c1e2-0000-4000-8000-000000000001";
	one.address = (char *)"192.0.2.1";
	one.address6 = (char *)"fd00::1";
	two.name = (char *)"n2";
	two.gone = true;
	kube.list = 5;
	kube.first = kube.last = true;
	kube.n_nodes = 2;
	kube.nodes = nodes;
	kube.trouble = (char *)"the API server is away";
	REQUIRE(tell_kube(&exchange, &kube) == 0);
	CHECK_INT(exchange.request.request.type, REQUEST_K8S);
	news = exchange.request.request.k8s;
	CHECK_UINT(news->nodes[0].ip6[0], 0xfd);
	CHECK(news->list == 5 && news->first && news->last);
	REQUIRE(news->n == 2);
	CHECK_STR(news->nodes[0].name, "n1");
	CHECK_STR(news->nodes[0].ref, one.uid);
	CHECK_UINT(news->nodes[0].ip, 0xc0000201);
	CHECK(!news->nodes[0].gone && news->nodes[1].gone && news->nodes[1].ip == 0);
	CHECK_STR(news->trouble, "the API server is away");
	arena_done(&exchange.arena);
}

static void refused(struct exchange *exchange, int result)
{
	CHECK_INT(result, -EINVAL);
	CHECK(exchange->answer.len > 0);
	CHECK_SCREEN(exchange->err.text);
	arena_done(&exchange->arena);
}

TEST(what_is_wrong_is_named)
{
	static Weft__Local__KubeNode *many[300];
	Weft__Local__Kube kube = WEFT__LOCAL__KUBE__INIT;
	Weft__Local__KubeNode node = WEFT__LOCAL__KUBE_NODE__INIT, *nodes[] = { &node };
	char uid[100];
	struct exchange exchange;

	kube.n_nodes = 1;
	kube.nodes = nodes;
	refused(&exchange, tell_kube(&exchange, &kube));
	node.name = (char *)"n1";
	node.address = (char *)"2001:db8::1";
	refused(&exchange, tell_kube(&exchange, &kube));
	node.address = (char *)"";
	node.address6 = (char *)"192.0.2.1";
	refused(&exchange, tell_kube(&exchange, &kube));
	node.address6 = (char *)"";
	memset(uid, 'x', sizeof(uid));
	uid[99] = '\0';
	node.uid = uid;
	refused(&exchange, tell_kube(&exchange, &kube));
	node.uid = (char *)"";
	for (size_t i = 0; i < 300; i++)
		many[i] = &node;
	kube.n_nodes = 300;
	kube.nodes = many;
	refused(&exchange, tell_kube(&exchange, &kube));
}

TEST(the_secret_is_copied_and_bounded)
{
	Weft__Local__Kube kube = WEFT__LOCAL__KUBE__INIT;
	uint8_t file[WEFT_SECRET_FILE_MAX + 1];
	struct exchange exchange;

	REQUIRE(tell_kube(&exchange, &kube) == 0);
	CHECK_UINT(exchange.request.secret.len, 0);
	arena_done(&exchange.arena);
	memset(file, 'k', sizeof(file));
	kube.secret = (ProtobufCBinaryData){ WEFT_SECRET_FILE_MAX, file };
	REQUIRE(tell_kube(&exchange, &kube) == 0);
	memset(exchange.room, 0, sizeof(exchange.room));
	CHECK(bytes_equal(exchange.request.secret, (struct bytes){ file, WEFT_SECRET_FILE_MAX }));
	arena_done(&exchange.arena);
	kube.secret.len++;
	refused(&exchange, tell_kube(&exchange, &kube));
	CHECK_UINT(exchange.request.secret.len, 0);
}

/* Updates from weft-kube are accepted only on its own socket, which accepts nothing else. */
TEST(each_socket_takes_only_its_own_requests)
{
	Weft__Local__Request request = WEFT__LOCAL__REQUEST__INIT;
	Weft__Local__StatusAsk ask = WEFT__LOCAL__STATUS_ASK__INIT;
	Weft__Local__Leave leave = WEFT__LOCAL__LEAVE__INIT;
	Weft__Local__Kube kube = WEFT__LOCAL__KUBE__INIT;
	struct exchange exchange;

	request.what_case = WEFT__LOCAL__REQUEST__WHAT_KUBE;
	request.kube = &kube;
	refused(&exchange, tell(&exchange, LOCAL_SOCKET_ROOT, &request));
	request.what_case = WEFT__LOCAL__REQUEST__WHAT_STATUS;
	request.status = &ask;
	refused(&exchange, tell(&exchange, LOCAL_SOCKET_KUBE, &request));
	leave.confirmed = true;
	request.what_case = WEFT__LOCAL__REQUEST__WHAT_LEAVE;
	request.leave = &leave;
	refused(&exchange, tell(&exchange, LOCAL_SOCKET_KUBE, &request));
}

TEST(etcd_brings_no_secret_and_no_nodes)
{
	Weft__Local__Request request = WEFT__LOCAL__REQUEST__INIT;
	Weft__Local__Kube kube = WEFT__LOCAL__KUBE__INIT;
	struct exchange exchange;

	kube.list = 5;
	kube.secret = (ProtobufCBinaryData){ 4, (uint8_t *)"keys" };
	request.what_case = WEFT__LOCAL__REQUEST__WHAT_KUBE;
	request.kube = &kube;
	REQUIRE(tell(&exchange, LOCAL_SOCKET_ETCD, &request) == 0);
	CHECK(exchange.request.secret.len == 0 && exchange.request.request.k8s->list == 0);
	arena_done(&exchange.arena);
	request.what_case = WEFT__LOCAL__REQUEST__WHAT_RELOAD;
	request.reload = true;
	refused(&exchange, tell(&exchange, LOCAL_SOCKET_ETCD, &request));
}

TEST(a_bad_value_is_never_absent)
{
	static const struct {
		const char *revision, *head;
		enum call_result result;
	} rows[] = {
		{ "", "", CALL_DONE },
		{ "7", "", CALL_UNREADABLE },
		{ "7", "format=1 node=n1", CALL_UNREADABLE },
		{ "7", "format=2", CALL_UNREADABLE },
	};
	Weft__Local__Request request = WEFT__LOCAL__REQUEST__INIT;
	Weft__Local__Called called = WEFT__LOCAL__CALLED__INIT;
	struct exchange exchange;

	request.what_case = WEFT__LOCAL__REQUEST__WHAT_CALLED;
	request.called = &called;
	called.type = WEFT__LOCAL__CALL__TYPE__READ_LEDGER;
	called.result = WEFT__LOCAL__CALLED__RESULT__DONE;
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		called.revision = (char *)rows[i].revision;
		called.head = (char *)rows[i].head;
		REQUIRE(tell(&exchange, LOCAL_SOCKET_KUBE, &request) == 0);
		CHECK_INT(exchange.request.called->result, rows[i].result);
		CHECK_STR(exchange.request.called->revision.text, rows[i].revision);
		arena_done(&exchange.arena);
	}
	refused(&exchange, tell(&exchange, LOCAL_SOCKET_ROOT, &request));
}
