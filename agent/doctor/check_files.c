/* SPDX-License-Identifier: Apache-2.0 */
/* The checks of `weftctl doctor` that look at files: whether NetworkManager or systemd-networkd
 * interferes with Weft's interfaces, whether the agent's disk is writable, and whether the CNI
 * files are installed. */
#include <errno.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "base/array.h"
#include "doctor/private.h"
#include "io/os/cni_install.h"
#include "io/os/files.h"

enum { DISK_FREE_MIN = 8 << 20, DISK_FULL = 32 << 10, PROGRAM_MAX = 16 << 20, REPAIRS_MANY = 50 };

/* ---- network managers */

/* meson.build generates the *_LINES macros from the files in deploy/packaging/unmanaged. */
static const struct manager {
	const char *name;
	/* A directory with one state file per ifindex, and the text that marks a managed link. */
	const char *states, *managed;
	/* This manager also marks a link as managed if it merely observes it. To avoid a false
	 * alarm, we report it only once the agent has had to repair something. */
	bool watches;
	const char *dir, *file, *lines, *reload;
} managers[] = {
	{ "NetworkManager", "/run/NetworkManager/devices", "managed=true", true,
	  "/etc/NetworkManager/conf.d", "weft.conf", NETWORKMANAGER_LINES,
	  "systemctl reload NetworkManager" },
	{ "systemd-networkd", "/run/systemd/netif/links", "ADMIN_STATE=configur", false,
	  "/etc/systemd/network", "00-weft.network", NETWORKD_LINES, "networkctl reload" },
};

static const char *find_managed_link(struct doctor_ctx *ctx, const struct manager *manager)
{
	for (size_t i = 0; i < ctx->links.n; i++) {
		const struct rtnl_link *link = &ctx->links.items[i];
		const char *state;

		if (!doctor_link_is_ours(link))
			continue;
		state = doctor_read(ctx, FMT("%s/%u", manager->states, link->ifindex));
		if (state && strstr(state, manager->managed))
			return link->name;
	}
	return NULL;
}

const char *check_managers(struct doctor_ctx *ctx)
{
	uintmax_t repairs = doctor_repairs(ctx, DRIFT_TUNNEL) + doctor_repairs(ctx, DRIFT_ADDRESS) +
			    doctor_repairs(ctx, DRIFT_ROUTE) + doctor_repairs(ctx, DRIFT_HOST_VETH);
	bool found = false;

	for (size_t i = 0; i < ARRAY_SIZE(managers); i++) {
		const struct manager *manager = &managers[i];
		const char *path = FMT("%s/%s", manager->dir, manager->file);
		const char *link = find_managed_link(ctx, manager);

		if (!link || access(path, F_OK) == 0)
			continue;
		if (manager->watches && !ctx->status)
			doctor_unseen(ctx, DOCTOR_NO_AGENT);
		if (manager->watches && repairs == 0)
			continue;
		found = true;
		*doctor_add(ctx) = (struct finding){
			.fact = FMT("%s manages Weft's interface %s%s", manager->name, link,
				    repairs ? FMT("; the agent has repaired %ju interfaces, "
						  "addresses or routes",
						  repairs)
					    : ""),
			.effect = "pods lose packets when it removes an address or route",
			.command = FMT("mkdir -p %s && printf '%%s\\n' %s >%s && %s", manager->dir,
				       manager->lines, path, manager->reload),
		};
	}
	if (!found && repairs >= REPAIRS_MANY + ctx->links.n)
		*doctor_add(ctx) = (struct finding){
			.level = FINDING_NOTE,
			.fact = FMT("the agent has repaired %ju interfaces, addresses or routes "
				    "since it started",
				    repairs),
			.advice = "see the agent's log for details, and run 'ip monitor' to "
				  "catch the next change",
		};
	return "neither NetworkManager nor networkd interferes with Weft's interfaces";
}

/* ---- the disk */

static bool holds_the_logs(const char *dir)
{
	struct stat ours, logs;

	return stat(dir, &ours) == 0 && stat("/var/log", &logs) == 0 && ours.st_dev == logs.st_dev;
}

const char *check_disk(struct doctor_ctx *ctx)
{
	char *dir = FMT("%s", ctx->options.state), *slash;
	struct finding finding = { .effect = "the agent cannot start, join a cluster or obtain "
					     "new address blocks" };
	struct statvfs disk;
	uintmax_t free_bytes;

	while (statvfs(*dir ? dir : "/", &disk) < 0) {
		if (errno != ENOENT || ctx->in_container || !(slash = strrchr(dir, '/')))
			return doctor_unseen(ctx, FMT("%s cannot be accessed (%s)", dir,
						      strerror(errno)));
		*slash = '\0';
	}
	dir = *dir ? dir : FMT("/");
	free_bytes = (uintmax_t)(disk.f_bavail ?: disk.f_bfree) * disk.f_frsize;
	if (disk.f_flag & ST_RDONLY) {
		finding.fact = FMT("%s is on a read-only file system", dir);
		finding.advice =
			"check 'dmesg' first: the kernel remounts a file system read-only after "
			"disk errors";
		if (doctor_is_plain_path(dir))
			finding.command = FMT("findmnt -n -f -o TARGET -T %s | xargs mount -o "
					      "remount,rw",
					      dir);
	} else if ((disk.f_blocks > 0 && free_bytes < DISK_FREE_MIN) ||
		   (disk.f_files > 0 && disk.f_ffree == 0)) {
		finding.fact = FMT("the file system of %s is full: %ju KiB and %ju inodes are free",
				   dir, free_bytes >> 10, (uintmax_t)disk.f_ffree);
		finding.advice = "free some space on that file system";
		if (holds_the_logs(dir)) {
			finding.advice = "the command deletes old logs, which is often enough";
			finding.command = "journalctl --vacuum-size=100M";
		}
	} else {
		return FMT("%s is writable, and has %ju MiB free", dir, free_bytes >> 20);
	}
	if ((disk.f_flag & ST_RDONLY) || free_bytes < DISK_FULL || (disk.f_files && !disk.f_ffree))
		finding.code = FAULT_DISK;
	*doctor_add(ctx) = finding;
	return NULL;
}

/* ---- the container runtime's files */

/* Checks that the installed CNI program matches ours. The suggested repair is a restart, because
 * the agent installs the program at startup, and otherwise only once a minute. */
static void check_program(struct doctor_ctx *ctx, const char *path)
{
	struct bytes ours = { 0 }, theirs = { 0 };
	struct err err = { 0 };
	int result = file_read_public(path, PROGRAM_MAX, &theirs, &err);
	const char *fact = NULL;

	if (result == -ENOENT)
		fact = FMT("the CNI program %s is missing", path);
	else if (result < 0 ||
		 file_read_public(ctx->options.cni_shim, PROGRAM_MAX, &ours, &err) < 0)
		doctor_unseen(ctx, FMT("the CNI program cannot be compared: %s", err.text));
	else if (!bytes_equal(ours, theirs))
		fact = FMT("the CNI program %s is a different version from %s", path,
			   ctx->options.cni_shim);
	if (fact)
		*doctor_add(ctx) = (struct finding){
			.fact = fact,
			.effect = "new pods may fail to start",
			.advice = doctor_claim(ctx, FAULT_CNI_PROGRAM),
			.command = doctor_restart_command(ctx),
		};
	bytes_free(ours);
	bytes_free(theirs);
}

const char *check_cni(struct doctor_ctx *ctx)
{
	const char *bin = ctx->options.cni_bin_dir, *conf = ctx->options.cni_conf_dir;
	const char *list = FMT("%s/" CNI_CONF_NAME, conf), *also = ctx->options.cni_bin_also;

	if (!*bin && !*conf)
		return "the agent is not configured to install CNI files (--cni-bin-dir, "
		       "--cni-conf-dir)";
	if (*bin && access(bin, R_OK | X_OK) < 0 && errno != ENOENT)
		return doctor_unseen(ctx, FMT("%s cannot be read (%s)", bin, strerror(errno)));
	if (*bin)
		check_program(ctx, FMT("%s/weft", bin));
	if (*bin && access(also, R_OK | W_OK | X_OK) == 0)
		check_program(ctx, FMT("%s/weft", also));
	if (*conf && ctx->status && ctx->status->state == AGENT_IS_READY && access(list, F_OK) < 0)
		*doctor_add(ctx) = (struct finding){
			.fact = FMT("%s is missing", list),
			.effect = "the container runtime does not use Weft for new pods",
			.advice = doctor_claim(ctx, FAULT_CNI_CONFIG),
			.command = doctor_restart_command(ctx),
		};
	return "Weft's CNI program is installed";
}
