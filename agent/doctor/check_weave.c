/* SPDX-License-Identifier: Apache-2.0 */
/* A Weave Net that is in use. That is no fault: `weftctl migrate` leads away from it. */
#include <string.h>

#include "doctor/checks.h"
#include "io/os/cni_install.h"
#include "io/weave/stage.h"
#include "io/weave/weave.h"

struct doctor_migration check_weave_describe(struct exam *exam)
{
	const char *dir = exam->options.cni_conf_dir;
	struct doctor_migration found = { .conf_dir = SAY("%s", dir), .kube = exam->options.kube };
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
