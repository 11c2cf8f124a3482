/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * wire/peer encodes and decodes the traffic between agents. Peers are untrusted, so every length
 * and count is checked here, and the core gets only valid messages. Nothing here has a socket or a
 * clock: the daemon, the simulator and the fuzzers all pass in bytes.
 *
 * Incoming data passes through these modules, in this order:
 *
 *   handshake, noise   agree on the protocol version and a key, and prove both identities
 *   framing            cuts the stream into frames, and decrypts them
 *   codec, ledger      turn the body of a frame (proto/peer.proto) into a struct message
 *   pb                 interprets the field tables in codec.c and ledger.c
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

/* ---- identity.c: the node's own keys and IDs */

/*
 * Encodes and decodes the identity file, and derives the keys and IDs by which a node is recognised
 * (protocol.md 2.1). These functions do no I/O: the caller supplies random bytes and file contents.
 */

struct identity {
	uint8_t secret_key[32], public_key[32];
	uint64_t incarnation;
	struct uuid cluster; /* the only cluster that this node may join; zero if not known yet */
	/* A hash of the Kubernetes Node's name, or 0 on plain Linux. It lets the agent notice that
	 * this file was copied from another Node, for example in a disk image. */
	uint64_t node;
	/* Tells the agent to create a new cluster instead of joining one. `weftctl init` sets this
	 * flag, and the agent clears it once the new cluster has been saved to disk. */
	bool creates;
};

/* Creates an identity from 32 random bytes. Its `incarnation`, which counts the agent's starts, is
 * 0. Peers use that counter to tell an agent's new records from those of its earlier runs, so a
 * value must never be reused: increment it and sync it to disk before sending the first packet. */
void identity_make(struct identity *ret, const uint8_t random[32]);
struct sign_key identity_sign_key(const struct identity *identity);
struct uid identity_uid(const uint8_t public_key[32]);
uint64_t identity_node(const char *name);
/* Returns an ID that stays the same when the agent restarts, but changes after a reboot, in a new
 * network namespace, or if /run is lost. It tells the agent whether state that it saved earlier
 * still belongs to the running system. */
struct boot_id identity_boot(struct bytes kernel_boot_id, uint64_t netns_cookie,
			     const uint8_t run_random[16]);

/*
 * The identity file is always replaced atomically. Its fields, with their sizes in bytes, are:
 *
 * magic and format 8 | secret key 32 | incarnation 8 | cluster 16 | node 8 | creates 1 | CRC-32C 4
 */
#define IDENTITY_FILE "identity"
enum { IDENTITY_FILE_MAX = 256 };
size_t identity_encode(const struct identity *identity, uint8_t buf[static IDENTITY_FILE_MAX]);
/* Returns -EBADMSG if the data is not an identity file, is damaged, or has an unknown format. */
int identity_decode(struct bytes file, struct identity *ret, struct err *err);

/* ---- keyring.c: the cluster's shared keys */

/*
 * Derives the handshake keys from the cluster's secret file (protocol.md 2.3). The file has one key
 * per line, with the preferred key first. A key is 32 random bytes in hex, as `weftctl secret`
 * prints them.
 *
 * Empty lines and lines that begin with '#' are ignored. Error messages give the line number but
 * never quote the line, which may contain a key.
 */

enum { KEYRING_LINE_LEN = 64 };

struct keyring {
	struct key_ids ids;
	struct keyring_key {
		uint8_t psk[32];
		/* A hash of the cluster's name, keyed with `psk`. The handshake compares it to
		 * detect a peer that has the same key but a different --cluster. */
		uint64_t cluster_tag;
		uint32_t line_at; /* the offset of the key's line in the file */
	} keys[KEY_IDS_MAX];      /* keys[i] has the ID ids.id[i] */
};

/* Parses the secret file, and derives a key from each line. On failure, *ret is unchanged. */
int keyring_decode(struct bytes file, const char *cluster_name, struct keyring *ret,
		   struct err *err);

/* ---- peer_cache.c: the saved addresses of other nodes */

/*
 * The text file in which an agent remembers its peers' addresses across restarts. Each line has one
 * address, with or without a port. '#' begins a comment.
 */

/* Parses the file of peer addresses, and stores the first `max` of them. Returns the number stored,
 * or -EINVAL if any line in the file is malformed. */
int peer_cache_decode(struct bytes file, uint16_t default_port, struct endpoint *ret, size_t max,
		      struct err *err);
/* Writes one address per line to `text`, which must have room for n * TEXT_ENDPOINT_MAX bytes. */
struct bytes peer_cache_encode(const struct endpoint *endpoints, size_t n, char *text);

/* ---- noise.c: the cryptographic key exchange */

/*
 * The handshake Noise_XXpsk0_25519_ChaChaPoly_BLAKE2b (Noise Protocol Framework, revision 34), on
 * libsodium's primitives. wire/peer/handshake calls it. The caller supplies the random
 * ephemeral key.
 *
 *   -> psk, e          the responder can verify this without a curve operation
 *   <- e, ee, s, es
 *   -> s, se
 *
 * The two sides take turns to write and read. If a call returns false, abandon the handshake. The
 * state contains secrets, so the caller must wipe it after use.
 */

enum { NOISE_KEY_LEN = 32, NOISE_HASH_LEN = 64, NOISE_MESSAGES = 3, NOISE_OVERHEAD_MAX = 96 };

struct noise_keys {
	uint8_t psk[NOISE_KEY_LEN];
	uint8_t secret[NOISE_KEY_LEN], public[NOISE_KEY_LEN]; /* the long-term key pair */
	uint8_t ephemeral[NOISE_KEY_LEN]; /* a random private key for this handshake only */
};

struct noise {
	bool initiator;
	uint8_t n_messages; /* the number of handshake messages written or read so far */
	uint8_t curve_operations;
	struct noise_keys own;
	uint8_t their_ephemeral[NOISE_KEY_LEN], their_static[NOISE_KEY_LEN];
	/* The chaining key, handshake hash and cipher key: ck, h and k in the specification. */
	uint8_t chain[NOISE_HASH_LEN], hash[NOISE_HASH_LEN], key[NOISE_KEY_LEN];
	uint64_t nonce;
};

void noise_init(struct noise *noise, bool initiator, const struct noise_keys *own,
		struct bytes prologue);
/* Returns the number of bytes that Noise adds to the payload of the next handshake message. */
size_t noise_overhead(const struct noise *noise);
/* Writes the next handshake message to `to`, which needs room for the payload plus
 * noise_overhead(). Returns false if the peer's public key is a low-order curve point, which would
 * make the Diffie-Hellman result predictable. */
bool noise_write(struct noise *noise, struct bytes payload, struct writer *to);
/* Reads the peer's next handshake message, and decrypts its payload into `payload`. Returns false
 * if the message fails authentication, or the payload does not fit. */
bool noise_read(struct noise *noise, struct bytes message, struct writer *payload);
/* Derives an encryption key for each direction. Call this after the last handshake message. */
void noise_split(const struct noise *noise, uint8_t ret_send[static NOISE_KEY_LEN],
		 uint8_t ret_receive[static NOISE_KEY_LEN]);

/* ---- handshake.c: setting up a connection */

/*
 * Sets up a connection (protocol.md 2.3): the two sides exchange preambles, choose a key from the
 * cluster secret, and run the Noise handshake. framing.c collects the bytes for each step and calls
 * these functions. The state contains secrets, so the caller must wipe it after use.
 */

enum { WIRE_PREAMBLE_LEN = 96, WIRE_PROTOCOL_MIN = 2, WIRE_PROTOCOL_MAX = 2 };

/* The parameters of a handshake. handshake_begin() copies the keys, so `keyring` and `identity`
 * need to be valid only during that call. */
struct handshake_settings {
	bool dialled;
	const struct keyring *keyring; /* the cluster's shared keys; there must be at least one */
	const struct identity *identity;
	struct {
		uint8_t preamble[16], ephemeral[NOISE_KEY_LEN];
	} random; /* fresh random bytes for each connection */
};

struct handshake {
	bool dialled;
	bool agreed;  /* both sides have chosen the shared cluster key identified by key_id */
	bool trusted; /* the peer has proved that it has the chosen key */
	bool done;
	uint64_t key_id;
	/* A copy of the cluster's keys. If the secret file is reloaded during the handshake, we
	 * must still use the keys that our preamble offered. */
	struct keyring keyring;
	struct noise_keys own;
	/* The preambles of the connecting side and the listening side, in that order. They are sent
	 * unencrypted, so we pass them to Noise as its "prologue", which makes the handshake fail
	 * if either was altered in transit. */
	uint8_t preambles[2][WIRE_PREAMBLE_LEN];
	struct noise noise;
};

/* Starts the handshake by writing our preamble, which lists our protocol versions and key IDs. */
void handshake_begin(struct handshake *handshake, const struct handshake_settings *settings,
		     struct writer *to);
/* Returns the number of bytes in the next message that we expect from the peer. */
size_t handshake_wanted(const struct handshake *handshake);
/* Checks as much of the peer's next handshake message as has arrived. Once it is complete, this
 * advances the handshake and writes any reply to `to`. Returns CONN_FAULT_NONE unless the handshake
 * has failed. */
enum conn_fault handshake_read(struct handshake *handshake, struct bytes arrived, struct writer *to,
			       struct err *err);

/* ---- framing.c: messages on a byte stream */

/*
 * The byte stream between two agents: first the handshake, then encrypted frames. This module
 * does no I/O: bytes go in, messages and bytes to send come out. The agent feeds it from a socket,
 * the simulator from its network, the fuzzers from random data.
 *
 * Call framing_init(), then framing_feed() and framing_next() as data arrives, and finally
 * framing_done(). After an error, framing_next() keeps returning FRAMING_BROKEN.
 */

enum {
	WIRE_FRAME_MAX = 65536,
	/* The maximum frame size until the peer's HELLO has arrived. It is small, so that a host
	 * cannot tie up much memory by opening many connections. */
	WIRE_GREETING_MAX = 4096,
	WIRE_SEAL_LEN = crypto_secretstream_xchacha20poly1305_ABYTES,
	WIRE_ENCODED_MAX = 4 + WIRE_FRAME_MAX + WIRE_SEAL_LEN,
	WIRE_FRAME_ARENA_MAX = 1 << 20, /* the memory limit for one decoded frame */
	/* The sender switches to a new encryption key after this many frames. Frames hold up to 64
	 * KiB, so one key encrypts at most 64 MiB. Even an idle connection sends a PING every 3 s,
	 * so a key also lasts less than an hour. */
	WIRE_REKEY_FRAMES = 1024,
};

enum framing_result {
	FRAMING_MORE,    /* more input is needed */
	FRAMING_SECURED, /* returned once, when the handshake is done and messages may be sent */
	FRAMING_MESSAGE,
	FRAMING_BROKEN, /* a protocol error, described by `fault` and `err`; hang up */
};

struct framing {
	enum { WIRE_HANDSHAKE, WIRE_OPEN, WIRE_FAILED } state;
	struct handshake handshake;     /* contains keys, so it is wiped after the handshake */
	uint8_t out[WIRE_PREAMBLE_LEN]; /* handshake bytes that are waiting to be sent */
	size_t out_len;
	uint64_t key_id;   /* ID of the cluster key in use; valid after FRAMING_SECURED */
	struct uid proven; /* the peer's uid, as proved by the handshake */
	bool greeted;      /* the peer's HELLO has arrived */
	crypto_secretstream_xchacha20poly1305_state send, receive;
	uint32_t n_sent;
	/* The input buffer, which framing_done() frees. It holds at most one frame, and grows as
	 * the bytes arrive. */
	uint8_t *in;
	size_t in_len, in_cap;
	struct arena arena; /* holds the message that framing_next() last returned */
	enum conn_fault fault;
	struct err err;
};

void framing_init(struct framing *conn, const struct handshake_settings *settings);
void framing_done(struct framing *conn);

/* Returns the handshake bytes that are waiting to be sent, if any. Call this as soon as TCP is
 * connected, and after each framing_next() before acting on its result. The bytes are valid until
 * the next call to framing_next(). */
struct bytes framing_output(struct framing *conn);

/* Returns the fault to report if the connection closes now: CONN_FAULT_TRUNCATED if a message has
 * only partly arrived, and otherwise the protocol error that has occurred, if any. */
enum conn_fault framing_fault(const struct framing *conn);

/* Buffers received bytes, up to the end of the current frame, and returns how many it consumed.
 * Call framing_next() until it returns FRAMING_MORE before feeding the rest. A connection that has
 * failed discards all bytes. */
size_t framing_feed(struct framing *conn, struct bytes bytes);

/* Discards a partly received frame when the caller is closing the connection. The last message that
 * was returned stays valid. */
void framing_drop_input(struct framing *conn);

/* Processes the buffered input. After FRAMING_MESSAGE, *ret is valid until the next call. After
 * FRAMING_BROKEN, conn->err has the reason, worded to fit into a log line. */
enum framing_result framing_next(struct framing *conn, struct message *ret);

/* Encodes a message as one frame in `buf`, and returns its length. WIRE_ENCODED_MAX bytes are
 * always enough. The core keeps messages below the frame limit, so a larger one is a bug and fails
 * an assertion. */
size_t framing_encode(struct framing *conn, const struct message *message, uint8_t *buf,
		      size_t cap);

/* ---- codec.c: the bodies of messages */

/* Returns true if `type` is a message type that this release can decode. */
bool peer_knows(uint8_t type);
/* Returns true if the type is sent with the critical flag, which makes a peer hang up if it does
 * not understand the type. */
bool peer_is_critical(enum message_type type);

/* Decodes a message body, whose `type` must have passed peer_knows(). Returns false and sets `err`
 * if the body is invalid. *ret points into the arena. */
bool peer_decode(enum message_type type, struct bytes body, struct arena *arena,
		 struct message *ret, struct err *err);
/* Returns the message's protobuf encoding, allocated in the arena. */
struct bytes peer_encode(const struct message *message, struct arena *arena);

/* The core signs, stores and forwards member records and query answers in encoded form, so it has
 * to encode and decode them itself. It cannot depend on wire/, and receives these function tables
 * through its settings. */
extern const struct member_codec member_codec;
extern const struct query_codec query_codec;
/* The core signs the ledger's rows in encoded form too, and receives this table in core_new(). */
extern const struct rows_codec rows_codec;

/* These tables tell pb.h how to encode and decode the messages that carry or change the ledger.
 * They are defined in ledger.c. One message holds at most FEED_PEERS_MAX nodes and FEED_BLOCKS_MAX
 * address blocks. */
extern const struct pb_table rows_table, feed_table, command_table, reply_table;
extern const struct pb_table endorsement_table, token_table;
/* Encodes a command that weftctl asks its local agent to pass on to the leader. */
struct bytes peer_command_encode(const struct command *command, struct arena *arena);

/* Describes an informational string in a member record, such as the kernel version. The field has
 * the same name in struct facts and in the MemberBody protobuf message. */
struct fact_field {
	const char *name;
	size_t offset, size, wire_offset;
};

extern const struct fact_field fact_fields[];
extern const size_t n_fact_fields;

enum { WG_PART_MAX = 2 + 32 + 64 + 2 };

/* These encode and decode the encryption settings in a member record (protocol.md 3.13). The
 * encoder returns the length, which is 0 if there is nothing to announce. The decoder never fails,
 * and keeps whatever it can read. If it rejected malformed settings, we would miss that the member
 * requires encryption, and might send it unencrypted traffic. */
size_t peer_wg_part_encode(const struct member_wg *part, uint8_t ret[static WG_PART_MAX]);
struct member_wg peer_wg_part_decode(struct bytes bytes);

/* ---- datagram.c: probes and other UDP messages */

/*
 * The format of probes and the other UDP datagrams between agents. All numbers are big-endian:
 *
 *   mark u8 | cookie u24 | type u8 | sender u16 | the fields of that type | MAC u64 | zeros
 *
 * The mark lets our nftables rules tell a probe from a WireGuard packet on the same port. The
 * cookie lets the receiver's socket filter discard forged datagrams. The MAC is SipHash-2-4 of
 * everything before it. The zeros pad a datagram that is used to test the MTU.
 */

enum { DATAGRAM_HEAD_LEN = 44, DATAGRAM_WRAPPED_LEN = 8 + 14 + DATAGRAM_SIZE_MIN };

/* Writes the start of the datagram to `ret`, and returns the length of the whole UDP payload. If
 * that exceeds DATAGRAM_HEAD_LEN, the caller pads the payload with zeroes. */
size_t peer_datagram_encode(const struct datagram *datagram, uint8_t ret[static DATAGRAM_HEAD_LEN]);
struct config;
/* Like peer_datagram_encode(), but prepends VXLAN, Ethernet, IP and UDP headers, so that the result
 * can be sent to a peer's VXLAN port. */
size_t peer_datagram_wrap(const struct datagram *datagram, const struct config *config,
			  uint8_t ret[static DATAGRAM_WRAPPED_LEN]);
/* Decodes a datagram. `head` holds the first bytes of a UDP payload whose full length, with
 * padding, is `len`. The result points into `head`. The datagram may still be forged, because its
 * MAC is verified later, by the core. */
bool peer_datagram_decode(struct bytes head, size_t len, struct datagram *ret);

/* ---- join.c: joining a cluster with a token */

/*
 * The protocol by which a new machine obtains the cluster's secret and settings from a member, over
 * the agents' TCP port. `weftctl join` is the client, and daemon/join.c is the server. This module
 * does no I/O.
 *
 *   <- the member's usual preamble, which is random, so a request cannot be replayed
 *   -> magic 8 | the token's id 4 | Noise's first message, with a struct join_request
 *   <- Noise's second message, with a struct join_offer
 *
 * A signing key pair is derived from the token. Its public key, which only members and the token's
 * holder know, serves as Noise's pre-shared key. The request contains a ticket, which proves that
 * the sender has the token itself. Any member may reply, and could lie about who the managers are,
 * so the token includes a hash of their keys. The node becomes a member only later, when its agent
 * presents the ticket to the leader.
 */

/* The files in the state directory in which weftctl leaves the result of a join for the agent
 * (daemon/admission.c). If the node already had an identity, weftctl writes ADMISSION_NEXT_FILE,
 * which the agent renames to ADMISSION_FILE when it accepts the change. */
#define ADMISSION_FILE      "admission"
#define ADMISSION_NEXT_FILE "admission-next"

/* The token that a user passes to `weftctl join`, written as these bytes in hexadecimal. */
struct join_token {
	uint8_t seed[16];
	uint8_t cluster[4]; /* the first bytes of the cluster's UUID */
	/* A hash of all that the joining machine will store: the cluster's UUID, its managers'
	 * keys, its settings and its secret. The manager computes it, so the member that answers
	 * the request need not be trusted. */
	uint8_t pin[12];
};

enum join_code {
	JOIN_WELCOME,
	JOIN_EXPIRED,
	JOIN_USED_UP,
	JOIN_NAME_IN_USE,
	JOIN_NODES_ONLY,
	JOIN_NOT_READY,
	JOIN_OTHER_TERMS, /* the member's settings or secret are not those that the token pins */
	JOIN_HAS_LEFT,    /* the joining node has left the cluster since the token was made */
};

/* The joining machine sends a request, and the member replies with an offer. Both structs contain
 * only bytes, so they are sent without further encoding. If the request is refused, everything in
 * the offer after `code` is zero. */
struct join_request {
	char name[NAME_LEN_MAX + 1];
	struct uid uid;
	struct endorsement ticket;
};

struct join_offer {
	uint8_t code;
	uint8_t is_member; /* the joining node is already in the ledger */
	struct uuid cluster;
	struct join_managers {
		uint8_t version[8], n;
		struct sign_pk keys[MANAGERS_MAX];
	} managers;
	char secret[KEYRING_LINE_LEN + 1]; /* the cluster's key, as a secret file line */
	char settings[4096]; /* settings for the new node, in the format of weftd.conf */
};

enum {
	TEXT_TOKEN_MAX = 2 * sizeof(struct join_token) + 1,
	JOIN_REQUEST_LEN = 8 + 4 + 48 + sizeof(struct join_request),
	JOIN_ANSWER_LEN = NOISE_OVERHEAD_MAX + sizeof(struct join_offer),
};

/* One side's state during a join. The caller fills in `preamble` and `random`, and wipes the struct
 * afterwards. */
struct join {
	uint8_t preamble[WIRE_PREAMBLE_LEN];
	uint8_t random[2][NOISE_KEY_LEN];
	struct noise noise;
};

struct sign_key join_token_key(const struct join_token *token);
/* Returns the `terms` of a struct token. `settings` is in the format of an offer. */
struct hash join_terms(const char *settings, const struct keyring_key *secret);
void join_token_pin(struct join_token *token, const struct uuid *cluster,
		    const struct manager_keys *managers, const struct hash *terms);
const char *join_token_text(char buf[static TEXT_TOKEN_MAX], const struct join_token *token);
bool join_token_parse(const char *text, struct join_token *ret);
bool join_token_fits(const struct join_token *token, const struct uuid *cluster);
bool join_token_trusts(const struct join_token *token, const struct join_offer *offer);

struct join_managers join_managers_encode(const struct manager_keys *managers);
struct manager_keys join_managers_decode(const struct join_managers *managers);

struct bytes join_admission_encode(const struct admission *admission, struct arena *arena);
/* Decodes the file in which weftctl leaves the result of a join. The caller must zero *ret, which
 * points into the arena afterwards. */
bool join_admission_decode(struct bytes file, struct arena *arena, struct admission *ret);

bool join_begins_request(struct bytes first);
uint32_t join_request_token_id(struct bytes request);
void join_write_request(struct join *join, const struct join_request *request, struct writer *to);
/* These three read the request, and write and read the reply. They return false if the other side's
 * message is invalid or fails authentication, as it does if the two sides are not using the same
 * token. */
bool join_read_request(struct join *join, const struct sign_pk *token, struct bytes request,
		       struct join_request *ret);
bool join_write_offer(struct join *join, const struct join_offer *offer, struct writer *to);
bool join_read_offer(struct join *join, struct bytes answer, struct join_offer *ret);

/* ---- recording.c: a node's record of which workloads have talked to each other */

/* These do not check for failed allocations, so the arena must have no size limit. */
struct bytes recording_encode(const struct recording *recording, struct arena *arena);
bool recording_decode(struct bytes bytes, struct arena *arena, struct recording *ret);
