/* SPDX-License-Identifier: Apache-2.0 */
#include <ctype.h>
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/firewall_hint.h"
#include "base/vec.h"
#include "base/xalloc.h"
#include "doctor/private.h"
#include "io/dataplane/bandwidth.h"
#include "weft/net.h"

enum { FILE_MAX = 4 << 20, READ_STEP = 4096 };

/* ---- findings */

void exam_add(struct exam *exam, struct finding finding)
{
	struct doctor_report *report = exam->report;

	finding.check = exam->check;
	if (finding.command && !finding.where && exam->in_container)
		finding.where = "this node, outside the container";
	if (finding.command && begins_with(finding.command, "kubectl "))
		finding.where = "a machine with kubectl";
	if (finding.command && strstr(finding.command, EXAM_CONF) && exam->status &&
	    exam->status->n_arguments > 1)
		finding.advice = SAY("%s%sweftd has flags here, which win over that file: remove "
				     "the one for this setting",
				     finding.advice ? finding.advice : "",
				     finding.advice ? "; " : "");
	*VEC_PUSH(report->findings, report->n_findings, report->cap_findings) = finding;
}

const char *exam_unseen(struct exam *exam, const char *why)
{
	exam_add(exam, (struct finding){ .level = FINDING_UNSEEN, .fact = why });
	return NULL;
}

void exam_add_sentence(struct exam *exam, const char *sentence, const char *effect)
{
	static const char mark[] = HINT_RUN;
	struct finding finding = { .fact = SAY("%s", sentence), .effect = effect };
	const char *at = strstr(sentence, mark), *end = strrchr(sentence, '\'');

	if (at && end >= at + strlen(mark)) {
		finding.fact = SAY("%.*s", (int)(at - sentence), sentence);
		at += strlen(mark);
		finding.command = SAY("%.*s", (int)(end - at), at);
	}
	exam_add(exam, finding);
}

/* ---- the agent's status */

bool doctor_agent_is_closed(const struct doctor_agent *agent)
{
	return agent->end == TALK_UNREACHABLE && (agent->error == EACCES || agent->error == EPERM);
}

void exam_claim(struct exam *exam, const void *part)
{
	if (exam->n_claims < EXAM_CLAIMS_MAX)
		exam->claims[exam->n_claims++] = part;
}

bool exam_is_claimed(const struct exam *exam, const void *part)
{
	for (size_t i = 0; i < exam->n_claims; i++)
		if (exam->claims[i] == part)
			return true;
	return false;
}

const char *exam_claim_warning(struct exam *exam, enum warning_code code)
{
	const Weft__Local__Status *status = exam->status;
	const char *text = NULL;

	if (status && status->detail_code == code) {
		text = status->detail;
		exam_claim(exam, text);
	}
	for (size_t i = 0; status && i < status->n_warnings; i++)
		if (status->warnings[i]->code == code) {
			text = status->warnings[i]->text;
			exam_claim(exam, text);
		}
	return text;
}

const char *exam_claim_fault(struct exam *exam, enum fault_code code)
{
	for (size_t i = 0; exam->status && i < exam->status->n_faults; i++) {
		const Weft__Local__Fault *fault = exam->status->faults[i];

		if (is_word(fault->node, exam->status->name) && fault->kind == code) {
			exam_claim(exam, fault);
			return fault->next;
		}
	}
	return NULL;
}

uint64_t exam_repairs(const struct exam *exam, enum drift_kind kind)
{
	const Weft__Local__Kernel *kernel = exam->status ? exam->status->kernel : NULL;

	for (size_t i = 0; kernel && i < kernel->n_repairs; i++)
		if (kernel->repairs[i]->code == kind)
			return kernel->repairs[i]->value;
	return 0;
}

bool exam_encrypts(const struct exam *exam)
{
	const Weft__Local__Encryption *encryption = exam->status ? exam->status->encryption : NULL;

	for (size_t i = 0; encryption && i < encryption->n_pairs; i++)
		if (encryption->pairs[i]->value && encryption->pairs[i]->code != PAIR_IS_PLAIN)
			return true;
	return exam->options.config.encrypt != ENCRYPT_OFF;
}

/* ---- commands */

const char *exam_restart_command(struct exam *exam)
{
	if (!exam->options.config.platform)
		return "systemctl restart weftd";
	if (!cure_is_plain(exam->options.config.name))
		return "kubectl -n weft rollout restart daemonset/weft";
	return SAY("kubectl -n weft delete pod --field-selector spec.nodeName=%s",
		   exam->options.config.name);
}

/* Of two lines for one variable the later counts. */
const char *exam_set_command(struct exam *exam, const char *flag, const char *value)
{
	char *variable = SAY("WEFT_%s", flag);

	for (char *c = variable; *c; c++)
		*c = *c == '-' ? '_' : (char)toupper((unsigned char)*c);
	if (exam->options.config.platform)
		return SAY("kubectl -n weft set env daemonset/weft -c weftd %s=%s", variable,
			   value);
	return SAY("echo %s=%s >>" EXAM_CONF " && systemctl restart weftd", variable, value);
}

/* ---- the host */

const struct rtnl_link *exam_link_named(const struct exam *exam, const char *name)
{
	for (size_t i = 0; i < exam->n_links; i++)
		if (is_word(exam->links[i].name, name))
			return &exam->links[i];
	return NULL;
}

bool exam_link_is_ours(const struct rtnl_link *link)
{
	return is_word(link->name, WEFT_TUNNEL_NAME) || is_word(link->name, WEFT_WG_NAME) ||
	       is_word(link->name, WEFT_DETOUR_NAME) || rtnl_is_host_end(link->name) ||
	       shaping_is_ifb(link, (char[IFNAME_LEN_MAX + 1]){ 0 });
}

bool exam_is_plain_path(const char *path)
{
	return *path == '/' && !path[strspn(path, TEXT_ALNUM "/_-.")];
}

bool exam_parse_ip(const char *text, struct ip *ret)
{
	uint16_t port;

	*ret = (struct ip){ 0 };
	return text_parse_endpoint(text, 1, ret->b, &ret->len, &port, NULL) == 0;
}

const char *exam_prefix(struct exam *exam, struct prefix prefix)
{
	return SAY("%s", text_prefix(TEXT_BUF(PREFIX), prefix.ip, prefix.len));
}

char *exam_read(struct exam *exam, const char *path)
{
	int fd = open(path, O_RDONLY | O_CLOEXEC | O_NOCTTY | O_NONBLOCK), error;
	size_t len = 0, cap = 0;
	char *data = NULL, *text = NULL;
	ssize_t got;

	if (fd < 0)
		return NULL;
	do {
		VEC_RESERVE(data, cap, len + READ_STEP);
		got = read(fd, data + len, READ_STEP);
		len += got > 0 ? (size_t)got : 0;
	} while (got > 0 && len < FILE_MAX);
	error = errno;
	if (got >= 0)
		text = SAY("%.*s", (int)len, data);
	free(data);
	close(fd);
	errno = error;
	return text;
}

long long exam_read_number(struct exam *exam, const char *path)
{
	const char *text = exam_read(exam, path);

	return text && isdigit((unsigned char)*text) ? strtoll(text, NULL, 10) : -1;
}

char *exam_next_line(char **rest)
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
