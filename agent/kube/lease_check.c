/* SPDX-License-Identifier: Apache-2.0 */
#include "kube/lease_check.h"

enum { REQUEST_MS = 4500 };

bool audit_request(struct audit *audit, struct instant now, const struct place *place,
		   struct arena *arena, struct request *ret)
{
	int64_t age_ms = instant_diff_ms(now, audit->renewed_at);

	if (audit->renewed_at.ms == 0 || age_ms < AUDIT_EARLIEST_MS || age_ms > AUDIT_LATEST_MS ||
	    !instant_reached(now, audit->due))
		return false;
	audit->due = instant_add_ms(now, AUDIT_PAUSE_MS);
	*ret = (struct request){
		.method = "POST",
		.path = arena_printf(arena, "/api/v1/namespaces/%s/configmaps?dryRun=All",
				     place->namespace),
		.body = kube_ledger_encode(place->namespace, "", "", bytes_of("audit"), arena),
		.type = "application/json",
		.answer_max = KUBE_ANSWER_MAX,
		.limit_ms = REQUEST_MS,
	};
	return true;
}

/* The policies speak before the API server looks for an object of that name. */
void audit_ended(struct audit *audit, const struct reply *reply)
{
	if (reply_succeeded(reply) || reply_refuses(reply, "AlreadyExists", KUBE_LEDGER))
		audit->admitted = true;
	else if (reply_refuses(reply, "Forbidden", KUBE_LEDGER))
		audit->admitted = false;
}

/* A former holder would not learn of the repair. */
bool audit_warns(const struct audit *audit, struct instant now)
{
	return audit->admitted && instant_diff_ms(now, audit->renewed_at) < AUDIT_PAUSE_MS;
}
