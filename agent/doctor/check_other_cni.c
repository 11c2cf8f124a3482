/* SPDX-License-Identifier: Apache-2.0 */
/* Checks of other pod networks, Weave Net among them, and of kube-proxy. */
#include <errno.h>
#include <netinet/in.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/firewall_hint.h"
#include "doctor/private.h"
#include "io/netlink/host.h"
#include "io/os/cni_install.h"
#include "io/weave/weave.h"

/* Several checks ask, and a table may have 100,000 rules. NULL: the check is reported as unseen. */
static const struct others *find_others(struct exam *exam)
{
	struct err err = { 0 };

	if (!exam->others) {
		exam->others = arena_alloc(&exam->report->arena, sizeof(*exam->others));
		exam->others->range = exam->range;
		exam->others->blind = exam->rules_blind;
		if (!exam->rules_blind && others_read(&exam->netfilter, exam->others, &err) < 0)
			exam->others->blind = SAY_ERR(&err);
	}
	if (!exam->others->blind)
		return exam->others;
	exam_unseen(exam, exam->others->blind);
	return NULL;
}

/* ---- what other networks leave behind */

static const struct {
	const char *link, *owner;
} leftovers[] = {
	{ "cni0", "the plugin bridge or flannel" },
	{ "flannel.1", "flannel" },
	{ "vxlan.calico", "Calico" },
	{ "cilium_host", "Cilium" }, /* cilium_net goes with it */
	{ "cilium_vxlan", "Cilium" },
};

static void report_link(struct exam *exam, const struct rtnl_link *link, const char *owner)
{
	size_t ports = 0;

	for (size_t i = 0; i < exam->n_links; i++)
		ports += exam->links[i].master == link->ifindex;
	exam_add(exam, (struct finding){
			       .level = ports ? FINDING_NOTE : FINDING_FAULT,
			       .fact = SAY("the link %s of %s exists", link->name, owner),
			       .effect = "its routes can take pods' packets",
			       .advice = ports ? SAY("%zu links hang on it: unless you want that "
						     "network, recreate their pods and ask again",
						     ports)
					       : "remove that network first, if it still runs",
			       .command = ports ? NULL : SAY("ip link del %s", link->name),
		       });
}

static void report_weave(struct exam *exam)
{
	static const char *const parts[WEAVE_PARTS] = {
		[WEAVE_CONF] = "its CNI configuration",
		[WEAVE_LINKS] = "links",
		[WEAVE_NFT] = "rules in iptables-nft",
		[WEAVE_LEGACY] = "rules in iptables-legacy",
		[WEAVE_FILES] = "files",
	};
	struct finding finding = { .effect = "they may take, drop or masquerade pods' packets" };
	struct weave_census census;

	weave_count(&EXAM_WEAVE_PLACES, &census);
	if (census.unseen.code != 0)
		exam_unseen(exam, exam->rules_blind ? exam->rules_blind : SAY_ERR(&census.unseen));
	for (size_t i = 0; i < WEAVE_PARTS; i++)
		if (census.n[i] > 0)
			finding.fact = finding.fact ? SAY("%s, %s", finding.fact, parts[i])
						    : SAY("Weave Net has left %s", parts[i]);
	if (census.pods > 0) {
		finding.level = FINDING_NOTE;
		finding.advice =
			SAY("%u pods are still in its network: recreate them and ask again",
			    census.pods);
	} else {
		finding.command = exam->options.config.platform
					  ? "kubectl apply -f clean-weave.yaml"
					  : "weftctl migrate clean";
	}
	if (census.total == census.n[WEAVE_FILES]) {
		finding.level = FINDING_NOTE;
		finding.effect = "they only take space";
	}
	if (finding.fact)
		exam_add(exam, finding);
}

/* Multus comes first on purpose, and calls our network. */
static void check_conflists(struct exam *exam)
{
	const char *dir = exam->options.cni_conf_dir, *path;
	char other[CNI_NAME_MAX + 1];

	if (!*dir)
		return;
	if (access(dir, R_OK) < 0 && errno != ENOENT) {
		exam_unseen(exam, SAY("%s cannot be read (%s)", dir, strerror(errno)));
		return;
	}
	exam_claim_warning(exam, WARNING_CNI_NOT_FIRST); /* it may be a minute old */
	if (!cni_host_outsorted(dir, CNI_CONF_NAME, other) || strstr(other, "multus"))
		return;
	if (is_word(other, MIGRATION_CONF_NAME) ||
	    ((exam->weave_runs || exam->weave_range.len) && strstr(other, "weave")))
		return;
	path = SAY("%s/%s", dir, other);
	exam_add(exam, (struct finding){
			       .fact = SAY("%s sorts before Weft's " CNI_CONF_NAME, path),
			       .effect = "the container runtime gives new pods to that network",
			       .advice = exam_is_plain_path(path) ? NULL : "remove that file",
			       .command = exam_is_plain_path(path) ? SAY("mv %s %s.off", path, path)
								   : NULL,
		       });
}

const char *check_networks(struct exam *exam)
{
	check_conflists(exam);
	for (size_t i = 0; i < sizeof(leftovers) / sizeof(leftovers[0]); i++) {
		const struct rtnl_link *link = exam_link_named(exam, leftovers[i].link);

		if (link)
			report_link(exam, link, leftovers[i].owner);
	}
	if (!exam->weave_runs)
		report_weave(exam);
	return "no other pod network has left files, links or chains";
}

/* ---- ranges */

/* Not 10.96.0.0/12 and 10.240.0.0/12, where Kubernetes usually has Services and pods. */
static const char *find_free_range(struct exam *exam)
{
	static const uint32_t firsts[] = { 0x0a400000, 0x0a500000, 0x0a700000, 0x0a900000,
					   0x0aa00000, 0x0ab00000, 0x64400000, 0x64500000 };
	struct prefix beside = migration_range_beside(&exam->route, exam->weave_range);

	if (beside.len && !prefix_has(beside, exam->range.ip))
		return exam_prefix(exam, beside);
	for (size_t i = 0; i < sizeof(firsts) / sizeof(firsts[0]); i++) {
		struct prefix range = { firsts[i], RANGE_LEN_MIN };

		if (!prefix_has(range, exam->range.ip) &&
		    host_range_overlap(&exam->route, ip_prefix_from4(range), &(struct err){ 0 }) ==
			    0)
			return exam_prefix(exam, range);
	}
	return NULL;
}

/* A cluster keeps the range that it was founded with. */
static void propose_range(struct exam *exam, struct finding finding, bool may_share)
{
	const char *range = find_free_range(exam);
	bool member = exam->status ? exam->status->ledger_version > 0
				   : access(SAY("%s/node.log", exam->options.state), F_OK) == 0 ||
					     errno != ENOENT;

	if (!range) {
		finding.advice = "choose a --range that no host and no Service uses";
	} else if (member && may_share && !exam->options.config.direct) {
		finding.advice = SAY(
			"remove that route if it is not needed, or accept it with the "
			"command: then hosts can forge pods' addresses. A new cluster could use %s",
			range);
		finding.command = exam_set_command(exam, "allow-overlap", "yes");
	} else if (member) {
		finding.advice =
			SAY("a cluster cannot change its range: remove Weft from all nodes "
			    "(weftd --reset, or reset.yaml), and install it with --range %s",
			    range);
	} else {
		finding.command = exam_set_command(exam, "range", range);
		finding.where = "every node";
	}
	exam_add(exam, finding);
}

/* Every pod is told the address of the first Service. */
static uint32_t find_service_in_range(struct exam *exam)
{
	const char *told = getenv("KUBERNETES_SERVICE_HOST");
	const struct others *others;
	uint32_t ip;

	if (told && text_parse_ip4(told, &ip, NULL) == 0 && prefix_has(exam->range, ip))
		return ip;
	others = exam->options.config.platform ? find_others(exam) : NULL;
	return others ? others->service_in_range : 0;
}

/* The agent has found a route that takes packets from one of its own. --allow-overlap would leave
 * it there. */
static bool report_route_in_the_way(struct exam *exam)
{
	const char *said = exam_claim_warning(exam, WARNING_ROUTE_CONFLICT);

	if (said) {
		exam_claim_fault(exam, FAULT_KERNEL);
		exam_add_sentence(exam, said, "packets for those pods go elsewhere");
	}
	return said;
}

const char *check_overlap(struct exam *exam)
{
	const char *range = exam_prefix(exam, exam->range);
	uint32_t service = find_service_in_range(exam);
	struct err err = { 0 };
	const struct rtnl_link *bridge = exam_link_named(exam, "weave");
	uint32_t ifindex = 0;
	int result =
		host_range_overlap_on(&exam->route, ip_prefix_from4(exam->range), &ifindex, &err);

	if (service)
		propose_range(
			exam,
			(struct finding){
				.fact = SAY("the Service address %s is in the pods' range %s",
					    SAY_IP(ip_from4(service)), range),
				.effect = "a pod that gets a Service's address cannot be reached",
			},
			false);
	if (!exam->options.config.allow_overlap && report_route_in_the_way(exam))
		return NULL;
	if (result < 0 && result != -EEXIST)
		return exam_unseen(exam, SAY_ERR(&err));
	if (result < 0 && exam->options.config.allow_overlap)
		return SAY("%s, which --allow-overlap accepts", err.text);
	/* The check `networks` removes the bridge of a Weave Net that has ended. */
	if (result < 0 && !exam->weave_runs && bridge && ifindex == bridge->ifindex)
		return SAY("%s, which goes with that link", err.text);
	if (result < 0)
		propose_range(
			exam,
			(struct finding){
				.fact = SAY("%s", err.text),
				.effect = "weftd refuses to start, and pods and those hosts may "
					  "get the same addresses",
			},
			!exam->weave_runs);
	return SAY("no route and no Service is in %s", range);
}

/* ---- kube-proxy */

static bool holds(struct prefix cidr, struct prefix range)
{
	return !cidr.len || !range.len || (cidr.len <= range.len && prefix_has(cidr, range.ip));
}

/* kube-proxy takes one prefix. Two ranges that are not its halves leave only none at all. */
static const char *wanted_cidr(struct exam *exam)
{
	struct prefix both = exam->range;

	if (!exam->weave_range.len)
		return exam_prefix(exam, both);
	both.len--;
	both.ip &= prefix_mask(both.len);
	return holds(both, exam->weave_range) ? exam_prefix(exam, both) : "";
}

const char *check_kube_proxy(struct exam *exam)
{
	const struct others *others = find_others(exam);
	const char *theirs, *ours = exam_prefix(exam, exam->range);
	struct prefix cidr;

	if (!others)
		return NULL;
	if (!others->has_services && !exam->options.config.platform)
		return "this is no node of Kubernetes";
	if (!others->has_services)
		exam_add(exam, (struct finding){
				       .fact = "this node has no rules of kube-proxy",
				       .effect = "pods here reach no Service, and so no DNS",
				       .advice = "the command shows whether kube-proxy runs here",
				       .command = "kubectl -n kube-system get pods -o wide "
						  "-l k8s-app=kube-proxy",
			       });
	cidr = others->cluster_cidr;
	theirs = exam_prefix(exam, cidr);
	if (exam->weave_range.len)
		ours = SAY("%s and, with Weave Net, in %s", ours,
			   exam_prefix(exam, exam->weave_range));
	exam->wrong_cluster_cidr = !holds(cidr, exam->range) || !holds(cidr, exam->weave_range);
	if (exam->wrong_cluster_cidr)
		exam_add(exam,
			 (struct finding){
				 .fact = SAY("kube-proxy's clusterCIDR is %s, but pods are in %s",
					     theirs, ours),
				 .effect = "it masquerades pods that use a Service: servers and "
					   "network policies see the node's address",
				 .advice = "the command is for kubeadm; k3s has --cluster-cidr",
				 .command = SAY(
					 "kubectl -n kube-system get configmap kube-proxy -o "
					 "yaml | sed 's,%s,%s,' | kubectl replace -f - && kubectl "
					 "-n kube-system rollout restart daemonset/kube-proxy",
					 theirs, wanted_cidr(exam)),
			 });
	return "it has rules here, and leaves pods their addresses";
}

/* ---- Weave Net */

/* A Weave Net that is in use. That is no fault: `weftctl migrate` leads away from it. */

struct doctor_migration check_weave_describe(struct exam *exam)
{
	const char *dir = exam->options.cni_conf_dir;
	struct doctor_migration found = { .conf_dir = SAY("%s", dir),
					  .kube = exam->options.config.platform };
	char first[CNI_NAME_MAX + 1];
	struct migration weave = { 0 };

	if (!exam->links_blind)
		(void)migration_read(&exam->route, dir, &weave, &(struct err){ 0 });
	found.weave_runs = exam->weave_runs = weave_runs(&EXAM_WEAVE_PLACES);
	found.weave_encrypts = found.weave_runs && weave_may_encrypt();
	found.weave_peers = found.weave_runs ? weave_peers() : 0;
	found.weave_has_address = weave.range.len > 0;
	found.weave_has_conflist = cni_host_has_like(dir, "weave");
	if (exam->weave_runs || weave.pods)
		exam->weave_range = weave.range;
	found.to_weft = cni_host_first(dir, first) && migration_is_wefts(first);
	if (first[0] && !found.to_weft &&
	    (!strstr(first, "weave") || strcmp(first, MIGRATION_CONF_NAME) < 0))
		found.first = SAY("%s/%s", dir, first);
	if (*dir)
		found.conflist = exam_read(exam, SAY("%s/" CNI_CONF_NAME, dir));
	return found;
}

const char *check_weave(struct exam *exam)
{
	check_weave_describe(exam);
	exam_claim_warning(exam, WARNING_WEAVE_FIRST); /* else `networks` names the file */
	if (exam->weave_runs)
		exam_add(exam,
			 (struct finding){
				 .level = FINDING_NOTE,
				 .fact = "Weave Net runs here",
				 .effect = "pods are in two networks until all nodes have moved",
				 .advice =
					 "leave it on all nodes until then; the command shows the "
					 "next step",
				 .command = "weftctl migrate",
				 .where = exam->in_container ? "this container" : NULL,
			 });
	return "Weave Net does not run here";
}
