/* SPDX-License-Identifier: Apache-2.0 */
/* The causes that the status suggests for a broken path. The path's verdict is planted. */
#include "core/private.h"
#include "core/route/private.h"
#include "lib/neighbours.h"

/* `weftctl doctor` builds the command that repairs this from the fault's detail. */
TEST(a_peer_behind_nat_is_reported_with_its_outer_address)
{
	struct member_update record = member_update_of(6, 1, 1);
	const Weft__Local__Status *report;
	const char *outer = "";
	struct harness h;
	uint32_t link;

	harness_init_alone(&h);
	harness_start(&h);
	link = harness_join(&h, 6);
	conns_find(&h.core->member.conns, link)->remote = endpoint_of(99);
	harness_receive_member(&h, link, record);
	peers_sample(&h.core->route, &record.uid, 0)->verdict = (struct path_verdict){
		.state = PATH_UNREACHABLE, .unreachable = UNREACHABLE_BOTH, .since = h.now
	};
	report = report_gather(&h.core->status, &(struct status_request){ 0 });
	for (size_t i = 0; i < report->n_faults; i++)
		if (report->faults[i]->code == FAULT_BEHIND_NAT)
			outer = report->faults[i]->detail;
	CHECK_STR(outer, "192.0.2.99");
	harness_done(&h);
}
