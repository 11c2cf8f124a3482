/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Prepares the start of the core: takes the locks, checks that the pods' range is free on this
 * host, finds the underlay, and loads the node's identity. The results complete
 * agent->config.
 */
#include "daemon/daemon.h"

#include <errno.h>
#include <net/if.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/utsname.h>
#include <unistd.h>

#include "base/array.h"
#include "base/text.h"
#include "io/netlink/netlink.h"
#include "io/os/instance_lock.h"
#include "io/weave/weave.h"
#include "weft/version.h"
#include "wire/disk/disk.h"
#include "wire/peer/peer.h"

/* ---- locks */

/* The lock is the name of an abstract socket, which any user can bind. An unprivileged user must
 * not be able to block the agent in this way. */
static int claim_network(struct claim *claim, struct log *log, struct err *err)
{
	struct ucred holder;
	char who[64] = "in another container";
	int result = instance_lock_acquire(&claim->network, &holder, err);

	if (result <= 0)
		return result;
	if (holder.pid != 0)
		snprintf(who, sizeof(who), "pid %d", holder.pid);
	if (holder.uid == 0 || holder.uid == geteuid())
		return err_refuse(err, EWOULDBLOCK, "another weftd (%s) runs in this network", who);
	if (holder.uid == INSTANCE_LOCK_NO_UID)
		log_line(log, LOG_WARN,
			 "another program holds weftd's name in this network ('ss -xlp' shows "
			 "which) -> started anyway; do not start a second weftd here");
	else
		log_line(log, LOG_WARN,
			 "a program of user %u (%s) holds weftd's name in this network -> started "
			 "anyway; do not start a second weftd here",
			 holder.uid, who);
	return 0;
}

static int claim_directory(struct directory *dir, const char *path, struct err *err)
{
	int result = directory_open(dir, path, err);

	return result < 0 ? result : directory_lock(dir, err);
}

/* Claim the network first: a refused start must leave no directories. */
int claim_acquire(struct claim *claim, const struct options *options, struct log *log,
		  struct err *err)
{
	int result =
		options->config.gossip_only && !options->reset ? 0 : claim_network(claim, log, err);

	if (result == 0)
		result = claim_directory(&claim->state, options->state, err);
	if (result == 0)
		result = claim_directory(&claim->run, options->run, err);
	return result;
}

void claim_release(struct claim *claim)
{
	directory_close(&claim->run);
	directory_close(&claim->state);
	if (claim->network >= 0)
		close(claim->network);
	claim->network = -1;
}

/* ---- directories */

/* Check first: a refused start must leave no files. */
int agent_claim(struct agent *agent, struct err *err)
{
	bool in_memory;
	int result = host_is_memory(agent->options->run, &in_memory, err);

	if (result >= 0 && !in_memory)
		return err_refuse(
			err, EINVAL,
			"%s is on a disk, but its files must not survive a reboot: mount a tmpfs, "
			"or name another directory with --run",
			agent->options->run);
	return result < 0 ? result : claim_acquire(&agent->claim, agent->options, agent->log, err);
}

/* ---- the underlay, the range */

/* Refuses a first start in Weave Net's range, even with --allow-overlap: both would assign the same
 * addresses, and a cluster cannot move its range later. After a boot Weave's bridge may not exist
 * yet, so its CNI configuration counts too. */
static int check_weave(struct agent *agent, struct prefix range, struct err *err)
{
	struct netlink *nl = kernel_route_socket(agent->kernel);
	const struct options *o = agent->options;
	struct prefix theirs, beside;
	struct migration weave;
	SCOPED_ARENA(arena);
	int result = agent_cni_migration(agent, &weave, err);

	if (result < 0 || file_exists(o->state, "node.log") ||
	    (!weave.range.len && weave.stage != MIGRATION_WEAVE))
		return result;
	theirs = weave.range.len ? weave.range : MIGRATION_WEAVE_RANGE;
	if (!prefix_has(theirs, range.ip) && !prefix_has(range, theirs.ip))
		return 0;
	beside = migration_range_beside(nl, theirs);
	return err_refuse(
		err, EEXIST,
		"Weave Net %s %s here: to move from it, %sWEFT_RANGE=%s%s; if it is "
		"deleted, %s",
		weave.range.len ? "has" : "may have",
		text_prefix(TEXT_BUF(PREFIX), theirs.ip, theirs.len),
		agent->config.k8s
			? arena_printf(&arena,
				       "run 'kubectl -n %s set env daemonset/weft -c weftd ",
				       agent->config.k8s_namespace)
			: "set ",
		beside.len ? text_prefix(TEXT_BUF(PREFIX), beside.ip, beside.len) : "A_FREE_RANGE",
		agent->config.k8s ? "'" : " on all nodes",
		agent->config.k8s ? "apply clean-weave.yaml" : "run 'weftctl migrate clean'");
}

static int check_overlap(struct agent *agent, struct prefix range, struct err *err)
{
	struct err overlap = { 0 };
	int result = host_range_overlap(kernel_route_socket(agent->kernel), ip_prefix_from4(range),
					&overlap);

	if (result == 0)
		return 0;
	if (result == -EEXIST && !agent->config.allow_overlap)
		return err_refuse(err, EEXIST,
				  "%s: choose another --range, the same on all nodes, or share it "
				  "with --allow-overlap",
				  overlap.text);
	if (result != -EEXIST) {
		*err = overlap;
		return result;
	}
	log_line(agent->log, LOG_WARN, "%s -> shared", overlap.text);
	return 0;
}

int agent_check_range(struct agent *agent, struct prefix range, struct err *err)
{
	return check_weave(agent, range, err) ?: check_overlap(agent, range, err);
}

/* With an overlap, our nftables rules would treat the hosts of that network as pods, and close
 * Weft's ports to them. */
static int check_overlap6(struct agent *agent, struct err *err)
{
	struct err overlap = { 0 };

	if (prefix48_is_none(agent->config.v6_prefix) ||
	    host_range_overlap(kernel_route_socket(agent->kernel),
			       ip6_of_blocks(agent->config.v6_prefix, agent->config.range,
					     agent->config.range),
			       &overlap) != -EEXIST)
		return 0;
	return err_refuse(err, EEXIST,
			  "%s: give --v6-prefix a /48 that only pods use, or remove the flag",
			  overlap.text);
}

int agent_inspect_host(struct agent *agent, struct err *err)
{
	struct underlay_config wish;
	int result;

	/* An open range must not keep a node's address from being its underlay. */
	agent->range = agent->config.range_is_open ? (struct prefix){ 0, 32 } : agent->config.range;
	agent_advertised_read(agent);
	result = agent_peers_read(agent, err);
	if (result == 0 && !agent->config.range_is_open)
		result = agent_check_range(agent, agent->range, err);
	if (result == 0)
		result = check_overlap6(agent, err);
	if (result < 0)
		return result;
	/* An interface without an address is worth waiting for; a name that does not exist is a
	 * mistake. */
	if (agent->options->iface[0] && if_nametoindex(agent->options->iface) == 0)
		return err_refuse(err, EINVAL, "--iface: there is no network interface '%s'",
				  agent->options->iface);
	wish = agent_underlay_hints(agent);
	host_underlay(kernel_route_socket(agent->kernel), &wish, &agent->underlay);
	return 0;
}

/* ---- identity */

bool agent_has_key(const struct options *options)
{
	return file_exists(options->state, IDENTITY_FILE) ||
	       file_exists(options->run, IDENTITY_FILE);
}

/* The copy in --run serves if the state directory was deleted: the running pods' traffic depends on
 * the tunnel's MAC, and so on the key. */
static int read_identity(struct agent *agent, struct err *err)
{
	const struct claim *claim = &agent->claim;
	const struct directory *dir = file_exists(claim->state.path, IDENTITY_FILE) ? &claim->state
										    : &claim->run;
	struct bytes file;
	int result = file_read(dir, IDENTITY_FILE, IDENTITY_FILE_MAX, &file, err);

	if (result < 0)
		return result;
	result = identity_decode(file, &agent->identity, err);
	bytes_free(file);
	/* Never replace a damaged identity automatically: under a new one a leader could not write
	 * the ledger any more. */
	if (result < 0)
		return err_wrap(err, "%s/identity is damaged (restore it, or run 'weftd --reset')",
				dir->path);
	agent->identity.creates &= dir == &claim->state;
	return 0;
}

static void new_identity(struct agent *agent)
{
	uint8_t random[32];

	randombytes_buf(random, sizeof(random));
	identity_make(&agent->identity, random);
	agent->identity.cluster = agent->config.adopted;
}

static int write_identity(struct agent *agent, struct err *err)
{
	uint8_t buf[IDENTITY_FILE_MAX];
	struct bytes file = { buf, identity_encode(&agent->identity, buf) };
	int result = file_replace_sector(&agent->claim.state, IDENTITY_FILE, file, err);

	return result < 0 ? result
			  : file_replace_sector(&agent->claim.run, IDENTITY_FILE, file, err);
}

void agent_renew_identity(struct agent *agent)
{
	struct err err = { 0 };

	new_identity(agent);
	if (write_identity(agent, &err) < 0)
		log_line(agent->log, LOG_ERR, "%s -> the old identity stays", err.text);
}

void agent_pin_cluster(struct agent *agent)
{
	if (uuid_is_zero(&agent->identity.cluster) && !uuid_is_zero(core_cluster(agent->core))) {
		struct err err = { 0 };

		agent->identity.cluster = *core_cluster(agent->core);
		agent->identity.creates = false;
		if (write_identity(agent, &err) < 0)
			log_line(agent->log, LOG_WARN, "%s -> retrying at the next start",
				 ERR_TEXT(&err));
	}
}

/* A disk that comes from another Node, as in an image, must not act as that Node. The old key is
 * replaced last, so a killed start repeats this. */
static int drop_other_node(struct agent *agent, struct err *err)
{
	static const char *const names[] = { "node.log", "leader.log", "ledger-backup" };
	uint32_t removed;

	log_line(agent->log, LOG_WARN,
		 "%s comes from a Node of another name -> starting with a new key",
		 agent->claim.state.path);
	new_identity(agent);
	return sweep_directory(&agent->claim.state, ARRAY_SIZE(names), names, &removed, err);
}

/* Reads our identity and saves it with a higher start count, by which peers tell our restarts
 * apart. Only in Kubernetes does the agent create one. */
static int load_identity(struct agent *agent, struct err *err)
{
	uint64_t node = agent->config.k8s ? identity_node(agent->config.name) : 0;
	int result = 0;

	if (agent->config.k8s && !agent_has_key(agent->options))
		new_identity(agent);
	else
		result = read_identity(agent, err);
	if (result == 0 && node && agent->identity.node && agent->identity.node != node)
		result = drop_other_node(agent, err);
	if (result < 0)
		return result;
	agent->identity.node = node;
	agent->identity.incarnation++;
	return write_identity(agent, err);
}

enum { BOOT_RANDOM = 16 };

/* Reads or creates random bytes in /run. They change whenever the content of /run is lost. */
static int read_boot(struct agent *agent, uint8_t ret[BOOT_RANDOM], struct err *err)
{
	struct bytes file = { 0 };
	bool found = file_read(&agent->claim.run, "boot", BOOT_RANDOM, &file, NULL) == 0 &&
		     file.len == BOOT_RANDOM;

	if (found)
		memcpy(ret, file.data, BOOT_RANDOM);
	bytes_free(file);
	if (found)
		return 0;
	randombytes_buf(ret, BOOT_RANDOM);
	return file_swap(&agent->claim.run, "boot",
			 (struct bytes){ .data = ret, .len = BOOT_RANDOM }, false, err);
}

static void draw_secrets(struct config *config)
{
	randombytes_buf(&config->nonce, sizeof(config->nonce));
	randombytes_buf(&config->seed, sizeof(config->seed));
	randombytes_buf(config->new_cluster.b, sizeof(config->new_cluster.b));
	randombytes_buf(config->term_seed, sizeof(config->term_seed));
	randombytes_buf(config->wg_seed, sizeof(config->wg_seed));
	/* Zero means "none" for both the nonce and the UUID. The version bits of a random UUID make
	 * it nonzero (RFC 9562 section 5.4). */
	config->nonce |= config->nonce == 0;
	config->new_cluster.b[6] = (config->new_cluster.b[6] & 0x0f) | 0x40;
	config->new_cluster.b[8] = (config->new_cluster.b[8] & 0x3f) | 0x80;
}

static void fill_settings(struct agent *agent)
{
	const struct options *options = agent->options;
	struct config *config = &agent->config;
	struct utsname host;

	config->uid = identity_uid(agent->identity.public_key);
	config->member_codec = &member_codec;
	config->query_codec = &query_codec;
	config->unpack_policies = policies_unpack;
	config->event_ring = agent->log->event_ring;
	config->sign_key = identity_sign_key(&agent->identity);
	config->incarnation = agent->identity.incarnation;
	/* In Kubernetes the Lease chooses the first leader, and the ConfigMap names the cluster. */
	if (!config->k8s) {
		config->init = agent->identity.creates;
		config->adopted = agent->identity.cluster;
	}
	config->vtep_mac = uid_mac(&config->uid);
	strcpy(config->facts.agent_version, WEFT_VERSION);
	if (uname(&host) == 0)
		strcpy(config->facts.kernel_version, host.release);
	config->block_len = BLOCK_LEN;
	config->direct &= !config->gossip_only;
	config->pid = (uint32_t)getpid();
	config->metrics_port = options->metrics.ip_len ? options->metrics.port : 0;
	config->keys = agent->keyring.ids;
	draw_secrets(config);
}

int agent_identify(struct agent *agent, struct err *err)
{
	uint8_t run_random[BOOT_RANDOM];
	struct host_facts facts;
	int result;

	host_facts(kernel_route_socket(agent->kernel), &facts);
	result = load_identity(agent, err);
	if (result == 0)
		result = read_boot(agent, run_random, err);
	if (result < 0)
		return result;
	fill_settings(agent);
	agent->config.boot = identity_boot(bytes_of(facts.boot_id), facts.netns_cookie, run_random);
	return 0;
}
