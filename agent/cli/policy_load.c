/* SPDX-License-Identifier: Apache-2.0 */
/* `weftctl policy load`: cuts a file into objects. The agent decodes them, and finds the mistakes
 * inside them. */
#include <errno.h>
#include <stdio.h>

#include "base/arena.h"
#include "base/vec.h"
#include "cli/client.h"
#include "cli/json.h"
#include "cli/policy.h"
#include "cli/print.h"
#include "cli/yaml.h"
#include "weft/limits.h"

enum { FILE_BYTES_MAX = 16 << 20 };

struct loading {
	const char *file; /* for people */
	struct arena arena;
	Weft__Local__Load load; /* `objects` is owned */
	size_t cap, n_policies;
};

static void loading_done(struct loading *loading)
{
	free(loading->load.objects);
	arena_done(&loading->arena);
}

static bool read_file(const char *path, struct loading *loading, struct bytes *ret)
{
	FILE *file = strcmp(path, "-") == 0 ? stdin : fopen(path, "re");
	uint8_t *data = xmalloc(FILE_BYTES_MAX + 1);
	size_t len = file ? fread(data, 1, FILE_BYTES_MAX + 1, file) : 0;
	int error = !file || ferror(file) ? errno : len > FILE_BYTES_MAX ? EFBIG : 0;

	*ret = (struct bytes){ arena_memdup(&loading->arena, data, len), len };
	free(data);
	if (file && file != stdin)
		fclose(file);
	if (error)
		fprintf(stderr, "weftctl: cannot read %s: %s\n", loading->file, strerror(error));
	return !error;
}

static bool has_kind(const cJSON *object, const char *kind)
{
	const char *text = cJSON_GetStringValue(cJSON_GetObjectItemCaseSensitive(object, "kind"));

	return text && strcmp(text, kind) == 0;
}

/* kubectl's notes are most of an object that it printed, and mean nothing here. */
static void add_object(struct loading *loading, cJSON *json)
{
	cJSON *metadata = cJSON_GetObjectItemCaseSensitive(json, "metadata");
	Weft__Local__Object *object = arena_alloc(&loading->arena, sizeof(*object));
	Weft__Local__Load *load = &loading->load;
	_cleanup_(freep) char *text = NULL;

	cJSON_DeleteItemFromObjectCaseSensitive(metadata, "annotations");
	cJSON_DeleteItemFromObjectCaseSensitive(metadata, "managedFields");
	text = cJSON_PrintUnformatted(json);
	weft__local__object__init(object);
	object->json.len = strlen(text);
	object->json.data = arena_memdup(&loading->arena, text, object->json.len);
	object->place = arena_printf(&loading->arena, "%s:%d", loading->file, yaml_line(json));
	load->objects = vec_reserve(load->objects, &loading->cap, load->n_objects + 1,
				    sizeof(Weft__Local__Object *));
	load->objects[load->n_objects++] = object;
	loading->n_policies += has_kind(json, "NetworkPolicy");
}

static bool add_document(struct loading *loading, cJSON *document)
{
	const cJSON *items = cJSON_GetObjectItemCaseSensitive(document, "items");
	bool good = cJSON_IsArray(items);

	if (!has_kind(document, "List")) {
		add_object(loading, document);
		return true;
	}
	for (cJSON *item = good ? items->child : NULL; item && good; item = item->next) {
		good = cJSON_IsObject(item);
		add_object(loading, item);
	}
	if (!good)
		fprintf(stderr, "weftctl: %s:%d: expected a list of objects in 'items'\n",
			loading->file, yaml_line(document));
	return good;
}

static bool read_objects(const char *path, struct loading *loading)
{
	struct err err = { 0 };
	struct bytes text;
	cJSON *documents;
	bool good = true;

	if (!read_file(path, loading, &text))
		return false;
	documents = yaml_read(text, &err);
	if (!documents) {
		fprintf(stderr, "weftctl: %s:%s\n", loading->file, err.text);
		return false;
	}
	for (cJSON *document = documents->child; document && good; document = document->next)
		good = add_document(loading, document);
	cJSON_Delete(documents);
	return good;
}

/* A file that a failed command left empty must not open every pod. */
static bool may_be_sent(const struct call *call, const struct loading *loading)
{
	size_t len = weft__local__load__get_packed_size(&loading->load);

	if (loading->load.n_objects == 0 && !call->yes)
		fprintf(stderr,
			"weftctl: %s holds no objects, so it would remove all policies\n"
			"  next: if you mean that, run it again with --yes\n",
			loading->file);
	else if (len > WEFT_CONFIG_MAX)
		fprintf(stderr, "weftctl: %s has %zu KiB of objects, and the limit is %d KiB\n",
			loading->file, (len + 1023) >> 10, WEFT_CONFIG_MAX >> 10);
	else
		return true;
	return false;
}

static enum exit_status run_load(const struct call *call)
{
	_cleanup_(loading_done) struct loading loading = {
		.file = strcmp(call->arg, "-") == 0 ? "stdin" : call->arg,
		.load = WEFT__LOCAL__LOAD__INIT,
	};
	size_t n_namespaces;
	cJSON *json = NULL;

	arena_init(&loading.arena, ARENA_UNLIMITED);
	if (!read_objects(call->arg, &loading) || !may_be_sent(call, &loading))
		return EXIT_FAILED;
	if (!client_change(call, REQUEST(LOAD, .load = &loading.load)))
		return EXIT_FAILED;
	n_namespaces = loading.load.n_objects - loading.n_policies;
	if (call->json) {
		json = cJSON_CreateObject();
		json_u64(json, "policies", loading.n_policies);
		json_u64(json, "namespaces", n_namespaces);
	} else {
		show_line("this node now has %zu polic%s and %zu namespace%s", loading.n_policies,
			  loading.n_policies == 1 ? "y" : "ies", n_namespaces,
			  n_namespaces == 1 ? "" : "s");
	}
	policy_end_output(call, json);
	return EXIT_OK;
}

const struct verb verb_policy_load = {
	.name = "policy load",
	.arg = "FILE",
	.options = VERB_YES,
	.summary = "replace this node's policies, without Kubernetes",
	.help = "FILE holds NetworkPolicy and Namespace objects as kubectl reads and prints them:\n"
		"YAML or JSON, several documents or a List. \"-\" is the standard input. They\n"
		"replace all that this node has, and act on running connections too. If one has\n"
		"a mistake, nothing changes.\n\n"
		"Each node guards its own pods, so load the same file on every node. Pods get\n"
		"their labels from 'weftctl attach --label'. A Namespace object is needed only to\n"
		"give a namespace labels.\n\n"
		"  --yes  accept a file without objects, which removes all policies\n",
	.run = run_load,
};
