/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * wire/peer translates all that agents send to each other. Any peer may lie, so each length, count
 * and number is bounded here, and the core gets only valid messages. Nothing here has a socket or a
 * clock: the daemon, the simulator and the fuzzers all pass in bytes.
 *
 * A connection passes these modules, in this order:
 *
 *   handshake, noise   agree on the protocol version and a key, and prove both identities
 *   framing            cuts the stream into frames, and decrypts them
 *   codec, ledger      turn the body of a frame (proto/peer.proto) into a struct message
 *   fields             reads the tables of those two; a new field is one more row there
 *
 * identity, keyring and peer_cache read the files that an agent needs before it can connect. join
 * is the exchange by which a new machine gets them.
 */
#include <sodium.h>

#include "base/arena.h"
#include "base/bytes.h"
#include "base/err.h"
#include "base/text.h"
#include "core/api/message.h"
#include "core/api/query_result.h"
#include "core/api/types.h"
#include "weft/limits.h"

/* ---- identity.c */

/*
 * The agent's identity: the identity file's bytes <-> struct, and the hashes by which other agents,
 * and this one after a restart, recognise it (libsodium's BLAKE2b). Pure: random bytes and file
 * contents come from the caller.
 */

struct identity {
	uint8_t secret_key[32], public_key[32];
	uint64_t incarnation;
	struct uuid cluster; /* the only one that this key may join; zero: not known yet */
	uint64_t node;       /* in Kubernetes, identity_node() of the Node's name; else 0 */
	bool creates;        /* from `weftctl init` until the new cluster is durable */
};

/* Creates an identity from 32 random bytes. The caller must raise its incarnation from 0, and sync
 * it to disk, before sending the first packet. */
void identity_make(struct identity *ret, const uint8_t random[32]);
struct sign_key identity_sign_key(const struct identity *identity);
struct uid identity_uid(const uint8_t public_key[32]);
uint64_t identity_node(const char *name);
/* Identifies one lifetime of this node's kernel state. The id changes with a reboot, a new network
 * namespace, or the loss of /run. */
struct boot_id identity_boot(struct bytes kernel_boot_id, uint64_t netns_cookie,
			     const uint8_t run_random[16]);

/* The file: magic and format 8 | secret key 32 | incarnation 8 | cluster 16 | node 8 | creates 1 |
 * CRC-32C 4. The file is replaced atomically. */
#define IDENTITY_FILE "identity"
enum { IDENTITY_FILE_MAX = 256 };
size_t identity_encode(const struct identity *identity, uint8_t buf[static IDENTITY_FILE_MAX]);
/* -EBADMSG when this is no identity file, is damaged or of another format. */
int identity_decode(struct bytes file, struct identity *ret, struct err *err);

/* ---- keyring.c */

/*
 * The cluster's secret file -> the keys of the handshake (protocol.md 2.3). The file has one key a
 * line, the preferred one first:
 *
 *   64 hex digits           random bytes, as `weftctl secret` prints them
 *   password:TEXT           12 characters or more; costs 64 MiB and a tenth of a second
 *   none                    links without authentication
 *
 * Empty lines and lines that begin with '#' are ignored. An error names the line and never quotes
 * it.
 */

struct keyring {
	struct key_ids ids;
	struct keyring_key {
		uint8_t psk[32];
		uint64_t cluster_tag;       /* a keyed hash of the cluster's name */
		uint32_t line_at, line_len; /* the key's place in the file */
	} keys[KEY_IDS_MAX];                /* in the order of the ids */
};

/* The file that --secret-file=none stands for. */
#define KEYRING_NONE "none"

/* Leaves *ret alone on failure. */
int keyring_decode(struct bytes file, const char *cluster_name, struct keyring *ret,
		   struct err *err);

/* ---- peer_cache.c */

/*
 * A list of agents as text, for the cache in the state directory. Each line
 * has one address, with or without a port. '#' begins a comment.
 */

/* Checks all lines and stores the first `max` addresses. Returns their number, or -EINVAL. */
int peer_cache_decode(struct bytes file, uint16_t default_port, struct endpoint *ret, size_t max,
		      struct err *err);
/* `text` has room for n * TEXT_ENDPOINT_MAX bytes. */
struct bytes peer_cache_encode(const struct endpoint *endpoints, size_t n, char *text);

/* ---- noise.c */

/*
 * The handshake Noise_XXpsk0_25519_ChaChaPoly_BLAKE2b (Noise Protocol Framework, revision 34), on
 * libsodium's primitives. wire/peer/handshake calls it. Pure: the ephemeral key comes from the
 * caller.
 *
 *   -> psk, e          the responder checks this by hashing alone
 *   <- e, ee, s, es
 *   -> s, se
 *
 * The sides write and read in turn. After a call that returned false the state is of no use. The
 * state holds secrets: its owner wipes it.
 */

enum { NOISE_KEY_LEN = 32, NOISE_HASH_LEN = 64, NOISE_MESSAGES = 3, NOISE_OVERHEAD_MAX = 96 };

struct noise_keys {
	uint8_t psk[NOISE_KEY_LEN];
	uint8_t secret[NOISE_KEY_LEN], public[NOISE_KEY_LEN]; /* the static pair */
	uint8_t ephemeral[NOISE_KEY_LEN];                     /* random, for one handshake */
};

struct noise {
	bool initiator;
	uint8_t n_messages; /* written or read so far */
	uint8_t curve_operations;
	struct noise_keys own;
	uint8_t their_ephemeral[NOISE_KEY_LEN], their_static[NOISE_KEY_LEN];
	uint8_t chain[NOISE_HASH_LEN], hash[NOISE_HASH_LEN], key[NOISE_KEY_LEN]; /* ck, h, k */
	uint64_t nonce;
};

void noise_init(struct noise *noise, bool initiator, const struct noise_keys *own,
		struct bytes prologue);
/* The length of the next message without its payload. */
size_t noise_overhead(const struct noise *noise);
/* `to` must be large enough. Returns false if the peer's key is a point of low order. */
bool noise_write(struct noise *noise, struct bytes payload, struct writer *to);
/* Returns false if the message is not authentic, or its payload does not fit. */
bool noise_read(struct noise *noise, struct bytes message, struct writer *payload);
/* After the last message: one key for each direction. */
void noise_split(const struct noise *noise, uint8_t ret_send[static NOISE_KEY_LEN],
		 uint8_t ret_receive[static NOISE_KEY_LEN]);

/* ---- handshake.c */

/*
 * The beginning of a connection (protocol.md 2.3): both preambles, the choice of a key, then Noise.
 * wire/peer/framing collects the bytes of each step and calls this. The state holds secrets: its
 * owner wipes it.
 */

enum { WIRE_PREAMBLE_LEN = 96, WIRE_PROTOCOL_MIN = 2, WIRE_PROTOCOL_MAX = 2 };

/* Borrowed for the call. */
struct handshake_settings {
	bool dialled;
	const struct keyring *keyring; /* must not be empty */
	const struct identity *identity;
	struct {
		uint8_t preamble[16], ephemeral[NOISE_KEY_LEN];
	} random; /* from the system's generator, for this connection */
};

struct handshake {
	bool dialled;
	bool agreed;  /* both sides have chosen key_id */
	bool trusted; /* the peer has proved that it has that key */
	bool done;
	uint64_t key_id;
	struct keyring keyring; /* a copy: the secret may change meanwhile */
	struct noise_keys own;
	uint8_t preambles[2][WIRE_PREAMBLE_LEN]; /* the dialler's first: Noise's prologue */
	struct noise noise;
};

/* Writes our preamble. */
void handshake_begin(struct handshake *handshake, const struct handshake_settings *settings,
		     struct writer *to);
/* The length of what the other side must send next. */
size_t handshake_wanted(const struct handshake *handshake);
/* Checks the bytes that have arrived so far. Once handshake_wanted() bytes are there, this advances
 * the handshake and writes our answer. */
enum conn_fault handshake_read(struct handshake *handshake, struct bytes arrived, struct writer *to,
			       struct err *err);

/* ---- framing.c */

/*
 * One connection between two agents as bytes: the handshake, then frames, which are encrypted
 * unless both sides chose `none`. This module does no I/O: bytes go in, messages and bytes to send
 * come out. The agent feeds it from a socket, the simulator from its network, the fuzzers from
 * random data.
 *
 * Life: framing_init -> (feed, next)* -> framing_done. After an error every further next()
 * returns it again.
 */

enum {
	WIRE_FRAME_MAX = 65536,
	/* The limit before HELLO is low, because one host may open many connections. */
	WIRE_GREETING_MAX = 4096,
	WIRE_SEAL_LEN = crypto_secretstream_xchacha20poly1305_ABYTES,
	WIRE_ENCODED_MAX = 4 + WIRE_FRAME_MAX + WIRE_SEAL_LEN,
	WIRE_FRAME_ARENA_MAX = 1 << 20, /* a frame's decoded form never takes more */
	/* A key then encrypts at most 64 MiB. With a PING every 3 s, it lasts less than an hour. */
	WIRE_REKEY_FRAMES = 1024,
};

enum framing_result {
	FRAMING_MORE,    /* more input is needed */
	FRAMING_SECURED, /* once: the handshake is done; messages may be sent */
	FRAMING_MESSAGE,
	FRAMING_BROKEN, /* a protocol error, described by `fault` and `err`; hang up */
};

struct framing {
	enum { WIRE_HANDSHAKE, WIRE_OPEN, WIRE_FAILED } state;
	struct handshake handshake;     /* wiped when it is done */
	uint8_t out[WIRE_PREAMBLE_LEN]; /* of the handshake, to be sent */
	size_t out_len;
	uint64_t key_id;   /* from SECURED on */
	struct uid proven; /* the peer's authenticated uid; not set without a key */
	bool greeted;      /* the peer's HELLO has arrived */
	crypto_secretstream_xchacha20poly1305_state send, receive;
	uint32_t n_sent;
	uint8_t *in; /* owned; holds at most one frame, and grows as its bytes arrive */
	size_t in_len, in_cap;
	struct arena arena; /* of the message last returned */
	enum conn_fault fault;
	struct err err;
};

void framing_init(struct framing *conn, const struct handshake_settings *settings);
void framing_done(struct framing *conn);

/* Bytes of the handshake, often none. The caller must fetch and send them as soon as TCP is
 * connected, and after each next() before it acts on the result. Valid until the next call of
 * next(). */
struct bytes framing_output(struct framing *conn);

/* Returns the fault to report if the connection closes now. */
enum conn_fault framing_fault(const struct framing *conn);

/* Takes as many of these bytes as fit, at most one frame, and returns how many. Call next() until
 * MORE, then feed again. A broken connection discards all bytes. */
size_t framing_feed(struct framing *conn, struct bytes bytes);

/* Forgets an unfinished frame, for a caller that hangs up. The last message stays valid. */
void framing_drop_input(struct framing *conn);

/* On MESSAGE *ret is valid until the next call of next(). On BROKEN conn->err says why, in one
 * clause for a log line. */
enum framing_result framing_next(struct framing *conn, struct message *ret);

/* Encode one message as one frame into buf (WIRE_ENCODED_MAX bytes are always enough). Returns its
 * length. The core keeps messages below the frame limit; a larger one is a bug, and fails an
 * assertion. */
size_t framing_encode(struct framing *conn, const struct message *message, uint8_t *buf,
		      size_t cap);

/* ---- codec.c */

/* Returns true if this agent understands the type. */
bool peer_knows(uint8_t type);
/* Returns true if the type is sent with the critical flag, which makes a peer hang up if it does
 * not understand the type. */
bool peer_is_critical(enum message_type type);

/* `type` must be known. Returns false and sets err for an invalid body. *ret points into the
 * arena. */
bool peer_decode(enum message_type type, struct bytes body, struct arena *arena,
		 struct message *ret, struct err *err);
/* The packed body in the arena. */
struct bytes peer_encode(const struct message *message, struct arena *arena);

/* The core signs, keeps and relays these two kinds of bodies as bytes. So it calls their codecs
 * itself, and gets them in its settings. */
extern const struct member_codec member_codec;
extern const struct query_codec query_codec;

/* These are in ledger.c. wire/disk uses rows_table too. One message holds at most FEED_PEERS_MAX
 * peers and FEED_BLOCKS_MAX blocks. */
extern const struct pb_table rows_table, feed_table, command_table, reply_table;
extern const struct pb_table endorsement_table, token_table;
/* For weftctl, which hands some commands to its agent in this form. */
struct bytes peer_command_encode(const struct command *command, struct arena *arena);

/* One field of struct facts. It has the same name in MemberBody. */
struct fact_field {
	const char *name;
	size_t offset, size, wire_offset;
};

extern const struct fact_field fact_fields[];
extern const size_t n_fact_fields;

enum { WG_PART_MAX = 3 + 32 + 64 + 2 + 8 };

/* The part of a member's record for encryption (protocol.md 3.13). Returns the length, which is 0
 * if all is zero. A part is never refused, because the member's rule would be lost with it. */
size_t peer_wg_part_encode(const struct member_wg *part, uint8_t ret[static WG_PART_MAX]);
struct member_wg peer_wg_part_decode(struct bytes bytes);

/* ---- datagram.c */

/*
 * All numbers are big-endian:
 *
 *   mark u8 | cookie u24 | type u8 | sender u16 | the fields of that type | MAC u64 | zeros
 *
 * The mark is for our nftables rules, and the cookie for the socket's filter. The MAC is
 * SipHash-2-4 of all that precedes it. The zeros fill a large datagram to its size.
 */

enum { DATAGRAM_HEAD_LEN = 44, DATAGRAM_WRAPPED_LEN = 8 + 14 + DATAGRAM_SIZE_MIN };

/* Returns the length of the whole UDP payload, which may be less or more than the head's. */
size_t peer_datagram_encode(const struct datagram *datagram, uint8_t ret[static DATAGRAM_HEAD_LEN]);
struct config;
/* The same for the payload of a VXLAN packet around it. */
size_t peer_datagram_wrap(const struct datagram *datagram, const struct config *config,
			  uint8_t ret[static DATAGRAM_WRAPPED_LEN]);
/* `head` is the beginning of a payload of `len` bytes. The result borrows from it. The core checks
 * the MAC. */
bool peer_datagram_decode(struct bytes head, size_t len, struct datagram *ret);

/* ---- join.c */

/*
 * How a new machine gets the cluster's secret and settings from a member, on the port of peers.
 * `weftctl join` asks, and daemon/join.c answers. This module does no I/O.
 *
 *   <- the member's usual preamble, which is random, so a request cannot be replayed
 *   -> magic 8 | the token's id 4 | Noise's first message, with a struct join_request
 *   <- Noise's second message, with a struct join_offer
 *
 * Noise's pre-shared key is the token's public key, which only members and the token's holder know.
 * The ticket in the request proves that its sender has the token itself. Any member may answer, and
 * may lie, so the token has a hash of the managers that the new node is to trust. The exchange
 * admits nobody: the leader does that when the node's agent shows the ticket.
 */

/* Both are in the state directory (daemon/admission.c). */
#define ADMISSION_FILE      "admission"
#define ADMISSION_NEXT_FILE "admission-next"

/* Its text is these bytes in hex. A token that the operator has chosen is only the seed. */
struct join_token {
	uint8_t seed[16];
	uint8_t cluster[4]; /* the beginning of its id */
	uint8_t pin[12];    /* a hash of that id, and of the managers when the token was made */
};

enum join_code {
	JOIN_WELCOME,
	JOIN_EXPIRED,
	JOIN_USED_UP,
	JOIN_NAME_IN_USE,
	JOIN_NODES_ONLY,
	JOIN_NOT_READY,
};

/* These two have only bytes, and travel as they are. A refusal is zero after its code. */
struct join_request {
	char name[NAME_LEN_MAX + 1];
	struct uid uid;
	struct endorsement ticket;
};

struct join_offer {
	uint8_t code;
	uint8_t is_member; /* the ledger lists this uid already */
	struct uuid cluster;
	struct join_managers {
		uint8_t version[8], n;
		struct sign_pk keys[MANAGERS_MAX];
	} managers;
	char secret[WEFT_SECRET_FILE_MAX + 1]; /* one line of the secret file */
	char settings[4096];                   /* lines of weftd.conf */
};

enum {
	TEXT_TOKEN_MAX = 2 * sizeof(struct join_token) + 1,
	JOIN_REQUEST_LEN = 8 + 4 + 48 + sizeof(struct join_request),
	JOIN_ANSWER_LEN = NOISE_OVERHEAD_MAX + sizeof(struct join_offer),
};

/* One side of an exchange. The caller sets the first two members, and wipes it afterwards. */
struct join {
	uint8_t preamble[WIRE_PREAMBLE_LEN];
	uint8_t random[2][NOISE_KEY_LEN];
	struct noise noise;
};

struct sign_key join_token_key(const struct join_token *token);
void join_token_pin(struct join_token *token, const struct uuid *cluster,
		    const struct manager_keys *managers);
const char *join_token_text(char buf[static TEXT_TOKEN_MAX], const struct join_token *token);
bool join_token_parse(const char *text, struct join_token *ret);
bool join_token_fits(const struct join_token *token, const struct uuid *cluster);
bool join_token_trusts(const struct join_token *token, const struct join_offer *offer);

struct join_managers join_managers_encode(const struct manager_keys *managers);
struct manager_keys join_managers_decode(const struct join_managers *managers);

struct bytes join_admission_encode(const struct admission *admission, struct arena *arena);
/* `ret` must be zeroed, and borrows from the arena. */
bool join_admission_decode(struct bytes file, struct arena *arena, struct admission *ret);

bool join_begins_request(struct bytes first);
uint32_t join_request_token_id(struct bytes request);
void join_write_request(struct join *join, const struct join_request *request, struct writer *to);
/* These three return false if the other side lacks the token's public key. */
bool join_read_request(struct join *join, const struct sign_pk *token, struct bytes request,
		       struct join_request *ret);
bool join_write_offer(struct join *join, const struct join_offer *offer, struct writer *to);
bool join_read_offer(struct join *join, struct bytes answer, struct join_offer *ret);

/* ---- recording.c. The arena must have no limit. */

struct bytes recording_encode(const struct recording *recording, struct arena *arena);
bool recording_decode(struct bytes bytes, struct arena *arena, struct recording *ret);
