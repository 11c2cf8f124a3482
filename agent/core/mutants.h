/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Rules that the simulator may take out one at a time, to prove that its checker notices. Only the
 * simulator's own build of the core knows them; in every other build MUTANT() is false and the
 * compiler drops the branch.
 */
enum mutant {
	MUTANT_CONTBOOT = 1, /* continuity is believed across a reboot */
	MUTANT_TRUSTDISK =
		2, /* node.log's blocks are confirmed with neither ledger nor continuity */
	MUTANT_ANSWER_FIRST = 4,     /* ADD is answered before its record is stored */
	MUTANT_REUSE = 8,            /* RELEASE goes out while the block still gives addresses */
	MUTANT_NO_REST = 16,         /* a freed address may be given at once */
	MUTANT_REST_PRESSED = 32,    /* ... when there is no other */
	MUTANT_NO_PROOF = 64,        /* any agent at the address of a node takes its row */
	MUTANT_ALIVE_LOSES = 128,    /* a copy displaces a running agent */
	MUTANT_PROOF_ANYWHERE = 256, /* a machine proof counts at any address */
	MUTANT_AWAY_INHERITS = 512,  /* a silent session's blocks serve at once */
	MUTANT_NO_HOLDS = 1024,      /* blocks with living pods cool too */
	MUTANT_NO_ACCUSATION = 2048, /* the keeper asks only by dialling */
	MUTANT_NO_ISOLATION = 4096,  /* pods in lost blocks keep their routes */
};

#ifdef WEFT_MUTANTS
#define MUTANT(settings, name) (((settings)->mutants & (name)) != 0)
#define MUTANTS_OF(settings)   ((settings)->mutants)
#else
#define MUTANTS_OF(settings)   0
#define MUTANT(settings, name) ((void)(settings), false)
#endif
