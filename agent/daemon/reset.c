/* SPDX-License-Identifier: Apache-2.0 */
/*
 * `weftd --reset` restores this node to its state before Weft. Nothing else removes what Weft has
 * created: an agent that stops leaves everything in place.
 *
 * The reset first removes the CNI configuration, so that the runtime starts no new pods, and then
 * the kernel objects. With no pod left, it runs an agent to leave the cluster. Finally it removes
 * the files and the locks. Every step is idempotent, so running the command again completes an
 * interrupted reset.
 *
 * The "logs" in this file are the agent's state files, such as node.log and leader.log. The reset
 * reads them to find out whether the node is still in a cluster, and whether it is the leader.
 */
#include "daemon/daemon.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/wait.h>

#include "base/array.h"
#include "base/text.h"
#include "core/ledger/ledger.h"
#include "io/dataplane/dataplane.h"
#include "io/os/cni_install.h"
#include "io/os/files.h"
#include "io/os/wal.h"
#include "weft/cni.h"
#include "weft/paths.h"
#include "wire/disk/disk.h"

enum {
	WATCH_S = 2,
	EXIT_NEEDED = 3, /* other nodes need this node's ledger; see weftd(8) */
};

/* The files to remove, in order. The identity file, which holds the node's key, comes first, so
 * that even an interrupted reset cannot leave the node able to use its old identity. */
static const char *const state_files[] = {
	"identity",     "node.log",          "leader.log",    "policy.log",
	"cache",        "kube-secret",       "ledger-backup", "advertised",
	"services",     "host-ip",           "api-port",      "flows",
	ADMISSION_FILE, ADMISSION_NEXT_FILE, "holders.log",   "agreed.log"
};
/* The last of these stays after a failure, for the next reset. */
static const char *const run_files[] = {
	"weft.sock", "kube.sock",   WEFT_ETCD_SOCKET_NAME, "pods.log",       "wg.log",
	"boot",      IDENTITY_FILE, WEFT_FAST_SOCKET_NAME, WEFT_SYSCTLS_NAME
};

bool agent_reset_knows_file(const char *name)
{
	bool known = !name[strspn(name, ".")] || !strcmp(name, "lock") ||
		     !strcmp(name, "lost+found") || !strcmp(name, WEFT_NAMES_DIR);

	for (size_t i = 0; i < ARRAY_SIZE(state_files); i++)
		if (begins_with(name, state_files[i]))
			known = true;
	for (size_t i = 0; i < ARRAY_SIZE(run_files); i++)
		if (begins_with(name, run_files[i]))
			known = true;
	return known;
}

/* This node's role in its cluster. The struct is in shared memory, where the sandboxed child
 * process that decodes the logs fills it in. */
struct role {
	size_t n_blocks;   /* blocks that the ledger may still reserve for this node */
	size_t n_orphans;  /* how many other nodes depend on the ledger that this node stores */
	size_t n_managers; /* according to that ledger */
	int kept_ledger;
};

struct reset {
	const struct options *options;
	struct log *log;
	struct claim claim;
	struct role *role;
	bool found, failed;
};

/* The reset needs root privileges until it finishes, so anything that reads from the network or
 * from weftd's files runs in a confined child. Returns true in the child. The parent waits for it
 * and sets *ret_ok. */
static bool enter_child(bool *ret_ok)
{
	pid_t child = fork();
	int status;

	if (child == 0)
		prctl(PR_SET_PDEATHSIG, (long)SIGKILL);
	*ret_ok = child > 0 && waitpid(child, &status, 0) == child && status == 0;
	return child == 0;
}

/* ---- this node's role in its cluster */

static size_t count_others(const struct ledger *ledger)
{
	size_t n = 0;

	for (size_t i = 0; i < ledger->n_peers; i++)
		n += ledger->peers[i].status == PEER_ATTACHED &&
		     !ledger_is_leader(ledger, &ledger->peers[i].uid);
	return n;
}

/* Decodes one log into reset->role, in a child process. An unreadable log is ignored, and later
 * removed like the others. Returns false if the child has failed. */
static bool read_log(struct reset *reset, enum store_file file)
{
	struct ledger_writer *leader;
	struct wire_records reader;
	struct bytes content = { 0 };
	struct record record;
	bool ok;

	if (!enter_child(&ok))
		return ok;
	if (file_read(&reset->claim.state, store_name(file), STORE_FILE_BYTES_MAX, &content, NULL))
		_exit(EXIT_SUCCESS);
	agent_confine_decoder();
	leader = ledger_writer_new(NULL, &rows_codec);
	wire_records_init(&reader, file, content);
	while (wire_records_next(&reader, &record) == WIRE_RECORDS_ONE) {
		if (record.type == RECORD_NODE)
			/* The last record wins, and has no blocks if the node has left its
			 * cluster. */
			reset->role->n_blocks = record.node.n_blocks;
		else if (record.type == RECORD_LEADER)
			(void)ledger_writer_load(leader, &record.leader);
	}
	reset->role->n_orphans += count_others(ledger_writer_value(leader));
	reset->role->n_managers = managers_count(&ledger_writer_value(leader)->config);
	reset->role->kept_ledger |= ledger_writer_value(leader)->version > 0;
	_exit(EXIT_SUCCESS);
}

static int claim_node(struct reset *reset, struct err *err)
{
	int result = claim_acquire(&reset->claim, reset->options, reset->log, err);

	reset->role->n_orphans = 0;
	if (result == 0 && !(read_log(reset, STORE_NODE) && read_log(reset, STORE_LEADER)) &&
	    reset->options->reset != RESET_FORCE)
		return err_refuse(err, EIO, "the logs cannot be decoded: try --reset=force");
	return result;
}

/* Returns true, and logs why, if other nodes need this node's ledger and the reset is not
 * forced. */
static bool is_needed(struct reset *reset)
{
	if (reset->role->n_orphans == 0 || reset->options->reset == RESET_FORCE)
		return false;
	log_line(reset->log, LOG_ERR,
		 "only this node keeps the cluster's ledger: without it, the %zu other node%s "
		 "cannot get new address blocks, and no node can join -> %s; start weftd and run "
		 "'weftctl leave', which hands the ledger over, or abandon the cluster with "
		 "'weftd --reset=force'",
		 reset->role->n_orphans, reset->role->n_orphans == 1 ? "" : "s",
		 reset->found ? "its files stay" : "nothing was removed");
	log_line(reset->log, LOG_ERR,
		 "if this machine is a copy of the leader -> do not leave; run 'weftd "
		 "--reset=force', which does not affect the original");
	return true;
}

static void log_membership(const struct reset *reset)
{
	if (reset->role->n_orphans > 0)
		log_line(reset->log, LOG_WARN,
			 "this node kept its cluster's ledger -> other nodes keep their address "
			 "blocks, but cannot get new ones");
	else if (reset->role->n_blocks > 0 && !reset->role->kept_ledger)
		log_line(reset->log, LOG_WARN,
			 "this node had not left its cluster -> %zu block%s of addresses and its "
			 "name stay reserved there until you run 'weftctl forget NODE' on "
			 "another node; skip that if this machine was a copy of another node",
			 reset->role->n_blocks, reset->role->n_blocks == 1 ? "" : "s");
}

/* ---- removing Weft's files and kernel objects */

static void sweep_files(struct reset *reset, const struct directory *dir, size_t n,
			const char *const names[], const char *then)
{
	struct err err = { 0 };
	uint32_t removed = 0;
	int result = directory_sweep(dir, n, names, &removed, &err);

	if (removed > 0 && n == 1)
		log_line(reset->log, LOG_INFO, "%s/%s -> removed%s", dir->path, names[0], then);
	else if (removed > 0)
		log_line(reset->log, LOG_INFO, "%u file%s in %s -> removed%s", removed,
			 removed == 1 ? "" : "s", dir->path, then);
	if (result < 0)
		log_line(reset->log, LOG_ERR, "%s -> fix this and run the reset again",
			 ERR_TEXT(&err));
	reset->found = reset->found || removed > 0;
	reset->failed = reset->failed || result < 0;
}

/* Removes our file from a directory of the container runtime, which may be missing. */
static void sweep_runtime(struct reset *reset, const char *path, const char *name, const char *then)
{
	struct directory dir = DIRECTORY_CLOSED;

	if (!path[0])
		return;
	dir.fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (dir.fd < 0) {
		if (errno == ENOENT)
			return;
		log_line(reset->log, LOG_ERR,
			 "open directory '%s': %s -> fix this and run the reset again", path,
			 strerror(errno));
		reset->failed = true;
		return;
	}
	strcpy(dir.path, path);
	sweep_files(reset, &dir, 1, &name, then);
	directory_close(&dir);
}

/* Removes the lock file and the directory. The lock file is not logged as removed, because the
 * reset itself created it. The directory stays if it is a mount point or contains other files. */
static void remove_directory(struct directory *dir)
{
	uint32_t removed;

	(void)directory_sweep(dir, 1, (const char *[]){ "lock" }, &removed, NULL);
	directory_close(dir);
	(void)rmdir(dir->path);
}

static void reset_kernel(struct reset *reset)
{
	struct dataplane_reset kernel;

	dataplane_reset(reset->log, &kernel);
	reset->found = reset->found || kernel.found;
	reset->failed = reset->failed || kernel.failed;
	if (kernel.pods > 0)
		log_line(reset->log, LOG_WARN,
			 "%u pod%s without a network now -> delete %s, or restart %s when another "
			 "network is installed",
			 kernel.pods, kernel.pods == 1 ? " is" : "s are",
			 kernel.pods == 1 ? "it" : "them", kernel.pods == 1 ? "it" : "them");
}

/* ---- the steps of the reset, in order */

static void remove_network(struct reset *reset)
{
	const struct options *options = reset->options;

	sweep_runtime(reset, options->cni_conf_dir, CNI_CONF_NAME, ": no new pods in this network");
	reset_kernel(reset);
}

/* Reads the full settings for the temporary agent that leaves the cluster; the reset itself has
 * parsed only those for directories. Returns false if that agent cannot run, as in Kubernetes. */
static bool read_agent_setup(const struct setup *ours, struct arena *arena, struct setup *ret)
{
	struct options_sources sources = ours->sources;
	const char *conf = options_conf_path(&sources);
	size_t n = ours->options.n_arguments;
	char **argv = arena_array(arena, n + 3, sizeof(*argv));
	struct options *o = &ret->options;

	sources.argv = memcpy(argv, sources.argv, n * sizeof(*argv));
	argv[n] = arena_printf(arena, "--reset=off");
	argv[n + 1] = *conf ? arena_printf(arena, "--conf=%s", conf) : NULL;
	if (setup_read(ret, &sources, &(struct err){ 0 }) < 0)
		return false;
	/* The temporary agent must not reinstall what the reset has removed. */
	o->config.gossip_only = true;
	o->config.encrypt = ENCRYPT_AUTO;
	o->ebpf = false;
	o->cni_conf_dir[0] = o->cni_bin_dir[0] = o->cni_bin_also[0] = '\0';
	return !o->config.k8s && agent_identity_exists(o) && access(o->secret_file, F_OK) == 0;
}

/* Leaves the cluster by running a temporary agent. Leaving frees our address blocks for other
 * nodes, so we disconnect the pods first, or their addresses could be in use twice. */
static int leave_cluster(struct reset *reset, struct setup *setup, struct err *err)
{
	struct log quiet;
	bool left;
	int result;

	remove_network(reset);
	if (reset->failed)
		return 0;
	sweep_files(reset, &reset->claim.run, 1, (const char *[]){ store_name(STORE_PODS) }, "");
	claim_release(&reset->claim);
	log_line(reset->log, LOG_INFO, "this node is in a cluster -> leaving it");
	log_init(&quiet, reset->log->fd, LOG_ERR, reset->log->style);
	if (enter_child(&left))
		_exit(!agent_run_to_leave(setup, &quiet));
	result = claim_node(reset, err);
	if (left)
		reset->role->n_blocks = reset->role->n_orphans = 0;
	return result;
}

static int claim_and_leave(struct reset *reset, const struct setup *ours, struct err *err)
{
	int result = claim_node(reset, err);
	bool has_others = reset->role->n_orphans > 0 ||
			  (reset->role->n_blocks > 0 && !reset->role->kept_ledger);
	struct setup setup;
	SCOPED_ARENA(arena);

	if (result < 0 || !has_others || reset->options->reset == RESET_FORCE)
		return result;
	/* The only manager cannot leave, so do not disconnect its pods in order to try. */
	if (reset->role->n_managers == 1)
		return 0;
	if (read_agent_setup(ours, &arena, &setup))
		result = leave_cluster(reset, &setup, err);
	setup_done(&setup);
	return result;
}

static void remove_programs(struct reset *reset, const char *dir)
{
	sweep_runtime(reset, dir, "weft", "");
	if (cni_install_mentions(dir, CNI_LOOPBACK, CNI_ABOUT))
		sweep_runtime(reset, dir, CNI_LOOPBACK, "");
}

static void remove_all(struct reset *reset)
{
	const struct options *options = reset->options;

	remove_network(reset);
	if (!reset->failed) /* or eBPF may still forward connections that need these sysctls */
		agent_ebpf_restore_sysctls(&reset->claim.run, reset->log);
	remove_programs(reset, options->cni_bin_dir);
	remove_programs(reset, options->cni_bin_also);
	agent_names_remove(&reset->claim.run);
	unlinkat(reset->claim.run.fd, WEFT_NAMES_DIR, AT_REMOVEDIR);
	sweep_files(reset, &reset->claim.run, ARRAY_SIZE(run_files) - reset->failed, run_files, "");
	sweep_files(reset, &reset->claim.state, ARRAY_SIZE(state_files), state_files, "");
}

static void conclude(struct reset *reset)
{
	remove_directory(&reset->claim.run);
	remove_directory(&reset->claim.state);
	log_membership(reset);
	if (reset->failed)
		log_line(reset->log, LOG_ERR,
			 "some parts of Weft could not be removed -> see above");
	else if (!reset->found)
		log_line(reset->log, LOG_INFO, "nothing of Weft was found -> nothing removed");
}

/* Implements --reset=watch: waits, and fails when an agent has started on this node again. */
static int watch_identity(const struct options *options, struct log *log)
{
	struct timespec pause = { .tv_sec = WATCH_S };
	char path[OPTIONS_PATH_MAX + sizeof("/identity")];
	sigset_t ends;

	snprintf(path, sizeof(path), "%s/%s", options->state, state_files[0]);
	sigemptyset(&ends);
	sigaddset(&ends, SIGTERM);
	sigaddset(&ends, SIGINT);
	sigprocmask(SIG_BLOCK, &ends, NULL);
	for (bool reported = false; access(path, F_OK) < 0; reported = true) {
		if (!reported)
			log_line(log, LOG_INFO, "%s does not exist -> watching for it to appear",
				 path);
		if (sigtimedwait(&ends, NULL, &pause) > 0)
			return EXIT_SUCCESS;
	}
	log_line(log, LOG_ERR,
		 "%s exists: Weft was started here after the reset -> nothing is removed; run "
		 "another reset",
		 path);
	return EXIT_FAILURE;
}

int agent_reset(const struct setup *setup, struct log *log)
{
	const struct options *options = &setup->options;
	struct reset reset = { .options = options, .log = log, .claim = CLAIM_NONE };
	struct err err = { 0 };
	int code = EXIT_FAILURE;

	if (options->reset == RESET_WATCH)
		return watch_identity(options, log);
	reset.role = mmap(NULL, sizeof(*reset.role), PROT_READ | PROT_WRITE,
			  MAP_SHARED | MAP_ANONYMOUS, -1, 0);
	if (reset.role == MAP_FAILED)
		abort();
	if (claim_and_leave(&reset, setup, &err) < 0) {
		log_line(reset.log, LOG_ERR, "%s -> %s", ERR_TEXT(&err),
			 err.code == EWOULDBLOCK ? "stop it first; nothing was removed"
						 : "nothing was removed");
	} else if (is_needed(&reset)) {
		code = EXIT_NEEDED;
	} else {
		remove_all(&reset);
		conclude(&reset);
		code = reset.failed ? EXIT_FAILURE : EXIT_SUCCESS;
	}
	claim_release(&reset.claim);
	return code;
}
