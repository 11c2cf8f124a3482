/* SPDX-License-Identifier: Apache-2.0 */
#include "core/node/node.h"

#include "weft/net.h"

bool core_in_cluster(const struct core *core)
{
	return !uuid_is_zero(&core->cluster);
}

void core_trouble_over(struct core *core, enum store_file file)
{
	if (core->trouble_of == file)
		core->trouble[0] = '\0';
}

struct ip core_address(const struct core *core)
{
	const struct underlay *underlay = &core->underlay;

	if (!underlay->have)
		return (struct ip){ 0 };
	return underlay->advertised.len > 0 ? underlay->advertised : underlay->ip;
}

struct endpoint core_listen(const struct core *core)
{
	if (!core->underlay.have) /* no codec carries a port alone */
		return (struct endpoint){ 0 };
	return endpoint_at(core_address(core), core->settings.port);
}

uint32_t core_tunnel_mtu(uint32_t underlay_mtu, uint8_t ip_len)
{
	/* Around a pod's packet: IP 20 or 40, UDP 8, VXLAN 8, Ethernet 14 (RFC 7348 section 5). */
	uint32_t headers = ip_len == 16 ? 70 : 50;

	return underlay_mtu > headers ? underlay_mtu - headers : 0;
}

uint32_t core_lane_mtu(uint32_t underlay_mtu, uint8_t ip_len, enum lane lane)
{
	uint32_t mtu = core_tunnel_mtu(underlay_mtu, ip_len);
	uint32_t more = lane_is_wg(lane) ? WEFT_WG_OVERHEAD - WEFT_TUNNEL_OVERHEAD : 0;

	return mtu > more ? mtu - more : 0;
}

uint32_t core_pod_mtu(const struct underlay *underlay)
{
	return core_tunnel_mtu(underlay->mtu, underlay->ip.len);
}

bool core_is_offered_cluster(const struct core *core)
{
	for (size_t i = 0; i < core->links.n && !core_in_cluster(core); i++)
		if (!sign_pk_is_zero(&core->links.items[i]->feed.shows))
			return true;
	return false;
}

const struct peer_row *core_own_row(const struct core *core)
{
	const struct peer_row *row = ledger_member(&core->view, &core->settings.uid);

	return row && boot_eq(&row->boot, &core->settings.boot) ? row : NULL;
}

bool core_kept_block(const struct core *core, uint32_t index)
{
	const struct peer_row *row = ledger_peer(&core->view, core->settings.name);
	const struct block_row *block;

	if (!row || index >= core->view.n_blocks)
		return false;
	block = &core->view.blocks[index];
	if (block->state != BLOCK_OWNED || !uid_eq(&block->owner, &row->uid))
		return false;
	/* The owner alone says too little: a copy has our uid. */
	return block->changed <= core->durable.node.confirmed_in ||
	       (uid_eq(&row->uid, &core->settings.uid) &&
		boot_eq(&row->boot, &core->settings.boot));
}

bool core_lost_block(const struct core *core, uint32_t index)
{
	uint64_t confirmed_in = core->durable.node.confirmed_in;

	return confirmed_in > 0 && core->view.version >= confirmed_in &&
	       !core_kept_block(core, index);
}

const char *core_name_of(const struct core *core, const struct uid *uid)
{
	const struct peer_row *row = ledger_peer_by_uid(&core->view, uid);

	return row ? row->name : "(unknown)";
}

bool core_owns_address(const struct core *core, const struct uid *uid, uint32_t ip)
{
	const struct ledger *view = &core->view;
	uint32_t block = (ip - view->config.range.ip) / BLOCK_SIZE;

	return block < view->n_blocks && view->blocks[block].state == BLOCK_OWNED &&
	       uid_eq(&view->blocks[block].owner, uid);
}

bool core_may_own(const struct core *core, uint32_t ip)
{
	uint32_t index = (ip - core->settings.range.ip) / BLOCK_SIZE;

	if (!prefix_has(core->settings.range, ip))
		return true;
	if (core->session.state == SESSION_ATTACHED || core->session.displaced)
		return blocks_find(&core->blocks, index) != NULL;
	return !core_lost_block(core, index);
}

const struct peer_cache *core_peer_cache(const struct core *core)
{
	return &core->dial.cache;
}

bool core_backups_may_follow(const struct core *core)
{
	struct instant at = core->backup.starved_at;

	return instant_diff_ms(at, core->started_at) >= BACKUP_BEHIND_MS &&
	       instant_diff_ms(core->out.now, at) < BACKUP_SPREAD_MS;
}

static bool is_third(const struct core *core, const struct peer_row *row, const struct uid *sought)
{
	return row && row->status == PEER_ATTACHED && !uid_eq(&row->uid, sought) &&
	       !uid_eq(&row->uid, &core->settings.uid);
}

/* All nodes may have lost their disks: a new uid with a member's name and address counts for it. */
static const struct peer_row *row_behind(const struct core *core, const struct link *link)
{
	const struct peer_row *row = ledger_peer(&core->view, link->name);

	return row && endpoint_eq(&row->endpoint, &link->listens)
		       ? row
		       : ledger_member(&core->view, &link->uid);
}

/* A member counts with any boot: all nodes may have come back with new addresses. */
bool core_may_be_cut_off(const struct core *core, const struct uid *sought)
{
	for (size_t i = 0; i < core->links.n; i++) {
		const struct link *link = core->links.items[i];

		if (link->state == LINK_UP && is_third(core, row_behind(core, link), sought) &&
		    instant_diff_ms(core->out.now, link->heard) <= INQUIRY_WITNESS_MS)
			return false;
	}
	for (size_t i = 0; i < core->view.n_peers; i++)
		if (is_third(core, &core->view.peers[i], sought))
			return true;
	return false;
}
