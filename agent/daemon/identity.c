/* SPDX-License-Identifier: Apache-2.0 */
/* Loads and saves the node's identity: its long-term key, its cluster and a count of the agent's
 * starts. The identity is stored in the --state directory, with a copy in --run. This file also
 * derives an identifier for the current boot, and generates the random seeds in agent->config. */
#include "daemon/daemon.h"

#include <sodium.h>
#include <string.h>
#include <sys/utsname.h>
#include <unistd.h>

#include "base/array.h"
#include "weft/version.h"
#include "wire/disk/disk.h"

bool agent_identity_exists(const struct options *options)
{
	return file_exists(options->state, IDENTITY_FILE) ||
	       file_exists(options->run, IDENTITY_FILE);
}

/* Reads the identity, from the copy in --run if the state directory was deleted. The tunnel's MAC
 * address is derived from the key, so with a new key, peers would be sending the running pods'
 * traffic to the wrong MAC address. */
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
	/* Never replace a damaged identity automatically. If this node is the leader, it could no
	 * longer write the ledger with a new key. */
	if (result < 0)
		return err_wrap(err, "%s/identity is damaged (restore it, or run 'weftd --reset')",
				dir->path);
	if (dir != &claim->state)
		agent->identity.creates = false;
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

/* Like write_identity(), for a running agent. `done` gets the result for the --state directory. */
static void save_identity(struct agent *agent, void (*done)(struct agent *, const struct err *))
{
	uint8_t buf[IDENTITY_FILE_MAX];
	struct bytes content = { buf, identity_encode(&agent->identity, buf) };
	struct saved_file file = { &agent->claim.state, IDENTITY_FILE, file_replace_sector, done };

	agent_save(agent, file, content);
	agent_save(agent, (struct saved_file){ &agent->claim.run, file.name, file.write }, content);
}

static void on_renewed(struct agent *agent, const struct err *err)
{
	if (err->code)
		log_line(agent->log, LOG_ERR, "%s -> the old identity stays", ERR_TEXT(err));
}

void agent_identity_renew(struct agent *agent)
{
	new_identity(agent);
	agent->has_new_identity = true;
	save_identity(agent, on_renewed);
}

static void on_pinned(struct agent *agent, const struct err *err)
{
	if (err->code)
		log_line(agent->log, LOG_WARN, "%s -> retrying at the next start", ERR_TEXT(err));
}

void agent_identity_pin_cluster(struct agent *agent)
{
	if (uuid_is_zero(&agent->identity.cluster) && !uuid_is_zero(core_cluster(agent->core))) {
		agent->identity.cluster = *core_cluster(agent->core);
		agent->identity.creates = false;
		save_identity(agent, on_pinned);
	}
}

static int forget_ledger(struct agent *agent, struct err *err)
{
	static const char *const names[] = { "node.log", "leader.log", "ledger-backup", "cache" };
	uint32_t removed;

	return directory_sweep(&agent->claim.state, ARRAY_SIZE(names), names, &removed, err);
}

/* Discards state that was copied from another Kubernetes Node, for example in a disk image, so that
 * this machine cannot act as that Node. The caller saves the new key only afterwards. If we are
 * killed halfway, the next start still finds the other Node's key and repeats the cleanup. */
static int drop_other_node(struct agent *agent, struct err *err)
{
	log_line(agent->log, LOG_WARN,
		 "%s was created for a Node with a different name -> starting with a new key",
		 agent->claim.state.path);
	new_identity(agent);
	return forget_ledger(agent, err);
}

/* Reads our identity and saves it with an incremented start count, which lets peers detect a
 * restart. In Kubernetes the agent creates a missing identity; elsewhere weftctl creates it. */
static int load_identity(struct agent *agent, struct err *err)
{
	uint64_t node = agent->config.k8s ? identity_node(agent->config.name) : 0;
	bool starts_anew = agent_admission_is_new(agent);
	int result = 0;

	if (agent->config.k8s && !agent_identity_exists(agent->options))
		new_identity(agent);
	else
		result = read_identity(agent, err);
	if (result == 0 && node && agent->identity.node && agent->identity.node != node)
		result = drop_other_node(agent, err);
	if (result == 0)
		result = agent_admission_read(agent, err);
	if (result == 0 && starts_anew)
		result = forget_ledger(agent, err);
	if (result < 0)
		return result;
	agent->identity.node = node;
	agent->identity.incarnation++;
	result = write_identity(agent, err);
	return result == 0 && starts_anew ? agent_admission_accept(agent, err) : result;
}

enum { BOOT_RANDOM = 16 };

/* Reads the random part of the boot identifier from /run, or creates it. Losing the contents of
 * /run therefore counts as a reboot. */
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
	/* Zero means "none" for both the nonce and the cluster's UUID, so neither may be zero by
	 * chance. For the UUID, setting the version and variant bits ensures that (RFC 9562 section
	 * 5.4). */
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
	config->unpack_policies = packed_policies_decode;
	config->event_ring = agent->log->event_ring;
	config->sign_key = identity_sign_key(&agent->identity);
	config->incarnation = agent->identity.incarnation;
	/* Tell the core whether to create a cluster, or which one we belong to. Kubernetes needs
	 * neither: a Lease object elects the first leader, and the ledger's ConfigMap identifies
	 * the cluster. */
	if (!config->k8s) {
		config->init = agent->identity.creates;
		config->adopted = agent->identity.cluster;
	}
	config->state_stamp = directory_stamp(&agent->claim.state);
	config->vtep_mac = uid_mac(&config->uid);
	strcpy(config->facts.agent_version, WEFT_VERSION);
	if (uname(&host) == 0)
		strcpy(config->facts.kernel_version, host.release);
	config->block_len = BLOCK_LEN;
	if (config->gossip_only)
		config->native_routing = false;
	config->pid = (uint32_t)getpid();
	config->metrics_port = options->metrics.ip_len ? options->metrics.port : 0;
	config->keys = agent->keyring.ids;
	draw_secrets(config);
	if (config->init && !uuid_is_zero(&config->admission.cluster))
		config->new_cluster = config->admission.cluster;
}

int agent_identity_load(struct agent *agent, struct err *err)
{
	uint8_t run_random[BOOT_RANDOM];
	struct host_facts facts;
	int result;

	host_facts(dataplane_route_socket(agent->kernel), &facts);
	result = load_identity(agent, err);
	if (result == 0)
		result = read_boot(agent, run_random, err);
	if (result < 0)
		return result;
	fill_settings(agent);
	agent->config.boot = identity_boot(bytes_of(facts.boot_id), facts.netns_cookie, run_random);
	return 0;
}
