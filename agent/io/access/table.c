/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Writes the small nftables tables of this folder. They have few rules and no counters, so we do
 * not compare individual rules. Instead, the caller builds a draft of the whole table, and a digest
 * (hash) of the draft tells us whether anything has changed.
 *
 * An update replaces all rules, but keeps the chains, sets and elements that are still wanted. If
 * those were replaced too, even in one transaction, a packet could miss both the old and the new
 * ones.
 */
#include "io/access/private.h"

#include "io/ruleset/ruleset.h"

enum { ELEMENTS_PER_MESSAGE = 1000 };

/* A chain or a set. No chain has the same name as a set, so one list can hold both. */
struct table_object {
	struct table_object *next;
	const char *name;
	struct address_list pods;
	uint8_t key_len; /* the length of a set's keys in bytes, or 0 for a chain */
};

static struct nlmsghdr *put_message(struct table_draft *draft, uint16_t what, const char *name)
{
	const struct access_table *table = draft->table;
	bool is_object = what == NFT_MSG_NEWCHAIN || what == NFT_MSG_NEWSET;
	bool creates = is_object || what == NFT_MSG_NEWTABLE || what == NFT_MSG_NEWSETELEM;

	if (is_object) {
		struct table_object object = { draft->objects, name };

		draft->objects = arena_memdup(draft->pass->arena, &object, sizeof(object));
		siphash_update(&draft->digest, name, strlen(name));
	}
	return nft_put_names(nft_put_message(&draft->batch, what, creates ? NLM_F_CREATE : 0,
					     table->family, name ?: table->name),
			     table->name, name);
}

static struct table_draft new_draft(struct access_pass *pass, struct access_table *table)
{
	struct table_draft draft = { pass, table, nft_begin(pass->io->filter, NFT_ANY_GENERATION) };

	siphash_init(&draft.digest, (const uint8_t[16]){ 0 });
	return draft;
}

/* Returns false if the kernel has no such table. */
static bool read_table(struct access_pass *pass, const struct access_table *table,
		       bool *ret_is_locked)
{
	uint32_t buffer[32] = { 0 }, flags = 0;
	struct nlmsghdr *request =
		nft_request_in(buffer, NFT_MSG_GETTABLE, table->family, table->name, NULL);
	int result = netlink_ask_attr(pass->io->filter, request, sizeof(struct nfgenmsg),
				      NFTA_TABLE_FLAGS, &flags, sizeof(flags), NULL);

	*ret_is_locked = flags != 0;
	return result >= 0;
}

bool table_has_chain(struct access_pass *pass, const struct access_table *table, const char *name)
{
	uint32_t buffer[64] = { 0 };
	struct nlmsghdr *request =
		nft_request_in(buffer, NFT_MSG_GETCHAIN, table->family, table->name, name);

	return netlink_ask(pass->io->filter, request, NULL, NULL, &(struct err){ 0 }) == 0;
}

/* Starts a draft. A table's flags can lock it against changes by other programs, but only when it
 * is created, so we recreate the table if it has to be locked or unlocked. */
struct table_draft table_begin(struct access_pass *pass, struct access_table *table)
{
	struct table_draft draft = new_draft(pass, table);
	bool is_locked, exists = read_table(pass, table, &is_locked);

	draft.is_update = exists && !table->was_refused &&
			  is_locked == (pass->io->table_flags != 0);
	if (exists && !draft.is_update)
		put_message(&draft, NFT_MSG_DELTABLE, NULL);
	attr_put_be32(put_message(&draft, NFT_MSG_NEWTABLE, NULL), NFTA_TABLE_FLAGS,
		      pass->io->table_flags);
	put_message(&draft, NFT_MSG_DELRULE, NULL);
	siphash_u64(&draft.digest, pass->want->is_complete);
	return draft;
}

void table_add_chain(struct table_draft *draft, const char *name)
{
	put_message(draft, NFT_MSG_NEWCHAIN, name);
	draft->chain = name;
}

void table_add_hook(struct table_draft *draft, const char *name, const char *type, uint32_t hook,
		    int32_t priority)
{
	struct nlmsghdr *message = put_message(draft, NFT_MSG_NEWCHAIN, name);
	struct nlattr *nest;

	mnl_attr_put_strz(message, NFTA_CHAIN_TYPE, type);
	nest = mnl_attr_nest_start(message, NFTA_CHAIN_HOOK);
	attr_put_be32(message, NFTA_HOOK_HOOKNUM, hook);
	attr_put_be32(message, NFTA_HOOK_PRIORITY, (uint32_t)priority);
	if (draft->table->family == NFPROTO_NETDEV)
		mnl_attr_put_strz(message, NFTA_HOOK_DEV, name);
	mnl_attr_nest_end(message, nest);
	draft->chain = name;
}

void table_add_ingress(struct table_draft *draft, const struct rtnl_link *link)
{
	siphash_u64(&draft->digest, link->ifindex);
	table_add_hook(draft, arena_strdup(draft->pass->arena, link->name), "filter",
		       NF_NETDEV_INGRESS, 0);
}

static void put_element(struct nlmsghdr *message, const uint8_t *key, size_t len)
{
	struct nlattr *element = mnl_attr_nest_start(message, NFTA_LIST_ELEM);

	nft_put_value(message, NFTA_SET_ELEM_KEY, key, len);
	mnl_attr_nest_end(message, element);
}

void table_add_set(struct table_draft *draft, const char *name, struct address_list pods,
		   uint8_t len)
{
	struct nlmsghdr *message = put_message(draft, NFT_MSG_NEWSET, name);

	draft->objects->pods = pods;
	draft->objects->key_len = len;
	attr_put_be32(message, NFTA_SET_KEY_TYPE, len == 4 ? TYPE_IPADDR : TYPE_IP6ADDR);
	attr_put_be32(message, NFTA_SET_KEY_LEN, len);
	attr_put_be32(message, NFTA_SET_ID, (uint32_t)draft->batch.n);
	for (size_t first = 0; first < pods.n; first += ELEMENTS_PER_MESSAGE) {
		struct nlattr *list;

		message = put_message(draft, NFT_MSG_NEWSETELEM, name);
		list = mnl_attr_nest_start(message, NFTA_SET_ELEM_LIST_ELEMENTS);
		for (size_t i = first; i < pods.n && i < first + ELEMENTS_PER_MESSAGE; i++) {
			struct ip ip = access_pod_address(draft->pass->want, pods.items[i], len);

			put_element(message, ip.b, len);
			siphash_update(&draft->digest, ip.b, len);
		}
		mnl_attr_nest_end(message, list);
	}
}

/* ---- adding rules to a draft */

struct nftnl_rule *table_new_rule(const struct table_draft *draft)
{
	return nft_new_rule(draft->table->family, draft->table->name, draft->chain);
}

/* The rule's comment ends with a hash of its expressions, so the digest needs only the comment. */
static void put_rule(void *arg, const struct nft_rule *rule)
{
	struct table_draft *draft = arg;

	siphash_update(&draft->digest, rule->comment, strlen(rule->comment));
	nft_put_rule(&draft->batch, rule->body, draft->chain);
	draft->n_rules++;
}

void table_add_rule(struct table_draft *draft, struct nftnl_rule *rule, const char *comment)
{
	nft_offer_rule(rule, comment, (const bool[NFT_PARTS]){ false }, put_rule, draft);
	nftnl_rule_free(rule);
}

void table_add_verdict(struct table_draft *draft, struct nftnl_rule *rule, int verdict,
		       const char *comment)
{
	nft_verdict(rule, verdict, NULL);
	table_add_rule(draft, rule, comment);
}

void table_add_goto(struct table_draft *draft, struct nftnl_rule *rule, const char *chain,
		    const char *comment)
{
	nft_verdict(rule, NFT_GOTO, chain);
	table_add_rule(draft, rule, comment);
}

void table_add_prefixes(struct table_draft *draft, uint32_t field, struct prefix_list prefixes,
			int verdict, const char *comment)
{
	for (size_t i = 0; i < prefixes.n; i++) {
		struct nftnl_rule *rule = table_new_rule(draft);

		nft_match_prefix(rule, field, NFT_CMP_EQ, prefixes.items[i]);
		table_add_verdict(draft, rule, verdict, comment);
	}
}

void table_match_node(struct nftnl_rule *rule, uint32_t field, struct ip_prefix range)
{
	uint8_t len = range.ip.len, mask[16] = { 0 }, offset[16] = { 0 };

	mask[len - 1] = BLOCK_SIZE - 1;
	offset[len - 1] = BLOCK_NODE_OFFSET;
	nft_match_prefix(rule, field, NFT_CMP_EQ, range);
	nft_load_address(rule, field, len, NFT_REG_1);
	nft_mask(rule, NFT_REG_1, mask, len);
	nft_compare(rule, NFT_CMP_EQ, offset, len);
}

void table_match_frame(struct nftnl_rule *rule, uint8_t len)
{
	uint16_t type = htons(len == 4 ? ETH_P_IP : ETH_P_IPV6);

	nft_load_meta(rule, NFT_META_PROTOCOL, NFT_REG_1);
	nft_compare(rule, NFT_CMP_EQ, &type, sizeof(type));
}

void table_match_address(struct nftnl_rule *rule, uint32_t field, uint32_t op, struct ip ip)
{
	nft_load_address(rule, field, ip.len, NFT_REG_1);
	nft_compare(rule, op, ip.b, ip.len);
}

/* ---- removing objects that are no longer wanted */

struct sweep {
	struct table_draft *draft;
	uint16_t removal;
	const struct table_object *set;
};

static void sweep_object(void *arg, const struct nlmsghdr *message)
{
	struct sweep *sweep = arg;
	struct table_draft *draft = sweep->draft;
	char name[NFT_NAME_MAXLEN];

	attr_text(nft_attr(message, NFTA_TABLE_NAME), name, sizeof(name));
	if (strcmp(name, draft->table->name) != 0)
		return;
	nft_read_name(message, name, sizeof(name));
	for (const struct table_object *object = draft->objects; object; object = object->next)
		if (strcmp(object->name, name) == 0)
			return;
	put_message(draft, sweep->removal, arena_strdup(draft->pass->arena, name));
}

static bool set_has(const struct sweep *sweep, struct bytes key)
{
	const struct table_object *set = sweep->set;

	for (size_t low = 0, high = set->pods.n; key.len == set->key_len && low < high;) {
		size_t middle = (low + high) / 2;
		struct ip ip = access_pod_address(sweep->draft->pass->want, set->pods.items[middle],
						  set->key_len);
		int order = memcmp(ip.b, key.data, key.len);

		if (order == 0)
			return true;
		if (order < 0)
			low = middle + 1;
		else
			high = middle;
	}
	return false;
}

static void sweep_elements(void *arg, const struct nlmsghdr *message)
{
	const struct nlattr *all = nft_attr(message, NFTA_SET_ELEM_LIST_ELEMENTS), *element = NULL;
	struct sweep *sweep = arg;

	while (all && (element = attr_next(all, element))) {
		struct bytes key = nft_value(netlink_attr_in(element, NFTA_SET_ELEM_KEY));
		struct nlmsghdr *removal;
		struct nlattr *list;

		if (set_has(sweep, key))
			continue;
		removal = put_message(sweep->draft, sweep->removal, sweep->set->name);
		list = mnl_attr_nest_start(removal, NFTA_SET_ELEM_LIST_ELEMENTS);
		put_element(removal, key.data, key.len);
		mnl_attr_nest_end(removal, list);
	}
}

static void run_sweep(struct sweep sweep, uint16_t what)
{
	const struct access_table *table = sweep.draft->table;
	uint32_t buffer[64] = { 0 };
	struct nlmsghdr *request = nft_request_in(buffer, what, table->family, table->name,
						  sweep.set ? sweep.set->name : NULL);

	(void)nft_dump(sweep.draft->batch.nl, request, sweep.set ? sweep_elements : sweep_object,
		       NULL, &sweep, access_error(sweep.draft->pass));
}

static void remove_unwanted(struct table_draft *draft)
{
	run_sweep((struct sweep){ draft, NFT_MSG_DELCHAIN }, NFT_MSG_GETCHAIN);
	run_sweep((struct sweep){ draft, NFT_MSG_DELSET }, NFT_MSG_GETSET);
	for (const struct table_object *set = draft->objects; set; set = set->next)
		if (set->key_len && draft->pass->want->is_complete)
			run_sweep((struct sweep){ draft, NFT_MSG_DELSETELEM, set },
				  NFT_MSG_GETSETELEM);
}

/* ---- sending the draft to the kernel */

static void count_rule(void *count, const struct nlmsghdr *message)
{
	(void)message;
	++*(size_t *)count;
}

/* Checks the number of rules, to detect that another program has flushed the ruleset or loaded a
 * saved copy on top of it. */
static bool is_intact(struct table_draft *draft)
{
	struct access_table *table = draft->table;
	struct netlink *nl = draft->batch.nl;
	uint32_t buffer[32] = { 0 }, generation = 0;
	struct err ignored = { 0 };
	size_t n_rules = 0;

	if (nft_read_generation(nl, &generation, &ignored) == 0 && generation == table->generation)
		return true;
	table->generation = generation;
	(void)nft_dump(nl,
		       nft_request_in(buffer, NFT_MSG_GETRULE, table->family, table->name, NULL),
		       count_rule, netlink_clear_list, &n_rules, &ignored);
	return n_rules == draft->n_rules;
}

void table_commit(struct table_draft *draft)
{
	uint64_t digest = siphash_final(&draft->digest);
	struct err *err;

	if (draft->is_update && digest == draft->table->digest && is_intact(draft)) {
		netlink_batch_done(&draft->batch);
		return;
	}
	draft->table->digest = digest;
	if (draft->is_update)
		remove_unwanted(draft);
	err = access_error(draft->pass);
	draft->table->was_refused = nft_commit(&draft->batch, err) < 0;
	if (draft->table->was_refused)
		err_wrap(err, "write the nftables table %s", draft->table->name);
}

void table_remove(struct access_pass *pass, struct access_table *table)
{
	struct table_draft draft;
	bool is_locked;

	if (!read_table(pass, table, &is_locked))
		return;
	draft = new_draft(pass, table);
	put_message(&draft, NFT_MSG_DELTABLE, NULL);
	(void)nft_commit(&draft.batch, access_error(pass));
}
