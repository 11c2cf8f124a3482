/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Helpers for the checks of `weftctl doctor`: adding findings to the report, looking up the agent's
 * faults, building repair commands and reading files.
 */
#include <ctype.h>
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/firewall_hint.h"
#include "base/vec.h"
#include "doctor/private.h"
#include "io/dataplane/dataplane.h"
#include "weft/net.h"

enum { FILE_MAX = 4 << 20, READ_STEP = 4096 };

/* ---- adding findings to the report */

struct finding *doctor_add(struct doctor_ctx *ctx)
{
	return VEC_PUSH(ctx->report.findings, ctx->report.n_findings, ctx->report.cap_findings);
}

const char *doctor_unseen(struct doctor_ctx *ctx, const char *why)
{
	*doctor_add(ctx) = (struct finding){ .level = FINDING_UNSEEN, .fact = why };
	return NULL;
}

struct finding *doctor_add_fault(struct doctor_ctx *ctx, const Weft__Local__Fault *fault)
{
	bool far = *fault->node && !streq(fault->node, ctx->status->name);
	struct finding *finding = doctor_add(ctx);

	*finding = (struct finding){
		.fact = *fault->why ? FMT("%s: %s", fault->what, fault->why) : fault->what,
		.effect = fault_row(fault->code)->effect,
		.advice = *fault->command ? NULL : fault->next,
		.command = far               ? "weftctl doctor"
			   : *fault->command ? fault->command
					     : NULL,
		.of_agent = fault->command,
		.where = far ? fault->node : NULL,
	};
	return finding;
}

static const Weft__Local__Fault *find_own_fault(const Weft__Local__Status *status,
						enum fault_code code)
{
	for (size_t i = 0; status && i < status->n_faults; i++)
		if (status->faults[i]->code == code && streq(status->faults[i]->node, status->name))
			return status->faults[i];
	return NULL;
}

bool doctor_add_own(struct doctor_ctx *ctx, enum fault_code code)
{
	const Weft__Local__Fault *fault = find_own_fault(ctx->status, code);

	if (fault)
		doctor_add_fault(ctx, fault)->code = code;
	return fault != NULL;
}

/* ---- the agent's status */

bool doctor_access_denied(const struct doctor_agent *agent)
{
	return agent->end == TALK_UNREACHABLE && (agent->error == EACCES || agent->error == EPERM);
}

const char *doctor_claim(struct doctor_ctx *ctx, enum fault_code code)
{
	const Weft__Local__Status *status = ctx->status;
	const Weft__Local__Fault *fault = find_own_fault(status, code);

	ctx->claimed[code] = true;
	for (size_t i = 0; status && i < status->n_warnings; i++)
		if (status->warnings[i]->code == code)
			return status->warnings[i]->text;
	if (status && status->detail_code == code)
		return status->detail;
	return fault ? fault->why : NULL;
}

uint64_t doctor_repairs(const struct doctor_ctx *ctx, enum drift_kind kind)
{
	const Weft__Local__Kernel *kernel = ctx->status ? ctx->status->kernel : NULL;

	for (size_t i = 0; kernel && i < kernel->n_repairs; i++)
		if (kernel->repairs[i]->code == kind)
			return kernel->repairs[i]->value;
	return 0;
}

bool doctor_encrypts(const struct doctor_ctx *ctx)
{
	const Weft__Local__Encryption *encryption = ctx->status ? ctx->status->encryption : NULL;

	for (size_t i = 0; encryption && i < encryption->n_pairs; i++)
		if (encryption->pairs[i]->value && encryption->pairs[i]->code != PAIR_IS_PLAIN)
			return true;
	for (size_t i = 0; i < ctx->n_nodes; i++)
		if (ctx->nodes[i].pair == PAIR_IS_ENCRYPTED)
			return true;
	return (encryption ? encryption->rule : ctx->options.config.encrypt) != ENCRYPT_AUTO;
}

/* ---- shell commands to suggest as repairs */

const char *doctor_restart_command(struct doctor_ctx *ctx)
{
	if (!ctx->options.config.k8s)
		return "systemctl restart weftd";
	if (!*ctx->options.config.name)
		return FMT("kubectl -n %s rollout restart daemonset/weft",
			   ctx->options.config.k8s_namespace);
	return FMT("kubectl -n %s delete pod --field-selector spec.nodeName=%s",
		   ctx->options.config.k8s_namespace, ctx->options.config.name);
}

/* Returns a command that changes a setting. Appending to weftd.conf is enough, because the last
 * line for a variable takes precedence. */
const char *doctor_set_command(struct doctor_ctx *ctx, const char *variable, const char *value)
{
	if (ctx->options.config.k8s)
		return FMT("kubectl -n %s set env daemonset/weft -c weftd %s=%s",
			   ctx->options.config.k8s_namespace, variable, value);
	return FMT("echo %s=%s >>" DOCTOR_CONF " && systemctl restart weftd", variable, value);
}

/* ---- helpers for the host's links, addresses and files */

bool doctor_link_is_ours(const struct rtnl_link *link)
{
	return streq(link->name, WEFT_TUNNEL_NAME) || streq(link->name, WEFT_WG_NAME) ||
	       rtnl_is_host_veth(link->name) || begins_with(link->name, WEFT_INNER_LINK) ||
	       bandwidth_is_ifb(link, (char[IFNAME_LEN_MAX + 1]){ 0 });
}

bool doctor_is_plain_path(const char *path)
{
	return *path == '/' && !path[strspn(path, TEXT_ALNUM "/_-.")];
}

bool doctor_parse_ip(const char *text, struct ip *ret)
{
	uint16_t port;

	*ret = (struct ip){ 0 };
	return text_parse_endpoint(text, 1, ret->b, &ret->len, &port, NULL) == 0;
}

const char *doctor_prefix(struct doctor_ctx *ctx, struct prefix prefix)
{
	return FMT("%s", text_prefix(TEXT_BUF(PREFIX), prefix.ip, prefix.len));
}

char *doctor_read(struct doctor_ctx *ctx, const char *path)
{
	int fd = open(path, O_RDONLY | O_CLOEXEC | O_NOCTTY | O_NONBLOCK);

	return fd < 0 ? NULL : doctor_read_and_close(ctx, fd);
}

char *doctor_read_and_close(struct doctor_ctx *ctx, int fd)
{
	size_t len = 0, cap = 0;
	char *data = NULL, *text = NULL;
	ssize_t got;
	int error;

	do {
		VEC_RESERVE(data, cap, len + READ_STEP);
		got = read(fd, data + len, READ_STEP);
		len += got > 0 ? (size_t)got : 0;
	} while (got > 0 && len < FILE_MAX);
	error = errno;
	if (got >= 0)
		text = FMT("%.*s", (int)len, data);
	free(data);
	close(fd);
	errno = error;
	return text;
}

char *doctor_next_line(char **rest)
{
	char *line = strsep(rest, "\n");
	size_t len;

	if (!line)
		return NULL;
	line += strspn(line, " \t");
	for (len = strlen(line); len > 0 && isspace((unsigned char)line[len - 1]); len--)
		line[len - 1] = '\0';
	return line;
}
