/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/encryption.h"

#include <stdbool.h>
#include <string.h>

#include "base/xalloc.h"
#include "cli/print.h"
#include "weft/codes.h"

/* PAIR_STATES counts all pairs. */
static uint64_t count_of(const Weft__Local__Encryption *encryption, enum pair_state state)
{
	uint64_t n = 0;

	for (size_t i = 0; i < encryption->n_pairs; i++)
		if (state == PAIR_STATES || encryption->pairs[i]->code == state)
			n += encryption->pairs[i]->value;
	return n;
}

static void print_others(const Weft__Local__Encryption *encryption)
{
	static const char *const words[PAIR_STATES] = {
		[PAIR_IS_PLAIN] = "in clear, as both nodes allow",
		[PAIR_IS_CHANGING] = "changing",
		[PAIR_IS_FALLBACK] = "in CLEAR, because 'prefer' failed",
		[PAIR_IS_EXPOSED] = "in CLEAR against the rule",
		[PAIR_IS_CUT] = "CUT OFF",
	};
	bool troubled = false;

	for (enum pair_state i = PAIR_IS_PLAIN; i < PAIR_STATES; i++) {
		uint64_t n = words[i] ? count_of(encryption, i) : 0;

		if (n)
			show_paragraph("", "%ju %s", (uintmax_t)n, words[i]);
		troubled = troubled || (n && i != PAIR_IS_PLAIN);
	}
	if (troubled)
		show_paragraph("", "'weftctl peers' names these nodes");
}

bool encryption_is_on(const Weft__Local__Encryption *encryption)
{
	return encryption &&
	       (encryption->rule != ENCRYPT_OFF ||
		count_of(encryption, PAIR_IS_PLAIN) != count_of(encryption, PAIR_STATES));
}

void encryption_print(const Weft__Local__Encryption *encryption)
{
	_cleanup_(freep) char *rules = NULL;
	uint64_t all = encryption ? count_of(encryption, PAIR_STATES) : 0;

	if (!encryption_is_on(encryption))
		return;
	for (size_t i = 0; i < encryption->n_encrypted_by; i++)
		if (encryption->encrypted_by[i]->value)
			rules = show_list_add(rules, "%ju by '%s'",
					      (uintmax_t)encryption->encrypted_by[i]->value,
					      encryption->encrypted_by[i]->name);
	show_paragraph("encrypted", "%ju of %ju %s with this node%s%s",
		       (uintmax_t)count_of(encryption, PAIR_IS_ENCRYPTED), (uintmax_t)all,
		       all == 1 ? "pair" : "pairs", rules ? ": " : "", rules ? rules : "");
	print_others(encryption);
	show_paragraph("", "--encrypt=%s here; packets to nodes' own addresses stay in clear",
		       encrypt_rule_name(encryption->rule));
	if (*encryption->key)
		show_paragraph("WireGuard", "UDP %u, key %s", encryption->port, encryption->key);
	if (encryption->rotates)
		show_paragraph("", "the key is being replaced; %u of the peers must still follow",
			       encryption->awaited);
}
