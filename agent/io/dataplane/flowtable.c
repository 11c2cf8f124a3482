/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The fast path: keeps the transports and the pods' host veths in the flowtable's list of devices.
 * Packets from a device that is not listed take the slow path, so no failure here is a fault.
 *
 * Before Linux 6.16 a device that goes leaves the list, and a new one of the same name is not in
 * it. From 6.16 on the name stays until it is removed. So each audit compares the list.
 */
#include "io/dataplane/private.h"

#include <errno.h>
#include <string.h>

#include "base/vec.h"
#include "io/ruleset/ruleset.h"
#include "weft/net.h"

struct list_change {
	struct nft_devices added, removed;
};

/* An isolated pod is left out, because an offloaded flow would not notice that the route back to
 * its sender is gone. */
static bool belongs_in_list(const struct kernel_pod *pod)
{
	return pod && pod->ifindex != 0 && !pod->want.isolated;
}

/* Sends the change to the kernel, and frees it. */
static int change_list(struct kernel *kernel, struct list_change *change)
{
	struct err err = { 0 };
	char reason[LOG_ERROR_TEXT_MAX];
	int result = nft_flow_change(&kernel->filter, &change->added, &change->removed, &err);

	if (result < 0 && result != -ENOENT) /* -ENOENT: a pod has just gone */
		log_line(kernel->log, LOG_WARN, "%s -> some pods take the slow path",
			 log_error_text(reason, &err));
	if (result < 0)
		kernel->fast.refused = true;
	nft_devices_done(&change->added);
	nft_devices_done(&change->removed);
	return result;
}

/* ---- new pods */

void kernel_offload_new_veths(struct kernel *kernel)
{
	struct kernel_fast *fast = &kernel->fast;
	struct list_change change = { 0 };

	for (size_t i = 0; i < fast->new_veths.n && fast->n_listed < NFT_FLOW_DEVICES_MAX; i++) {
		struct kernel_pod *pod = kernel_pod_named(&kernel->pods, fast->new_veths.names[i]);

		if (!belongs_in_list(pod) || pod->listed == pod->ifindex)
			continue;
		nft_devices_add(&change.added, pod->want.host_if);
		pod->listed = pod->ifindex;
		fast->n_listed++;
	}
	nft_devices_done(&fast->new_veths);
	if (change_list(kernel, &change) == -ENOENT)
		kernel_schedule_audit(kernel);
}

/* ---- comparing the list */

struct comparison {
	struct kernel_pass *pass;
	struct nft_devices have;
	struct bitmap wanted; /* indexed like `have` */
	struct list_change change;
	bool reports_drift; /* a difference is the work of another program */
};

static void report_device(struct comparison *c, const char *name, bool added)
{
	if (c->reports_drift && kernel_count_repair(c->pass, DRIFT_TABLE))
		log_line(c->pass->kernel->log, LOG_WARN,
			 "table inet weft: %s %s flowtable " NFT_FLOWTABLE
			 " by another program -> %s",
			 name, added ? "added to" : "deleted from", added ? "removed" : "restored");
}

/* *listed holds the ifindex that the device had when we last added it, and is updated. */
static void want_device(struct comparison *c, const char *name, uint32_t ifindex, uint32_t *listed)
{
	struct kernel_fast *fast = &c->pass->kernel->fast;
	size_t at = VEC_LOWER_BOUND(c->have.n, i, strcmp(c->have.names[i], name) < 0);
	bool was_listed = *listed == ifindex;

	*listed = fast->n_listed < NFT_FLOW_DEVICES_MAX ? ifindex : 0;
	if (*listed == 0)
		return;
	fast->n_listed++;
	if (at < c->have.n && strcmp(c->have.names[at], name) == 0) {
		bitmap_set(&c->wanted, at);
		return;
	}
	nft_devices_add(&c->change.added, name);
	if (was_listed)
		report_device(c, name, false);
}

static void compare_list(struct comparison *c)
{
	struct kernel *kernel = c->pass->kernel;
	const char *tunnel = kernel->want.tunnel.name;

	kernel->fast.n_listed = 0;
	want_device(c, tunnel, kernel->tunnel, &kernel->fast.tunnel);
	want_device(c, WEFT_WG_NAME, kernel->wg.device.ifindex, &kernel->fast.wg);
	for (size_t i = 0; i < kernel->pods.n; i++) {
		struct kernel_pod *pod = kernel->pods.by[KERNEL_BY_NAME].items[i];

		want_device(c, pod->want.host_if, belongs_in_list(pod) ? pod->ifindex : 0,
			    &pod->listed);
	}
	for (size_t i = 0; i < c->have.n; i++) {
		const char *name = c->have.names[i];

		if (bitmap_test(&c->wanted, i))
			continue;
		nft_devices_add(&c->change.removed, name);
		if (strncmp(name, "wf", 2) != 0 && strcmp(name, tunnel) != 0 &&
		    strcmp(name, WEFT_WG_NAME) != 0)
			report_device(c, name, true);
	}
}

static void repair_list(struct kernel_pass *pass)
{
	struct kernel *kernel = pass->kernel;
	struct comparison c = { .pass = pass };
	struct err err = { 0 };

	if (nft_flow_read(&kernel->filter, &c.have, &err) == 0) {
		/* An empty flowtable has just been created, so its missing devices are not
		 * drift. */
		c.reports_drift = kernel->is_settled && !kernel->fast.refused && c.have.n > 0;
		kernel->fast.refused = false;
		compare_list(&c);
		kernel->sent += c.change.added.n + c.change.removed.n > 0;
		if (change_list(kernel, &c.change) == -ENOENT)
			pass->again = true;
	}
	nft_devices_done(&c.have);
	bitmap_done(&c.wanted);
}

static enum fast_path find_state(const struct kernel_pass *pass)
{
	if (pass->nft.flowtable)
		return FAST_PATH_FLOWTABLE;
	if (!pass->kernel->want.config->fast_path)
		return FAST_PATH_OFF;
	return nft_offload_is_safe() ? FAST_PATH_NO_FLOWTABLE : FAST_PATH_OLD_KERNEL;
}

void kernel_fast_pass(struct kernel_pass *pass, bool audited)
{
	if (pass->table.code != 0 || !(audited || pass->nft.read))
		return;
	pass->kernel->fast.state = find_state(pass);
	if (pass->nft.flowtable)
		repair_list(pass);
}
