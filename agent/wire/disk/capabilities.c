/* SPDX-License-Identifier: Apache-2.0 */
#include "wire/disk/capabilities.h"

#include "core/api/k8s_objects.h"
#include "wire/util/pb_fields.h"

static void put_rate(struct writer *w, const struct rate_limit *rate)
{
	writer_be64(w, rate->bits_per_s);
	writer_be64(w, rate->burst_bits);
}

static void get_rate(struct reader *r, struct rate_limit *ret)
{
	ret->bits_per_s = reader_be64(r);
	ret->burst_bits = reader_be64(r);
}

static void put_port(struct writer *w, const struct host_port *port)
{
	writer_u8(w, port->protocol);
	writer_be16(w, port->port);
	writer_be16(w, port->pod_port);
	writer_u8(w, port->host_ip.len);
	writer_put(w, port->host_ip.b, port->host_ip.len);
}

static bool get_port(struct reader *r, struct host_port *ret)
{
	ret->protocol = reader_u8(r);
	ret->port = reader_be16(r);
	ret->pod_port = reader_be16(r);
	ret->host_ip.len = reader_u8(r);
	if (ret->host_ip.len != 0 && ret->host_ip.len != 4 && ret->host_ip.len != 16)
		return false;
	reader_copy(r, ret->host_ip.b, ret->host_ip.len);
	return ret->port != 0 && ret->pod_port != 0 && protocol_name(ret->protocol);
}

void extras_encode(struct writer *w, const struct pod_extras *extras)
{
	writer_put(w, extras->mac.b, sizeof(extras->mac.b));
	writer_u8(w, extras->no_default_route);
	put_rate(w, &extras->ingress);
	put_rate(w, &extras->egress);
	writer_be16(w, (uint16_t)extras->n_ports);
	for (size_t i = 0; i < extras->n_ports; i++)
		put_port(w, &extras->ports[i]);
}

bool extras_decode(struct reader *r, struct arena *arena, struct pod_extras *ret)
{
	struct host_port *ports;

	reader_copy(r, ret->mac.b, sizeof(ret->mac.b));
	ret->no_default_route = reader_u8(r) != 0;
	get_rate(r, &ret->ingress);
	get_rate(r, &ret->egress);
	ret->n_ports = reader_be16(r);
	if (ret->n_ports > POD_PORTS_MAX)
		return false;
	ret->ports = ports = give_room(arena, ret->n_ports, sizeof(*ports));
	for (size_t i = 0; i < ret->n_ports; i++)
		if (!get_port(r, &ports[i]))
			return false;
	reader_bytes(r, r->left);
	return true;
}
