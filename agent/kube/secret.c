/* SPDX-License-Identifier: Apache-2.0 */
#include "kube/secret.h"

#include <stdio.h>

#include "base/text.h"

static const struct object_kind secret_kind = {
	.name = "Secret",
	.resource = "secrets",
	.if_deleted = "created again with a new key; hosts outside Kubernetes need that key, too",
	.confidential = true,
};

void secret_init(struct secret *secret, const char *namespace, const struct place *place,
		 struct prng *prng, struct log *log)
{
	*secret = (struct secret){ 0 };
	object_init(&secret->object, &secret_kind, namespace, place, prng, log);
}

struct bytes secret_file(const struct secret *secret)
{
	return (struct bytes){ secret->file.data, secret->file.len };
}

static const char *encode_secret(const char *namespace,
				 const uint8_t key[static SECRET_RANDOM_BYTES], struct arena *arena)
{
	struct kube_secret file = { 0 };

	file.len = strlen(text_hex((char *)file.data, key, SECRET_RANDOM_BYTES));
	file.data[file.len++] = '\n';
	return kube_secret_encode(namespace, OBJECT_NAME, &file, arena);
}

bool secret_request(struct secret *secret, struct instant now,
		    const uint8_t fresh[static SECRET_RANDOM_BYTES], struct arena *arena,
		    struct request *ret)
{
	if (!object_request(&secret->object, now, true, arena, ret))
		return false;
	if (secret->object.asking == OBJECT_CREATING)
		ret->body = encode_secret(secret->object.namespace, fresh, arena);
	return true;
}

static void reject_secret(struct object *object, const struct err *why)
{
	char advice[KUBE_TEXT_MAX + 1];

	snprintf(advice, sizeof(advice),
		 "repair it with 'kubectl -n %s edit secret " OBJECT_NAME
		 "', or delete it to get a new key",
		 object->namespace);
	object_reject_content(object, why, advice);
}

void secret_ended(struct secret *secret, struct instant now, const struct reply *reply)
{
	struct object *object = &secret->object;
	struct kube_secret file;
	struct err err = { 0 };

	if (!object_ended(object, now, reply))
		return;
	if (kube_secret_decode(reply->body, &file, &err) < 0) {
		reject_secret(object, &err);
		return;
	}
	if (bytes_equal((struct bytes){ file.data, file.len }, secret_file(secret)))
		return;
	log_line(object->log, LOG_INFO, "Secret %s/" OBJECT_NAME " %s -> sent to the agent",
		 object->namespace, secret->file.len > 0 ? "has changed" : "was read");
	secret->file = file;
}
