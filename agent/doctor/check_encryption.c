/* SPDX-License-Identifier: Apache-2.0 */
/* Checks that pairs which should be encrypted are. The check `tunnel` judges WireGuard's ports. */
#include "doctor/checks.h"

static bool is_of_pairs(const Weft__Local__Fault *fault)
{
	return fault->kind == FAULT_NO_ENCRYPTION || fault->kind == FAULT_IN_CLEAR;
}

static void report_fault(struct exam *exam, const Weft__Local__Fault *fault)
{
	bool far = !is_word(fault->node, exam->status->name);

	exam_add(exam, (struct finding){
			       .fact = fault->what,
			       .effect = fault->kind == FAULT_IN_CLEAR
						 ? "the network between them can read pods' packets"
						 : "pods of these nodes do not reach each other",
			       .advice = fault->no_hint ? NULL : fault->next,
			       .command = far ? "weftctl doctor" : NULL,
			       .where = far ? fault->node : NULL,
		       });
}

/* False: the agent has its devices, or needs none. */
static bool report_own_trouble(struct exam *exam, const Weft__Local__Encryption *encryption)
{
	static const char effect[] = "pairs that must encrypt are cut off; with 'prefer' they talk "
				     "in clear";

	if (encryption->trouble == WG_NO_TROUBLE)
		return false;
	exam_claim_warning(exam, WARNING_NO_WIREGUARD);
	if (encryption->trouble == WG_NO_MODULE)
		check_report_module(exam, "wireguard",
				    (struct finding){ .fact = "the kernel has no WireGuard",
						      .effect = effect });
	else
		exam_add_sentence(exam, encryption->trouble_text, effect);
	return true;
}

const char *check_encryption(struct exam *exam)
{
	const Weft__Local__Status *status = exam->status;
	bool own;

	if (!exam_encrypts(exam))
		return "no node asks this one for it";
	if (!status) {
		if (check_lacks_module(exam, "wireguard"))
			check_report_module(exam, "wireguard",
					    (struct finding){ .fact = "the kernel has no WireGuard",
							      .effect =
								      "this node cannot encrypt" });
		return exam_unseen(exam, EXAM_NO_AGENT);
	}
	own = status->encryption && report_own_trouble(exam, status->encryption);
	for (size_t i = 0; i < status->n_faults; i++) {
		const Weft__Local__Fault *fault = status->faults[i];

		if (!is_of_pairs(fault))
			continue;
		exam_claim(exam, fault);
		if (!own || !is_word(fault->node, status->name))
			report_fault(exam, fault);
	}
	return "no pair that must encrypt is cut off or in clear";
}
