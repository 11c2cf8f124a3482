/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Decides which published ports a front node opens, and which it spares because a program of the
 * host uses them. Whoever comes first keeps a port: publishing must not cut off the host's SSH, and
 * a local user must not take a published port by listening on it.
 *
 * A new range therefore stays closed until the kernel has reported the ports in use. The decisions
 * are kept in the kernel too, where the next agent finds them.
 */
#include "core/access/private.h"

#include <assert.h>
#include <stdlib.h>

enum { FIRST_CLIENT_PORT = 32768 };

static struct port_list open_of(const struct claims *claims)
{
	return (struct port_list){ claims->n_open, claims->open };
}

static struct port_list spared_of(const struct claims *claims)
{
	return (struct port_list){ claims->n_spared, claims->spared };
}

/* A range that now leads to other ports of its target is still the same claim. */
static bool has_claim(struct port_list list, struct port_range ports)
{
	for (size_t i = 0; i < list.n; i++)
		if (list.items[i].protocol == ports.protocol &&
		    list.items[i].first == ports.first && list.items[i].last == ports.last)
			return true;
	return false;
}

static bool are_same(struct port_list a, struct port_list b)
{
	for (size_t i = 0; i < a.n; i++)
		if (!has_claim(b, a.items[i]))
			return false;
	return a.n == b.n;
}

/* ---- deciding */

struct decision {
	const struct ports_in_use *in_use;
	struct port_list was_open, was_spared;
	/* The ports that are in use although no socket may show it. */
	struct bitmap reserved_tcp, reserved_udp;
	struct claims claims;
};

static void list_reserved(const struct access_ctx *ctx, struct decision *d)
{
	const struct pods *pods = &ctx->ipam->pods;

	assert(ctx->want.hub.port && ctx->want.multicast_port); /* see private.h */
	bitmap_set(&d->reserved_udp, ctx->settings->vxlan_port);
	bitmap_set(&d->reserved_udp, ctx->settings->wg_port);
	bitmap_set(&d->reserved_udp, ctx->want.hub.port);
	bitmap_set(&d->reserved_udp, ctx->want.multicast_port);
	for (size_t i = 0; i < pods->n; i++)
		for (size_t k = 0; k < pods->items[i]->caps.n_ports; k++) {
			const struct host_port *port = &pods->items[i]->caps.ports[k];

			if (port->protocol == PROTOCOL_TCP && !ip_is_loopback4(&port->host_ip))
				bitmap_set(&d->reserved_tcp, port->port);
			if (port->protocol == PROTOCOL_UDP && !ip_is_loopback4(&port->host_ip))
				bitmap_set(&d->reserved_udp, port->port);
		}
}

static size_t next_in_either(const struct bitmap *a, const struct bitmap *b, size_t from)
{
	size_t in_a = bitmap_next(a, from), in_b = bitmap_next(b, from);

	return in_a < in_b ? in_a : in_b;
}

/* A range stays closed if too many of its ports must be spared. `taken` ends up as the last port
 * that is in use, because the newest ranges come last. */
static void decide_range(struct decision *d, struct port_range ports)
{
	bool is_udp = ports.protocol == PROTOCOL_UDP;
	const struct bitmap *used = is_udp ? &d->in_use->udp : &d->in_use->tcp;
	const struct bitmap *reserved = is_udp ? &d->reserved_udp : &d->reserved_tcp;
	struct claims *claims = &d->claims;
	size_t n_spared = claims->n_spared;

	for (size_t at = ports.first; (at = next_in_either(used, reserved, at)) <= ports.last;
	     at++) {
		struct port_range port = { ports.protocol, (uint16_t)at, (uint16_t)at };
		bool is_spared = bitmap_test(reserved, at) || !has_claim(d->was_open, ports) ||
				 has_claim(d->was_spared, port);

		/* A UDP client's socket looks like a server's, but its answers arrive anyway. */
		if (!is_spared && is_udp && at >= FIRST_CLIENT_PORT)
			continue;
		claims->taken = port;
		if (is_spared && n_spared == SPARED_PORTS_MAX)
			return;
		if (is_spared)
			claims->spared[n_spared++] = port;
	}
	claims->n_spared = n_spared;
	*VEC_PUSH(claims->open, claims->n_open, claims->cap_open) = ports;
}

/* Sockets that were read for an older state say nothing about a newer range. Another report
 * follows in that case. */
void claims_decide(struct access_ctx *ctx, const struct ports_in_use *in_use)
{
	const struct want_front *front = &ctx->want.front;
	struct claims *old = &ctx->claims;
	struct decision d = {
		in_use,
		old->is_decided ? open_of(old) : in_use->open,
		old->is_decided ? spared_of(old) : in_use->spared,
		.claims = { .is_decided = true, .version = ctx->config_version },
	};

	if (in_use->serial != ctx->want.serial || !front->opens_ports)
		return;
	list_reserved(ctx, &d);
	for (size_t i = 0; i < front->n_publications; i++)
		for (size_t k = 0; k < front->publications[i].n_ports; k++)
			if (front->publications[i].is_offered[k])
				decide_range(&d, front->publications[i].ports[k]);
	bitmap_done(&d.reserved_tcp);
	bitmap_done(&d.reserved_udp);
	d.claims.has_changed = !old->is_decided || old->version != d.claims.version ||
			       !are_same(open_of(old), open_of(&d.claims)) ||
			       !are_same(spared_of(old), spared_of(&d.claims));
	free(old->open);
	*old = d.claims;
}

/* ---- the desired state */

void claims_want(struct access_ctx *ctx)
{
	struct want_front *front = &ctx->want.front;
	struct claims *claims = &ctx->claims;
	struct want_open_ports *open;

	if (!front->opens_ports) {
		free(claims->open);
		*claims = (struct claims){ .is_decided = true, .version = ctx->config_version };
	}
	claims->has_changed = false;
	front->is_undecided = !claims->is_decided;
	front->version = claims->version;
	front->spared =
		(struct port_list){ claims->n_spared,
				    arena_memdup(&ctx->arena, claims->spared,
						 claims->n_spared * sizeof(*claims->spared)) };
	front->open = open = arena_array(&ctx->arena, claims->n_open, sizeof(*open));
	for (size_t i = 0; i < front->n_publications; i++)
		for (size_t k = 0; k < front->publications[i].n_ports; k++) {
			struct port_range ports = front->publications[i].ports[k];

			if (!front->publications[i].is_offered[k] ||
			    !has_claim(open_of(claims), ports))
				continue;
			assert(front->n_open < claims->n_open && "the ledger has each port once");
			open[front->n_open++] =
				(struct want_open_ports){ ports, &front->publications[i] };
		}
}
