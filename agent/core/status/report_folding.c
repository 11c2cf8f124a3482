/* SPDX-License-Identifier: Apache-2.0 */
/* Folds the consequences of a node that is absent or cut off into its fault. Their own advice would
 * mislead: the routes and published ports are sound, and return with the node. */
#include "core/status/private.h"

enum { LOSSES_NAMED = 3 };

struct losses {
	size_t n;
	const char *names[LOSSES_NAMED];
};

static bool cuts_off(const Weft__Local__Fault *fault)
{
	switch (fault->code) {
	case FAULT_DEAF ... FAULT_UNREACHABLE:
	case FAULT_ALONE ... FAULT_DOWN:
	case FAULT_NO_PUBLIC_NODE:
		return true;
	default:
		return false;
	}
}

static void add_loss(struct losses *losses, const char *name)
{
	if (losses->n < LOSSES_NAMED)
		losses->names[losses->n] = name;
	losses->n++;
}

/* A gateway that has left the cluster does not return, so its route keeps a fault of its own. */
static bool awaits_gateway(const Weft__Local__Route *route)
{
	for (size_t i = 0; i < route->n_gateways && !*route->through; i++)
		if (route->gateways[i]->down && !route->gateways[i]->left)
			return true;
	return false;
}

static struct losses list_losses(struct status_ctx *ctx, const Weft__Local__Status *report)
{
	struct losses losses = { 0 };
	const char *ports = NULL;
	size_t n_ports = 0;

	for (size_t i = 0; i < report->n_publications; i++) {
		const Weft__Local__Publication *one = report->publications[i];

		if ((one->down || awaits_gateway(one->route)) && n_ports++ == 0)
			ports = one->ports;
	}
	if (n_ports > 0)
		add_loss(&losses, n_ports == 1 ? out_text(ctx->out, "published port %s", ports)
					       : "the published ports");
	for (size_t i = 0; i < report->n_routes; i++)
		if (awaits_gateway(report->routes[i]))
			add_loss(&losses, strcmp(report->routes[i]->prefix, "default") == 0
						  ? "the exit"
						  : out_text(ctx->out, "the route to %s",
							     report->routes[i]->prefix));
	return losses;
}

static const char *losses_text(struct status_ctx *ctx, const struct losses *losses)
{
	const char *const *names = losses->names;

	if (losses->n == 1)
		return names[0];
	if (losses->n == 2)
		return out_text(ctx->out, "%s and %s", names[0], names[1]);
	return out_text(ctx->out, "%s, %s and %s", names[0], names[1],
			losses->n == LOSSES_NAMED
				? names[2]
				: out_text(ctx->out, "%zu more routes", losses->n - 2));
}

static bool is_consequence(const struct status_ctx *ctx, const Weft__Local__Fault *fault)
{
	const struct peer_row *row = ledger_peer(ctx->view, fault->node);

	return fault->code == FAULT_NO_GATEWAY && row && row->status == PEER_ATTACHED;
}

void report_folding(struct status_ctx *ctx, Weft__Local__Status *report)
{
	Weft__Local__Fault *cause = NULL;
	struct losses losses;
	size_t n_kept = 0;

	for (size_t i = 0; i < report->n_faults && !cause; i++)
		cause = cuts_off(report->faults[i]) ? report->faults[i] : NULL;
	if (!cause)
		return;
	for (size_t i = 0; i < report->n_faults; i++)
		if (!is_consequence(ctx, report->faults[i]))
			report->faults[n_kept++] = report->faults[i];
	report->n_faults = n_kept;
	losses = list_losses(ctx, report);
	if (losses.n > 0)
		cause->effect = out_text(ctx->out, "this affects %s; %s", losses_text(ctx, &losses),
					 cause->effect);
}
