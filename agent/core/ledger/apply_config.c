/* SPDX-License-Identifier: Apache-2.0 */
/* The keeper's commands about the range, its limits and the IPv6 prefix (protocol.md 3.4, 3.9). */
#include "base/text.h"
#include "core/api/mutants.h"
#include "core/ledger/apply_common.h"
#include "core/ledger/rows.h"

_Static_assert(1 << (BLOCK_LEN - RANGE_LEN_MIN) == BLOCKS_MAX, "the largest range");

static bool change_config(struct ledger *ledger, struct ledger_config *config)
{
	config->changed = ++ledger->version;
	ledger_put_config(ledger, config);
	return true;
}

static void refuse_range(struct prefix old, struct reply *reply)
{
	uint8_t len = old.len;

	while (len > RANGE_LEN_MIN && (old.ip & ~prefix_mask((uint8_t)(len - 1))) == 0)
		len--;
	ledger_say(reply, OUTCOME_DENIED,
		   "the new range must be larger than %s and begin at the same address; "
		   "the largest possible is %s",
		   text_prefix(TEXT_BUF(PREFIX), old.ip, old.len),
		   len < old.len ? text_prefix(TEXT_BUF(PREFIX), old.ip, len)
				 : "the present one: this range cannot grow");
}

bool ledger_grow_range(struct ledger *ledger, const struct command *command, struct reply *reply)
{
	struct ledger_config config = ledger->config;
	struct prefix old = config.range, range = command->range;

	if (!GUARD(range_keeper, ledger_is_keeper(ledger, &command->uid)))
		ledger_say(reply, OUTCOME_DENIED, "only the keeper may change the range");
	else if (!GUARD(range_start, range.ip == old.ip) ||
		 !GUARD(range_grows, range.len <= old.len) ||
		 !GUARD(range_aligned, prefix_has(range, old.ip)))
		refuse_range(old, reply);
	else if (!GUARD(range_size, range.len >= RANGE_LEN_MIN))
		ledger_say(reply, OUTCOME_DENIED, "the largest range is a /%d", RANGE_LEN_MIN);
	else
		reply->outcome = OUTCOME_OK;
	config.range = range;
	return reply->outcome == OUTCOME_OK && range.len != old.len &&
	       change_config(ledger, &config);
}

uint32_t ledger_blocks_ceiling(const struct ledger *ledger)
{
	return GUARD(many_blocks_level, ledger->config.feature_level >= LEVEL_MANY_BLOCKS)
		       ? OWN_BLOCKS_MAX
		       : OWN_BLOCKS_USUAL;
}

uint32_t ledger_max_blocks(const struct ledger *ledger)
{
	uint32_t limit = ledger->config.max_blocks ? ledger->config.max_blocks : OWN_BLOCKS_USUAL;
	uint32_t ceiling = ledger_blocks_ceiling(ledger);

	return limit < ceiling ? limit : ceiling;
}

bool ledger_limit_waits(const struct ledger *ledger)
{
	return ledger->config.max_blocks > OWN_BLOCKS_USUAL &&
	       ledger->config.feature_level < LEVEL_MANY_BLOCKS;
}

bool ledger_set_limit(struct ledger *ledger, const struct command *command, struct reply *reply)
{
	struct ledger_config config = ledger->config;

	if (!GUARD(limit_keeper, ledger_is_keeper(ledger, &command->uid))) {
		ledger_say(reply, OUTCOME_DENIED, "only the keeper may limit the blocks of a node");
		return false;
	}
	reply->outcome = OUTCOME_OK;
	config.max_blocks = command->max_blocks;
	return config.max_blocks != ledger->config.max_blocks && change_config(ledger, &config);
}

struct prefix48 ledger_prefix6(const struct ledger *ledger)
{
	struct prefix48 prefix;

	memcpy(prefix.b, ledger->config.ula48, sizeof(prefix.b));
	if (!prefix48_is_none(prefix))
		return prefix;
	/* RFC 4193 section 3.1: fd and 40 random bits. */
	prefix.b[0] = 0xfd;
	memcpy(prefix.b + 1, ledger->config.cluster.b, sizeof(prefix.b) - 1);
	return prefix;
}

bool ledger_set_prefix6(struct ledger *ledger, const struct command *command, struct reply *reply)
{
	struct ledger_config config = ledger->config;

	if (!GUARD(prefix_keeper, ledger_is_keeper(ledger, &command->uid))) {
		ledger_say(reply, OUTCOME_DENIED, "only the keeper may change the IPv6 prefix");
		return false;
	}
	reply->outcome = OUTCOME_OK;
	memcpy(config.ula48, command->prefix6.b, sizeof(config.ula48));
	return !prefix48_eq(command->prefix6, ledger_prefix6(ledger)) &&
	       change_config(ledger, &config);
}
